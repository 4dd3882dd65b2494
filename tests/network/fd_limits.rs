//! Tests that clients cannot use up the file descriptors that the WAL and the peers need.

use std::io::{ErrorKind, Read as _};
use std::net::TcpStream;
use std::process::Command;

use rustix::process::{Resource, Rlimit, getrlimit, prlimit, setrlimit};

use crate::support::client::{Client, TestResponse};
use crate::support::cluster::{Cluster, with_ulimits};
use crate::support::wait::{wait_for, wait_until};

/// Snapshots need files too, and silent clients must stay connected.
const FLAGS: &[&str] = &["-snapshot-count", "50", "-header-timeout", "600000"];

/// Wraps `command` so that it runs with these limits on open files.
fn with_fd_limit(command: &Command, soft: u64, hard: u64) -> Command {
    with_ulimits(command, &[format!("-S -n {soft}"), format!("-H -n {hard}")])
}

fn started(size: usize, soft: u64, hard: u64) -> Cluster {
    let mut cluster = Cluster::new(size).with_flags(FLAGS);
    for member in 0..size {
        start(&mut cluster, member, soft, hard);
    }
    cluster.await_ready();
    cluster
}

fn start(cluster: &mut Cluster, member: usize, soft: u64, hard: u64) {
    let mut command = cluster.command(member);
    command.args(["-initial-cluster", &cluster.initial_cluster()]);
    cluster.start_with(member, with_fd_limit(&command, soft, hard));
}

/// Raises this process's limit on open files to at least `files`. Returns whether that worked.
fn raise_fd_limit(files: u64) -> bool {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let enough = |limit: Option<u64>| limit.is_none_or(|limit| limit >= files);
    enough(current)
        || enough(maximum)
            && setrlimit(Resource::Nofile, Rlimit { current: Some(files), maximum }).is_ok()
}

/// Clients that connect and send nothing.
fn idle_clients(cluster: &Cluster, member: usize, clients: usize) -> Vec<TcpStream> {
    let url = cluster.url(member, "");
    let address = url.trim_start_matches("http://");
    let connect = |_| {
        let stream = TcpStream::connect(address).expect("the member listens");
        stream.set_nonblocking(true).expect("a socket can be polled");
        stream
    };
    (0..clients).map(connect).collect()
}

/// Reads the response to a rejected client. Returns `None` if it has not been rejected.
fn read_rejection(stream: &mut TcpStream) -> Option<String> {
    let mut response = [0; 1024];
    match stream.read(&mut response) {
        Ok(length) => Some(String::from_utf8_lossy(&response[..length]).into_owned()),
        Err(error) if error.kind() == ErrorKind::WouldBlock => None,
        Err(error) => panic!("rejected without a response: {error}"),
    }
}

fn put(client: &Client, cluster: &Cluster, number: usize) -> TestResponse {
    let url = cluster.url(0, "/v2/keys/k");
    client.put(&url, &format!("value={number}")).expect("every write gets a response")
}

#[test]
#[ignore = "needs 11000 open files"]
fn member_serves_writes_with_ten_thousand_idle_clients() {
    const CLIENTS: usize = 10_000;
    let files = CLIENTS as u64 + 1000;
    assert!(raise_fd_limit(files), "this test needs more open files: ulimit -n {files}");
    let mut cluster = started(1, 1024, 4096);
    assert!(cluster.process(0).log().contains("up to 3424 simultaneous"), "the limit is logged");
    let client = Client::pooled();
    put(&client, &cluster, 0);

    let mut idle = idle_clients(&cluster, 0, CLIENTS);
    let mut rejected = 0;
    let excess = CLIENTS + 1 - 3424;
    wait_until("excess clients get a 503 with the cause", || {
        idle.retain_mut(|stream| {
            let response = read_rejection(stream);
            if let Some(response) = &response {
                let has_cause =
                    response.starts_with("HTTP/1.1 503") && response.contains("LimitNOFILE");
                assert!(has_cause, "{response:?}");
                rejected += 1;
            }
            response.is_none()
        });
        rejected >= excess
    });
    assert_eq!(rejected, excess);
    for number in 1..200 {
        assert_eq!(put(&client, &cluster, number).status, 200);
    }
    cluster.await_log(0, "saved a snapshot");
    let log = cluster.process(0).log();
    assert!(log.lines().count() < 200, "the log is not flooded:\n{log}");

    drop(idle);
    wait_until("new clients are accepted again", || {
        cluster
            .client
            .get(&cluster.url(0, "/v2/keys/k"))
            .is_ok_and(|response| response.status == 200)
    });
}

#[test]
#[ignore = "needs 11000 open files"]
fn peers_connect_when_clients_exhaust_the_connection_limit() {
    assert!(raise_fd_limit(11_000), "this test needs more open files: ulimit -n 11000");
    let mut cluster = started(3, 256, 256);
    let idle: Vec<_> = (0..3).map(|member| idle_clients(&cluster, member, 300)).collect();
    cluster.kill(2);
    start(&mut cluster, 2, 256, 256);
    cluster.await_member(2);
    for member in 0..3 {
        assert!(cluster.process(member).is_running());
    }
    drop(idle);
    cluster.await_ready();
}

/// Lowering the limit of the running process leaves it no free descriptor.
#[test]
#[ignore = "slow"]
fn member_refuses_writes_while_out_of_file_descriptors() {
    let mut cluster = started(1, 1024, 1024);
    let client = Client::pooled();
    put(&client, &cluster, 0);
    let pid = cluster.process(0).pid();
    let limit = |files| {
        let limit = Rlimit { current: Some(files), maximum: Some(1024) };
        prlimit(Some(pid), Resource::Nofile, limit).expect("the limit of a child can be set");
    };

    limit(3);
    let value = "x".repeat(1 << 20);
    let url = cluster.url(0, "/v2/keys/big");
    let refused = wait_for("a write is refused", || {
        let response =
            client.put(&url, &format!("value={value}")).expect("every write gets a response");
        (!matches!(response.status, 200 | 201)).then_some(response)
    });
    assert_eq!(refused.status, 500);
    assert!(refused.body.contains("cannot open more files"), "{refused:?}");
    assert_eq!(client.get(&cluster.url(0, "/v2/keys/k")).expect("reads continue").status, 200);
    assert!(cluster.process(0).is_running());
    assert!(cluster.process(0).log().contains("LimitNOFILE="), "the log names the remedy");

    limit(1024);
    wait_until("writes are accepted again", || {
        client.put(&url, &format!("value={value}")).is_ok_and(|response| response.status < 300)
    });
    cluster.kill(0);
    start(&mut cluster, 0, 1024, 1024);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/k").ok().at("/node/value"), "0");
}
