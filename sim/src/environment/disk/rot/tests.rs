use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::base::disk::{DiskOps, Op, OpOutput, OpResult};
use quorate_core::base::id::{ClusterId, LogId, LogOwner, MemberId};
use quorate_core::raft::{ConfState, Entry, EntryKind, HardState, Snapshot};
use quorate_core::storage::snap::SnapshotWriter;
use quorate_core::storage::wal::{MIN_SEGMENT_BYTES, SnapshotMark, Wal, WalBatch, WalReader};

use super::{Corruption, FileKind, Rot, durable_len};
use crate::environment::disk::Disk;
use crate::rng::{RngStream, SimRng};

/// A disk with a log of `entries` entries, each synced separately.
fn disk_with_log(entries: u64) -> Disk {
    disk_with_snapshots(entries, &[])
}

/// Like [`disk_with_log`], with snapshots at the given indexes.
fn disk_with_snapshots(entries: u64, snapshots: &[u64]) -> Disk {
    let mut disk = Disk::default();
    let mut disk_ops = DiskOps::default();
    let owner = LogOwner { member: MemberId(1), cluster: ClusterId(2) };
    let hard = HardState::default();
    let base = LogId::default();
    let mut wal = Wal::create(owner, 7, MIN_SEGMENT_BYTES, hard, base, &mut disk_ops);
    run(&mut disk, &mut disk_ops, |done, disk_ops| drop(wal.handle(done, disk_ops)));
    for index in 1..=entries {
        let data = Bytes::from(vec![index as u8; 600]);
        let entry = Entry { term: 1, index, kind: EntryKind::Normal, data };
        wal.append(&WalBatch { entries: &[entry], ..WalBatch::default() }, &mut disk_ops);
        run(&mut disk, &mut disk_ops, |done, disk_ops| drop(wal.handle(done, disk_ops)));
        if snapshots.contains(&index) {
            let last = LogId { term: 1, index };
            let snapshot = Snapshot { last, conf: ConfState::default(), data: Bytes::new() };
            let mut saver = SnapshotWriter::start(owner, &snapshot, &mut disk_ops);
            run(&mut disk, &mut disk_ops, |done, disk_ops| drop(saver.handle(done, disk_ops)));
            let mark = Some(SnapshotMark::Saved(last));
            wal.append(&WalBatch { mark, ..WalBatch::default() }, &mut disk_ops);
            run(&mut disk, &mut disk_ops, |done, disk_ops| drop(wal.handle(done, disk_ops)));
        }
    }
    disk
}

fn run(disk: &mut Disk, disk_ops: &mut DiskOps, mut handle: impl FnMut(&OpResult, &mut DiskOps)) {
    loop {
        let ops: Vec<Op> = disk_ops.drain().collect();
        if ops.is_empty() {
            return;
        }
        for done in ops.into_iter().filter_map(|op| disk.perform(op)) {
            handle(&done, disk_ops);
        }
    }
}

/// Recovers the log and returns its number of entries, or the reason why it is refused.
fn recover(disk: &mut Disk) -> Result<usize, String> {
    let listing = disk.files().list("quorate/wal");
    let mut replay = WalReader::open(&listing, false).map_err(|e| e.into_refusal().message)?;
    while let Some(path) = replay.next_file() {
        let bytes = disk.files().read(&path).expect("listed");
        replay.feed(&bytes).map_err(|e| e.into_refusal().message)?;
    }
    let recovered = replay.finish().map_err(|e| e.into_refusal().message)?;
    Ok(recovered.expect("a log").entries.len())
}

#[test]
fn durable_len_covers_all_but_the_newest_batch() {
    let mut disk = disk_with_log(10);
    let file = disk.files().read("quorate/wal/0000000000000000-0000000000000001.wal");
    let file = file.expect("the first segment");
    let end = file.iter().rposition(|byte| *byte != 0).expect("the segment has data") + 1;
    let durable = durable_len(FileKind::Log, &file, None);
    assert!((end - 2 * 700..end - 600).contains(&durable), "{durable} of {end}");
}

