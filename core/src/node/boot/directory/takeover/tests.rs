//! Tests takeovers of directories that etcd or its restore wrote, with a crash at every step.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use super::*;
use crate::base::disk::mock::{MockDisk, TestRng};
use crate::base::disk::{DiskError, DiskErrorKind, FileId};
use crate::base::time::{Instant, Now, WallTime};
use crate::config::Settings;
use crate::interface::{Exit, Input, Output};
use crate::node::Node;
use crate::raft::Entry;
use crate::storage::disk_state::ROOT;
use crate::storage::etcd_dir::{DATABASE_FILE, EtcdDirReader, EtcdSubdir};
use crate::storage::etcd_files::FIRST_SEGMENT;
use crate::storage::wal::MIN_SEGMENT_BYTES;

/// One of three members, restored with `--bump-revision 1000`.
const LOG: &[u8] = include_bytes!(
    "../../../../../tests/data/etcd-3.5.30/restored/0000000000000000-0000000000000000.wal"
);
const DATABASE: &[u8] = include_bytes!("../../../../../tests/data/etcd-3.5.30/restored/db");
const REVISION: i64 = 1009;

/// The log of a member that has run.
const USED_LOG: &[u8] = include_bytes!(
    "../../../../../tests/data/etcd-3.5.30/killed/0000000000000000-0000000000000000.wal"
);

/// The places of etcd's log: in its directory, or in `-wal-dir`.
const WAL_DIRS: [&str; 2] = ["member/wal", WAL];

fn restore_into(disk: &mut MockDisk, wal_dir: &str) {
    disk.add_durable("member/snap/db", DATABASE);
    disk.add_durable(&format!("{wal_dir}/{FIRST_SEGMENT}"), LOG);
}

fn restored(wal_dir: &str) -> MockDisk {
    let mut disk = MockDisk::default();
    restore_into(&mut disk, wal_dir);
    disk
}

/// Boots a node. Returns `None` if it needs more than `max_ops` disk operations.
fn boot(disk: &mut MockDisk, wal_dir: &str, max_ops: usize) -> Option<Result<Node, Refusal>> {
    boot_with(Settings::new(), disk, wal_dir, max_ops)
}

fn boot_with(
    settings: Settings,
    disk: &mut MockDisk,
    wal_dir: &str,
    max_ops: usize,
) -> Option<Result<Node, Refusal>> {
    let mut config = Config::validate(settings, [7; 32]).unwrap();
    config.storage.wal_segment_bytes = MIN_SEGMENT_BYTES;
    config.storage.wal_dir = (wal_dir == WAL).then(|| "/log".into());
    let now = Now { mono: Instant::from_nanos(1), wall: WallTime::from_unix_nanos(1) };
    let layout = config.layout();
    let mut ops = VecDeque::new();
    let mut node = Node::new(config, [1; 32], now);
    let mut inputs = VecDeque::from([Input::Wake]);
    disk.kill_process();
    for _ in 0..max_ops {
        while let Some(input) = inputs.pop_front() {
            let mut outputs = Vec::new();
            node.handle(now, input, &mut outputs);
            for output in outputs {
                match output {
                    Output::Disk(op) => ops.push_back(op),
                    Output::Listen { .. } => inputs.push_back(Input::Listening { result: Ok(()) }),
                    Output::Http { call, .. } => {
                        inputs.push_back(Input::Http { call, result: Err("refused".into()) });
                    }
                    Output::Halt(Exit::Refused(refusal, _)) => return Some(Err(refusal)),
                    _ => {}
                }
            }
        }
        if node.has_started() {
            return Some(Ok(node));
        }
        let op = ops.pop_front().expect("the boot waits for the disk");
        inputs.extend(execute(disk, layout, op).map(Input::Disk));
    }
    None
}

