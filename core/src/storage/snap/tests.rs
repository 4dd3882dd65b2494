//! Tests of snapshot files, including crashes and corruption.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use proptest::prelude::*;

use super::{
    DIR, SaveEvent, SnapError, SnapshotDir, SnapshotWriter, candidates, choose, decode, encode,
};
use crate::base::disk::mock::{MockDisk, TestRng};
use crate::base::disk::{DiskOps, Op};
use crate::base::id::{ClusterId, LogId, LogOwner, MemberId};
use crate::raft::{ConfState, Snapshot};

const OWNER: LogOwner = LogOwner { member: MemberId(0xa1), cluster: ClusterId(0xc1) };
const GOLDEN: &str = include_str!("../../../tests/data/snapshot-v1.hex");

const fn id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

fn snapshot(last: LogId, data: &[u8]) -> Snapshot {
    let voters = vec![MemberId(0xa1), MemberId(0xb2)];
    let conf = ConfState { voters, learners: vec![MemberId(0xd4)] };
    Snapshot { last, conf, data: Bytes::copy_from_slice(data) }
}

/// Runs up to `steps` disk operations. Returns the writer's final event, if it finished.
fn run(
    saver: &mut SnapshotWriter,
    ops: &mut DiskOps,
    disk: &mut MockDisk,
    steps: usize,
) -> Option<SaveEvent> {
    disk.submit(ops);
    for _ in 0..steps {
        for done in disk.step(false) {
            match saver.handle(&done, ops) {
                SaveEvent::Progress => disk.submit(ops),
                event => {
                    disk.submit(ops);
                    return Some(event);
                }
            }
        }
    }
    None
}

fn save(disk: &mut MockDisk, snapshot: &Snapshot) -> SaveEvent {
    let mut ops = DiskOps::default();
    let mut saver = SnapshotWriter::start(OWNER, snapshot, &mut ops);
    let event = run(&mut saver, &mut ops, disk, 1000).expect("the writer finishes");
    disk.run_all();
    event
}

