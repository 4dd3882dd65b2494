//! Tests `-auto-join`, and the return of a member that was removed and added again.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::json;

use crate::security::v3_users::enable_auth;
use crate::support::backup::{backup_command, restore_command};
use crate::support::binary;
use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command, copy_dir, dir_contents};
use crate::support::dns::MockDnsServer;
use crate::support::membership::{add, id_of, join, list_members, remove};
use crate::support::refusal::{run, run_explain};
use crate::support::undo;
use crate::support::wait::{wait_for, wait_until};

/// Starts three founders with one key. A fourth member is left to the test.
fn form(cluster: Cluster) -> Cluster {
    let mut cluster = cluster.with_initial(&[0, 1, 2]).with_flags(&["-auto-join"]);
    (0..3).for_each(|member| cluster.start(member));
    cluster.await_ready();
    cluster.put(0, "/key", "kept");
    cluster
}

fn command(cluster: &Cluster, member: usize, flags: &[&str]) -> Command {
    let mut command = cluster.command(member);
    command.args(["-initial-cluster", &cluster.initial_cluster()]).args(flags);
    command
}

fn wipe(cluster: &mut Cluster, member: usize) {
    cluster.kill(member);
    fs::remove_dir_all(cluster.data_dir(member)).expect("the directory is removed");
}

fn await_voter(cluster: &mut Cluster, member: usize) {
    cluster.await_member(member);
    wait_until("the member votes", || {
        cluster.metric(member, "etcd_server_is_learner") == Some(0.0)
    });
    assert_eq!(cluster.get_quorum(member, "/key").at("/node/value"), "kept");
}

fn back_up(cluster: &Cluster) -> PathBuf {
    let backup = cluster.dir().join("backup");
    let mut command = backup_command(&binary(), &cluster.url(0, ""), &backup);
    assert!(command.output().expect("the command runs").status.success());
    backup
}

fn await_removal(cluster: &mut Cluster, member: usize) {
    assert!(cluster.process(member).wait().success());
    assert_eq!(cluster.process(member).log().matches("permanently removed").count(), 1);
    cluster.mark_exited(member);
}

fn member_command(cluster: &Cluster, args: &[&str]) -> Output {
    let mut command = clean_command(binary());
    command.args(["ctl", "-3", "--command-timeout=60s", "--endpoints", &cluster.url(0, "")]);
    command.arg("member").args(args).output().expect("the client runs")
}

#[test]
fn one_command_line_forms_grows_and_heals() {
    let mut cluster = form(Cluster::new(4));
    wait_until("explain predicts the join", || {
        run_explain(&command(&cluster, 3, &[])).is_some_and(|it| it["decision"] == "join")
    });
    assert_eq!(list_members(&cluster, 0).len(), 3);
    cluster.start(3);
    await_voter(&mut cluster, 3);

    let old = id_of(&cluster, 0, 0);
    wipe(&mut cluster, 0);
    cluster.start(0);
    await_voter(&mut cluster, 0);
    assert_ne!(id_of(&cluster, 0, 0), old);
    assert_eq!(list_members(&cluster, 0).len(), 4);
}

#[test]
#[ignore = "slow"]
fn damaged_member_is_replaced_and_keeps_one_copy() {
    let mut cluster = form(Cluster::new(4));
    let wal_dir = cluster.dir().join("wal");
    let flag = format!("-wal-dir={}", wal_dir.display());
    cluster.start_with(3, command(&cluster, 3, &[&flag]));
    await_voter(&mut cluster, 3);
    for garbage in ["first", "second"] {
        cluster.kill(3);
        // The roster alone could restore the identity.
        for name in ["identity", "roster"] {
            fs::write(cluster.member_file(3, name), garbage).unwrap();
        }
        let explanation = run_explain(&command(&cluster, 3, &[&flag])).unwrap();
        assert!(explanation["reason"].to_string().contains("aside"), "{explanation}");
        cluster.start_with(3, command(&cluster, 3, &[&flag]));
        await_voter(&mut cluster, 3);
        let copy = cluster.data_dir(3).join("set-aside/identity");
        assert_eq!(fs::read_to_string(copy).unwrap(), garbage);
        let files = wal_dir.read_dir().unwrap().map(|file| file.unwrap().path());
        assert_eq!(
            files.filter(|it| it.extension().is_some_and(|it| it == "set-aside")).count(),
            1
        );
    }
    cluster.kill(3);
    cluster.start_with(3, command(&cluster, 3, &[&flag]));
    await_voter(&mut cluster, 3);
    assert!(!cluster.process(3).log().contains("set-aside"));
}

