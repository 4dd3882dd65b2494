//! A damaged log is rebuilt exactly, or its member knows that it has lost data.

use alloc::vec::Vec;

use super::{OWNER, entry, replay};
use crate::base::disk::mock::MockDisk;
use crate::base::disk::{DirEntry, DiskOps};
use crate::base::id::{LogId, MemberId};
use crate::base::repair::EntryCopy;
use crate::raft::{Entry, HardState};
use crate::storage::wal::end_marker::DurableMarker;
use crate::storage::wal::rebuild::LogRebuilder;
use crate::storage::wal::salvage::{LogFile, Retention, SalvagedLog};
use crate::storage::wal::segment::written_len;
use crate::storage::wal::{MIN_SEGMENT_BYTES, RecoveredWal, Wal, WalBatch};

/// The terms and indexes in each batch. The second leader replaces two entries of the first.
const BATCHES: &[&[(u64, u64)]] = &[
    &[(1, 1), (1, 2)],
    &[(1, 3)],
    &[(1, 4), (1, 5)],
    &[(2, 4)],
    &[(2, 5), (2, 6), (2, 7)],
    &[(3, 8)],
    &[(3, 9)],
];

fn data(term: u64, index: u64) -> [u8; 101] {
    [(term << 4 | index) as u8; 101]
}

fn write(batches: &[&[(u64, u64)]]) -> Vec<u8> {
    let (mut disk, ops) = (MockDisk::default(), &mut DiskOps::default());
    let mut wal =
        Wal::create(OWNER, 1, MIN_SEGMENT_BYTES, HardState::default(), LogId::default(), ops);
    for batch in batches {
        let entries: Vec<Entry> =
            batch.iter().map(|&(term, index)| entry(term, index, &data(term, index))).collect();
        let hard_state = Some(HardState { term: batch[0].0, vote: Some(MemberId(7)), commit: 1 });
        let previous =
            batches.concat().into_iter().rfind(|it| *it < batch[0] && it.1 + 1 == batch[0].1);
        wal.append_after(
            Some(previous.map_or(0, |it| it.0)),
            &WalBatch { hard_state, entries: &entries, mark: None },
            ops,
        );
        disk.submit(ops);
        while disk.is_busy() {
            for done in disk.run_all() {
                wal.handle(&done, ops);
            }
            disk.submit(ops);
        }
    }
    disk.read(&wal.active_file().unwrap().0).into()
}

fn salvage(file: &[u8], durable: u64) -> SalvagedLog {
    let all = Retention::Copies { needed_from: 0, offered_bytes: u64::MAX, max_bytes: u64::MAX };
    salvage_with(file, durable, all)
}

fn salvage_with(file: &[u8], durable: u64, retention: Retention) -> SalvagedLog {
    let name = DurableMarker { sequence: 0, offset: durable }.path().replace("quorate/", "");
    let file =
        LogFile { sequence: 0, first: 1, content: file.to_vec().into(), has_read_errors: false };
    SalvagedLog::read(&[file], &[DirEntry { name, is_dir: false, len: 0 }], retention)
}

fn copies(file: &[u8]) -> Vec<EntryCopy> {
    salvage(file, 0).copies.down_from(u64::MAX).cloned().collect()
}

fn rebuilder(file: &[u8], durable: u64) -> LogRebuilder {
    LogRebuilder::new(salvage(file, durable), OWNER, 0).unwrap()
}

fn reload(log: &LogRebuilder, base: LogId) -> Option<RecoveredWal> {
    let (path, file) = log.encode(base, None, 2)?;
    replay(&[(path.replace("quorate/wal/", ""), file)]).unwrap()
}

fn with_damaged_entry(term: u64, index: u64) -> Vec<u8> {
    let mut file = write(BATCHES);
    let at = file.windows(101).position(|it| it == data(term, index)).unwrap();
    file[at + 50] ^= 1;
    file
}

#[track_caller]
fn assert_exact(log: &LogRebuilder) {
    let rebuilt = reload(log, LogId::default()).unwrap();
    let ids = (1..).zip([1, 1, 1, 2, 2, 2, 2, 3, 3]);
    assert_eq!(
        rebuilt.entries,
        Vec::from_iter(ids.map(|(index, term)| entry(term, index, &data(term, index))))
    );
    assert_eq!(rebuilt.hard_state, HardState { term: 3, vote: Some(MemberId(7)), commit: 1 });
}

