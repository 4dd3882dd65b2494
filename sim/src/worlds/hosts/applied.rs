//! How far a member has applied the log, and how much of that must survive a crash.

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct AppliedIndex {
    pub(super) last: u64,
    /// An entry is durable when it is applied. A snapshot is not: the log records it afterwards.
    pub(super) durable: u64,
    durable_before: u64,
}

impl AppliedIndex {
    pub(super) const fn on_apply(&mut self, index: u64) {
        *self = Self { last: index, durable: index, durable_before: self.durable };
    }

    /// Records that the state at `index`, which was reported as applied, came from a snapshot.
    pub(super) const fn on_install(&mut self, index: u64) {
        if self.durable == index {
            self.durable = self.durable_before;
        }
    }
}
