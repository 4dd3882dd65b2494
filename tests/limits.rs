//! A low limit of open files: clients cannot take those that the log and the peers need.

use std::io::{ErrorKind, Read as _};
use std::net::TcpStream;
use std::process::Command;

use rustix::process::{Resource, Rlimit, getrlimit, prlimit, setrlimit};

use crate::support::client::{Answer, Client};
use crate::support::cluster::{Cluster, with_ulimits};
use crate::support::left_out;
use crate::support::wait::{wait_for, wait_until};

/// Snapshots need files too, and silent clients must stay connected.
const FLAGS: &[&str] = &["-snapshot-count", "50", "-header-timeout", "600000"];

/// The same command in a process that is started with these limits of open files.
fn limited(command: &Command, soft: u64, hard: u64) -> Command {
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
    command.args(["-initial-cluster", &cluster.list()]);
    cluster.start_as(member, limited(&command, soft, hard));
}

/// Makes sure that this process may open `files` files.
fn may_open(files: u64) -> bool {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let enough = |limit: Option<u64>| limit.is_none_or(|limit| limit >= files);
    enough(current)
        || enough(maximum)
            && setrlimit(Resource::Nofile, Rlimit { current: Some(files), maximum }).is_ok()
}

/// Clients that connect and send nothing.
fn crowd(cluster: &Cluster, member: usize, clients: usize) -> Vec<TcpStream> {
    let url = cluster.url(member, "");
    let address = url.trim_start_matches("http://");
    let connect = |_| {
        let stream = TcpStream::connect(address).expect("it listens");
        stream.set_nonblocking(true).expect("a socket can be polled");
        stream
    };
    (0..clients).map(connect).collect()
}

/// The answer to a client that was turned away; `None` as long as it is not.
fn told(stream: &mut TcpStream) -> Option<String> {
    let mut answer = [0; 1024];
    match stream.read(&mut answer) {
        Ok(length) => Some(String::from_utf8_lossy(&answer[..length]).into_owned()),
        Err(error) if error.kind() == ErrorKind::WouldBlock => None,
        Err(error) => panic!("turned away without a word: {error}"),
    }
}

fn put(client: &Client, cluster: &Cluster, number: usize) -> Answer {
    let url = cluster.url(0, "/v2/keys/k");
    client.put(&url, &format!("value={number}")).expect("every write is answered")
}

#[test]
#[ignore = "slow: runs in the gate"]
fn ten_thousand_idle_clients_stop_nobody() {
    const CLIENTS: usize = 10_000;
    if !may_open(CLIENTS as u64 + 1000) {
        let name = "ten_thousand_idle_clients_stop_nobody";
        return left_out(name, "this process may not open so many files");
    }
    let mut cluster = started(1, 1024, 4096);
    assert!(cluster.process(0).log().contains("up to 3424 simultaneous"), "the log says how many");
    let client = Client::keeping_connections();
    put(&client, &cluster, 0);

    let mut idle = crowd(&cluster, 0, CLIENTS);
    let mut turned_away = 0;
    let excess = CLIENTS + 1 - 3424;
    wait_until("the excess is told why", || {
        idle.retain_mut(|stream| {
            let answer = told(stream);
            if let Some(answer) = &answer {
                let why = answer.starts_with("HTTP/1.1 503") && answer.contains("LimitNOFILE");
                assert!(why, "{answer:?}");
                turned_away += 1;
            }
            answer.is_none()
        });
        turned_away >= excess
    });
    assert_eq!(turned_away, excess);
    for number in 1..200 {
        assert_eq!(put(&client, &cluster, number).status, 200);
    }
    wait_until("snapshots are saved", || cluster.process(0).log().contains("saved a snapshot"));
    let log = cluster.process(0).log();
    assert!(log.lines().count() < 200, "the log is not flooded:\n{log}");

    drop(idle);
    wait_until("others are let in again", || {
        cluster.client.get(&cluster.url(0, "/v2/keys/k")).is_ok_and(|answer| answer.status == 200)
    });
}

#[test]
fn peers_find_a_place_where_clients_have_taken_theirs() {
    let mut cluster = started(3, 256, 256);
    let crowds: Vec<_> = (0..3).map(|member| crowd(&cluster, member, 300)).collect();
    cluster.kill(2);
    start(&mut cluster, 2, 256, 256);
    cluster.await_member(2);
    for member in 0..3 {
        assert!(cluster.process(member).runs());
    }
    drop(crowds);
    cluster.await_ready();
}

/// A lower limit for a running process leaves it no descriptor for anything new.
#[test]
#[ignore = "slow: runs in the gate"]
fn a_member_that_can_open_nothing_refuses_writes_until_it_can() {
    let mut cluster = started(1, 1024, 1024);
    let client = Client::keeping_connections();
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
        let answer = client.put(&url, &format!("value={value}")).expect("every write is answered");
        (!matches!(answer.status, 200 | 201)).then_some(answer)
    });
    assert_eq!(refused.status, 500);
    assert!(refused.body.contains("cannot open more files"), "{refused:?}");
    assert_eq!(client.get(&cluster.url(0, "/v2/keys/k")).expect("reads go on").status, 200);
    assert!(cluster.process(0).runs());
    assert!(cluster.process(0).log().contains("LimitNOFILE="), "the log says what helps");

    limit(1024);
    wait_until("writes are taken again", || {
        client.put(&url, &format!("value={value}")).is_ok_and(|answer| answer.status < 300)
    });
    cluster.kill(0);
    start(&mut cluster, 0, 1024, 1024);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/k").ok().at("/node/value"), "0");
}
