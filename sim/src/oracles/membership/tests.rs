use quorate_core::base::error::Refusal;
use quorate_core::base::id::LogId;
use quorate_core::base::member::Member;
use quorate_core::interface::StopCause;
use quorate_core::state::cluster::boots::BootHistory;
use quorate_core::state::cluster::record::attributes_path;
use quorate_core::state::entry::conf_change::ConfChangeKind;
use quorate_core::state::v2::store::{Command, Verb};

use super::super::fake::FakeNode;
use super::*;

const fn id(number: u64) -> MemberId {
    MemberId(number)
}

fn change(kind: ConfChangeKind, node: u64) -> bytes::Bytes {
    ConfChange { id: 1, kind, node: id(node), context: bytes::Bytes::new() }.encode()
}

/// Members 1 to 4 are in the configuration. Node 0 is member 1, and has applied that.
fn cluster() -> (Membership, ConfigHistory, FakeNode) {
    let mut membership = Membership::new(1);
    let mut configs = ConfigHistory::default();
    let mut member = FakeNode::default();
    membership.on_boot(0, id(1));
    for node in 1..=4 {
        member.push(1, EntryKind::ConfChange, change(ConfChangeKind::AddNode, node));
    }
    for entry in &member.entries {
        configs.on_commit(entry);
    }
    member.status =
        RaftStatus { term: 2, vote: None, is_leader: false, durable: 4, commit: 4, applied: 4 };
    assert_eq!(membership.on_handled(0, &member, &configs), Ok(()));
    (membership, configs, member)
}

fn deliver(membership: &mut Membership, from: u64, term: u64, body: Body) {
    membership.on_deliver(
        0,
        &Message { from: id(from), to: id(1), term, body },
        Introduction::default(),
    );
}

fn vote(membership: &mut Membership, from: u64, term: u64) {
    deliver(
        membership,
        from,
        term,
        Body::VoteResponse { pre: false, granted: true, despite_loss: false },
    );
}

/// Like [`cluster`], but member 1 leads in term 2, with an entry of its own at index 5.
fn with_leader() -> (Membership, ConfigHistory, FakeNode) {
    let (mut membership, configs, mut member) = cluster();
    vote(&mut membership, 2, 2);
    vote(&mut membership, 3, 2);
    member.status.is_leader = true;
    assert_eq!(membership.on_handled(0, &member, &configs), Ok(()));
    member.push(2, EntryKind::Normal, bytes::Bytes::new());
    // Everything that it appends is durable at once.
    member.status.durable = u64::MAX;
    (membership, configs, member)
}

#[test]
fn election_without_majority_is_detected() {
    let lead = |votes: &[(u64, u64)]| {
        let (mut membership, configs, mut member) = cluster();
        for (from, term) in votes {
            vote(&mut membership, *from, *term);
        }
        member.status.is_leader = true;
        membership.on_handled(0, &member, &configs)
    };
    assert_eq!(lead(&[(2, 2), (4, 2)]), Ok(()));
    assert!(lead(&[(2, 2)]).is_err(), "two of four votes are no majority");
    assert!(lead(&[(2, 2), (2, 2)]).is_err(), "member 2 voted twice");
    assert!(lead(&[(2, 2), (7, 2)]).is_err(), "member 7 is not in the configuration");
    assert!(lead(&[(2, 2), (3, 1)]).is_err(), "member 3 voted in another term");
}

#[test]
fn commit_without_majority_is_detected() {
    let commit = |acknowledged: &[(u64, u64)]| {
        let (mut membership, configs, mut member) = with_leader();
        for (from, index) in acknowledged {
            deliver(&mut membership, *from, 2, Body::Appended { index: *index });
        }
        member.status.commit = 5;
        membership.on_handled(0, &member, &configs)
    };
    assert_eq!(commit(&[(2, 5), (3, 9)]), Ok(()));
    assert!(commit(&[(2, 5)]).is_err());
    assert!(commit(&[(2, 5), (3, 4)]).is_err(), "member 3 lacks the entry");
    assert!(commit(&[(2, 5), (9, 5)]).is_err(), "member 9 is not in the configuration");
}

