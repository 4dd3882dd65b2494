//! Tests that a revert and a continuous backup take bounded memory and space.
//!
//! `QUORATE_REVERT_KEYS` and `QUORATE_FOLLOW_MEGABYTES` set the sizes. Use them with an optimized
//! binary. With `--nocapture`, the tests print their measurements.

use std::fs;
use std::time::Instant;

use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::dataset::Dataset;
use crate::support::process::Process;
use crate::support::rng::env_number;
use crate::support::undo::{
    archive, assert_prints, await_stored, call, command, files, follow, put, put_many, revision,
    run,
};
use crate::support::v3_client::number;
use crate::support::wait::{WAIT_TIMEOUT, wait_within};

const MAX_RESIDENT_MB: u64 = 150;

/// The peak resident memory of a running process.
fn peak_mb(process: &Process) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{}/status", process.id())).ok()?;
    let kilobytes: u64 = status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()?;
    Some(kilobytes / 1000)
}

#[test]
#[ignore = "slow"]
fn interrupted_revert_is_repeated_in_bounded_memory() {
    let keys = env_number("QUORATE_REVERT_KEYS").unwrap_or(5000);
    let cluster = Cluster::started(1);
    let line = format!("revert --prefix /many/ --rev {} --yes", put_many(&cluster, keys));
    run(&cluster, "del --prefix /many/ --command-timeout 5m", 0);
    let all = json!({"key": "AA==", "range_end": "AA==", "count_only": true});
    let count = || number(&call(&cluster, "kv/range", &all)["count"]);
    let start = || Process::start(command(&cluster, &line), &cluster.dir().join("revert.log"));
    let mut first = start();
    wait_within(5 * WAIT_TIMEOUT, "the revert writes", || {
        (!first.is_running() || count() > 0).then_some(())
    });
    first.kill();
    assert!(count() > 0);
    let (mut second, mut peak, started) = (start(), 0, Instant::now());
    wait_within(10 * WAIT_TIMEOUT, "the revert ends", || {
        peak = peak_mb(&second).unwrap_or(peak);
        (!second.is_running()).then_some(())
    });
    println!("{}{keys} keys: {:.1?}, {peak} MB", second.log(), started.elapsed());
    assert!(second.wait().success() && peak <= MAX_RESIDENT_MB);
    assert_eq!(count(), keys);
    assert_prints(&cluster, &line, 0, "0 to create, 0 to update, 0 to delete");
}

#[test]
#[ignore = "slow"]
fn follower_takes_bounded_memory_and_stores_only_changes() {
    let megabytes = env_number("QUORATE_FOLLOW_MEGABYTES").unwrap_or(4);
    let cluster = Cluster::new(1).with_flags(&["-quota-backend-bytes=8000000000"]).launch();
    let (url, dir) = (cluster.url(0, ""), archive(&cluster));
    Dataset::new("data", megabytes * 1_000_000).write_all(&url);
    let mut follower = follow(&cluster, "");
    await_stored(&cluster);
    let size = || {
        files(&dir, "")
            .iter()
            .flat_map(|it| dir.join(it).metadata())
            .map(|it| it.len())
            .sum::<u64>()
    };
    let before = size();
    Dataset::new("more", 1_000_000).write_all(&url);
    await_stored(&cluster);
    // This write has just missed a request of the follower, so it has the longest lag.
    put(&cluster, "k", "v");
    let written = Instant::now();
    await_stored(&cluster);
    let (lag, growth, peak) = (written.elapsed(), size() - before, peak_mb(&follower));
    println!("{}lag {lag:.1?}, growth {growth} bytes, {peak:?} MB", follower.log());
    assert!(growth <= 3_000_000 && peak <= Some(MAX_RESIDENT_MB));

    // The changes during a pause need more than one response.
    follower.kill();
    Dataset::new("late", 5_000_000).write_all(&url);
    let _follower = follow(&cluster, "");
    await_stored(&cluster);
    assert_eq!(files(&dir, ".backup").len(), 1);
    let last = revision(&call(&cluster, "kv/range", &json!({"key": "aw=="})));
    run(&cluster, &format!("restore -from archive -check -rev {last}"), 0);
}
