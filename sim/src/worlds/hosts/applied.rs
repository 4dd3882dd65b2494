//! How far a member has applied the log, and how much of that must survive a crash.

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct AppliedIndex {
    pub(super) last: u64,
    /// An entry is durable when it is applied. A snapshot is not: the log records it afterwards.
    pub(super) durable: u64,
}

impl AppliedIndex {
    pub(super) const fn on_apply(&mut self, index: u64, is_snapshot: bool) {
        self.last = index;
        if !is_snapshot {
            self.durable = index;
        }
    }
}
