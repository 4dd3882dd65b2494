//! The `membership` oracle: one configuration change at a time, and only voters count.
//!
//! A leader has at most one unapplied change in its log; a second one becomes an empty entry. A
//! member that wins an election or commits has heard from a majority of its applied configuration.
//! It counts itself if it is in that configuration, and for a commit only with its durable entries.
//! Votes and acknowledgements from non-voters do not count.
//!
//! Each member's configuration is that of its applied entries, so a removed member never comes
//! back. A member that exits as removed was indeed removed. A leader promotes a learner only after
//! the learner has published its attributes and caught up.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quorate_core::base::id::MemberId;
use quorate_core::interface::{Exit, StopCause};
use quorate_core::raft::{Body, Entry, EntryKind, Message};
use quorate_core::state::cluster::boots::Boot;
use quorate_core::state::cluster::identity::{Incarnation, Introduction};
use quorate_core::state::cluster::json::ConfChangeContext;
use quorate_core::state::entry::conf_change::ConfChange;

use super::Violation;
use super::configurations::{ConfigHistory, Configuration};
use crate::environment::machine::{Machine, RaftStatus};

const NAME: &str = "membership";

/// The maximum lag of a learner at its promotion, in entries, unless it lacks only recent ones.
const MAX_LEARNER_LAG: u64 = 256;

/// For how many election timeouts a commit is recent. The leader allows one, by its own clock.
const RECENT_TIMEOUTS: u64 = 2;

/// The votes and acknowledgements that each member has received.
#[derive(Debug)]
pub struct Membership {
    members: Vec<Received>,
}

#[derive(Debug, Default)]
struct Received {
    /// The member on this host, once it is known.
    member: Option<MemberId>,
    /// The Raft status at the last check.
    status: RaftStatus,
    /// The highest term in which the member received votes, and the voters.
    votes: (u64, BTreeSet<MemberId>),
    /// The highest term in which the member received acknowledgements. For each peer: the index,
    /// and whether the acknowledgement counts toward a quorum.
    acks: (u64, BTreeMap<SenderId, (u64, bool)>),
    /// The highest index that each peer acknowledged in that term while it counted.
    matched: BTreeMap<MemberId, u64>,
    /// When each recent commit index was reached, after the last one that is not recent.
    commits: VecDeque<(u64, u64)>,
    /// Whether the member received proposed changes, and may have appended them.
    got_proposal: bool,
    /// The latest known boot (process start) of each peer.
    boots: BTreeMap<SenderId, Boot>,
}

/// A sender: a member and its incarnation (the random ID of its data directory). Another process
/// may use the member's ID until the receiver knows which of the two is the real member.
type SenderId = (MemberId, Option<Incarnation>);

impl Membership {
    pub(super) fn new(members: usize) -> Self {
        Self { members: (0..members).map(|_| Received::default()).collect() }
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.members[node] = Received { member: self.members[node].member, ..Received::default() };
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.members[node] = Received::default();
    }

    /// The member on a host, once it is known.
    pub(super) fn member(&self, node: usize) -> Option<MemberId> {
        self.members[node].member
    }

    pub(super) fn on_boot(&mut self, node: usize, member: MemberId) {
        self.members[node].member = Some(member);
    }

    pub(super) fn on_deliver(&mut self, node: usize, message: &Message, intro: Introduction) {
        let state = &mut self.members[node];
        let Message { from, term, .. } = *message;
        let boots = intro.boots;
        let peer = (from, intro.incarnation);
        let last = state.boots.entry(peer).or_default();
        let from_earlier_boot = boots.is_some_and(|boots| !boots.holds(*last));
        *last = boots.filter(|_| !from_earlier_boot).map_or(*last, |boots| boots.last());
        match &message.body {
            Body::VoteResponse { pre: false, granted: true, .. } => {
                if term > state.votes.0 {
                    state.votes = (term, BTreeSet::new());
                }
                if term == state.votes.0 {
                    state.votes.1.insert(from);
                }
            }
            // `Held` acknowledges entries but reports a data loss. If it comes from an earlier
            // boot, it says nothing about the current one.
            Body::Held { .. } if from_earlier_boot => {}
            Body::Appended { index } | Body::Held { index } => {
                let counts = matches!(message.body, Body::Appended { .. });
                if term > state.acks.0 {
                    state.acks = (term, BTreeMap::new());
                    state.matched.clear();
                }
                if term == state.acks.0 {
                    let ack = state.acks.1.entry(peer).or_insert((0, counts));
                    // A member that has lost data holds no more than it reports. Once it counts
                    // again, it still holds that much.
                    let lost = ack.1 && !counts;
                    *ack = (if lost { *index } else { ack.0.max(*index) }, counts);
                    if counts {
                        let matched = state.matched.entry(from).or_default();
                        *matched = (*matched).max(*index);
                    }
                }
            }
            Body::Propose { entries } => state.got_proposal |= entries.iter().any(is_change),
            _ => {}
        }
    }

