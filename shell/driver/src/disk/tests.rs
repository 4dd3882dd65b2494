//! Tests the executor on a file system that records its calls and fails on demand.

use super::*;

#[derive(Default)]
struct MockFiles {
    calls: Vec<String>,
    fails: Vec<&'static str>,
}

impl MockFiles {
    fn record(&mut self, call: String) -> Result<(), DiskError> {
        let fails = self.fails.contains(&call.as_str());
        self.calls.push(call.clone());
        let full = call.starts_with("preallocate");
        let kind = if full { DiskErrorKind::NoSpace } else { DiskErrorKind::Other };
        if fails { Err(DiskError { kind, message: call }) } else { Ok(()) }
    }
}

impl FileOps for MockFiles {
    type File = String;

    fn lock(&mut self) -> Result<(), DiskError> {
        self.record("lock".to_owned())
    }
    fn make_dir(&mut self, path: &str) -> Result<(), DiskError> {
        self.record(format!("make_dir {path}"))
    }
    fn list(&mut self, path: &str) -> Result<Vec<DirEntry>, DiskError> {
        self.record(format!("list {path}")).map(|()| Vec::new())
    }
    fn read(&mut self, path: &str) -> Result<Bytes, DiskError> {
        self.record(format!("read {path}")).map(|()| Bytes::new())
    }
    fn create(&mut self, path: &str) -> Result<String, DiskError> {
        self.record(format!("create {path}")).map(|()| path.to_owned())
    }
    fn open(&mut self, path: &str) -> Result<String, DiskError> {
        self.record(format!("open {path}")).map(|()| path.to_owned())
    }
    fn preallocate(&mut self, file: &mut String, len: u64) -> Result<(), DiskError> {
        self.record(format!("preallocate {file} {len}"))
    }
    fn write(&mut self, file: &mut String, at: u64, _: &[u8]) -> Result<(), DiskError> {
        self.record(format!("write {file} {at}"))
    }
    fn truncate(&mut self, file: &mut String, len: u64) -> Result<(), DiskError> {
        self.record(format!("truncate {file} {len}"))
    }
    fn sync(&mut self, file: &mut String) -> Result<(), DiskError> {
        self.record(format!("sync {file}"))
    }
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        self.record(format!("rename {from} {to}"))
    }
    fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        self.record(format!("remove {path}"))
    }
    fn sync_dir(&mut self, path: &str) -> Result<(), DiskError> {
        self.record(format!("sync_dir {path}"))
    }
}

/// A ticket, and the name of the failed operation, if any.
#[derive(Debug, PartialEq, Eq)]
struct TicketResult(u64, Result<(), String>);

