//! Tests that the reader refuses damage that no crash can cause, and never panics.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use proptest::prelude::*;

use super::crash::heal;
use super::harness::WalHarness;
use super::replay;
use crate::base::disk::DiskOps;
use crate::base::disk::mock::TestRng;
use crate::base::id::LogId;
use crate::storage::wal::batch::UnsealedBatch;
use crate::storage::wal::header::{self, SegmentHeader};
use crate::storage::wal::{MAX_MARKS, MIN_SEGMENT_BYTES, SnapshotMark, WalBatch, segment};

/// Creates an idle log with several segments.
fn sample_harness(seed: u64, batches: usize) -> WalHarness {
    let mut world = WalHarness::new(seed);
    for n in 0..batches {
        let size = world.rng.below(900);
        let back = if n % 7 == 6 { 3 } else { 0 };
        world.append_entries(1 + n % 4, size, back);
        if n % 5 == 4 {
            world.append_mark(false);
        }
        if n % 3 == 0 {
            heal(&mut world);
        }
    }
    heal(&mut world);
    world
}

fn segments(world: &WalHarness) -> Vec<(String, Bytes)> {
    let mut files = world.files();
    files.retain(|(name, _)| name.ends_with(".wal"));
    files
}

fn sample(seed: u64, batches: usize) -> Vec<(String, Bytes)> {
    segments(&sample_harness(seed, batches))
}

/// The offset after the last batch of a segment.
fn protected_len(files: &[(String, Bytes)], at: usize) -> usize {
    let file = &files[at].1;
    let header = SegmentHeader::decode(file).unwrap();
    let scan = segment::read(file, header.salt, |_, _| Ok::<(), ()>(())).unwrap();
    scan.end as usize
}

fn flip(file: &Bytes, at: usize, bit: usize) -> Bytes {
    let mut bytes = file.to_vec();
    bytes[at] ^= 1 << bit;
    bytes.into()
}

#[test]
#[ignore = "slow"]
fn bit_flip_in_any_batch_is_refused() {
    let files = sample(5, 9);
    let intact = replay(&files).unwrap().unwrap();
    for which in 0..files.len() {
        let protected = protected_len(&files, which);
        assert!(protected > header::LEN as usize, "the sample has durable batches");
        for at in 0..files[which].1.len() {
            let mut damaged = files.clone();
            damaged[which].1 = flip(&files[which].1, at, at % 8);
            let found = replay(&damaged);
            if at < protected {
                let refusal = found.expect_err(&format!("{which} {at}"));
                assert!(refusal.message.contains(&files[which].0), "{refusal:?}");
            } else {
                let found = found.unwrap().unwrap();
                assert_eq!(intact.entries, found.entries);
                assert_eq!(found.tail.is_some(), which + 1 == files.len());
            }
        }
    }
}

#[test]
fn garbage_from_inside_the_last_header_is_refused() {
    let mut files = sample(5, 3);
    let last = files.len() - 1;
    let (file, end) = (files[last].1.clone(), protected_len(&files, last));
    let salt = SegmentHeader::decode(&file).unwrap().salt.to_le_bytes();
    let batch = file[..end].windows(salt.len()).rposition(|bytes| bytes == salt).unwrap();
    // The lengths of the batch and of its first record then reach into the zeros after the log.
    let mut bytes = file.to_vec();
    bytes[batch + salt.len()..end].fill(0x11);
    bytes[batch + salt.len() + 3] = 0x7f;
    files[last].1 = bytes.into();
    let refusal = replay(&files).unwrap_err();
    assert!(refusal.message.contains(&files[last].0), "{refusal:?}");
}

#[test]
fn mismatched_segments_are_refused() {
    let files = sample(7, 40);
    assert!(files.len() > 2, "{}", files.len());
    let assert_refused = |files: &[(String, Bytes)], expected: &str| {
        let refusal = replay(files).unwrap_err();
        let text = format!("{} {:?}", refusal.message, refusal.hints);
        assert!(text.contains(expected), "{text}");
    };
    let mut missing = files.clone();
    missing.remove(1);
    assert_refused(&missing, "missing");

    // The same history with another salt, as if two backups had been mixed.
    let mut mixed = files.clone();
    mixed[1].1 = sample(7 ^ 8, 40)[1].1.clone();
    mixed[1].0 = sample(7 ^ 8, 40)[1].0.clone();
    assert!(replay(&mixed).is_err());

    let mut cut = files.clone();
    cut[0].1 = cut[0].1.slice(..100);
    assert_refused(&cut, "header");

    let mut twice = files.clone();
    let (_, first) = twice[0].clone();
    twice.push(("0000000000000000-00000000000000ff.wal".into(), first));
    assert_refused(&twice, "second segment");

    let mut renamed = files.clone();
    renamed[0].0 = "0000000000000000-0000000000000002.wal".into();
    assert_refused(&renamed, "does not match the file name");

    let mut newer = files.clone();
    newer[0].1 = [&files[0].1[..8], &[2], &files[0].1[9..]].concat().into();
    assert_refused(&newer, "format version 2");

    let mut other_owner = files.clone();
    let header = SegmentHeader::decode(&files[1].1).unwrap();
    let owner = crate::base::id::LogOwner { member: crate::base::id::MemberId(2), ..header.owner };
    let header = SegmentHeader { owner, ..header };
    other_owner[1].1 = [&header.encode()[..], &files[1].1[header::LEN as usize..]].concat().into();
    assert_refused(&other_owner, "another log");

    let with_header = |change: fn(&mut SegmentHeader)| {
        let mut changed = files.clone();
        let mut header = SegmentHeader::decode(&files[1].1).unwrap();
        change(&mut header);
        let rest = &files[1].1[header::LEN as usize..];
        changed[1].1 = [&header.encode()[..], rest].concat().into();
        changed
    };
    assert_refused(
        &with_header(|header| header.previous.as_mut().unwrap().salt ^= 1),
        "does not follow",
    );
    assert_refused(
        &with_header(|header| header.previous.as_mut().unwrap().end -= 8),
        "does not continue",
    );
    assert_refused(
        &with_header(|header| header.previous.as_mut().unwrap().end += 8),
        "damaged at offset",
    );
    assert_refused(&with_header(|header| header.state.hard_state.term += 1), "does not continue");

    let mut other = files.clone();
    other[0].1 = Bytes::from_static(b"#!/bin/sh and some more");
    assert_refused(&other, "not a segment");
}

