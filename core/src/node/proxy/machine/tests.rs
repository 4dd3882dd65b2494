use alloc::collections::BTreeMap;
use alloc::vec;

use super::*;
use crate::base::disk::mock::MockDisk;
use crate::base::disk::{DiskErrorKind, DiskOps, Op};
use crate::base::dns::{DnsError, DnsQuery, DnsRecords, DnsResult, SrvRecord};
use crate::config::Settings;

/// A proxy, its disk, and the clusters around it. Each host has a name of one letter.
#[derive(Default)]
struct Site {
    disk: MockDisk,
    is_full: bool,
    /// The ID, the nonce and the hosts of the cluster at each running host.
    hosts: BTreeMap<char, (u8, u8, &'static str)>,
    /// A host, and the header with which it reports a problem.
    unhealthy: Option<(char, (String, String))>,
    srv_records: &'static str,
    proxy: Option<Proxy>,
    ops: DiskOps,
    calls: u64,
    now: Instant,
    log: Vec<String>,
}

impl Site {
    fn run_cluster(&mut self, id: u8, nonce: u8, hosts: &'static str) {
        self.hosts.retain(|_, it| (it.0, it.1) != (id, nonce));
        self.hosts.extend(hosts.chars().map(|host| (host, (id, nonce, hosts))));
    }

    /// Starts the proxy with a list of these hosts, or with SRV records if there are none.
    fn start(&mut self, hosts: &str) {
        let list = Vec::from_iter(hosts.chars().map(|host| format!("{host}=http://{host}:2380")));
        let (flag, value) = match hosts {
            "" => ("discovery-srv", "test".into()),
            _ => ("initial-cluster", list.join(",")),
        };
        let settings = Settings::new().flag("proxy", "on").flag(flag, value);
        let config = Arc::new(Config::validate(settings, [0; 32]).unwrap());
        let mut out = Vec::new();
        let fx = &mut Effects::new(&mut self.ops, &mut self.calls, &mut out);
        self.proxy = Some(Proxy::new(config, [0; 32], &InitialCluster::default(), fx));
    }

    /// Lets two minutes pass with a client, and returns the hosts that its requests have reached.
    fn serve(&mut self) -> String {
        let mut reached = BTreeSet::new();
        for second in 0..120 {
            self.now = self.now + Duration::from_secs(1);
            self.step();
            let proxy = self.proxy.as_mut().unwrap();
            assert!(proxy.exit.is_none());
            for url in proxy.routes.available.clone() {
                let host = url.host().chars().next().unwrap();
                if self.hosts.contains_key(&host) {
                    reached.extend((second > 100).then_some(host));
                } else {
                    let out = &mut Vec::new();
                    let fx = &mut Effects::new(&mut self.ops, &mut self.calls, out);
                    proxy.handle_failure(self.now, &url, fx);
                }
            }
        }
        reached.into_iter().collect()
    }

    fn step(&mut self) {
        let (proxy, now, mut out) = (self.proxy.as_mut().unwrap(), self.now, Vec::new());
        let fx = &mut Effects::new(&mut self.ops, &mut self.calls, &mut out);
        for op in Vec::from_iter(fx.ops.drain()) {
            let is_refused = self.is_full && matches!(op, Op::Sync { .. });
            self.disk.push(op);
            for mut done in self.disk.run_all() {
                if is_refused {
                    done.result =
                        Err(DiskError { kind: DiskErrorKind::NoSpace, message: "full".into() });
                }
                proxy.handle_disk(now, done, fx);
            }
        }
        proxy.wake(now, fx);
        while !fx.out.is_empty() {
            match fx.out.remove(0) {
                Output::Http { call, request } => {
                    let host = request.url.chars().nth("http://".len()).unwrap();
                    let mut response = self.hosts.get(&host).map(|it| member_list(*it));
                    if let Some(response) = &mut response
                        && request.url.ends_with("/version")
                    {
                        let problem = self.unhealthy.clone().filter(|it| it.0 == host);
                        response.headers = Vec::from_iter(problem.map(|it| it.1));
                    }
                    proxy.handle_http(now, call, response.ok_or_else(|| "refused".into()), fx);
                }
                Output::Dns { call, query } => {
                    proxy.handle_dns(now, call, resolve(&query, self.srv_records), fx);
                }
                other => self.log.push(format!("{other:?}")),
            }
        }
    }

