//! The `voting` oracle: how a member changes its term, and responds to vote requests.
//!
//! - The term never falls. It rises by one for the member's own election, or to that of a message.
//!   A pre-vote changes no term. An election among restarted members alone may skip terms.
//! - A member that leads, or has heard its leader within the election timeout, ignores candidates of
//!   later terms, except in a leadership transfer. So does a member that may have lost data.
//! - Any other request gets a response. It is a grant if, and only if, the member has no other vote
//!   or leader in that term, and the candidate's log is at least as recent, and reaches the vote floor.
//! - After a restart, a member may have lost data until all other voters have connected, or an
//!   election timeout has passed.
//! - A vote lasts for exactly its term. A member that has lost data votes for its leader.

use std::collections::BTreeSet;

use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::time::Instant;
use quorate_core::internal::Input;
use quorate_core::raft::{Body, Integrity, Message};

use super::Violation;
use super::facts::{RaftState, Received};
use super::observer::Observer;
use super::step::Step;

const NAME: &str = "voting";

#[derive(Debug, Default)]
pub(super) struct Voting {
    /// When a restarted member stops waiting for its peers.
    wait_until: Instant,
    /// The peers that have connected.
    contacted: BTreeSet<MemberId>,
}

impl Voting {
    pub(super) fn on_input(&mut self, process: &Observer, input: &Input) {
        if let Input::Met { peer, .. } | Input::Peer { message: Message { from: peer, .. }, .. } =
            input
            && process.now < self.wait_until
        {
            self.contacted.insert(*peer);
        }
    }

    pub(super) fn check(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        match (step.before.integrity, step.after.integrity) {
            (_, integrity) if step.state.is_none() => {
                let is_restart =
                    |note: &Note| matches!(note, Note::BootDecided { restart: true, .. });
                let must_wait =
                    step.notes().any(is_restart) && step.voters().iter().ne([&step.id()]);
                ensure!(
                    step,
                    !must_wait || integrity != Integrity::Sound,
                    "may vote at its restart"
                );
                self.wait_until = step.now + step.settings.election_timeout;
            }
            (Integrity::Unsure, Integrity::Sound) => {
                let has_met = |id: &MemberId| *id == step.id() || self.contacted.contains(id);
                let may_end = step.now >= self.wait_until || step.conf.voters.iter().all(has_met);
                ensure!(step, may_end, "may vote, but has met only {:?}", self.contacted);
            }
            (_, Integrity::Unsure) if step.is_wake() => {
                ensure!(step, step.now < self.wait_until, "still waits for its peers");
            }
            _ => {}
        }
        check_term_and_vote(step)
    }
}

fn check_term_and_vote(step: &Step<'_>) -> Result<(), Violation> {
    let (before, after) = (&step.before, &step.after);
    ensure!(step, after.term >= before.term, "goes from term {} to {}", before.term, after.term);
    ensure!(
        step,
        after.term > before.term || before.vote.is_none() || after.vote == before.vote,
        "changes its vote in term {} from {:?} to {:?}",
        after.term,
        before.vote,
        after.vote
    );
    if step.is_opaque {
        return Ok(());
    }
    let mut expected = (before.term, before.vote);
    if let Some(message) = step.handled() {
        expected = match message.body {
            Body::Vote { pre, last, transfer } => {
                check_request(step, message, pre, last, transfer)?
            }
            Body::VoteResponse { pre: true, granted: true } => expected,
            _ if message.term > before.term => (message.term, None),
            _ => expected,
        };
        if step.hears_leader() && after.integrity == Integrity::Behind {
            expected.1 = expected.1.or(Some(message.from));
        }
    }
    if step.begins_election() {
        let skipped_to = if before.skips_terms { after.term } else { 0 };
        expected = (skipped_to.max(expected.0 + 1), Some(step.id()));
    }
    let actual = (after.term, after.vote);
    ensure!(
        step,
        actual == expected,
        "has the term and vote {actual:?} instead of {expected:?} after {:?}",
        step.cause
    );
    Ok(())
}

/// Checks the response to a vote request. Returns the term and vote that must follow.
fn check_request(
    step: &Step<'_>,
    request: &Received,
    pre: bool,
    last: LogId,
    transfer: bool,
) -> Result<(u64, Option<MemberId>), Violation> {
    let RaftState { mut term, mut vote, leader, last: local, integrity, .. } = step.before;
    let is_later = request.term > term;
    let has_lease = step.has_lease() || step.may_have_lease() && !step.has_effect;
    let granted = if request.term < term {
        // A pre-candidate would otherwise never learn the current term.
        pre.then_some(false)
    } else if is_later && has_lease && !transfer {
        None
    } else {
        let is_free = is_later || vote == Some(request.from) && !pre || vote.or(leader).is_none();
        if is_later && !pre {
            (term, vote) = (request.term, None);
        }
        let is_recent =
            (last.term, last.index) >= (local.term, local.index) && last >= step.before.vote_floor;
        (integrity == Integrity::Sound).then_some(is_free && is_recent)
    };
    if granted == Some(true) && !pre {
        vote = Some(request.from);
    }
    let expected = granted.map(|granted| Message {
        from: step.id(),
        to: request.from,
        term: if granted { request.term } else { term },
        body: Body::VoteResponse { pre, granted },
    });
    ensure!(
        step,
        step.decided.iter().copied().eq(&expected),
        "responds to {request:?} with {:?} instead of {expected:?}; it had {:?}",
        step.decided,
        step.before
    );
    Ok((term, vote))
}
