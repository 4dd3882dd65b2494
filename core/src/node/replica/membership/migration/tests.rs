//! A member keeps its cluster open to etcd until the operator finishes the migration.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;

use bytes::Bytes;

use super::*;
use crate::base::disk::DiskOps;
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::time::{Duration, Now, WallTime};
use crate::base::url::Url;
use crate::config::Settings;
use crate::interface::request::ClientToken;
use crate::interface::{Effects, Output};
use crate::node::replica::context::InternalRequest as _;
use crate::node::replica::context::fixture::{LOCAL, joiner};
use crate::node::replica::membership::peers::KnownPeers;
use crate::node::replica::membership::promote;
use crate::node::replica::membership::versions::Versions;
use crate::node::replica::serving::clients::conf_changes::ConfChanges;
use crate::node::replica::serving::clients::promotions::Promotions;
use crate::node::replica::serving::clients::reads::{LeaseRequest, ReadQueue};
use crate::node::replica::ttl::leases::Leases;
use crate::proto::lease::LeaseGrantRequest;
use crate::proto::log::{LeaseCheckpoint, LeaseCheckpointRequest, Proposal, SessionsRequest};
use crate::raft::EntryKind;
use crate::state::cluster::entry::ClusterEntry;
use crate::state::cluster::identity::{Incarnation, Introduction};
use crate::state::cluster::mode::ClusterMode;
use crate::state::cluster::version::Version;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::entry::request::EntryRequest;
use crate::state::machine::ENABLE_V3_PATH;

const CLIENT: ClientId = ClientId(7);
const QUORATE: &str = "Quorate";
const UNKNOWN: &str = "unknown";

fn member(id: MemberId) -> Member {
    Member { id, ..Member::listed("x", &[], "") }
}

/// The leader of a cluster of this version. Its peers, from ID 2 on, run these servers.
fn leader(version: &str, peers: &[&str]) -> Context {
    leader_with(Settings::new(), version, peers)
}

fn leader_with(settings: Settings, version: &str, peers: &[&str]) -> Context {
    let mut cx = joiner(settings, None);
    let cluster = Arc::make_mut(&mut cx.state.cluster);
    for id in (1..).map(MemberId).take(peers.len() + 1) {
        cluster.members.insert(id, member(id));
    }
    for (id, runs) in (2..).zip(peers).filter(|(_, runs)| **runs != UNKNOWN) {
        introduce(&mut cx, id, runs);
    }
    cx.raft.campaign(cx.now);
    commit(&mut cx);
    cx.propose(ClusterEntry::Version(version.into()));
    commit(&mut cx);
    assert!(cx.is_migrating() && cx.is_established_leader());
    cx
}

fn introduce(cx: &mut Context, peer: u64, runs: &str) {
    let incarnation = (runs == QUORATE).then(|| Incarnation::new(&[2; 32]));
    let server = Version::parse(runs);
    let intro = Introduction { incarnation, server, ..Default::default() };
    cx.record_implementation(MemberId(peer), intro);
}

/// Commits and applies all proposals. Returns their data.
fn commit(cx: &mut Context) -> Vec<Bytes> {
    while let Some(batch) = cx.raft.take_batch() {
        cx.raft.hard_durable(cx.now, batch.hard);
        batch.written.into_iter().for_each(|written| cx.raft.written(written));
    }
    let entries = cx.raft.to_apply(usize::MAX);
    for entry in &entries {
        cx.raft.applied(entry.index);
        cx.state.apply(entry.clone(), |_, _, _| false).unwrap();
    }
    entries.into_iter().map(|entry| entry.data).collect()
}

fn checkpoint(id: i64, remaining_ttl: i64) -> Proposal {
    let checkpoints = vec![LeaseCheckpoint { id, remaining_ttl }];
    Proposal::LeaseCheckpoint(LeaseCheckpointRequest { checkpoints })
}

fn private_entries() -> [Bytes; 6] {
    [
        Proposal::Sessions(SessionsRequest::default()).into_entry(1),
        checkpoint(5, 20).into_entry(1),
        checkpoint(0, 1).into_entry(1),
        Proposal::LeaseCheckpoint(LeaseCheckpointRequest::default()).into_entry(1),
        Command::new(Verb::Quorate, ENABLE_V3_PATH).into_entry(1),
        Command::new(Verb::Quorate, "clock").into_entry(1),
    ]
}

/// Requests the finish, and returns the response after the proposals are applied.
fn finish(cx: &mut Context) -> Option<Response> {
    let mut requests = FinishRequests::default();
    requests.add(CLIENT, cx.now);
    requests.advance(cx);
    commit(cx);
    requests.advance(cx);
    let Output::Reply { response, .. } = cx.replies.pop()? else { return None };
    Some(*response)
}

