//! The `campaigns` oracle: when a member campaigns, and when it wins.
//!
//! - Only a voter campaigns, and not while it has lost data, installs a snapshot, or has a committed
//!   configuration change to apply.
//! - A pre-vote begins between one and two election timeouts after the timer was reset, or within a
//!   heartbeat interval after the leader has closed its connection. A slow write delays it, by up to
//!   two election timeouts. Priority 0 adds an election timeout, or half of one after a close.
//! - A restarted member may begin one pre-vote earlier, if it has known no leader, and all other voters
//!   have shown that they are starting too.
//! - An election begins if, and only if, a majority has granted the pre-vote for that very term, or
//!   the leader has sent `TimeoutNow`.
//! - A candidate asks all other voters, with the end of its log, and retries at each heartbeat
//!   interval. It wins if, and only if, a majority has voted for it; its own vote counts once durable.

use std::collections::BTreeSet;

use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::time::Instant;
use quorate_core::interface::Input;
use quorate_core::peer::members::MEMBER_HEADER;
use quorate_core::raft::{Body, EntryKind, Integrity};

use super::Violation;
use super::facts::{Role, is_majority};
use super::step::Step;

const NAME: &str = "campaigns";

#[derive(Debug, Default)]
pub(super) struct Campaigns {
    /// The bounds of the election timer.
    earliest: Instant,
    latest: Instant,
    /// The peers that have said that they neither lead nor have caught up.
    starting_peers: BTreeSet<MemberId>,
    /// Whether the member has known a leader, or has begun its early pre-vote.
    needs_timeout: bool,
    /// The grants that have arrived: term, whether of a pre-vote, and voter.
    grants: BTreeSet<(u64, bool, MemberId)>,
    /// The terms in which a `TimeoutNow` has arrived.
    timeout_now: BTreeSet<u64>,
    /// The step in which the member last voted for itself.
    voted_step: u64,
    /// The current campaign, unless the observer may have missed a part of it.
    campaign: Option<Campaign>,
}

#[derive(Debug)]
struct Campaign {
    pre: bool,
    term: u64,
    /// The voters whose grant the candidate has surely handled.
    granted: BTreeSet<MemberId>,
    asked_at: Instant,
}

impl Campaigns {
    pub(super) fn on_input(&mut self, input: &Input) {
        if let Input::Http { result: Ok(response), .. } = input
            && let Some(log) = response.header("x-quorate-log").filter(|_| !self.needs_timeout)
            && let Ok(log) = serde_json::from_str::<serde_json::Value>(log)
            && log["isLeader"] == false
            && log["isReady"] == false
        {
            self.starting_peers
                .extend(response.header(MEMBER_HEADER).and_then(MemberId::parse_hex));
        }
    }

    pub(super) fn check(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        if let Some(message) = step.received() {
            match message.body {
                Body::VoteResponse { pre, granted: true, .. } => {
                    self.grants.insert((message.term, pre, message.from));
                }
                Body::TimeoutNow => {
                    self.timeout_now.insert(message.term);
                }
                _ => {}
            }
        }
        let (pre_vote, election) = (step.begins_pre_vote(), step.begins_election());
        if election {
            self.voted_step = step.number;
        }
        if step.is_opaque || step.last_wake.is_none() {
            self.campaign = None;
        } else {
            self.check_start(step, pre_vote, election)?;
            self.check_win(step)?;
            self.check_campaign(step, pre_vote || election)?;
        }
        self.needs_timeout |= step.is_wake() && step.has_lease();
        self.update_timer(step, pre_vote || election);
        Ok(())
    }

    fn check_start(
        &mut self,
        step: &Step<'_>,
        pre_vote: bool,
        election: bool,
    ) -> Result<(), Violation> {
        let (before, term) = (&step.before, step.after.term);
        let is_able = !step.may_be_full && !step.may_be_ineligible;
        if pre_vote {
            // The comparison of logs may lower the vote floor in the wake of the early pre-vote.
            let is_allowed = may_campaign_from(step, before.vote_floor.min(step.after.vote_floor));
            ensure!(step, is_allowed, "begins a pre-vote with {before:?}, {:?}", step.conf);
            let early = self.earliest.since(step.now);
            let is_starting = |id: &MemberId| *id == step.id() || self.starting_peers.contains(id);
            let is_first = !self.needs_timeout
                && step.settings.priority > 0
                && step.conf.voters.iter().all(is_starting);
            ensure!(step, early.is_zero() || is_first, "begins a pre-vote {early:?} too early");
            self.needs_timeout |= !early.is_zero();
        } else if step.is_wake()
            && step.now >= self.latest
            && is_able
            && !has_slow_disk(step)
            && !election
        {
            let late = step.now.since(self.latest);
            ensure!(step, !may_campaign(step), "does not campaign {late:?} after its timeout");
        }
        let may_take_over = || before.integrity == Integrity::Sound && may_campaign(step);
        if election {
            // The pre-vote was for the next term, whatever the election has skipped.
            let is_skipped = before.skips_terms && !self.timeout_now.contains(&(term - 1));
            let term = if is_skipped { before.term + 1 } else { term };
            let granted = |id| id == step.id() || self.grants.contains(&(term, true, id));
            let has_won = (pre_vote || before.role == Role::Candidate)
                && is_majority(&step.conf.voters, granted);
            ensure!(
                step,
                has_won || self.timeout_now.contains(&(term - 1)) && may_take_over(),
                "begins term {term} without a majority of pre-votes or a transfer; it had {before:?}"
            );
        } else if let Some(message) = step.handled().filter(|it| it.body == Body::TimeoutNow) {
            let is_addressed = message.term == term && before.role == Role::Follower;
            ensure!(step, !(is_addressed && is_able && may_take_over()), "ignores TimeoutNow");
        }
        Ok(())
    }

