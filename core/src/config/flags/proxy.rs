//! About running as a proxy.

use crate::config::Flag;
use crate::config::grammar::Grammar;

const fn millis(name: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag::new(name, "MS", Grammar::Number, default, help)
}

/// The flags about running as a proxy.
pub const PROXY: &[Flag] = &[
    Flag::new(
        "proxy",
        "MODE",
        Grammar::OneOf(&["off", "readonly", "on"]),
        "off",
        "Proxy mode: 'off', 'readonly' or 'on'. A proxy forwards requests to a cluster instead of \
         being a member.",
    ),
    millis(
        "proxy-failure-wait",
        "5000",
        "Time to wait before using a failed member again, in milliseconds.",
    ),
    millis(
        "proxy-refresh-interval",
        "30000",
        "Time between updates of the member list, in milliseconds.",
    ),
    millis("proxy-dial-timeout", "1000", "Timeout for connecting to a member, in milliseconds."),
    millis(
        "proxy-write-timeout",
        "5000",
        "Timeout for a request that makes no progress, in milliseconds; 0 for none.",
    ),
    millis(
        "proxy-read-timeout",
        "0",
        "Timeout for a response that makes no progress, in milliseconds; 0 for none.",
    ),
];
