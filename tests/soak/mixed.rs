//! Tests that members of etcd and Quorate stay equal under random v3 requests, kills, partitions
//! and membership changes, and that no member of etcd exits or raises an alarm.
//!
//! `QUORATE_MIXED_SECONDS` makes the test a soak, and `QUORATE_MIXED_SEED` sets its seed. The seed
//! determines the requests and the faults, but not their timing. A failed run keeps its directory,
//! and prints the first revision at which members differ, with the requests of that moment.

use std::thread::sleep;
use std::time::{Duration, Instant};

use proptest::strategy::{Strategy as _, ValueTree as _};
use serde_json::json;

use crate::support::background::{Background, StopSignal};
use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::history::{History, RequestLog};
use crate::support::lease_probe::LeaseProbes;
use crate::support::mixed::{FREQUENT_SNAPSHOTS, Kind, MixedCluster};
use crate::support::partition::Partition;
use crate::support::rng::{SplitMix64, env_number};
use crate::support::v3_client::{V3Client, number};
use crate::v3::differential::release::Release;
use crate::v3::differential::requests::{USERS, V3Request, b64, sequences};
use crate::v3::differential::runner;

const CLIENTS: u64 = 6;
const REQUEST_INTERVAL: Duration = Duration::from_millis(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the clients run before and after a fault. A fault lasts up to twice as long.
const PHASE: Duration = Duration::from_secs(2);

/// All corruption checks of etcd, which also ask the members of Quorate.
const CORRUPTION_CHECKS: [&str; 4] = [
    "--experimental-initial-corrupt-check=true",
    "--experimental-corrupt-check-time=3s",
    "--experimental-compact-hash-check-enabled=true",
    "--experimental-compact-hash-check-time=2s",
];

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Partition,
    /// A member of the kind that has two is replaced by one of the other kind.
    Replace,
}

/// With two kinds of leader, six rounds have all combinations.
const FAULTS: [Fault; 3] = [Fault::Kill, Fault::Partition, Fault::Replace];

#[test]
#[ignore = "needs etcd 3.5"]
fn random_requests_and_faults_leave_etcd_3_5_and_quorate_equal() {
    soak(5);
}

#[test]
#[ignore = "needs etcd 3.6"]
fn random_requests_and_faults_leave_etcd_3_6_and_quorate_equal() {
    soak(6);
}

#[test]
#[ignore = "needs etcd 3.7"]
fn random_requests_and_faults_leave_etcd_3_7_and_quorate_equal() {
    soak(7);
}

fn soak(minor: u16) {
    let release = Release::find(minor);
    let duration = Duration::from_secs(env_number("QUORATE_MIXED_SECONDS").unwrap_or(0));
    let mut rng = SplitMix64::from_env("QUORATE_MIXED_SEED");
    let mut cluster =
        Cluster::new(4).relayed().with_flags(&FREQUENT_SNAPSHOTS).with_flags(&CORRUPTION_CHECKS);
    cluster.keep_dir(true);
    println!("the members' directories and logs are in {}", cluster.dir().display());
    let partition = Partition::open(&cluster);
    let mut mixed = MixedCluster::start_on(cluster, &release.binary);
    for user in USERS {
        mixed.call(0, "auth/user/add", &json!({"name": user, "password": user}));
    }
    // Without any key, etcd's periodic check raises false alarms even among its own members.
    mixed.call(0, "kv/put", &json!({"key": b64(b"0kept")}));
    // So it does after a compaction to revision 0, which only a first compaction can be.
    mixed.call(0, "kv/compaction", &json!({"revision": 1}));
    mixed.take_over(2);
    mixed.await_all();
    let client = V3Client::new(Client::with_timeout(REQUEST_TIMEOUT), "root");
    let leases = LeaseProbes::start(&client, &mixed.cluster.client_urls());
    let mut history = History::start(&client, &mixed.cluster.client_urls());

    let start = Instant::now();
    let (mut round, mut sent, mut succeeded) = (0, 0, 0);
    while round < 2 * FAULTS.len() || start.elapsed() < duration {
        let (kind, fault) = ([Kind::Etcd, Kind::Quorate][round % 2], FAULTS[round % FAULTS.len()]);
        history.begin_round();
        let leader = mixed.slots_of(kind)[0];
        mixed.move_leader(leader);
        set_auth(&mut mixed, rng.below(2) == 0);
        let clients: Vec<_> = (0..CLIENTS)
            .map(|_| RandomClient::new(&mixed, &release, rng.below(usize::MAX) as u64))
            .map(|client| (client, history.request_log()))
            .map(|(client, log)| Background::start(move |stop| client.run(&log, stop)))
            .collect();
        sleep(PHASE);
        let victim = if rng.below(2) == 0 { leader } else { mixed.slots()[rng.below(3)] };
        println!("round {round}: {kind:?} {leader} leads; {fault:?} {victim}");
        inject(&mut mixed, &partition, fault, victim, &mut rng);
        mixed.await_all();
        sleep(PHASE);
        for (all, good) in clients.into_iter().map(Background::stop) {
            (sent, succeeded) = (sent + all, succeeded + good);
        }
        mixed.assert_equal();
        round += 1;
    }
    let expired = leases.stop();
    println!("{round} rounds; {succeeded} of {sent} requests succeeded; {expired} leases expired");
    assert!(succeeded > 0 && expired > 0, "the clients have achieved nothing");
    mixed.cluster.keep_dir(false);
}

