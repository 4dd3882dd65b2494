//! The flags that limit the resources of clients.

use crate::config::Flag;

/// The limits of the client port. A request over a limit gets an error, never a silent drop.
pub const LIMITS: &[Flag] = &[
    Flag::count(
        "max-client-connections",
        "16384",
        "Maximum number of simultaneous client connections.",
    ),
    Flag::count(
        "max-client-memory-bytes",
        "0",
        "Memory for the connections, requests, responses and watches of all clients, in bytes; at \
         least 16 MiB. With 0, a quarter of the usable memory.",
    ),
    Flag::count(
        "max-watchers",
        "10000",
        "Maximum number of simultaneous v2 watches. If it is given, v3 watches have the same limit, \
         counted separately.",
    ),
    Flag::count(
        "max-header-bytes",
        "65536",
        "Maximum size of the headers of a request, in bytes; at least 8192.",
    ),
    Flag::count(
        "max-url-bytes",
        "32768",
        "Maximum size of the path and query of a request, in bytes.",
    ),
    Flag::count("max-body-bytes", "10485760", "Maximum size of the body of a request, in bytes."),
    Flag::millis(
        "header-timeout",
        "30000",
        "Timeout for receiving the headers of a request, from its first byte, in milliseconds.",
    ),
    Flag::millis(
        "body-timeout",
        "60000",
        "Timeout for receiving the body of a request, in milliseconds.",
    ),
    Flag::millis(
        "send-timeout",
        "60000",
        "Time after which a response that the client does not read is dropped, in milliseconds. With \
         0, never. A v3 watch is exempt until its events are compacted.",
    ),
    Flag::millis(
        "idle-timeout",
        "600000",
        "Time after which an idle client connection is closed, in milliseconds. Clients keep \
         connections in pools, and expect them to stay open.",
    ),
];
