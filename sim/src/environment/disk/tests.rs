use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_core::base::disk::{DiskErrorKind, FileId, Op, OpOutput, Ticket};

use super::file::SECTOR;
use super::{Disk, FileSystem};
use crate::rng::{RngStream, SimRng};

const F: FileId = FileId(1);
const T: Ticket = Ticket(1);

fn path(name: &str) -> Arc<str> {
    Arc::from(name)
}

fn create(disk: &mut Disk, name: &str) {
    disk.perform(Op::Create { file: F, path: path(name) });
}

fn write(disk: &mut Disk, at: u64, bytes: &'static [u8]) {
    disk.perform(Op::Write { file: F, at, bytes: Bytes::from_static(bytes) });
}

fn sync(disk: &mut Disk) -> Result<OpOutput, DiskErrorKind> {
    let done = disk.perform(Op::Sync { file: F, ticket: T }).expect("a ticket");
    done.result.map_err(|e| e.kind)
}

fn sync_dir(disk: &mut Disk, name: &str) {
    let done = disk.perform(Op::SyncDir { path: path(name), ticket: T }).expect("a ticket");
    assert_eq!(done.result, Ok(OpOutput::Nothing));
}

fn read(disk: &mut Disk, name: &str) -> Result<Vec<u8>, DiskErrorKind> {
    let done = disk.perform(Op::Read { path: path(name), ticket: T }).expect("a ticket");
    match done.result {
        Ok(OpOutput::Bytes(bytes)) => Ok(bytes.to_vec()),
        Ok(other) => panic!("a read found {other:?}"),
        Err(e) => Err(e.kind),
    }
}

fn rng(seed: u64) -> SimRng {
    SimRng::new(seed, RngStream::Disk)
}

#[test]
fn synced_data_and_entries_survive_every_crash() {
    for seed in 0..200 {
        let mut disk = Disk::default();
        disk.perform(Op::MakeDir { path: path("a/b") });
        create(&mut disk, "a/b/f");
        write(&mut disk, 0, b"durable");
        assert_eq!(sync(&mut disk), Ok(OpOutput::Nothing));
        for dir in ["a/b", "a", ""] {
            sync_dir(&mut disk, dir);
        }
        disk.lose_power(&mut rng(seed));
        assert_eq!(read(&mut disk, "a/b/f"), Ok(b"durable".to_vec()));
    }
}

#[test]
fn synced_file_may_vanish_without_directory_sync() {
    let outcomes: Vec<bool> = (0..100)
        .map(|seed| {
            let mut disk = Disk::default();
            create(&mut disk, "f");
            write(&mut disk, 0, b"data");
            assert_eq!(sync(&mut disk), Ok(OpOutput::Nothing));
            disk.lose_power(&mut rng(seed));
            read(&mut disk, "f").is_ok()
        })
        .collect();
    assert!(outcomes.contains(&true) && outcomes.contains(&false));
}

#[test]
fn power_loss_drops_tears_and_reorders_unsynced_writes() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..2000 {
        let mut disk = Disk::default();
        create(&mut disk, "f");
        sync_dir(&mut disk, "");
        write(&mut disk, 0, &[b'a'; 2 * SECTOR]);
        write(&mut disk, 2 * SECTOR as u64, &[b'b'; 2 * SECTOR]);
        disk.lose_power(&mut rng(seed));
        let content = read(&mut disk, "f").expect("its entry is durable");
        assert!(content.chunks(SECTOR).all(|it| it == [it[0]; SECTOR]), "a sector is torn");
        seen.insert(Vec::from_iter(content.into_iter().step_by(SECTOR)));
    }
    let expect: [&[u8]; 7] = [b"", b"aa", b"aabb", b"\0\0bb", b"a\0bb", b"aab", b"a"];
    for content in expect {
        assert!(seen.contains(content), "{content:?} in {seen:?}");
    }
}

#[test]
fn kill_keeps_writes_visible_but_not_durable() {
    let mut gone = 0;
    for seed in 0..100 {
        let mut disk = Disk::default();
        create(&mut disk, "f");
        sync_dir(&mut disk, "");
        write(&mut disk, 0, b"data");
        disk.kill();
        assert_eq!(read(&mut disk, "f"), Ok(b"data".to_vec()));
        disk.lose_power(&mut rng(seed));
        gone += usize::from(read(&mut disk, "f") != Ok(b"data".to_vec()));
    }
    assert!(gone > 10, "{gone}");
}

#[test]
fn rename_is_atomic_across_power_loss() {
    for seed in 0..200 {
        let mut disk = Disk::default();
        create(&mut disk, "old");
        write(&mut disk, 0, b"1");
        assert_eq!(sync(&mut disk), Ok(OpOutput::Nothing));
        sync_dir(&mut disk, "");
        disk.perform(Op::Create { file: FileId(2), path: path("new") });
        disk.perform(Op::Write { file: FileId(2), at: 0, bytes: Bytes::from_static(b"2") });
        disk.perform(Op::Sync { file: FileId(2), ticket: T });
        disk.perform(Op::Rename { from: path("new"), to: path("old") });
        disk.lose_power(&mut rng(seed));
        let content = read(&mut disk, "old").expect("the old or the new file exists");
        assert!(content == b"1" || content == b"2", "{content:?}");
        if content == b"2" {
            assert_eq!(read(&mut disk, "new"), Err(DiskErrorKind::NotFound));
        }
    }
}

