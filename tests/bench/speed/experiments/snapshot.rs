//! Measures write latency while a snapshot of many keys is written.
//!
//! It compares the writes before a snapshot starts with those until its file is complete. etcd
//! starts after `--snapshot-count` entries, and creates the file at the end. Quorate starts once
//! its log has grown enough, and creates the file at once.

use std::error::Error;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::{Experiment, MeasureResult};
use crate::contender::Contender;
use crate::load::{Load, LoadLimit, LoadResult};
use crate::metric::{Comparison, MetricSpec, MetricUnit, format_number};
use crate::request::{RequestKind, VALUE_BYTES};
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

/// Few enough that the server is not saturated, as is typical in production.
const CONNECTIONS: usize = 16;
/// The latency quantile that is reported.
const QUANTILE: f64 = 0.999;
/// How long a snapshot may take.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// The interval at which the snapshot files are inspected.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) fn experiment(settings: &BenchSettings) -> Experiment {
    let keys = format_number(settings.keys as f64);
    let title = format!("p99.9 of writes with {keys} keys, {CONNECTIONS} connections");
    let rows = vec![
        MetricSpec::new(&title, MetricUnit::Seconds, Comparison::LowerIsBetter),
        MetricSpec::new(
            "the same during a snapshot",
            MetricUnit::Seconds,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new("the second against the first", MetricUnit::Number, Comparison::None),
        // One long stall delays only one write of each connection, which no percentile shows.
        MetricSpec::new(
            "the slowest write during a snapshot",
            MetricUnit::Seconds,
            Comparison::LowerIsBetter,
        ),
    ];
    Experiment::new("snapshot", rows, measure)
}

fn measure(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let keys = settings.keys;
    let quiet_writes = keys / 10;
    // The phase without a snapshot ends `margin` writes early, because members also write a few
    // internal entries, which count towards `--snapshot-count`.
    let snapshot_count = keys + quiet_writes;
    let margin = quiet_writes / 20;
    let (servers, _) =
        BenchCluster::start(contender, 1, &[format!("--snapshot-count={snapshot_count}")])?;
    let addresses = servers.addresses();
    Load::fill(RequestKind::Put, &addresses, 0..keys)?;
    let load = Load { kind: RequestKind::Put, concurrency: CONNECTIONS, keys: 0..keys };
    // Wait for snapshots that began while the store was filled: they have too few keys to count.
    run_until(&load, &servers, |files| files.iter().all(|file| !file.is_open))?;
    let old = snapshots(&servers)?;
    let is_new_snapshot = |file: &SnapshotOnDisk| old.iter().all(|old| old.path != file.path);
    let before = if contender.is_quorate() {
        run_until(&load, &servers, |files| files.iter().any(is_new_snapshot))?
    } else {
        load.run(&addresses, LoadLimit::Completed(quiet_writes - margin))?
    };
    let min_bytes = keys * VALUE_BYTES as u64;
    let is_complete =
        |file: &SnapshotOnDisk| is_new_snapshot(file) && file.bytes >= min_bytes && !file.is_open;
    let during = run_until(&load, &servers, |files| files.iter().any(is_complete))?;
    eprint!("({} writes before the snapshot, {} during it) ", before.succeeded, during.succeeded);
    let slowest = during.quantile(1.0);
    let before = before.quantile(QUANTILE);
    let during = during.quantile(QUANTILE);
    Ok(vec![before, during, during / before, slowest])
}

/// Runs the load until the snapshot files satisfy `condition`.
fn run_until(
    load: &Load,
    servers: &BenchCluster,
    condition: impl Fn(&[SnapshotOnDisk]) -> bool + Sync,
) -> Result<LoadResult, Box<dyn Error>> {
    let started = Instant::now();
    let done = AtomicBool::new(false);
    let outcome = thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(Ordering::Relaxed)
                && !snapshots(servers).is_ok_and(|files| condition(&files))
                && started.elapsed() < SNAPSHOT_TIMEOUT
            {
                thread::sleep(POLL_INTERVAL);
            }
            done.store(true, Ordering::Relaxed);
        });
        let outcome = load.run(&servers.addresses(), LoadLimit::Signaled(&done));
        done.store(true, Ordering::Relaxed);
        outcome
    })?;
    if started.elapsed() >= SNAPSHOT_TIMEOUT {
        return Err("no snapshot was written".into());
    }
    Ok(outcome)
}

/// The file of a snapshot.
struct SnapshotOnDisk {
    path: PathBuf,
    bytes: u64,
    /// Whether it is still being written.
    is_open: bool,
}

fn snapshots(servers: &BenchCluster) -> io::Result<Vec<SnapshotOnDisk>> {
    let mut open = Vec::new();
    for id in servers.pids() {
        let entries = fs::read_dir(format!("/proc/{id}/fd"))?;
        open.extend(entries.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok()));
    }
    let mut found = Vec::new();
    each_file(servers.data_dir(), &mut |path, bytes| {
        if path.extension().is_some_and(|extension| extension == "snap" || extension == "tmp") {
            let is_open = open.iter().any(|other| other == path);
            found.push(SnapshotOnDisk { path: path.to_owned(), bytes, is_open });
        }
    })?;
    Ok(found)
}

fn each_file(directory: &Path, visit: &mut impl FnMut(&Path, u64)) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // A file may be removed during the scan.
        let Ok(metadata) = entry.metadata() else { continue };
        if !metadata.is_dir() {
            visit(&entry.path(), metadata.len());
        } else if entry.file_name() != "wal" {
            each_file(&entry.path(), visit)?;
        }
    }
    Ok(())
}
