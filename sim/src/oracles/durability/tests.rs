use quorate_core::raft::EntryKind;

use super::*;
use crate::oracles::fake::FakeNode;

const OWN_ID: MemberId = MemberId(1);

/// A follower in term 2, with entries of these terms.
fn member(terms: &[u64]) -> FakeNode {
    let mut member = FakeNode::default();
    for term in terms {
        member.push(*term, EntryKind::Normal, "");
    }
    member.status.term = 2;
    member
}

/// A member has acknowledged the last of these entries in term 2. Nothing is known to be committed.
fn after_ack(terms: &[u64]) -> Durability {
    let mut oracle = Durability::new(1);
    let body = Body::Appended { index: terms.len() as u64 };
    let message = Message { from: OWN_ID, to: MemberId(2), term: 2, body };
    let sent = oracle.on_send(0, &member(terms), &message, &CommittedLog::new(1));
    assert_eq!(sent, Ok(()));
    oracle
}

#[test]
fn acknowledged_entry_must_survive_restart_even_if_uncommitted() {
    for (found, is_valid) in
        [(&[1, 2, 2][..], true), (&[1, 2], true), (&[1], false), (&[1, 1], false)]
    {
        let mut oracle = after_ack(&[1, 2]);
        oracle.on_terminated(0, &CommittedLog::new(1));
        let started = oracle.on_boot(0, OWN_ID, true, &member(found));
        assert_eq!(started.is_ok(), is_valid, "{found:?}: {started:?}");
    }
}

#[test]
fn member_with_a_blank_log_may_repeat_its_first_start_and_take_part() {
    let mut oracle = after_ack(&[1, 2]);
    oracle.on_replace(0);
    assert!(oracle.on_boot(0, OWN_ID, false, &member(&[])).is_err());
    oracle.on_blank_log(0);
    assert_eq!(oracle.on_boot(0, OWN_ID, false, &member(&[])), Ok(()));
    let body = Body::Appended { index: 2 };
    let message = Message { from: OWN_ID, to: MemberId(2), term: 2, body };
    assert_eq!(oracle.on_send(0, &member(&[1, 2]), &message, &CommittedLog::new(1)), Ok(()));
}

#[test]
fn acknowledged_entry_may_be_dropped_only_in_a_later_term() {
    for (term, is_valid) in [(2, false), (3, true)] {
        let mut oracle = after_ack(&[1, 2]);
        let mut overwritten = member(&[1, term]);
        overwritten.entries.truncate(if is_valid { 2 } else { 1 });
        overwritten.status.term = term;
        let handled = oracle.on_handled(0, &overwritten);
        assert_eq!(handled.is_ok(), is_valid, "{term}: {handled:?}");
    }
    // After that, a restart may find the old or the new entry.
    for found in [&[1, 2][..], &[1, 3], &[1]] {
        let mut oracle = after_ack(&[1, 2]);
        let mut overwritten = member(&[1, 3]);
        overwritten.status.term = 3;
        assert_eq!(oracle.on_handled(0, &overwritten), Ok(()));
        oracle.on_terminated(0, &CommittedLog::new(1));
        assert_eq!(oracle.on_boot(0, OWN_ID, true, &member(found)), Ok(()));
    }
}

#[test]
fn vote_is_void_only_if_it_was_lost_before_a_forced_start() {
    for (is_lost, is_forced) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut oracle = Durability::new(1);
        assert_eq!(oracle.vote(0, 3, Some(MemberId(2))), Ok(()));
        if is_lost {
            oracle.on_replace(0);
        }
        if is_forced {
            oracle.on_forced(0);
        }
        let elected = oracle.on_elected(0, 3, &member(&[1]));
        assert_eq!(elected.is_ok(), is_lost && is_forced, "lost: {is_lost}, forced: {is_forced}");
    }
}

#[test]
fn restored_directory_may_lack_acknowledged_entries() {
    let mut oracle = after_ack(&[1, 2]);
    oracle.on_terminated(0, &CommittedLog::new(1));
    oracle.on_replace(0);
    assert_eq!(oracle.on_boot(0, OWN_ID, true, &member(&[1])), Ok(()));
    assert_eq!(oracle.on_handled(0, &member(&[1])), Ok(()));
}

#[test]
fn restored_member_is_bound_by_a_lost_entry_but_not_by_an_overwritten_one() {
    let ack = |term, index| Message {
        from: OWN_ID,
        to: MemberId(2),
        term,
        body: Body::Appended { index },
    };
    let in_term_3 = |terms| {
        let mut member = member(terms);
        member.status.term = 3;
        member
    };
    let log = CommittedLog::new(1);
    let restore = |oracle: &mut Durability, found: &FakeNode| {
        oracle.on_terminated(0, &log);
        oracle.on_replace(0);
        assert_eq!(oracle.on_handled(0, found), Ok(()));
    };
    for (copy, next, is_valid) in [
        (&[1, 2, 2][..], &[1, 2, 3][..], true),
        (&[1, 2], &[1, 2, 3], false),
        // The overwrite has left the entry before it.
        (&[1, 2, 2], &[1], false),
    ] {
        let mut oracle = after_ack(&[1, 2]);
        assert_eq!(oracle.on_send(0, &member(&[1, 2, 2]), &ack(2, 3), &log), Ok(()));
        restore(&mut oracle, &member(copy));
        assert_eq!(oracle.on_handled(0, &in_term_3(&[1, 2, 3])), Ok(()));
        restore(&mut oracle, &in_term_3(next));
        let sent = oracle.on_send(0, &in_term_3(next), &ack(3, 1), &log);
        assert_eq!(sent.is_ok(), is_valid, "{copy:?}, then {next:?}: {sent:?}");
    }
}
