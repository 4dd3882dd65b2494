//! The definition of a new cluster, on which all of its members agree.
//!
//! The definition is fixed once, wherever the member list comes from, and does not change until the
//! WAL is created. The IDs and the bootstrap entries are derived from the definition alone.

use alloc::string::String;
use alloc::vec::Vec;

use crate::base::failure::Failure;
use crate::base::id::LogOwner;
use crate::base::member::Member;
use crate::config::FormPolicy;
use crate::state::cluster::list::InitialCluster;

/// The parameters of a new cluster, apart from its member list.
#[derive(Clone, Debug)]
pub(crate) struct ClusterParams {
    /// `-initial-cluster-token`, or the URL of the discovery token.
    pub(crate) token: String,
    /// The peers that this member waits for before it forms the cluster.
    pub(crate) form: FormPolicy,
}

/// The validated member list of a new cluster.
#[derive(Clone, Debug)]
pub(crate) struct NewCluster {
    pub(crate) list: InitialCluster,
    pub(crate) params: ClusterParams,
    pub(crate) local: Member,
    /// Whether this member may instead join a cluster that runs at the listed URLs.
    pub(crate) may_join: bool,
}

impl NewCluster {
    /// Checks `list` for this member, which is listed as `name`.
    ///
    /// # Errors
    /// The list is invalid, or does not match this member.
    pub(crate) fn new(
        list: InitialCluster,
        params: ClusterParams,
        name: &str,
    ) -> Result<Self, Failure> {
        list.check(name, &params.token)?;
        let local = Member::listed(name, list.require(name)?, &params.token);
        Ok(Self { list, params, local, may_join: false })
    }

    /// The member and the cluster that the data directory belongs to.
    pub(crate) fn local_ids(&self) -> LogOwner {
        LogOwner { member: self.local.id, cluster: self.list.cluster_id(&self.params.token) }
    }

    /// The members in ascending order of their IDs.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.list.members(&self.params.token)
    }
}
