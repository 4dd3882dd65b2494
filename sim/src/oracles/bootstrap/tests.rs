use quorate_core::interface::StopCause;
use std::sync::Arc;

use quorate_core::base::error::Refusal;
use quorate_core::base::member::Member;
use quorate_core::state::cluster::Cluster;
use quorate_core::state::entry::conf_change::ConfChangeKind;

use super::super::fake::FakeNode;
use super::*;

const CLUSTER: ClusterId = ClusterId(7);

const fn id(number: usize) -> MemberId {
    MemberId(number as u64 + 1)
}

/// A member whose log has the bootstrap entries of a cluster of three.
fn with_bootstrap_entries() -> FakeNode {
    let mut member = FakeNode::default();
    for node in 0..3 {
        let kind = ConfChangeKind::AddNode;
        let context = bytes::Bytes::new();
        let change = ConfChange { id: 0, kind, node: id(node), context };
        member.push(1, EntryKind::ConfChange, change.encode());
    }
    member
}

/// Three members have started without data.
fn booted() -> Bootstrap {
    let mut bootstrap = Bootstrap::new(3);
    for node in 0..3 {
        bootstrap.on_start(node);
        assert_eq!(bootstrap.on_boot(node, id(node), CLUSTER, false), Ok(()));
    }
    bootstrap
}

/// A peer tells node 0 whether it has formed, and whether it lists node 0 as started.
fn reply(bootstrap: &mut Bootstrap, peer: usize, cluster: ClusterId, formed: bool, started: bool) {
    let members = (0..3).map(|node| {
        let client_urls =
            if node == 0 && started { vec!["http://n0:2379".to_owned()] } else { vec![] };
        let id = id(node);
        let peer_urls = Vec::new();
        (id, Member { id, name: String::new(), peer_urls, client_urls, learner: false })
    });
    let members = members.collect();
    let view = View {
        member: Some(id(peer)),
        cluster_id: Some(cluster),
        formed,
        cluster: Arc::new(Cluster { members, ..Cluster::default() }),
        ..View::new([])
    };
    bootstrap.on_members_reply(0, CallId(peer as u64), &view);
    bootstrap.on_call_end(0, CallId(peer as u64), true);
}

fn form(bootstrap: &mut Bootstrap) -> Result<(), Violation> {
    bootstrap.on_formed(0, &with_bootstrap_entries())
}

#[test]
fn forming_without_all_replies_is_detected() {
    let mut bootstrap = booted();
    reply(&mut bootstrap, 1, CLUSTER, false, false);
    assert!(form(&mut bootstrap).is_err());
    let mut bootstrap = booted();
    reply(&mut bootstrap, 1, CLUSTER, false, false);
    reply(&mut bootstrap, 2, ClusterId(8), false, false);
    assert!(form(&mut bootstrap).is_err(), "node 2 has a different initial cluster");
    let mut bootstrap = booted();
    reply(&mut bootstrap, 1, CLUSTER, false, false);
    reply(&mut bootstrap, 2, CLUSTER, false, false);
    assert_eq!(form(&mut bootstrap), Ok(()));
}

#[test]
fn second_cluster_is_detected_while_a_member_has_data() {
    let mut bootstrap = booted();
    reply(&mut bootstrap, 1, CLUSTER, false, false);
    reply(&mut bootstrap, 2, CLUSTER, false, false);
    assert_eq!(form(&mut bootstrap), Ok(()));
    // Node 1 restarts while node 0 has data, and does not learn of that.
    bootstrap.on_start(1);
    assert!(bootstrap.on_formed(1, &with_bootstrap_entries()).is_err());
}

#[test]
fn late_starter_needs_all_replies_and_no_earlier_refusal() {
    let mut bootstrap = booted();
    reply(&mut bootstrap, 1, CLUSTER, true, false);
    assert!(form(&mut bootstrap).is_err(), "node 2 may know that node 0 has started");
    for formed in [false, true] {
        let mut bootstrap = booted();
        reply(&mut bootstrap, 1, CLUSTER, true, false);
        reply(&mut bootstrap, 2, CLUSTER, formed, false);
        assert_eq!(form(&mut bootstrap), Ok(()));
    }
    let mut bootstrap = booted();
    reply(&mut bootstrap, 1, CLUSTER, true, true);
    reply(&mut bootstrap, 2, CLUSTER, true, false);
    assert!(form(&mut bootstrap).is_err(), "node 1 lists node 0 as started");
    let mut bootstrap = booted();
    reply(&mut bootstrap, 1, ClusterId(8), true, false);
    assert!(form(&mut bootstrap).is_err(), "node 1 belongs to a different cluster");
    reply(&mut bootstrap, 2, CLUSTER, true, false);
    assert!(form(&mut bootstrap).is_err(), "node 1 refused node 0 before node 2 accepted it");
    let mut bootstrap = booted();
    reply(&mut bootstrap, 1, CLUSTER, true, false);
    reply(&mut bootstrap, 2, CLUSTER, true, false);
    reply(&mut bootstrap, 2, CLUSTER, true, true);
    assert_eq!(form(&mut bootstrap), Ok(()), "node 2 refused only after both peers had accepted");
}