#[test]
#[ignore = "slow"]
fn member_that_is_removed_by_name_stays_out_until_it_is_added() {
    let mut cluster = form(Cluster::new(4));
    wait_until("the member is removed", || {
        member_command(&cluster, &["remove", "infra2"]);
        list_members(&cluster, 0).len() == 2
    });
    await_removal(&mut cluster, 2);
    cluster.start(2);
    await_removal(&mut cluster, 2);
    assert!(dir_contents(&cluster.data_dir(2).join("set-aside")).is_empty());

    let [a, b, c, stranger] = [0, 1, 2, 3].map(|member| cluster.peer_url(member));
    assert!(!member_command(&cluster, &["sync", &stranger]).status.success());
    assert!(!member_command(&cluster, &["sync", &a, "infra1"]).status.success());
    assert!(!member_command(&cluster, &["sync", &a, &stranger]).status.success());
    assert_eq!(list_members(&cluster, 0).len(), 2);
    wait_until("it is added", || member_command(&cluster, &["sync", &a, &b, &c]).status.success());
    cluster.start(2);
    await_voter(&mut cluster, 2);
}

#[test]
#[ignore = "slow"]
fn removed_member_keeps_its_files_and_exits_if_its_peers_list_its_id() {
    let mut cluster = form(Cluster::new(3));
    let id = id_of(&cluster, 0, 2);
    wait_until("the member knows its peers", || cluster.member_file(2, "roster").exists());
    cluster.kill_all();
    let copies = [0, 1].map(|it| (cluster.data_dir(it), cluster.dir().join(format!("copy{it}"))));
    copies.iter().for_each(|(dir, copy)| copy_dir(dir, copy));
    cluster.start_and_await_all();
    wait_until("the member is removed", || {
        member_command(&cluster, &["remove", "infra2"]);
        list_members(&cluster, 0).len() == 2
    });
    await_removal(&mut cluster, 2);
    cluster.kill_all();
    for (dir, copy) in copies {
        fs::remove_dir_all(&dir).unwrap();
        fs::rename(copy, dir).unwrap();
    }
    cluster.start_all();
    assert_eq!(cluster.process(2).wait().code(), Some(1));
    let log = cluster.process(2).log();
    assert!(log.contains(&format!("member {id} was told that it is removed")), "{log}");
    cluster.mark_exited(2);
    assert!(dir_contents(&cluster.data_dir(2).join("set-aside")).is_empty());
}

#[test]
#[ignore = "slow"]
fn member_that_was_added_again_returns_with_state_existing() {
    let mut cluster = Cluster::started(3);
    cluster.put(0, "/key", "kept");
    cluster.terminate(2);
    remove(&cluster, 0, &id_of(&cluster, 0, 2));
    join(&mut cluster, 2, &[0, 1, 2]);
    await_removal(&mut cluster, 2);
    let id = add(&cluster, 0, 2);
    join(&mut cluster, 2, &[0, 1, 2]);
    await_voter(&mut cluster, 2);
    assert_eq!(id_of(&cluster, 2, 2), id);
    assert!(cluster.data_dir(2).join("set-aside/identity").exists());
}

