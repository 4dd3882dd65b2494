//! Tests SRV discovery against an in-memory DNS zone.

use alloc::collections::BTreeMap;
use alloc::string::ToString as _;

use proptest::prelude::*;

use super::*;
use crate::base::disk::DiskOps;
use crate::base::dns::{DnsError, DnsQuery, DnsRecords, SrvRecord};
use crate::base::url::Scheme;
use crate::config::ClusterState;
use crate::interface::Output;

const SSL: &str = "_etcd-server-ssl._tcp.example.com";
const PLAIN: &str = "_etcd-server._tcp.example.com";

/// The records that a resolver has. Other names do not exist.
#[derive(Clone, Debug, Default)]
struct Zone(BTreeMap<DnsQuery, DnsResult>);

impl Zone {
    /// The records in the example of etcd's clustering guide.
    fn guide() -> Self {
        let hosts = ["infra0", "infra1", "infra2"].map(|host| format!("{host}.example.com"));
        let mut zone =
            Self::default().services(PLAIN, &hosts.each_ref().map(|h| (h.as_str(), 2380)));
        for (host, ip) in hosts.iter().zip(["10.0.1.10", "10.0.1.11", "10.0.1.12"]) {
            zone = zone.host(host, &[ip]);
        }
        zone
    }

    fn services(mut self, name: &str, targets: &[(&str, u16)]) -> Self {
        let records = targets.iter().map(|(target, port)| SrvRecord {
            target: target.to_string(),
            port: *port,
            priority: 0,
            weight: 0,
        });
        let records = DnsRecords::Services(records.collect());
        self.0.insert(DnsQuery::Services(name.into()), Ok(records));
        self
    }

    fn host(mut self, name: &str, addresses: &[&str]) -> Self {
        let addresses = addresses.iter().map(|ip| ip.parse().unwrap()).collect();
        self.0.insert(DnsQuery::Addresses(name.into()), Ok(DnsRecords::Addresses(addresses)));
        self
    }

    fn failing(mut self, query: DnsQuery) -> Self {
        self.0.insert(query, Err(DnsError::Failed("timed out".into())));
        self
    }

    fn without(mut self, host: &str) -> Self {
        self.0.remove(&DnsQuery::Addresses(host.into()));
        self
    }

    /// Answers a query. The trailing dot of a fully qualified name is ignored.
    fn answer(&self, query: &DnsQuery) -> DnsResult {
        let query = match query {
            DnsQuery::Services(name) => {
                DnsQuery::Services(name.strip_suffix('.').unwrap_or(name).into())
            }
            addresses => addresses.clone(),
        };
        self.0.get(&query).cloned().unwrap_or(Err(DnsError::Absent))
    }
}

/// A member that searches DNS for the list.
struct Harness {
    srv: SrvSearch,
    now: Instant,
    ops: DiskOps,
    calls: u64,
    queries: Vec<DnsQuery>,
    notes: Vec<Vec<String>>,
}

impl Harness {
    fn new(name: &str, urls: &str) -> (Self, Vec<Output>) {
        Self::of_cluster("", name, urls)
    }

    /// A member of one of several clusters in the domain.
    fn of_cluster(service: &str, name: &str, urls: &str) -> (Self, Vec<Output>) {
        let mut ops = DiskOps::default();
        let mut calls = 0;
        let mut out = Vec::new();
        let config = SrvDiscovery {
            domain: "example.com.".into(),
            service: service.into(),
            state: ClusterState::New,
            patience: Duration::from_secs(60), // -discovery-srv-timeout
        };
        let now = Instant::from_nanos(1);
        let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
        let srv = SrvSearch::begin(name, config, Url::parse_list(urls).unwrap(), now, &mut fx);
        (Self { srv, now, ops, calls, queries: Vec::new(), notes: Vec::new() }, out)
    }

    /// Answers all queries, until the search backs off or finishes.
    fn respond(&mut self, zone: &Zone, mut out: Vec<Output>) -> Option<Result<SrvList, Refusal>> {
        while let Some(output) = out.pop() {
            let (call, query) = match output {
                Output::Dns { call, query } => (call, query),
                Output::Note(Note::WaitingForRecords { missing, .. }) => {
                    self.notes.push(missing);
                    continue;
                }
                other => panic!("{other:?}"),
            };
            let answer = zone.answer(&query);
            self.queries.push(query);
            let mut fx = Effects::new(&mut self.ops, &mut self.calls, &mut out);
            if let Some(result) = self.srv.handle_dns(self.now, call, answer, &mut fx).transpose() {
                return Some(result.map_err(Failure::into_refusal));
            }
        }
        None
    }

