//! The flags for logging and recordings.

use crate::config::grammar::Grammar;
use crate::config::{Flag, Scope};

/// The logging flags.
pub const LOGGING: &[Flag] = &[
    Flag::new(
        "log-level",
        "LEVEL",
        Grammar::OneOf(&["debug", "info", "warn", "error", "dpanic", "panic", "fatal"]),
        "info",
        "Log level: 'debug', 'info', 'warn' or 'error'. etcd's other levels mean 'error'.",
    ),
    Flag::switch("debug", "Enable debug logging, like -log-level debug."),
    Flag::new(
        "log-outputs",
        "OUTPUT,...",
        Grammar::Text,
        "default",
        "List of log outputs, separated by commas: 'stderr', 'stdout', 'systemd/journal' or paths \
         to files. 'default' is 'stderr'.",
    ),
    Flag::text("log-output", "OUTPUT,...", "Old name of -log-outputs."),
    Flag::new(
        "log-format",
        "FORMAT",
        Grammar::OneOf(&["text", "json", "console"]),
        "text",
        "Log format: 'text', or one of etcd's: 'json' with one object per line, or 'console' with \
         tab-separated columns.",
    ),
    Flag::text(
        "audit-log",
        "FILE",
        "Append a JSON line to this file for each write, change of users or members, and refused \
         login that this member receives. It has keys, but no values or secrets.",
    ),
    Flag::switch(
        "enable-log-rotation",
        "Rotate the files of -log-outputs and -audit-log when they are full.",
    ),
    Flag::new(
        "log-rotation-config-json",
        "JSON",
        Grammar::Text,
        r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#,
        "Limits of log rotation: the size of a file in MiB, and the age in days and the number of \
         its backups, where 0 keeps all.",
    ),
    Flag::new(
        "logger",
        "LOGGER",
        Grammar::OneOf(&["capnslog", "zap"]),
        "capnslog",
        "etcd's name for -log-format: 'capnslog' for text, 'zap' for JSON.",
    ),
    Flag::text("log-package-levels", "LEVELS", "Log levels of etcd's packages.").with_scope(
        Scope::NoEffect { why: "this server does not have etcd's packages; use -log-level" },
    ),
    Flag::duration(
        "warning-unary-request-duration",
        "300ms",
        "Log a request that takes longer than this, with a breakdown of its latency. 0 selects the \
         default.",
    ),
    Flag::duration(
        "warning-apply-duration",
        "100ms",
        "Log a warning if applying entries or reading keys takes longer than this. 0 selects the \
         default.",
    ),
    Flag::switch_on(
        "trace-requests",
        "Log slow requests, and sample requests to show the busiest clients, prefixes and methods.",
    ),
    Flag::text(
        "record",
        "DIR",
        "Record all that happens to this member in this directory, for 'quorate replay'. SIGUSR1 ends \
         the recording, and starts it again. Without this flag, SIGUSR1 starts one in \
         member/recording in the data directory.",
    ),
    Flag::count(
        "record-bytes",
        "1073741824",
        "Maximum size of a recording, in bytes. Its oldest part is deleted first. It should be at \
         least four times as large as a backup.",
    ),
    Flag::switch_on(
        "record-values",
        "Record keys and values. With -record-values=false, they are redacted, and only their \
         lengths stay. Passwords and tokens are never recorded.",
    ),
];