#[test]
#[ignore = "slow"]
fn empty_majority_waits_and_names_the_remedy() {
    let mut cluster = form(Cluster::new(3));
    [1, 2].into_iter().for_each(|member| wipe(&mut cluster, member));
    cluster.start_all();
    cluster.await_log(1, "-force-new-cluster");
    cluster.kill(0);
    cluster.start_with(0, command(&cluster, 0, &["-force-new-cluster"]));
    (0..3).for_each(|member| await_voter(&mut cluster, member));
}

#[test]
#[ignore = "slow"]
fn empty_founders_join_a_forced_member_that_is_no_founder() {
    let mut cluster = form(Cluster::new(4).with_flags(&["-initial-cluster-token=own"]));
    cluster.start(3);
    await_voter(&mut cluster, 3);
    (0..3).for_each(|member| wipe(&mut cluster, member));
    cluster.kill(3);
    cluster.start_with(3, command(&cluster, 3, &["-force-new-cluster"]));
    cluster.await_member(3);
    // The flag is removed before the founders return.
    cluster.terminate(3);
    cluster.start(3);
    cluster.await_log(3, "no initial member is left");
    // The other founders may still have the real data.
    cluster.start(0);
    cluster.await_log(0, "they join it by themselves only once");
    (1..3).for_each(|member| cluster.start(member));
    (0..3).for_each(|member| await_voter(&mut cluster, member));
}

#[test]
#[ignore = "slow"]
fn empty_founders_wait_for_the_operator_beside_a_restored_member() {
    let mut cluster = form(Cluster::new(4).with_flags(&["-initial-cluster-token=own"]));
    let backup = back_up(&cluster);
    (0..3).for_each(|member| wipe(&mut cluster, member));
    let mut restore = restore_command(&cluster, 3, &backup);
    restore.args(["-initial-cluster", &cluster.peer_list(&[3])]);
    assert!(restore.output().unwrap().status.success());
    cluster.start(3);
    cluster.await_member(3);
    (0..2).for_each(|member| cluster.start(member));
    cluster.await_log(0, "it was restored");
    cluster.await_log(1, "it was restored");
    // The last founder is never dialled, so the others must stop it.
    cluster.kill(3);
    cluster.await_log(0, "Connection refused");
    cluster.start(2);
    cluster.await_log(2, "contacted it without being on the list");
    cluster.start(3);
    cluster.await_member(3);
    cluster.kill(0);
    let mut join = clean_command(binary());
    join.args(["join", "-endpoints", &cluster.url(3, "")]).args(cluster.command(0).get_args());
    cluster.start_with(0, join);
    (0..3).for_each(|member| await_voter(&mut cluster, member));
}

#[test]
#[ignore = "slow"]
fn empty_founders_join_a_forced_member_without_a_srv_record() {
    let (dns, mut cluster) = (MockDnsServer::start(), Cluster::new(3));
    let port = |member| cluster.peer_url(member).rsplit(':').next().unwrap().parse().unwrap();
    let records = [0, 1].map(|member| ("infra.example.test", port(member)));
    dns.set_srv("_etcd-server._tcp.example.test", &records);
    dns.set_host("infra.example.test", &[cluster.host()]);
    let flags = [
        "-auto-join",
        "-initial-cluster-token=own",
        "-discovery-srv=example.test",
        "-discovery-srv-resolver",
        &dns.address(),
    ];
    (0..3).for_each(|member| cluster.start_with_args(member, &flags));
    cluster.await_member(0);
    cluster.put(0, "/key", "kept");
    await_voter(&mut cluster, 2);
    (0..2).for_each(|member| wipe(&mut cluster, member));
    cluster.kill(2);
    cluster.start_with_args(2, &[&flags[..], &["-force-new-cluster"]].concat());
    cluster.await_member(2);
    (0..2).for_each(|member| cluster.start_with_args(member, &flags));
    (0..2).for_each(|member| await_voter(&mut cluster, member));
}