#[test]
fn fresh_start_on_existing_data_is_detected() {
    let mut bootstrap = booted();
    reply(&mut bootstrap, 1, CLUSTER, true, false);
    reply(&mut bootstrap, 2, CLUSTER, true, false);
    assert_eq!(form(&mut bootstrap), Ok(()));
    bootstrap.on_start(0);
    assert_eq!(bootstrap.on_boot(0, id(0), CLUSTER, true), Ok(()));
    bootstrap.on_start(0);
    assert!(bootstrap.on_boot(0, id(0), CLUSTER, false).is_err());
    bootstrap.on_replace(0);
    assert_eq!(bootstrap.on_boot(0, id(0), CLUSTER, false), Ok(()));
}

#[test]
fn refusal_without_message_or_hint_is_detected() {
    let bootstrap = booted();
    let refused = |refusal| bootstrap.on_exit(0, &Exit::refused(refusal));
    assert_eq!(refused(Refusal::new("cause").hint("remedy")), Ok(()));
    assert!(refused(Refusal::new("cause")).is_err());
    assert!(refused(Refusal::new("cause").hint(" ")).is_err());
    assert!(refused(Refusal::new("").hint("remedy")).is_err());
    assert_eq!(bootstrap.on_exit(0, &Exit::Fault(Refusal::new("cause"))), Ok(()));
    assert_eq!(bootstrap.on_exit(0, &Exit::Stopped(StopCause::Requested)), Ok(()));
}

/// Node 0 joins, as a learner or a voter. `committed` was the commit index when it sent its
/// requests. Each pair in `by` is a peer that responded, and that peer's applied index.
fn join(learner: bool, committed: u64, by: &[(usize, u64)]) -> Result<(), Violation> {
    join_after_replies(by.len(), learner, committed, by)
}

/// Like [`join`], but node 0 decided after the first `replies` responses.
fn join_after_replies(
    replies: usize,
    learner: bool,
    committed: u64,
    by: &[(usize, u64)],
) -> Result<(), Violation> {
    let mut bootstrap = booted();
    let member = |node: usize| Member {
        id: id(node),
        name: String::new(),
        peer_urls: Vec::new(),
        client_urls: Vec::new(),
        learner: learner && node == 0,
    };
    let members: BTreeMap<_, _> = (0..3).map(|node| (id(node), member(node))).collect();
    let cluster = Arc::new(Cluster { members, ..Cluster::default() });
    for (at, (other, applied)) in by.iter().enumerate() {
        if at == replies {
            bootstrap.on_version_call(0);
        }
        let call = CallId(*other as u64);
        bootstrap.on_members_call(0, call, committed);
        let view = View {
            member: Some(id(*other)),
            cluster_id: Some(CLUSTER),
            formed: true,
            applied: *applied,
            cluster: Arc::clone(&cluster),
            ..View::new([])
        };
        bootstrap.on_members_reply(0, call, &view);
        bootstrap.on_call_end(0, call, true);
    }
    bootstrap.on_joined(0)
}

#[test]
fn learner_needs_confirmation_from_an_up_to_date_member() {
    assert_eq!(join(true, 5, &[(1, 4), (2, 5)]), Ok(()));
    let lags = join(true, 5, &[(1, 4), (2, 4)]).unwrap_err();
    assert!(lags.detail.contains("may lag"), "{lags}");
    let late = join_after_replies(1, true, 5, &[(1, 4), (2, 5)]).unwrap_err();
    assert!(late.detail.contains("may lag"), "{late}");
    let no_replies = join(true, 5, &[]).unwrap_err();
    assert!(no_replies.detail.contains("no member said"), "{no_replies}");
}

#[test]
fn voter_needs_confirmation_from_all_members() {
    assert_eq!(join(false, 5, &[(1, 4), (2, 4)]), Ok(()));
    assert!(join(false, 5, &[(1, 5)]).is_err());
}
