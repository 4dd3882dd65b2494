//! Tests that a member applies, sweeps, compacts and saves in time, and in bounded steps.

use super::harness::SNAPSHOT_COUNT;
use super::*;
use crate::base::thresholds::Threshold;
use crate::interface::View;
use crate::state::v2::store::{Command, Verb};
use crate::storage::snap;

/// More keys than one iteration of the event loop may visit or sweep.
const MANY_KEYS: usize = 1200;

fn follower(keys: &KeyspaceImage) -> Member {
    let mut member = Member::start(settings());
    member.receive(&member.etcd_body(keys)).unwrap();
    member.earlier_views = Some(Vec::new());
    member
}

fn put() -> Proposal {
    Proposal::Put(PutRequest { key: "k".into(), ..PutRequest::default() })
}

fn commit(member: &mut Member, proposals: impl IntoIterator<Item = Proposal>) {
    let ids = member.raft().log().last().index + 1..;
    let requests = ids.zip(proposals).map(|(id, proposal)| {
        let header = Some(RequestHeader { id, ..RequestHeader::default() });
        RaftRequest { id: 0, proposal: Some(proposal), header }.encode_to_vec().into()
    });
    commit_data(member, requests);
}

/// Commits what the member has proposed, until it proposes no more.
fn commit_proposals(member: &mut Member) {
    while let Some(message) = member.sent.pop() {
        if let Body::Propose { entries } = message.body {
            commit_data(member, entries.into_iter().map(|entry| entry.data));
        }
    }
    assert!(member.view.ready);
}

/// Appends entries, and commits them together once all are durable.
fn commit_data(member: &mut Member, data: impl IntoIterator<Item = Bytes>) {
    let prev = member.raft().log().last();
    let entry = |(index, data)| Entry { term: LAST.term, index, kind: EntryKind::Normal, data };
    let entries = Vec::from_iter((prev.index + 1..).zip(data).map(entry));
    let commit = prev.index + entries.len() as u64;
    member.deliver(LAST.term, Body::Append { prev, entries, commit: prev.index });
    member.deliver(LAST.term, Body::Heartbeat { commit, context: Bytes::new() });
}

/// The largest change of a quantity from one view to the next.
fn largest_step(member: &Member, quantity: impl Fn(&View) -> usize) -> usize {
    let views = member.earlier_views.iter().flatten().chain([&member.view]);
    let values = Vec::from_iter(views.map(|view| quantity(view)));
    values.windows(2).map(|pair| pair[0].abs_diff(pair[1])).max().unwrap()
}

/// A serving follower that has just compacted the history of [`MANY_KEYS`] puts.
fn compacted_follower() -> Member {
    let mut keys = Keyspace::new();
    for number in 0..MANY_KEYS {
        keys.put(&PutRequest { key: format!("{number}").into(), ..PutRequest::default() }).unwrap();
    }
    let mut member = follower(&keys.image());
    commit_proposals(&mut member);
    let revision = member.view.keys.revision();
    commit(&mut member, [Proposal::Compaction(CompactionRequest { revision, physical: false })]);
    member
}

fn history_len(view: &View) -> usize {
    view.keys.changes(0).count()
}

#[test]
fn follower_compacts_its_log_but_retains_entries_for_lagging_peers() {
    let mut member = follower(&keys(1));
    for _ in 0..30 {
        commit(&mut member, [put()]);
        let retained = member.raft().applied_index() - member.raft().log().base().index;
        assert!((1..=SNAPSHOT_COUNT).contains(&retained), "{retained}");
    }
}

#[test]
fn small_store_is_saved_at_each_snapshot_count() {
    let mut member = follower(&keys(1));
    for number in 1..=3 * SNAPSHOT_COUNT {
        let files = member.disk.list(snap::DIR);
        commit(&mut member, [put()]);
        let is_saved = member.disk.list(snap::DIR) != files;
        assert_eq!(is_saved, number.is_multiple_of(SNAPSHOT_COUNT), "entry {number}");
    }
}

#[test]
fn backlog_is_applied_in_bounded_batches() {
    let limit = Threshold::ApplyEntries.default_value();
    let mut member = follower(&keys(1));
    commit(&mut member, vec![put(); 4 * limit]);
    assert_eq!(member.view.applied, LAST.index + 4 * limit as u64);
    assert_eq!(largest_step(&member, |view| view.applied as usize), limit);
}

