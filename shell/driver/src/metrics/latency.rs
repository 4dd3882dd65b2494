//! Measures the latency of disk syncs and the round-trip time of heartbeats.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quorate_core::base::disk::{FileId, Op, Ticket};
use quorate_core::base::id::MemberId;
use quorate_core::base::time::Instant;
use quorate_core::raft::{Body, Message};
use quorate_core::storage::{snap, wal};

/// The heartbeats in flight to one peer that are timed.
const MAX_HEARTBEATS: usize = 64;

/// The start times of syncs and heartbeats in flight. Its size is bounded: one sync for each batch
/// that is being written to the log, and [`MAX_HEARTBEATS`] for each peer.
#[derive(Default)]
pub(super) struct LatencyTracker {
    files: BTreeMap<FileId, FileKind>,
    syncs: BTreeMap<Ticket, (FileKind, Instant)>,
    heartbeats: BTreeMap<MemberId, VecDeque<(Bytes, Instant)>>,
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

    /// Records only the latest heartbeat with each context. Timing an earlier one whose response was
    /// lost would overstate the round-trip time.
    pub(super) fn record_sent(&mut self, now: Instant, message: &Message) {
        let Body::Heartbeat { context, .. } = &message.body else { return };
        let sent = self.heartbeats.entry(message.to).or_default();
        sent.retain(|(other, _)| other != context);
        // The oldest ones stay, because their responses come first.
        sent.truncate(MAX_HEARTBEATS - 1);
        sent.push_back((context.clone(), now));
    }

    /// Returns the round-trip time in seconds, if `message` is a heartbeat response.
    pub(super) fn record_received(&mut self, now: Instant, message: &Message) -> Option<f64> {
        let Body::HeartbeatResponse { context } = &message.body else { return None };
        let sent = self.heartbeats.get_mut(&message.from)?;
        let Some(at) = sent.iter().position(|(other, _)| other == context) else {
            // The responses to a full queue are lost if a later heartbeat has got one.
            if sent.len() == MAX_HEARTBEATS {
                sent.clear();
            }
            return None;
        };
        sent.drain(..=at).next_back().map(|(_, sent_at)| now.since(sent_at).as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn round_trip_may_exceed_the_heartbeat_interval() {
        let mut tracker = LatencyTracker::default();
        let at = |seconds: u8| Instant::default() + Duration::from_secs(seconds.into());
        let message = |body| Message { from: MemberId(1), to: MemberId(1), term: 1, body };
        for round in 0..3 {
            tracker.record_sent(
                at(round),
                &message(Body::Heartbeat { commit: 0, context: vec![round].into() }),
            );
        }
        let response = message(Body::HeartbeatResponse { context: vec![0].into() });
        assert_eq!(tracker.record_received(at(3), &response), Some(3.0));
        assert_eq!(tracker.record_received(at(4), &response), None);
    }
}
