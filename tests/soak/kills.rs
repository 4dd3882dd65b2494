//! Soak test that kills members repeatedly while clients write, and checks that no write is lost.
//!
//! `QUORATE_SOAK_KILLS` sets the number of single kills. All members are killed at once a tenth as
//! often. `QUORATE_SOAK_SEED` reproduces a run. `QUORATE_SOAK_ETCD` sets how many of the five
//! members run real etcd: 3.4, or 2.3 with `QUORATE_SOAK_OLD=1`. With `QUORATE_SOAK_SECONDS`, the
//! kills continue for that long.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::support::cluster::Cluster;
use crate::support::etcd;
use crate::support::rng::{SplitMix64, env_number};
use crate::support::v3_writer::{EARLY_CHECKPOINT, V3Writer};
use crate::support::writer::{ACKED_DIR, BackgroundWriter};

const DEFAULT_KILLS: u64 = 20;
const SIZE: usize = 5;
const MINORITY: usize = (SIZE - 1) / 2;

#[test]
#[ignore = "slow"]
fn acknowledged_writes_survive_repeated_kills() {
    let kills = env_number("QUORATE_SOAK_KILLS").unwrap_or(DEFAULT_KILLS);
    let mut rng = SplitMix64::from_env("QUORATE_SOAK_SEED");
    let etcd_count = env_number("QUORATE_SOAK_ETCD").unwrap_or(0);
    let mut cluster = start_cluster(etcd_count);
    // Among etcd 3.4 or 2.3, a member serves only the v2 API.
    let v3_writer = (etcd_count == 0).then(|| V3Writer::start(&cluster, "soak"));
    let writer = BackgroundWriter::start(&cluster.client_urls());
    let deadline = env_number("QUORATE_SOAK_SECONDS")
        .map(|seconds| Instant::now() + Duration::from_secs(seconds));
    for kill in 1.. {
        if deadline.map_or(kill > kills, |deadline| Instant::now() > deadline) {
            break;
        }
        kill_one(&mut cluster, &mut rng);
        if kill % 10 == 0 {
            kill_all(&mut cluster, &mut rng);
        }
    }
    cluster.start_and_await_all();
    let acknowledged = writer.stop();
    if let Some(v3_writer) = v3_writer {
        v3_writer.stop().assert_stored(&cluster);
    }
    println!("{} writes were acknowledged", acknowledged.len());
    assert!(acknowledged.len() as u64 > kills, "the writer hardly wrote: {}", acknowledged.len());
    acknowledged.assert_stored(&cluster.await_converged(ACKED_DIR));
}

/// Five members. `etcd_count` of them run etcd.
fn start_cluster(etcd_count: u64) -> Cluster {
    let etcd_members: Vec<usize> =
        (0..SIZE).take(usize::try_from(etcd_count).unwrap_or(SIZE)).collect();
    let mut cluster = Cluster::new(SIZE).with_flags(EARLY_CHECKPOINT);
    if !etcd_members.is_empty() {
        let old = env_number("QUORATE_SOAK_OLD").is_some_and(|old| old > 0);
        let etcd = if old { etcd::server_2_3() } else { etcd::server() };
        cluster = cluster.with_etcd(&etcd, &etcd_members);
    }
    cluster.start_and_await_all();
    cluster
}

/// Kills a member. First restarts enough stopped members that a majority remains.
fn kill_one(cluster: &mut Cluster, rng: &mut SplitMix64) {
    let down: Vec<usize> = (0..SIZE).filter(|member| !cluster.is_running(*member)).collect();
    let keep_down = rng.below(MINORITY);
    for member in down.iter().take(down.len().saturating_sub(keep_down)) {
        cluster.start(*member);
        if rng.below(2) == 0 {
            cluster.await_member(*member);
        }
    }
    let running = cluster.running();
    assert!(SIZE - running.len() < MINORITY, "a majority stays");
    cluster.kill(running[rng.below(running.len())]);
    await_ready_or_sleep(cluster, rng);
}

/// Waits until the running members have a leader again, or only for a short time.
fn await_ready_or_sleep(cluster: &mut Cluster, rng: &mut SplitMix64) {
    if rng.below(2) == 0 {
        cluster.await_ready();
    } else {
        random_sleep(rng, 500);
    }
}

fn random_sleep(rng: &mut SplitMix64, max_ms: usize) {
    sleep(Duration::from_millis(rng.below(max_ms) as u64));
}

/// Kills all running members, and starts all again. The next kill may hit them while they start.
fn kill_all(cluster: &mut Cluster, rng: &mut SplitMix64) {
    cluster.kill_all();
    let first = rng.below(SIZE);
    for offset in 0..SIZE {
        cluster.start((first + offset) % SIZE);
        random_sleep(rng, 30);
    }
    await_ready_or_sleep(cluster, rng);
}