#[test]
fn full_disk_refuses_growth_but_allows_preallocated_writes() {
    let mut disk = Disk::default();
    create(&mut disk, "f");
    disk.perform(Op::Preallocate { file: F, len: 8, ticket: T });
    disk.set_full(true);
    let done = disk.perform(Op::Preallocate { file: F, len: 16, ticket: T }).expect("a ticket");
    assert_eq!(done.result.map_err(|e| e.kind), Err(DiskErrorKind::NoSpace));
    write(&mut disk, 0, b"12345678");
    assert_eq!(sync(&mut disk), Ok(OpOutput::Nothing), "reserved space can be written");
    write(&mut disk, 8, b"9");
    assert_eq!(sync(&mut disk), Err(DiskErrorKind::NoSpace));
    disk.set_full(false);
    write(&mut disk, 8, b"9");
    assert_eq!(sync(&mut disk), Ok(OpOutput::Nothing));
}

#[test]
fn lock_is_held_until_process_exits() {
    let mut disk = Disk::default();
    let lock = |disk: &mut Disk| {
        let done = disk.perform(Op::Lock { ticket: T }).expect("a ticket");
        done.result.map_err(|e| e.kind)
    };
    assert!(!disk.files().is_locked());
    for _ in 0..2 {
        assert_eq!(lock(&mut disk), Ok(OpOutput::Nothing));
        assert!(disk.files().is_locked());
    }
    disk.kill();
    assert!(!disk.files().is_locked());
    assert_eq!(lock(&mut disk), Ok(OpOutput::Nothing));
}

#[test]
fn sync_reports_failed_create() {
    let mut disk = Disk::default();
    create(&mut disk, "missing/f");
    let done = disk.perform(Op::Sync { file: F, ticket: T }).expect("a ticket");
    let error = done.result.expect_err("there is no such directory");
    assert!(error.message.contains("no such directory"), "{error:?}");
}

#[test]
fn listing_shows_files_and_directories_of_one_level() {
    let mut disk = Disk::default();
    disk.perform(Op::MakeDir { path: path("d/e") });
    create(&mut disk, "d/f");
    let done = disk.perform(Op::List { path: path("d"), ticket: T }).expect("a ticket");
    let Ok(OpOutput::Entries(entries)) = done.result else { panic!("no entries") };
    let names: Vec<(&str, bool)> = entries.iter().map(|e| (e.name.as_str(), e.is_dir)).collect();
    assert_eq!(names, [("e", true), ("f", false)]);
    let done = disk.perform(Op::List { path: path(""), ticket: T }).expect("a ticket");
    let Ok(OpOutput::Entries(entries)) = done.result else { panic!("no entries") };
    assert_eq!(entries.len(), 1);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// For any mix of writes and syncs, a crash never changes bytes that were synced and not
    /// written again.
    #[test]
    fn crash_preserves_synced_bytes(
        writes in prop::collection::vec((0u64..64, 1u8..255, prop::bool::ANY), 1..40),
        seed in 0u64..1000,
    ) {
        let mut disk = Disk::default();
        create(&mut disk, "f");
        sync_dir(&mut disk, "");
        let mut expected: Vec<Option<u8>> = vec![None; 64];
        let mut visible: Vec<Option<u8>> = vec![None; 64];
        for (at, byte, synced) in writes {
            let bytes = Bytes::copy_from_slice(&[byte]);
            disk.perform(Op::Write { file: F, at, bytes });
            visible[at as usize] = Some(byte);
            expected[at as usize] = None;
            if synced {
                prop_assert_eq!(sync(&mut disk), Ok(OpOutput::Nothing));
                expected.clone_from(&visible);
            }
        }
        disk.lose_power(&mut rng(seed));
        let content = read(&mut disk, "f").expect("its entry is durable");
        for (at, byte) in expected.iter().enumerate() {
            if let Some(byte) = byte {
                prop_assert_eq!(content.get(at), Some(byte));
            }
        }
    }
}

#[test]
fn renamed_directory_is_durable_after_a_sync_of_its_parent() {
    let mut files = FileSystem::default();
    files.make_dir("old/inner");
    for path in ["old/inner/file", "older"] {
        files.create(path).expect("a new file");
    }
    for dir in ["", "old", "old/inner"] {
        files.sync_dir(dir);
    }
    assert_eq!(files.rename("old", "new".into()), Ok(()));
    let found = |files: &FileSystem| {
        ["old/inner/file", "new/inner/file", "older"].map(|path| files.peek(path).is_some())
    };
    assert_eq!(found(&files), [false, true, true]);
    assert_eq!(found(&files.durable_copy()), [true, false, true]);
    files.sync_dir("");
    assert_eq!(found(&files.durable_copy()), [false, true, true]);
}
