//! Tests a whole member that receives snapshots from etcd, and sends them to etcd.

mod backpressure;
mod harness;
mod housekeeping;
mod repair;
mod verify;

use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use proptest::prelude::*;
use prost::Message as _;

use crate::base::disk::mock::TestRng;
use crate::base::id::LogId;
use crate::base::time::Duration;
use crate::config::Settings;
use crate::interface::Exit;
use crate::peer::etcd_transfer::TransferRequest;
use crate::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use crate::proto::lease::LeaseGrantRequest;
use crate::proto::log::{Proposal, RaftRequest, RequestHeader};
use crate::raft::{Body, Entry, EntryKind};
use crate::state::cluster::identity::Incarnation;
use crate::state::v3::keyspace::{Keyspace, KeyspaceImage};
use crate::storage::checkpoint::SEGMENT_DIR;
use crate::storage::etcd;
use harness::{LAST, Member, settings, split};

const SECOND: Duration = Duration::from_secs(1);

/// `count` keys with long values.
fn keys(count: u32) -> KeyspaceImage {
    let mut keys = Keyspace::new();
    for number in 0..count {
        let (key, value) = (format!("key{number}").into(), vec![number as u8; 500].into());
        keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    }
    keys.image()
}

#[track_caller]
fn assert_fails(result: Result<(), String>, cause: &str) {
    let error = result.expect_err(cause);
    assert!(error.contains(cause), "{error}");
}

#[track_caller]
fn assert_installed(member: &Member, keys: &KeyspaceImage) {
    assert!(member.view.applied >= LAST.index && member.view.store.is_migrating());
    assert_eq!(member.view.keys.hash_kv(0), keys.hash_kv(0));
    assert!(!member.has_spool());
}

#[test]
fn snapshot_is_acknowledged_once_it_is_a_durable_checkpoint() {
    let mut member = Member::start(settings());
    member.receive(&member.etcd_body(&keys(40))).unwrap();
    assert!(member.sent.iter().any(|sent| sent.body == Body::Appended { index: LAST.index }));
    assert!(member.disk.list(SEGMENT_DIR).len() > 1);
    assert_installed(&member, &keys(40));
    member.disk.lose_power(&mut TestRng(1));
    assert_installed(&member.restart(), &keys(40));
}

#[test]
fn installed_values_do_not_keep_the_database() {
    let mut member = Member::start(settings());
    member.receive(&member.etcd_body(&keys(40))).unwrap();
    // A compaction frees only what is on the heap, or in the mapped database.
    let mut stored = Keyspace::from_image(member.view.keys.clone());
    let (key, range_end) = ("\0".into(), "\0".into());
    stored.delete_range(&DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() });
    let stored = stored.image().with_bumped_revision(1);
    assert!(stored.is_empty() && (1..40 * 500).contains(&stored.freed_bytes()));
}

#[test]
#[ignore = "slow"]
fn crash_at_any_step_leaves_no_spool_and_no_partial_state() {
    let keys = keys(8);
    for steps in 0.. {
        let mut member = Member::start(settings());
        let body = member.etcd_body(&keys);
        member.disk_budget = steps;
        let is_done = member.receive(&body).is_ok() && member.disk_budget > 0;
        member.disk.lose_power(&mut TestRng(steps as u64 + 1));
        let mut member = member.restart();
        assert!(!member.has_spool(), "{steps}");
        if member.view.applied < LAST.index {
            assert!(!is_done && member.view.keys.is_empty(), "{steps}");
            member.receive(&body).unwrap();
        }
        assert_installed(&member, &keys);
        if is_done {
            return;
        }
    }
}

#[test]
fn full_disk_ends_the_transfer_until_there_is_space() {
    for is_spooled in [false, true] {
        let mut member = Member::start(settings());
        member.deliver(LAST.term, Body::Heartbeat { commit: 0, context: Bytes::new() });
        let body = member.etcd_body(&keys(40));
        member.disk.copy_on_write = true;
        member.disk.full = !is_spooled;
        let result = member.begin(1, &body).and_then(|()| {
            member.disk.full = true;
            member.request(TransferRequest::End { id: 1 })
        });
        assert_fails(result, "cannot store it: full");
        member.assert_untouched();
        member.disk.full = false;
        member.receive(&body).unwrap();
        assert_installed(&member, &keys(40));
    }
}

