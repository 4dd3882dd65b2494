//! Compares the SRV discovery of Quorate and etcd against dnsmasq, over the forms that zones and
//! `resolv.conf` have.

use std::fs;
use std::net::{TcpStream, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::process::Process;
use crate::support::wait::{wait_for, wait_until};
use crate::support::{etcd, sandbox};

/// The member is at 127.0.0.9. dnsmasq refuses queries outside the `local` zones.
const ZONES: &str = "
listen-address=127.0.0.1,127.0.0.2,127.0.0.3,::1,fe80::1
local=/test/local/localhost/invalid/
server=/silent.example/127.0.0.5
host-record=m.db.test,m_1.db.test,xn--bcher-kva.test,127.0.0.9
host-record=dual.test,127.0.0.9,2001:db8::9
cname=alias.test,m.db.test
cname=_etcd-server._tcp.moved.test,_etcd-server._tcp.db.test
txt-record=_etcd-server-ssl._tcp.nodata.test,none
srv-host=_etcd-server-ssl._tcp.no-tls.test
";

/// The domains with a plaintext record, and its target.
const RECORDS: &[(&str, &str)] = &[
    ("db.test", "m.db.test"),
    ("my_db.test", "m_1.db.test"),
    ("xn--bcher-kva.test", "xn--bcher-kva.test"),
    ("alias.test", "alias.test"),
    ("dual.test", "dual.test"),
    ("hosts.test", "only-in-hosts.test"),
    ("nodata.test", "m.db.test"),
    ("no-tls.test", "m.db.test"),
    ("db.svc.cluster.local", "m.db.test"),
    ("db.localhost", "m.db.test"),
    ("db.invalid", "m.db.test"),
];

/// Each file with a value of `-discovery-srv`. Without `nameserver`, queries go to 127.0.0.1.
const SEARCH_FORMS: &[(&str, &str)] = &[
    ("", "DB.Test"),
    ("", "db.test."),
    ("", "moved.test"),
    ("search my_office.test", "db.test"),
    ("search office.test # from DHCP", "db.test"),
    ("search a.test,b.test ~c d..test bücher.test", "db.test"),
    ("search .", "db.test"),
    ("search refused.example", "db.test"),
    ("search silent.example test\noptions timeout:1 attempts:1", "db"),
    ("search office.test\ndomain test", "db"),
    ("search\toffice.test.\tTEST.", "db"),
    ("search a.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5", "db"),
    ("search test\noptions ndots:0 edns0 trust-ad rotate single-request what:x", "db"),
];

/// These run while 127.0.0.1 is blocked, so that a line which is ignored cannot go unnoticed.
const SERVER_FORMS: &[&str] = &[
    "; by hand\nlookup file bind\nsortlist 10.0.0.0\nnameserver 127.0.0.2 # the office",
    "nameserver 127.0.0.2\r\nsearch office.test\r\n",
    "  nameserver 127.0.0.2",
    "nameserver\nnameserver dns.test\nnameserver 127.0.0.2:53\nnameserver 127.0.0.2",
    "nameserver ::1",
    "nameserver ::",
    "nameserver fe80::1%lo",
    "nameserver fe80::1%none\nnameserver 127.0.0.2",
    // This server is reachable only by TCP.
    "nameserver 127.0.0.3\noptions use-vc",
    // The first server is down, is silent, has no route, refuses, or refers to other servers.
    "nameserver 127.0.0.4\nnameserver 127.0.0.2",
    "nameserver 127.0.0.5\nnameserver 127.0.0.2\noptions timeout:1",
    "nameserver 192.0.2.1\nnameserver 127.0.0.2",
    "nameserver 127.0.1.1\nnameserver 127.0.0.2",
    "nameserver 127.0.1.2\nnameserver 127.0.0.2",
    // These truncate responses over UDP, between two records or within one.
    "nameserver 127.0.1.3",
    "nameserver 127.0.1.4",
    // This one takes three seconds.
    "nameserver 127.0.1.5",
];

/// Relays UDP queries at `ip` to dnsmasq. `fault` gets each query, and changes its response.
fn relay(ip: &str, fault: fn(&[u8], &mut Vec<u8>)) {
    let socket = UdpSocket::bind((ip, 53)).expect("the port is free");
    thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((len, client)) = socket.recv_from(&mut query) {
            let socket = socket.try_clone().expect("a socket is cloned");
            thread::spawn(move || {
                let upstream = UdpSocket::bind("127.0.0.2:0")?;
                upstream.send_to(&query[..len], "127.0.0.2:53")?;
                let mut response = vec![0; 4096];
                let received = upstream.recv(&mut response)?;
                response.truncate(received);
                fault(&query[..len], &mut response);
                socket.send_to(&response, client)
            });
        }
    });
}