fn reported(cx: &Context) -> String {
    format!("{}", Versions::default().profile(cx).server)
}

#[test]
fn only_a_handshake_shows_that_etcd_has_replaced_quorate() {
    let mut cx = leader("3.5.0", &[UNKNOWN]);
    let late = Message { from: MemberId(2), to: LOCAL, term: 1, body: Body::Appended { index: 1 } };
    let etcd = Introduction { server: Version::parse("3.5.30"), ..Default::default() };
    cx.record_sender(&late, etcd);
    assert!(matches!(cx.implementation(late.from), Implementation::Etcd(_)));
    introduce(&mut cx, 2, QUORATE);
    cx.record_sender(&late, etcd);
    assert!(cx.all_run_quorate());
    introduce(&mut cx, 2, "3.5.30");
    assert!(!cx.all_run_quorate());
}

#[test]
fn private_entries_stay_out_of_the_log_until_the_finish() {
    let mut cx = leader("3.5.0", &[QUORATE]);
    for data in private_entries().into_iter().chain([Bytes::new(), "garbage".into()]) {
        assert_eq!(cx.propose_entry(EntryKind::Normal, data.clone()), None, "{data:?}");
    }
    let mut versions = Versions::default();
    versions.propose_nonce(&mut cx, &KnownPeers::default(), Default::default());
    versions.propose_enable_v3(&mut cx);
    assert_eq!(commit(&mut cx), [] as [Bytes; 0]);
    cx.propose_no_op();
    assert_eq!(commit(&mut cx).len(), 1, "garbage collection needs an entry");

    assert_eq!(finish(&mut cx), Some(Response::Confirmed(MembershipConfirmation::Quorum)));
    assert!(cx.mode() == ClusterMode::Pure && cx.migration_status(None).is_none());
    assert!(private_entries().iter().all(|data| cx.permits(EntryKind::Normal, data)));
    assert_eq!(reported(&cx), "3.4.45");
}

#[test]
fn leader_accepts_private_entries_after_an_unapplied_nonce() {
    let mut cx = leader("3.6.0", &[QUORATE]);
    let mut requests = FinishRequests::default();
    requests.add(CLIENT, cx.now);
    requests.advance(&mut cx);
    assert!(cx.is_migrating());
    assert!(private_entries().iter().all(|data| cx.permits(EntryKind::Normal, data)));
}

#[test]
fn finish_is_refused_while_a_member_may_run_etcd() {
    let nonce = Command::new(Verb::Quorate, NONCE_PATH).into_entry(1);
    for runs in ["3.5.30", UNKNOWN] {
        let mut cx = leader("3.5.0", &[QUORATE, runs]);
        assert_eq!(finish(&mut cx), Some(Response::Confirmed(MembershipConfirmation::Mixed)));
        assert!(!cx.permits(EntryKind::Normal, &nonce), "a follower may have forwarded it");
        let remaining = Vec::from_iter(cx.migration_status(None).unwrap().remaining());
        assert!(matches!(remaining[..], [(MemberId(3), _)]), "{remaining:?}");
    }
    let mut cx = leader("3.5.0", &[QUORATE]);
    let (kind, node) = (ConfChangeKind::AddNode, MemberId(9));
    let addition = ConfChange { id: 1, kind, node, context: Bytes::new() };
    cx.propose_entry(EntryKind::ConfChange, addition.encode());
    assert!(!cx.permits(EntryKind::Normal, &nonce), "the new member may run etcd");
    let mut cx = leader("3.4.0", &[QUORATE]);
    assert_eq!(finish(&mut cx), None, "the peer may run a release without migrations");
}

#[test]
fn v2_entries_are_forbidden_once_etcd_3_6_may_be_a_member() {
    for (version, peer, is_permitted) in
        [("3.5.0", "3.5.30", true), ("3.5.0", "3.6.6", false), ("3.6.0", QUORATE, false)]
    {
        let mut cx = leader(version, &[peer]);
        for verb in [Verb::Put, Verb::Post, Verb::Delete, Verb::Get, Verb::Sync] {
            let data = Command::new(verb, "/1/a").into_entry(1);
            assert_eq!(cx.permits(EntryKind::Normal, &data), is_permitted, "{version} {verb:?}");
        }
    }
}