fn inject(
    mixed: &mut MixedCluster,
    partition: &Partition,
    fault: Fault,
    victim: usize,
    rng: &mut SplitMix64,
) {
    let duration = PHASE.mul_f64(rng.below(100) as f64 / 50.0);
    match fault {
        Fault::Kill => {
            mixed.cluster.kill(victim);
            sleep(duration);
            mixed.restart(victim);
        }
        Fault::Partition => {
            partition.isolate(victim, number(&mixed.id(victim)));
            sleep(PHASE + duration);
            partition.heal();
        }
        Fault::Replace => match mixed.slots_of(Kind::Etcd)[..] {
            [etcd, _] if rng.below(2) == 0 => {
                mixed.cluster.kill(etcd);
                mixed.take_over(etcd);
            }
            [etcd, _] => {
                mixed.add(Kind::Quorate);
                mixed.remove(etcd);
            }
            _ => {
                mixed.add(Kind::Etcd);
                mixed.remove(mixed.slots_of(Kind::Quorate)[rng.below(2)]);
            }
        },
    }
}

/// Gives the users some rights again, and turns auth on or off. Random requests change both.
fn set_auth(mixed: &mut MixedCluster, is_enabled: bool) {
    let via = mixed.slots()[0];
    mixed.call(via, "auth/user/grant", &json!({"user": "root", "role": "root"}));
    for (user, role, key, end) in [("u1", "r1", "a", "b"), ("u2", "r2", "ab", "\0")] {
        let [key, end] = [key, end].map(|text| b64(text.as_bytes()));
        let perm = json!({"permType": "READWRITE", "key": key, "range_end": end});
        // The role may exist, or be deleted again by a late request.
        drop(mixed.try_call(via, "auth/role/add", &json!({"name": role})));
        drop(mixed.try_call(via, "auth/role/grant", &json!({"name": role, "perm": perm})));
        drop(mixed.try_call(via, "auth/user/grant", &json!({"user": user, "role": role})));
    }
    mixed.call(via, if is_enabled { "auth/enable" } else { "auth/disable" }, &json!({}));
}

/// Sends the requests of the differential test to random members.
struct RandomClient {
    release: Release,
    seed: u64,
    /// The client URL of each member, and its kind when the round began.
    members: Vec<(String, Kind)>,
}

impl RandomClient {
    fn new(mixed: &MixedCluster, release: &Release, seed: u64) -> Self {
        let members = mixed.slots().into_iter().map(|slot| (mixed.url(slot), mixed.kind(slot)));
        Self { release: release.clone(), seed, members: members.collect() }
    }

    /// Returns how many requests were sent, and how many of them succeeded.
    fn run(&self, log: &RequestLog, stop: &StopSignal) -> (u64, u64) {
        let clients = USERS.map(|user| V3Client::new(Client::with_timeout(REQUEST_TIMEOUT), user));
        let (mut runner, mut rng) = (runner(self.seed), SplitMix64(self.seed));
        let sequences = sequences(20, &self.release);
        let (mut revision, mut sent, mut succeeded) = (0, 0, 0);
        loop {
            let sequence = sequences.new_tree(&mut runner).expect("no filter").current();
            for request in sequence.requests {
                let (url, kind) = &self.members[rng.below(self.members.len())];
                let is_stream_or_peer_route = ["watch", "hash"].contains(&request.path);
                if is_stream_or_peer_route || *kind == Kind::Etcd && self.splits_etcd(&request) {
                    continue;
                }
                if !stop.pause(REQUEST_INTERVAL) {
                    return (sent, succeeded);
                }
                let user = USERS.iter().position(|it| *it == request.user).unwrap_or(0);
                let (path, body) = (request.path, request.body_at(revision));
                let text = format!("{} to {kind:?} at {url}: {path} {body}", USERS[user]);
                sent += 1;
                if let Ok(response) = log.record(text, || clients[user].call(url, path, &body)) {
                    succeeded += 1;
                    revision = revision.max(number(&response["header"]["revision"]) as i64);
                }
            }
        }
    }

    /// Whether etcd's members would crash or differ among themselves if one of them proposed the
    /// request. Only the proposing member checks the reads of a transaction, and older releases
    /// check fewer permissions. Members of Quorate get these requests, and must make them safe.
    fn splits_etcd(&self, request: &V3Request) -> bool {
        let has = |text| request.body.contains(text);
        let is_limited = ["u1", "u2"].contains(&request.user);
        let has_unsafe_read = has("request_range") && (is_limited || has("\"revision\""));
        // Locks and elections are transactions too, and put keys with a lease.
        let is_txn = ["kv/txn", "lock/", "election/"].iter().any(|it| request.path.starts_with(it));
        // Even `root` is refused after a change of roles, or before its login.
        let is_nested_unchecked = has("request_txn") && !self.release.authorizes_all_requests();
        let is_put_unchecked = is_limited
            && (has("\"lease\"") || has("prev_kv"))
            && !self.release.authorizes_puts_in_transactions();
        // etcd loses a key that was deleted and put in the revision to which it compacts.
        let may_write_twice = has("request_put") && has("\"range_end\":\"AA==\"");
        is_txn && (has_unsafe_read || is_nested_unchecked || is_put_unchecked || may_write_twice)
    }
}
