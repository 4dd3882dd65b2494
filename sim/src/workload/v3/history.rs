//! Clients that read keys as they were at earlier revisions, and compact the past from time to time.
//! The oracle of revisions judges what they are shown.

use bytes::Bytes;
use quorate_core::proto::kv::{CompactionRequest, RangeRequest};
use quorate_core::proto::log::Proposal;

use super::{Outcome, V3Op, WATCH_RANGES, Workload};
use crate::oracle::Violation;
use crate::rng::SimRng;

/// The clients of a run.
#[derive(Debug)]
pub(super) struct HistoryReaders {
    /// The last revision that each has seen.
    seen: Vec<i64>,
}

impl HistoryReaders {
    pub(super) fn new(clients: u64) -> Self {
        Self { seen: vec![0; clients as usize] }
    }
}

impl Workload for HistoryReaders {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V3Op {
        let seen = self.seen[client];
        // Often near, sometimes far.
        let max_age = [1, 10, 100, 1000][rng.index(4)];
        let revision = (seen - rng.below(max_age).cast_signed()).max(0);
        if seen > 0 && rng.below(16) == 0 {
            return V3Op::Write(Proposal::Compaction(CompactionRequest {
                revision,
                physical: false,
            }));
        }
        let (key, range_end) = WATCH_RANGES[rng.index(WATCH_RANGES.len())];
        let revision = if rng.coin() { revision } else { 0 };
        let (key, range_end) = (Bytes::from(key), Bytes::from(range_end));
        let request = RangeRequest { key, range_end, revision, ..RangeRequest::default() };
        if rng.coin() { V3Op::Read(request) } else { V3Op::Serializable(request) }
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        if let Outcome::Read { revision, .. } = outcome {
            self.seen[client] = *revision;
        }
        Ok(())
    }
}
