//! Tests the *DNS Discovery* section of etcd's Clustering Guide, and SRV records that are late,
//! partial, wrong or missing.

use std::net::TcpStream;
use std::process::Command;

use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{self, Cluster, name};
use crate::support::dns::MockDnsServer;
use crate::support::identity::recorded_etcd_ids;
use crate::support::layout::member_dir;
use crate::support::process::Process;
use crate::support::refusal::{is_absent, run};
use crate::support::wait::{wait_for, wait_until};
use crate::support::{QUORATE, sandbox};

const SIZE: usize = 3;
const PLAIN_SRV: &str = "_etcd-server._tcp.example.com";
const SSL_SRV: &str = "_etcd-server-ssl._tcp.example.com";

fn host(member: usize) -> String {
    format!("{}.example.com", name(member))
}

/// The port of a member's peer URL.
fn port(cluster: &Cluster, member: usize) -> u16 {
    let url = cluster.peer_url(member);
    url.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).expect("a URL has a port")
}

/// A name server with a record for each of these members under `service`.
fn zone(cluster: &Cluster, service: &str, members: &[usize]) -> MockDnsServer {
    let server = MockDnsServer::start();
    publish(&server, cluster, service, members);
    server
}

/// Replaces the records with those of these members.
fn publish(server: &MockDnsServer, cluster: &Cluster, service: &str, members: &[usize]) {
    let hosts: Vec<(String, u16)> =
        members.iter().map(|member| (host(*member), port(cluster, *member))).collect();
    let records: Vec<(&str, u16)> = hosts.iter().map(|(host, port)| (&**host, *port)).collect();
    server.set_srv(service, &records);
    for (host, _) in &hosts {
        server.set_host(host, &[cluster.host().trim_matches(['[', ']'])]);
    }
}

fn command(cluster: &Cluster, server: &MockDnsServer, member: usize) -> Command {
    let mut command = cluster.command(member);
    command.args(["-discovery-srv", "example.com", "-discovery-srv-resolver", &server.address()]);
    command
}

fn start(cluster: &mut Cluster, server: &MockDnsServer, member: usize) {
    let command = command(cluster, server, member);
    cluster.start_with(member, command);
}

