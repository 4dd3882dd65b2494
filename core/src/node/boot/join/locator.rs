//! Finds the joining member in the member list of the running cluster.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::error::Refusal;
use crate::base::id::LogOwner;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::node::boot::members_response::ClusterInfo;
use crate::node::boot::name_or_id;
use crate::state::cluster::list::{InitialCluster, ResolvedHosts, describe_members};

/// The way in which the joining member is identified.
#[derive(Debug)]
pub(super) enum MemberLocator {
    /// By its name in the initial cluster (`list`), which must match the running cluster's members.
    Listed { list: InitialCluster, name: String },
    /// By its ID, which was found among these members of a running cluster.
    Found { owner: LogOwner, name: String, members: Vec<Member> },
}

impl MemberLocator {
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Listed { name, .. } | Self::Found { name, .. } => name,
        }
    }

    /// The peer URLs of the other members, by name or ID.
    pub(super) fn peers(&self) -> BTreeMap<String, Vec<Url>> {
        match self {
            Self::Listed { list, name } => {
                let others = list.iter().filter(|(other, _)| other != name);
                others.map(|(other, urls)| (other.to_string(), urls.to_vec())).collect()
            }
            Self::Found { owner, members, .. } => {
                let others = members.iter().filter(|member| member.id != owner.member);
                others.map(|member| (name_or_id(member), member.peer_urls.clone())).collect()
            }
        }
    }

    /// Learns the `current` members from a response, because a voter needs to hear from all of them.
    /// None is dropped: the responder may lag. A list must match instead, so it never changes.
    pub(super) fn learn_members(&mut self, current: &[Member]) {
        if planted!(KeepFoundPeers) {
            return;
        }
        if let Self::Found { members, .. } = self {
            members.retain(|known| current.iter().all(|member| member.id != known.id));
            members.extend_from_slice(current);
        }
    }

    /// The host names that must be resolved to compare the list with `members`.
    pub(super) fn hosts_to_compare(&self, members: &[Member]) -> BTreeSet<String> {
        match self {
            Self::Listed { list, .. } => list.hosts_to_compare(members),
            Self::Found { .. } => BTreeSet::new(),
        }
    }

    /// Finds this member in a running cluster.
    ///
    /// # Errors
    /// The cluster lacks this member, or its members differ from the list.
    pub(super) fn find_in<'a>(
        &self,
        info: &'a ClusterInfo,
        resolved: &ResolvedHosts,
    ) -> Result<&'a Member, Refusal> {
        match self {
            Self::Listed { list, name } => list.match_running(&info.members, name, resolved),
            Self::Found { owner, name, .. } => {
                let is_same_cluster = info.cluster == owner.cluster;
                let is_local = |member: &&Member| is_same_cluster && member.id == owner.member;
                info.members.iter().find(is_local).ok_or_else(|| {
                    let LogOwner { member, cluster } = owner;
                    let members = describe_members(&info.members);
                    Refusal::new(format!("member {member} is no longer in cluster {cluster}"))
                        .hint(format!("{name} was still a member a moment ago"))
                        .hint(format!("the cluster consists of {members}"))
                        .hint("add the member again, then start it")
                })
            }
        }
    }
}