    /// Skips the backoff and runs the next round.
    fn retry(&mut self, zone: &Zone) -> Option<Result<SrvList, Refusal>> {
        let srv = &mut self.srv;
        self.now = srv.deadline().expect("the search is backing off");
        let mut out = Vec::new();
        srv.wake(self.now, &mut Effects::new(&mut self.ops, &mut self.calls, &mut out));
        self.respond(zone, out)
    }
}

/// The result of a member's first round: the member list, a refusal, or a diagnostic line for each
/// SRV lookup or record.
fn first_round(zone: &Zone, urls: &str) -> Result<Result<SrvList, Refusal>, Vec<String>> {
    let (mut member, out) = Harness::new("infra0", urls);
    let result = member.respond(zone, out);
    result.ok_or_else(|| member.notes.pop().expect("the missing records are logged"))
}

fn listed(zone: &Zone, urls: &str) -> (String, String) {
    let SrvList { list, local_name: own, .. } =
        first_round(zone, urls).expect("no wait").expect("a list");
    (list.to_string(), own)
}

fn diagnostics(zone: &Zone, urls: &str) -> Vec<String> {
    first_round(zone, urls).expect_err("something is missing")
}

#[test]
fn host_name_and_address_yield_same_list() {
    let zone = Zone::guide();
    let list = "infra0.example.com:2380=http://infra0.example.com:2380,\
                infra1.example.com:2380=http://infra1.example.com:2380,\
                infra2.example.com:2380=http://infra2.example.com:2380";
    for url in ["http://infra0.example.com:2380", "http://10.0.1.10:2380"] {
        assert_eq!(listed(&zone, url), (list.into(), "infra0.example.com:2380".into()));
    }
    assert_eq!(listed(&zone, "http://10.0.1.12:2380").1, "infra2.example.com:2380");
}

#[test]
fn tls_records_take_precedence() {
    let both =
        Zone::guide().services(SSL, &[("infra0.example.com", 2380), ("infra1.example.com", 2390)]);
    let (list, _) = listed(&both, "https://10.0.1.10:2380");
    assert_eq!(
        list,
        "infra0.example.com:2380=https://infra0.example.com:2380,\
         infra1.example.com:2390=https://infra1.example.com:2390"
    );
    let refusal = first_round(&both, "http://10.0.1.10:2380").unwrap().unwrap_err();
    assert!(refusal.message.contains("has different advertised URLs"), "{refusal:?}");
    assert!(refusal.hints[0].contains("but the record is for https"), "{refusal:?}");
    let refusal = first_round(&Zone::guide(), "https://10.0.1.10:2380").unwrap().unwrap_err();
    assert!(refusal.hints.iter().any(|hint| hint.contains("are for http")), "{refusal:?}");
}

#[test]
fn failed_tls_lookup_does_not_fall_back_to_http() {
    let zone = Zone::guide().failing(DnsQuery::Services(SSL.into()));
    let (mut member, out) = Harness::new("infra0", "http://10.0.1.10:2380");
    assert!(member.respond(&zone, out).is_none());
    assert_eq!(member.queries, [DnsQuery::Services([SSL, "."].concat().into())], "no fallback");
    assert_eq!(member.notes, [[format!("{SSL}: lookup failed: timed out")]]);
}

#[test]
fn record_with_empty_target_counts_as_absent() {
    let zone = Zone::guide().services(SSL, &[("", 0)]);
    assert!(listed(&zone, "http://10.0.1.10:2380").0.contains("=http://"));
    let none = diagnostics(&Zone::default(), "http://10.0.1.10:2380");
    assert_eq!(none, [format!("{SSL}: no SRV record"), format!("{PLAIN}: no SRV record")]);
}

#[test]
fn unresolved_target_is_retried_not_skipped() {
    let partial = Zone::guide().without("infra2.example.com");
    let (mut member, out) = Harness::new("infra0", "http://10.0.1.10:2380");
    assert!(member.respond(&partial, out).is_none());
    for _ in 0..3 {
        assert!(member.retry(&partial).is_none());
    }
    let line = "infra2.example.com:2380 → not resolved: no such name";
    assert_eq!(member.notes.len(), 1, "the log event is not repeated");
    assert_eq!(member.notes[0][2], line);
    let listed = member.retry(&Zone::guide()).unwrap().unwrap();
    assert_eq!(listed.list.len(), 3);
}