#[test]
fn version_1_is_read_and_written() {
    let digits: Vec<char> = GOLDEN.chars().filter(|c| !c.is_whitespace()).collect();
    let byte = |pair: &[char]| u8::from_str_radix(&String::from_iter(pair), 16).unwrap();
    let golden: Bytes = digits.chunks(2).map(byte).collect();
    let expected = snapshot(id(3, 77), br#"{"Root":{}}"#);
    assert_eq!(decode(&golden), Ok((OWNER, expected.clone())));
    assert_eq!(encode(OWNER, &expected), golden);
}

#[test]
fn v3_state_is_written_as_version_2() {
    let expected = snapshot(id(3, 77), b"\x01\x05store");
    let mut file = encode(OWNER, &expected).to_vec();
    assert_eq!(file[8..12], [2, 0, 0, 0]);
    assert_eq!(decode(&file.clone().into()), Ok((OWNER, expected)));
    file[8] = 1;
    assert_eq!(decode(&file.into()), Err(SnapError::Damaged));
}

#[test]
fn later_version_is_distinguished_from_corruption() {
    let mut file = encode(OWNER, &snapshot(id(1, 1), b"x")).to_vec();
    file[8] = 4;
    assert_eq!(decode(&file.clone().into()), Err(SnapError::Damaged), "the CRC is of version 1");
    let content = file.len() - 4;
    let crc = crc32fast::hash(&file[..content]);
    file[content..].copy_from_slice(&crc.to_le_bytes());
    assert_eq!(decode(&file.clone().into()), Err(SnapError::Version(4)));
    file[0] = 0;
    assert_eq!(decode(&file.into()), Err(SnapError::Magic));
    assert_eq!(decode(&Bytes::new()), Err(SnapError::Damaged));
}

#[test]
fn saved_file_equals_encoded_snapshot() {
    let mut disk = MockDisk::default();
    for len in [0, 1, (1 << 20) - 1, 1 << 20, (2 << 20) + 7] {
        let data: Vec<u8> = (0..len).map(|n| (n % 251) as u8).collect();
        let snapshot = snapshot(id(2, len as u64), &data);
        assert_eq!(save(&mut disk, &snapshot), SaveEvent::Saved(snapshot.last));
        let path = format!("{DIR}/{:016x}-{len:016x}.snap", 2);
        assert!(disk.read(&path) == encode(OWNER, &snapshot));
    }
    let mut ops = DiskOps::default();
    SnapshotWriter::start(OWNER, &snapshot(id(1, 1), &vec![1; 3 << 20]), &mut ops);
    let long = |op: Op| matches!(op, Op::Write { bytes, .. } if bytes.len() > 1 << 20);
    assert!(!ops.drain().any(long));
}

#[test]
fn crash_leaves_complete_file_or_none() {
    let data: Vec<u8> = (0..3000).map(|n| (n % 255) as u8 + 1).collect();
    let snapshot = snapshot(id(2, 9), &data);
    for steps in 0..16 {
        for seed in 1..40 {
            let mut disk = MockDisk::default();
            let mut ops = DiskOps::default();
            let mut saver = SnapshotWriter::start(OWNER, &snapshot, &mut ops);
            let event = run(&mut saver, &mut ops, &mut disk, steps);
            disk.lose_power(&mut TestRng(seed));
            let found = candidates(&disk.list(DIR));
            if event.is_some() {
                assert_eq!(event, Some(SaveEvent::Saved(snapshot.last)));
                assert_eq!(found.len(), 1);
            }
            for candidate in found {
                assert_eq!(decode(&disk.read(&candidate.path)), Ok((OWNER, snapshot.clone())));
            }
            // Leftovers do not disturb the next save.
            assert_eq!(save(&mut disk, &snapshot), SaveEvent::Saved(snapshot.last));
            assert_eq!(disk.list(DIR).len(), 1);
        }
    }
}

#[test]
fn failed_save_is_reported_and_cleaned_up() {
    let mut disk = MockDisk::default();
    disk.fail_next_sync = true;
    let event = save(&mut disk, &snapshot(id(1, 5), b"data"));
    assert!(matches!(event, SaveEvent::Failed(_)), "{event:?}");
    assert_eq!(disk.list(DIR), []);
}

#[test]
fn newest_three_marked_snapshots_are_retained() {
    let mut disk = MockDisk::default();
    for index in 1..=6 {
        save(&mut disk, &snapshot(id(1, index), b"data"));
    }
    let left = |disk: &MockDisk| -> Vec<u64> {
        candidates(&disk.list(DIR)).iter().map(|candidate| candidate.id.index).collect()
    };
    let mut ops = DiskOps::default();
    let marks: Vec<LogId> = [1, 2, 3, 5].map(|index| id(1, index)).into();
    let mut dir = SnapshotDir::new(&disk.list(DIR), &marks, &mut ops);
    disk.submit(&mut ops);
    disk.run_all();
    assert_eq!(left(&disk), [5, 3, 2], "6 and 4 have no mark, 1 is too old");
    assert_eq!(dir.kept(), [id(1, 2), id(1, 3), id(1, 5)]);

    for index in [8, 9, 9] {
        save(&mut disk, &snapshot(id(1, index), b"data"));
        dir.on_mark_durable(id(1, index), &mut ops);
    }
    disk.submit(&mut ops);
    disk.run_all();
    assert_eq!(left(&disk), [9, 8, 5]);
}

#[test]
fn candidates_are_ordered_by_index_first() {
    let mut disk = MockDisk::default();
    for last in [id(9, 1), id(1, 9), id(2, 4), id(3, 4)] {
        save(&mut disk, &snapshot(last, b""));
    }
    let found: Vec<LogId> = candidates(&disk.list(DIR)).iter().map(|found| found.id).collect();
    assert_eq!(found, [id(1, 9), id(3, 4), id(2, 4), id(9, 1)]);
}

#[test]
fn newest_usable_snapshot_is_chosen() {
    let marks = [id(1, 10), id(1, 20), id(2, 30)];
    let readable = |indexes: &[u64]| -> Vec<Snapshot> {
        let all: BTreeMap<u64, LogId> = marks.iter().map(|mark| (mark.index, *mark)).collect();
        indexes
            .iter()
            .map(|n| snapshot(all.get(n).copied().unwrap_or_else(|| id(7, *n)), b""))
            .collect()
    };
    let chosen = |base: LogId, indexes: &[u64]| {
        choose(base, &marks, readable(indexes), &[]).map(|choice| {
            let index = choice.snapshot.map(|snapshot| snapshot.last.index);
            (index, choice.skipped.iter().map(|id| id.index).collect::<Vec<u64>>())
        })
    };
    assert_eq!(chosen(id(1, 5), &[10, 30, 20]), Ok((Some(30), vec![])));
    assert_eq!(chosen(id(1, 20), &[10, 20]), Ok((Some(20), vec![30])));
    assert_eq!(chosen(id(0, 0), &[10]), Ok((Some(10), vec![30, 20])));
    assert_eq!(chosen(id(0, 0), &[40]), Ok((None, vec![30, 20, 10])), "40 has no mark");
    let refusal = chosen(id(1, 15), &[10]).unwrap_err().into_refusal();
    assert!(refusal.hints.iter().any(|hint| hint.contains("000000000000001e.snap")), "{refusal:?}");
    assert!(chosen(id(2, 31), &[10, 20, 30]).is_err(), "the log begins after all snapshots");
    let nothing = choose(id(0, 0), &[], Vec::new(), &[]).unwrap();
    assert_eq!((nothing.snapshot, nothing.skipped), (None, vec![]));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    fn snapshot_round_trips_and_corruption_is_detected(
        term in any::<u64>(),
        index in any::<u64>(),
        voters in prop::collection::vec(any::<u64>().prop_map(MemberId), 0..9),
        learners in prop::collection::vec(any::<u64>().prop_map(MemberId), 0..9),
        data in prop::collection::vec(any::<u8>(), 0..300),
        damage in any::<prop::sample::Index>(),
        bit in 0..8_u32,
    ) {
        let conf = ConfState { voters, learners };
        let snapshot = Snapshot { last: id(term, index), conf, data: data.into() };
        let file = encode(OWNER, &snapshot);
        prop_assert_eq!(decode(&file), Ok((OWNER, snapshot)));
        let mut damaged = file.to_vec();
        damaged[damage.index(file.len())] ^= 1 << bit;
        prop_assert!(decode(&damaged.into()).is_err());
        prop_assert!(decode(&file.slice(..damage.index(file.len()))).is_err());
    }

    #[test]
    fn arbitrary_input_never_panics(
        mut bytes in prop::collection::vec(any::<u8>(), 0..300),
        valid_crc in any::<bool>(),
        counts in prop::collection::vec(prop_oneof![0..9_u64, any::<u64>()], 3),
    ) {
        if valid_crc && bytes.len() > 72 {
            // A correct CRC over wrong counts.
            bytes[..16].copy_from_slice(b"QUORSNP\n\x01\0\0\0\0\0\0\0");
            for (at, count) in counts.iter().enumerate() {
                bytes[48 + at * 8..56 + at * 8].copy_from_slice(&count.to_le_bytes());
            }
            let content = bytes.len() - 4;
            let crc = crc32fast::hash(&bytes[..content]);
            bytes[content..].copy_from_slice(&crc.to_le_bytes());
        }
        let _ = decode(&bytes.into());
    }
}