#[test]
fn batch_takes_all_entries_that_fit_into_its_bytes() {
    let limit = Threshold::ApplyBytes.default_value();
    for (value_bytes, expected) in [(1, 5), (limit / 3, 2), (limit, 1)] {
        let value = vec![1; value_bytes].into();
        let put = Proposal::Put(PutRequest { key: "k".into(), value, ..PutRequest::default() });
        let mut member = follower(&keys(1));
        commit(&mut member, vec![put; 5]);
        assert_eq!(member.view.applied, LAST.index + 5);
        assert_eq!(largest_step(&member, |view| view.applied as usize), expected, "{value_bytes}");
    }
}

#[test]
fn history_is_swept_in_bounded_batches() {
    let mut member = compacted_follower();
    member.pass(SECOND);
    assert!(!member.view.keys.needs_sweep());
    assert_eq!(largest_step(&member, history_len), Threshold::SweepRecords.default_value());
}

#[test]
fn starting_member_sweeps_without_a_delay() {
    let mut member = follower(&keys(1));
    commit(&mut member, vec![put(); 5]);
    let revision = member.view.keys.revision();
    commit(&mut member, [Proposal::Compaction(CompactionRequest { revision, physical: false })]);
    assert!(!member.view.ready && history_len(&member.view) == 1);
}

#[test]
fn idle_member_replaces_its_snapshots_after_the_v2_store_has_shrunk() {
    let mut member = follower(&keys(1));
    commit_proposals(&mut member);
    let put = |number| Command::new(Verb::Put, format!("/1/old/{number}")).encode();
    commit_data(&mut member, (0..6000).map(put));
    let sizes =
        |member: &Member| Vec::from_iter(member.disk.list(snap::DIR).into_iter().map(|it| it.len));
    let large = sizes(&member).into_iter().max().unwrap();

    let delete = Command { recursive: true, ..Command::new(Verb::Delete, "/1/old") };
    commit_data(&mut member, [delete.encode()]);
    for _ in 0..10 {
        member.pass(Duration::from_millis(300));
        let commit = member.raft().commit();
        member.deliver(LAST.term, Body::Heartbeat { commit, context: Bytes::new() });
        commit_proposals(&mut member);
    }
    assert!(sizes(&member).iter().all(|len| *len < large / 3), "{large}: {:?}", sizes(&member));
}

/// The task works on a copy of the keys, so its result would bring swept records back.
#[test]
fn sweep_waits_while_a_task_applies_a_large_write() {
    let mut member = compacted_follower();
    member.pause_applies();
    let (key, range_end) = ("\0".into(), "\0".into());
    let delete_all = DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() };
    commit(&mut member, [Proposal::DeleteRange(delete_all)]);
    assert!(!member.view.keys.is_empty(), "the event loop has applied the write");
    member.pass(SECOND);
    assert_eq!(history_len(&member.view), MANY_KEYS);
    member.resume_applies();
    assert!(member.view.keys.is_empty() && !member.view.keys.needs_sweep());
}

#[test]
fn survivors_of_a_large_compaction_move_and_keep_their_leases() {
    let mut member = follower(&keys(1));
    let grant = crate::proto::lease::LeaseGrantRequest { id: 7, ttl: 100 };
    let survivor = PutRequest { key: "survivor".into(), lease: 7, ..PutRequest::default() };
    commit(&mut member, [Proposal::LeaseGrant(grant), Proposal::Put(survivor)]);
    commit(&mut member, vec![put(); 100]);
    let address = |keys: &KeyspaceImage| keys.lease(7).unwrap().raw_keys().next().unwrap().as_ptr();
    let before = member.view.keys.clone();

    let revision = before.revision();
    commit(&mut member, [Proposal::Compaction(CompactionRequest { revision, physical: false })]);
    assert_ne!(address(&member.view.keys), address(&before));
    assert!(member.view.keys.lease(7).unwrap().raw_keys().eq([b"survivor"]));
    assert_eq!(member.view.keys.len(), before.len());
}
