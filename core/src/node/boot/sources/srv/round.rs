//! One round of DNS queries: first the SRV records, then the addresses of their targets.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::base::dns::{DnsError, DnsQuery, DnsRecords, DnsResult, SrvRecord};
use crate::base::id::CallId;
use crate::base::url::{Scheme, Url};
use crate::interface::Effects;

/// A round in progress.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SrvRound {
    domain: String,
    /// `-discovery-srv-name`: selects one of several clusters in the domain. Usually empty.
    cluster: String,
    /// The host names in the URLs of this member.
    local_hosts: BTreeSet<String>,
    step: LookupStep,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum LookupStep {
    /// Queries the SRV records for this scheme.
    Services(CallId, Scheme),
    /// Resolves the host names.
    Hosts(BTreeMap<CallId, String>, ResolvedRecords),
}

/// The result of a round.
#[derive(Debug)]
pub(super) enum SrvRecords {
    /// No record was found, for these reasons.
    Missing(Vec<String>),
    Services(ResolvedRecords),
}

/// The SRV records, with the addresses of their targets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ResolvedRecords {
    /// The scheme of all members.
    pub(super) scheme: Scheme,
    /// The host and port of each record.
    pub(super) targets: BTreeSet<(String, u16)>,
    /// The result of each lookup, by host name in lower case.
    pub(super) hosts: BTreeMap<String, Result<BTreeSet<IpAddr>, String>>,
}

impl SrvRound {
    /// Starts with the TLS records, which take precedence.
    pub(super) fn begin(domain: &str, cluster: &str, urls: &[Url], fx: &mut Effects<'_>) -> Self {
        let named = urls.iter().filter(|url| url.ip().is_none() && !url.host().is_empty());
        let named = named.filter(|url| url.socket_path().is_none());
        let local_hosts = named.map(Url::canonical_host).collect();
        let call = fx.dns(DnsQuery::Services(service(Scheme::Https, cluster, domain)));
        Self {
            domain: domain.into(),
            cluster: cluster.into(),
            local_hosts,
            step: LookupStep::Services(call, Scheme::Https),
        }
    }

    /// Handles the result of a DNS lookup. Returns the records once the round is over.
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
            // Fall back to the plaintext records only after a definite "no such name". An
            // unreachable resolver must not downgrade this member from TLS.
            (DnsError::Absent, Scheme::Https) => {
                let name = service(Scheme::Http, &self.cluster, &self.domain);
                self.step = LookupStep::Services(fx.dns(DnsQuery::Services(name)), Scheme::Http);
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

    /// The SRV name for messages, without the trailing dot of a fully qualified domain.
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
        let lookup = |host: String| (fx.dns(DnsQuery::Addresses(host.as_str().into())), host);
        let waiting = hosts.into_iter().map(lookup).collect();
        self.step =
            LookupStep::Hosts(waiting, ResolvedRecords { scheme, targets, hosts: BTreeMap::new() });
        None
    }
}

/// The SRV name for a scheme.
fn service(scheme: Scheme, cluster: &str, domain: &str) -> Arc<str> {
    let service = match scheme {
        Scheme::Https => "_etcd-server-ssl",
        Scheme::Http => "_etcd-server",
    };
    let dash = if cluster.is_empty() { "" } else { "-" };
    format!("{service}{dash}{cluster}._tcp.{domain}").into()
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