#[test]
#[ignore = "slow"]
fn sole_founder_remembers_a_caller_with_data_that_restarts_without_the_flag() {
    let flags = ["-auto-join", "-initial-cluster-token=own"];
    let mut cluster = Cluster::new(2).with_initial(&[0]).with_flags(&flags);
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/key", "kept");
    let backup = back_up(&cluster);
    wipe(&mut cluster, 0);
    assert!(restore_command(&cluster, 0, &backup).output().unwrap().status.success());
    (0..2).for_each(|member| cluster.start(member));
    await_voter(&mut cluster, 1);
    wipe(&mut cluster, 0);
    cluster.start(0);
    cluster.await_log(0, "waiting to join");
    cluster.kill(1);
    cluster.start_with(1, command(&cluster, 1, &["-force-new-cluster", "-auto-join=false"]));
    cluster.await_log(0, "it runs without -auto-join");
    // The reports are five seconds apart, so its listen time is over after two more.
    cluster.kill(1);
    cluster.await_log(0, "Connection refused");
    cluster.start(1);
    await_voter(&mut cluster, 0);
}

#[test]
#[ignore = "slow"]
fn founders_form_although_a_cluster_with_another_token_dials_one() {
    let mut cluster = form(Cluster::new(4));
    wipe(&mut cluster, 0);
    let list = cluster.peer_list(&[0, 3]);
    for member in [0, 3] {
        cluster.start_with_args(member, &["-initial-cluster", &list, "-initial-cluster-token=new"]);
    }
    cluster.await_member(0);
    assert_eq!(list_members(&cluster, 0).len(), 2);
}

#[test]
#[ignore = "slow"]
fn founders_wait_for_a_caller_that_states_no_token() {
    let mut cluster = Cluster::new(4).with_initial(&[0, 1, 2]);
    (0..3).for_each(|member| cluster.start(member));
    cluster.await_ready();
    wipe(&mut cluster, 0);
    let list = cluster.peer_list(&[0, 3]);
    let flags = ["-auto-join", "-initial-cluster", &list, "-initial-cluster-token=new"];
    [0, 3].into_iter().for_each(|member| cluster.start_with_args(member, &flags));
    cluster.await_log(0, "has contacted this member, so no new cluster forms");
}

#[test]
fn last_founder_tells_the_others_that_it_still_listens() {
    let flags = ["-auto-join", "-election-timeout=50000"];
    let mut cluster = Cluster::new(2).with_flags(&flags);
    cluster.start(1);
    let (url, client) = (cluster.peer_url(1) + "/members", Client::new());
    let response =
        wait_for("it lists the founders", || client.get(&url).ok().filter(|it| it.status == 200));
    assert_eq!(response.header("x-quorate-listening"), Some("true"));
}

#[test]
#[ignore = "slow"]
fn seed_restores_nothing_beside_a_cluster_that_has_removed_its_founder() {
    let mut cluster = Cluster::new(2).with_initial(&[0]).with_flags(&["-auto-join"]);
    cluster.start(0);
    cluster.await_ready();
    let backup = back_up(&cluster);
    cluster.put(0, "/key", "kept");
    cluster.start(1);
    await_voter(&mut cluster, 1);
    remove(&cluster, 1, &id_of(&cluster, 1, 0));
    await_removal(&mut cluster, 0);
    fs::remove_dir_all(cluster.data_dir(0)).expect("the directory is removed");
    let seed = restore_command(&cluster, 0, &backup).arg("-seed").output().unwrap();
    assert!(
        String::from_utf8_lossy(&seed.stdout).contains("waits for its initial members"),
        "{seed:?}"
    );
    // With the default token, another deployment may have got the address.
    cluster.start(0);
    cluster.await_log(0, "these addresses may have been reused");
    assert_eq!(list_members(&cluster, 1).len(), 1);
    cluster.kill(0);
    let mut join = clean_command(binary());
    join.args(["join", "-endpoints", &cluster.url(1, "")]).args(cluster.command(0).get_args());
    cluster.start_with(0, join);
    await_voter(&mut cluster, 0);
}

