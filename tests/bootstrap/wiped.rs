//! Tests members that belonged to a cluster and have lost their data directories.

use std::fs;
use std::process::Command;

use crate::support::client::Client;
use crate::support::cluster::{Cluster, clear_etcd_env, name};
use crate::support::membership::{add, join, learner_count, list_members};
use crate::support::process::Process;
use crate::support::wait::wait_until;
use crate::support::{QUORATE, sandbox};

/// A member that took part and has lost its directory cannot start again under its old ID.
#[test]
fn wiped_member_is_refused_as_already_bootstrapped() {
    let mut cluster = Cluster::started(3);
    cluster.put(2, "/kept", "yes");
    let members = cluster.get(2, "/v2/members").ok();
    let members = members.at("/members");
    let members = members.as_array().expect("a list");
    let id = members.iter().find(|member| member["name"] == name(2)).expect("infra2 is listed");
    let id = id["id"].as_str().expect("an ID").to_owned();

    cluster.kill(2);
    let dir = cluster.data_dir(2);
    let aside = cluster.dir().join("aside");
    fs::rename(&dir, &aside).expect("the directory is put aside");
    cluster.start(2);
    assert_eq!(cluster.process(2).wait().code(), Some(1));
    let log = cluster.process(2).log();
    assert!(
        log.contains(&format!("quorate: member {id} has already been bootstrapped\n")),
        "{log}"
    );
    assert!(
        log.contains("  hint: if its data is lost, start it with 'quorate join -replace"),
        "{log}"
    );
    cluster.mark_exited(2);

    // The other remedy: the directory was only elsewhere.
    fs::remove_dir_all(&dir).expect("what the refused start has made is removed");
    fs::rename(&aside, &dir).expect("the directory is put back");
    cluster.start(2);
    cluster.await_ready();
    assert_eq!(cluster.await_converged("/kept").at("/node/value"), "yes");
}

/// The two of three members that lose their data. Member 0 survives.
const WIPED: [usize; 2] = [1, 2];

/// Starts two members with the flags of their first start and empty directories.
fn start_wiped(cluster: &mut Cluster) {
    for member in WIPED {
        if cluster.is_running(member) {
            cluster.kill(member);
        }
        fs::remove_dir_all(cluster.data_dir(member)).expect("the directory is removed");
    }
    for member in WIPED {
        cluster.start(member);
    }
}

/// Checks that a member acknowledges no write: it refuses it, or does not respond.
fn assert_no_write(client: &Client, key: &str) {
    if let Ok(response) = client.put(key, "value=1") {
        assert!(response.status >= 500, "a write is acknowledged: {response:?}");
    }
}

/// Waits until both wiped members are refused as already bootstrapped. Until then they must
/// acknowledge no write.
fn await_both_refused(cluster: &mut Cluster) {
    wait_until("both members have exited", || {
        for member in WIPED {
            assert_no_write(&cluster.client, &cluster.url(member, "/v2/keys/lost"));
        }
        WIPED.iter().all(|member| !cluster.process(*member).is_running())
    });
    for member in WIPED {
        assert_eq!(cluster.process(member).wait().code(), Some(1));
        let log = cluster.process(member).log();
        assert!(log.contains(" has already been bootstrapped\n"), "{log}");
        cluster.mark_exited(member);
    }
    assert!(cluster.process(0).is_running());
    // The survivor has no quorum.
    assert_no_write(&cluster.client, &cluster.url(0, "/v2/keys/alone"));
}

/// Restarts a member that has lost its quorum with `-force-new-cluster`, and checks its data.
fn force_new_cluster(cluster: &mut Cluster, member: usize) {
    cluster.terminate(member);
    let mut command = cluster.command(member);
    command.arg("-force-new-cluster");
    cluster.start_with(member, command);
    cluster.await_member(member);
    assert_eq!(cluster.get_quorum(member, "/kept").at("/node/value"), "yes");
}