#[test]
fn incomplete_or_damaged_body_is_refused_with_its_cause() {
    let mut member = Member::start(settings());
    let body = member.etcd_body(&keys(40));
    let start = body.len() - split(&body, member.intro).1.len();
    let mut damaged = body.to_vec();
    damaged[start + 3 * 4096..][..4096].fill(0xff);
    for (body, cause) in [
        (&body[..body.len() - 1], "its database is truncated"),
        (&body[..start], "no valid meta page"),
        (&damaged, "its database is damaged: page 3"),
    ] {
        assert_fails(member.receive(body), cause);
        member.assert_untouched();
    }
    let failure =
        |member: &Member| member.view.status.transfers.incoming().unwrap().failure.clone();
    member.begin(1, &body).unwrap();
    member.request(TransferRequest::Abort { id: 1, cause: "reset".into() }).unwrap();
    assert_eq!(failure(&member).unwrap(), "the body is incomplete: reset");
    member.assert_untouched();
    member.begin(2, &body).unwrap();
    member.pass(SECOND * 300);
    assert_eq!(failure(&member).unwrap(), "the leader has stopped sending");
    member.assert_untouched();
}

#[test]
fn second_snapshot_replaces_one_that_is_arriving_but_not_one_that_is_complete() {
    let mut member = Member::start(settings());
    let [first, second] = [30, 40].map(|count| member.etcd_body(&keys(count)));
    member.begin(1, &first).unwrap();
    member.begin(2, &second).unwrap();
    assert_fails(member.request(TransferRequest::End { id: 1 }), "has replaced it");
    member.disk_budget = 0;
    assert_fails(member.request(TransferRequest::End { id: 2 }), "no response");
    assert_fails(member.begin(3, &first), "still installing");
    member.disk_budget = usize::MAX;
    member.settle();
    assert_installed(&member, &keys(40));
    member.receive(&first).expect("an outdated snapshot is ignored");
    assert_installed(&member, &keys(40));
}

#[test]
fn transfer_ends_when_the_leader_changes() {
    let mut member = Member::start(settings());
    member.begin(1, &member.etcd_body(&keys(1))).unwrap();
    member.deliver(LAST.term + 1, Body::Heartbeat { commit: 0, context: Bytes::new() });
    assert_fails(member.request(TransferRequest::End { id: 1 }), "the leader has changed");
    member.assert_untouched();
}

#[test]
fn member_that_cannot_hold_the_store_exits_without_acknowledging() {
    let mut small_memory = settings();
    small_memory.memory_found(1 << 20);
    for (settings, cause) in [
        (settings().flag("quota-backend-bytes", "1000000"), "-quota-backend-bytes allows"),
        (small_memory.flag("quota-backend-bytes", "-1"), "of memory that the store may take"),
    ] {
        let mut member = Member::start(settings);
        assert!(member.receive(&member.etcd_body(&keys(2500))).is_err());
        let Some(Exit::Refused(refusal, _)) = &member.exit else { panic!("{:?}", member.exit) };
        assert!(refusal.message.contains(cause), "{refusal:?}");
        assert!(member.sent.iter().all(|sent| !matches!(sent.body, Body::Appended { .. })));
        member.assert_untouched();
    }
}

#[test]
fn pure_cluster_takes_no_snapshot_from_etcd() {
    let mut member = Member::start(Settings::new());
    assert!(member.view.cluster.nonce.is_some());
    assert_fails(member.receive(&member.etcd_body(&keys(1))), "has only Quorate members");
    assert!(!member.has_spool() && member.view.keys.is_empty());
}

/// A leader with v3 data.
fn leader(keys: &KeyspaceImage) -> Member {
    let mut member = Member::start(settings());
    member.receive(&member.etcd_body(keys)).unwrap();
    member.pass(SECOND * 3);
    assert!(member.raft().leads());
    member
}

/// Makes the peer report an empty log.
fn reject_appends(member: &mut Member) {
    let term = member.view.term;
    member.pass(SECOND / 2);
    member.deliver(term, Body::HeartbeatResponse { context: Bytes::new() });
    let index = member.sent.iter().rev().find_map(|sent| match sent.body {
        Body::Append { prev, .. } => Some(prev.index),
        _ => None,
    });
    member.deliver(term, Body::AppendRejected { index: index.unwrap(), hint: LogId::default() });
}

fn write_keys(member: &mut Member, count: u64) {
    for id in 1..=count {
        let put = Proposal::Put(PutRequest { key: "new".into(), ..PutRequest::default() });
        let header = Some(RequestHeader { id, ..RequestHeader::default() });
        let data = RaftRequest { id: 0, proposal: Some(put), header }.encode_to_vec().into();
        let entries = vec![Entry { term: 0, index: 0, kind: EntryKind::Normal, data }];
        member.deliver(0, Body::Propose { entries });
    }
}

fn has_sent_snapshot_message(member: &Member) -> bool {
    member.sent.iter().any(|sent| matches!(sent.body, Body::Snapshot(_)))
}