#[test]
fn v2_api_needs_etcd_3_5_and_a_flag_or_existing_keys() {
    let enabled = || Settings::new().flag("enable-v2", "true");
    let mut cx = leader("3.5.0", &["3.5.30"]);
    assert!(cx.v2_refusal().unwrap().contains("-enable-v2"));
    cx.propose(Command::new(Verb::Put, "/1/written-through-etcd"));
    commit(&mut cx);
    assert_eq!(cx.v2_refusal(), None);
    assert_eq!(leader_with(enabled(), "3.5.0", &["3.5.30"]).v2_refusal(), None);
    assert!(leader_with(enabled(), "3.6.0", &[QUORATE]).v2_refusal().unwrap().contains("3.6"));
}

#[test]
fn records_have_the_form_of_the_cluster_version() {
    for (version, is_v2) in [("3.5.0", true), ("3.6.0", false)] {
        let mut cx = leader(version, &[]);
        cx.propose_record(ClusterEntry::Version(version.into()));
        let entries = commit(&mut cx);
        assert_eq!(ClusterEntry::decode(&entries[0]).is_none(), is_v2, "{version}");
    }
}

#[test]
fn learner_is_neither_updated_nor_promoted_unasked() {
    let mut cx = leader("3.5.0", &["3.5.30", QUORATE]);
    Arc::make_mut(&mut cx.state.cluster).members.get_mut(&MemberId(3)).unwrap().learner = true;
    let mut permits = |change: ConfChange| cx.permits(EntryKind::ConfChange, &change.encode());
    let (kind, context) = (ConfChangeKind::UpdateNode, Bytes::new());
    let update = |node| ConfChange { id: 1, kind, node: MemberId(node), context: context.clone() };
    assert!(permits(update(2)) && !permits(update(3)));
    assert!(!permits(promote::promotion_request(1, MemberId(3))));
}

/// Advances the clock to just before the timeout of a request that arrives now. Returns that timeout.
fn approach_timeout(cx: &mut Context) -> Instant {
    let timeout = cx.now + cx.request_timeout();
    cx.now = cx.now + cx.request_timeout().saturating_sub(Duration::from_millis(1));
    timeout
}

#[test]
fn retry_does_not_delay_the_timeout_of_a_finish() {
    let mut cx = leader("3.5.0", &[QUORATE]);
    let mut finishes = FinishRequests::default();
    finishes.add(CLIENT, cx.now);
    let timeout = approach_timeout(&mut cx);
    finishes.advance(&mut cx);
    assert_eq!(finishes.deadline(&cx), Some(timeout));
}

/// Tries a promotion just before its timeout. Returns that timeout, and both queues.
fn promote_late(cx: &mut Context) -> (Instant, Promotions, ConfChanges) {
    let (mut promotions, mut changes) = (Promotions::default(), ConfChanges::default());
    promotions.add(cx, CLIENT, MemberId(2), ClientToken::default());
    let timeout = approach_timeout(cx);
    let now = Now { mono: cx.now, wall: WallTime::from_unix_nanos(0) };
    let (mut ops, mut calls, mut out) = (DiskOps::default(), 0, Vec::new());
    promotions.send(cx, now, &mut changes, &mut Effects::new(&mut ops, &mut calls, &mut out));
    (timeout, promotions, changes)
}

#[test]
fn retry_does_not_delay_the_timeout_of_a_promotion() {
    let mut cx = joiner(Settings::new(), Version::parse("3.5.0"));
    let (timeout, promotions, _) = promote_late(&mut cx);
    assert_eq!(promotions.deadline(&cx), Some(timeout));
}

#[test]
fn promotion_keeps_its_timeout_once_the_member_leads() {
    let (timeout, _, changes) = promote_late(&mut leader("3.5.0", &[QUORATE]));
    assert_eq!(changes.deadline(), Some(timeout));
}

#[test]
fn member_reports_more_only_after_all_etcd_members_do() {
    for (version, peers, expected) in [
        ("3.5.0", &["3.5.16", QUORATE][..], "3.5.33"),
        ("3.5.0", &[QUORATE, QUORATE], "3.5.33"),
        ("3.5.0", &["3.6.6", "3.5.30"], "3.5.33"),
        ("3.5.0", &["3.6.6", UNKNOWN], "3.5.33"),
        ("3.5.0", &["3.6.6", QUORATE], "3.6.14"),
        ("3.6.0", &[QUORATE], "3.6.14"),
        ("3.6.0", &["3.7.0"], "3.7.1"),
        ("3.7.0", &["3.8.1"], "3.7.1"),
        ("3.0.0", &[UNKNOWN], "3.5.33"),
    ] {
        assert_eq!(reported(&leader(version, peers)), expected, "{version} {peers:?}");
    }
    let mut cx = leader("3.5.0", &["3.6.6"]);
    cx.propose(ClusterEntry::Downgrade(Some("3.5.0".into())));
    commit(&mut cx);
    assert_eq!(reported(&cx), "3.5.33", "a higher version would undo the downgrade");
}