/// Checks that the survivor still has its data, and can pass it on to another member.
fn assert_survivor_has_data(cluster: &mut Cluster) {
    force_new_cluster(cluster, 0);
    assert_eq!(cluster.get_quorum(0, "/lost").status, 404);
    add(cluster, 0, 1);
    join(cluster, 1, &[0, 1]);
    cluster.await_member(1);
    assert_eq!(cluster.get_quorum(1, "/kept").at("/node/value"), "yes");
}

/// etcd's issue 12227: two of three members lose their disks, and start with the flags of their
/// first start. In etcd they form a new cluster, and the third member loses its data.
#[test]
fn two_wiped_members_cannot_overwrite_a_running_survivor() {
    let mut cluster = Cluster::started(3);
    cluster.put(0, "/kept", "yes");
    start_wiped(&mut cluster);
    await_both_refused(&mut cluster);
    assert_eq!(cluster.get_local(0, "/kept").ok().at("/node/value"), "yes");
    assert_eq!(list_members(&cluster, 0).len(), 3);
    assert_survivor_has_data(&mut cluster);
}

/// The wiped members form no cluster while the survivor is stopped, and are refused once it
/// returns.
#[test]
#[ignore = "slow"]
fn two_wiped_members_cannot_overwrite_a_stopped_survivor() {
    let mut cluster = Cluster::started(3);
    cluster.put(0, "/kept", "yes");
    cluster.terminate(0);
    start_wiped(&mut cluster);
    for member in WIPED {
        wait_until("the member logs which peers it waits for", || {
            assert!(cluster.process(member).is_running(), "member {member} exited");
            cluster.process(member).log().contains("waiting to form the cluster: infra0 (")
        });
        assert_no_write(&cluster.client, &cluster.url(member, "/v2/keys/lost"));
    }
    cluster.start(0);
    await_both_refused(&mut cluster);
    assert_survivor_has_data(&mut cluster);
}

/// The survivor runs, but the wiped members cannot reach it.
#[test]
#[ignore = "needs root"]
fn two_wiped_members_cannot_overwrite_a_partitioned_survivor() {
    if !sandbox::enter(&["--net", "--mount"], &["ip", "nsenter", "mount"]) {
        return;
    }
    sandbox::make_machines(3);
    let dir = tempfile::tempdir().expect("a directory for the test");
    let url = |member: usize, port: u16| format!("http://10.0.1.1{member}:{port}");
    let pairs: Vec<String> =
        (0..3).map(|member| format!("{}={}", name(member), url(member, 2380))).collect();
    let start = |member: usize| {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/infra{member}")).arg(QUORATE);
        command.args(["-name", &name(member), "-data-dir"]).arg(dir.path().join(name(member)));
        for flag in ["-initial-advertise-peer-urls", "-listen-peer-urls"] {
            command.args([flag, &url(member, 2380)]);
        }
        for flag in ["-advertise-client-urls", "-listen-client-urls"] {
            command.args([flag, &url(member, 2379)]);
        }
        command.args(["-initial-cluster", &pairs.join(","), "-initial-cluster-state", "new"]);
        clear_etcd_env(&mut command);
        Process::start(command, &dir.path().join(format!("{member}.log")))
    };
    let link = |member: usize, state: &str| {
        let port = format!("port{member}");
        sandbox::run(Command::new("ip").args(["link", "set", &port, state])).expect("ip succeeds");
    };
    let key = |member: usize, key: &str| format!("{}/v2/keys/{key}", url(member, 2379));
    let client = Client::new();
    let mut members: Vec<Process> = (0..3).map(&start).collect();
    for member in &mut members {
        member.await_log("ready to serve client requests");
    }
    client.put(&key(0, "kept"), "value=yes").expect("the server responds").ok();
    wait_until("the survivor has the key", || {
        client.get(&key(0, "kept")).is_ok_and(|response| response.status == 200)
    });

    link(0, "down");
    // The majority continues without the survivor, until it loses its data.
    wait_until("the others write", || {
        client.put(&key(1, "kept"), "value=without").is_ok_and(|response| response.status < 500)
    });
    for member in [1, 2] {
        members[member].kill();
    }
    for member in [1, 2] {
        fs::remove_dir_all(dir.path().join(name(member))).expect("the directory is removed");
        members[member] = start(member);
    }
    for member in WIPED {
        wait_until("the member logs which peers it waits for", || {
            assert!(members[member].is_running(), "member {member} exited");
            members[member].log().contains("waiting to form the cluster: infra0 (")
        });
        assert_no_write(&client, &key(member, "lost"));
    }
    link(0, "up");
    wait_until("both members have exited", || {
        for member in WIPED {
            assert_no_write(&client, &key(member, "lost"));
        }
        WIPED.iter().all(|member| !members[*member].is_running())
    });
    for member in WIPED {
        assert_eq!(members[member].wait().code(), Some(1));
        let log = members[member].log();
        assert!(log.contains(" has already been bootstrapped\n"), "{log}");
    }
    assert!(members[0].is_running());
    assert_eq!(client.get(&key(0, "kept")).expect("the server responds").at("/node/value"), "yes");
    let listed = client.get(&format!("{}/v2/members", url(0, 2379))).expect("the server responds");
    assert_eq!(listed.at("/members").as_array().map(Vec::len), Some(3));
}

