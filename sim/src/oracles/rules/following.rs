//! The `following` oracle: how a member responds to a leader.
//!
//! - Only the leader of the current term changes a follower's log and commit index. An earlier
//!   leader is told the current term.
//! - An append that fits is stored, truncates only at a conflict, and is acknowledged exactly as far
//!   as the logs are known to match. The follower commits no further than that.
//! - Any other append is rejected, with the last position at which the logs may match.
//! - A member that may have lost data confirms no read, and its acknowledgements do not count.
//! - A snapshot is installed only if the log lacks its last entry. Appends are ignored meanwhile.
//! - A follower forwards requests to its leader. It never proposes the expiry of a key or a lease.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::base::id::LogId;
use quorate_core::interface::v3::{NodeRequest, WriteRequest};
use quorate_core::interface::{Input, Request};
use quorate_core::proto::log::Proposal;
use quorate_core::raft::{Body, Conf, Entry, EntryKind, Integrity};
use quorate_core::state::entry::request::EntryRequest;
use quorate_core::state::v2::store::Verb;

use super::Violation;
use super::facts::{Received, Role};
use super::step::Step;

const NAME: &str = "following";

#[derive(Debug, Default)]
pub(super) struct Following {
    /// The term and the index up to which the member may have buffered entries after a gap.
    buffered: (u64, u64),
    /// The leases that clients have revoked at this member.
    revoked: BTreeSet<i64>,
}

/// What a step must lead to.
#[derive(Debug, PartialEq)]
struct Outcome {
    last: LogId,
    commit: u64,
    responses: [Option<Body>; 2],
}

impl Following {
    pub(super) fn on_input(&mut self, input: &Input) {
        if let Input::Client { request: Request::V3(request), .. } = input
            && let NodeRequest::Write(WriteRequest { proposal, .. }) = &**request
            && let Proposal::LeaseRevoke(revoke) = proposal
        {
            self.revoked.insert(revoke.id);
        }
    }

    pub(super) fn check(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        let (before, after) = (&step.before, &step.after);
        if let Some(message) = step.received()
            && matches!(message.body, Body::Append { .. })
            && (!message.fits || step.handled().is_none())
        {
            let (term, index) = self.buffered;
            self.buffered = (term.max(message.term), index.max(message.tail.index));
        }
        if step.is_opaque {
            return Ok(());
        }
        if let Some(message) = step.handled().filter(|message| message.is_from_leader()) {
            return self.check_response(step, message);
        }
        if before.role != Role::Leader && after.role != Role::Leader {
            ensure!(
                step,
                (before.last, before.commit) == (after.last, after.commit)
                    || step.installs_snapshot(),
                "goes from {before:?} to {after:?} without a leader's message"
            );
            self.check_forwarded(step)?;
        }
        Ok(())
    }

    fn check_response(&self, step: &Step<'_>, message: &Received) -> Result<(), Violation> {
        let (before, after) = (&step.before, &step.after);
        let is_stale = message.term < before.term;
        ensure!(
            step,
            is_stale || (after.role, after.leader) == (Role::Follower, Some(message.from)),
            "does not follow the sender of {message:?}"
        );
        let mut expected =
            Outcome { last: before.last, commit: before.commit, responses: [None, None] };
        let mut is_installing = before.is_installing;
        match &message.body {
            Body::Snapshot(_) if is_stale => {}
            _ if is_stale && before.integrity != Integrity::Sound => {
                expected.responses[0] = Some(Body::HeartbeatResponse { context: Bytes::new() });
            }
            _ if is_stale => expected.responses[0] = Some(Body::Appended { index: 0 }),
            Body::Heartbeat { commit, context } => {
                if before.integrity == Integrity::Behind {
                    expected.responses[0] = ack(step, before.commit);
                } else if !is_installing {
                    expected.commit = before.commit.max(*commit);
                }
                let is_sound = before.integrity == Integrity::Sound;
                let context = if is_sound { context.clone() } else { Bytes::new() };
                expected.responses[1] = Some(Body::HeartbeatResponse { context });
            }
            _ if is_installing => {}
            Body::Snapshot(snapshot) => {
                if message.fits {
                    expected.commit = before.commit.max(snapshot.last.index);
                }
                is_installing = snapshot.last.index > expected.commit
                    && Conf::from(&snapshot.conf).contains(step.id());
                expected.responses[0] = ack(step, expected.commit).filter(|_| !is_installing);
            }
            // A member whose disk is full drops entries.
            _ if step.may_be_full && step.decided.is_empty() && before.last == after.last => {
                return Ok(());
            }
            &Body::Append { prev, commit, .. } => {
                self.expect_append(step, message, prev, commit, &mut expected);
            }
            _ => {}
        }
        let responses = expected.responses.iter().flatten();
        let responses = responses.map(|body| (message.from, after.term, body));
        ensure!(
            step,
            (after.last, after.commit) == (expected.last, expected.commit)
                && after.is_installing == is_installing
                && step.decided.iter().map(|it| (it.to, it.term, &it.body)).eq(responses),
            "goes from {before:?} to {after:?} at {message:?}, and responds with {:?}; expected \
             {expected:?}",
            step.decided
        );
        Ok(())
    }

