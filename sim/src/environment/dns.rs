//! DNS, as each host sees it through its own resolver.
//!
//! There is one zone. A fault affects one resolver for a limited time. So records appear late,
//! differ between hosts, flap, or are missing.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use quorate_core::base::dns::{DnsError, DnsQuery, DnsRecords, DnsResult, SrvRecord};
use serde::{Deserialize, Serialize};

pub use crate::environment::members::DOMAIN;

/// A fault of a resolver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DnsFault {
    /// No name exists yet.
    Absent,
    /// Queries fail with a server error.
    Server,
    /// Only the queries for SRV records with TLS do.
    ServerForTls,
    /// Queries time out.
    Silent,
    /// All records come from another zone: wrong addresses, other targets.
    Other,
    /// Every second result comes from another zone, beginning with the first.
    Flips,
    /// Each service lacks one record, a different one on each host. Hosts without a record of their
    /// own see all records.
    Partial,
    /// The SRV records have wrong ports.
    Ports,
    /// SRV records exist both with and without TLS.
    Tls,
    /// The target has no address record.
    Unresolved {
        /// The host.
        target: usize,
    },
}

const SRV: &str = "_etcd-server._tcp.cluster";
const SRV_TLS: &str = "_etcd-server-ssl._tcp.cluster";

/// The timeout of a resolver, in nanoseconds.
const RESOLVER_TIMEOUT: u64 = 5_000_000_000;

/// The zone, and the resolvers of all hosts.
#[derive(Debug, Default)]
pub struct Dns {
    zone: BTreeMap<DnsQuery, DnsRecords>,
    resolvers: BTreeMap<usize, Resolver>,
}

#[derive(Debug, Default)]
struct Resolver {
    fault: Option<DnsFault>,
    queries: u64,
}

impl Dns {
    /// A zone for `hosts` hosts: `n0` at 10.0.0.0 and so on. The first `members` have records of
    /// the peer service, `_etcd-server._tcp.cluster`, or `_etcd-server-ssl._tcp.cluster` with TLS.
    pub fn new(members: usize, hosts: usize, tls: bool) -> Self {
        let mut dns = Self::default();
        for host in 0..hosts {
            let name = format!("n{host}");
            let number = u8::try_from(host).expect("few hosts");
            let mut addresses = vec![IpAddr::from([10, 0, 0, number])];
            // Some hosts have a second address, which only they look up.
            addresses.extend((host % 2 == 1).then(|| IpAddr::from([10, 1, 0, number])));
            dns.set(DnsQuery::Addresses(name.into()), DnsRecords::Addresses(addresses));
        }
        dns.list_members(members.min(hosts), tls);
        dns
    }

    /// Gives exactly the first `members` hosts records of the peer service.
    pub(crate) fn list_members(&mut self, members: usize, tls: bool) {
        let record =
            |host| SrvRecord { priority: 0, weight: 0, port: 2380, target: format!("n{host}") };
        let service = DnsQuery::Services(if tls { SRV_TLS } else { SRV }.into());
        self.set(service, DnsRecords::Services((0..members).map(record).collect()));
    }

    /// Sets records of the zone, replacing earlier ones.
    pub fn set(&mut self, query: DnsQuery, records: DnsRecords) {
        self.zone.insert(query, records);
    }

    /// Sets or clears the fault of a host's resolver.
    pub fn set_fault(&mut self, host: usize, fault: Option<DnsFault>) {
        self.resolvers.entry(host).or_default().fault = fault;
    }

    /// The latency of a query on a host, in nanoseconds: the network delay, or a timeout.
    pub fn latency(&self, host: usize, network_delay: u64) -> u64 {
        let fault = self.resolvers.get(&host).and_then(|resolver| resolver.fault);
        if fault == Some(DnsFault::Silent) { RESOLVER_TIMEOUT } else { network_delay }
    }

