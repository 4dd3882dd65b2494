//! Sets up logging with `tracing`: format, level and outputs.

mod audit;
mod outputs;
mod rotation;
mod zap;

use std::fmt::Debug;
use std::io;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use quorate_core::base::error::Refusal;
use quorate_core::config::logging::Level;
use quorate_core::config::{LogFormat, Settings};
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::reload::{self, Handle};
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Registry, fmt};

pub(crate) use audit::AuditWriter;
use outputs::LogSinks;
use zap::ZapFormat;

/// The fields that text lines show besides the message. All other fields repeat the message, for
/// consumers of the JSON format.
const TEXT_FIELDS: [&str; 2] = ["error", "port"];
/// The field of a span that distinguishes several members in one process.
const NODE_FIELD: &str = "node";

/// The length at which a field of a text line is truncated.
const MAX_FIELD_BYTES: usize = 16 << 10;

/// The log level, once the log has started.
static LEVEL: OnceLock<Handle<LevelFilter, Registry>> = OnceLock::new();

/// Whether the log goes to standard error.
static ON_STDERR: OnceLock<bool> = OnceLock::new();

/// Starts logging as configured.
///
/// # Errors
/// A log file cannot be opened for writing, or the settings of its rotation are malformed.
pub(crate) fn start(settings: &Settings) -> Result<(), Refusal> {
    let logging = settings.logging();
    let outputs = LogSinks::open(&logging.outputs, settings.log_rotation()?)?;
    let _ = ON_STDERR.set(outputs.has_stderr());
    let layer = fmt::layer().with_ansi(outputs.is_terminal()).with_writer(outputs);
    let layer = layer.with_target(false).fmt_fields(text_fields());
    let (level, handle) = reload::Layer::new(filter(logging.level));
    let registry = tracing_subscriber::registry().with(level);
    match settings.log_format() {
        LogFormat::Json => registry.with(layer.event_format(ZapFormat::Json)).init(),
        LogFormat::Console => registry.with(layer.event_format(ZapFormat::Console)).init(),
        _ => registry.with(layer).init(),
    }
    let first = LEVEL.set(handle).is_ok();
    assert!(first, "the log must start only once");
    Ok(())
}

/// Returns the field formatter of the text format.
fn text_fields() -> impl for<'a> FormatFields<'a> + Send + Sync + 'static {
    debug_fn(|writer: &mut Writer<'_>, field: &Field, value: &dyn Debug| match field.name() {
        "message" | NODE_FIELD => writer.write_str(&sanitize(value)),
        name if TEXT_FIELDS.contains(&name) => write!(writer, " {name}={}", sanitize(value)),
        _ => Ok(()),
    })
}

/// Formats a field with bounded length and escaped control characters. Messages quote untrusted
/// keys, names and responses, which must not forge a log line or control a terminal.
fn sanitize(value: &dyn Debug) -> String {
    let mut line = String::new();
    for character in format!("{value:?}").chars() {
        if line.len() >= MAX_FIELD_BYTES {
            line.push('…');
            break;
        }
        // The Unicode ranges are line separators and bidirectional overrides.
        let is_unsafe = character.is_control()
            || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if is_unsafe {
            line.extend(character.escape_default());
        } else {
            line.push(character);
        }
    }
    line
}

/// Log lines that are captured in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct CapturedLog(Arc<Mutex<Vec<u8>>>);

impl CapturedLog {
    /// Returns all captured lines, without timestamps.
    pub(crate) fn lines(&self) -> Vec<String> {
        lines(&self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Removes and returns the captured lines.
    pub(crate) fn take(&self) -> Vec<String> {
        lines(&std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}

fn lines(bytes: &[u8]) -> Vec<String> {
    String::from_utf8_lossy(bytes).lines().map(|line| line.trim().to_owned()).collect()
}

impl io::Write for CapturedLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts capturing log events of `level` and above in memory, instead of writing them.
pub(crate) fn capture(level: LevelFilter) -> CapturedLog {
    let captured = CapturedLog::default();
    let writer = captured.clone();
    let layer = fmt::layer().with_ansi(false).without_time().with_target(false);
    let layer = layer.with_writer(move || writer.clone()).fmt_fields(text_fields());
    tracing_subscriber::registry().with(level).with(layer).init();
    captured
}

/// Whether the log has started and does not go to standard error.
pub(crate) fn bypasses_stderr() -> bool {
    ON_STDERR.get() == Some(&false)
}

/// Changes the log level of the whole process.
pub(crate) fn set_level(level: Level) {
    if let Some(handle) = LEVEL.get() {
        // Reloading fails only after the subscriber was dropped.
        let _ = handle.reload(filter(level));
    }
}

const fn filter(level: Level) -> LevelFilter {
    match level {
        Level::Error => LevelFilter::ERROR,
        Level::Warning => LevelFilter::WARN,
        Level::Info => LevelFilter::INFO,
        Level::Debug => LevelFilter::DEBUG,
        Level::Trace => LevelFilter::TRACE,
    }
}
