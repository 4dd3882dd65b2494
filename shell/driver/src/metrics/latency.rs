//! Measures how long syncs and heartbeats take.

use std::collections::BTreeMap;

use quorate_core::base::disk::{FileId, Op, Ticket};
use quorate_core::base::id::MemberId;
use quorate_core::base::time::Instant;
use quorate_core::raft::{Body, Message};
use quorate_core::storage::{snap, wal};

/// Syncs under way, and heartbeats without an answer. There are as many syncs as batches on their
/// way to the log, and one heartbeat for each peer.
#[derive(Default)]
pub(super) struct LatencyTracker {
    files: BTreeMap<FileId, FileKind>,
    syncs: BTreeMap<Ticket, (FileKind, Instant)>,
    heartbeats: BTreeMap<MemberId, Instant>,
}

/// The kinds of files whose syncs are timed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileKind {
    Log,
    Snapshot,
}

impl FileKind {
    fn from_path(path: &str) -> Option<Self> {
        let (dir, _) = path.rsplit_once('/')?;
        match dir {
            wal::DIR => Some(Self::Log),
            snap::DIR => Some(Self::Snapshot),
            _ => None,
        }
    }
}

impl LatencyTracker {
    /// Notes the start of an operation. Returns how many bytes it writes to the log.
    pub(super) fn record_disk_start(&mut self, now: Instant, op: &Op) -> usize {
        match op {
            Op::Create { file, path } | Op::Open { file, path } => {
                self.files.extend(FileKind::from_path(path).map(|kind| (*file, kind)));
            }
            Op::Close { file } => {
                self.files.remove(file);
            }
            Op::Sync { file, ticket } => {
                let kind = self.files.get(file);
                self.syncs.extend(kind.map(|kind| (*ticket, (*kind, now))));
            }
            Op::Write { file, bytes, .. } if self.files.get(file) == Some(&FileKind::Log) => {
                return bytes.len();
            }
            _ => {}
        }
        0
    }

    /// Returns what was synced and how many seconds that took, if the sync was timed.
    pub(super) fn record_disk_done(
        &mut self,
        now: Instant,
        ticket: Ticket,
    ) -> Option<(FileKind, f64)> {
        let (kind, started) = self.syncs.remove(&ticket)?;
        Some((kind, now.since(started).as_secs_f64()))
    }

    /// Notes the last heartbeat. If an earlier one counted whose answer was lost, it would look
    /// slow.
    pub(super) fn record_sent(&mut self, now: Instant, message: &Message) {
        if matches!(message.body, Body::Heartbeat { .. }) {
            self.heartbeats.insert(message.to, now);
        }
    }

    /// Returns how many seconds a heartbeat and its answer took.
    pub(super) fn record_received(&mut self, now: Instant, message: &Message) -> Option<f64> {
        if !matches!(message.body, Body::HeartbeatResponse { .. }) {
            return None;
        }
        self.heartbeats.remove(&message.from).map(|sent_at| now.since(sent_at).as_secs_f64())
    }
}