    /// Resolves a query on a host. Also returns whether the result differs from the zone.
    pub fn resolve(&mut self, host: usize, query: &DnsQuery) -> (DnsResult, bool) {
        let correct = self.zone.get(query).cloned().ok_or(DnsError::Absent);
        let resolver = self.resolvers.entry(host).or_default();
        resolver.queries += 1;
        let answer = match resolver.fault {
            None => correct.clone(),
            Some(DnsFault::Absent) => Err(DnsError::Absent),
            Some(DnsFault::ServerForTls) if !is_tls_service(query) => correct.clone(),
            Some(DnsFault::Server | DnsFault::ServerForTls) => {
                Err(DnsError::Failed("server failure".to_owned()))
            }
            Some(DnsFault::Silent) => Err(DnsError::Failed("timed out".to_owned())),
            Some(DnsFault::Flips) if resolver.queries.is_multiple_of(2) => correct.clone(),
            Some(DnsFault::Other | DnsFault::Flips) => correct.clone().map(in_other_zone),
            Some(DnsFault::Partial) => correct.clone().map(|records| without_one(records, host)),
            Some(DnsFault::Ports) => correct.clone().map(other_ports),
            Some(DnsFault::Tls) if correct.is_err() => match other_service(query) {
                Some(other) => self.zone.get(&other).cloned().ok_or(DnsError::Absent),
                None => correct.clone(),
            },
            Some(DnsFault::Unresolved { target }) if is_address_of(query, target) => {
                Err(DnsError::Absent)
            }
            Some(DnsFault::Tls | DnsFault::Unresolved { .. }) => correct.clone(),
        };
        let wrong = answer != correct;
        (answer, wrong)
    }
}

fn is_tls_service(query: &DnsQuery) -> bool {
    matches!(query, DnsQuery::Services(name) if name.starts_with("_etcd-server-ssl"))
}

/// The same service with TLS, or without it.
fn other_service(query: &DnsQuery) -> Option<DnsQuery> {
    match query {
        DnsQuery::Services(name) if &**name == SRV_TLS => Some(DnsQuery::Services(SRV.into())),
        DnsQuery::Services(name) if &**name == SRV => Some(DnsQuery::Services(SRV_TLS.into())),
        _ => None,
    }
}

/// The only digits in a host name are the number of its host.
fn is_address_of(query: &DnsQuery, host: usize) -> bool {
    let number = |name: &str| name.trim_matches(|c: char| !c.is_ascii_digit()).parse();
    matches!(query, DnsQuery::Addresses(name) if number(name) == Ok(host))
}

/// Removes one SRV record, a different one on each host: two hosts that lacked the same record
/// would legitimately form a smaller cluster. Hosts beyond the number of records see all of them.
fn without_one(records: DnsRecords, host: usize) -> DnsRecords {
    match records {
        DnsRecords::Services(mut services) => {
            if host < services.len() {
                services.remove((host + 1) % services.len());
            }
            DnsRecords::Services(services)
        }
        addresses => addresses,
    }
}

fn other_ports(records: DnsRecords) -> DnsRecords {
    match records {
        DnsRecords::Services(services) => {
            let other = |service: SrvRecord| SrvRecord { port: service.port + 1, ..service };
            DnsRecords::Services(services.into_iter().map(other).collect())
        }
        addresses => addresses,
    }
}