/// Executes an operation as a driver with this layout does.
fn execute(disk: &mut MockDisk, layout: DirLayout, mut op: Op) -> Option<OpResult> {
    let Some((guard, _)) = layout.guard() else {
        disk.push(op);
        return disk.run_all().pop();
    };
    let create = |path: &str| Op::Create { file: FileId(0), path: path.into() };
    let sync_member = Op::SyncDir { path: MEMBER.into(), ticket: Ticket(0) };
    match &op {
        Op::List { path, ticket } => {
            let list = |path: &str| match path == guard && has_guard(disk) {
                true => Err(DiskError { kind: DiskErrorKind::Other, message: "a file".into() }),
                false => Ok(disk.list(path)),
            };
            let result = layout.list(path, list).map(OpOutput::Entries);
            return Some(OpResult { ticket: *ticket, result });
        }
        // The mock lists no empty directory.
        Op::MakeDir { path } if &**path == INTERIM_GUARD => op = create(INTERIM_GUARD),
        Op::Lock { .. } => disk.push(create("member/quorate.lock")),
        Op::Create { .. } if !has_guard(disk) => {
            disk.push(create(guard));
            disk.push(sync_member);
        }
        Op::SyncDir { path, .. } if path.is_empty() => disk.push(sync_member),
        _ => {}
    }
    disk.run_all();
    let paths = match &mut op {
        Op::Rename { from, to } => Vec::from([from, to]),
        Op::MakeDir { path }
        | Op::Read { path, .. }
        | Op::Create { path, .. }
        | Op::Open { path, .. }
        | Op::Remove { path }
        | Op::SyncDir { path, .. } => Vec::from([path]),
        _ => Vec::new(),
    };
    for path in paths {
        *path = layout.path(path).into();
    }
    disk.push(op);
    disk.run_all().pop()
}

fn has_guard(disk: &MockDisk) -> bool {
    disk.list(MEMBER).iter().any(|entry| entry.name == "snap" && !entry.is_dir)
}

fn start(disk: &mut MockDisk, wal_dir: &str) -> Result<Node, Refusal> {
    boot(disk, wal_dir, usize::MAX).unwrap()
}

fn root_names(disk: &MockDisk) -> Vec<String> {
    disk.list("").into_iter().map(|entry| entry.name).collect()
}

fn assert_taken_over(disk: &mut MockDisk, wal_dir: &str) {
    let node = start(disk, wal_dir).unwrap();
    let member = node.inspect().unwrap();
    assert_eq!((member.keys.revision(), member.keys.compacted()), (REVISION, REVISION));
    assert_eq!((member.cluster.members.len(), member.raft.term()), (3, 1));
    assert_eq!(root_names(disk), ["member.imported", ROOT]);
    let log = match wal_dir {
        WAL => format!("{WAL}/{FIRST_SEGMENT}{IMPORTED_SUFFIX}"),
        _ => format!("member.imported/wal/{FIRST_SEGMENT}"),
    };
    assert!(disk.read("member.imported/snap/db") == DATABASE && disk.read(&log) == LOG);
}

#[test]
#[ignore = "slow"]
fn takeover_survives_crashes_at_every_step() {
    let mut rng = TestRng(1);
    for wal_dir in WAL_DIRS {
        let is_enough = |ops: &usize| boot(&mut restored(wal_dir), wal_dir, *ops).is_some();
        let total = (1..).find(is_enough).unwrap();
        assert!(total > 40, "{total}");
        for (first, round) in (0..=total).flat_map(|ops| (0..4).map(move |round| (ops, round))) {
            let mut disk = restored(wal_dir);
            for (ops, loses_power) in [(first, round > 0), (rng.below(total), true)] {
                let refusal = boot(&mut disk, wal_dir, ops).and_then(Result::err);
                assert_eq!(refusal, None, "{wal_dir}, after {first} operations");
                if loses_power {
                    disk.lose_power(&mut rng);
                }
            }
            assert_taken_over(&mut disk, wal_dir);
        }
    }
}

#[test]
#[ignore = "slow"]
fn takeover_below_member_is_guarded_and_survives_crashes_at_every_step() {
    let (mut rng, wal_dir) = (TestRng(1), WAL_DIRS[0]);
    let mut settings = Settings::new();
    settings.layout_found(DirLayout::Member);
    let boot = |disk: &mut MockDisk, ops| boot_with(settings.clone(), disk, wal_dir, ops);
    let total = (1..).find(|ops| boot(&mut restored(wal_dir), *ops).is_some()).unwrap();
    for (first, round) in (0..=total).flat_map(|ops| [(ops, 0), (ops, 1)]) {
        let mut disk = restored(wal_dir);
        for (ops, loses_power) in [(first, round > 0), (rng.below(total), true)] {
            assert_eq!(boot(&mut disk, ops).and_then(Result::err), None, "after {first}");
            if loses_power {
                disk.lose_power(&mut rng);
            }
            let is_intact = etcd_files::has(&disk.list("member/snap"), DATABASE_FILE);
            let is_guarded = has_guard(&disk) || etcd_files::has(&disk.list(""), INTERIM_GUARD);
            assert!(is_intact || is_guarded, "after {first} operations");
        }
        let node = boot(&mut disk, usize::MAX).unwrap().unwrap();
        assert_eq!(node.inspect().unwrap().keys.revision(), REVISION);
        assert_eq!(root_names(&disk), [MEMBER]);
        assert!(has_guard(&disk) && disk.read("member/imported/snap/db") == DATABASE);
    }
}

