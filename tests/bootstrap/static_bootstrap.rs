//! Tests the *Static* section of etcd's Clustering Guide with real processes.

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use crate::support::client::{Client, TestResponse};
use crate::support::cluster::{self, Cluster};
use crate::support::identity::{ClusterIds, recorded_etcd_ids};
use crate::support::process::Process;
use crate::support::wait::wait_for;
use crate::support::{QUORATE, sandbox};
use serde_json::Value;

#[test]
#[ignore = "slow"]
fn three_members_form_in_any_order() {
    for (order, delay) in [([0, 1, 2], 0), ([2, 0, 1], 700), ([1, 2, 0], 1500)] {
        form_in_order(&order, Duration::from_millis(delay));
    }
}

#[test]
#[ignore = "slow"]
fn five_members_form_in_any_order() {
    for (order, delay) in [([4, 2, 0, 3, 1], 0), ([1, 3, 0, 4, 2], 500)] {
        form_in_order(&order, Duration::from_millis(delay));
    }
}

/// Starts the members in `order`, with delays, and checks that they form one cluster.
fn form_in_order(order: &[usize], delay: Duration) {
    let mut cluster = Cluster::new(order.len());
    let (last, others) = order.split_last().expect("the order is not empty");
    for member in others {
        cluster.start(*member);
        sleep(delay);
    }
    cluster.start(*last);
    cluster.await_ready();
    assert_reads_everywhere(&cluster);
    let ids: Vec<String> = (0..cluster.size()).map(|member| cluster_id(&cluster, member)).collect();
    assert!(ids.iter().all(|id| *id == ids[0]), "one cluster: {ids:?}");
}

#[test]
fn cluster_does_not_form_until_all_members_start() {
    let mut cluster = Cluster::new(3);
    cluster.start(0);
    cluster.start(1);
    let warning = wait_for("the member waits for infra2", || {
        let log = cluster.process(0).log();
        log.lines()
            .find(|line| line.contains("waiting to form") && line.contains("infra2"))
            .map(str::to_owned)
    });
    assert!(!warning.contains("infra0 ("), "infra0 does not wait for itself: {warning}");
    for member in [0, 1] {
        assert!(!cluster.process(member).log().contains("became the leader"));
        assert!(!cluster.member_file(member, "wal").exists(), "no log without a cluster");
    }
    cluster.start(2);
    cluster.await_ready();
    assert_reads_everywhere(&cluster);
}

