//! About limits for clients.

use crate::config::Flag;
use crate::config::grammar::Grammar;

const fn number(
    name: &'static str,
    value: &'static str,
    default: &'static str,
    help: &'static str,
) -> Flag {
    Flag::new(name, value, Grammar::Number, default, help)
}

/// The limits of the client port. What exceeds them gets an answer, and is never dropped silently.
pub const LIMITS: &[Flag] = &[
    number(
        "max-client-connections",
        "N",
        "16384",
        "Maximum number of simultaneous client connections.",
    ),
    number(
        "max-client-memory-bytes",
        "N",
        "0",
        "Memory for the connections, requests, responses and watches of all clients, in bytes; at \
         least 16 MiB. With 0, a quarter of the usable memory.",
    ),
    number(
        "max-watchers",
        "N",
        "10000",
        "Maximum number of simultaneous v2 watches. If it is given, v3 watches have the same limit, \
         counted separately.",
    ),
    number(
        "max-header-bytes",
        "N",
        "65536",
        "Maximum size of the headers of a request, in bytes; at least 8192.",
    ),
    number(
        "max-url-bytes",
        "N",
        "32768",
        "Maximum size of the path and query of a request, in bytes.",
    ),
    number("max-body-bytes", "N", "10485760", "Maximum size of the body of a request, in bytes."),
    number(
        "header-timeout",
        "MS",
        "30000",
        "Timeout for receiving the headers of a request, from its first byte, in milliseconds.",
    ),
    number(
        "body-timeout",
        "MS",
        "60000",
        "Timeout for receiving the body of a request, in milliseconds.",
    ),
    number(
        "send-timeout",
        "MS",
        "60000",
        "Time after which a response that the client does not read is dropped, in milliseconds. With \
         0, never.",
    ),
    number(
        "idle-timeout",
        "MS",
        "600000",
        "Time after which an idle client connection is closed, in milliseconds. Clients keep \
         connections in pools, and expect them to stay open.",
    ),
];