#[test]
fn takeover_continues_after_the_disk_was_full() {
    for (wal_dir, copy_on_write) in WAL_DIRS.into_iter().zip([false, true]) {
        let mut disk = restored(wal_dir);
        (disk.full, disk.copy_on_write) = (true, copy_on_write);
        let refusal = start(&mut disk, wal_dir).unwrap_err();
        assert!(refusal.hints[1].contains("intact in member.importing"), "{refusal:?}");
        disk.full = false;
        assert_taken_over(&mut disk, wal_dir);
    }
}

#[test]
fn second_restore_is_refused_until_the_earlier_member_is_gone() {
    let wal_dir = WAL_DIRS[0];
    let mut disk = restored(wal_dir);
    assert_taken_over(&mut disk, wal_dir);
    restore_into(&mut disk, wal_dir);
    let refusal = start(&mut disk, wal_dir).unwrap_err();
    assert!(refusal.message.ends_with("has data of Quorate, and of etcd in member"), "{refusal:?}");

    disk.push(Op::Rename { from: ROOT.into(), to: "old".into() });
    disk.run_all();
    start(&mut disk, wal_dir).unwrap();
    assert_eq!(root_names(&disk), ["member.imported", "member.imported.2", "old", ROOT]);
}

#[test]
fn directory_that_is_not_a_complete_restore_is_refused_unchanged() {
    let log = format!("member/wal/{FIRST_SEGMENT}");
    let earlier = format!("{WAL}/0000000000000000-0000000000000001.wal");
    for (path, content, message) in [
        (&*log, USED_LOG, "was written by etcd"),
        (&*log, &LOG[..LOG.len() / 2], "was written by etcd"),
        ("member/snap/db", &DATABASE[..9000], "cannot take over the restored data"),
        ("member.importing/snap/db", DATABASE, "has both member and member.importing"),
        (&*earlier, LOG, "of etcd in member"),
    ] {
        let mut disk = restored(WAL_DIRS[0]);
        disk.add_durable(path, content);
        let before = root_names(&disk);
        let refusal = start(&mut disk, WAL_DIRS[0]).unwrap_err();
        assert!(refusal.message.contains(message) && refusal.hints.len() > 1, "{refusal:?}");
        assert_eq!(root_names(&disk), before, "{message}");
    }
}

/// The files of a member that was killed: its log, and the content of `member/snap`.
struct Killed(&'static [u8], &'static [(&'static str, &'static [u8])]);

const KILLED_3_5: Killed = Killed(
    USED_LOG,
    &[(DATABASE_FILE, include_bytes!("../../../../../tests/data/etcd-3.5.30/killed/db"))],
);
const KILLED_3_6: Killed = Killed(
    include_bytes!(
        "../../../../../tests/data/etcd-3.6.6/killed/0000000000000000-0000000000000000.wal"
    ),
    &[
        (DATABASE_FILE, include_bytes!("../../../../../tests/data/etcd-3.6.6/killed/db")),
        (
            "0000000000000002-0000000000000011.snap",
            include_bytes!(
                "../../../../../tests/data/etcd-3.6.6/killed/0000000000000002-0000000000000011.snap"
            ),
        ),
    ],
);

impl Killed {
    fn disk(&self, wal_dir: &str) -> MockDisk {
        let mut disk = MockDisk::default();
        disk.add_durable(&format!("{wal_dir}/{FIRST_SEGMENT}"), self.0);
        for (name, content) in self.1 {
            disk.add_durable(&format!("member/snap/{name}"), content);
        }
        disk
    }