#[test]
#[ignore = "slow"]
fn bit_flip_anywhere_is_repaired_or_reported_as_a_lost_end() {
    let intact = write(BATCHES);
    let last_batch = written_len(&write(&BATCHES[..6])).next_multiple_of(8);
    for at in 0..written_len(&intact) as usize {
        let mut file = intact.clone();
        file[at] ^= 1 << (at % 8);
        let mut log = rebuilder(&file, 0);
        log.add(copies(&intact));
        assert!(!log.damaged.is_empty(), "the flip at {at} passes for a crash");
        if log.has_lost_end {
            assert!(
                at as u64 >= last_batch && log.last.index >= 8,
                "the flip at {at} costs too much"
            );
        } else {
            assert_exact(&log);
        }
    }
}

#[test]
fn lost_first_sector_is_repaired() {
    let mut file = write(BATCHES);
    file[..512].fill(0);
    let mut log = rebuilder(&file, 0);
    assert_eq!(log.missing_index(), 2);
    assert!(log.add(copies(&write(BATCHES))));
    assert_exact(&log);
}

#[test]
fn zeroed_end_is_lost_only_if_it_was_durable() {
    let mut file = write(BATCHES);
    let written = written_len(&file);
    file[1024..].fill(0);
    assert!(!rebuilder(&file, 0).has_lost_end);
    assert!(rebuilder(&file, written).has_lost_end);
}

#[test]
fn members_with_damage_in_the_same_batch_repair_each_other() {
    let files = [with_damaged_entry(2, 5), with_damaged_entry(2, 6)];
    for (own, other) in [(0, 1), (1, 0)] {
        let mut log = rebuilder(&files[own], 0);
        log.add(copies(&files[other]));
        assert_exact(&log);
    }
}

#[test]
fn last_entry_of_a_term_comes_from_a_peer_that_lacks_the_next() {
    let mut log = rebuilder(&with_damaged_entry(2, 7), 0);
    log.add(copies(&write(&BATCHES[..5])));
    assert_exact(&log);
}

#[test]
fn replaced_entry_does_not_fill_a_gap() {
    let mut log = rebuilder(&with_damaged_entry(2, 4), 0);
    assert!(!log.add(copies(&write(&BATCHES[..3]))));
    assert_eq!((log.missing_index(), log.len_after(LogId::default())), (4, None));
}

#[test]
fn snapshot_covers_a_gap_and_replaces_a_log_that_contradicts_it() {
    let log = rebuilder(&with_damaged_entry(2, 5), 0);
    let len_after = |term, index| reload(&log, LogId { term, index }).map(|it| it.entries.len());
    assert_eq!([len_after(2, 4), len_after(2, 5), len_after(2, 7)], [None, Some(4), Some(2)]);
    assert_eq!([len_after(4, 8), len_after(4, 20)], [Some(0); 2]);
}

#[test]
fn repair_drops_covered_entries_first_and_rebuilds_no_log_that_exceeds_its_memory() {
    let file = write(&[&[(1, 1), (1, 2), (1, 3)], &[(1, 4), (1, 5)]]);
    let copy_bytes = data(1, 1).len() as u64 + crate::base::repair::COPY_OVERHEAD;
    for (offered, max, oldest, is_rebuilt) in [(4, 9, 2, true), (0, 9, 3, true), (0, 2, 4, false)] {
        let [offered_bytes, max_bytes] = [offered, max].map(|copies| copies * copy_bytes);
        let retention = Retention::Copies { needed_from: 3, offered_bytes, max_bytes };
        let log = salvage_with(&file, 0, retention);
        assert!(log.copies.down_from(u64::MAX).map(|it| it.index).eq((oldest..=5).rev()));
        let rebuilt = LogRebuilder::new(log, OWNER, 0);
        let len = rebuilt.and_then(|log| log.len_after(LogId { term: 1, index: 3 }));
        assert_eq!(len, is_rebuilt.then_some(2));
    }
}