    fn check_win(&self, step: &Step<'_>) -> Result<(), Violation> {
        let Some(term) = step.after.led_term().filter(|_| step.before.role != Role::Leader) else {
            return Ok(());
        };
        let is_durable = step.synced_step >= self.voted_step;
        let voted = |id| id == step.id() && is_durable || self.grants.contains(&(term, false, id));
        ensure!(
            step,
            step.before.role == Role::Candidate && is_majority(step.voters(), voted),
            "leads term {term} without a majority of durable votes"
        );
        Ok(())
    }

    fn check_campaign(&mut self, step: &Step<'_>, begins: bool) -> Result<(), Violation> {
        if step.after.role != Role::Candidate || step.changes_conf || step.view.is_none() {
            self.campaign = None;
            return Ok(());
        }
        if begins {
            let pre = !step.begins_election();
            let term = step.after.term + u64::from(pre);
            self.campaign =
                Some(Campaign { pre, term, granted: BTreeSet::new(), asked_at: step.now });
        }
        let Some(Campaign { pre, term, granted, asked_at }) = &mut self.campaign else {
            return Ok(());
        };
        if let Some(message) = step.received().filter(|_| !begins)
            && let Body::VoteResponse { pre: is_pre, granted: is_grant, .. } = message.body
        {
            if !is_grant || step.handled().is_none() {
                self.campaign = None;
                return Ok(());
            }
            granted.extend(((is_pre, message.term) == (*pre, *term)).then_some(message.from));
        }
        let has_own_vote = *pre || step.is_wake() && step.is_disk_idle();
        let voted = |id| id == step.id() && has_own_vote || granted.contains(&id);
        ensure!(step, !is_majority(step.voters(), voted), "does not win with {granted:?}");

        let mut asked = Vec::new();
        for message in &step.decided {
            let Body::Vote { pre: is_pre, last, transfer } = message.body else { continue };
            let is_transfer = !*pre && self.timeout_now.contains(&(*term - 1));
            ensure!(
                step,
                (is_pre, message.term, last) == (*pre, *term, step.after.last)
                    && (is_transfer || !transfer),
                "sends {message:?} with {:?}",
                step.after
            );
            asked.push(message.to);
        }
        let is_due =
            begins || step.is_wake() && step.now >= *asked_at + step.settings.heartbeat_interval;
        let missing = step.voters().iter();
        let missing = missing.filter(|id| is_due && **id != step.id() && !granted.contains(id));
        ensure!(
            step,
            missing.eq(&asked) || asked.is_empty() && step.may_be_mute,
            "asks {asked:?} for votes; {granted:?} have granted them"
        );
        if is_due {
            *asked_at = step.now;
        }
        Ok(())
    }

    fn update_timer(&mut self, step: &Step<'_>, campaigns: bool) {
        let (before, after, settings) = (&step.before, &step.after, &step.settings);
        let head_start = settings.election_timeout * u32::from(settings.priority == 0);
        let start = step.now + head_start;
        let grants_vote = || {
            let grant = Body::VoteResponse { pre: false, granted: true, despite_loss: false };
            step.decided.iter().any(|message| message.body == grant)
        };
        let resets = step.state.is_none()
            || step.hears_leader()
            || campaigns && step.last_wake.is_some()
            || (before.term, before.role) != (after.term, after.role)
            || before.is_installing && !after.is_installing
            || grants_vote();
        if resets {
            self.earliest = start + settings.election_timeout;
            self.latest = step.now;
        }
        if resets || campaigns || step.may_hear_leader() || step.may_be_full {
            self.latest = self.latest.max(start + settings.election_timeout * 2);
        }
        if has_slow_disk(step) {
            let timeouts = settings.election_timeout * 2;
            self.latest = self.latest.max(start + timeouts + step.disk_wait.min(timeouts));
        }
        if step.closes_leader() {
            self.earliest = self.earliest.min(step.now + head_start / 2);
            self.latest = self.latest.min(step.now + head_start / 2 + settings.heartbeat_interval);
        }
    }
}

fn has_slow_disk(step: &Step<'_>) -> bool {
    step.disk_wait >= step.settings.election_timeout / 4
}

/// Whether the member's state before the step allows a campaign.
fn may_campaign(step: &Step<'_>) -> bool {
    may_campaign_from(step, step.before.vote_floor)
}

fn may_campaign_from(step: &Step<'_>, vote_floor: LogId) -> bool {
    let before = &step.before;
    let mut unapplied = step.entries(before.applied, before.commit);
    before.role != Role::Leader
        && step.conf.is_voter(step.id())
        && before.integrity != Integrity::Behind
        && before.last >= vote_floor
        && !before.is_installing
        && unapplied.all(|entry| entry.kind != EntryKind::ConfChange)
}
