//! The `disturbance` oracle: a leader that a quorum hears, and that hears a quorum, stays leader.
//!
//! - A leader steps down in its term only if it has heard no quorum for an election timeout, has lost
//!   data, has a stalled disk or is out of service. No vote request deposes it, except in a
//!   leadership transfer.
//! - No member begins a later term while a quorum follows the leader. So a member that restarts,
//!   rejoins, or is cut off in one direction does not depose that leader.
//!
//! Grants of a pre-vote may be delayed for any time. So the quorum must have followed the leader since
//! before the first pre-vote for the later term. [`super::leadership_transfer`] checks the reasons
//! for a transfer.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::base::id::MemberId;
use quorate_core::base::time::Instant;
use quorate_core::raft::Body;

use super::Violation;
use super::facts::is_majority;
use super::step::Step;

const NAME: &str = "disturbance";

#[derive(Debug)]
pub(super) struct Disturbance {
    hosts: Vec<Standing>,
    /// The true time of the first pre-vote for each term.
    first_pre_votes: BTreeMap<u64, u64>,
}

#[derive(Debug, Default)]
struct Standing {
    /// Set while the member leads or hears its leader without a break.
    loyalty: Option<Loyalty>,
    /// When the member became the leader, and the voters that it has now.
    elected_at: Instant,
    voters: BTreeSet<MemberId>,
    /// When the leader last heard each follower that counts for the quorum.
    heard: BTreeMap<MemberId, Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Loyalty {
    member: MemberId,
    leader: MemberId,
    term: u64,
    /// A true time.
    since: u64,
}

impl Disturbance {
    pub(super) fn new(hosts: usize) -> Self {
        let hosts = (0..hosts).map(|_| Standing::default()).collect();
        Self { hosts, first_pre_votes: BTreeMap::new() }
    }

    pub(super) fn on_start(&mut self, host: usize) {
        self.hosts[host] = Standing::default();
    }

    /// Checks a step at the true `time`.
    pub(super) fn check(&mut self, step: &Step<'_>, time: u64) -> Result<(), Violation> {
        let (before, after) = (&step.before, &step.after);
        if step.state.is_none() {
            // The member's directory may have moved from another host.
            for standing in &mut self.hosts {
                standing.loyalty.take_if(|loyalty| loyalty.member == step.id());
            }
        }
        let standing = &mut self.hosts[step.host];
        let is_loyal =
            step.has_lease() && (before.term, before.leader) == (after.term, after.leader);
        standing.loyalty = after.leader.filter(|_| is_loyal).map(|leader| {
            let since = standing.loyalty.map_or(time, |loyalty| loyalty.since);
            Loyalty { member: step.id(), leader, term: after.term, since }
        });
        if before.led_term().is_some() && before.led_term() != after.led_term() && !step.is_opaque {
            standing.check_step_down(step)?;
        }
        if after.led_term().is_some() {
            standing.observe_leader(step);
        }
        if step.begins_pre_vote() {
            self.first_pre_votes.entry(before.term + 1).or_insert(time);
        }
        let follows_pre_vote =
            step.handled().is_some_and(|it| matches!(it.body, Body::VoteResponse { .. }));
        if step.begins_election() && follows_pre_vote { self.check_election(step) } else { Ok(()) }
    }

    fn check_election(&self, step: &Step<'_>) -> Result<(), Violation> {
        // The term that the pre-vote has asked for. The election may skip to a later one.
        let term = step.before.term + 1;
        let asked_at = self.first_pre_votes.get(&term).copied().unwrap_or(u64::MAX);
        let steady = || {
            let loyalties = self.hosts.iter().filter_map(|it| Some((it, it.loyalty?)));
            loyalties.filter(|(_, it)| it.term < term && it.since < asked_at)
        };
        for (standing, leader) in steady().filter(|(_, it)| it.member == it.leader) {
            let follows = |id| steady().any(|(_, it)| (it.member, it.term) == (id, leader.term));
            // A candidate with another configuration needs another majority.
            ensure!(
                step,
                standing.voters != *step.voters() || !is_majority(&standing.voters, follows),
                "begins term {}, although a quorum follows {} in term {}",
                step.after.term,
                leader.member,
                leader.term
            );
        }
        Ok(())
    }
}

impl Standing {
    fn observe_leader(&mut self, step: &Step<'_>) {
        let is_new = step.before.led_term() != step.after.led_term();
        if is_new {
            self.elected_at = step.now;
        }
        if is_new || step.changes_conf {
            self.voters = step.voters().clone();
        }
        if is_new || step.is_opaque {
            self.heard.clear();
        }
        let Some(message) = step.received().filter(|it| it.term == step.after.term) else { return };
        let is_response = matches!(
            message.body,
            Body::Appended { .. } | Body::AppendRejected { .. } | Body::HeartbeatResponse { .. }
        );
        if !step.member.raft.follower_status(message.from).is_some_and(|status| status.counts) {
            self.heard.remove(&message.from);
        } else if is_response && step.handled().is_some() {
            self.heard.insert(message.from, step.now);
        }
    }

    fn check_step_down(&self, step: &Step<'_>) -> Result<(), Violation> {
        let term = step.before.term;
        if step.after.term > term {
            let deposes = step.handled().is_some_and(|message| match message.body {
                Body::Vote { transfer, .. } => transfer,
                Body::VoteResponse { pre: true, granted: true, .. } => false,
                _ => message.term > term,
            });
            ensure!(step, deposes, "gives up term {term} at {:?}", step.cause);
            return Ok(());
        }
        let is_recent = |at: &Instant| step.now < *at + step.settings.election_timeout;
        let is_heard = |id| id == step.id() || self.heard.get(&id).is_some_and(is_recent);
        let has_quorum = is_recent(&self.elected_at) || is_majority(&self.voters, is_heard);
        ensure!(
            step,
            !has_quorum || step.may_be_ineligible || step.stalled_term == Some(term),
            "steps down in term {term}, although it has heard a quorum within the election timeout"
        );
        Ok(())
    }
}