/// Returns the calls to the file system, and the result for each ticket.
fn run(fails: &[&'static str], ops: Vec<Op>) -> (Vec<String>, Vec<TicketResult>) {
    let mut executor =
        DiskExecutor::new(MockFiles { fails: fails.to_vec(), ..MockFiles::default() });
    let mut results = Vec::new();
    executor.run(ops, &mut |OpResult { ticket, result }| {
        results.push(TicketResult(ticket.0, result.map(drop).map_err(|error| error.message)));
    });
    (executor.files.calls, results)
}

fn create(file: u64, path: &str) -> Op {
    Op::Create { file: FileId(file), path: path.into() }
}

fn write(file: u64, at: u64) -> Op {
    Op::Write { file: FileId(file), at, bytes: Bytes::from_static(b"x") }
}

fn sync(file: u64, ticket: u64) -> Op {
    Op::Sync { file: FileId(file), ticket: Ticket(ticket) }
}

fn sync_dir(ticket: u64) -> Op {
    Op::SyncDir { path: "d".into(), ticket: Ticket(ticket) }
}

#[test]
fn queued_syncs_of_one_file_are_merged() {
    let ops = vec![create(1, "a"), write(1, 0), sync(1, 1), write(1, 1), sync(1, 2), sync(1, 3)];
    let (calls, results) = run(&[], ops);
    assert_eq!(calls, ["create a", "write a 0", "write a 1", "sync a"]);
    assert_eq!(
        results,
        [TicketResult(1, Ok(())), TicketResult(2, Ok(())), TicketResult(3, Ok(()))]
    );
}

#[test]
fn sync_is_deferred_only_past_writes_of_its_file() {
    let (calls, results) = run(
        &[],
        vec![
            create(1, "a"),
            create(2, "b"),
            sync(1, 1),
            write(2, 0),
            sync(2, 2),
            Op::Truncate { file: FileId(2), len: 0 },
            sync(2, 3),
            Op::Rename { from: "b".into(), to: "c".into() },
            sync(1, 4),
            Op::Close { file: FileId(1) },
        ],
    );
    let expected = [
        "create a",
        "create b",
        "sync a",
        "write b 0",
        "sync b",
        "truncate b 0",
        "sync b",
        "rename b c",
        "sync a",
    ];
    assert_eq!(calls, expected);
    assert_eq!(results.iter().map(|result| result.0).collect::<Vec<_>>(), [1, 2, 3, 4]);
}

#[test]
fn failed_write_fails_every_sync_and_skips_later_writes() {
    let ops = vec![
        create(1, "a"),
        write(1, 0),
        write(1, 1),
        sync(1, 1),
        write(1, 2),
        sync(1, 2),
        Op::Preallocate { file: FileId(1), len: 9, ticket: Ticket(3) },
        create(2, "b"),
        sync(2, 4),
    ];
    let (calls, results) = run(&["write a 0"], ops);
    assert_eq!(calls, ["create a", "write a 0", "create b", "sync b"]);
    let failed = || Err("write a 0".to_owned());
    assert_eq!(
        results,
        [
            TicketResult(1, failed()),
            TicketResult(2, failed()),
            TicketResult(3, failed()),
            TicketResult(4, Ok(()))
        ]
    );
}

#[test]
fn failed_sync_is_never_retried() {
    let mut executor =
        DiskExecutor::new(MockFiles { fails: vec!["sync a"], ..MockFiles::default() });
    let mut results = Vec::new();
    let mut report = |done: OpResult| results.push(done.result.is_ok());
    executor.run(vec![create(1, "a"), sync(1, 1)], &mut report);
    executor.files.fails.clear();
    executor.run(vec![write(1, 0), sync(1, 2)], &mut report);
    assert_eq!(results, [false, false]);
    assert_eq!(executor.files.calls, ["create a", "sync a"]);
}

#[test]
fn sync_fails_if_the_file_is_not_open() {
    let (_, results) = run(
        &["open a"],
        vec![Op::Open { file: FileId(1), path: "a".into() }, sync(1, 1), sync(7, 2)],
    );
    assert_eq!(results[0], TicketResult(1, Err("open a".to_owned())));
    assert_eq!(
        results[1],
        TicketResult(2, Err("operation on file 7, which is not open".to_owned()))
    );
}

#[test]
fn file_stays_usable_after_preallocation_finds_no_space() {
    let ops = vec![
        create(1, "a"),
        Op::Preallocate { file: FileId(1), len: 9, ticket: Ticket(1) },
        write(1, 0),
        sync(1, 2),
    ];
    let (_, results) = run(&["preallocate a 9"], ops);
    assert_eq!(
        results,
        [TicketResult(1, Err("preallocate a 9".to_owned())), TicketResult(2, Ok(()))]
    );
}

#[test]
fn file_reports_why_its_directory_was_not_created() {
    let ops = vec![Op::MakeDir { path: "d".into() }, create(1, "d/a"), sync(1, 1)];
    let (_, results) = run(&["make_dir d", "create d/a"], ops);
    assert_eq!(results, [TicketResult(1, Err("make_dir d".to_owned()))]);
}

#[test]
fn failed_rename_is_reported_once_by_the_directory_sync() {
    let rename = || Op::Rename { from: "d/a".into(), to: "d/b".into() };
    let ops = vec![rename(), sync_dir(1), sync_dir(2), rename(), sync_dir(3)];
    let (calls, results) = run(&["rename d/a d/b"], ops);
    assert_eq!(calls.iter().filter(|call| *call == "sync_dir d").count(), 1);
    assert!(results[0].1.is_err() && results[1].1.is_ok() && results[2].1.is_err());
    let read = Op::Read { path: "d/b".into(), ticket: Ticket(1) };
    let (_, results) = run(&["rename d/a d/b"], vec![rename(), read]);
    assert_eq!(results, [TicketResult(1, Err("rename d/a d/b".to_owned()))]);
}