#[test]
fn leader_keeps_its_log_through_a_long_transfer() {
    let mut member = leader(&keys(3));
    reject_appends(&mut member);
    let (id, index) = (member.snapshots.pop().unwrap().id(), member.view.applied);
    for sent in 1..100 {
        member.request(TransferRequest::Progress { id, sent, total: 100 }).unwrap();
        write_keys(&mut member, 1);
        reject_appends(&mut member);
        member.pass(SECOND);
    }
    let status = member.view.status.transfers.outgoing(member.peer()).unwrap();
    assert_eq!((status.index, status.received, status.total), (index, 99, 100));
    assert!(member.view.applied > index + 90 && member.raft().log().base().index <= index);
    member.request(TransferRequest::Sent { id, result: Ok(()) }).unwrap();
    member.deliver(member.view.term, Body::Appended { index });
    assert!(member.sent.iter().any(|sent| {
        matches!(&sent.body, Body::Append { prev, entries, .. } if prev.index == index && entries.len() > 90)
    }));
    assert!(member.snapshots.is_empty() && !has_sent_snapshot_message(&member));
    assert_eq!(member.view.status.transfers.outgoing(member.peer()), None);
}

#[test]
fn failed_or_ignored_transfer_is_retried_with_backoff() {
    let mut member = leader(&keys(3));
    reject_appends(&mut member);
    let id = member.snapshots.pop().unwrap().id();
    member.request(TransferRequest::Sent { id, result: Err("reset".into()) }).unwrap();
    let status = member.view.status.transfers.outgoing(member.peer()).unwrap();
    assert_eq!(status.failure.as_deref(), Some("reset"));
    assert_fails(member.request(TransferRequest::Progress { id, sent: 0, total: 0 }), "no longer");
    for _ in 0..200 {
        reject_appends(&mut member);
    }
    assert_eq!(member.snapshots.len(), 2);
    assert!(!has_sent_snapshot_message(&member));
}

#[test]
fn migrating_leader_never_sends_its_state_in_one_message() {
    let mut member = leader(&keys(1));
    member.intro.incarnation = Some(Incarnation::new(&[3; 32]));
    for _ in 0..10 {
        reject_appends(&mut member);
    }
    assert!(member.view.status.transfers.outgoing(member.peer()).is_some());
    assert!(member.snapshots.is_empty() && !has_sent_snapshot_message(&member));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn history_survives_receiving_a_restart_and_sending(
        changes in prop::collection::vec((0..6_u8, 0..4_u8, 0..400_usize), 0..40),
        compacted in 0..50_i64,
    ) {
        let mut keys = Keyspace::new();
        keys.grant(&LeaseGrantRequest { id: 1, ttl: 600 }).unwrap();
        for (name, kind, len) in changes {
            let (key, value) = (vec![b'a' + name].into(), vec![name; len].into());
            if kind == 0 {
                let range_end = "d".into();
                keys.delete_range(&DeleteRangeRequest { key, range_end, ..Default::default() });
            } else {
                let lease = i64::from(kind == 1);
                keys.put(&PutRequest { key, value, lease, ..PutRequest::default() }).unwrap();
            }
        }
        let revision = compacted.min(keys.as_image().revision());
        keys.compact(&CompactionRequest { revision, physical: false }).unwrap();
        let keys = keys.image();

        let mut member = leader(&keys).restart();
        member.pass(SECOND * 3);
        reject_appends(&mut member);
        let body = member.snapshots.pop().unwrap().into_body();
        let size = body.size();
        let body = body.collect::<Vec<_>>().concat();
        prop_assert_eq!(body.len() as u64, size);
        let (message, database) = split(&body, member.intro);
        let Body::Snapshot(snapshot) = message.body else { panic!() };
        let sent = etcd::read(&database).unwrap();
        prop_assert_eq!(sent.index, snapshot.last.index);
        for found in [&member.view.keys, &sent.v3.keys] {
            for revision in 0..=keys.revision() + 1 {
                prop_assert_eq!(found.hash_kv(revision), keys.hash_kv(revision));
            }
            prop_assert!(found.lease(1).unwrap().raw_keys().eq(keys.lease(1).unwrap().raw_keys()));
        }
    }
}

#[test]
fn own_request_that_etcd_forwards_is_no_refused_peer() {
    let mut member = Member::start(settings());
    member.deliver_from(member.id(), 0, Body::ReadIndex { context: Bytes::new() });
    member.deliver_from(member.id(), 0, Body::Propose { entries: Vec::new() });
    assert_eq!(member.refusals, 0);
    member.deliver_from(member.id(), 1, Body::HeartbeatResponse { context: Bytes::new() });
    assert_eq!(member.refusals, 1);
}