    /// Records the commit index of a member. The times are in nanoseconds.
    pub(super) fn on_commit(&mut self, node: usize, index: u64, now: u64, election_timeout: u64) {
        let commits = &mut self.members[node].commits;
        if commits.back().is_none_or(|(_, last)| *last != index) {
            commits.push_back((now, index));
        }
        while commits.get(1).is_some_and(|(at, _)| at + RECENT_TIMEOUTS * election_timeout < now) {
            commits.pop_front();
        }
    }

    /// Checks a member after an input.
    ///
    /// # Errors
    /// If it leads or commits without a majority of its configuration, or has appended a second
    /// change.
    pub(super) fn on_handled<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        configs: &ConfigHistory,
    ) -> Result<(), Violation> {
        let Some(raft) = machine.raft_status() else { return Ok(()) };
        let state = &mut self.members[node];
        let before = std::mem::replace(&mut state.status, raft);
        if std::mem::take(&mut state.got_proposal) {
            Self::check_one_change(node, machine)?;
        }
        if !raft.is_leader {
            return Ok(());
        }
        let state = &self.members[node];
        if !(before.is_leader && before.term == raft.term) {
            let voted = |id: MemberId| {
                state.member == Some(id)
                    || state.votes.0 == raft.term && state.votes.1.contains(&id)
            };
            check_quorum(node, &raft, configs, voted, || format!("leads in term {}", raft.term))?;
        }
        let own_term = machine.entry(raft.commit).is_some_and(|entry| entry.term == raft.term);
        if raft.commit > before.commit && own_term {
            let (term, acks) = &state.acks;
            let holds = |id: MemberId| {
                let local = state.member == Some(id) && raft.durable >= raft.commit;
                let acked = acks
                    .iter()
                    .any(|((from, _), (i, counts))| *from == id && *counts && *i >= raft.commit);
                local || *term == raft.term && acked
            };
            check_quorum(node, &raft, configs, holds, || format!("commits index {}", raft.commit))?;
        }
        Ok(())
    }

    /// Checks a message that a member sends.
    ///
    /// # Errors
    /// If the leader sends a second change of its own before it has applied the first, or promotes
    /// a learner that is not ready.
    pub(super) fn on_send<M: Machine>(
        &self,
        node: usize,
        machine: &M,
        message: &Message,
        configs: &ConfigHistory,
    ) -> Result<(), Violation> {
        let Body::Append { entries, .. } = &message.body else { return Ok(()) };
        if entries.iter().any(is_change) {
            Self::check_one_change(node, machine)?;
        }
        for entry in entries.iter().filter(|entry| entry.term == message.term) {
            if let Some(learner) = promoted_learner(entry) {
                check_published(node, entry, learner, configs)?;
                self.check_lag(node, entry, learner)?;
            }
        }
        Ok(())
    }

    /// Checks a member that has applied entries or installed a snapshot.
    ///
    /// # Errors
    /// If its configuration is not that of the entries that it has applied.
    pub(super) fn on_apply<M: Machine>(
        node: usize,
        machine: &M,
        configs: &ConfigHistory,
    ) -> Result<(), Violation> {
        let Some(raft) = machine.raft_status() else { return Ok(()) };
        match (machine.voters(), configs.at(raft.applied)) {
            (Some(voters), Some(expected)) if *voters != expected.voters => {
                let detail = format!("counts the voters {voters:?}, but the log has {expected:?}");
                Err(Violation::safety(NAME, node, detail).at(raft.applied))
            }
            _ => Ok(()),
        }
    }

    /// Checks the exit of a member that halts.
    ///
    /// # Errors
    /// If it claims that it was removed, and was not.
    pub(super) fn on_exit(
        &self,
        node: usize,
        exit: &Exit,
        configs: &ConfigHistory,
    ) -> Result<(), Violation> {
        if *exit != Exit::Stopped(StopCause::Removed) {
            return Ok(());
        }
        let member = self.members[node].member;
        if member.is_some_and(|member| configs.was_removed(member)) {
            return Ok(());
        }
        let detail = format!("{member:?} exits as a removed member, but was not removed");
        Err(Violation::safety(NAME, node, detail))
    }

    /// Checks that the leader promotes only a learner that has caught up.
    fn check_lag(&self, node: usize, entry: &Entry, learner: MemberId) -> Result<(), Violation> {
        let state = &self.members[node];
        let term = state.acks.0;
        // The entry may be sent late, when its term is over and the acknowledgements of that term
        // are forgotten.
        if term > entry.term {
            return Ok(());
        }
        let matched =
            state.matched.get(&learner).copied().filter(|_| term == entry.term).unwrap_or(0);
        let lacks_only_recent = state.commits.front().is_some_and(|(_, index)| matched >= *index);
        if matched > 0 && (matched + MAX_LEARNER_LAG + 1 >= entry.index || lacks_only_recent) {
            return Ok(());
        }
        let detail =
            format!("promotes the learner {learner}, which has only reached index {matched}");
        Err(Violation::safety(NAME, node, detail).at(entry.index))
    }

    /// Checks that no change of the leader's own term follows one that is not applied.
    fn check_one_change<M: Machine>(node: usize, machine: &M) -> Result<(), Violation> {
        let Some(raft) = machine.raft_status().filter(|raft| raft.is_leader) else { return Ok(()) };
        let mut pending = None;
        for index in raft.applied + 1..=machine.last().index {
            let Some(entry) = machine.entry(index).filter(|entry| is_change(entry)) else {
                continue;
            };
            if let Some(first) = pending
                && entry.term == raft.term
            {
                let detail = format!(
                    "appended a membership change while the one at index {first} is pending"
                );
                return Err(Violation::safety(NAME, node, detail).at(index));
            }
            pending = pending.or(Some(index));
        }
        Ok(())
    }
}