#[test]
fn diagnostics_explain_each_mismatched_record() {
    let zone = Zone::guide().host("infra0", &["10.0.1.99"]);
    assert_eq!(
        diagnostics(&zone, "http://infra0:2380")[0],
        "infra0.example.com:2380 → 10.0.1.10: not this member, which is at http://infra0:2380 \
         (10.0.1.99)"
    );
    let port = diagnostics(&zone, "http://10.0.1.10:2381");
    assert_eq!(
        port[0],
        "infra0.example.com:2380 → 10.0.1.10: not this member: the host of http://10.0.1.10:2381, \
         but another port"
    );
    let two = diagnostics(&zone, "http://10.0.1.10:2380,http://10.0.1.10:2381");
    assert_eq!(
        two[0],
        "infra0.example.com:2380 → 10.0.1.10: this member, but there is no record for \
         http://10.0.1.10:2381"
    );
    let unknown = diagnostics(&zone, "http://nohost:2380");
    assert_eq!(
        unknown[3],
        "http://nohost:2380 in -initial-advertise-peer-urls → not resolved: no such name"
    );
}

#[test]
fn host_matches_by_any_address_and_family() {
    let zone = Zone::guide().host("infra0.example.com", &["10.0.1.10", "::ffff:10.0.9.9", "::1"]);
    for url in ["http://10.0.9.9:2380", "http://[::1]:2380", "http://[0:0::1]:2380"] {
        assert_eq!(listed(&zone, url).1, "infra0.example.com:2380");
    }
}

#[test]
fn duplicate_records_for_local_member_are_refused() {
    let zone = Zone::guide().host("infra1.example.com", &["10.0.1.10"]);
    let refusal = first_round(&zone, "http://10.0.1.10:2380").unwrap().unwrap_err();
    assert!(refusal.message.contains("several SRV records point to infra0"), "{refusal:?}");
}

#[test]
fn search_times_out_without_records() {
    let (mut member, out) = Harness::new("infra0", "http://10.0.1.10:2380");
    let mut result = member.respond(&Zone::default(), out);
    let mut rounds = 1;
    while result.is_none() {
        result = member.retry(&Zone::default());
        rounds += 1;
        assert!(rounds < 100, "the search never times out");
    }
    assert_eq!(member.now.since(Instant::from_nanos(1)), Duration::from_secs(60));
    let refusal = result.unwrap().unwrap_err();
    assert!(refusal.message.contains("no list of members in DNS under example.com."));
    assert_eq!(refusal.hints[1], format!("{PLAIN}: no SRV record"));
}

/// Wakes `refresh` and answers all of its queries. Returns the list that it finds.
fn run_refresh(
    refresh: &mut SrvRefresh,
    now: Instant,
    zone: &Zone,
    differences: &[String],
) -> Result<Option<SrvList>, Refusal> {
    let mut ops = DiskOps::default();
    let mut calls = 0;
    let mut out = Vec::new();
    let list = InitialCluster::parse("infra0=http://10.0.1.10:2380").unwrap();
    let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
    refresh.wake(now, &list, differences, &mut fx).map_err(Failure::into_refusal)?;
    while let Some(output) = out.pop() {
        let Output::Dns { call, query } = output else { continue };
        let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
        if let Some(listed) = refresh.handle_dns(now, call, zone.answer(&query), &mut fx) {
            return Ok(Some(listed));
        }
    }
    Ok(None)
}

#[test]
fn service_name_selects_records_of_its_cluster() {
    let blue = "_etcd-server-blue._tcp.example.com";
    let zone = Zone::guide().services(blue, &[("infra1.example.com", 2380)]);
    let (mut member, out) = Harness::of_cluster("blue", "infra1", "http://infra1.example.com:2380");
    let listed = member.respond(&zone, out).unwrap().unwrap();
    assert_eq!(listed.list.len(), 1);
    let ssl = "_etcd-server-ssl-blue._tcp.example.com";
    let fully_qualified = |name| DnsQuery::Services([name, "."].concat().into());
    assert_eq!(member.queries[..2], [ssl, blue].map(fully_qualified));
}

