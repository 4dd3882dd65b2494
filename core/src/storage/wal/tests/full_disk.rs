//! Tests that a full disk blocks only entries, and that a failed disk blocks everything.

use alloc::vec::Vec;

use super::crash::heal;
use super::harness::{SEGMENT_BYTES, WalHarness};
use crate::base::disk::mock::TestRng;
use crate::base::disk::{DiskErrorKind, OpOutput, OpResult};
use crate::storage::wal::{ENTRY_OVERHEAD, WalEvent};

fn idle_harness(seed: u64) -> WalHarness {
    let mut world = WalHarness::new(seed);
    world.run_until_idle();
    world
}

#[test]
fn full_disk_stops_entries_but_not_votes() {
    let mut world = idle_harness(1);
    world.disk.full = true;
    let mut count = 0;
    while world.wal.has_room(500 + ENTRY_OVERHEAD) {
        world.append_entries(1, 500, 0);
        world.run_until_idle();
        count += 1;
    }
    assert!(count > 10, "{count}");
    assert_eq!(world.wal.space_error().unwrap().kind, DiskErrorKind::NoSpace);
    for _ in 0..40 {
        world.append_vote();
        world.run_until_idle();
    }
    world.append_mark(false);
    world.run_until_idle();
    assert_eq!(world.durable, world.history.len() - 1);
    assert!(world.files().iter().all(|(_, bytes)| bytes.len() as u64 == SEGMENT_BYTES));

    let changes = world.free_space_events;
    world.wal.retry(&mut world.ops);
    world.disk.submit(&mut world.ops);
    world.run_until_idle();
    assert!(world.free_space_events > changes && !world.wal.has_room(600));

    world.disk.full = false;
    world.wal.retry(&mut world.ops);
    world.disk.submit(&mut world.ops);
    world.run_until_idle();
    assert!(world.wal.space_error().is_none() && world.wal.has_room(600));
    world.append_entries(1, 500, 0);
    world.run_until_idle();
    assert_eq!(world.durable, world.history.len() - 1);
    assert_eq!(world.files().len(), 2);
}

#[test]
fn admitted_batches_never_exceed_preallocated_space() {
    for seed in 1..60 {
        let mut world = idle_harness(seed);
        for _ in 0..200 {
            match world.rng.below(8) {
                0 => world.step_disk(),
                1 | 2 => {
                    for _ in 0..8 {
                        world.step_disk();
                    }
                    for _ in 0..8 {
                        world.deliver();
                    }
                }
                3 => {
                    world.disk.full = !world.disk.full;
                    world.wal.retry(&mut world.ops);
                    world.disk.submit(&mut world.ops);
                }
                n => {
                    let count = 1 + n % 3;
                    let size = world.rng.below(2000);
                    let bytes = count as u64 * (size as u64 + ENTRY_OVERHEAD);
                    if world.wal.has_room(bytes) {
                        world.append_entries(count, size, 0);
                    }
                }
            }
            assert!(world.files().iter().all(|(_, bytes)| bytes.len() as u64 <= SEGMENT_BYTES));
        }
        heal(&mut world);
        assert_eq!(world.durable, world.history.len() - 1);
    }
}

#[test]
fn segments_are_released_only_after_a_durable_mark() {
    let mut world = idle_harness(3);
    for _ in 0..60 {
        world.append_entries(1, 1000, 0);
        world.run_until_idle();
    }
    let before = world.files().len();
    world.release();
    world.run_until_idle();
    assert_eq!(world.files().len(), before, "no snapshot covers the entries");
    world.append_mark(false);
    world.release();
    world.run_until_idle();
    assert_eq!(world.files().len(), before, "the mark was not durable yet");
    world.release();
    world.run_until_idle();
    assert!(world.files().len() <= 2);
    let found = world.recover().unwrap().unwrap();
    let mark = *found.marks.last().unwrap();
    assert!(found.base.index > 0 && found.base.index <= mark.index);
    found.check_continues(mark).unwrap();
    assert!(found.entries.iter().all(|entry| entry.index <= mark.index));
    assert!(found.check_continues(Default::default()).is_err());
}

