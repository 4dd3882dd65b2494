//! How much slower writes are while a snapshot of many keys is written.
//!
//! The first snapshot of a member is due after as many entries as `--snapshot-count` says. So the
//! writes before that are measured, and then those from there until the file is complete.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::{Experiment, Figures};
use crate::contender::Contender;
use crate::figure::{Goal, Row, Unit, digits};
use crate::load::{Load, Until};
use crate::request::{VALUE_BYTES, What};
use crate::servers::Servers;
use crate::settings::Settings;

/// Few enough that the server is not busy all the time, as most servers are.
const CONNECTIONS: usize = 16;
/// The part of the writes that is judged.
const PART: f64 = 0.999;
/// How long a snapshot may take.
const PATIENCE: Duration = Duration::from_secs(120);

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
    let calm = keys / 20;
    // Members write a few entries of their own, so the load changes a little earlier.
    let (due, margin) = (keys + 2 * calm, calm / 10);
    let (servers, _) = Servers::start(contender, 1, &[format!("--snapshot-count={due}")])?;
    let addresses = servers.addresses();
    Load::fill(What::Put, &addresses, 0..keys)?;
    let load = Load { what: What::Put, at_once: CONNECTIONS, keys: 0..keys };
    let without = load.run(&addresses, Until::Answered(calm))?.within(PART);
    load.run(&addresses, Until::Answered(calm - margin))?;
    let least = keys * VALUE_BYTES as u64;
    let written = AtomicBool::new(false);
    let during = thread::scope(|scope| {
        scope.spawn(|| {
            let begun = Instant::now();
            while !written.load(Ordering::Relaxed)
                && !has_snapshot(&servers, least).unwrap_or_default()
                && begun.elapsed() < PATIENCE
            {
                thread::sleep(Duration::from_millis(10));
            }
            written.store(true, Ordering::Relaxed);
        });
        let outcome = load.run(&addresses, Until::Told(&written));
        written.store(true, Ordering::Relaxed);
        outcome
    })?;
    if !has_snapshot(&servers, least)? {
        return Err("no snapshot was written".into());
    }
    let (during, slowest) = (during.within(PART), during.within(1.0));
    Ok(vec![without, during, during / without, slowest])
}

/// Whether a file outside of the log has room for all values, and is no longer being written.
fn has_snapshot(servers: &Servers, least: u64) -> io::Result<bool> {
    let mut open = Vec::new();
    for id in servers.ids() {
        let entries = fs::read_dir(format!("/proc/{id}/fd"))?;
        open.extend(entries.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok()));
    }
    let mut found = false;
    each_file(servers.data(), &mut |path, bytes| {
        found |= bytes >= least && !open.iter().any(|other| other == path);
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