    /// The cluster 1 has replaced its founder `a` by `d`, and the proxy has followed.
    fn with_retired_founder(flags: &str) -> Self {
        let mut site = Self { srv_records: "abc", ..Self::default() };
        site.run_cluster(1, 1, "abc");
        site.start(flags);
        assert_eq!(site.serve(), "abc");
        site.run_cluster(1, 1, "bcd");
        assert_eq!(site.serve(), "bcd");
        site
    }
}

fn member_list((id, nonce, hosts): (u8, u8, &str)) -> CallResponse {
    let member = |host: char| {
        let urls =
            format!(r#""peerURLs":["http://{host}:2380"],"clientURLs":["http://{host}:2379"]"#);
        format!(r#"{{"id":{},"name":"{host}",{urls}}}"#, host as u8)
    };
    let body = format!("[{}]", Vec::from_iter(hosts.chars().map(member)).join(",")).into();
    let headers = vec![
        ("x-etcd-cluster-id".into(), format!("{id}")),
        ("x-quorate-nonce".into(), format!("{nonce:032}")),
    ];
    CallResponse { status: 200, headers, body }
}

fn resolve(query: &DnsQuery, hosts: &str) -> DnsResult {
    let record = |host: char| SrvRecord { target: host.into(), port: 2380, priority: 0, weight: 0 };
    match query {
        DnsQuery::Services(name) if name.contains("-ssl") => Err(DnsError::Absent),
        DnsQuery::Services(_) => Ok(DnsRecords::Services(hosts.chars().map(record).collect())),
        DnsQuery::Addresses(host) => {
            Ok(DnsRecords::Addresses(vec![[10, 0, 0, host.as_bytes()[0]].into()]))
        }
    }
}

#[test]
fn proxy_stays_with_its_cluster_when_another_one_has_a_retired_address() {
    // The other cluster may even have the same ID.
    for (flags, id) in [("abc", 2), ("abc", 1), ("", 2)] {
        let mut site = Site::with_retired_founder(flags);
        site.hosts.clear();
        site.run_cluster(id, 2, "a");
        assert_eq!(site.serve(), "");
        site.start(flags);
        assert_eq!(site.serve(), "");
        let is_refusal =
            |line: &String| line.contains("serves cluster 1") && line.contains("delete");
        assert!(site.log.iter().any(is_refusal), "{:#?}", site.log);
        site.run_cluster(1, 1, "bcd");
        assert_eq!(site.serve(), "bcd");
    }
}

#[test]
fn address_stays_retired_in_a_changed_list_of_the_same_cluster() {
    let mut site = Site::with_retired_founder("abc");
    site.hosts.clear();
    site.run_cluster(2, 2, "a");
    site.start("abcd");
    assert_eq!(site.serve(), "");
}

#[test]
fn proxy_prefers_its_cluster_to_an_address_that_was_retired_while_it_was_stopped() {
    let mut site = Site::with_retired_founder("abc");
    site.run_cluster(1, 1, "cde");
    site.run_cluster(2, 2, "b");
    site.start("abc");
    assert_eq!(site.serve(), "cde");
}

#[test]
fn proxy_avoids_a_listed_member_whose_address_another_cluster_has() {
    let mut site = Site::with_retired_founder("abc");
    site.run_cluster(2, 2, "b");
    for stopped in ['c', 'd'] {
        let member = site.hosts.remove(&stopped).unwrap();
        site.serve();
        site.hosts.insert(stopped, member);
    }
    assert_eq!(site.serve(), "cd");
    assert_eq!(site.log.iter().filter(|line| line.contains("ProxyMemberUsurped")).count(), 1);
    // The member returns, and is the only one that responds.
    site.run_cluster(1, 1, "bcd");
    site.hosts.retain(|host, _| *host == 'b');
    assert_eq!(site.serve(), "b");
}

#[test]
fn proxy_does_not_follow_the_heir_of_a_member_address() {
    // The last flags are meant for a cluster that has not started yet.
    for (first, later) in [("abc", "abc"), ("", ""), ("abc", "bcd"), ("abc", "z")] {
        for heir in ["c", "dxy", "ab"] {
            let mut site = Site::with_retired_founder(first);
            site.hosts.clear();
            site.run_cluster(2, 2, heir);
            site.start(later);
            assert_eq!(site.serve(), "", "{first}, {later}, {heir}");
            site.run_cluster(1, 1, "bcd");
            assert_eq!(site.serve(), "bcd");
        }
    }
}

#[test]
fn proxy_follows_a_restore_at_most_of_the_last_addresses() {
    for restored in ["bcd", "cd", "cdx"] {
        let mut site = Site::with_retired_founder("abc");
        site.hosts.clear();
        site.run_cluster(2, 2, restored);
        assert_eq!(site.serve(), restored);
        assert!(site.log.iter().any(|line| line.contains(r#"former: "1", next: "2""#)));
        site.run_cluster(2, 2, "cdz");
        assert_eq!(site.serve(), "cdz");
    }
}

#[test]
fn proxy_follows_changed_flags_once_its_cluster_is_gone() {
    for other in ["xy", "a"] {
        let mut site = Site::with_retired_founder("abc");
        site.run_cluster(2, 2, other);
        site.start(other);
        assert_eq!(site.serve(), "bcd");
        site.run_cluster(1, 1, "");
        assert_eq!(site.serve(), other);
    }
}

#[test]
fn proxy_follows_a_restore_of_one_member_once_its_flags_list_only_that() {
    let mut site = Site::with_retired_founder("abc");
    site.hosts.clear();
    site.run_cluster(2, 2, "c");
    assert_eq!(site.serve(), "");
    site.start("c");
    assert_eq!(site.serve(), "c");
}

#[test]
fn proxy_follows_new_srv_records() {
    let mut site = Site::with_retired_founder("");
    site.hosts.clear();
    site.run_cluster(2, 2, "xy");
    site.srv_records = "xy";
    assert_eq!(site.serve(), "xy");
}

#[test]
fn proxy_warns_once_on_a_full_disk_and_saves_its_list_later() {
    let mut site = Site::with_retired_founder("abc");
    site.is_full = true;
    site.run_cluster(1, 1, "def");
    assert_eq!(site.serve(), "def");
    assert_eq!(site.log.iter().filter(|line| line.contains("ProxyListUnsaved")).count(), 1);
    site.is_full = false;
    site.serve();
    site.hosts.remove(&'d');
    site.start("abc");
    assert_eq!(site.serve(), "ef");
}

#[test]
fn proxy_leaves_a_member_that_responds_but_is_unhealthy() {
    let in_use = |site: &Site| site.proxy.as_ref()?.routes.available[0].host().chars().next();
    let mut site = Site::default();
    site.run_cluster(1, 1, "abc");
    site.start("abc");
    site.serve();
    let first = in_use(&site);
    site.serve();
    assert_eq!(in_use(&site), first, "it stays with a healthy member");
    // The ID of a member is the letter of its host.
    let peers = |host: char, count: usize| {
        let ids = "abc".bytes().filter(|id| *id != host as u8).map(|id| format!("{id:x}"));
        ("x-quorate-unreached".into(), Vec::from_iter(ids.take(count)).join(","))
    };
    for (unreached, leaves) in [(Some(1), false), (Some(2), true), (None, true)] {
        let host = in_use(&site).unwrap();
        let unfit = || ("x-quorate-fit".into(), "false".into());
        site.unhealthy = Some((host, unreached.map_or_else(unfit, |count| peers(host, count))));
        assert_eq!(site.serve(), "abc");
        assert_eq!(in_use(&site) != Some(host), leaves, "{unreached:?}");
    }
}

#[test]
fn proxy_with_tls_uses_no_plain_url_of_a_member_that_has_https() {
    let member = |urls: &str| Member {
        client_urls: urls.split(',').map(String::from).collect(),
        ..Member::listed("a", &[], "token")
    };
    let members = [member("http://a:1,https://a:2"), member("http://b:1")];
    for (ca, expected) in
        [(None, "http://a:1,https://a:2,http://b:1"), (Some("ca.pem"), "https://a:2,http://b:1")]
    {
        let settings = Settings::new().flag("proxy", "on");
        let settings =
            ca.into_iter().fold(settings, |all, ca| all.flag("peer-trusted-ca-file", ca));
        let config = Arc::new(Config::validate(settings, [0; 32]).unwrap());
        let (mut ops, mut calls, mut out) = (DiskOps::default(), 0, Vec::new());
        let fx = &mut Effects::new(&mut ops, &mut calls, &mut out);
        let proxy = Proxy::new(config, [0; 32], &InitialCluster::default(), fx);
        let urls = Vec::from_iter(expected.split(',').map(|url| Url::parse(url).unwrap()));
        assert_eq!(proxy.client_urls(&members), urls);
    }
}
