//! The parsed flags and the machine's limits, as a running member reads them.

use super::Config;
use super::corruption::CorruptionChecks;
use super::resources::store_memory_limit;

/// A repair runs without a leader, so it takes the share of the memory that clients have otherwise.
const REPAIR_DIVISOR: u64 = 4;

const HISTORY_DIVISOR: u64 = 16;
const MIN_HISTORY_BYTES: u64 = 4 << 20;

/// The settings of a running member that are not fields of its [`Config`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RuntimeFlags {
    pub(crate) corruption_checks: CorruptionChecks,
    /// `-max-learners`: how many members may wait for a client to promote them.
    pub(crate) max_learners: usize,
    /// `-leader-priority`
    pub(crate) leader_priority: u64,
    /// `-learner-serves`
    pub(crate) learner_serves: bool,
    /// `-initial-cluster-form majority`
    pub(crate) forms_by_majority: bool,
    /// The bytes that one client connection may hold for its responses.
    pub(crate) connection_bytes: usize,
    /// The bytes of memory that this process may use, if the system reports them.
    pub(crate) memory: Option<u64>,
    /// About the largest store that the disk can hold, if its size is known.
    pub(crate) disk_capacity: Option<u64>,
    /// The quota for a store that is above the default quota when the member starts.
    pub(crate) extended_quota: Option<u64>,
    /// Whether `-quota-backend-bytes` is unset.
    pub(crate) has_default_quota: bool,
}

impl Config {
    /// `-leader-priority`
    pub fn leader_priority(&self) -> u64 {
        self.parsed().leader_priority
    }

    /// The bytes that a repair may take for the entries that this member offers to its peers. They
    /// always include two checkpoint intervals, although a copy takes up to twice the entry's weight.
    pub(crate) fn offered_entry_bytes(&self) -> u64 {
        RuntimeFlags::of(self).repair_bytes().max(self.bounds.log_bytes.saturating_mul(4))
    }
}

impl RuntimeFlags {
    pub(crate) fn of(config: &Config) -> Self {
        let (parsed, machine) = (config.parsed(), &config.first_start);
        Self {
            corruption_checks: parsed.corruption_checks,
            max_learners: parsed.max_learners,
            leader_priority: parsed.leader_priority,
            learner_serves: parsed.learner_serves,
            forms_by_majority: parsed.forms_by_majority,
            connection_bytes: parsed.resources.connection_bytes(),
            memory: machine.memory(),
            disk_capacity: machine.disk_capacity(),
            extended_quota: machine.extended_quota(config.storage.quota),
            has_default_quota: parsed.has_default_quota,
        }
    }

    /// The bytes that a repair may take for rebuilt segments.
    pub(crate) fn repair_bytes(&self) -> u64 {
        self.memory.map_or(u64::MAX, |memory| memory / REPAIR_DIVISOR)
    }

    /// The bytes of past events that this member can afford to keep for v2 watches.
    pub(crate) fn v2_history_bytes(&self) -> u64 {
        self.memory.map_or(u64::MAX, |memory| (memory / HISTORY_DIVISOR).max(MIN_HISTORY_BYTES))
    }

    /// The bytes that the store may take on the heap, if the memory is known.
    pub(crate) fn heap_limit(&self) -> Option<u64> {
        self.memory.map(store_memory_limit)
    }
}
