//! Tests listen addresses, and hosts that resolve to several addresses, some of them unreachable.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::process::Command;
use std::time::Duration;

use crate::support::blackhole::Blackhole;
use crate::support::client::Client;
use crate::support::cluster::{self, Cluster, name};
use crate::support::dns::MockDnsServer;
use crate::support::process::{Process, Signal};
use crate::support::refusal::run;
use crate::support::wait::{WAIT_TIMEOUT, wait_until};
use crate::support::{QUORATE, sandbox};

const SIZE: usize = 3;

fn host(member: usize) -> String {
    format!("{}.example.com", name(member))
}

/// A member's URL with its host name instead of its address.
fn with_hostname(cluster: &Cluster, url: &str) -> String {
    let (_, port) = url.rsplit_once(':').expect("a URL has a port");
    let member = (usize::from(port.parse::<u16>().expect("a port")) - 2379) / 10;
    url.replace(cluster.host(), &host(member))
}

/// Builds an `-initial-cluster` value for these members, with host names.
fn initial_cluster(cluster: &Cluster, members: &[usize]) -> String {
    let pair = |member: &usize| {
        format!("{}={}", name(*member), with_hostname(cluster, &cluster.peer_url(*member)))
    };
    members.iter().map(pair).collect::<Vec<_>>().join(",")
}

