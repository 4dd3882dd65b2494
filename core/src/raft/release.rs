//! Differences between the Raft of etcd 2.3 and that of etcd 3.4.
//!
//! A member of 2.3 mishandles messages that only later releases know: it adopts their term and
//! forgets its leader. It also relies on the others to behave as it does.

use serde::{Deserialize, Serialize};

/// The release of etcd whose rules hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EtcdRelease {
    /// 2.3: no pre-votes, no leader leases, no leadership transfer.
    V2_3,
    /// 3.4. Its rules also hold if all members are Quorate.
    #[default]
    V3_4,
}

impl EtcdRelease {
    /// Whether candidates ask for pre-votes first.
    pub(super) const fn has_pre_votes(self) -> bool {
        matches!(self, Self::V3_4)
    }

    /// Whether a member that hears its leader ignores other candidates, and tells an old leader of
    /// the new term. In 2.3, a member that was cut off comes back with a higher term, and only an
    /// election brings the others to that term. To ignore it would shut it out for ever.
    pub(super) const fn has_leases(self) -> bool {
        matches!(self, Self::V3_4)
    }

    /// Whether members support leadership transfer.
    pub(super) const fn has_leader_transfer(self) -> bool {
        matches!(self, Self::V3_4)
    }
}
