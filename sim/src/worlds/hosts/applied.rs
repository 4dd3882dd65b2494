//! How far a member has applied the log, and how much of that must survive a crash.

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct AppliedIndex {
    pub(super) last: u64,
    /// A serving member has made an entry durable when it applies it. A snapshot is not: the log records it
    /// afterwards. Nor is an entry that a start replays, if the last process was killed before its sync.
    pub(super) durable: u64,
}

impl AppliedIndex {
    pub(super) const fn on_apply(&mut self, index: u64, is_snapshot: bool, is_ready: bool) {
        self.last = index;
        if !is_snapshot && (is_ready || index < self.durable) {
            self.durable = index;
        }
    }
}
