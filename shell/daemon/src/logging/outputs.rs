//! The destinations of `-log-outputs`: standard streams, files and systemd's journal.
//!
//! A line that cannot be written is dropped, and the member continues: a full disk or a closed
//! terminal is no reason to stop serving.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Write, stderr, stdout};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use quorate_core::base::error::Refusal;
use quorate_core::config::{LogOutput, LogRotation};
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use super::rotation::{RotatingFile, open_append};

/// The socket of systemd's journal.
const JOURNAL_SOCKET: &str = "/run/systemd/journal/socket";
/// Longer lines are truncated, because the size of a datagram is limited.
const MAX_JOURNAL_BYTES: usize = 64 << 10;

/// All outputs. Each gets every line.
pub(super) struct LogSinks(Vec<LogSink>);

enum LogSink {
    Stderr,
    Stdout,
    File(File),
    Rotating(Mutex<RotatingFile>),
    Journal(UnixDatagram),
}

impl LogSinks {
    /// Opens all outputs. If the journal is unavailable, standard error replaces it.
    ///
    /// # Errors
    /// A file cannot be written.
    pub(super) fn open(
        outputs: &[LogOutput],
        rotation: Option<LogRotation>,
    ) -> Result<Self, Refusal> {
        outputs
            .iter()
            .map(|output| LogSink::open(output, rotation))
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Whether a terminal is the only output.
    pub(super) fn is_terminal(&self) -> bool {
        match &self.0[..] {
            [LogSink::Stderr] => stderr().is_terminal(),
            [LogSink::Stdout] => stdout().is_terminal(),
            _ => false,
        }
    }

    /// Whether lines go to standard error.
    pub(super) fn has_stderr(&self) -> bool {
        self.0.iter().any(|output| matches!(output, LogSink::Stderr))
    }
}

impl LogSink {
    fn open(output: &LogOutput, rotation: Option<LogRotation>) -> Result<Self, Refusal> {
        Ok(match output {
            LogOutput::Stderr => Self::Stderr,
            LogOutput::Stdout => Self::Stdout,
            LogOutput::Journal => connect_journal().map_or(Self::Stderr, Self::Journal),
            LogOutput::File(path) => {
                Self::open_file(Path::new(path), rotation).map_err(|cause| {
                    Refusal::new(format!("cannot write the log to {path}: {cause}")).hint(
                    "set -log-outputs to stderr, stdout, systemd/journal, or a file that the user \
                     of this process can write to",
                )
                })?
            }
        })
    }

    fn open_file(path: &Path, rotation: Option<LogRotation>) -> io::Result<Self> {
        // etcd also creates the directory only with rotation.
        if let Some(dir) = path.parent().filter(|_| rotation.is_some()) {
            fs::create_dir_all(dir)?;
        }
        let file = open_append(path)?;
        Ok(match rotation {
            // A device or a pipe must never be renamed.
            Some(rotation) if file.metadata()?.is_file() => {
                Self::Rotating(Mutex::new(RotatingFile::new(file, path, rotation)?))
            }
            _ => Self::File(file),
        })
    }

    fn write(&self, line: &str, level: Level) -> io::Result<()> {
        match self {
            Self::Stderr => stderr().write_all(line.as_bytes()),
            Self::Stdout => stdout().write_all(line.as_bytes()),
            Self::File(file) => (&*file).write_all(line.as_bytes()),
            Self::Rotating(file) => {
                file.lock().unwrap_or_else(PoisonError::into_inner).write_line(line.as_bytes())
            }
            Self::Journal(socket) => socket.send(&journal_entry(line, level)).map(drop),
        }
    }
}

fn connect_journal() -> Option<UnixDatagram> {
    let socket = UnixDatagram::unbound().ok()?;
    socket.connect(JOURNAL_SOCKET).ok()?;
    Some(socket)
}

/// Encodes a line in the journal's native protocol. The message is length-prefixed, because it may
/// contain line breaks.
fn journal_entry(line: &str, level: Level) -> Vec<u8> {
    let priority = match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        _ => 7,
    };
    let text = line.trim_end();
    let text = &text[..text.floor_char_boundary(MAX_JOURNAL_BYTES)];
    let mut entry =
        format!("PRIORITY={priority}\nSYSLOG_IDENTIFIER=quorate\nMESSAGE\n").into_bytes();
    entry.extend((text.len() as u64).to_le_bytes());
    entry.extend(text.as_bytes());
    entry.push(b'\n');
    entry
}

/// Writes one line to all outputs.
pub(super) struct LogLineWriter<'a> {
    outputs: &'a LogSinks,
    level: Level,
}

impl<'a> MakeWriter<'a> for LogSinks {
    type Writer = LogLineWriter<'a>;

    fn make_writer(&'a self) -> Self::Writer {
        LogLineWriter { outputs: self, level: Level::INFO }
    }

    fn make_writer_for(&'a self, meta: &Metadata<'_>) -> Self::Writer {
        LogLineWriter { outputs: self, level: *meta.level() }
    }
}

impl Write for LogLineWriter<'_> {
    /// `bytes` is always one whole line.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let line = String::from_utf8_lossy(bytes);
        for output in &self.outputs.0 {
            let _ = output.write(&line, self.level);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_entry_is_length_prefixed_and_bounded() {
        let expected = b"PRIORITY=4\nSYSLOG_IDENTIFIER=quorate\nMESSAGE\n\x03\0\0\0\0\0\0\0a\nb\n";
        assert_eq!(journal_entry("a\nb\n", Level::WARN), expected);
        let long = "ü".repeat(MAX_JOURNAL_BYTES);
        assert!(journal_entry(&long, Level::INFO).len() <= MAX_JOURNAL_BYTES + 64);
    }

    #[test]
    fn file_output_appends_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        std::fs::write(&path, "before\n").unwrap();
        let file = LogOutput::File(path.display().to_string());
        let outputs = LogSinks::open(&[file], None).unwrap();
        outputs.make_writer().write_all(b"after\n").unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "before\nafter\n");
        assert!(!outputs.has_stderr());
        let refusal = LogSinks::open(&[LogOutput::File(format!("{}/x", path.display()))], None);
        assert!(refusal.is_err_and(|refusal| refusal.message.starts_with("cannot write the log")));
    }
}