#[test]
fn recovery_refuses_corruption_of_durable_log_bytes() {
    let mut rng = SimRng::new(1, RngStream::Disk);
    let mut refused = 0;
    let mut harmless = 0;
    for round in 0..400 {
        let entries = rng.between(2, 60);
        let mut disk = disk_with_log(entries);
        let damage = [Corruption::Flip, Corruption::Zero, Corruption::Misplaced][round % 3];
        let age = rng.index(3);
        let rot = Rot { file: FileKind::Log, age, place_ppm: rng.below(1_000_000), damage };
        // This log has no marker, so nothing proves that its last write was durable.
        let may_be_torn = disk.files().log_change(&rot).is_some_and(|it| it.torn_from.is_some());
        if !disk.files().corrupt(&rot) {
            continue;
        }
        disk.lose_power(&mut rng);
        match recover(&mut disk) {
            Err(message) => {
                assert!(message.contains("quorate/wal/"), "{message}");
                refused += 1;
            }
            Ok(count) => {
                assert!(
                    count as u64 == entries || may_be_torn,
                    "{rot:?} leaves {count} of {entries}"
                );
                harmless += 1;
            }
        }
    }
    assert!(refused > 300 && harmless < 20, "{refused} refused, {harmless} harmless");
}

#[test]
fn start_is_refused_only_if_both_newest_snapshots_are_corrupt() {
    let rot = |file, age| Rot { file, age, place_ppm: 500_000, damage: Corruption::Flip };
    let refused = |corruptions: &[Rot]| {
        // The log records these snapshots in different segments.
        let mut disk = disk_with_snapshots(60, &[3, 20, 40]);
        for rot in corruptions {
            assert!(disk.files().corrupt(rot));
        }
        disk.files().may_refuse_start()
    };
    assert!(!refused(&[]));
    assert!(!refused(&[rot(FileKind::Snapshot, 0)]));
    assert!(!refused(&[rot(FileKind::Snapshot, 1), rot(FileKind::Snapshot, 2)]));
    assert!(refused(&[rot(FileKind::Snapshot, 0), rot(FileKind::Snapshot, 1)]));
    assert!(refused(&[rot(FileKind::Log, 0)]));
}

#[test]
fn misread_happens_once_and_leaves_disk_unchanged() {
    let mut disk = disk_with_log(5);
    let before = disk.files().digest();
    let rot = Rot { file: FileKind::Log, age: 0, place_ppm: 500_000, damage: Corruption::Zero };
    disk.files().misread_next(rot);
    assert!(recover(&mut disk).is_err());
    assert_eq!(disk.files().misreads(), 1);
    assert_eq!(recover(&mut disk), Ok(5));
    assert_eq!(disk.files().digest(), before);
    disk.files().misread_next(Rot { file: FileKind::Identity, ..rot });
    assert_eq!(recover(&mut disk), Ok(5), "no file of this kind was read");
    assert!(disk.files().will_misread());
    disk.files().cancel_misread();
    assert!(!disk.files().will_misread());
}

#[test]
fn identity_file_can_be_corrupted_at_any_offset() {
    let path = |name: &str| std::sync::Arc::from(name);
    let file = quorate_core::base::disk::FileId(1);
    let ticket = quorate_core::base::disk::Ticket(1);
    let mut seen = BTreeSet::new();
    for place in 0..100 {
        let mut disk = Disk::default();
        disk.perform(Op::MakeDir { path: path("quorate") });
        disk.perform(Op::Create { file, path: path("quorate/identity") });
        disk.perform(Op::Write { file, at: 0, bytes: Bytes::from_static(&[0; 10]) });
        let rot = Rot {
            file: FileKind::Identity,
            age: 0,
            place_ppm: place * 10_000,
            damage: Corruption::Flip,
        };
        assert!(!disk.files().corrupt(&rot), "nothing is durable yet");
        let done = disk.perform(Op::Sync { file, ticket }).expect("a ticket");
        assert_eq!(done.result, Ok(OpOutput::Nothing));
        for dir in ["quorate", ""] {
            disk.perform(Op::SyncDir { path: path(dir), ticket });
        }
        assert!(disk.files().corrupt(&rot));
        let bytes = disk.files().read("quorate/identity").expect("it is there");
        seen.insert(bytes.iter().position(|byte| *byte != 0));
    }
    assert_eq!(seen.len(), 10);
}

#[test]
fn log_file_has_no_usable_entry_without_its_beginning_and_its_end() {
    let zero = |place_ppm| Rot { file: FileKind::Log, age: 0, place_ppm, damage: Corruption::Zero };
    for (places, has_entries) in [(&[0][..], true), (&[999_999], true), (&[0, 999_999], false)] {
        let mut disk = disk_with_log(10);
        for place in places {
            assert!(disk.files().corrupt(&zero(*place)));
        }
        assert_eq!(!disk.files().intact_entries().is_empty(), has_entries, "{places:?}");
    }
}