#[test]
fn stale_batch_with_wrong_previous_crc_is_cut() {
    let log = |seed: u64, votes: usize| {
        let mut world = WalHarness::new(9);
        world.rng = TestRng(seed);
        for _ in 0..votes {
            world.append_vote();
        }
        heal(&mut world);
        (segments(&world).remove(0), world.model().clone())
    };
    let ((name, two), model) = log(5, 2);
    let (_, three) = log(6, 3).0;
    // A vote takes 32 bytes of batch header, 12 of record header, 24 of content and 4 of padding.
    let batch = 72;
    let len = header::LEN as usize + 3 * batch;
    let spliced = [&two[..len - batch], &three[len - batch..]].concat().into();
    let found = replay(&[(name, spliced)]).unwrap().unwrap();
    assert_eq!(found.hard_state, model.hard_state);
    assert_eq!(found.tail.unwrap().at, (len - batch) as u64);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn noise_is_refused_only_in_batches_and_never_changes_them(
        seed in any::<u64>(),
        batches in 1..60_usize,
        which in any::<prop::sample::Index>(),
        position in any::<prop::sample::Index>(),
        noise in prop::collection::vec(any::<u8>(), 1..600),
    ) {
        let world = sample_harness(seed, batches);
        let files = segments(&world);
        let which = which.index(files.len());
        let file = &files[which].1;
        let at = position.index(file.len());
        let end = file.len().min(at + noise.len());
        let mut damaged = files.clone();
        damaged[which].1 =
            [&file[..at], &noise[..end - at], &file[end..]].concat().into();
        // Noise may destroy the batches that carry the last marks.
        let durable_offset = match SegmentHeader::decode(&damaged[which].1) {
            Ok(_) if which + 1 < files.len() => protected_len(&files, which) as u64,
            Ok(header) => {
                segment::read(&damaged[which].1, header.salt, |_, _| Ok::<(), ()>(())).unwrap().durable
            }
            Err(_) => u64::MAX,
        };
        let first = file.iter().zip(&damaged[which].1).position(|(a, b)| a != b);
        // Noise in the place of the next salt may have been a batch.
        match replay(&damaged) {
            Err(_) => prop_assert!(first.is_some_and(|first| first < protected_len(&files, which) + 8)),
            Ok(found) => {
                prop_assert!(first.is_none_or(|first| (first as u64) >= durable_offset));
                let found = found.unwrap();
                prop_assert!(world.history.iter().any(|model| model.matches(&found, 0)));
            }
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(
        bytes in prop::collection::vec(any::<u8>(), 0..2000),
        keep in 0..300_usize,
    ) {
        let intact = &sample(3, 2)[0];
        let mixed = [&intact.1[..keep], &bytes].concat();
        let _ = replay(&[(intact.0.clone(), mixed.into())]);
    }

    #[test]
    fn arbitrary_records_never_panic(
        numbers in prop::collection::vec((0..4_u8, any_edge_u64(), any_edge_u64()), 1..20),
    ) {
        let header = SegmentHeader::decode(&sample(3, 1)[0].1).unwrap();
        let mut file = SegmentHeader { state: Default::default(), ..header }.encode().to_vec();
        let mut prev_crc = header::crc(&file);
        for (kind, term, index) in numbers {
            let id = LogId { term, index };
            let entries = [super::entry(term, index, b"data")];
            let batch = match kind {
                0 => WalBatch { entries: &entries, ..WalBatch::default() },
                1 => WalBatch { mark: Some(SnapshotMark::Saved(id)), ..WalBatch::default() },
                2 => WalBatch { mark: Some(SnapshotMark::Installed(id)), ..WalBatch::default() },
                _ => WalBatch::default(),
            };
            let sealed =
                UnsealedBatch::new(&batch, None)
                    .seal(header.salt, file.len() as u64, header::LEN, prev_crc);
            prev_crc = sealed.crc;
            file.extend_from_slice(&sealed.bytes);
        }
        let name = "0000000000000000-0000000000000001.wal".into();
        if let Ok(Some(found)) = replay(&[(name, file.into())]) {
            let marks = found.marks.clone();
            prop_assert!(marks.len() <= MAX_MARKS);
            let _ = marks.first().map(|mark| found.check_continues(*mark));
            found.into_wal(1, MIN_SEGMENT_BYTES, &mut DiskOps::default());
        }
    }
}

fn any_edge_u64() -> impl Strategy<Value = u64> {
    prop_oneof![3 => 0..5_u64, 1 => u64::MAX - 3..=u64::MAX, 1 => any::<u64>()]
}
