//! Tests a member whose checkpoints are slower than its writes.

use super::*;
use crate::interface::v3::{NodeRequest, WriteRequest};
use crate::interface::{Request, Response};

const MEMORY_BYTES: u64 = 1 << 20;
const VALUE_BYTES: usize = 10_000;
const PUTS: i64 = 30;
/// So many values exceed an eighth of the memory.
const ADMITTED_PUTS: i64 = 14;

fn follower() -> Member {
    let mut settings = settings().flag("quota-backend-bytes", "-1");
    settings.memory_found(MEMORY_BYTES);
    let mut member = Member::start(settings);
    member.receive(&member.etcd_body(&keys(1))).unwrap();
    member.pause_checkpoints();
    member
}

fn leader() -> Member {
    let mut member = follower();
    (0..5).for_each(|_| member.pass(SECOND));
    assert!(member.raft().leads());
    member
}

fn put(len: usize) -> Proposal {
    Proposal::Put(PutRequest {
        key: "k".into(),
        value: vec![7; len].into(),
        ..PutRequest::default()
    })
}

fn delete() -> Proposal {
    Proposal::DeleteRange(DeleteRangeRequest { key: "k".into(), ..DeleteRangeRequest::default() })
}

fn put_entry(term: u64, index: u64) -> Entry {
    entry_with(put(VALUE_BYTES), term, index)
}

fn entry_with(proposal: Proposal, term: u64, index: u64) -> Entry {
    let header = Some(RequestHeader { id: 1, ..RequestHeader::default() });
    let request = RaftRequest { id: 0, proposal: Some(proposal), header };
    Entry { term, index, kind: EntryKind::Normal, data: request.encode_to_vec().into() }
}

fn write(proposal: Proposal) -> NodeRequest {
    NodeRequest::Write(WriteRequest { proposal, user: String::new(), auth_revision: 0 })
}

fn is_served_at_once(member: &mut Member, request: NodeRequest) -> bool {
    let id = member.submit(Request::V3(request.into()));
    matches!(member.responses.last(), Some((client, Response::V3(_))) if *client == id)
}

fn applied_puts(member: &Member) -> i64 {
    member.view.keys.revision() - keys(1).revision()
}

#[test]
fn puts_wait_for_the_checkpoint_but_reads_do_not() {
    let mut member = leader();
    for number in 0..PUTS {
        assert_eq!(is_served_at_once(&mut member, write(put(VALUE_BYTES))), number < ADMITTED_PUTS);
    }
    assert!(is_served_at_once(&mut member, NodeRequest::Latest));
    member.resume_checkpoints();
    assert_eq!(applied_puts(&member), PUTS);
}

#[test]
fn deletion_waits_only_behind_a_waiting_put() {
    let local = |member: &mut Member, proposal| {
        member.submit(Request::V3(write(proposal).into()));
    };
    let forwarded = |member: &mut Member, proposal| {
        member.deliver(0, Body::Propose { entries: vec![entry_with(proposal, 0, 0)] });
    };
    for send in [local, forwarded] {
        let mut member = leader();
        (0..ADMITTED_PUTS).for_each(|_| send(&mut member, put(VALUE_BYTES)));
        let revision = member.view.keys.revision();
        send(&mut member, delete());
        assert_eq!(member.view.keys.revision(), revision + 1);

        // A deletion takes a revision only if it finds the key.
        send(&mut member, put(VALUE_BYTES));
        send(&mut member, delete());
        assert_eq!(member.view.keys.revision(), revision + 1);
        member.resume_checkpoints();
        assert_eq!(member.view.keys.revision(), revision + 3);
    }
}

#[test]
fn forwarded_deletion_proceeds_once_the_earlier_puts_have_timed_out() {
    let mut member = leader();
    for _ in 0..PUTS {
        member.deliver(0, Body::Propose { entries: vec![put_entry(0, 0)] });
    }
    let revision = member.view.keys.revision();
    member.pass(SECOND * 4);
    member.deliver(0, Body::Propose { entries: vec![entry_with(delete(), 0, 0)] });
    assert_eq!(member.view.keys.revision(), revision);
    member.pass(SECOND * 4);
    assert_eq!(member.view.keys.revision(), revision + 1);
}

#[test]
fn forwarded_writes_wait_for_the_checkpoint_until_their_timeout() {
    for (wait, expected) in [(SECOND, PUTS), (SECOND * 8, ADMITTED_PUTS)] {
        let mut member = leader();
        for _ in 0..PUTS {
            member.deliver(0, Body::Propose { entries: vec![put_entry(0, 0)] });
        }
        member.pass(wait);
        assert_eq!(applied_puts(&member), ADMITTED_PUTS);
        member.resume_checkpoints();
        assert_eq!(applied_puts(&member), expected);
    }
}

fn append(member: &mut Member) {
    let prev = member.raft().log().last();
    let entries = vec![put_entry(LAST.term, prev.index + 1)];
    member.deliver(LAST.term, Body::Append { prev, entries, commit: prev.index + 1 });
}

#[test]
fn follower_asks_for_dropped_entries_only_after_the_checkpoint() {
    let rejects_probe = |member: &mut Member| {
        let prev = LogId { term: LAST.term, index: member.raft().log().last().index + 1 };
        member.deliver(LAST.term, Body::Append { prev, entries: Vec::new(), commit: 0 });
        member.sent.drain(..).any(|sent| matches!(sent.body, Body::AppendRejected { .. }))
    };
    let mut member = follower();
    (0..PUTS).for_each(|_| append(&mut member));
    assert!(!rejects_probe(&mut member));
    member.resume_checkpoints();
    assert!(rejects_probe(&mut member));
}

#[test]
fn follower_falls_behind_but_responds_to_heartbeats() {
    let mut member = follower();
    (0..PUTS).for_each(|_| append(&mut member));
    let accepted = applied_puts(&member);
    assert!((ADMITTED_PUTS + 1..=ADMITTED_PUTS * 3 / 2).contains(&accepted), "{accepted}");
    member.sent.clear();
    member.deliver(LAST.term, Body::Heartbeat { commit: 0, context: Bytes::new() });
    assert!(member.sent.iter().any(|sent| matches!(sent.body, Body::HeartbeatResponse { .. })));

    member.resume_checkpoints();
    (0..PUTS).for_each(|_| append(&mut member));
    assert_eq!(applied_puts(&member), accepted + PUTS);
}

#[test]
fn wait_behind_a_value_above_the_limit_ends_even_if_the_checkpoint_fails() {
    for is_disk_full in [false, true] {
        let mut member = leader();
        assert!(is_served_at_once(&mut member, write(put(MEMORY_BYTES as usize / 4))));
        member.responses.clear();
        assert!(!is_served_at_once(&mut member, write(put(1))));
        member.disk.full = is_disk_full;
        member.resume_checkpoints();
        assert_eq!(member.responses.len(), 1);
    }
}

#[test]
fn member_that_starts_with_a_backlog_in_its_log_takes_writes() {
    let mut member = leader();
    assert!(is_served_at_once(&mut member, write(put(MEMORY_BYTES as usize / 4))));
    assert!(!is_served_at_once(&mut member, write(put(1))));
    let mut member = member.restart();
    (0..5).for_each(|_| member.pass(SECOND));
    assert!(is_served_at_once(&mut member, write(put(1))));
    assert_eq!(applied_puts(&member), 2);
}