#[test]
fn leader_counts_itself_only_for_durable_entries() {
    let (mut membership, configs, mut member) = with_leader();
    for from in [2, 3] {
        deliver(&mut membership, from, 2, Body::Appended { index: 5 });
    }
    member.status.commit = 5;
    member.status.durable = 4;
    assert!(membership.on_handled(0, &member, &configs).is_err(), "two of four");
}

#[test]
fn removal_changes_the_quorum_only_once_applied() {
    let (mut membership, mut configs, mut member) = with_leader();
    member.push(2, EntryKind::ConfChange, change(ConfChangeKind::RemoveNode, 4));
    deliver(&mut membership, 2, 2, Body::Appended { index: 6 });
    member.status.commit = 6;
    assert!(membership.on_handled(0, &member, &configs).is_err(), "two of four");
    for entry in &member.entries[4..] {
        configs.on_commit(entry);
    }
    member.status.applied = 6;
    member.push(2, EntryKind::Normal, &b"x"[..]);
    deliver(&mut membership, 2, 2, Body::Appended { index: 7 });
    member.status.commit = 7;
    assert_eq!(membership.on_handled(0, &member, &configs), Ok(()), "two of three");
}

#[test]
fn configuration_differing_from_the_log_is_detected() {
    let (_, mut configs, mut member) = with_leader();
    member.voters = Some((1..=4).map(id).collect());
    assert_eq!(Membership::on_apply(0, &member, &configs), Ok(()));
    member.push(2, EntryKind::ConfChange, change(ConfChangeKind::RemoveNode, 4));
    for entry in &member.entries[4..] {
        configs.on_commit(entry);
    }
    member.status.applied = 6;
    assert!(Membership::on_apply(0, &member, &configs).is_err(), "member 4 is still a voter");
    // Member 4 stays removed, even if a later entry adds it again.
    let entry = Entry { index: 7, ..member.entries[3].clone() };
    configs.on_commit(&entry);
    assert!(configs.at(7).is_some_and(|config| !config.voters.contains(&id(4))));
}

#[test]
fn second_pending_conf_change_is_detected() {
    let (mut membership, configs, mut member) = with_leader();
    let entry = |member: &FakeNode| member.entries.last().cloned().expect("just pushed");
    let propose = |membership: &mut Membership, entry: Entry| {
        deliver(membership, 2, 0, Body::Propose { entries: vec![entry] });
    };
    member.push(2, EntryKind::ConfChange, change(ConfChangeKind::RemoveNode, 4));
    propose(&mut membership, entry(&member));
    assert_eq!(membership.on_handled(0, &member, &configs), Ok(()));
    member.push(2, EntryKind::ConfChange, change(ConfChangeKind::RemoveNode, 3));
    propose(&mut membership, entry(&member));
    assert!(membership.on_handled(0, &member, &configs).is_err());
    let append = Body::Append {
        prev: LogId { term: 2, index: 6 },
        entries: vec![entry(&member)],
        commit: 4,
    };
    let message = Message { from: id(1), to: id(2), term: 2, body: append };
    assert!(membership.on_send(0, &member, &message, &configs).is_err());
    member.status.applied = 6;
    assert_eq!(membership.on_send(0, &member, &message, &configs), Ok(()), "the first is applied");
}

#[test]
fn false_removal_exit_is_detected() {
    let (membership, mut configs, mut member) = with_leader();
    let removed = Exit::Stopped(StopCause::Removed);
    assert!(membership.on_exit(0, &removed, &configs).is_err());
    assert_eq!(membership.on_exit(0, &Exit::Stopped(StopCause::Requested), &configs), Ok(()));
    assert_eq!(membership.on_exit(0, &Exit::Fault(Refusal::new("x")), &configs), Ok(()));
    member.push(2, EntryKind::ConfChange, change(ConfChangeKind::RemoveNode, 1));
    for entry in &member.entries[4..] {
        configs.on_commit(entry);
    }
    assert_eq!(membership.on_exit(0, &removed, &configs), Ok(()));
}