/// Checks that a majority of the applied configuration is `counted`.
fn check_quorum(
    node: usize,
    raft: &RaftStatus,
    configs: &ConfigHistory,
    counted: impl Fn(MemberId) -> bool,
    action: impl Fn() -> String,
) -> Result<(), Violation> {
    let Some(Configuration { voters, .. }) = configs.at(raft.applied) else { return Ok(()) };
    let agreeing: Vec<MemberId> = voters.iter().copied().filter(|id| counted(*id)).collect();
    if agreeing.len() > voters.len() / 2 {
        return Ok(());
    }
    let detail = format!("{} without a majority: {agreeing:?} of the voters {voters:?}", action());
    Err(Violation::safety(NAME, node, detail).at(raft.applied))
}

/// Checks that a learner is promoted only after it has published its attributes through the log.
/// Before that, the cluster cannot know that the learner runs with its own flags.
fn check_published(
    node: usize,
    entry: &Entry,
    learner: MemberId,
    configs: &ConfigHistory,
) -> Result<(), Violation> {
    if configs.publication(learner, entry.index) != Some(0) {
        return Ok(());
    }
    let detail = format!("promotes the learner {learner}, which has not published itself yet");
    Err(Violation::safety(NAME, node, detail).at(entry.index))
}

fn is_change(entry: &Entry) -> bool {
    entry.kind == EntryKind::ConfChange
}

/// The learner that an entry promotes, if any.
fn promoted_learner(entry: &Entry) -> Option<MemberId> {
    let change = Some(entry).filter(|entry| is_change(entry))?;
    let change = ConfChange::decode(change.data.clone()).ok()?;
    let context = ConfChangeContext::decode(&change.context).ok()?;
    // A request that the leader has not approved names no member.
    (context.promote && context.member.id == change.node).then_some(change.node)
}

#[cfg(test)]
mod tests;
