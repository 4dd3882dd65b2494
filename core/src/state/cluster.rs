//! The members of a cluster.

pub mod boots;
pub mod change;
pub mod identity;
pub mod json;
pub(crate) mod learner;
pub mod list;
pub mod record;
pub mod strict;
pub mod version;

#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
use crate::base::member::{Member, display_name};
use identity::Nonce;

/// The members of the cluster as of the last applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// The members, by ID.
    pub members: BTreeMap<MemberId, Member>,
    /// IDs that were removed and are never used again.
    pub removed: BTreeSet<MemberId>,
    /// The version of the cluster, once it was decided: `3.4.0`.
    pub version: Option<String>,
    /// The nonce that the cluster has agreed on once all its members were Quorate. Until then, and
    /// as long as a member of etcd is among them, it is *mixed*, and etcd's rules hold.
    pub nonce: Option<Nonce>,
}

impl FromIterator<Member> for Cluster {
    /// A cluster of these members, from which none was removed.
    fn from_iter<I: IntoIterator<Item = Member>>(members: I) -> Self {
        let members = members.into_iter().map(|member| (member.id, member)).collect();
        Self { members, ..Self::default() }
    }
}

impl Cluster {
    /// The members in ascending order of their IDs.
    pub fn iter(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// The member as messages show it: [`display_name`], with its name in the cluster.
    pub fn display_name(&self, id: MemberId) -> String {
        display_name(self.members.get(&id).map_or("", |member| &member.name), id)
    }
}