/// Releases the log entry by entry, to cover both sides of each segment boundary.
#[test]
fn release_retains_first_needed_entry() {
    let mut world = idle_harness(10);
    for _ in 0..60 {
        world.append_entries(1, 1000, 0);
        world.run_until_idle();
    }
    world.append_mark(false);
    world.run_until_idle();
    let before = world.files().len();
    for needed in 1..=world.model().last().index {
        world.wal.release(needed, &mut world.ops);
        world.disk.submit(&mut world.ops);
        world.run_until_idle();
        let base = world.recover().unwrap().unwrap().base.index;
        assert!(base < needed, "the log begins after {base}, but {needed} is needed");
    }
    assert!(world.files().len() + 2 < before, "nothing was removed");
}

#[test]
fn segments_are_removed_in_order() {
    let mut world = idle_harness(6);
    while world.files().len() < 6 {
        world.append_entries(1, 1500, 0);
        world.run_until_idle();
    }
    world.append_mark(false);
    world.run_until_idle();
    let index = world.model().last().index;
    world.wal.release(index + 1, &mut world.ops);
    world.disk.submit(&mut world.ops);
    while world.disk.is_busy() || !world.results.is_empty() {
        for seed in 1..40 {
            let mut disk = world.disk.clone();
            disk.lose_power(&mut TestRng(seed));
            core::mem::swap(&mut world.disk, &mut disk);
            let found = world.recover().unwrap().unwrap();
            core::mem::swap(&mut world.disk, &mut disk);
            assert_eq!(found.marks.last().unwrap().index, index);
        }
        world.step_disk();
        world.deliver();
    }
    assert!(world.files().len() <= 2);
}

#[test]
fn segment_is_cut_only_after_previous_one_is_durable() {
    let mut world = idle_harness(7);
    for _ in 0..40 {
        world.append_entries(1, 500, 0);
    }
    let segments = |world: &WalHarness| {
        world.files().iter().filter(|(name, _)| name.ends_with(".wal")).count()
    };
    // Deliver all results except those of the batches.
    let mut withheld = Vec::new();
    while world.disk.is_busy() {
        for done in world.disk.run_all() {
            if world.is_batch(done.ticket) {
                withheld.push(done);
            } else {
                world.wal.handle(&done, &mut world.ops);
                world.disk.submit(&mut world.ops);
            }
        }
    }
    assert_eq!(segments(&world), 1);
    assert_eq!(world.files().len(), 2, "the spare is ready");
    world.results.extend(withheld);
    world.run_until_idle();
    assert_eq!(world.durable, 40);
    assert_eq!(segments(&world), 2);
}

#[test]
fn failed_sync_is_a_permanent_fault() {
    let mut world = idle_harness(4);
    world.append_vote();
    world.append_vote();
    world.disk.fail_next_sync = true;
    let dones = world.disk.run_all();
    assert_eq!(dones.len(), 2);
    let event = world.wal.handle(&dones[1], &mut world.ops);
    assert!(matches!(event, WalEvent::Fault(_)), "{event:?}");
    world.disk.fail_next_sync = false;
    let late = OpResult { result: Ok(OpOutput::Nothing), ..dones[0].clone() };
    assert_eq!(world.wal.handle(&late, &mut world.ops), WalEvent::Progress);
    assert!(!world.wal.has_room(1));
    world.append_vote();
    assert!(!world.disk.is_busy());
}

