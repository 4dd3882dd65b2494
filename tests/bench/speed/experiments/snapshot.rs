//! How much slower writes are while a snapshot of many keys is written.
//!
//! The writes before a snapshot begins are measured, and then those until its file is complete. etcd
//! begins after as many entries as `--snapshot-count` says, and makes the file at the end. Quorate
//! begins once its log has grown enough, and makes the file at once.

use std::error::Error;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::{Experiment, Figures};
use crate::contender::Contender;
use crate::figure::{Goal, Row, Unit, digits};
use crate::load::{Load, Outcome, Until};
use crate::request::{VALUE_BYTES, What};
use crate::servers::Servers;
use crate::settings::Settings;

/// Few enough that the server is not busy all the time, as most servers are.
const CONNECTIONS: usize = 16;
/// The part of the writes that is judged.
const PART: f64 = 0.999;
/// How long a snapshot may take.
const PATIENCE: Duration = Duration::from_secs(120);
/// Between two looks at the files.
const PAUSE: Duration = Duration::from_millis(10);

pub(super) fn experiment(settings: &Settings) -> Experiment {
    let keys = digits(settings.keys as f64);
    let title = format!("p99.9 of writes with {keys} keys, {CONNECTIONS} connections");
    let rows = vec![
        Row::new(&title, Unit::Seconds, Goal::LESS),
        Row::new("the same during a snapshot", Unit::Seconds, Goal::LESS),
        Row::new("the second against the first", Unit::Number, Goal::AtMost(1.5)),
        // One long stall delays only one write of each connection, which no percentile shows.
        Row::new("the slowest write during a snapshot", Unit::Seconds, Goal::LESS),
    ];
    Experiment::new("snapshot", rows, measure)
}

fn measure(contender: &Contender, settings: &Settings) -> Figures {
    let keys = settings.keys;
    let calm = keys / 10;
    // Members write a few entries of their own, so the load changes a little earlier.
    let (due, margin) = (keys + calm, calm / 20);
    let (servers, _) = Servers::start(contender, 1, &[format!("--snapshot-count={due}")])?;
    let addresses = servers.addresses();
    Load::fill(What::Put, &addresses, 0..keys)?;
    let load = Load { what: What::Put, at_once: CONNECTIONS, keys: 0..keys };
    // Snapshots of fewer keys do not count.
    run_until(&load, &servers, |files| files.iter().all(|file| !file.is_open))?;
    let old = snapshots(&servers)?;
    let is_new = |file: &Snapshot| old.iter().all(|old| old.path != file.path);
    let without = if contender.is_quorate() {
        run_until(&load, &servers, |files| files.iter().any(is_new))?
    } else {
        load.run(&addresses, Until::Answered(calm - margin))?
    };
    let least = keys * VALUE_BYTES as u64;
    let is_complete = |file: &Snapshot| is_new(file) && file.bytes >= least && !file.is_open;
    let during = run_until(&load, &servers, |files| files.iter().any(is_complete))?;
    eprint!("({} writes before the snapshot, {} during it) ", without.succeeded, during.succeeded);
    let (without, during, slowest) =
        (without.within(PART), during.within(PART), during.within(1.0));
    Ok(vec![without, during, during / without, slowest])
}

/// Writes until the snapshots are as wanted.
fn run_until(
    load: &Load,
    servers: &Servers,
    wanted: impl Fn(&[Snapshot]) -> bool + Sync,
) -> Result<Outcome, Box<dyn Error>> {
    let (begun, over) = (Instant::now(), AtomicBool::new(false));
    let outcome = thread::scope(|scope| {
        scope.spawn(|| {
            while !over.load(Ordering::Relaxed)
                && !snapshots(servers).is_ok_and(|files| wanted(&files))
                && begun.elapsed() < PATIENCE
            {
                thread::sleep(PAUSE);
            }
            over.store(true, Ordering::Relaxed);
        });
        let outcome = load.run(&servers.addresses(), Until::Told(&over));
        over.store(true, Ordering::Relaxed);
        outcome
    })?;
    if begun.elapsed() >= PATIENCE {
        return Err("no snapshot was written".into());
    }
    Ok(outcome)
}

/// The file of a snapshot.
struct Snapshot {
    path: PathBuf,
    bytes: u64,
    /// Whether it is still being written.
    is_open: bool,
}

fn snapshots(servers: &Servers) -> io::Result<Vec<Snapshot>> {
    let mut open = Vec::new();
    for id in servers.ids() {
        let entries = fs::read_dir(format!("/proc/{id}/fd"))?;
        open.extend(entries.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok()));
    }
    let mut found = Vec::new();
    each_file(servers.data(), &mut |path, bytes| {
        if path.extension().is_some_and(|extension| extension == "snap" || extension == "tmp") {
            let is_open = open.iter().any(|other| other == path);
            found.push(Snapshot { path: path.to_owned(), bytes, is_open });
        }
    })?;
    Ok(found)
}

fn each_file(directory: &Path, see: &mut impl FnMut(&Path, u64)) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // A file may go while this looks at it.
        let Ok(about) = entry.metadata() else { continue };
        if !about.is_dir() {
            see(&entry.path(), about.len());
        } else if entry.file_name() != "wal" {
            each_file(&entry.path(), see)?;
        }
    }
    Ok(())
}
