//! Decides whether a proxy follows a response that comes from another cluster than its own.
//!
//! A member list or a discovery token names the founders for good. Their addresses may pass to another
//! cluster, and a proxy that asks them during an outage would then write to that cluster. But a restore
//! changes the cluster ID too. So the proxy changes its cluster only at an address that it has a reason
//! to trust: that of a member, one from changed flags, or one from a new SRV record.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::source::PeerSource;
use crate::base::http::CallResponse;
use crate::base::id::ClusterId;
use crate::base::url::Url;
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
}

/// How a proxy treats a member list.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// It comes from the proxy's cluster, or the proxy has none yet.
    Own,
    /// It comes from another cluster, which the proxy follows if its own does not respond.
    Successor(String),
    /// It comes from another cluster at a retired address.
    Stranger(String),
}

impl Affiliation {
    /// Judges the response of `cluster` at `url`. `members` are the peer URLs of the proxy's own cluster.
    pub(super) fn judge(
        &self,
        (url, cluster): (&Url, &ClusterName),
        members: &[Url],
        source: &PeerSource,
    ) -> Standing {
        let is_member = members.contains(url);
        if self.is_own(cluster) || is_member && self.may_be_own(cluster) {
            return Standing::Own;
        }
        plant!(FollowRetiredAddress, return Standing::Own);
        let has_new_flags = source.digest() != self.source && !source.lists_any(members);
        let is_new_record =
            matches!(source, PeerSource::Srv(..)) && !self.retired.contains(&url.to_string());
        let (other, own) = (cluster.describe(&self.cluster), self.cluster.describe(cluster));
        let cause = format!("it belongs to cluster {other}, but this proxy serves cluster {own}");
        if is_member || has_new_flags || is_new_record {
            Standing::Successor(cause)
        } else {
            Standing::Stranger(cause)
        }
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

    /// The affiliation once the proxy has accepted the peer URLs `members` from `cluster`. `former` are
    /// the URLs of the list before, and `found` those of the last search.
    pub(super) fn after(
        before: Option<Self>,
        cluster: ClusterName,
        [members, former, found]: [&[Url]; 3],
        source: &PeerSource,
    ) -> Self {
        let (mut next, former) = match before {
            Some(before) if before.is_own(&cluster) => (Self { cluster, ..before }, former),
            Some(before) if before.may_be_own(&cluster) => (before, former),
            _ => (Self { cluster, source: source.digest(), retired: Vec::new() }, &[][..]),
        };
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
