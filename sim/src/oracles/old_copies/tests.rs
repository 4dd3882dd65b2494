use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_core::base::id::LogId;
use quorate_core::interface::View;
use quorate_core::raft::EntryKind;
use quorate_core::state::cluster::boots::{Boot, BootHistory, KnownPeer, PeerHistory};
use quorate_core::state::cluster::identity::Incarnation;

use super::super::Oracles;
use super::super::fake::FakeNode;
use super::*;
use crate::environment::machine::RaftStatus;

const PEER: MemberId = MemberId(2);

/// A member in term 3 with an empty log, and its introduction at its second start.
fn member() -> (FakeNode, Introduction) {
    let voters = Some(BTreeSet::from([MemberId(1), PEER]));
    let status = RaftStatus { term: 3, ..RaftStatus::default() };
    let node = FakeNode { voters, status, ..FakeNode::default() };
    let boots = Some(BootHistory::first(&[1; 32]).next(&[2; 32]));
    let incarnation = Some(Incarnation::new(&[1; 32]));
    (node, Introduction { incarnation, boots, ..Introduction::default() })
}

/// The introduction of a peer that remembers this start of the member, and how far it had
/// acknowledged.
fn peer_intro(own_intro: Introduction, boot: Boot, acked: AckPosition) -> Introduction {
    let past = PeerHistory { boot, acked };
    let evidence = own_intro.incarnation.map(|incarnation| KnownPeer { incarnation, past });
    Introduction { evidence, ..Introduction::default() }
}

/// The oracle for one member that has restarted on an older copy of its directory.
fn restored(node: &FakeNode) -> OldCopies {
    let mut oracle = OldCopies::new(1);
    oracle.on_replace(0);
    oracle.on_start(0);
    oracle.on_handled(0, node);
    oracle
}

fn send(oracle: &mut OldCopies, node: &FakeNode, body: Body) -> Result<(), Violation> {
    oracle.on_send(0, node, &Message { from: MemberId(1), to: PEER, term: 3, body })
}

fn data_lost() -> Note {
    Note::Behind { cause: "a peer has evidence".into() }
}

#[test]
fn member_with_lost_data_counts_only_after_recovery() {
    let (node, _) = member();
    let mut oracle = restored(&node);
    let vote = || Body::VoteResponse { pre: false, granted: true, despite_loss: false };
    assert_eq!(send(&mut oracle, &node, vote()), Ok(()), "the member has no evidence yet");
    assert!(oracle.may_have_undetected_loss(0));
    assert_eq!(oracle.on_note(0, &node, &data_lost()), Ok(()));
    assert!(!oracle.may_have_undetected_loss(0));
    assert!(send(&mut oracle, &node, vote()).is_err());
    assert!(send(&mut oracle, &node, Body::Appended { index: 7 }).is_err());
    let elected = Note::BecameLeader { term: 3, last: LogId::default() };
    assert!(oracle.on_note(0, &node, &elected).is_err());
    assert!(send(&mut oracle, &node, Body::Appended { index: 0 }).is_err());
    assert_eq!(send(&mut oracle, &node, Body::Held { index: 7 }), Ok(()), "it counts in no quorum");
    oracle.on_start(0);
    assert!(send(&mut oracle, &node, vote()).is_err(), "the data loss was persisted");
    assert_eq!(oracle.on_note(0, &node, &Note::BroughtBack), Ok(()));
    assert_eq!(send(&mut oracle, &node, vote()), Ok(()));
}

#[test]
fn member_informed_of_data_loss_must_not_acknowledge() {
    let (node, own_intro) = member();
    let boots = own_intro.boots.expect("it was started");
    let known = boots.last();
    let unknown = boots.next(&[3; 32]).last();
    let table = [
        (known, AckPosition { term: 3, index: 0 }, false),
        (known, AckPosition { term: 3, index: 1 }, true),
        (known, AckPosition { term: 4, index: 0 }, true),
        (unknown, AckPosition::default(), true),
    ];
    for (boot, acked, is_lost) in table {
        let mut oracle = restored(&node);
        oracle.on_intro(0, own_intro, PEER, peer_intro(own_intro, boot, acked));
        let verdict = send(&mut oracle, &node, Body::Appended { index: 1 });
        assert_eq!(verdict.is_err(), is_lost, "{boot:?} {acked:?}");
    }
}

