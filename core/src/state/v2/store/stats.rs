//! The operation counters of the v2 store, as reported by `/v2/stats/store`.

use core::sync::atomic::{AtomicU64, Ordering};

/// How often each operation succeeded, and how often it failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreStats {
    /// `getsSuccess`
    pub gets: OpCounts,
    /// `setsSuccess`
    pub sets: OpCounts,
    /// `deleteSuccess`
    pub deletes: OpCounts,
    /// `updateSuccess`
    pub updates: OpCounts,
    /// `createSuccess`, including in-order keys.
    pub creates: OpCounts,
    /// `compareAndSwapSuccess`
    pub swaps: OpCounts,
    /// `compareAndDeleteSuccess`
    pub compared_deletes: OpCounts,
    /// `expireCount`: the nodes that were removed when their TTL expired.
    pub expired: u64,
}

/// How often one operation succeeded, and how often it failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpCounts {
    /// Successful requests.
    pub success: u64,
    /// Failed requests.
    pub fail: u64,
}

impl StoreStats {
    /// Returns the counters under etcd's names, in etcd's order. The final `watchers` counter of
    /// `/v2/stats/store` is missing, because only the watch hub knows it.
    pub fn named(&self) -> [(&'static str, u64); 15] {
        let mut copy = *self;
        copy.named_mut().map(|(name, count)| (name, *count))
    }

    pub(crate) fn counter_mut(&mut self, name: &str) -> Option<&mut u64> {
        self.named_mut().into_iter().find_map(|(known, count)| (known == name).then_some(count))
    }

    fn named_mut(&mut self) -> [(&'static str, &mut u64); 15] {
        [
            ("getsSuccess", &mut self.gets.success),
            ("getsFail", &mut self.gets.fail),
            ("setsSuccess", &mut self.sets.success),
            ("setsFail", &mut self.sets.fail),
            ("deleteSuccess", &mut self.deletes.success),
            ("deleteFail", &mut self.deletes.fail),
            ("updateSuccess", &mut self.updates.success),
            ("updateFail", &mut self.updates.fail),
            ("createSuccess", &mut self.creates.success),
            ("createFail", &mut self.creates.fail),
            ("compareAndSwapSuccess", &mut self.swaps.success),
            ("compareAndSwapFail", &mut self.swaps.fail),
            ("compareAndDeleteSuccess", &mut self.compared_deletes.success),
            ("compareAndDeleteFail", &mut self.compared_deletes.fail),
            ("expireCount", &mut self.expired),
        ]
    }
}

impl OpCounts {
    pub(crate) fn count<T, E>(&mut self, result: &Result<T, E>) {
        let counter = if result.is_ok() { &mut self.success } else { &mut self.fail };
        *counter = counter.saturating_add(1);
    }
}

/// Counts non-quorum reads, which are not replicated. All images of a store share the counters.
#[derive(Debug, Default)]
pub(crate) struct ReadCounters {
    success: AtomicU64,
    fail: AtomicU64,
}

impl ReadCounters {
    pub(crate) fn count<T, E>(&self, result: &Result<T, E>) {
        let counter = if result.is_ok() { &self.success } else { &self.fail };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn load(&self) -> OpCounts {
        OpCounts {
            success: self.success.load(Ordering::Relaxed),
            fail: self.fail.load(Ordering::Relaxed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_maps_to_its_counter() {
        let mut stats = StoreStats::default();
        for (at, (name, _)) in StoreStats::default().named().into_iter().enumerate() {
            *stats.counter_mut(name).expect("a known name") = at as u64 + 1;
        }
        for (at, (name, count)) in stats.named().into_iter().enumerate() {
            assert_eq!(count, at as u64 + 1, "{name}");
        }
        assert!(stats.counter_mut("watchers").is_none());
    }
}