    fn expect_append(
        &self,
        step: &Step<'_>,
        append: &Received,
        prev: LogId,
        commit: u64,
        expected: &mut Outcome,
    ) {
        let (before, after, tail) = (&step.before, &step.after, append.tail);
        // An entry of the current term is from this leader, so the log matches up to it.
        let matched = |index| if after.last.term == after.term { after.last.index } else { index };
        if append.first_difference.is_some_and(|index| index <= before.commit) {
            return;
        }
        if prev.index < before.commit {
            expected.responses[0] = ack(step, matched(before.commit));
            return;
        }
        if !append.fits {
            let positions = (before.base..=prev.index.min(before.last.index)).rev();
            let hint = positions
                .filter_map(|index| Some(LogId { term: step.log().term_at(index)?, index }))
                .find(|position| position.term <= prev.term);
            let is_behind = before.integrity == Integrity::Behind;
            expected.responses = [
                ack(step, before.commit).filter(|_| is_behind),
                Some(Body::AppendRejected { index: prev.index, hint: hint.unwrap_or_default() }),
            ];
            return;
        }
        let mut end = tail.index;
        if append.conflicts || tail.index > before.last.index {
            expected.last = tail;
        }
        let (term, buffered) = self.buffered;
        if term >= after.term && buffered > end && step.log().term_at(end) == Some(tail.term) {
            // Buffered entries may follow, and only the outcome shows how many.
            let acked = match step.decided.first().map(|response| &response.body) {
                Some(Body::Appended { index } | Body::Held { index }) => *index,
                _ => after.commit,
            };
            end = acked.clamp(end, buffered);
            expected.last = after.last;
        }
        expected.commit = before.commit.max(commit.min(matched(end)));
        // Among Quorate's members, the commit of the whole log needs no response.
        let may_be_silent = tail == prev
            && before.last == after.last
            && (before.commit + 1..=commit).contains(&matched(end))
            && before.integrity == Integrity::Sound
            && step.member.cluster.nonce.is_some();
        if !(may_be_silent && step.decided.is_empty()) {
            expected.responses[0] = ack(step, matched(end));
        }
    }

    fn check_forwarded(&self, step: &Step<'_>) -> Result<(), Violation> {
        for message in &step.decided {
            let entries = match &message.body {
                Body::Propose { entries } => &entries[..],
                Body::ReadIndex { .. } => &[],
                _ => continue,
            };
            // The wake that applies the nonce may have proposed before that.
            let is_bound = !entries.is_empty() && step.member.cluster.nonce.is_some();
            let has_applied = step.before.applied != step.after.applied;
            let term = if is_bound { step.after.term } else { 0 };
            ensure!(
                step,
                (message.term == term || message.term == 0 && has_applied)
                    && Some(message.to) == step.after.leader,
                "forwards {message:?}, but its leader is {:?}",
                step.after.leader
            );
            let expiry = entries.iter().find(|entry| self.is_expiry(entry));
            ensure!(
                step,
                expiry.is_none(),
                "is not the leader, but proposes an expiry: {expiry:?}"
            );
        }
        Ok(())
    }

    fn is_expiry(&self, entry: &Entry) -> bool {
        entry.kind == EntryKind::Normal
            && match EntryRequest::decode(&entry.data) {
                Ok(EntryRequest::V2(command)) => command.verb == Verb::Sync,
                Ok(EntryRequest::V3(request)) => match request.proposal {
                    Some(Proposal::LeaseRevoke(revoke)) => !self.revoked.contains(&revoke.id),
                    Some(Proposal::LeaseCheckpoint(request)) => !request.checkpoints.is_empty(),
                    _ => false,
                },
                Err(_) => false,
            }
    }
}

/// The acknowledgement that the member's integrity allows.
const fn ack(step: &Step<'_>, index: u64) -> Option<Body> {
    match step.before.integrity {
        Integrity::Sound => Some(Body::Appended { index }),
        Integrity::Unsure => None,
        Integrity::Behind => Some(Body::Held { index }),
    }
}