    /// Checks that a start has the identity, the vote and the log that an import finds.
    fn assert_migrated(&self, disk: &mut MockDisk, wal_dir: &str) {
        let original = self.disk(WAL);
        let mut reader =
            EtcdDirReader::new(&original.list(WAL), &original.list("member/snap")).unwrap();
        while let Some(file) = reader.next_file() {
            let dir = if file.folder == EtcdSubdir::Wal { WAL } else { "member/snap" };
            reader.feed(&original.read(&format!("{dir}/{}", file.name))).unwrap();
        }
        let imported = reader.finish().unwrap();
        assert!(!imported.entries.is_empty(), "the log continues after the database");

        let node = boot_with(migrating(), disk, wal_dir, usize::MAX).unwrap().unwrap();
        let member = node.inspect().unwrap();
        assert!(member.store.is_migrating() && member.cluster.version.is_some());
        assert!(member.cluster.members.contains_key(&imported.owner.member));
        assert!(member.raft.term() >= imported.hard_state.term);
        for entry in &imported.entries {
            assert_eq!(member.raft.log().get(entry.index).map(Entry::id), Some(entry.id()));
        }
        assert_eq!(root_names(disk), [MEMBER, "member.imported", ROOT]);
        assert_eq!(disk.read(MEMBER), GUARD_TEXT);
    }
}

fn migrating() -> Settings {
    Settings::new().flag("migrate-from-etcd", "true")
}

#[test]
#[ignore = "slow"]
fn migration_survives_crashes_at_every_step_and_never_lets_etcd_start_empty() {
    let mut rng = TestRng(1);
    for (killed, wal_dir) in [(KILLED_3_5, WAL), (KILLED_3_5, WAL_DIRS[0]), (KILLED_3_6, WAL)] {
        let boot = |disk: &mut MockDisk, ops| boot_with(migrating(), disk, wal_dir, ops);
        let total = (1..).find(|ops| boot(&mut killed.disk(wal_dir), *ops).is_some()).unwrap();
        for (first, round) in (0..total).flat_map(|ops| [(ops, 0), (ops, 1)]) {
            let mut disk = killed.disk(wal_dir);
            for (ops, loses_power) in [(first, round > 0), (rng.below(total), true)] {
                let refusal = boot(&mut disk, ops).and_then(Result::err);
                assert_eq!(refusal, None, "{wal_dir}, after {first} operations");
                if loses_power {
                    disk.lose_power(&mut rng);
                }
                let root = disk.list("");
                assert!(
                    etcd_files::has(&root, MEMBER) || etcd_files::has(&root, GUARD),
                    "{root:?}"
                );
            }
            killed.assert_migrated(&mut disk, wal_dir);
        }
    }
}

#[test]
fn refused_migration_changes_nothing() {
    let with_version = |version: &[u8]| {
        let mut database = KILLED_3_5.1[0].1.to_vec();
        let key = b"clusterVersion";
        for at in 0..database.len() {
            if database[at..].starts_with(key) {
                database[at + key.len()..][..version.len()].copy_from_slice(version);
            }
        }
        let mut disk = KILLED_3_5.disk(WAL_DIRS[0]);
        disk.add_durable("member/snap/db", &database);
        disk
    };
    let with_file = |path: &str| {
        let mut disk = KILLED_3_5.disk(WAL_DIRS[0]);
        disk.add_durable(path, USED_LOG);
        disk
    };
    let segment = format!("{WAL}/{FIRST_SEGMENT}");
    let mut full = migrating();
    full.free_disk_found(10);
    for (mut disk, settings, message) in [
        (with_version(b"3.4"), migrating(), "version 3.4.0 and v3 data"),
        (with_version(b"3.8"), migrating(), "version 3.8.0"),
        (with_version(b"3.5"), full, "too little disk space"),
        (with_version(b"3.5"), Settings::new(), "was written by etcd"),
        (with_file(&segment), migrating(), "there are two logs"),
        (with_file(&format!("{segment}{IMPORTED_SUFFIX}")), migrating(), "an earlier takeover"),
    ] {
        let before = (root_names(&disk), disk.list(WAL));
        let refusal = boot_with(settings, &mut disk, WAL, usize::MAX).unwrap().unwrap_err();
        assert!(refusal.message.contains(message) && !refusal.hints.is_empty(), "{refusal:?}");
        assert_eq!((root_names(&disk), disk.list(WAL)), before, "{message}");
    }
}

#[test]
fn restore_is_migrating_only_with_the_flag() {
    for (settings, is_migrating) in [(migrating(), true), (Settings::new(), false)] {
        let node = boot_with(settings, &mut restored(WAL), WAL, usize::MAX).unwrap().unwrap();
        let member = node.inspect().unwrap();
        assert_eq!(member.store.is_migrating(), is_migrating);
        assert_eq!((member.keys.revision(), member.cluster.members.len()), (REVISION, 3));
    }
}