#[test]
fn batches_recovered_after_failed_sync_are_rewritten() {
    let mut world = idle_harness(5);
    for size in [300, 200, 100] {
        world.append_entries(2, size, 0);
    }
    world.disk.fail_next_sync = true;
    while world.disk.is_busy() {
        world.disk.step(true);
    }
    world.disk.kill_process();
    world.disk.fail_next_sync = false;
    world.restart();
    assert_eq!(world.history.len(), 4, "the page cache still has the unsynced batches");
    world.run_until_idle();
    world.disk.lose_power(&mut world.rng);
    world.restart();
    assert_eq!(world.model().entries.len(), 6);
}

/// On a full copy-on-write file system, even writes to preallocated space can be lost.
#[test]
fn batches_lost_to_full_disk_are_rewritten() {
    let mut world = idle_harness(8);
    world.disk.copy_on_write = true;
    world.append_entries(2, 300, 0);
    world.run_until_idle();
    world.disk.full = true;
    world.append_entries(1, 300, 0);
    world.append_vote();
    world.run_until_idle();
    assert!(!world.failed && world.durable == 1);
    assert_eq!(world.wal.space_error().unwrap().kind, DiskErrorKind::NoSpace);
    assert!(!world.wal.has_room(1));
    retry(&mut world);
    world.append_vote();
    retry(&mut world);
    assert!(world.durable == 1 && world.wal.space_error().is_some());

    world.disk.full = false;
    retry(&mut world);
    assert_eq!(world.durable, world.history.len() - 1);
    assert!(world.wal.space_error().is_none() && world.wal.has_room(1));
    world.disk.lose_power(&mut world.rng);
    world.restart();
    assert_eq!(world.model().entries.len(), 3);
}

/// A log whose last batch must be written again at the start, which finds no space.
fn restarted_on_full_disk() -> WalHarness {
    let mut world = idle_harness(9);
    world.disk.copy_on_write = true;
    world.append_entries(3, 300, 0);
    world.step_disk();
    world.disk.kill_process();
    world.disk.full = true;
    world.restart();
    world
}

#[test]
fn start_on_full_disk_waits_for_space() {
    let mut world = restarted_on_full_disk();
    world.append_vote();
    world.run_until_idle();
    assert!(!world.failed && world.wal.space_error().is_some());
    world.disk.full = false;
    retry(&mut world);
    assert!(world.wal.space_error().is_none());
    assert_eq!(world.durable, world.history.len() - 1);
}

#[test]
fn start_on_full_disk_reports_space_without_a_write() {
    let mut world = restarted_on_full_disk();
    world.run_until_idle();
    assert!(world.wal.space_error().is_some());
    (world.disk.full, world.free_space_events) = (false, 0);
    retry(&mut world);
    assert!(world.wal.space_error().is_none() && world.free_space_events > 0);
}

#[test]
fn intermittently_full_disk_loses_nothing() {
    for seed in 1..200 {
        let mut world = idle_harness(seed);
        world.disk.copy_on_write = true;
        for _ in 0..150 {
            match world.rng.below(12) {
                0..=2 => world.step_disk(),
                3 | 4 => world.deliver(),
                5 => world.disk.full = !world.disk.full,
                6 => {
                    world.wal.retry(&mut world.ops);
                    world.disk.submit(&mut world.ops);
                }
                7 => world.append_vote(),
                8 if world.rng.below(8) == 0 => {
                    world.disk.lose_power(&mut world.rng);
                    world.restart();
                }
                8 => {
                    world.append_mark(false);
                    world.release();
                }
                _ => {
                    let size = world.rng.below(2000);
                    if world.wal.has_room(size as u64 + ENTRY_OVERHEAD) {
                        world.append_entries(1, size, 0);
                    }
                }
            }
            assert!(!world.failed, "seed {seed}");
        }
        world.disk.full = false;
        for _ in 0..4 {
            retry(&mut world);
        }
        assert_eq!(world.durable, world.history.len() - 1, "seed {seed}");
    }
}

fn retry(world: &mut WalHarness) {
    world.wal.retry(&mut world.ops);
    world.disk.submit(&mut world.ops);
    world.run_until_idle();
}
