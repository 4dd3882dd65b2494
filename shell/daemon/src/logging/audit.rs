//! Writes the audit log on a thread of its own, so that a slow file delays no request.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use quorate_core::api::audit::dropped_line;
use quorate_core::base::error::Refusal;
use quorate_core::base::time::WallTime;
use quorate_core::config::{LogRotation, Settings};
use quorate_shell::AuditQueue;

use super::rotation::{RotatingFile, open_append};

const WRITE_INTERVAL: Duration = Duration::from_millis(50);
/// How long a member that stops waits for its last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The running writer. Dropping it flushes the queue.
pub(crate) struct AuditWriter {
    pub(crate) queue: Arc<AuditQueue>,
    stop: Sender<()>,
    stopped: Receiver<()>,
}

impl AuditWriter {
    /// Starts the writer, if `-audit-log` is set.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub(crate) fn start(settings: &Settings) -> Result<Option<Self>, Refusal> {
        let Some(path) = settings.text("audit-log").filter(|path| !path.is_empty()) else {
            return Ok(None);
        };
        let refuse = |cause: io::Error| {
            Refusal::new(format!("cannot open the audit log {path}: {cause}")).hint(
                "create its directory, and make it writable for this user, or correct -audit-log",
            )
        };
        let mut file =
            AuditFile { path: path.into(), rotation: settings.log_rotation()?, sink: None };
        // Opening a pipe waits for its reader.
        if !fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo()) {
            file.sink = Some(file.open().map_err(refuse)?);
        }
        let queue = Arc::<AuditQueue>::default();
        let ((stop, stopping), (done, stopped)) = (mpsc::channel(), mpsc::channel());
        let source = Arc::clone(&queue);
        let writer = thread::Builder::new().name("audit-log".to_owned()).spawn(move || {
            file.drain(&source, &stopping);
            drop(done);
        });
        writer.map_err(refuse)?;
        Ok(Some(Self { queue, stop, stopped }))
    }
}

impl Drop for AuditWriter {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        let _ = self.stopped.recv_timeout(FLUSH_TIMEOUT);
    }
}

enum Sink {
    Plain(File),
    Rotating(RotatingFile),
}

struct AuditFile {
    path: PathBuf,
    rotation: Option<LogRotation>,
    sink: Option<Sink>,
}

impl AuditFile {
    fn drain(&mut self, queue: &AuditQueue, stop: &Receiver<()>) {
        let mut lines = Vec::new();
        let (mut reported, mut has_failed, mut is_running) = (0, false, true);
        while is_running {
            is_running = stop.recv_timeout(WRITE_INTERVAL) == Err(RecvTimeoutError::Timeout);
            queue.take(&mut lines);
            let (len, dropped) = (lines.len(), queue.dropped());
            if dropped > reported {
                let nanos = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
                let now = WallTime::from_unix_nanos(nanos.try_into().unwrap_or(i64::MAX));
                lines.extend(dropped_line(dropped - reported, now));
            }
            if lines.is_empty() {
                continue;
            }
            // A failed write may have left half a line.
            let ended = if has_failed { self.write(b"\n") } else { Ok(()) };
            let Err(cause) = ended.and_then(|()| self.write(&lines)) else {
                (reported, has_failed) = (dropped, false);
                continue;
            };
            queue.count_dropped(lines[..len].split_inclusive(|byte| *byte == b'\n').count() as u64);
            if !std::mem::replace(&mut has_failed, true) {
                tracing::warn!(
                    event = "audit_log_failed",
                    "the audit log drops lines: cannot write {}: {cause}",
                    self.path.display()
                );
            }
        }
    }

    fn open(&self) -> io::Result<Sink> {
        let file = open_append(&self.path)?;
        Ok(match self.rotation {
            Some(rotation) if file.metadata()?.is_file() => {
                Sink::Rotating(RotatingFile::new(file, &self.path, rotation)?)
            }
            _ => Sink::Plain(file),
        })
    }

    fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        let inode = |found: io::Result<fs::Metadata>| found.map(|found| found.ino()).ok();
        let sink = match self.sink.take() {
            // Another program, such as logrotate, has moved the file.
            Some(Sink::Plain(file)) if inode(file.metadata()) != inode(self.path.metadata()) => {
                self.open()?
            }
            Some(sink) => sink,
            None => self.open()?,
        };
        match self.sink.insert(sink) {
            Sink::Plain(file) => file.write_all(lines),
            Sink::Rotating(file) => file.write_line(lines),
        }
    }
}
