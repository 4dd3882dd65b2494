//! Tests that a start recovers all data, even if a snapshot is corrupt or another process has just
//! written the directory.

use std::sync::Arc;

use quorate_core::base::disk::Op;
use quorate_core::base::error::Refusal;
use quorate_core::base::id::ClientId;
use quorate_core::interface::{Exit, Input, Output, Request};
use quorate_core::state::v2::store::{Command, Verb};

use crate::support::disk::Disk;
use crate::support::member::{self, Member};

/// The machine of a single-member cluster.
#[derive(Clone)]
struct Machine {
    disk: Disk,
    /// The wall clock, in seconds.
    time: i64,
}

impl Machine {
    fn new(time: i64) -> Self {
        Self { disk: Disk::default(), time }
    }

    /// Starts the member, creates `writes` keys, and kills it. Returns the number of keys. If
    /// `disk_after_lock` is set, it replaces the disk when the process takes the lock.
    fn run(&mut self, writes: u64, mut disk_after_lock: Option<Disk>) -> Result<usize, Refusal> {
        self.time += 60;
        let mut now = member::clocks(0, self.time * 1_000_000_000);
        let disk = core::mem::take(&mut self.disk);
        let mut member = Member::start(disk, now, |config| {
            // There are several segments between two snapshots.
            config.storage.wal_segment_bytes = 1 << 14;
            config.storage.snapshot_count = 50;
            config.storage.snapshot_catch_up_entries = 1;
        });
        let mut requests = 0;
        let mut responses = 0;
        loop {
            let outputs = member.wake(now, |disk, op| {
                if matches!(op, Op::Lock { .. })
                    && let Some(found) = disk_after_lock.take()
                {
                    *disk = found;
                }
                disk.execute(op)
            });
            for output in outputs {
                match output {
                    Output::Halt(Exit::Refused(refusal, _)) => {
                        self.disk = member.disk;
                        return Err(refusal);
                    }
                    Output::Halt(exit) => panic!("{exit:?}"),
                    _ => responses += 1,
                }
            }
            match member.view.as_ref().filter(|_| member.inputs.is_empty()) {
                Some(view) if view.ready && responses == writes => {
                    let keys = view.store.read("/1", false).expect("the root always exists");
                    self.disk = member.disk;
                    return Ok(keys.node.nodes.len());
                }
                Some(view) if view.ready && responses == requests => {
                    requests += 1;
                    let value = vec![b'x'; 500].into();
                    let request = Command { value, ..Command::new(Verb::Post, "/1") };
                    let id = ClientId(requests);
                    member.inputs.push(Input::Client { id, request: Request::Keys(request) });
                }
                _ => now.mono = member.deadline().map_or(now.mono, |due| now.mono.max(due)),
            }
        }
    }
}

#[test]
fn corrupt_snapshot_loses_no_key() {
    let mut machine = Machine::new(1_600_000_000);
    assert_eq!(machine.run(300, None), Ok(300));
    let snapshots = machine.disk.files.keys().filter(|path| path.ends_with(".snap"));
    let snapshots: Vec<Arc<str>> = snapshots.cloned().collect();
    assert!(snapshots.len() > 1, "{snapshots:?}");
    assert!(!machine.disk.files.keys().any(|path| path.ends_with("0001.wal")), "WAL not purged");
    for path in snapshots {
        let mut damaged = machine.clone();
        let file = damaged.disk.files.get_mut(&path).expect("the snapshot exists");
        let middle = file.len() / 2;
        file[middle] ^= 1;
        assert_eq!(damaged.run(0, None), Ok(300), "{path}");
    }
}

#[test]
fn start_with_a_lost_log_file_is_refused_or_has_all_keys() {
    for writes in [3, 45, 320] {
        let mut machine = Machine::new(1_600_000_000);
        let keys = machine.run(writes, None);
        let logs = machine.disk.files.keys().filter(|path| path.ends_with(".wal"));
        let logs: Vec<Arc<str>> = logs.cloned().collect();
        for paths in logs.chunks(1).chain([&logs[..]]) {
            for len in [None, Some(0), Some(256), Some(1000), Some(8192)] {
                let mut damaged = machine.clone();
                for path in paths {
                    let file = damaged.disk.files.remove(path).expect("the file exists");
                    damaged.disk.files.extend(len.map(|len| (path.clone(), file[..len].to_vec())));
                }
                let before = damaged.disk.files.clone();
                let result = damaged.run(0, None);
                let Err(refusal) = result else {
                    assert_eq!(result, keys, "{paths:?} {len:?}");
                    continue;
                };
                assert!(damaged.disk.files == before, "the files have changed: {refusal:?}");
                assert!(refusal.hints.concat().contains("quorate restore"), "{refusal:?}");
            }
        }
    }
}

/// Two processes start at once. The second gets the lock after the first has exited.
#[test]
fn data_written_by_other_process_before_lock_is_kept() {
    let mut first = Machine::new(1_600_000_000);
    assert_eq!(first.run(30, None), Ok(30));
    let mut second = Machine::new(first.time);
    assert_eq!(second.run(0, Some(first.disk)), Ok(30));
}