/// All initial members lose their data. A member that was added later still has it, but is not in
/// their `-initial-cluster`. It contacts them, which stops them from forming a second cluster.
#[test]
#[ignore = "slow"]
fn wiped_initial_members_form_no_cluster_beside_an_added_member() {
    let mut cluster = Cluster::new(4).with_initial(&[0, 1, 2]);
    for member in 0..3 {
        cluster.start(member);
    }
    for member in 0..3 {
        cluster.await_member(member);
    }
    cluster.put(0, "/kept", "yes");
    add(&cluster, 0, 3);
    join(&mut cluster, 3, &[0, 1, 2, 3]);
    cluster.await_member(3);
    wait_until("the learner is promoted", || learner_count(&cluster, 3) == 0);
    for member in 0..3 {
        cluster.kill(member);
        fs::remove_dir_all(cluster.data_dir(member)).expect("the directory is removed");
    }
    for member in 0..3 {
        cluster.start(member);
    }
    for member in 0..3 {
        wait_until("the member has exited", || {
            assert_no_write(&cluster.client, &cluster.url(member, "/v2/keys/lost"));
            !cluster.process(member).is_running()
        });
        let log = cluster.process(member).log();
        assert!(
            log.contains(" has already been bootstrapped\n") && log.contains("-force-new-cluster"),
            "{log}"
        );
        cluster.mark_exited(member);
    }
    assert_eq!(cluster.get_local(3, "/kept").ok().at("/node/value"), "yes");

    // This is the remedy in their log.
    force_new_cluster(&mut cluster, 3);
}

/// With etcd's rule, members do not check with their peers before they form a cluster. So a wiped
/// member restarts under its old ID, but its peers remember its earlier incarnation (the random ID
/// of its data directory).
#[test]
fn wiped_member_is_detected_by_incarnation_under_majority_forming() {
    let mut cluster = Cluster::new(3).with_flags(&["-initial-cluster-form", "majority"]).launch();
    cluster.put(0, "/kept", "yes");
    cluster.kill(2);
    fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is removed");
    cluster.start(2);
    assert_eq!(cluster.process(2).wait().code(), Some(1));
    let log = cluster.process(2).log();
    assert!(log.contains(" had another data directory before\n"), "{log}");
    assert!(log.contains("  hint: if its data is lost, move the directory away"), "{log}");
    cluster.mark_exited(2);
    assert_eq!(cluster.get_quorum(1, "/kept").at("/node/value"), "yes");
}