#[test]
fn joiner_follows_the_cluster_version_before_it_has_a_log() {
    let mut cx = joiner(Settings::new(), Version::parse("3.6.0"));
    assert_eq!(reported(&cx), "3.6.14");
    assert!(!cx.permits(EntryKind::Normal, &Command::new(Verb::Get, "/0").into_entry(1)));
    assert_eq!(reported(&joiner(Settings::new(), None)), "3.4.45");
}

#[test]
fn young_cluster_gets_a_version_although_a_peer_is_silent() {
    let mut cx = joiner(Settings::new(), None);
    let silent = Member::listed("y", &[Url::parse("http://silent:2380").unwrap()], "");
    let members = &mut Arc::make_mut(&mut cx.state.cluster).members;
    members.extend([(LOCAL, member(LOCAL)), (silent.id, silent)]);
    cx.raft.campaign(cx.now);
    commit(&mut cx);
    let (mut versions, mut ops, mut calls) = (Versions::default(), DiskOps::default(), 0);
    for _ in 0..10 {
        versions.monitor(&mut cx, false, &mut Effects::new(&mut ops, &mut calls, &mut Vec::new()));
        commit(&mut cx);
        cx.now = versions.next_poll();
    }
    assert!(calls > 0 && cx.cluster_version().is_some());
}

#[test]
fn member_exits_if_etcd_3_4_has_v3_data() {
    for (version, peer, exits) in
        [("3.4.0", "3.4.23", true), ("3.4.0", "3.5.30", false), ("3.5.0", "3.4.23", false)]
    {
        let mut cx = leader(version, &[peer]);
        refuse_old_cluster(&mut cx);
        assert_eq!(cx.exit.is_some(), exits, "{version} {peer}");
    }
}

#[test]
fn member_without_its_data_acknowledges_only_committed_entries_to_etcd() {
    let cx = leader("3.5.0", &["3.5.30", QUORATE]);
    let sent = |to, index| {
        let body = Body::Held { index };
        let mut message = Message { from: LOCAL, to: MemberId(to), term: 1, body };
        translate_for_etcd(&cx, &mut message);
        message.body
    };
    assert_eq!(sent(2, 99), Body::Appended { index: cx.raft.commit() });
    assert_eq!(sent(2, 1), Body::Appended { index: 1 });
    assert_eq!(sent(3, 99), Body::Held { index: 99 });
}

/// Lets `seconds` pass on the leader. Returns the requests that its leases have proposed.
fn serve_leases(cx: &mut Context, leases: &mut Leases, seconds: u64) -> Vec<Proposal> {
    let (mut ops, mut calls, mut out) = (DiskOps::default(), 0, Vec::new());
    cx.now = cx.now + Duration::from_secs(seconds);
    leases.serve(cx, &mut ReadQueue::default(), &mut Effects::new(&mut ops, &mut calls, &mut out));
    let proposal = |data: &Bytes| match EntryRequest::decode(data) {
        Ok(EntryRequest::V3(request)) => request.proposal.unwrap(),
        other => panic!("{other:?}"),
    };
    commit(cx).iter().map(proposal).collect()
}

#[test]
fn leader_writes_no_checkpoints_but_honors_and_clears_those_of_etcd() {
    let mut cx = leader("3.5.0", &[QUORATE]);
    for id in 1..=3 {
        cx.propose(Proposal::LeaseGrant(LeaseGrantRequest { id, ttl: 600 }));
    }
    for id in [2, 3] {
        cx.raft.propose(EntryKind::Normal, checkpoint(id, 20).into_entry(1));
    }
    commit(&mut cx);
    let mut leases = Leases::new(&cx.config.thresholds);
    assert_eq!(serve_leases(&mut cx, &mut leases, 0), []);
    assert_eq!(serve_leases(&mut cx, &mut leases, 15), []);
    assert!(leases.deadline(&cx) > Some(cx.now), "the leader does not spin");

    let since = cx.now;
    let renewal =
        LeaseRequest { client: CLIENT, lease: 2, is_renewal: true, is_forwarded: false, since };
    leases.respond(&mut cx, renewal);
    assert!(cx.replies.is_empty(), "the response waits for the log");
    assert_eq!(serve_leases(&mut cx, &mut leases, 0), [checkpoint(2, 0)]);
    let expired = serve_leases(&mut cx, &mut leases, 15);
    assert!(matches!(&expired[..], [Proposal::LeaseRevoke(it)] if it.id == 3), "{expired:?}");
}
