//! Measures the latency of disk syncs and the round-trip time of heartbeats.

use std::collections::BTreeMap;

use quorate_core::base::disk::{FileId, Op, Ticket};
use quorate_core::base::id::MemberId;
use quorate_core::base::time::Instant;
use quorate_core::raft::{Body, Message};
use quorate_core::storage::{snap, wal};

/// The start times of syncs and heartbeats in flight. Its size is bounded: one sync for each batch
/// that is being written to the log, and one heartbeat for each peer.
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
    /// Records the start of an operation. Returns how many bytes it writes to the log.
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

    /// Returns the kind of file and the start time, if `ticket` is a timed sync.
    pub(super) fn record_disk_done(&mut self, ticket: Ticket) -> Option<(FileKind, Instant)> {
        self.syncs.remove(&ticket)
    }

    pub(super) fn oldest_log_sync(&self) -> Option<Instant> {
        self.syncs.values().filter(|(kind, _)| *kind == FileKind::Log).map(|(_, at)| *at).min()
    }

    /// Records only the latest heartbeat. Timing an earlier one whose response was lost would
    /// overstate the round-trip time.
    pub(super) fn record_sent(&mut self, now: Instant, message: &Message) {
        if matches!(message.body, Body::Heartbeat { .. }) {
            self.heartbeats.insert(message.to, now);
        }
    }

    /// Returns the round-trip time in seconds, if `message` is a heartbeat response.
    pub(super) fn record_received(&mut self, now: Instant, message: &Message) -> Option<f64> {
        if !matches!(message.body, Body::HeartbeatResponse { .. }) {
            return None;
        }
        self.heartbeats.remove(&message.from).map(|sent_at| now.since(sent_at).as_secs_f64())
    }
}