/// Each member has several peer URLs, and the first has several client URLs. All must respond.
#[test]
fn member_listens_on_and_advertises_several_addresses() {
    let mut cluster = Cluster::new(2);
    let first = cluster.peer_url(0);
    let second = cluster.peer_url(1);
    let both =
        |url: &str| format!("{url},{}", url.replace(":2380", ":3380").replace(":2390", ":3390"));
    let clients =
        format!("{},{}", cluster.url(0, ""), cluster.url(0, "").replace(":2379", ":3379"));
    let list = [("infra0", both(&first)), ("infra1", both(&second))]
        .map(|(name, urls)| urls.split(',').map(|url| format!("{name}={url}")).collect::<Vec<_>>())
        .concat()
        .join(",");
    for (member, urls) in [both(&first), both(&second)].iter().enumerate() {
        let mut command = cluster.command(member);
        command.args(["-initial-advertise-peer-urls", urls, "-listen-peer-urls", urls]);
        command.args(["-initial-cluster", &list]);
        if member == 0 {
            command.args(["-listen-client-urls", &clients, "-advertise-client-urls", &clients]);
        }
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    cluster.put(1, "/a", "1");
    for url in clients.split(',') {
        let read = cluster
            .client
            .get(&format!("{url}/v2/keys/a?quorum=true"))
            .expect("the server responds");
        assert_eq!(read.ok().at("/node/value"), "1");
    }
    for (member, url) in [(0, &first), (1, &second)] {
        for url in both(url).split(',') {
            let peer = cluster.client.get(&format!("{url}/members")).expect("the server responds");
            assert_eq!(peer.status, 200, "{url} of member {member}");
        }
    }
}

/// Checks that a write at each member can be read at every other, with a quorum read.
fn assert_reads_everywhere(cluster: &Cluster) {
    for writer in 0..cluster.size() {
        let key = format!("/from{writer}");
        let value = format!("value{writer}");
        let written = cluster.put(writer, &key, &value);
        for reader in (0..cluster.size()).filter(|reader| *reader != writer) {
            let read = cluster.get_quorum(reader, &key).ok();
            assert_eq!(read.at("/node/value"), value);
            assert_eq!(read.at("/node/modifiedIndex"), written.at("/node/modifiedIndex"));
        }
    }
}

fn cluster_id(cluster: &Cluster, member: usize) -> String {
    let response = cluster.get_local(member, "/");
    response.header("X-Etcd-Cluster-ID").expect("the response has a cluster ID").to_owned()
}

/// The addresses and the token that replace those in the guide's commands. The cluster and member
/// IDs that etcd derives from them were recorded.
struct GuideSetup {
    token: &'static str,
    /// The peer and client URL of each member.
    members: [(&'static str, &'static str); 3],
}

impl GuideSetup {
    fn initial_cluster(&self) -> String {
        let pair = |(number, (peer, _)): (usize, &(&str, &str))| format!("infra{number}={peer}");
        self.members.iter().enumerate().map(pair).collect::<Vec<_>>().join(",")
    }

    /// The arguments of the guide's command for one member. As in the guide, the member may also
    /// listen for clients at `local`.
    fn arguments(&self, number: usize, local: Option<&str>) -> Vec<String> {
        let (peer, client) = self.members[number];
        let clients = match local {
            Some(local) => format!("{client},{local}"),
            None => client.to_owned(),
        };
        let name = format!("infra{number}");
        let list = self.initial_cluster();
        [
            ["-name", &name],
            ["-initial-advertise-peer-urls", peer],
            ["-listen-peer-urls", peer],
            ["-listen-client-urls", &clients],
            ["-advertise-client-urls", client],
            ["-initial-cluster-token", self.token],
            ["-initial-cluster", &list],
            ["-initial-cluster-state", "new"],
        ]
        .concat()
        .into_iter()
        .map(str::to_owned)
        .collect()
    }
}

/// Starts three members and checks the cluster. `program` builds each command, and the guide's
/// arguments are appended.
fn run_guide(guide: &GuideSetup, local: Option<&str>, program: impl Fn(usize) -> Command) {
    let dir = tempfile::tempdir().expect("a directory for the test");
    let _members: Vec<Process> = (0..3)
        .map(|number| {
            let mut command = program(number);
            command.args(guide.arguments(number, local));
            cluster::clear_etcd_env(&mut command);
            // The guide gives no data directory, so it is created in the working directory.
            command.current_dir(dir.path());
            Process::start(command, &dir.path().join(format!("{number}.log")))
        })
        .collect();
    let expected = recorded_etcd_ids(&guide.initial_cluster(), guide.token);
    let client = Client::new();
    for (_, url) in &guide.members {
        assert_identity(&client, url, &expected);
    }
    let [(_, first), (_, second), (_, third)] = guide.members;
    client
        .put(&format!("{first}/v2/keys/message"), "value=Hello world")
        .expect("the server responds")
        .ok();
    for url in [second, third] {
        let read =
            client.get(&format!("{url}/v2/keys/message?quorum=true")).expect("the server responds");
        assert_eq!(read.ok().at("/node/value"), "Hello world");
    }
    for number in 0..3 {
        assert!(
            dir.path().join(format!("infra{number}.quorate")).is_dir(),
            "the default -data-dir"
        );
    }
}

/// Waits until all members of the guide have published themselves, and compares the IDs.
fn assert_identity(client: &Client, url: &str, expected: &ClusterIds) {
    let members = wait_for("all members have a name", || {
        let response = client.get(&format!("{url}/v2/members")).ok()?;
        let has_name = |member: &Value| member["name"] != "";
        let members = response.at("/members");
        let members = members.as_array()?;
        (members.len() == expected.members.len() && members.iter().all(has_name))
            .then_some(response)
    });
    let cluster = |response: &TestResponse| response.header("X-Etcd-Cluster-ID").map(str::to_owned);
    assert_eq!(cluster(&members).as_ref(), Some(&expected.cluster));
    let keys =
        client.get(&format!("{url}/v2/keys/?quorum=true")).expect("the server responds").ok();
    assert_eq!(cluster(&keys).as_ref(), Some(&expected.cluster));
    let list = members.at("/members");
    let mut found: Vec<(String, String)> = list
        .as_array()
        .expect("a list")
        .iter()
        .map(|m| (m["name"].as_str().unwrap_or("").into(), m["id"].as_str().unwrap_or("").into()))
        .collect();
    found.sort_unstable();
    assert_eq!(found, expected.members);
}

#[test]
fn guide_static_commands_form_a_cluster_on_loopback() {
    let guide = GuideSetup {
        token: "etcd-cluster-1",
        members: [
            ("http://127.0.1.10:21380", "http://127.0.1.10:21379"),
            ("http://127.0.1.11:21380", "http://127.0.1.11:21379"),
            ("http://127.0.1.12:21380", "http://127.0.1.12:21379"),
        ],
    };
    let urls = guide.members.iter().flat_map(|(peer, client)| [peer, client]);
    let addresses: Vec<_> = urls.map(|url| url.trim_start_matches("http://")).collect();
    // The IDs depend on the addresses, so these are fixed.
    let Some(_fixed) = crate::support::address::FixedAddressLock::acquire(&addresses) else {
        return;
    };
    run_guide(&guide, None, |_| Command::new(QUORATE));
}

#[test]
#[ignore = "needs root"]
fn guide_static_commands_form_a_cluster_at_the_guide_addresses() {
    let guide = GuideSetup {
        token: "etcd-cluster-1",
        members: [
            ("http://10.0.1.10:2380", "http://10.0.1.10:2379"),
            ("http://10.0.1.11:2380", "http://10.0.1.11:2379"),
            ("http://10.0.1.12:2380", "http://10.0.1.12:2379"),
        ],
    };
    assert_eq!(
        recorded_etcd_ids(&guide.initial_cluster(), guide.token).cluster,
        "acccc8912db0cd57"
    );
    if !sandbox::enter(&["--net", "--mount"], &["ip", "nsenter", "mount"]) {
        return;
    }
    sandbox::make_machines(3);
    run_guide(&guide, Some("http://127.0.0.1:2379"), |number| {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/infra{number}")).arg(QUORATE);
        command
    });
}