#[test]
fn data_loss_report_from_an_earlier_boot_is_ignored() {
    let first = BootHistory::first(&[1; 32]);
    let second = first.next(&[2; 32]);
    let commit = |late: BootHistory| {
        let (mut membership, configs, mut leader) = with_leader();
        let mut send = |body, boots| {
            let message = Message { from: id(2), to: id(1), term: 2, body };
            membership.on_deliver(
                0,
                &message,
                Introduction { boots: Some(boots), ..Introduction::default() },
            );
        };
        send(Body::Appended { index: 5 }, second);
        send(Body::Held { index: 4 }, late);
        deliver(&mut membership, 3, 2, Body::Appended { index: 5 });
        leader.status.durable = 5;
        leader.status.commit = 5;
        membership.on_handled(0, &leader, &configs)
    };
    assert_eq!(commit(first), Ok(()));
    assert!(commit(second).is_err(), "a member that lost data does not count");
}

#[test]
fn promotion_of_unready_learner_is_detected() {
    let promote_at = |now: u64, matched: Option<(u64, u64)>, lag: u64, publishes: u64| {
        let (mut membership, mut configs, mut leader) = with_leader();
        leader.push(2, EntryKind::ConfChange, change(ConfChangeKind::AddLearner, 9));
        let publication = Command::new(Verb::Put, attributes_path(id(publishes)));
        leader.push(2, EntryKind::Normal, publication.encode());
        for entry in &leader.entries[4..] {
            configs.on_commit(entry);
        }
        leader.status.applied = 7;
        let member = Member {
            id: id(9),
            name: String::new(),
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            learner: false,
        };
        let context = ConfChangeContext { member, promote: true }.encode().into();
        let change =
            ConfChange { id: 1, kind: ConfChangeKind::AddNode, node: id(9), context }.encode();
        for _ in 0..lag {
            leader.push(2, EntryKind::Normal, bytes::Bytes::new());
        }
        leader.push(2, EntryKind::ConfChange, change);
        if let Some((term, index)) = matched {
            deliver(&mut membership, 9, term, Body::Appended { index });
        }
        let entries = leader.entries.last().cloned().into_iter().collect();
        let body = Body::Append { prev: LogId { term: 2, index: 7 + lag }, entries, commit: 4 };
        let message = Message { from: id(1), to: id(2), term: 2, body };
        // The entries that the learner lacks are committed at the time 1.
        for (index, time) in [(7, 0), (7 + lag, 1), (7 + lag, now)] {
            membership.on_commit(0, index, time, 10);
        }
        membership.on_send(0, &leader, &message, &configs)
    };
    let promote = |matched, lag, published| promote_at(22, matched, lag, published);
    assert_eq!(promote_at(21, Some((2, 7)), MAX_LEARNER_LAG + 1, 9), Ok(()), "the lag is recent");
    assert_eq!(promote(Some((2, 7)), 0, 9), Ok(()));
    assert_eq!(promote(Some((2, 7)), MAX_LEARNER_LAG, 9), Ok(()));
    assert!(promote(Some((2, 7)), MAX_LEARNER_LAG + 1, 9).is_err(), "the learner lags");
    assert!(promote(Some((1, 7)), 0, 9).is_err(), "acknowledged to an earlier leader");
    assert_eq!(promote(Some((3, 0)), 0, 9), Ok(()), "the entry is sent after its term");
    assert!(promote(None, 0, 9).is_err(), "the learner never acknowledged");
    assert!(promote(Some((2, 7)), 0, 2).is_err(), "only another member has published itself");
}

#[test]
fn messages_from_another_incarnation_are_tracked_separately() {
    let (mut membership, configs, mut leader) = with_leader();
    let incarnation = |byte| Some(Incarnation::new(&[byte; 32]));
    let mut send = |byte, index| {
        let boots = Some(BootHistory::first(&[byte; 32]));
        let intro =
            Introduction { incarnation: incarnation(byte), boots, ..Introduction::default() };
        let body = Body::Held { index };
        let message = Message { from: id(2), to: id(1), term: 2, body };
        membership.on_deliver(0, &message, intro);
    };
    send(9, 3);
    send(1, 5);
    let intro = Introduction { incarnation: incarnation(1), ..Introduction::default() };
    let body = Body::Appended { index: 4 };
    membership.on_deliver(0, &Message { from: id(2), to: id(1), term: 2, body }, intro);
    deliver(&mut membership, 3, 2, Body::Appended { index: 5 });
    leader.status.commit = 5;
    let verdict = membership.on_handled(0, &leader, &configs);
    assert_eq!(verdict, Ok(()), "member 2 holds index 5, and counts toward the quorum again");
}