#[test]
#[ignore = "slow"]
fn wrong_token_name_or_certificate_neither_joins_nor_replaces() {
    let ca = TestCa::new("cluster");
    let mut cluster = form(Cluster::new(4).with_tls_by(&ca, "infra"));
    ca.issue(&["elsewhere.test"]).write(cluster.dir(), "other");
    let [cert, key] = [("cert", "pem"), ("key", "key")].map(|(flag, ext)| {
        format!("-peer-client-{flag}-file={}/other.{ext}", cluster.dir().display())
    });
    let before = list_members(&cluster, 0);
    wipe(&mut cluster, 2);
    for (flags, cause) in [
        (&["-initial-cluster-token=other"][..], "a different -initial-cluster-token"),
        (&[&cert, &key], "not valid for the advertised URLs"),
    ] {
        for member in [2, 3] {
            cluster.start_with(member, command(&cluster, member, flags));
        }
        for member in [2, 3] {
            cluster.await_log(member, cause);
            cluster.kill(member);
        }
    }
    cluster.start_with(2, command(&cluster, 2, &["-name=other"]));
    cluster.await_log(2, "but not both");
    cluster.kill(2);
    assert_eq!(list_members(&cluster, 0), before);
    cluster.start(2);
    await_voter(&mut cluster, 2);
}

#[test]
#[ignore = "slow"]
fn running_member_needs_the_flag_and_with_auth_a_peer_certificate() {
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    cluster.start(0);
    cluster.await_ready();
    let root = json!({"name": "root", "password": "root", "user": "root", "role": "root"});
    for path in ["user/add", "role/add", "user/grant", "enable"] {
        cluster.post_v3(0, &format!("auth/{path}"), &root).ok();
    }
    cluster.start_with(1, command(&cluster, 1, &["-auto-join"]));
    cluster.await_log(1, "runs without -auto-join");
    cluster.kill(0);
    cluster.start_with(0, command(&cluster, 0, &["-auto-join"]));
    cluster.await_log(1, "needs a peer certificate");
    assert_eq!(list_members(&cluster, 0).len(), 1);
}

#[test]
#[ignore = "slow"]
fn with_auth_and_a_ca_for_both_ports_only_an_added_member_joins() {
    let ca = TestCa::new("members and clients");
    let cluster = Cluster::new(2).with_tls_by(&ca, "root").with_initial(&[0]);
    let copy = cluster.dir().join("copy.pem");
    ca.write(&copy);
    let flag = format!("-trusted-ca-file={}", copy.display());
    let mut cluster = cluster.with_flags(&["-auto-join", "-bcrypt-cost=4", &flag]);
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/key", "kept");
    enable_auth(&cluster);
    cluster.await_log(0, "callers of the peer port must now prove that they are members");
    assert!(!cluster.get(0, "/debug/vars").body.contains("set -peer-cert-allowed-cn"));
    let leases = format!("{}/leases/internal", cluster.peer_url(0));
    assert_eq!(cluster.client.post(&leases, "").expect("a reply").status, 401);
    let id = cluster.get(0, "/v2/members").header("x-etcd-cluster-id").expect("an ID").to_owned();
    let headers = [
        ("X-Etcd-Cluster-ID", id.as_str()),
        ("X-Server-From", "7"),
        ("X-Server-Version", "3.4.0"),
        ("X-PeerURLs", "https://client.test:1"),
    ];
    let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let heartbeat_of_7 = Some("\x08\x08\x10\x01\x18\x07\x20\x01");
    let client = Client::with_tls(&ca, Some(&ca.issue(&["client.test"])));
    let raft = format!("{}/raft", cluster.peer_url(0));
    let refusal = client.request("POST", &raft, &headers, heartbeat_of_7).expect("a reply");
    assert!(refusal.body.contains("for no member"), "{refusal:?}");
    cluster.start(1);
    cluster.await_log(1, "only current and initial members may join");
    assert_eq!(list_members(&cluster, 0).len(), 1);
    add(&cluster, 0, 1);
    await_voter(&mut cluster, 1);
}

