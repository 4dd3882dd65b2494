//! The logging settings: level, format and outputs.

use alloc::string::String;
use alloc::vec::Vec;

use super::grammar::Grammar;
use super::{Flag, Settings, grammar};

pub(super) const FLAGS: &[Flag] = &[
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
    Flag::new(
        "logger",
        "LOGGER",
        Grammar::OneOf(&["capnslog", "zap"]),
        "capnslog",
        "etcd's name for -log-format: 'capnslog' for text, 'zap' for JSON.",
    ),
    Flag::text("log-package-levels", "LEVELS", "Log levels of etcd's packages.")
        .without_effect("this server does not have etcd's packages; use -log-level"),
    Flag::file(
        "audit-log",
        "Append a JSON line to this file for each write, change of users or members, and refused \
         login that this member receives. It has keys, but no values or secrets.",
    ),
];

/// The logging settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// Whether to log one JSON object per line instead of text.
    pub json: bool,
    /// The most verbose level that is logged.
    pub level: Level,
    /// The outputs. Each line goes to all of them.
    pub outputs: Vec<LogOutput>,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogFormat {
    /// Time, level and message, for people.
    Text,
    /// etcd's default: one JSON object per line.
    Json,
    /// etcd's tab-separated columns.
    Console,
}

/// A destination of log lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogOutput {
    /// Standard error.
    Stderr,
    /// Standard output.
    Stdout,
    /// The journal of systemd.
    Journal,
    /// A file, to which lines are appended.
    File(String),
}

impl Settings {
    /// The logging settings. Invalid values read as the default; validation refuses them later.
    pub fn logging(&self) -> LogConfig {
        let level = match self.value("log-level").as_str() {
            _ if self.is_on("debug") => Level::Debug,
            "debug" => Level::Debug,
            "warn" => Level::Warning,
            "error" | "dpanic" | "panic" | "fatal" => Level::Error,
            _ => Level::Info,
        };
        let mut outputs = Vec::new();
        for output in grammar::list(&self.value("log-outputs")).map(LogOutput::parse) {
            if !outputs.contains(&output) {
                outputs.push(output);
            }
        }
        if outputs.is_empty() {
            outputs.push(LogOutput::Stderr);
        }
        LogConfig { json: self.log_format() == LogFormat::Json, level, outputs }
    }

    /// The format of log lines. An invalid value reads as the default.
    pub fn log_format(&self) -> LogFormat {
        match self.value("log-format").as_str() {
            "json" => LogFormat::Json,
            "console" => LogFormat::Console,
            _ => LogFormat::Text,
        }
    }
}

impl LogOutput {
    /// Parses etcd's keywords. Any other value is a path or a `file://` URL.
    fn parse(text: &str) -> Self {
        match text {
            "default" | "stderr" | "/dev/stderr" => Self::Stderr,
            "stdout" | "/dev/stdout" => Self::Stdout,
            "systemd/journal" => Self::Journal,
            path => Self::File(path.strip_prefix("file://").unwrap_or(path).into()),
        }
    }
}

/// A log level, from least to most verbose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// An operator must act. Includes etcd's CRITICAL.
    Error,
    /// An operator may have to act.
    Warning,
    /// Normal events. Includes etcd's NOTICE.
    Info,
    /// Details that help to find a defect.
    Debug,
    /// Everything.
    Trace,
}

impl Level {
    /// Parses a level as etcd does: by its name in any case, its first letter, or its number.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Some(match text.to_ascii_uppercase().as_str() {
            "CRITICAL" | "C" | "ERROR" | "E" | "0" => Self::Error,
            "WARNING" | "W" | "1" => Self::Warning,
            "NOTICE" | "N" | "2" | "INFO" | "I" | "3" => Self::Info,
            "DEBUG" | "D" | "4" => Self::Debug,
            "TRACE" | "T" | "5" => Self::Trace,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    fn logging(flags: &[(&str, &str)]) -> LogConfig {
        flags.iter().fold(Settings::new(), |all, (flag, value)| all.flag(flag, *value)).logging()
    }

    #[test]
    fn default_is_text_on_stderr() {
        let expected =
            LogConfig { json: false, level: Level::Info, outputs: vec![LogOutput::Stderr] };
        assert_eq!(logging(&[]), expected);
        let explicit = [("logger", "capnslog"), ("log-outputs", "default"), ("log-level", "info")];
        assert_eq!(logging(&explicit), expected);
    }

    #[test]
    fn logger_flag_sets_the_format_unless_log_format_is_given() {
        assert!(logging(&[("logger", "zap")]).json);
        assert!(!logging(&[("logger", "zap"), ("log-format", "text")]).json);
        assert!(logging(&[("logger", "capnslog"), ("log-format", "json")]).json);
        let console = Settings::new().flag("logger", "zap").flag("log-format", "console");
        assert_eq!(console.log_format(), LogFormat::Console);
    }

    #[test]
    fn levels_use_etcd_names() {
        for (name, level) in [
            ("debug", Level::Debug),
            ("warn", Level::Warning),
            ("error", Level::Error),
            ("fatal", Level::Error),
        ] {
            assert_eq!(logging(&[("log-level", name)]).level, level, "{name}");
        }
        assert_eq!(logging(&[("debug", "true"), ("log-level", "error")]).level, Level::Debug);
    }

    #[test]
    fn outputs_are_parsed_and_deduplicated() {
        let file = || LogOutput::File("/var/log/q.log".into());
        for (text, outputs) in [
            ("stdout", vec![LogOutput::Stdout]),
            ("stderr,/var/log/q.log, default", vec![LogOutput::Stderr, file()]),
            ("systemd/journal", vec![LogOutput::Journal]),
            ("file:///var/log/q.log", vec![file()]),
            (",", vec![LogOutput::Stderr]),
        ] {
            assert_eq!(logging(&[("log-outputs", text)]).outputs, outputs, "{text}");
            assert_eq!(logging(&[("log-output", text)]).outputs, outputs, "{text}");
        }
        let both = [("log-outputs", "stdout"), ("log-output", "stderr")];
        assert_eq!(logging(&both).outputs, [LogOutput::Stdout]);
    }
}
