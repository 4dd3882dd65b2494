//! Records when log entries arrived at this member, which may be long before they are applied.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::base::time::Instant;
use crate::raft::Entry;

/// The unapplied batches of entries that have arrived since the start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ArrivalTimes(VecDeque<ArrivedBatch>);

/// The entries `first..end`, and their arrival time.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct ArrivedBatch {
    first: u64,
    end: u64,
    at: Instant,
}

impl ArrivalTimes {
    /// Records a batch. It replaces all entries from its first one on.
    pub(super) fn add(&mut self, entries: &[Entry], at: Instant) {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
        while self.0.pop_back_if(|batch| batch.first >= first.index).is_some() {}
        if let Some(previous) = self.0.back_mut() {
            previous.end = previous.end.min(first.index);
        }
        self.0.push_back(ArrivedBatch { first: first.index, end: last.index + 1, at });
    }

    /// When the entry at `index` arrived; `None` if it was in the log at the start.
    pub(super) fn get(&self, index: u64) -> Option<Instant> {
        let batch = self.0.get(self.0.partition_point(|batch| batch.end <= index))?;
        (batch.first <= index).then_some(batch.at)
    }

    /// Forgets the entries up to `index`.
    pub(super) fn prune(&mut self, index: u64) {
        while self.0.pop_front_if(|batch| batch.end <= index + 1).is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::raft::EntryKind;

    fn add(arrivals: &mut ArrivalTimes, indexes: core::ops::RangeInclusive<u64>, at: u64) {
        let entry = |index| Entry { term: 1, index, kind: EntryKind::Normal, data: Bytes::new() };
        let entries: alloc::vec::Vec<Entry> = indexes.map(entry).collect();
        arrivals.add(&entries, Instant::from_nanos(at));
    }

    #[test]
    fn entry_has_time_of_its_last_arrival() {
        let mut arrivals = ArrivalTimes::default();
        add(&mut arrivals, 5..=7, 10);
        add(&mut arrivals, 8..=8, 20);
        add(&mut arrivals, 9..=12, 30);
        add(&mut arrivals, 7..=10, 40);
        let times = |arrivals: &ArrivalTimes| {
            [4, 5, 6, 7, 10, 11].map(|index| arrivals.get(index).map(Instant::as_nanos))
        };
        assert_eq!(times(&arrivals), [None, Some(10), Some(10), Some(40), Some(40), None]);
        arrivals.prune(5);
        assert_eq!(arrivals.get(6).map(Instant::as_nanos), Some(10));
        arrivals.prune(6);
        assert_eq!(times(&arrivals), [None, None, None, Some(40), Some(40), None]);
        add(&mut arrivals, 3..=4, 50);
        assert_eq!(times(&arrivals), [Some(50), None, None, None, None, None]);
    }
}