#[test]
#[ignore = "slow"]
fn founder_with_the_default_token_joins_another_cluster_only_once_it_is_added() {
    let mut cluster = Cluster::new(3).with_initial(&[0]).with_flags(&["-auto-join"]);
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/key", "kept");
    cluster.start_with_args(1, &["-initial-cluster", &cluster.peer_list(&[0, 1, 2])]);
    cluster.await_log(1, "it has only 1 of the 3 listed members");
    assert_eq!(list_members(&cluster, 0).len(), 1);
    add(&cluster, 0, 1);
    await_voter(&mut cluster, 1);
}

#[test]
#[ignore = "slow"]
fn member_without_a_srv_record_joins() {
    let (dns, mut cluster) = (MockDnsServer::start(), Cluster::new(2));
    dns.set_srv("_etcd-server._tcp.example.test", &[("infra0.example.test", 2380)]);
    dns.set_host("infra0.example.test", &[cluster.host()]);
    let flags =
        ["-auto-join", "-discovery-srv=example.test", "-discovery-srv-resolver", &dns.address()];
    (0..2).for_each(|member| cluster.start_with_args(member, &flags));
    cluster.put(0, "/key", "kept");
    await_voter(&mut cluster, 1);
}

#[test]
#[ignore = "slow"]
fn cluster_grows_only_after_all_founders_have_started() {
    let mut cluster = Cluster::new(4).with_initial(&[0, 1, 2]);
    for member in [0, 1] {
        cluster.start_with(member, command(&cluster, member, &["-initial-cluster-form=majority"]));
    }
    cluster.await_ready();
    cluster.put(0, "/key", "kept");
    cluster.kill_all();
    let mut cluster = cluster.with_flags(&["-auto-join"]);
    [0, 1, 3].into_iter().for_each(|member| cluster.start(member));
    cluster.await_log(3, "has never started");
    cluster.start(2);
    await_voter(&mut cluster, 3);
}

#[test]
fn forming_by_majority_is_refused() {
    run(command(&Cluster::new(2), 0, &["-auto-join", "-initial-cluster-form=majority"])).assert_refused(
        1,
        "error verifying flags, -auto-join cannot be combined with -initial-cluster-form majority",
    );
}

#[test]
#[ignore = "slow"]
fn rollout_is_refused_only_if_it_would_cost_a_working_quorum() {
    let mut cluster = form(Cluster::new(3));
    let [a, b, c] = [0, 1, 2].map(|member| cluster.peer_url(member));
    let sync = |cluster: &Cluster, rest: String, status| {
        undo::run(cluster, &format!("member sync --rollout new {rest}"), status)
    };
    assert_eq!(sync(&cluster, format!("{a} {b} {c}"), 0), "");
    cluster.kill(0);
    undo::run(&cluster, "get k --command-timeout 60s", 0);
    assert!(
        sync(&cluster, format!("{a} {b} {c} --deployed old"), 1).contains(&format!("{a} is down"))
    );
    assert_eq!(sync(&cluster, format!("{a} {b} {c} --deployed new"), 0), "");
    assert_eq!(sync(&cluster, format!("{c} {b} {a}"), 0), "");
    cluster.kill_all();
    assert!(sync(&cluster, format!("{a} {b} {c}"), 0).contains("no quorum to protect"));
}

#[test]
#[ignore = "slow"]
fn process_with_the_name_of_a_running_peer_is_not_told_to_remove_it() {
    let mut cluster = form(Cluster::new(3));
    let own = id_of(&cluster, 0, 2);
    wipe(&mut cluster, 2);
    let mut renamed = cluster.command(2);
    let list = format!("infra0={},other={}", cluster.peer_url(2), cluster.peer_url(1));
    renamed.args(["-name=infra0", "-initial-cluster", &list]);
    cluster.start_with(2, renamed);
    cluster.await_log(2, &format!("set -name to that of member {own}"));
}
