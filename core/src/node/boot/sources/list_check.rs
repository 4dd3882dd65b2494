//! Validates the initial member list before anything is written.
//!
//! The check covers the list itself, this member's entry, and the advertised peer URLs, which must
//! match that entry. Host names are resolved only if the comparison needs it.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::new_cluster::{ClusterParams, NewCluster};
use crate::base::dns::{self, DnsQuery};
use crate::base::failure::{Failure, FailureKind};
use crate::base::id::CallId;
use crate::base::url::Url;
use crate::config::{Bootstrap, MemberSource, not_supported};
use crate::interface::Effects;
use crate::state::cluster::list::{InitialCluster, ResolvedHosts};

/// A list whose check is waiting for DNS lookups.
#[derive(Debug)]
pub(crate) struct ListCheck {
    cluster: NewCluster,
    /// `-initial-advertise-peer-urls`
    urls: Vec<Url>,
    pub(crate) lookups: HostLookups,
}

impl ListCheck {
    /// Starts checking the list in the flags of the member `name`.
    ///
    /// # Errors
    /// The list is invalid.
    pub(crate) fn begin(
        bootstrap: Bootstrap,
        name: &str,
        fx: &mut Effects<'_>,
    ) -> Result<Self, Failure> {
        let (MemberSource::New(text) | MemberSource::Auto(text)) = &bootstrap.members else {
            return Err(not_supported("a list of members that is not for a new cluster").into());
        };
        let list = InitialCluster::parse(text)?;
        let params = ClusterParams { token: bootstrap.token, form: bootstrap.form };
        let mut cluster = NewCluster::new(list, params, name)?;
        cluster.may_join = matches!(bootstrap.members, MemberSource::Auto(_));
        let urls = bootstrap.advertise_peer_urls;
        let lookups = HostLookups::begin(cluster.list.hosts_to_resolve(name, &urls), fx);
        Ok(Self { cluster, urls, lookups })
    }

    /// Returns the checked cluster once all lookups are done.
    ///
    /// # Errors
    /// The list does not match the advertised peer URLs.
    pub(crate) fn finish(&self) -> Result<Option<NewCluster>, Failure> {
        if !self.lookups.is_done() {
            return Ok(None);
        }
        let NewCluster { list, local, .. } = &self.cluster;
        list.advertised_matches(&local.name, &self.urls, &self.lookups.resolved)
            .map_err(|it| it.with_kind(FailureKind::InvalidList))?;
        Ok(Some(self.cluster.clone()))
    }
}

/// Concurrent address lookups for a set of host names.
#[derive(Debug)]
pub(crate) struct HostLookups {
    pending: BTreeMap<CallId, String>,
    pub(crate) resolved: ResolvedHosts,
}

impl HostLookups {
    pub(crate) fn begin(hosts: impl IntoIterator<Item = String>, fx: &mut Effects<'_>) -> Self {
        let lookup = |host: String| (fx.dns(DnsQuery::Addresses(host.as_str().into())), host);
        Self { pending: hosts.into_iter().map(lookup).collect(), resolved: ResolvedHosts::new() }
    }

    pub(crate) fn handle_dns(&mut self, call: CallId, answer: dns::DnsResult) {
        if let Some(host) = self.pending.remove(&call) {
            self.resolved.insert(&host, dns::addresses(&host, answer));
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.pending.is_empty()
    }
}