/// The first address of each name belongs to a dead machine.
#[test]
#[ignore = "slow"]
fn cluster_works_when_first_address_of_each_host_is_dead() {
    let mut cluster = Cluster::new(SIZE);
    let dead = Blackhole::new(&[2379, 2380, 2389, 2390, 2399, 2400]);
    let server = MockDnsServer::start();
    for member in 0..SIZE {
        server.set_host(&host(member), &[&dead.address.to_string(), cluster.host()]);
    }
    let command = |cluster: &Cluster, member: usize| {
        let mut command = cluster.command(member);
        let advertised = with_hostname(cluster, &cluster.peer_url(member));
        command.args(["-initial-advertise-peer-urls", &advertised]);
        command.args(["-advertise-client-urls", &with_hostname(cluster, &cluster.url(member, ""))]);
        command.args(["-discovery-srv-resolver", &server.address()]);
        command
    };
    for member in [0, 1] {
        let mut command = command(&cluster, member);
        command.args(["-initial-cluster", &initial_cluster(&cluster, &[0, 1])]);
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    cluster.put(0, "/from0", "1");
    assert_eq!(cluster.get_quorum(1, "/from0").at("/node/value"), "1");

    // A new member joins through a client URL.
    let endpoint = with_hostname(&cluster, &cluster.url(0, ""));
    let mut join = Command::new(QUORATE);
    join.args(["join", "-endpoints", &endpoint]).args(command(&cluster, 2).get_args());
    cluster::clear_etcd_env(&mut join);
    cluster.start_with(2, join);
    cluster.await_ready();

    // A proxy queries the peer URLs and forwards to the client URLs.
    let port = "http://127.0.0.1:0";
    let address = crate::support::address::unique_address();
    let base = format!("http://{address}:2379");
    let mut proxy = Command::new(QUORATE);
    proxy.args(["-proxy", "on", "-listen-client-urls", &base, "-listen-peer-urls", port]);
    proxy.args(["-initial-cluster", &initial_cluster(&cluster, &[0, 1, 2]), "-data-dir"]);
    proxy.arg(cluster.dir().join("proxy"));
    proxy.args(["-discovery-srv-resolver", &server.address()]);
    cluster::clear_etcd_env(&mut proxy);
    let _proxy = Process::start(proxy, &cluster.dir().join("proxy.log"));
    wait_until("the proxy forwards", || {
        let read = cluster.client.get(&format!("{base}/v2/keys/from0?quorum=true"));
        read.is_ok_and(|read| read.at("/node/value") == "1")
    });
}

/// Re-runs the test in a network namespace with a loopback and its own resolver configuration.
/// Returns false if that is impossible, or if the test has already run there.
fn enter_sandbox(resolv_conf: &str) -> bool {
    if !sandbox::enter(&["--net", "--mount"], &["ip", "mount"]) {
        return false;
    }
    // Replaces the machine's files with those of the test.
    sandbox::sh("ip link set lo up; mount -t tmpfs none /run");
    fs::write("/run/resolv.conf", resolv_conf).expect("a file is written");
    fs::write("/run/hosts", "127.0.0.1 localhost\n").expect("a file is written");
    fs::write("/run/nsswitch.conf", "hosts: files dns\n").expect("a file is written");
    sandbox::sh(
        "for file in resolv.conf hosts nsswitch.conf; do mount --bind /run/$file /etc/$file; done",
    );
    true
}

/// Without a name server in resolv.conf, the system resolver queries localhost. SRV lookups must do
/// the same. The records are in a search domain, and their targets are in punycode.
#[test]
#[ignore = "needs root"]
fn srv_lookup_follows_the_system_resolver_config() {
    if !enter_sandbox("search example.com\noptions edns0 no-such-option\n") {
        return;
    }
    let server = MockDnsServer::start_at("127.0.0.1:53");
    let mut cluster = Cluster::new(1);
    let target = "xn--bcher-kva.example.com";
    server.set_srv("_etcd-server._tcp.db.example.com", &[(target, 2380)]);
    server.set_host(target, &[cluster.host()]);
    cluster.start_with_args(0, &["-discovery-srv", "db"]);
    cluster.await_ready();
    let members = cluster.get(0, "/v2/members");
    let url = format!("http://{target}:2380");
    assert_eq!(members.at("/members/0/peerURLs/0"), url.as_str());
    // A final dot means that the domain is complete.
    let mut command = cluster.command(0);
    command.args(["-data-dir", "/run/other", "-discovery-srv", "db."]);
    command.args(["-discovery-srv-timeout", "2000"]);
    let exit = run(command);
    assert!(exit.output.contains("_etcd-server._tcp.db: no SRV record"), "{exit:#?}");
}

#[test]
#[ignore = "needs root"]
fn srv_lookup_skips_a_silent_name_server() {
    if !enter_sandbox("nameserver 127.0.0.2\nnameserver 127.0.0.1\noptions timeout:1\n") {
        return;
    }
    let _silent = UdpSocket::bind("127.0.0.2:53").expect("the port is free");
    let server = MockDnsServer::start_at("127.0.0.1:53");
    let mut cluster = Cluster::new(1);
    server.set_srv("_etcd-server._tcp.example.com", &[("node.example.com", 2380)]);
    server.set_host("node.example.com", &[cluster.host()]);
    cluster.start_with_args(0, &["-discovery-srv", "example.com."]);
    cluster.await_ready();
}

/// The system resolver would retry for minutes.
#[test]
#[ignore = "needs root"]
fn unresponsive_name_server_does_not_delay_shutdown() {
    if !enter_sandbox("nameserver 127.0.0.1\noptions timeout:30 attempts:5\n") {
        return;
    }
    let server = UdpSocket::bind("127.0.0.1:53").expect("the port is free");
    let mut cluster = Cluster::new(2);
    let mut command = cluster.command(0);
    let other = "infra1=http://elsewhere.example.com:2380";
    command.args(["-initial-cluster", &format!("{},{other}", cluster.peer_list(&[0]))]);
    cluster.start_with(0, command);
    server.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a socket has a timeout");
    server.recv(&mut [0; 512]).expect("the name server is asked");
    assert_eq!(cluster.terminate(0).code(), Some(0));
}

/// The system resolver falls back to the second name server only after a delay that exceeds the
/// connect timeout.
#[test]
#[ignore = "needs root"]
fn cluster_forms_when_first_name_server_is_dead() {
    let resolv_conf = "nameserver 127.0.0.2\nnameserver 127.0.0.1\noptions timeout:3\n";
    if !enter_sandbox(resolv_conf) {
        return;
    }
    let _dead = UdpSocket::bind("127.0.0.2:53").expect("the port is free");
    let server = MockDnsServer::start_at("127.0.0.1:53");
    let mut cluster = Cluster::new(2);
    for member in 0..2 {
        server.set_host(&host(member), &[cluster.host()]);
        let mut command = cluster.command(member);
        let advertised = with_hostname(&cluster, &cluster.peer_url(member));
        command.args(["-initial-advertise-peer-urls", &advertised]);
        command.args(["-initial-cluster", &initial_cluster(&cluster, &[0, 1])]);
        cluster.start_with(member, command);
    }
    cluster.await_ready();
}

/// The behavior depends neither on `bindv6only` nor on the family of the address in the flag.
#[test]
#[ignore = "needs root"]
fn wildcard_address_listens_on_ipv4_and_ipv6() {
    if !enter_sandbox("") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory for the test");
    let client = Client::new();
    for (setting, value) in
        [("bindv6only", "0"), ("bindv6only", "1"), ("conf/all/disable_ipv6", "1")]
    {
        fs::write(format!("/proc/sys/net/ipv6/{setting}"), value).expect("the sysctl is set");
        for (round, host) in ["0.0.0.0", "[::]", ""].into_iter().enumerate() {
            let mut command = Command::new(QUORATE);
            command.args(["-listen-client-urls", &format!("http://{host}:2379")]);
            command.args(["-advertise-client-urls", "http://127.0.0.1:2379", "-data-dir"]);
            command.arg(dir.path().join(format!("{setting}{value}{round}").replace('/', "-")));
            cluster::clear_etcd_env(&mut command);
            let mut member = Process::start(command, &dir.path().join("log"));
            let has_ipv6 = setting == "bindv6only";
            for address in ["127.0.0.1", "[::1]"].into_iter().take(1 + usize::from(has_ipv6)) {
                wait_until(&format!("{host:?} listens on {address}"), || {
                    assert!(member.is_running(), "the process exited");
                    client.get(&format!("http://{address}:2379/version")).is_ok()
                });
            }
        }
    }
}

/// The members know each other by link-local addresses, which are only valid with an interface.
#[test]
#[ignore = "needs root"]
fn peers_connect_over_link_local_addresses() {
    if !enter_sandbox("") {
        return;
    }
    let address = ["address", "add", "fe80::1/64", "dev", "lo", "nodad"];
    sandbox::run(Command::new("ip").args(address)).expect("a link-local address");
    let mut cluster = Cluster::new(SIZE);
    let local = "[fe80::1%25lo]";
    let initial_cluster = cluster.initial_cluster().replace(cluster.host(), local);
    for member in 0..SIZE {
        let url = cluster.peer_url(member).replace(cluster.host(), local);
        cluster.start_with_args(
            member,
            &[
                "-listen-peer-urls",
                &url,
                "-initial-advertise-peer-urls",
                &url,
                "-initial-cluster",
                &initial_cluster,
            ],
        );
    }
    cluster.await_ready();
    cluster.put(0, "/from0", "1");
    assert_eq!(cluster.get_quorum(2, "/from0").at("/node/value"), "1");
}

/// While a member is busy, the kernel queues connections. The member serves them later.
#[test]
fn listen_backlog_holds_a_burst_of_connections() {
    // The kernel caps every backlog.
    let allowed = fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap_or_default();
    let burst = allowed.trim().parse().unwrap_or(128_usize).min(400);
    let mut cluster = Cluster::started(1);
    cluster.process(0).signal(Signal::STOP);
    let address: SocketAddr = format!("{}:2379", cluster.host()).parse().expect("an address");
    let connect = |number: usize| {
        let connected = TcpStream::connect_timeout(&address, Duration::from_secs(20));
        connected.unwrap_or_else(|error| panic!("client {number}: {error}"))
    };
    let clients: Vec<TcpStream> = (0..burst).map(connect).collect();
    cluster.process(0).signal(Signal::CONT);
    for mut client in clients {
        client
            .write_all(b"GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
            .expect("the request is sent");
        let mut response = String::new();
        client.read_to_string(&mut response).expect("the server responds");
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
}

#[test]
fn equivalent_listen_urls_bind_once_and_conflict_across_ports() {
    let mut cluster = Cluster::new(1);
    let server = MockDnsServer::start();
    server.set_host(&host(0), &[cluster.host()]);
    let client_urls = |cluster: &Cluster| {
        let url = cluster.url(0, "");
        format!("{url},{}", with_hostname(cluster, &url))
    };
    let command = |cluster: &Cluster| {
        let mut command = cluster.command(0);
        command.args(["-initial-cluster", &cluster.initial_cluster()]);
        command.args(["-discovery-srv-resolver", &server.address()]);
        command
    };
    // Both URLs are for clients: the port is bound once.
    let mut both = command(&cluster);
    both.args(["-listen-client-urls", &client_urls(&cluster)]);
    cluster.start_with(0, both);
    cluster.await_ready();
    let log = cluster.process(0).log();
    let loopback_warning =
        format!("{} resolves to {}", with_hostname(&cluster, &cluster.url(0, "")), cluster.host());
    assert!(!log.contains(&loopback_warning), "the flag also names the IP address: {log}");
    cluster.kill_all();

    // One URL is for peers, the other for clients.
    let mut collide = command(&cluster);
    let peer = cluster.peer_url(0);
    let with_hostname = with_hostname(&cluster, &cluster.peer_url(0));
    collide.args(["-listen-client-urls", &with_hostname]);
    run(collide).assert_refused(
        1,
        &format!(
            "-listen-client-urls {with_hostname} and -listen-peer-urls {peer} use the same address and \
             port"
        ),
    );
}

/// Debian writes the machine's own name into its hosts file as 127.0.1.1.
#[test]
fn member_warns_when_its_hostname_resolves_to_loopback() {
    let mut cluster = Cluster::new(2);
    let server = MockDnsServer::start();
    server.set_host(&host(0), &[cluster.host()]);
    let url = with_hostname(&cluster, &cluster.peer_url(0));
    cluster.start_with_args(
        0,
        &[
            "-listen-peer-urls",
            &url,
            "-initial-advertise-peer-urls",
            &url,
            "-initial-cluster",
            &initial_cluster(&cluster, &[0, 1]),
            "-discovery-srv-resolver",
            &server.address(),
        ],
    );
    let line =
        format!("{url} resolves to {}, so no other machine can connect to it", cluster.host());
    cluster.await_log(0, &line);
}
