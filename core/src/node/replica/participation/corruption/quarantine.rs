//! Keeps a corrupt member out of service across restarts, with a file that holds the cause.

use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::disk::{AtomicWrite, DiskErrorKind, DiskOps, Op, OpOutput, OpResult};
use crate::base::time::{Duration, Instant};
use crate::node::replica::context::Context;
use crate::node::replica::small_files::{SmallFile, SmallFiles, free_reserved_disk_space};
use crate::storage::disk_state::OUT_OF_SERVICE as PATH;

/// The delay before an operation is retried that lacked disk space or a file descriptor.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The longest cause that is read from the file. It goes into every response.
const MAX_CAUSE_LEN: usize = 200;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Quarantine {
    /// Why this member is out of service. `None` if it serves.
    cause: Option<String>,
    file: FileState,
    retry_at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum FileState {
    Unread,
    Reading,
    Absent,
    Writing,
    Present,
}

impl Quarantine {
    /// With `reads_file`, the quarantine of an earlier process continues.
    pub(super) fn new(reads_file: bool) -> Self {
        let file = if reads_file { FileState::Unread } else { FileState::Absent };
        Self { cause: None, file, retry_at: Instant::default() }
    }

    pub(super) const fn is_loaded(&self) -> bool {
        !matches!(self.file, FileState::Unread | FileState::Reading)
    }

    pub(super) fn is_durable(&self) -> bool {
        self.file == FileState::Present
    }

    pub(super) fn cause(&self) -> Option<&str> {
        self.cause.as_deref()
    }

    pub(super) fn begin(&mut self, cause: String) {
        self.cause = Some(cause);
    }

    pub(super) fn end(&mut self) {
        self.cause = None;
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        matches!((self.file, &self.cause), (FileState::Unread, _) | (FileState::Absent, Some(_)))
            .then_some(self.retry_at)
    }

    /// Reads, writes or removes the file, if that is due.
    pub(super) fn sync_file(&mut self, now: Instant, files: &mut SmallFiles, ops: &mut DiskOps) {
        self.file = match (self.file, &self.cause) {
            (FileState::Unread, _) if self.retry_at <= now => {
                files.read(SmallFile::Quarantine, PATH, ops);
                FileState::Reading
            }
            (FileState::Absent, Some(cause)) if self.retry_at <= now => {
                let write = AtomicWrite::begin(PATH, format!("{cause}\n").into(), ops);
                files.track(SmallFile::Quarantine, write);
                FileState::Writing
            }
            // If a crash undoes the removal, the check after the restart repeats it.
            (FileState::Present, None) => {
                ops.push(Op::Remove { path: PATH.into() });
                FileState::Absent
            }
            _ => return,
        };
    }

    /// Handles the end of a read or write.
    pub(super) fn handle_file(&mut self, cx: &mut Context, done: &OpResult, ops: &mut DiskOps) {
        let is_read = self.file == FileState::Reading;
        cx.view_dirty = true;
        self.file = match &done.result {
            Ok(OpOutput::Bytes(file)) if is_read => {
                self.cause = (!planted!(ForgetQuarantine)).then(|| parse_cause(file));
                FileState::Present
            }
            Ok(_) => FileState::Present,
            Err(error) if is_read && error.kind == DiskErrorKind::NotFound => FileState::Absent,
            Err(error) if error.kind.is_resource_exhausted() => {
                self.retry_at = cx.now + RETRY_INTERVAL;
                if is_read {
                    FileState::Unread
                } else {
                    free_reserved_disk_space(ops);
                    FileState::Absent
                }
            }
            Err(error) => {
                let path = cx.config.layout().path(PATH);
                return cx.exit_on_disk_error(&format!("cannot use {path}"), error);
            }
        };
    }
}

/// The file counts whatever it holds, because the disk of this member may be faulty. The result
/// needs no escaping.
fn parse_cause(file: &[u8]) -> String {
    let is_plain =
        |text: &&str| text.chars().all(|c| c.is_ascii_alphanumeric() || " ,".contains(c));
    let text = str::from_utf8(file).ok().map(str::trim).filter(is_plain);
    match text.filter(|text| (1..=MAX_CAUSE_LEN).contains(&text.len())) {
        Some(text) => text.into(),
        None => "its data directory has the file out-of-service".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_cause_is_replaced() {
        assert_eq!(parse_cause(b"its keys differ\r\n"), "its keys differ");
        for file in
            [&b""[..], b"\xff", b"a\x1b[2J", b"two\nlines", b"\"", &[b'a'; MAX_CAUSE_LEN + 1]]
        {
            assert_eq!(parse_cause(file), "its data directory has the file out-of-service");
        }
    }
}
