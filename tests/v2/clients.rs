//! Tests common v2 clients: `etcdctl` and python-etcd.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::cluster::{Cluster, clean_command};
use crate::support::etcd;
use crate::support::process::Process;
use crate::support::require;
use crate::support::wait::{wait_for, wait_until};

/// The commands for etcdctl, in this order.
const SESSION: &[&str] = &[
    "set /a/b one",
    "get /a/b",
    "-o extended get /a/b",
    "-o json get /a/b",
    "mk /m 1",
    "mk /m 2",
    "mk --in-order /queue job",
    "mkdir /d",
    "mkdir /d",
    "setdir /d2 --ttl 600",
    "updatedir /d2 --ttl 500",
    "ls --sort",
    "ls --sort -r -p /",
    "ls /nothing",
    "update /a/b two",
    "update /nothing x",
    "set /a/b three --swap-with-value two",
    "set /a/b four --swap-with-value zzz",
    "set /a/b four --swap-with-index 1",
    "rm /a/b --with-value nope",
    "rm /a",
    "rmdir /a",
    "rmdir /d",
    "watch --after-index 4 /m",
    "watch --after-index 3 --recursive /",
    "rm -r /a",
    "rm --dir /d2",
    "get /a/b",
    "set /ttl 1 --ttl 300",
    "member list",
    "cluster-health",
    "role add reader",
    "role add reader",
    "role grant reader --path /open* --read",
    "role grant reader --path /both* --readwrite",
    "role get reader",
    "role revoke reader --path /both* --write",
    "role get reader",
    "role list",
    "auth enable",
    "user add root:pw",
    "user add bob:pw",
    "user add bob:pw",
    "user grant bob --roles reader",
    "user get bob",
    "user list",
    "set /open/x 1",
    "auth enable",
    "--username root:pw role remove guest",
    "get /open/x",
    "--username bob:pw get /open/x",
    "--username bob:pw set /open/x 2",
    "--username bob:bad get /open/x",
    "--username bob:pw user list",
    "user list",
    "--username root:pw user get bob",
    "--username root:pw user revoke bob --roles reader",
    "--username bob:pw get /open/x",
    "--username root:pw user remove root",
    "--username root:pw auth disable",
    "user remove bob",
    "role remove reader",
    "role remove root",
    "member add more not-a-url",
    "member remove 1",
    "member update 1 http://127.0.0.1:1",
];

fn etcdctl(program: &Path, cluster: &Cluster) -> Command {
    // Without a timeout, etcdctl would wait forever for a missing event.
    let mut command = clean_command("timeout");
    command.arg("30").arg(program);
    command.env("ETCDCTL_API", "2").args(["--endpoints", &cluster.url(0, "")]);
    // A busy machine may exceed the default timeouts.
    command.args(["--timeout", "20s", "--total-timeout", "25s"]);
    command
}

/// The output and exit status of a command, without the values that only this server has.
fn outcome(program: &Path, cluster: &Cluster, line: &str) -> String {
    let mut command = etcdctl(program, cluster);
    let output =
        command.args(line.split(' ')).stdin(Stdio::null()).output().expect("the command runs");
    let outputs =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let members = cluster.get(0, "/v2/members");
    let id = members.at("/members/0/id").as_str().expect("an ID").to_owned();
    let masked = outputs.map(|text| {
        let text =
            text.replace(&cluster.url(0, ""), "CLIENT").replace(&cluster.peer_url(0), "PEER");
        text.replace(&id, "ID")
    });
    format!("{line}: {:?} {masked:?}", output.status.code())
}

fn await_version(cluster: &mut Cluster) {
    cluster.await_ready();
    wait_until("the version of the cluster is decided", || {
        let response = cluster.get(0, "/version");
        !response.body.contains("not_decided")
    });
}

#[test]
#[ignore = "needs etcd 3.4"]
fn etcdctl_v2_output_matches_etcd() {
    let server = etcd::server();
    let program = etcd::client();
    let mut theirs = Cluster::new(1);
    let mut command = theirs.command_for(&server, 0);
    command.args(["-enable-v2", "-initial-cluster", &theirs.initial_cluster()]);
    theirs.start_with(0, command);
    let mut ours = Cluster::new(1);
    ours.start_all();
    await_version(&mut theirs);
    await_version(&mut ours);
    for line in SESSION {
        assert_eq!(outcome(&program, &ours, line), outcome(&program, &theirs, line));
    }
}

/// `exec-watch` runs a program for every event.
#[test]
#[ignore = "needs etcd 3.4"]
fn etcdctl_exec_watch_runs_a_command_for_each_event() {
    let program = etcd::client();
    let cluster = Cluster::started(3);
    let first = cluster.put(0, "/watched/a", "1").index();
    cluster.put(1, "/watched/b", "2");
    wait_until("member 0 has both keys", || cluster.get_local(0, "/watched/b").status == 200);
    let mut command = etcdctl(&program, &cluster);
    let script = "echo $ETCD_WATCH_ACTION $ETCD_WATCH_KEY $ETCD_WATCH_VALUE";
    command.args(["exec-watch", "--recursive", "--after-index", &(first - 1).to_string()]);
    // The key is the last argument, whatever the help says.
    command.args(["sh", "-c", script, "/watched"]);
    let log = cluster.dir().join("exec-watch");
    let mut watcher = Process::start(command, &log);
    let has_line = |watcher: &Process, line: &str| watcher.log().lines().any(|other| other == line);
    wait_until("past events are delivered", || {
        assert!(watcher.is_running(), "{}", watcher.log());
        has_line(&watcher, "set /watched/a 1") && has_line(&watcher, "set /watched/b 2")
    });
    // New events are seen sooner or later: etcdctl starts a new watch after each event.
    wait_for("new events are delivered", || {
        cluster.put(2, "/watched/c", "3");
        has_line(&watcher, "set /watched/c 3").then_some(())
    });
}

#[test]
#[ignore = "needs python3-etcd"]
fn python_etcd_client_works() {
    const PYTHON: &str = "/usr/bin/python3";
    require::installed("python3-etcd", Command::new(PYTHON).args(["-c", "import etcd"]));
    let mut cluster = Cluster::new(1);
    cluster.start_all();
    await_version(&mut cluster);
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/data/python_etcd.py");
    let url = cluster.url(0, "");
    let (host, port) =
        url.trim_start_matches("http://").split_once(':').expect("a host and a port");
    let output =
        Command::new(PYTHON).args([script, host, port]).output().expect("the command runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "all of it holds\n");
}
