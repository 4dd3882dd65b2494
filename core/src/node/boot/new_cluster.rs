//! What all members of a new cluster agree on.
//!
//! It is settled once, wherever the list comes from, and does not change until the first log is
//! written. IDs and first log entries are derived from it alone.

use alloc::string::String;
use alloc::vec::Vec;

use crate::base::error::Refusal;
use crate::base::id::{ClusterId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::config::FormPolicy;
use crate::raft::Entry;
use crate::state::cluster::list::InitialCluster;

/// What the members of a new cluster agree on besides their list.
#[derive(Clone, Debug)]
pub(super) struct ClusterParams {
    /// `-initial-cluster-token`, or the URL of the discovery token.
    pub(super) token: String,
    /// Which members this one waits for before it forms the cluster.
    pub(super) form: FormPolicy,
}

/// The checked list of a new cluster, and which member on it is this one.
#[derive(Debug)]
pub(super) struct NewCluster {
    list: InitialCluster,
    params: ClusterParams,
    local: Member,
    may_join: bool,
}

impl NewCluster {
    /// Checks `list` for this member, which is listed as `name`.
    ///
    /// # Errors
    /// The list is invalid, or does not fit this member.
    pub(super) fn new(
        list: InitialCluster,
        params: ClusterParams,
        name: &str,
    ) -> Result<Self, Refusal> {
        list.check(name, &params.token)?;
        let local = Member::listed(name, list.require(name)?, &params.token);
        Ok(Self { list, params, local, may_join: false })
    }

    /// The same with another list, which has this member under the same name.
    ///
    /// # Errors
    /// As [`NewCluster::new`].
    pub(super) fn with_list(self, list: InitialCluster) -> Result<Self, Refusal> {
        Self::new(list, self.params, &self.local.name)
    }

    /// Lets this member join a cluster that runs at the listed URLs, instead of forming one.
    pub(super) const fn allow_join(&mut self) {
        self.may_join = true;
    }

    pub(super) const fn may_join(&self) -> bool {
        self.may_join
    }

    pub(super) const fn list(&self) -> &InitialCluster {
        &self.list
    }

    pub(super) const fn params(&self) -> &ClusterParams {
        &self.params
    }

    /// This member.
    pub(super) const fn local(&self) -> &Member {
        &self.local
    }

    /// The member and the cluster that the data directory belongs to.
    pub(super) fn owner(&self) -> LogOwner {
        LogOwner { member: self.local.id, cluster: self.cluster_id() }
    }

    pub(super) fn cluster_id(&self) -> ClusterId {
        self.list.cluster_id(&self.params.token)
    }

    /// The members in ascending order of their IDs.
    pub(super) fn members(&self) -> Vec<Member> {
        self.list.members(&self.params.token)
    }

    /// The member that may campaign before any timer runs out.
    pub(super) fn lowest_id(&self) -> Option<MemberId> {
        self.members().first().map(|member| member.id)
    }

    /// The entries that every log of the cluster begins with.
    pub(super) fn bootstrap_entries(&self) -> Vec<Entry> {
        self.list.bootstrap_entries(&self.params.token)
    }
}
