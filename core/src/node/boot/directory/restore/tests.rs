//! Tests loading a member that exited right after its first start.

use alloc::string::String;
use alloc::vec;

use super::*;
use crate::base::disk::Op;
use crate::base::disk::mock::MockDisk;
use crate::base::id::{ClusterId, MemberId};
use crate::base::url::Url;
use crate::config::Settings;
use crate::internal::Effects;

/// Executes disk operations until their results cause no further ones.
fn run_to_idle(
    disk: &mut MockDisk,
    ops: &mut DiskOps,
    mut handle: impl FnMut(&OpResult, &mut DiskOps),
) {
    loop {
        disk.submit(ops);
        if !disk.is_busy() {
            return;
        }
        for done in disk.run_all() {
            handle(&done, ops);
        }
    }
}

fn load(config: &Config, disk: &MockDisk) -> LoadResult {
    let mut ops = DiskOps::default();
    let mut restore = MemberLoader::begin(&Arc::new(config.clone()), &mut ops);
    loop {
        for op in ops.drain().collect::<Vec<Op>>() {
            let (ticket, found) = match op {
                Op::List { path, ticket } => (ticket, OpOutput::Entries(disk.list(&path))),
                Op::Read { path, ticket } => (ticket, OpOutput::Bytes(disk.read(&path))),
                op => panic!("loading must not write: {op:?}"),
            };
            let done = OpResult { ticket, result: Ok(found) };
            let mut calls = 0;
            let mut out = Vec::new();
            let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
            let handled = restore.handle(Completion::Disk(&done), &mut fx);
            if let Some(loaded) = handled.expect("all files are intact") {
                return loaded;
            }
        }
    }
}

#[test]
fn joined_member_with_empty_log_restores_member_list() {
    let mut config = Config::validate(Settings::new(), [7; 32]).unwrap();
    config.wal_segment_bytes = wal::MIN_SEGMENT_BYTES;
    let member = |id, learner| Member {
        id: MemberId(id),
        name: String::new(),
        peer_urls: vec![Url::parse("http://h:1").unwrap()],
        client_urls: Vec::new(),
        learner,
    };
    let members = vec![member(1, true), member(2, false)];
    let mut disk = MockDisk::default();
    let mut ops = DiskOps::default();
    let mut file = join_members::write(&members, Some(Version::new(3, 5, 0)), &mut ops);
    run_to_idle(&mut disk, &mut ops, |done, ops| {
        file.done(done.ticket, ops);
    });
    let owner = LogOwner { member: MemberId(1), cluster: ClusterId(9) };
    let start = HardState::default();
    let base = LogId::default();
    let mut log = Wal::create(owner, 1, wal::MIN_SEGMENT_BYTES, start, base, &mut ops);
    // The member has seen a term, but no entry.
    let hard_state = Some(HardState { term: 3, ..start });
    log.append(&wal::WalBatch { hard_state, ..wal::WalBatch::default() }, &mut ops);
    run_to_idle(&mut disk, &mut ops, |done, ops| {
        log.handle(done, ops);
    });
    let LoadResult::Member(found) = load(&config, &disk) else { panic!("the log is not blank") };
    assert_eq!(found.join_version, Some(Version::new(3, 5, 0)));
    assert_eq!((found.hard.term, found.join_members), (3, members));
}
