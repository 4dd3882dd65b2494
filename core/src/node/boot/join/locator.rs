//! Which member of the cluster the joining one is.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::response::ClusterInfo;
use crate::base::error::Refusal;
use crate::base::id::LogOwner;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::state::cluster::list::{InitialCluster, ResolvedHosts, describe_members};

/// How the joining member finds its place in the cluster.
#[derive(Debug)]
pub(super) enum MemberLocator {
    /// By this name on a list, which must be that of the cluster.
    Listed { list: InitialCluster, name: String },
    /// By its ID: it was found in a running cluster, which has these members.
    Found { owner: LogOwner, name: String, members: Vec<Member> },
}

impl MemberLocator {
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Listed { name, .. } | Self::Found { name, .. } => name,
        }
    }

    /// The others, by name or ID, with their peer URLs.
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

    /// The host names that must be looked up to compare the list with these members.
    pub(super) fn hosts_to_compare(&self, members: &[Member]) -> BTreeSet<String> {
        match self {
            Self::Listed { list, .. } => list.hosts_to_compare(members),
            Self::Found { .. } => BTreeSet::new(),
        }
    }

    /// Which member of a running cluster this one is.
    ///
    /// # Errors
    /// The cluster does not have it, or has other members than the list.
    pub(super) fn find_in<'a>(
        &self,
        info: &'a ClusterInfo,
        resolved: &ResolvedHosts,
    ) -> Result<&'a Member, Refusal> {
        match self {
            Self::Listed { list, name } => list.match_running(&info.members, name, resolved),
            Self::Found { owner, name, .. } => {
                let same = info.cluster == owner.cluster;
                let mut members = info.members.iter().filter(|_| same);
                members.find(|member| member.id == owner.member).ok_or_else(|| {
                    let LogOwner { member, cluster } = owner;
                    let cause = alloc::format!("member {member} is no longer in cluster {cluster}");
                    Refusal::new(cause)
                        .hint(alloc::format!("{name} was still a member a moment ago"))
                        .hint(alloc::format!(
                            "the cluster consists of {}",
                            describe_members(&info.members)
                        ))
                        .hint("add the member again, then start it")
                })
            }
        }
    }
}

/// The name of a member. One that has not started has none yet, so its ID stands in.
fn name_or_id(member: &Member) -> String {
    if member.name.is_empty() { member.id.to_string() } else { member.name.clone() }
}
