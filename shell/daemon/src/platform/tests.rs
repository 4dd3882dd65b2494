//! Tests of disk operations on a real directory.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use bytes::Bytes;
use quorate_core::base::disk::{DiskError, DiskErrorKind, FileId, Op, OpOutput, Ticket};
use quorate_core::storage::disk_state::LOCK;
use quorate_core::storage::wal;
use quorate_shell::{DiskExecutor, FileOps as _};

use super::files::DataDir;

fn run(dir: &Path, ops: Vec<Op>) -> Vec<(u64, Result<OpOutput, DiskError>)> {
    let mut results = Vec::new();
    let mut executor = DiskExecutor::new(DataDir::new(dir.to_owned()));
    executor.run(ops, &mut |done| results.push((done.ticket.0, done.result)));
    results
}

fn write(file: u64, at: u64, text: &'static str) -> Op {
    Op::Write { file: FileId(file), at, bytes: Bytes::from_static(text.as_bytes()) }
}

fn sync(file: u64, ticket: u64) -> Op {
    Op::Sync { file: FileId(file), ticket: Ticket(ticket) }
}

fn kind(result: &Result<OpOutput, DiskError>) -> Option<DiskErrorKind> {
    result.as_ref().err().map(|error| error.kind)
}

#[test]
fn file_is_created_written_renamed_read_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("a/b");
    let results = run(
        &root,
        vec![
            Op::Lock { ticket: Ticket(1) },
            Op::MakeDir { path: "snap".into() },
            Op::Create { file: FileId(1), path: "snap/x.tmp".into() },
            Op::Preallocate { file: FileId(1), len: 4096, ticket: Ticket(2) },
            write(1, 0, "hello"),
            write(1, 5, " world, and more"),
            Op::Truncate { file: FileId(1), len: 11 },
            sync(1, 3),
            Op::Close { file: FileId(1) },
            Op::Rename { from: "snap/x.tmp".into(), to: "snap/x".into() },
            Op::SyncDir { path: "snap".into(), ticket: Ticket(4) },
            Op::Read { path: "snap/x".into(), ticket: Ticket(5) },
            Op::List { path: "snap".into(), ticket: Ticket(6) },
            Op::Remove { path: "snap/x".into() },
            Op::Remove { path: "snap/x".into() },
            Op::List { path: "snap".into(), ticket: Ticket(7) },
            Op::List { path: "absent".into(), ticket: Ticket(8) },
            Op::Read { path: "absent".into(), ticket: Ticket(9) },
        ],
    );
    let tickets: Vec<u64> = results.iter().map(|(ticket, _)| *ticket).collect();
    assert_eq!(tickets, [1, 2, 3, 4, 5, 6, 7, 8, 9]);
    assert_eq!(results[4].1, Ok(OpOutput::Bytes(Bytes::from_static(b"hello world"))));
    let Ok(OpOutput::Entries(entries)) = &results[5].1 else { panic!("{:?}", results[5]) };
    let entries: Vec<_> = entries.iter().map(|e| (e.name.as_str(), e.is_dir, e.len)).collect();
    assert_eq!(entries, [("x", false, 11)]);
    assert_eq!(results[6].1, Ok(OpOutput::Entries(Vec::new())));
    assert_eq!(results[7].1, Ok(OpOutput::Entries(Vec::new())));
    assert_eq!(kind(&results[8].1), Some(DiskErrorKind::NotFound));
    let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&root), 0o700);
    assert_eq!(mode(&root.join("snap")), 0o700);
    assert_eq!(mode(&root.join("member").join(LOCK)), 0o600);
}

#[test]
fn lock_is_held_until_data_dir_is_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let mut first = DataDir::new(dir.path().to_owned());
    first.lock().unwrap();
    let lock = vec![Op::Lock { ticket: Ticket(1) }];
    assert_eq!(kind(&run(dir.path(), lock.clone())[0].1), Some(DiskErrorKind::Locked));
    drop(first);
    assert_eq!(run(dir.path(), lock)[0].1, Ok(OpOutput::Nothing));
}

#[test]
fn create_fails_if_file_exists() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("x"), "kept").unwrap();
    let results = run(
        dir.path(),
        vec![
            Op::Create { file: FileId(1), path: "x".into() },
            write(1, 0, "lost"),
            sync(1, 1),
            sync(1, 2),
        ],
    );
    assert_eq!(kind(&results[0].1), Some(DiskErrorKind::Other));
    assert_eq!(results[0].1, results[1].1);
    assert_eq!(std::fs::read(dir.path().join("x")).unwrap(), b"kept");
}

#[test]
fn zeros_after_small_writes_change_neither_content_nor_length() {
    let dir = tempfile::tempdir().unwrap();
    let mut files = DataDir::new(dir.path().to_owned());
    let mut file = files.create("x").unwrap();
    let mut expected = vec![0; 500_000];
    files.preallocate(&mut file, 500_000).unwrap();
    for (at, len) in [(0, 9), (200_000, 50_000), (140_000, 9), (260_000, 9), (9, 9), (490_000, 9)] {
        expected[at..at + len].fill(7);
        files.write(&mut file, at as u64, &vec![7; len]).unwrap();
        // Only a series of small writes gets zeros.
        (0..10).for_each(|_| files.write(&mut file, 0, &[7]).unwrap());
    }
    assert!(files.read("x").unwrap() == expected);
}

#[test]
fn removing_a_log_file_leaves_its_other_links_whole() {
    let dir = tempfile::tempdir().unwrap();
    let mut files = DataDir::new(dir.path().to_owned());
    files.make_dir(wal::DIR).unwrap();
    let path = format!("{}/0.wal", wal::DIR);
    let file = files.create(&path).unwrap().file;
    file.set_len(64 << 20).unwrap();
    std::fs::hard_link(files.path(&path), dir.path().join("backup")).unwrap();
    files.remove(&path).unwrap();
    assert!(!files.path(&path).exists());
    std::thread::sleep(std::time::Duration::from_millis(300));
    assert_eq!(file.metadata().unwrap().len(), 64 << 20);
}
