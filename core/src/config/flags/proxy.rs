//! The flags for proxy mode.

use crate::config::Flag;
use crate::config::grammar::Grammar;

/// The proxy flags.
pub const PROXY: &[Flag] = &[
    Flag::new(
        "proxy",
        "MODE",
        Grammar::OneOf(&["off", "readonly", "on"]),
        "off",
        "Proxy mode: 'off', 'readonly' or 'on'. A proxy forwards requests to a cluster instead of \
         being a member.",
    ),
    Flag::millis(
        "proxy-failure-wait",
        "5000",
        "Time to wait before using a failed member again, in milliseconds.",
    ),
    Flag::millis(
        "proxy-refresh-interval",
        "30000",
        "Time between updates of the member list, in milliseconds.",
    ),
    Flag::millis(
        "proxy-dial-timeout",
        "1000",
        "Timeout for connecting to a member, in milliseconds.",
    ),
    Flag::millis(
        "proxy-write-timeout",
        "5000",
        "Timeout for a request that makes no progress, in milliseconds; 0 for none.",
    ),
    Flag::millis(
        "proxy-read-timeout",
        "0",
        "Timeout for a response that makes no progress, in milliseconds; 0 for none.",
    ),
];