/// Checks that each member reads what another has written, and that all have published their names.
fn assert_serves(cluster: &mut Cluster) {
    cluster.await_ready();
    for member in 0..cluster.size() {
        let key = format!("/from{member}");
        cluster.put(member, &key, "1");
        let reader = (member + 1) % cluster.size();
        assert_eq!(cluster.get_quorum(reader, &key).at("/node/value"), "1");
    }
    let url = cluster.url(0, "/v2/members");
    let size = cluster.size();
    wait_for("all members have published their names", || {
        let response = cluster.client.get(&url).ok()?;
        let mut names: Vec<String> = (0..size)
            .filter_map(|at| Some(response.at(&format!("/members/{at}/name")).as_str()?.to_owned()))
            .collect();
        names.sort();
        (names == (0..size).map(name).collect::<Vec<_>>()).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn members_that_advertise_addresses_and_names_form_one_cluster() {
    let mut cluster = Cluster::new(SIZE);
    let server = zone(&cluster, PLAIN_SRV, &[0, 1, 2]);
    for member in 0..SIZE {
        let mut command = command(&cluster, &server, member);
        if member == 1 {
            let url = format!("http://{}:{}", host(member), port(&cluster, member));
            command.args(["-initial-advertise-peer-urls", &url, "-listen-peer-urls", &url]);
        }
        cluster.start_with(member, command);
    }
    assert_serves(&mut cluster);

    // A member with data makes no SRV lookup, even if the records have changed.
    server.set_srv(PLAIN_SRV, &[("nobody.example.com", 1)]);
    cluster.kill_all();
    let before = server.queries().iter().filter(|query| query.starts_with('_')).count();
    for member in 0..SIZE {
        start(&mut cluster, &server, member);
    }
    assert_serves(&mut cluster);
    cluster.await_log(0, "-discovery-srv is ignored: the data directory");
    let after = server.queries().iter().filter(|query| query.starts_with('_')).count();
    assert_eq!(before, after, "a member with data looked up SRV records");
}

/// The same flags serve the initial members, a member that is added later, and every restart.
#[test]
fn auto_state_forms_and_joins_a_cluster_from_srv_records() {
    let mut cluster = Cluster::new(SIZE);
    let server = zone(&cluster, PLAIN_SRV, &[0, 1]);
    let auto = |cluster: &mut Cluster, member: usize| {
        let mut command = command(cluster, &server, member);
        command.args(["-initial-cluster-state", "auto"]);
        cluster.start_with(member, command);
    };
    for member in [0, 1] {
        auto(&mut cluster, member);
    }
    cluster.await_ready();
    cluster.put(0, "/before", "it came");
    publish(&server, &cluster, PLAIN_SRV, &[0, 1, 2]);
    auto(&mut cluster, 2);
    assert_eq!(cluster.process(2).wait().code(), Some(1), "the member was not added yet");
    assert!(cluster.process(2).log().contains("add this member to the cluster"));
    cluster.mark_exited(2);

    let url = format!("http://{}:{}", host(2), port(&cluster, 2));
    let body = format!("{{\"peerURLs\":[\"{url}\"]}}");
    let added = cluster.client.post_json(&cluster.url(0, "/v2/members"), &body);
    assert_eq!(added.expect("the server responds").status, 201);
    auto(&mut cluster, 2);
    cluster.await_ready();
    assert_eq!(cluster.await_converged("/before").at("/node/value"), "it came");
    cluster.kill_all();
    for member in 0..SIZE {
        auto(&mut cluster, member);
    }
    assert_serves(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn member_without_a_name_is_replaced() {
    let mut cluster = Cluster::new(SIZE);
    let server = zone(&cluster, PLAIN_SRV, &[0, 1, 2]);
    let start = |cluster: &mut Cluster, member, join: &[&str]| {
        let mut unnamed = cluster::clean_command(cluster.command(member).get_program());
        unnamed.args(join).args(command(cluster, &server, member).get_args());
        unnamed.args(["-name", "default"]);
        cluster.start_with(member, unnamed);
    };
    for member in 0..SIZE {
        start(&mut cluster, member, &[]);
    }
    cluster.await_ready();
    cluster.put(0, "/before", "kept");
    cluster.terminate(2);
    std::fs::remove_dir_all(cluster.data_dir(2)).expect("the data is deleted");
    let endpoint = cluster.url(0, "");
    start(&mut cluster, 2, &["join", "-replace", "-endpoints", &endpoint]);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(2, "/before").at("/node/value"), "kept");
    assert_eq!(cluster.get(2, "/v2/members").at("/members").as_array().map(Vec::len), Some(SIZE));
}

#[test]
#[ignore = "slow"]
fn member_waits_for_late_srv_records() {
    let mut cluster = Cluster::new(SIZE);
    let server = MockDnsServer::start();
    start(&mut cluster, &server, 0);
    cluster.await_log(0, &format!("{PLAIN_SRV}: no SRV record"));

    // First the records list only other members, then one target does not resolve.
    publish(&server, &cluster, PLAIN_SRV, &[1, 2]);
    cluster.await_log(0, "not this member: the host of");
    publish(&server, &cluster, PLAIN_SRV, &[0, 1, 2]);
    server.set_host(&host(2), &[]);
    start(&mut cluster, &server, 1);
    cluster.await_log(1, &format!("{}:2400 → not resolved: no such name", host(2)));
    publish(&server, &cluster, PLAIN_SRV, &[0, 1, 2]);
    start(&mut cluster, &server, 2);
    assert_serves(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn cluster_forms_only_after_all_resolvers_agree() {
    let mut cluster = Cluster::new(SIZE);
    let stale_zone = zone(&cluster, PLAIN_SRV, &[0, 1]);
    let full_zone = zone(&cluster, PLAIN_SRV, &[0, 1, 2]);
    start(&mut cluster, &stale_zone, 0);
    start(&mut cluster, &full_zone, 1);
    cluster.await_log(0, "its member list or token differs");
    publish(&stale_zone, &cluster, PLAIN_SRV, &[0, 1, 2]);
    start(&mut cluster, &full_zone, 2);
    assert_serves(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn differing_resolvers_are_reported_after_the_timeout() {
    let mut cluster = Cluster::new(SIZE);
    let stale_zone = zone(&cluster, PLAIN_SRV, &[0, 1]);
    let full_zone = zone(&cluster, PLAIN_SRV, &[0, 1, 2]);
    start(&mut cluster, &full_zone, 1);
    let peer_url = cluster.peer_url(1);
    wait_until("the other member listens", || {
        TcpStream::connect(peer_url.trim_start_matches("http://")).is_ok()
    });
    let mut command = command(&cluster, &stale_zone, 0);
    command.args(["-discovery-srv-timeout", "3000"]);
    let exit = run(command);
    exit.assert_refused(
        1,
        "error setting up initial cluster: members have different lists from DNS under example.com \
         after 3s",
    );
    let local = exit.hints()[0];
    let remote = exit.hints()[1];
    assert!(
        local.starts_with("infra0 (this member) has ") && !local.contains(&host(2)),
        "{exit:#?}"
    );
    assert!(
        remote.contains("its member list or token differs") && remote.contains(&host(2)),
        "{exit:#?}"
    );
}

#[test]
fn failed_tls_srv_lookup_does_not_fall_back_to_plaintext() {
    let mut cluster = Cluster::new(1);
    let server = zone(&cluster, PLAIN_SRV, &[0]);
    server.set_failing(SSL_SRV, true);
    start(&mut cluster, &server, 0);
    let line = cluster.await_log(0, &format!("{SSL_SRV}: lookup failed"));
    assert!(line.contains(&format!("in the query for {SSL_SRV}")), "{line}");
    assert!(!server.queries().iter().any(|query| query == PLAIN_SRV));
    server.set_failing(SSL_SRV, false);
    assert_serves(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn incomplete_srv_records_are_refused_with_the_lookup_results() {
    let cluster = Cluster::new(2);
    let server = zone(&cluster, PLAIN_SRV, &[0, 1]);
    server.set_host(&host(1), &[]);
    let refused = |server: &MockDnsServer, lines: &[&str]| {
        let mut command = command(&cluster, server, 0);
        command.args(["-discovery-srv-timeout", "2000"]);
        let exit = run(command);
        exit.assert_refused(
            1,
            "error setting up initial cluster: no list of members in DNS under example.com after \
             2s",
        );
        for line in lines {
            assert!(exit.hints().iter().any(|hint| hint == line), "no {line:?} in {exit:#?}");
        }
        assert!(is_absent(&cluster.data_dir(0)));
    };
    let ip = cluster.host();
    refused(
        &server,
        &[
            &format!("{}:2380 → {ip}: this member", host(0)),
            &format!("{}:2390 → not resolved: no such name", host(1)),
        ],
    );
    publish(&server, &cluster, PLAIN_SRV, &[1]);
    let elsewhere =
        format!("not this member: the host of {}, but another port", cluster.peer_url(0));
    refused(&server, &[&format!("{}:2390 → {ip}: {elsewhere}", host(1))]);
    let empty_zone = MockDnsServer::start();
    refused(
        &empty_zone,
        &[&format!("{SSL_SRV}: no SRV record"), &format!("{PLAIN_SRV}: no SRV record")],
    );
}

#[test]
fn member_advertising_http_is_refused_with_tls_srv_records() {
    let cluster = Cluster::new(1);
    let server = zone(&cluster, SSL_SRV, &[0]);
    let exit = run(command(&cluster, &server, 0));
    exit.assert_refused(
        1,
        "error setting up initial cluster: infra0 has different advertised URLs in the cluster and \
         advertised peer URLs list",
    );
    let line =
        format!("{}:2380 → {}: this member, but the record is for https", host(0), cluster.host());
    assert!(exit.hints().contains(&line.as_str()), "{exit:#?}");
}

/// Three members with certificates on both ports find each other through the TLS records, and
/// ignore the plaintext records.
#[test]
fn tls_cluster_forms_from_tls_srv_records_only() {
    let ca = TestCa::new("members and clients");
    let cert = ca.issue(&["client"]);
    let mut cluster = Cluster::new(SIZE).with_https(Client::with_tls(&ca, Some(&cert)));
    let server = zone(&cluster, SSL_SRV, &[0, 1, 2]);
    server.set_srv(PLAIN_SRV, &[("nobody.example.com", 1)]);
    let dir = cluster.dir().to_owned();
    ca.write(&dir.join("ca.pem"));
    for member in 0..SIZE {
        // Members connect to the names in the records, clients to the address.
        let issued = ca.issue(&[&host(member), cluster.host()]);
        issued.write(&dir, &name(member));
        let mut command = command(&cluster, &server, member);
        for side in ["", "peer-"] {
            command
                .arg(format!("-{side}cert-file"))
                .arg(dir.join(format!("{}.pem", name(member))))
                .arg(format!("-{side}key-file"))
                .arg(dir.join(format!("{}.key", name(member))))
                .arg(format!("-{side}trusted-ca-file"))
                .arg(dir.join("ca.pem"))
                .arg(format!("-{side}client-cert-auth"));
        }
        cluster.start_with(member, command);
    }
    assert_serves(&mut cluster);
}

#[test]
#[ignore = "needs root"]
fn all_three_bootstrap_methods_work_with_ipv6_only() {
    if !sandbox::enter(&["--net"], &["ip"]) {
        return;
    }
    // The test's name server has the only IPv4 address.
    sandbox::sh("ip link set lo up");
    let cluster = Cluster::new(SIZE).with_host("[::1]").launch();
    drop(cluster);
    let mut cluster = Cluster::new(SIZE).with_host("[::1]");
    let server = zone(&cluster, PLAIN_SRV, &[0, 1, 2]);
    for member in 0..SIZE {
        start(&mut cluster, &server, member);
    }
    assert_serves(&mut cluster);

    // That cluster is the discovery service of the next one.
    let token = cluster.url(0, "/v2/keys/discovery/token");
    cluster.put(0, "/discovery/token/_config/size", "3");
    let dir = tempfile::tempdir().expect("a directory for the test");
    let members: Vec<Process> = (0..SIZE)
        .map(|member| {
            let url = |port: usize| format!("http://[::1]:{}", port + 10 * member);
            let peer = url(3380);
            let client = url(3379);
            let mut command = Command::new(QUORATE);
            command.args(["-name", &cluster::name(member), "-discovery", &token]);
            command.args(["-initial-advertise-peer-urls", &peer, "-listen-peer-urls", &peer]);
            command.args(["-advertise-client-urls", &client, "-listen-client-urls", &client]);
            cluster::clear_etcd_env(&mut command);
            command.current_dir(dir.path());
            Process::start(command, &dir.path().join(format!("{member}.log")))
        })
        .collect();
    wait_until("the cluster accepts a write", || {
        let response = cluster.client.put("http://[::1]:3379/v2/keys/message", "value=Hello");
        response.is_ok_and(|response| response.status < 300)
    });
    drop(members);
}

/// Runs the guide's commands with its DNS records, on three machines with a real name server. The
/// members advertise host names in one run, and IP addresses in the other.
#[test]
#[ignore = "needs root, dnsmasq"]
fn guide_dns_commands_form_a_cluster_with_dnsmasq() {
    let tools = ["ip", "nsenter", "mount", "dnsmasq"];
    if !sandbox::enter(&["--net", "--mount"], &tools) {
        return;
    }
    sandbox::make_machines(SIZE);
    sandbox::sh("ip link set lo up");
    let dir = tempfile::tempdir().expect("a directory for the test");
    let resolv = dir.path().join("resolv.conf");
    std::fs::write(&resolv, "nameserver 10.0.1.1\n").expect("a file is written");
    sandbox::run(Command::new("mount").arg("--bind").arg(&resolv).arg("/etc/resolv.conf"))
        .expect("resolv.conf is replaced");
    let mut dnsmasq = Command::new("dnsmasq");
    dnsmasq.args([
        "--keep-in-foreground",
        "--no-hosts",
        "--no-resolv",
        "--user=root",
        "--pid-file=",
    ]);
    dnsmasq.args([
        "--listen-address=10.0.1.1",
        "--bind-interfaces",
        "--conf-file=/dev/null",
        "--local=/example.com/",
    ]);
    for member in 0..SIZE {
        dnsmasq.arg(format!("--srv-host={PLAIN_SRV},{},2380", host(member)));
        dnsmasq.arg(format!("--host-record={},10.0.1.1{member}", host(member)));
    }
    let _dnsmasq = Process::start(dnsmasq, &dir.path().join("dnsmasq.log"));

    let list: Vec<String> =
        (0..SIZE).map(|member| format!("{}=http://{}:2380", name(member), host(member))).collect();
    let expected = recorded_etcd_ids(&list.join(","), "etcd-cluster-1");
    for host_of in [host, |member| format!("10.0.1.1{member}")] {
        let dir = tempfile::tempdir().expect("a directory for the test");
        let _members: Vec<Process> = (0..SIZE)
            .map(|member| {
                let mut command = Command::new("nsenter");
                command.arg(format!("--net=/run/netns/{}", name(member))).arg(QUORATE);
                let peer = format!("http://{}:2380", host_of(member));
                let client = format!("http://{}:2379", host_of(member));
                command.args(["-name", &name(member), "-discovery-srv", "example.com"]);
                command.args(["-initial-advertise-peer-urls", &peer]);
                command.args(["-initial-cluster-token", "etcd-cluster-1"]);
                command.args(["-initial-cluster-state", "new"]);
                command.args(["-advertise-client-urls", &client, "-listen-client-urls", &client]);
                command.args(["-listen-peer-urls", &peer]);
                cluster::clear_etcd_env(&mut command);
                command.current_dir(dir.path());
                Process::start(command, &dir.path().join(format!("{member}.log")))
            })
            .collect();
        let client = Client::new();
        let keys = |member: usize| format!("http://10.0.1.1{member}:2379/v2/keys/message");
        let written = wait_for("the cluster accepts a write", || {
            let response = client.put(&keys(0), "value=Hello world").ok()?;
            (response.status < 300).then_some(response)
        });
        let cluster = written.header("X-Etcd-Cluster-ID");
        assert_eq!(cluster, Some(expected.cluster.as_str()), "names and IPs give the same ID");
        for member in 0..SIZE {
            let read =
                client.get(&format!("{}?quorum=true", keys(member))).expect("the server responds");
            assert_eq!(read.ok().at("/node/value"), "Hello world");
        }
        // Once the proxy has saved the members in its data directory, it needs no SRV records.
        for flags in [&["--proxy", "on", "-discovery-srv", "example.com"][..], &["--proxy", "on"]] {
            let mut command = Command::new(QUORATE);
            cluster::clear_etcd_env(&mut command);
            command.args(flags).current_dir(dir.path());
            let _proxy = Process::start(command, &dir.path().join("proxy.log"));
            wait_until("the proxy forwards", || {
                let read = client.get("http://localhost:2379/v2/keys/message?quorum=true");
                read.is_ok_and(|read| read.at("/node/value") == "Hello world")
            });
            // The proxy does not wait for its disk before it forwards.
            let record = member_dir(&dir.path().join("default.quorate")).join("quorate.proxy");
            wait_until("the proxy has saved the members", || record.exists());
        }
    }
}