#[test]
fn list_is_refreshed_while_peers_differ_until_timeout() {
    let config = SrvDiscovery {
        domain: "example.com".into(),
        service: "".into(),
        state: ClusterState::New,
        patience: Duration::from_secs(60), // -discovery-srv-timeout
    };
    let urls = Url::parse_list("http://10.0.1.10:2380").unwrap();
    let mut refresh = SrvRefresh::new(&config, "infra0", &urls);
    let at = |seconds| Instant::from_nanos(1) + Duration::from_secs(seconds);
    let differs = ["infra1: its member list or token differs".to_string()];
    let mut poll = |seconds, differences: &[String]| {
        run_refresh(&mut refresh, at(seconds), &Zone::guide(), differences)
    };
    assert_eq!(poll(0, &[]), Ok(None));
    let listed = poll(10, &differs).unwrap().expect("DNS has a list");
    assert_eq!(listed.list.len(), 3);
    assert_eq!(poll(11, &differs), Ok(None), "the next refresh is not due");
    assert_eq!(poll(20, &[]), Ok(None));
    assert_eq!(refresh.deadline(), None, "there is nothing to do");
    let mut poll = |seconds, differences: &[String]| {
        run_refresh(&mut refresh, at(seconds), &Zone::guide(), differences)
    };
    assert!(poll(69, &differs).unwrap().is_some());
    let refusal = poll(70, &differs).unwrap_err();
    assert!(refusal.message.contains("members have different lists from DNS"), "{refusal:?}");
    assert_eq!(refusal.hints[0], "infra0 (this member) has infra0=http://10.0.1.10:2380");
    assert_eq!(refusal.hints[1], differs[0]);

    let mut refresh = SrvRefresh::new(&config, "infra0", &urls);
    let mut poll = |seconds, differences: &[String]| {
        run_refresh(&mut refresh, at(seconds), &Zone::guide(), differences)
    };
    assert!(poll(10, &differs).unwrap().is_some());
    assert_eq!(poll(70, &[]), Ok(None), "the conflict is forgotten");
    assert!(poll(80, &differs).is_ok());
}

proptest! {
    /// Whatever the resolvers leave out or get wrong, a member that gets a list has every record
    /// that its own resolver has. Members that see the same records get the same list.
    #[test]
    fn members_with_same_records_get_same_complete_list(
        ports in proptest::collection::btree_set(2000_u16..2010, 1..6),
        resolves in proptest::collection::vec(any::<bool>(), 6),
        ssl in any::<bool>(),
    ) {
        let targets: Vec<(String, u16)> =
            ports.iter().map(|port| (format!("h{port}.e"), *port)).collect();
        let borrowed: Vec<(&str, u16)> =
            targets.iter().map(|(host, port)| (host.as_str(), *port)).collect();
        let mut zone = Zone::default().services(if ssl { SSL } else { PLAIN }, &borrowed);
        for ((host, port), resolves) in targets.iter().zip(&resolves) {
            if *resolves {
                zone = zone.host(host, &[&format!("10.0.{}.{}", port / 256, port % 256)]);
            }
        }
        let all_resolve = resolves.iter().take(targets.len()).all(|resolves| *resolves);
        let scheme = if ssl { Scheme::Https } else { Scheme::Http };
        let mut lists = Vec::new();
        for (host, port) in &targets {
            let by_name = format!("{}://{host}:{port}", scheme.as_str());
            let ip = format!("10.0.{}.{}", port / 256, port % 256);
            let by_address = format!("{}://{ip}:{port}", scheme.as_str());
            for url in [by_name, by_address] {
                match first_round(&zone, &url) {
                    Ok(Ok(listed)) => {
                        prop_assert!(all_resolve);
                        prop_assert_eq!(&listed.local_name, &format!("{host}:{port}"));
                        lists.push(listed.list);
                    }
                    Ok(Err(refusal)) => prop_assert!(false, "{:?}", refusal),
                    Err(lines) => {
                        prop_assert!(!all_resolve);
                        prop_assert!(lines.len() >= targets.len());
                    }
                }
            }
        }
        lists.dedup();
        let expected = usize::from(all_resolve);
        prop_assert_eq!(lists.len(), expected);
        if let Some(list) = lists.first() {
            prop_assert_eq!(list.len(), targets.len());
        }
    }
}
