use super::*;
use crate::state::cluster::identity::Incarnation;

const NOW: Instant = Instant::from_nanos(0);

fn incarnation(byte: u8) -> Incarnation {
    Incarnation::new(&[byte; 32])
}

fn intro(byte: u8) -> Introduction {
    Introduction { incarnation: Some(incarnation(byte)), ..Introduction::default() }
}

fn loaded(known: &[(u64, u8)]) -> KnownPeers {
    let mut known_peers = KnownPeers { is_loaded: true, ..KnownPeers::default() };
    let known = known.iter().map(|(id, byte)| {
        (MemberId(*id), KnownPeer { incarnation: incarnation(*byte), past: PeerHistory::default() })
    });
    known_peers.known = Arc::new(known.collect());
    known_peers
}

fn check(known_peers: &mut KnownPeers, from: u64, intro: Introduction) -> Admission {
    known_peers.check(NOW, MemberId(from), intro, None, false)
}

#[test]
fn messages_are_deferred_until_incarnation_is_durable() {
    let mut known_peers = KnownPeers::default();
    assert!(matches!(check(&mut known_peers, 1, intro(1)), Admission::Deferred));
    let mut known_peers = loaded(&[]);
    assert!(matches!(check(&mut known_peers, 1, intro(1)), Admission::Deferred));
    assert!(known_peers.quorate_peers.is_empty());
    known_peers.write_if_due(NOW, &BTreeSet::new(), &mut DiskOps::default());
    assert!(known_peers.file.is_writing());
    let content = known_peers.written.clone();
    assert_eq!(content.len(), 1);
    assert!(matches!(check(&mut known_peers, 1, intro(1)), Admission::Deferred));
    assert!(known_peers.mark_durable(&content));
    assert!(matches!(check(&mut known_peers, 1, intro(1)), Admission::Accepted));
}

#[test]
fn peer_with_changed_incarnation_is_refused() {
    let mut known_peers = loaded(&[(1, 1)]);
    assert!(matches!(check(&mut known_peers, 1, intro(1)), Admission::Accepted));
    assert!(matches!(check(&mut known_peers, 1, intro(2)), Admission::Refused(_)));
    // The first contact wins, even while it is being written.
    assert!(matches!(check(&mut known_peers, 2, intro(2)), Admission::Deferred));
    assert!(matches!(check(&mut known_peers, 2, intro(3)), Admission::Deferred));
    assert_eq!(known_peers.pending[&MemberId(2)].incarnation, incarnation(2));
}

#[test]
fn replacement_is_confirmed_by_majority_or_by_lost_data() {
    let mut known_peers = loaded(&[]);
    let mut confirmed = |rejected_by: &[u64], data_lost| {
        known_peers.rejected_by = rejected_by.iter().copied().map(MemberId).collect();
        known_peers.confirms_replacement([2, 3].map(MemberId).into_iter(), data_lost)
    };
    assert!(!confirmed(&[], false) && !confirmed(&[], true));
    assert!(!confirmed(&[2], false), "this peer may have met a copy first");
    assert!(confirmed(&[2], true), "the other peer may have met only the new directory");
    assert!(confirmed(&[2, 3], false));
    assert!(!confirmed(&[4], true), "member 4 is not a voter");
}

#[test]
fn older_copy_is_ignored_until_it_records_missing_boot() {
    let mut known_peers = loaded(&[(1, 1)]);
    let first = BootHistory::first(&[1; 32]);
    let second = first.next(&[2; 32]);
    let with = |boots| Introduction { boots: Some(boots), ..intro(1) };
    assert!(matches!(check(&mut known_peers, 1, with(first)), Admission::Accepted));
    assert!(matches!(check(&mut known_peers, 1, with(second)), Admission::Accepted));
    assert_eq!(known_peers.known[&MemberId(1)].past.boot, second.last());
    assert!(
        matches!(check(&mut known_peers, 1, with(first)), Admission::StaleBoot),
        "an old message"
    );
    let copy = first.next(&[3; 32]);
    assert!(matches!(check(&mut known_peers, 1, with(copy)), Admission::StaleBoot));
    let repaired = copy.with_boot(second.last());
    assert!(matches!(check(&mut known_peers, 1, with(repaired)), Admission::Accepted));
    assert!(matches!(check(&mut known_peers, 1, with(second)), Admission::StaleBoot));
}

#[test]
fn acknowledgements_are_written_after_a_delay() {
    let mut known_peers = loaded(&[(1, 1)]);
    let acked = AckPosition { term: 2, index: 7 };
    known_peers.record_ack(NOW, MemberId(1), acked);
    known_peers.record_ack(NOW, MemberId(1), AckPosition { term: 2, index: 6 });
    known_peers.record_ack(NOW, MemberId(1), AckPosition { term: 1, index: 9 });
    known_peers.record_ack(NOW, MemberId(2), acked);
    assert_eq!(known_peers.known[&MemberId(1)].past.acked, acked);
    let due = known_peers.deadline().unwrap();
    known_peers.write_if_due(NOW, &BTreeSet::new(), &mut DiskOps::default());
    assert!(!known_peers.file.is_writing());
    known_peers.write_if_due(due, &BTreeSet::new(), &mut DiskOps::default());
    assert!(known_peers.file.is_writing());
    assert_eq!(known_peers.written[&MemberId(1)].past.acked, acked);
    assert_eq!(known_peers.deadline(), None);
}

#[test]
fn nonce_excludes_etcd_members_and_other_clusters() {
    let mut known_peers = loaded(&[(1, 1)]);
    let (local, other) = (Nonce::new(&[1; 32]), Nonce::new(&[2; 32]));
    let mut check =
        |from, intro, local| known_peers.check(NOW, MemberId(from), intro, local, false);
    assert!(matches!(check(3, Introduction::default(), None), Admission::Accepted));
    assert!(matches!(check(3, Introduction::default(), Some(local)), Admission::Refused(_)));
    let with_nonce = |nonce| Introduction { nonce: Some(nonce), ..intro(1) };
    assert!(matches!(check(1, with_nonce(other), Some(local)), Admission::Refused(_)));
    assert!(matches!(check(1, with_nonce(local), Some(local)), Admission::Accepted));
    assert!(matches!(check(1, with_nonce(other), None), Admission::Accepted));
}

#[test]
fn etcd_member_without_v2_api_is_refused_and_sent_nothing() {
    let mut known_peers = loaded(&[]);
    let etcd = |text| Introduction { server: Version::parse(text), ..Introduction::default() };
    assert!(!known_peers.incompatible.contains(&MemberId(2)));
    let Admission::Refused(cause) = check(&mut known_peers, 2, etcd("3.6.1")) else {
        panic!("the peer was accepted")
    };
    assert!(cause.contains("etcd 3.6.1"), "{cause}");
    assert!(
        known_peers.incompatible.contains(&MemberId(2))
            && known_peers.etcd_peers.contains(&MemberId(2))
    );
    assert!(matches!(check(&mut known_peers, 2, etcd("3.5.9")), Admission::Accepted));
    assert!(
        !known_peers.incompatible.contains(&MemberId(2)),
        "the peer now runs a compatible version"
    );
}
