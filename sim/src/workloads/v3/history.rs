//! The v3 history workload: clients read keys at earlier revisions, and occasionally compact. The
//! `revisions` oracle checks the results.

use bytes::Bytes;
use quorate_core::proto::kv::{CompactionRequest, RangeRequest};
use quorate_core::proto::log::Proposal;

use super::{Outcome, V3Op, WATCH_RANGES, Workload};
use crate::report::Violation;
use crate::rng::SimRng;

#[derive(Debug)]
pub(super) struct HistoryReaders {
    /// The last revision that each client has seen.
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
        // The revision is usually recent, and sometimes far in the past.
        let max_age = [1, 10, 100, 1000][rng.index(4)];
        let revision = (seen - rng.below(max_age).cast_signed()).max(0);
        if seen > 0 && rng.below(16) == 0 {
            let request = CompactionRequest { revision, physical: false };
            return V3Op::Write(Proposal::Compaction(request));
        }
        let (key, range_end) = WATCH_RANGES[rng.index(WATCH_RANGES.len())];
        let revision = if rng.coin() { revision } else { 0 };
        let [key, range_end] = [key, range_end].map(Bytes::from);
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
