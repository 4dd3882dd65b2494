//! Cluster membership: the members, their records in the v2 store, and the rules for changing them.

pub mod boots;
pub mod change;
pub(crate) mod entry;
pub mod identity;
pub mod json;
pub(crate) mod learner;
pub mod list;
pub(crate) mod mode;
mod random_id;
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
use crate::base::url::Url;
use identity::Nonce;

/// The members of the cluster as of the last applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// The members, by ID.
    pub members: BTreeMap<MemberId, Member>,
    /// IDs that were removed and are never used again.
    pub removed: BTreeSet<MemberId>,
    /// The learners that are to succeed a silent member, each with that member. Both are members.
    #[serde(default)]
    pub predecessors: BTreeMap<MemberId, MemberId>,
    /// The removed members that had a successor, or were one. They have made way for another.
    #[serde(default)]
    pub replaced: BTreeSet<MemberId>,
    /// The cluster version, such as `3.4.0`, once it is decided.
    pub version: Option<String>,
    /// The random cluster ID that the leader logs once all members run Quorate. Without this nonce,
    /// the cluster is *mixed*: it may have etcd members, and etcd's rules apply.
    pub nonce: Option<Nonce>,
}

impl FromIterator<Member> for Cluster {
    /// Creates a cluster of these members, with no removed members.
    fn from_iter<I: IntoIterator<Item = Member>>(members: I) -> Self {
        let members = members.into_iter().map(|member| (member.id, member)).collect();
        Self { members, ..Self::default() }
    }
}

impl Cluster {
    /// Whether the cluster has a single member, and has never had another.
    pub(crate) fn has_had_one_member(&self) -> bool {
        self.members.len() == 1 && self.removed.is_empty()
    }

    /// The members in ascending order of their IDs.
    pub fn iter(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// The learner that is to succeed a member.
    pub(crate) fn successor_of(&self, member: MemberId) -> Option<MemberId> {
        self.predecessors.iter().find(|(_, old)| **old == member).map(|(learner, _)| *learner)
    }

    /// Whether a member may get these peer URLs. A Unix socket is allowed only if a member already
    /// has one. That shows that no member runs a release which could not apply the change.
    pub(crate) fn allows_peer_urls(&self, urls: &[Url]) -> bool {
        let has_socket = |urls: &[Url]| urls.iter().any(|url| url.socket_path().is_some());
        !has_socket(urls) || self.iter().any(|member| has_socket(&member.peer_urls))
    }

    /// Formats a member for messages, as [`display_name`] does.
    pub fn display_name(&self, id: MemberId) -> String {
        display_name(self.members.get(&id).map_or("", |member| &member.name), id)
    }
}
