//! Counters of the requests to the store, as `/v2/stats/store` shows them.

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
    /// `createSuccess`; creation in order included.
    pub creates: OpCounts,
    /// `compareAndSwapSuccess`
    pub swaps: OpCounts,
    /// `compareAndDeleteSuccess`
    pub compared_deletes: OpCounts,
    /// `expireCount`: nodes that were removed when their time to live ended.
    pub expired: u64,
}

/// How often one operation succeeded, and how often it failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpCounts {
    /// Carried out.
    pub success: u64,
    /// Refused.
    pub fail: u64,
}

impl StoreStats {
    /// The counters under etcd's names, in etcd's order. They lack `watchers`, the last one of
    /// `/v2/stats/store`: only the watch hub knows it.
    pub fn named(&self) -> [(&'static str, u64); 15] {
        [
            ("getsSuccess", self.gets.success),
            ("getsFail", self.gets.fail),
            ("setsSuccess", self.sets.success),
            ("setsFail", self.sets.fail),
            ("deleteSuccess", self.deletes.success),
            ("deleteFail", self.deletes.fail),
            ("updateSuccess", self.updates.success),
            ("updateFail", self.updates.fail),
            ("createSuccess", self.creates.success),
            ("createFail", self.creates.fail),
            ("compareAndSwapSuccess", self.swaps.success),
            ("compareAndSwapFail", self.swaps.fail),
            ("compareAndDeleteSuccess", self.compared_deletes.success),
            ("compareAndDeleteFail", self.compared_deletes.fail),
            ("expireCount", self.expired),
        ]
    }

    /// The counter of that name.
    pub(crate) fn counter_mut(&mut self, name: &str) -> Option<&mut u64> {
        Some(match name {
            "getsSuccess" => &mut self.gets.success,
            "getsFail" => &mut self.gets.fail,
            "setsSuccess" => &mut self.sets.success,
            "setsFail" => &mut self.sets.fail,
            "deleteSuccess" => &mut self.deletes.success,
            "deleteFail" => &mut self.deletes.fail,
            "updateSuccess" => &mut self.updates.success,
            "updateFail" => &mut self.updates.fail,
            "createSuccess" => &mut self.creates.success,
            "createFail" => &mut self.creates.fail,
            "compareAndSwapSuccess" => &mut self.swaps.success,
            "compareAndSwapFail" => &mut self.swaps.fail,
            "compareAndDeleteSuccess" => &mut self.compared_deletes.success,
            "compareAndDeleteFail" => &mut self.compared_deletes.fail,
            "expireCount" => &mut self.expired,
            _ => return None,
        })
    }
}

impl OpCounts {
    pub(crate) fn count<T, E>(&mut self, result: &Result<T, E>) {
        let counter = if result.is_ok() { &mut self.success } else { &mut self.fail };
        *counter = counter.saturating_add(1);
    }
}

/// Reads that did not go through the log. They are not part of the replicated state. All images of
/// one store share these counters, from any thread.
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