/// The same records in another zone.
fn in_other_zone(records: DnsRecords) -> DnsRecords {
    match records {
        DnsRecords::Addresses(addresses) => {
            let other = |address: IpAddr| match address {
                IpAddr::V4(v4) => {
                    Ipv4Addr::from_bits((v4.to_bits() & 0xff00_00ff) | 0x0009_0900).into()
                }
                v6 => v6,
            };
            DnsRecords::Addresses(addresses.into_iter().map(other).collect())
        }
        DnsRecords::Services(services) => {
            let other = |service: SrvRecord| SrvRecord {
                target: format!("{}.elsewhere", service.target),
                ..service
            };
            DnsRecords::Services(services.into_iter().map(other).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Dns, DnsError, DnsFault, DnsQuery, DnsRecords};

    fn addresses(dns: &mut Dns, host: usize) -> Result<Vec<String>, DnsError> {
        match dns.resolve(host, &DnsQuery::Addresses("n1".into())).0? {
            DnsRecords::Addresses(addresses) => {
                Ok(addresses.iter().map(ToString::to_string).collect())
            }
            other => panic!("asked for addresses, got {other:?}"),
        }
    }

    #[test]
    fn healthy_resolvers_return_the_zone() {
        let mut dns = Dns::new(3, 3, false);
        for host in 0..3 {
            assert_eq!(
                addresses(&mut dns, host),
                Ok(vec!["10.0.0.1".to_owned(), "10.1.0.1".to_owned()])
            );
        }
        let unknown = DnsQuery::Addresses("n3".into());
        assert_eq!(dns.resolve(0, &unknown), (Err(DnsError::Absent), false));
    }

    #[test]
    fn fault_affects_one_resolver_until_cleared() {
        let mut dns = Dns::new(3, 3, false);
        let faults = [
            (DnsFault::Absent, DnsError::Absent),
            (DnsFault::Server, DnsError::Failed("server failure".into())),
            (DnsFault::Silent, DnsError::Failed("timed out".into())),
        ];
        for (fault, failure) in faults {
            dns.set_fault(0, Some(fault));
            assert_eq!(addresses(&mut dns, 0), Err(failure));
            assert!(addresses(&mut dns, 1).is_ok());
            dns.set_fault(0, None);
            assert!(addresses(&mut dns, 0).is_ok());
        }
    }

    #[test]
    fn wrong_zone_is_returned_always_or_alternately() {
        let mut dns = Dns::new(3, 3, false);
        let all = |texts: [&str; 2]| Ok(texts.map(str::to_owned).to_vec());
        let right = all(["10.0.0.1", "10.1.0.1"]);
        let wrong = all(["10.9.9.1", "10.9.9.1"]);
        dns.set_fault(0, Some(DnsFault::Other));
        assert_eq!(
            [addresses(&mut dns, 0), addresses(&mut dns, 0)],
            [wrong.clone(), wrong.clone()]
        );
        dns.set_fault(0, Some(DnsFault::Flips));
        assert_eq!([addresses(&mut dns, 0), addresses(&mut dns, 0)], [wrong, right]);
    }

    #[test]
    fn srv_query_returns_one_record_per_member() {
        let mut dns = Dns::new(2, 3, false);
        let query = DnsQuery::Services("_etcd-server._tcp.cluster".into());
        let targets = |dns: &mut Dns| match dns.resolve(0, &query) {
            (Ok(DnsRecords::Services(services)), wrong) => {
                let each = services.into_iter().map(|s| format!("{}:{}", s.target, s.port));
                (each.collect::<Vec<_>>().join(" "), wrong)
            }
            other => panic!("asked for services, got {other:?}"),
        };
        assert_eq!(targets(&mut dns), ("n0:2380 n1:2380".to_owned(), false));
        dns.set_fault(0, Some(DnsFault::Other));
        assert_eq!(targets(&mut dns), ("n0.elsewhere:2380 n1.elsewhere:2380".to_owned(), true));
        dns.set(query.clone(), DnsRecords::Services(Vec::new()));
        assert_eq!(targets(&mut dns), (String::new(), false));
    }

    #[test]
    fn partial_answers_omit_a_different_member_per_host() {
        let mut dns = Dns::new(3, 5, false);
        let query = DnsQuery::Services("_etcd-server._tcp.cluster".into());
        let answers: Vec<_> = (0..5)
            .map(|host| {
                dns.set_fault(host, Some(DnsFault::Partial));
                dns.resolve(host, &query)
            })
            .collect();
        for (host, (answer, wrong)) in answers.iter().enumerate() {
            let others = answers.iter().enumerate().filter(|(other, _)| *other != host);
            let agreed = others.filter(|(_, (other, _))| other == answer).count();
            assert_eq!((*wrong, agreed), (host < 3, usize::from(host >= 3)), "host {host}");
        }
    }
}