fn start_faulty_servers() {
    const RESPONSE: u8 = 0x80;
    const TRUNCATED: u8 = 0x02;
    const RECURSIVE: u8 = 0x80;
    const REFUSED: u8 = 5;
    fn empty(query: &[u8], flags: u8, code: u8) -> Vec<u8> {
        [&query[..2], &[RESPONSE | flags, code], &query[4..]].concat()
    }
    relay("127.0.1.1", |query, response| *response = empty(query, 0, REFUSED));
    relay("127.0.1.2", |query, response| *response = empty(query, 0, 0));
    relay("127.0.1.3", |query, response| *response = empty(query, TRUNCATED, RECURSIVE));
    relay("127.0.1.4", |query, response| {
        response[2] |= TRUNCATED;
        response.truncate(query.len() + 3);
    });
    relay("127.0.1.5", |query, _| {
        if query.windows(4).any(|label| label == b"_tcp") {
            thread::sleep(Duration::from_secs(3));
        }
    });
    for ip in ["127.0.1.3", "127.0.1.4"] {
        let listener = std::net::TcpListener::bind((ip, 53)).expect("the port is free");
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let server = TcpStream::connect("127.0.0.2:53").expect("dnsmasq listens");
                for ends in [[&client, &server], [&server, &client]] {
                    let [mut from, mut to] = ends.map(|it| it.try_clone().expect("it is cloned"));
                    thread::spawn(move || {
                        std::io::copy(&mut from, &mut to)?;
                        to.shutdown(std::net::Shutdown::Both)
                    });
                }
            }
        });
    }
}

fn start_dnsmasq() -> Process {
    let mut zones = ZONES.to_owned();
    for (domain, target) in RECORDS.iter().chain(&[("refused.example", "m.db.test")]) {
        zones += &format!("srv-host=_etcd-server._tcp.{domain},{target},2380\n");
    }
    fs::write("/run/zones", zones).expect("a file is written");
    let mut command = Command::new("dnsmasq");
    command.args(["--no-daemon", "--no-hosts", "--no-resolv", "--bind-interfaces"]);
    command.arg("--conf-file=/run/zones");
    let dnsmasq = Process::start(command, Path::new("/run/dnsmasq.log"));
    wait_until("dnsmasq listens", || TcpStream::connect("127.0.0.2:53").is_ok());
    dnsmasq
}

/// Starts a cluster of one. Returns the member's ID and peer URLs, or the end of its log.
fn discover(is_etcd: bool, domain: &str) -> Result<String, String> {
    let cluster = Cluster::new(1).with_host("127.0.0.9");
    let mut command =
        if is_etcd { cluster.command_for(&etcd::server_3(5), 0) } else { cluster.command(0) };
    command.args(["-discovery-srv", domain, "-heartbeat-interval=10", "-election-timeout=100"]);
    // The releases of etcd are static, and use Go's resolver. Debian's build could also use glibc's.
    command.env("GODEBUG", "netdns=go").env("ETCD_DISCOVERY_SRV_TIMEOUT", "1");
    let mut member = Process::start(command, &cluster.dir().join("member.log"));
    let url = format!("{}/members", cluster.peer_url(0));
    wait_for("the member is listed or exits", || {
        if !member.is_running() {
            return Some(Err(member.log().lines().rev().take(4).collect()));
        }
        let response = Client::new().get(&url).ok().filter(|it| it.status == 200)?;
        Some(Ok(format!("{} {}", response.at("/0/id").as_u64()?, response.at("/0/peerURLs"))))
    })
}

#[test]
#[ignore = "needs root, dnsmasq, etcd 3.5"]
fn srv_discovery_finds_the_same_member_as_etcd() {
    if !sandbox::enter(&["--net", "--mount", "--uts"], &["ip", "mount", "dnsmasq"]) {
        return;
    }
    sandbox::sh(
        "ip link set lo up; ip address add fe80::1/64 dev lo nodad
        ip rule add priority 9 table local; ip rule delete priority 0
        ip rule add priority 1 to 127.0.0.3 ipproto udp dport 53 prohibit
        hostname m; mount -t tmpfs none /run; mkdir /run/changes /run/work
        mount -t overlay none -o lowerdir=/etc,upperdir=/run/changes,workdir=/run/work /etc
        rm -f /etc/resolv.conf /etc/hosts /etc/nsswitch.conf
        echo 'hosts: files dns' >/etc/nsswitch.conf; echo 127.0.0.9 only-in-hosts.test >/etc/hosts",
    );
    let _silent = UdpSocket::bind("127.0.0.5:53").expect("the port is free");
    let _dnsmasq = start_dnsmasq();
    start_faulty_servers();
    let mut differences = Vec::new();
    let mut compare = |resolv_conf: Option<&str>, domain: &str| {
        if let Some(text) = resolv_conf {
            fs::write("/etc/resolv.conf", text).expect("a file is written");
        }
        let [etcd, quorate] = [true, false].map(|is_etcd| discover(is_etcd, domain));
        if etcd.is_err() || etcd != quorate {
            differences.push(format!("{resolv_conf:?}, {domain}:\n  {etcd:?}\n  {quorate:?}"));
        }
    };
    compare(None, "db.test");
    // The wanted difference: if the query for the cluster's TLS records fails, etcd uses http.
    discover(true, "refused.example").expect("etcd starts");
    assert!(discover(false, "refused.example").is_err_and(|log| log.contains("Refused")));
    for (domain, _) in RECORDS {
        compare(Some(""), domain);
    }
    for (resolv_conf, domain) in SEARCH_FORMS {
        compare(Some(resolv_conf), domain);
    }
    sandbox::sh("hostname m.test");
    compare(Some("nameserver 0.0.0.0"), "db");
    sandbox::sh("hostname m; ip rule add priority 2 to 127.0.0.1 dport 53 prohibit");
    for resolv_conf in SERVER_FORMS {
        compare(Some(resolv_conf), "db.test");
    }
    assert!(differences.is_empty(), "etcd, then Quorate:\n{}", differences.join("\n"));
}
