//! The invariants of the model checker: the Raft oracles of the simulator, under the same names.
//! The simulator must remember the history of one run; here the whole state is visible.

use std::collections::BTreeSet;

use quorate_core::base::id::{LogId, MemberId};
use quorate_core::raft::quorum::majority;
use quorate_core::raft::{Body, Message};

use crate::model::disk::Disk;
use crate::model::member::Member;
use crate::model::scope::position;

/// At most one leader is elected in a term.
pub(crate) const ELECTION_SAFETY: &str = "election_safety";
/// Logs that agree on the term at an index are equal up to there.
pub(crate) const LOG_MATCHING: &str = "log_matching";
/// A leader has everything that was committed before its term.
pub(crate) const LEADER_COMPLETENESS: &str = "leader_completeness";
/// All members commit the same entries, and none that no leader has committed.
pub(crate) const STATE_MACHINE_SAFETY: &str = "state_machine_safety";
/// A committed entry is durable at a majority of the voters that count.
pub(crate) const QUORUM_DURABILITY: &str = "quorum_durability";
/// A member's messages are backed by its disk: their term, its vote, the acknowledged entries.
pub(crate) const DURABILITY: &str = "durability";
/// No assertion of the core fails.
pub(crate) const NO_PANIC: &str = "no_panic";

/// The name of a violated invariant, and a description.
pub(crate) type Violated = (&'static str, String);

/// Checks a message that leaves a member with this disk.
pub(crate) fn durability(disk: &Disk, message: &Message) -> Result<(), Violated> {
    let Message { to, term, body, .. } = message;
    let fail = |promise: &str| {
        let last = disk.entries.last().map(|entry| entry.id()).unwrap_or_default();
        let detail =
            format!("{promise}, but {:?} and {last:?} are durable: {message:?}", disk.hard);
        Err((DURABILITY, detail))
    };
    // These promise nothing: forwarded proposals, pre-votes and pre-vote responses.
    if matches!(
        body,
        Body::Propose { .. } | Body::Vote { pre: true, .. } | Body::VoteResponse { pre: true, .. }
    ) {
        return Ok(());
    }
    if disk.hard.term < *term {
        return fail("sends in a term");
    }
    // An entry of a later term may have replaced what was promised. The promise was kept at the
    // time.
    if disk.hard.term > *term {
        return Ok(());
    }
    match *body {
        Body::VoteResponse { granted: true, .. } if disk.hard.vote != Some(*to) => fail("votes"),
        Body::Appended { index } if index > disk.entries.len() as u64 => fail("acknowledges"),
        _ => Ok(()),
    }
}

/// Compares two logs.
pub(crate) fn log_matching(one: &Member, other: &Member) -> Result<(), Violated> {
    let [one, other] = [one, other].map(|member| member.raft.log());
    let both = one.last().index.min(other.last().index);
    let agreed = (1..=both).rev().find(|index| one.term_at(*index) == other.term_at(*index));
    for index in 1..=agreed.unwrap_or(0) {
        if one.get(index) != other.get(index) {
            let detail = format!("{:?} and {:?}", one.get(index), other.get(index));
            return Err((LOG_MATCHING, detail));
        }
    }
    Ok(())
}

/// Checks an entry that was committed while these voters counted.
pub(crate) fn quorum_durability<'a>(
    id: LogId,
    voters: &BTreeSet<MemberId>,
    disk_of: impl Fn(usize) -> &'a Disk,
) -> Result<(), Violated> {
    let holders = voters.iter().filter(|voter| disk_of(position(**voter)).holds(id)).count();
    if holders >= majority(voters.len()) {
        return Ok(());
    }
    let detail = format!("{id:?} is committed, but durable at {holders} of {voters:?}");
    Err((QUORUM_DURABILITY, detail))
}
