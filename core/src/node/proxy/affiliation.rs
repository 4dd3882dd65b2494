//! Decides whether a proxy follows a response that comes from another cluster than its own.
//!
//! A member list or a discovery token names the founders for good. Their addresses may pass to another
//! cluster, and so may that of a dead member. A proxy that asks them during an outage would then write
//! to that cluster. But a restore changes the cluster ID too. So the proxy changes only to a cluster
//! that has a majority of its members' addresses, or to one that changed flags or a new SRV record name.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::source::PeerSource;
use crate::base::http::CallResponse;
use crate::base::id::ClusterId;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::raft::quorum::majority;
use crate::state::cluster::identity::Introduction;

/// Far more than a zone has stale records. The oldest are forgotten first.
const MAX_RETIRED_URLS: usize = 256;

/// The cluster of a response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterName {
    id: String,
    /// Two clusters with the same founders and token differ only in this. etcd has none.
    nonce: Option<String>,
}

impl ClusterName {
    /// `None` if the response has no cluster ID.
    pub(super) fn of(response: &CallResponse) -> Option<Self> {
        let id = ClusterId::parse_hex(response.header("x-etcd-cluster-id")?)?.to_string();
        let nonce = Introduction::read(|name| response.header(name)).nonce;
        Some(Self { id, nonce: nonce.map(|nonce| nonce.to_string()) })
    }

    fn describe(&self, beside: &Self) -> String {
        match &self.nonce {
            Some(nonce) if self.id == beside.id => format!("{} with the nonce {nonce}", self.id),
            _ => self.id.clone(),
        }
    }
}

/// The cluster that a proxy serves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Affiliation {
    cluster: ClusterName,
    /// The [digest](PeerSource::digest) of the last flags that are known to mean this cluster.
    source: Option<u32>,
    /// The peer URLs of former members, and of SRV records that have named no member.
    retired: Vec<String>,
    /// The peer URLs of each member. Releases up to 0.9.6 write none.
    #[serde(default)]
    members: Vec<Vec<String>>,
}

/// A response to the request for the member list.
pub(super) struct MemberListing<'a> {
    /// The peer URL that was asked.
    pub(super) url: &'a Url,
    /// Whether the last search of the [`PeerSource`] has returned that URL.
    pub(super) is_found: bool,
    pub(super) cluster: &'a ClusterName,
    /// The peer URLs in the list.
    pub(super) peers: &'a [Url],
}

/// How a proxy treats a member list.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// It comes from the proxy's cluster, or the proxy has none yet.
    Own,
    /// It comes from another cluster, which the proxy follows if its own does not respond.
    Successor(String),
    /// It comes from another cluster, at an address that has passed to it.
    Stranger(String),
}

impl Affiliation {
    /// Judges a response. `members` are the peer URLs of the proxy's own cluster.
    pub(super) fn judge(
        &self,
        &MemberListing { url, is_found, cluster, peers }: &MemberListing<'_>,
        members: &[Url],
        source: &PeerSource,
    ) -> Standing {
        let is_member = members.contains(url);
        if self.is_own(cluster) || is_member && self.may_be_own(cluster) {
            return Standing::Own;
        }
        plant!(FollowRetiredAddress, return Standing::Own);
        let is_restored = is_member && self.has_majority_in(peers, members);
        plant!(FollowHeirOfAddress, let is_restored = is_member);
        // New flags that still list a member mean the other cluster only if they list nothing else.
        let has_new_flags = is_found
            && source.digest() != self.source
            && (!source.lists_any(members) || source.lists_only(peers));
        let is_new_record = matches!(source, PeerSource::Srv(..))
            && !is_member
            && !self.retired.contains(&url.to_string());
        let (other, own) = (cluster.describe(&self.cluster), self.cluster.describe(cluster));
        let cause = format!("it belongs to cluster {other}, but this proxy serves cluster {own}");
        if is_restored || has_new_flags || is_new_record {
            Standing::Successor(cause)
        } else {
            Standing::Stranger(cause)
        }
    }

    /// Whether `peers` has a URL of most members. A member with several URLs counts once, unless the
    /// file has only the `members`' URLs as one list.
    fn has_majority_in(&self, peers: &[Url], members: &[Url]) -> bool {
        if self.members.is_empty() {
            return members.iter().filter(|url| peers.contains(url)).count()
                >= majority(members.len());
        }
        let is_listed =
            |urls: &&Vec<String>| peers.iter().any(|url| urls.contains(&url.to_string()));
        self.members.iter().filter(is_listed).count() >= majority(self.members.len())
    }

    /// The names of the proxy's cluster and of `cluster`, if these differ.
    pub(super) fn change_to(&self, cluster: &ClusterName) -> Option<(String, String)> {
        (!self.is_own(cluster) && !self.may_be_own(cluster))
            .then(|| (self.cluster.describe(cluster), cluster.describe(&self.cluster)))
    }

    /// A member that catches up has not applied the nonce yet.
    fn may_be_own(&self, cluster: &ClusterName) -> bool {
        cluster.id == self.cluster.id && cluster.nonce.is_none()
    }

    /// A cluster gets its nonce after its first election, or when its last etcd member has left.
    fn is_own(&self, cluster: &ClusterName) -> bool {
        self.cluster == *cluster || self.cluster.id == cluster.id && self.cluster.nonce.is_none()
    }

    /// The affiliation once the proxy has accepted the `list` of `cluster`. `former` are the peer URLs
    /// of the list before, and `found` those of the last search.
    pub(super) fn after(
        before: Option<Self>,
        cluster: ClusterName,
        list: &[Member],
        [former, found]: [&[Url]; 2],
        source: &PeerSource,
    ) -> Self {
        let members = &peer_urls_of(list);
        let (mut next, former) = match before {
            Some(before) if before.is_own(&cluster) => (Self { cluster, ..before }, former),
            Some(before) if before.may_be_own(&cluster) => (before, former),
            _ => {
                let (retired, members) = Default::default();
                (Self { cluster, source: source.digest(), retired, members }, &[][..])
            }
        };
        next.members =
            list.iter().map(|it| it.peer_urls.iter().map(Url::to_string).collect()).collect();
        // Other flags may be meant for a cluster that is to replace this one later.
        if source.lists_any(members) {
            next.source = source.digest();
        }
        for url in former.iter().chain(found).map(Url::to_string) {
            if !next.retired.contains(&url) {
                next.retired.push(url);
            }
        }
        next.retired.retain(|url| members.iter().all(|member| member.to_string() != *url));
        next.retired.drain(..next.retired.len().saturating_sub(MAX_RETIRED_URLS));
        next
    }
}

/// The peer URLs of all `members`.
pub(super) fn peer_urls_of(members: &[Member]) -> Vec<Url> {
    members.iter().flat_map(|member| member.peer_urls.iter().cloned()).collect()
}
