//! Keeps a corrupt member out of service across restarts, with a file that holds the cause.

use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::disk::{AtomicWrite, DiskErrorKind, DiskOps, Op, OpOutput, OpResult};
use crate::base::owner::Owner;
use crate::base::retry::Retry;
use crate::base::time::Instant;
use crate::node::replica::context::Context;
use crate::node::replica::durable_file::{DurableFile, DurableFileKind, RESERVE_RETRY, WriteEvent};
use crate::storage::disk_state::OUT_OF_SERVICE as PATH;

/// The longest cause that is read from the file. It goes into every response.
const MAX_CAUSE_LEN: usize = 200;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Quarantine {
    /// Why this member is out of service. `None` if it serves.
    cause: Option<String>,
    load: LoadState,
    /// Whether the file exists. Its cause may be an earlier one, because only its existence counts.
    is_on_disk: bool,
    file: DurableFile,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum LoadState {
    /// The file is read once the attempt is due.
    Unread(Retry),
    Reading,
    Loaded,
}

impl Quarantine {
    /// With `reads_file`, the quarantine of an earlier process continues.
    pub(super) fn new(reads_file: bool) -> Self {
        let mut first_read = Retry::default();
        first_read.schedule_at(Instant::default());
        Self {
            cause: None,
            load: if reads_file { LoadState::Unread(first_read) } else { LoadState::Loaded },
            is_on_disk: false,
            file: DurableFile::new(DurableFileKind::Quarantine, RESERVE_RETRY),
        }
    }

    pub(super) const fn is_loaded(&self) -> bool {
        matches!(self.load, LoadState::Loaded)
    }

    pub(super) const fn is_durable(&self) -> bool {
        self.is_on_disk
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
        match self.load {
            LoadState::Unread(retry) => retry.deadline(),
            LoadState::Reading => None,
            LoadState::Loaded => self.file.deadline(),
        }
    }

    /// Reads, writes or removes the file, if that is due.
    pub(super) fn sync_file(&mut self, now: Instant, ops: &mut DiskOps) {
        if matches!(self.load, LoadState::Unread(retry) if retry.is_due(now)) {
            ops.read_for(Owner::Quarantine, PATH);
            self.load = LoadState::Reading;
        }
        if !self.is_loaded() || self.file.is_writing() {
            return;
        }
        match (&self.cause, self.is_on_disk) {
            (Some(cause), false) => {
                self.file.mark_dirty();
                if self.file.is_due(now) {
                    let content = format!("{cause}\n").into();
                    self.file.begin(ops, |ops| AtomicWrite::begin(PATH, content, ops));
                }
            }
            (Some(_), true) => {}
            // If a crash undoes the removal, the check after the restart repeats it. So the removal
            // needs no sync.
            (None, true) => {
                ops.push(Op::Remove { path: PATH.into() });
                self.is_on_disk = false;
            }
            (None, false) => self.file.mark_clean(),
        }
    }

    /// Handles a result of the read or a write.
    pub(super) fn handle_disk(&mut self, cx: &mut Context, done: &OpResult, ops: &mut DiskOps) {
        if self.is_loaded() {
            match self.file.handle_disk(cx, done, ops) {
                WriteEvent::Progress => return,
                WriteEvent::Durable => self.is_on_disk = true,
                WriteEvent::Failed => {}
            }
        } else {
            self.handle_read(cx, done);
        }
        cx.view_dirty = true;
    }

    fn handle_read(&mut self, cx: &mut Context, done: &OpResult) {
        match &done.result {
            Ok(output) => {
                plant!(ForgetQuarantine, let output = &OpOutput::Nothing);
                if let OpOutput::Bytes(file) = output {
                    self.cause = Some(parse_cause(file));
                }
                self.is_on_disk = true;
                self.load = LoadState::Loaded;
            }
            Err(error) if error.kind == DiskErrorKind::NotFound => self.load = LoadState::Loaded,
            Err(error) if error.kind.is_resource_exhausted() => {
                let mut retry = Retry::default();
                retry.schedule(cx.now);
                self.load = LoadState::Unread(retry);
            }
            Err(error) => DurableFileKind::Quarantine.exit_on_error(cx, error),
        }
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
