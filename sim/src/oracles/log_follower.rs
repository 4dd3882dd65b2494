//! Feeds the applied log to a model, and matches the responses of clients with its entries.

use quorate_core::raft::Entry;

use crate::environment::machine::Machine;

/// A member is compared in full after its start, after a snapshot, and after this many entries.
const FULL_COMPARISON_INTERVAL: u64 = 500;

/// The position of a model in the log.
#[derive(Debug, Default)]
pub(super) struct LogFollower {
    is_on: bool,
    /// The last entry that the model has applied.
    applied: u64,
    /// The last entry that any member has applied.
    reported: u64,
    /// Where each member was last compared in full.
    compared: Vec<Option<u64>>,
}

impl LogFollower {
    /// Creates a follower that is off, until [`set_on`](Self::set_on).
    pub(super) fn new(members: usize) -> Self {
        Self { compared: vec![None; members], ..Self::default() }
    }

    pub(super) const fn set_on(&mut self, is_on: bool) {
        self.is_on = is_on;
    }

    pub(super) const fn is_on(&self) -> bool {
        self.is_on
    }

    /// Whether the model has every entry that a member has applied. It lags only if a member has
    /// halted in the loop iteration in which it applied one, and until another member applies it.
    pub(super) const fn is_current(&self) -> bool {
        self.is_on && self.applied >= self.reported
    }

    /// Returns the model's next entry, if a member that has applied up to `last` still has it.
    pub(super) fn next_entry<'a>(
        &mut self,
        last: u64,
        machine: &'a impl Machine,
    ) -> Option<&'a Entry> {
        self.reported = self.reported.max(last);
        // A migrating cluster follows etcd's rules, which the models do not know.
        self.is_on = self.is_on && !machine.image().is_some_and(|store| store.is_migrating());
        let entry = machine.entry(self.applied + 1).filter(|it| self.is_on && it.index <= last)?;
        self.applied += 1;
        Some(entry)
    }

    /// Whether both the model and the member's state can be inspected at `index`.
    pub(super) fn can_compare(&self, index: u64, machine: &impl Machine) -> bool {
        self.is_on
            && index <= self.applied
            && machine.raft_status().is_some_and(|raft| raft.applied == index)
    }

    /// Whether a member is due for a full comparison. If so, it counts as compared at `index`.
    pub(super) fn take_full_comparison(&mut self, node: usize, index: u64) -> bool {
        let is_due = self.compared[node].is_none_or(|at| index >= at + FULL_COMPARISON_INTERVAL);
        if is_due {
            self.compared[node] = Some(index);
        }
        is_due
    }

    /// Makes a member due for a full comparison.
    pub(super) fn distrust(&mut self, node: usize) {
        self.compared[node] = None;
    }
}

/// The writes in the log for which no client has received a response yet.
#[derive(Debug)]
pub(super) struct LoggedWrites<T>(Vec<(u64, Option<T>)>);

impl<T> LoggedWrites<T> {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    /// Adds a write that was first applied at the true time `now`.
    pub(super) fn push(&mut self, now: u64, write: T) {
        self.0.push((now, Some(write)));
    }

    /// Removes the first write that has the request and the response of a client, and was applied
    /// after that client had sent the request at `called`. So no entry explains two responses.
    ///
    /// # Errors
    /// There is none. The error lists the writes that have only the request.
    pub(super) fn claim(
        &mut self,
        called: u64,
        has_request: impl Fn(&T) -> bool,
        has_response: impl Fn(&T) -> bool,
    ) -> Result<(), Vec<&T>> {
        self.claim_lowest(called, has_request, has_response, |_| 0)
    }

    /// Like [`Self::claim`], but removes the first of the matching writes with the lowest `rank`.
    pub(super) fn claim_lowest(
        &mut self,
        called: u64,
        has_request: impl Fn(&T) -> bool,
        has_response: impl Fn(&T) -> bool,
        rank: impl Fn(&T) -> i64,
    ) -> Result<(), Vec<&T>> {
        let first = self.0.partition_point(|(time, _)| *time < called);
        let slots = self.0[first..].iter_mut().map(|(_, write)| write);
        let matches = |write: &T| has_request(write) && has_response(write);
        let matching = slots.filter(|slot| slot.as_ref().is_some_and(matches));
        if let Some(slot) = matching.min_by_key(|slot| slot.as_ref().map(&rank)) {
            *slot = None;
            return Ok(());
        }
        let writes = self.0[first..].iter().filter_map(|(_, write)| write.as_ref());
        Err(writes.filter(|write| has_request(write)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_explains_one_response_to_an_earlier_request() {
        let mut writes = LoggedWrites::new();
        writes.push(10, ("put", 1));
        let mut claim = |called, response| {
            writes.claim(called, |it| it.0 == "put", |it| it.1 == response).map_err(|it| it.len())
        };
        assert_eq!(claim(11, 1), Err(0), "the entry is older than the request");
        assert_eq!(claim(9, 2), Err(1), "the response differs");
        assert_eq!(claim(9, 1), Ok(()));
        assert_eq!(claim(9, 1), Err(0), "the entry is taken");
    }
}
