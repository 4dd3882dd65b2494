//! Tests that each reader of a directory tolerates a backup that runs meanwhile.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::ops::ControlFlow;

use super::archive::{POSITION_FILE, RestorePoint};
use super::directory::{ArchiveFiles, scan};
use super::fixture::{Files, MemoryDir, REVISION, base, base_header, changes, position};
use super::history::{HistoryEvent, HistoryReader};
use super::restore::{LoadedBase, check, restore, restore_keys};
use crate::base::error::Refusal;
use crate::proto::kv::PutRequest;
use crate::state::v3::auth::Users;
use crate::state::v3::keyspace::Keyspace;
use crate::storage::dump::{StateSnapshot, V3State};
use crate::tools::backup::lineage::Lineage;
use crate::tools::backup::retention::BackupName;
use crate::tools::backup::source::{BackupSource, DirContents};

fn load_base(dir: &MemoryDir) -> impl Fn(&str) -> LoadedBase {
    let mut keys = Keyspace::new();
    keys.put(&PutRequest { key: "k".into(), ..PutRequest::default() }).unwrap();
    let v3 = V3State { keys: keys.image(), users: Users::new().image(), alarms: <_>::default() };
    let state = StateSnapshot { v3: Some(v3), ..StateSnapshot::default() };
    move |name| Ok(dir.read(name).map(|_| state.clone()))
}

fn check_all(dir: &MemoryDir) -> Result<Vec<String>, Refusal> {
    check(&dir, scan(&dir)?, load_base(dir)).map(|archive| archive.spans())
}

/// Runs `read` once for each of its operations. During that operation, `before` becomes `after`.
fn change_at_each_operation(before: &Files, after: &Files, read: impl Fn(&MemoryDir)) {
    for at in 0.. {
        let dir = MemoryDir::new(before.clone());
        dir.change.replace(Some((at, after.clone())));
        read(&dir);
        if dir.change.borrow().is_some() {
            return;
        }
    }
}

fn unmerged() -> Files {
    let files = (1..6).map(|after| changes(after, after + 1));
    files.chain([changes(1, 1), base(base_header(1, 0)), position(6)]).collect()
}

/// Runs `read` while the follower merges files, and while it also replaces the base.
fn during_merge_and_expiry(read: impl Fn(&MemoryDir)) {
    let merged = [changes(3, 4), changes(4, 7), position(7)];
    let old = [changes(1, 1), changes(1, 2), changes(2, 3), base(base_header(1, 0))];
    for rest in [old.to_vec(), [base(base_header(4, 1))].to_vec()] {
        let after = merged.iter().cloned().chain(rest).collect();
        change_at_each_operation(&unmerged(), &after, &read);
    }
}

#[test]
fn check_tolerates_merge_and_expiry() {
    during_merge_and_expiry(|dir| assert_eq!(check_all(dir).unwrap().len(), 1));
}

#[test]
fn check_verifies_the_file_that_replaces_merged_ones() {
    let (name, content) = changes(1, 7);
    let mut damaged = content.to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    let files = [changes(1, 1), base(base_header(1, 0)), position(7), (name, damaged.into())];
    let dir = MemoryDir::new(unmerged());
    let archive = scan(&&dir).unwrap();
    dir.files.replace(files.into());
    let refusal = check(&&dir, archive, load_base(&dir)).unwrap_err();
    assert!(refusal.hints[0].contains("000000000007.changes is damaged"), "{refusal:?}");
}

#[test]
fn restore_tolerates_merge_and_expiry() {
    during_merge_and_expiry(|dir| {
        let restored = restore(&dir, RestorePoint::Latest, load_base(dir)).unwrap();
        assert!(restored.header.last.index >= 6);
        assert_eq!((restored.warnings, restored.gap_after), (Vec::new(), None));
    });
    during_merge_and_expiry(|dir| {
        let restored = restore_keys(&dir, RestorePoint::Revision(1), load_base(dir)).unwrap();
        assert_eq!((restored.warnings, restored.gap_after), (Vec::new(), None));
    });
}

#[test]
fn history_tolerates_merge_and_expiry() {
    during_merge_and_expiry(|dir| {
        let mut revisions = Vec::new();
        let mut sink = |event: HistoryEvent<'_>| {
            let HistoryEvent::Change(change, _) = event else { panic!("the history has a gap") };
            revisions.push(change.revision());
            ControlFlow::Continue(())
        };
        HistoryReader::new(0, &mut sink).read_dir(&dir, load_base(dir)).unwrap();
        assert_eq!(revisions, [REVISION]);
    });
}

#[test]
fn scheduled_backup_that_vanishes_after_the_listing_is_not_chosen() {
    let header = base_header(1, 0);
    let old = BackupName::next(&[], header.taken);
    let [old, new] = [old, BackupName::next(&[old], header.taken)].map(|name| name.to_string());
    let dir = MemoryDir::new([(old, "".into())]);
    let identify = |path: &str| {
        dir.files.replace([(new.clone(), "".into())].into());
        path.ends_with(&new).then_some((header, Lineage::default()))
    };
    let contents = DirContents::read("backup", |_| &dir, identify).unwrap();
    let chosen = contents.choose(RestorePoint::Latest).unwrap();
    assert_eq!(chosen, BackupSource::File(["backup/", &new].concat()));
}

#[test]
fn latest_state_is_refused_without_the_position() {
    let mut files = unmerged();
    files.remove(POSITION_FILE);
    let dir = MemoryDir::new(files);
    let refusal = restore(&&dir, RestorePoint::Latest, load_base(&dir)).unwrap_err();
    assert!(refusal.hints[0].starts_with("position is missing"), "{refusal:?}");
    restore(&&dir, RestorePoint::Revision(REVISION), load_base(&dir)).unwrap();
}
