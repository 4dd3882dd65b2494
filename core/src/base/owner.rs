//! Names the part of a running member that waits for a result, so that the result goes to one place.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The part that has started a call, a task or a disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Owner {
    // Who is in the cluster?
    Peers,
    Origin,
    Founders,
    Versions,
    LearnerLinks,
    MoveRequest,
    DuplicateCheck,
    MoveChecks,
    PeerSecret,
    // What is on the disk?
    Log,
    Snapshots,
    StartFiles,
    DirectoryCheck,
    Scrubber,
    ValueRepair,
    EntryOffer,
    Roster,
    RestartCheck,
    // May this member take part?
    DataLoss,
    LogComparison,
    Hashing,
    Comparison,
    Quarantine,
    StateOrigin,
    RootReset,
    // What do clients get?
    Apply,
    Promotions,
    ConfChanges,
    Space,
    // What expires?
    Leases,
}

/// The owners of the results that have yet to arrive.
///
/// The driver reports one result for everything that was started, even if its owner has lost
/// interest. So every entry is removed again, and no part has to cancel anything here.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PendingResults<Id>(VecDeque<(Id, Owner)>);

impl<Id> Default for PendingResults<Id> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<Id: Copy + Eq> PendingResults<Id> {
    pub(crate) fn record(&mut self, id: Id, owner: Owner) {
        self.0.push_back((id, owner));
    }

    /// Removes and returns the owner. Disk results arrive in order, so theirs is the first entry.
    pub(crate) fn take(&mut self, id: Id) -> Option<Owner> {
        let at = self.0.iter().position(|(pending, _)| *pending == id)?;
        self.0.remove(at).map(|(_, owner)| owner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::disk::{DiskOps, Op, Ticket};

    fn list(ops: &mut DiskOps) -> Ticket {
        let ticket = ops.ticket();
        ops.extend([Op::List { path: "dir".into(), ticket }]);
        ticket
    }

    #[test]
    fn operation_belongs_to_the_innermost_owner_until_its_result_arrives() {
        let mut ops = DiskOps::default();
        let [before, nested, after] = ops.with_owner(Owner::Snapshots, |ops| {
            [list(ops), ops.with_owner(Owner::Log, list), list(ops)]
        });
        let unowned = list(&mut ops);
        let owners = [after, nested, unowned, before, nested].map(|it| ops.take_owner(it));
        let snapshots = Some(Owner::Snapshots);
        assert_eq!(owners, [snapshots, Some(Owner::Log), None, snapshots, None]);
    }

    #[test]
    fn ticket_without_an_operation_is_not_recorded() {
        let mut ops = DiskOps::default();
        let ticket = ops.with_owner(Owner::Log, DiskOps::ticket);
        assert_eq!(ops.take_owner(ticket), None);
    }
}
