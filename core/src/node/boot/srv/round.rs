//! One round of DNS queries: the records, then their targets.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use crate::base::dns::{DnsError, DnsQuery, DnsRecords, DnsResult, SrvRecord};
use crate::base::id::CallId;
use crate::base::url::{Scheme, Url};
use crate::config::SrvDiscovery as Asked;
use crate::interface::{Effects, Output};

/// A round in progress.
#[derive(Debug)]
pub(super) struct SrvRound {
    domain: String,
    /// The name of the cluster in the domain; empty for the only one.
    cluster: String,
    /// The host names in the URLs of this member.
    local_hosts: BTreeSet<String>,
    step: LookupStep,
}

#[derive(Debug)]
enum LookupStep {
    /// Asks for the records for this scheme.
    Services(CallId, Scheme),
    /// Looks up host names.
    Hosts(BTreeMap<CallId, String>, ResolvedRecords),
}

/// What a round has found.
#[derive(Debug)]
pub(super) enum SrvRecords {
    /// No record; the causes.
    Missing(Vec<String>),
    /// Records.
    Services(ResolvedRecords),
}

/// The records that count, and what names resolved to.
#[derive(Clone, Debug)]
pub(super) struct ResolvedRecords {
    /// The scheme of all members.
    pub(super) scheme: Scheme,
    /// Hosts and ports, each once.
    pub(super) targets: BTreeSet<(String, u16)>,
    /// The result of each lookup, by host name in lower case.
    pub(super) hosts: BTreeMap<String, Result<BTreeSet<IpAddr>, String>>,
}

impl SrvRound {
    /// Asks for the records for TLS first. If there are some, only they count.
    pub(super) fn begin(config: &Asked, urls: &[Url], fx: &mut Effects<'_>) -> Self {
        let Asked { domain, service: cluster, .. } = config;
        let named = urls.iter().filter(|url| url.ip().is_none() && !url.host().is_empty());
        let local_hosts = named.map(Url::canonical_host).collect();
        let call = send_query(DnsQuery::Services(service(Scheme::Https, cluster, domain)), fx);
        let cluster = cluster.clone();
        Self {
            domain: domain.into(),
            cluster,
            local_hosts,
            step: LookupStep::Services(call, Scheme::Https),
        }
    }

    /// A DNS lookup has ended. Returns what was found once the round is over.
    pub(super) fn handle_dns(
        &mut self,
        call: CallId,
        answer: DnsResult,
        fx: &mut Effects<'_>,
    ) -> Option<SrvRecords> {
        match &mut self.step {
            LookupStep::Services(expected, scheme) if *expected == call => {
                let scheme = *scheme;
                self.handle_services(scheme, answer, fx)
            }
            LookupStep::Hosts(waiting, services) => {
                let host = waiting.remove(&call)?;
                services.hosts.insert(host, addresses(answer));
                waiting.is_empty().then(|| SrvRecords::Services(services.clone()))
            }
            LookupStep::Services(..) => None,
        }
    }

    fn handle_services(
        &mut self,
        scheme: Scheme,
        answer: DnsResult,
        fx: &mut Effects<'_>,
    ) -> Option<SrvRecords> {
        let failure = match answer {
            Ok(DnsRecords::Services(records)) => match targets(records) {
                targets if targets.is_empty() => DnsError::Absent,
                targets => return self.resolve_hosts(scheme, targets, fx),
            },
            Ok(DnsRecords::Addresses(_)) => DnsError::Absent,
            Err(failure) => failure,
        };
        match (failure, scheme) {
            // Only a definite answer leads on to the records without TLS. A resolver that cannot be
            // reached must not cost this member its TLS.
            (DnsError::Absent, Scheme::Https) => {
                let call = send_query(DnsQuery::Services(self.service(Scheme::Http)), fx);
                self.step = LookupStep::Services(call, Scheme::Http);
                None
            }
            (DnsError::Absent, Scheme::Http) => {
                let absent = |scheme| format!("{}: no SRV record", self.display_name(scheme));
                Some(SrvRecords::Missing([Scheme::Https, Scheme::Http].map(absent).into()))
            }
            (DnsError::Failed(cause), scheme) => {
                let service = self.display_name(scheme);
                Some(SrvRecords::Missing(Vec::from([format!("{service}: lookup failed: {cause}")])))
            }
        }
    }

    /// The name of the records. A dot at the end of the domain tells the resolver that it is
    /// complete.
    fn service(&self, scheme: Scheme) -> Arc<str> {
        service(scheme, &self.cluster, &self.domain)
    }

    /// The same for messages, without that dot.
    fn display_name(&self, scheme: Scheme) -> Arc<str> {
        service(scheme, &self.cluster, self.domain.strip_suffix('.').unwrap_or(&self.domain))
    }

    fn resolve_hosts(
        &mut self,
        scheme: Scheme,
        targets: BTreeSet<(String, u16)>,
        fx: &mut Effects<'_>,
    ) -> Option<SrvRecords> {
        let mut hosts = self.local_hosts.clone();
        hosts.extend(targets.iter().map(|(host, _)| host.to_ascii_lowercase()));
        let lookups = hosts.into_iter().map(|host| {
            let query = DnsQuery::Addresses(host.as_str().into());
            (send_query(query, fx), host)
        });
        let waiting = lookups.collect();
        self.step =
            LookupStep::Hosts(waiting, ResolvedRecords { scheme, targets, hosts: BTreeMap::new() });
        None
    }
}

/// The name of the records for a scheme.
fn service(scheme: Scheme, cluster: &str, domain: &str) -> Arc<str> {
    let service = match scheme {
        Scheme::Https => "_etcd-server-ssl",
        Scheme::Http => "_etcd-server",
    };
    let dash = if cluster.is_empty() { "" } else { "-" };
    format!("{service}{dash}{cluster}._tcp.{domain}").into()
}

fn send_query(query: DnsQuery, fx: &mut Effects<'_>) -> CallId {
    let call = fx.next_call();
    fx.out.push(Output::Dns { call, query });
    call
}

fn targets(records: Vec<SrvRecord>) -> BTreeSet<(String, u16)> {
    let present = records.into_iter().filter(|record| !record.target.is_empty());
    present.map(|record| (record.target, record.port)).collect()
}

fn addresses(answer: DnsResult) -> Result<BTreeSet<IpAddr>, String> {
    match answer {
        Ok(DnsRecords::Addresses(found)) => Ok(found.iter().map(IpAddr::to_canonical).collect()),
        Ok(DnsRecords::Services(_)) => Err("no address".into()),
        Err(failure) => Err(format!("{failure}")),
    }
}