#[test]
fn acknowledgement_since_restart_is_not_data_loss() {
    let (node, own_intro) = member();
    let mut oracle = restored(&node);
    assert_eq!(send(&mut oracle, &node, Body::Appended { index: 5 }), Ok(()));
    let boot = own_intro.boots.map(|boots| boots.last()).unwrap_or_default();
    let intro = peer_intro(own_intro, boot, AckPosition { term: 3, index: 5 });
    oracle.on_intro(0, own_intro, PEER, intro);
    assert_eq!(send(&mut oracle, &node, Body::Appended { index: 6 }), Ok(()));
    oracle.on_intro(0, own_intro, MemberId(3), intro);
    assert!(send(&mut oracle, &node, Body::Appended { index: 7 }).is_err(), "a different peer");
}

#[test]
fn false_data_loss_report_is_detected() {
    let (node, _) = member();
    let mut oracle = OldCopies::new(1);
    assert!(oracle.on_note(0, &node, &data_lost()).is_err());
}

#[test]
fn unpersisted_data_loss_is_forgotten_on_restart() {
    let (node, _) = member();
    let mut oracle = restored(&node);
    assert_eq!(oracle.on_note(0, &node, &data_lost()), Ok(()));
    oracle.on_start(0);
    assert!(oracle.may_have_undetected_loss(0));
}

#[test]
fn boot_id_from_before_recovery_is_not_data_loss() {
    let (node, own_intro) = member();
    let boots = own_intro.boots.expect("it was started");
    let start = |number| Boot { number, id: 77 };
    let mut oracle = restored(&node);
    oracle.on_intro(0, own_intro, PEER, peer_intro(own_intro, start(5), AckPosition::default()));
    assert!(send(&mut oracle, &node, Body::Appended { index: 1 }).is_err());
    assert_eq!(oracle.on_note(0, &node, &Note::BroughtBack), Ok(()));
    oracle.on_start(0);
    oracle.on_handled(0, &node);
    let own_intro =
        Introduction { boots: Some(boots.with_boot(start(5)).next(&[4; 32])), ..own_intro };
    let earlier = peer_intro(own_intro, Boot { number: 4, id: 78 }, AckPosition::default());
    oracle.on_intro(0, own_intro, PEER, earlier);
    assert_eq!(send(&mut oracle, &node, Body::Appended { index: 1 }), Ok(()));
    oracle.on_intro(
        0,
        own_intro,
        PEER,
        peer_intro(own_intro, Boot { number: 9, id: 79 }, AckPosition::default()),
    );
    assert!(send(&mut oracle, &node, Body::Appended { index: 1 }).is_err());
    oracle.on_replace(0);
    oracle.on_start(0);
    oracle.on_handled(0, &node);
    oracle.on_intro(0, own_intro, PEER, earlier);
    assert!(send(&mut oracle, &node, Body::Appended { index: 1 }).is_err(), "restored once more");
}

#[test]
fn entries_received_again_are_not_data_loss() {
    let (mut node, own_intro) = member();
    let boot = own_intro.boots.map(|boots| boots.last()).unwrap_or_default();
    let intro = peer_intro(own_intro, boot, AckPosition { term: 3, index: 2 });
    for (terms, is_lost) in [([3, 3], false), ([2, 2], true), ([3, 4], true)] {
        node.entries.clear();
        let mut oracle = restored(&node);
        for term in &terms {
            node.push(*term, EntryKind::Normal, bytes::Bytes::new());
        }
        oracle.on_handled(0, &node);
        oracle.on_intro(0, own_intro, PEER, intro);
        let verdict = send(&mut oracle, &node, Body::Appended { index: 2 });
        assert_eq!(verdict.is_err(), is_lost, "its entries are of {terms:?}");
    }
}

#[test]
fn evidence_from_a_mismatched_incarnation_is_ignored() {
    let (node, own_intro) = member();
    let unknown = own_intro.boots.map(|boots| boots.next(&[3; 32]).last()).unwrap_or_default();
    let incarnation = |byte| Incarnation::new(&[byte; 32]);
    let verdict = |known: Option<u8>| {
        let mut oracles = Oracles::new(1);
        oracles.old_copies = restored(&node);
        let known = known.map(|byte| {
            (PEER, KnownPeer { incarnation: incarnation(byte), past: PeerHistory::default() })
        });
        let view =
            View { said: own_intro, peers: Arc::new(known.into_iter().collect()), ..View::new([]) };
        let intro = peer_intro(own_intro, unknown, AckPosition::default());
        let intro = Introduction { incarnation: Some(incarnation(2)), ..intro };
        oracles.on_intro(0, Some(&view), PEER, intro);
        send(&mut oracles.old_copies, &node, Body::Appended { index: 1 })
    };
    assert!(verdict(None).is_err(), "the peer is new, so its evidence counts");
    assert!(verdict(Some(2)).is_err());
    assert_eq!(verdict(Some(7)), Ok(()), "the peer is known by another incarnation");
}
