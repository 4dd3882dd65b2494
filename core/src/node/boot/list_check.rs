//! Checks the list of initial members before anything is touched.
//!
//! All errors are found here: in the list itself, in this member's place on it, and in the URLs
//! that this member advertises. Those must match the list; host names are looked up only if the
//! comparison needs it.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::new_cluster::{ClusterParams, NewCluster};
use crate::base::dns::{self, DnsQuery};
use crate::base::error::Refusal;
use crate::base::id::CallId;
use crate::base::url::Url;
use crate::config::{Bootstrap, MemberSource, not_supported};
use crate::interface::{Effects, Output};
use crate::node::boot::StageResult;
use crate::state::cluster::list::{InitialCluster, ResolvedHosts};

/// The list, while names in it are looked up.
#[derive(Debug)]
pub(super) struct ListCheck {
    cluster: NewCluster,
    /// `-initial-advertise-peer-urls`
    urls: Vec<Url>,
    waiting: BTreeSet<(CallId, Arc<str>)>,
    resolved: ResolvedHosts,
}

impl ListCheck {
    /// Checks the list in the flags of the member `name`.
    ///
    /// # Errors
    /// The list is invalid.
    pub(super) fn begin(
        bootstrap: Bootstrap,
        name: &str,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Self, NewCluster>, Refusal> {
        let (MemberSource::New(text) | MemberSource::Auto(text)) = &bootstrap.members else {
            return Err(not_supported("a list of members that is not for a new cluster"));
        };
        let list = InitialCluster::parse(text)?;
        let mut cluster = NewCluster::new(
            list,
            ClusterParams { token: bootstrap.token, form: bootstrap.form },
            name,
        )?;
        if matches!(bootstrap.members, MemberSource::Auto(_)) {
            cluster.allow_join();
        }
        let mut check = Self {
            cluster,
            urls: bootstrap.advertise_peer_urls,
            waiting: BTreeSet::new(),
            resolved: ResolvedHosts::new(),
        };
        for host in check.cluster.list().hosts_to_resolve(name, &check.urls) {
            let (call, host) = (fx.next_call(), Arc::<str>::from(host));
            fx.out.push(Output::Dns { call, query: DnsQuery::Addresses(host.clone()) });
            check.waiting.insert((call, host));
        }
        check.try_finish()
    }

    /// A DNS lookup has ended.
    ///
    /// # Errors
    /// The list does not match what this member advertises.
    pub(super) fn handle_dns(
        mut self,
        call: CallId,
        answer: dns::DnsResult,
    ) -> Result<StageResult<Self, NewCluster>, Refusal> {
        if let Some(lookup) = self.waiting.iter().find(|(id, _)| *id == call).cloned() {
            self.waiting.remove(&lookup);
            self.resolved.insert(&lookup.1, dns::addresses(&lookup.1, answer));
        }
        self.try_finish()
    }

    fn try_finish(self) -> Result<StageResult<Self, NewCluster>, Refusal> {
        if !self.waiting.is_empty() {
            return Ok(StageResult::Waiting(self));
        }
        let list = self.cluster.list();
        list.advertised_matches(&self.cluster.local().name, &self.urls, &self.resolved)?;
        Ok(StageResult::Done(self.cluster))
    }
}
