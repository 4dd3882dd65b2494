//! One configuration change at a time, and only members of the configuration count.
//!
//! A leader has at most one change in its log that it has not applied; a second one becomes an
//! empty entry. A member that wins an election or commits has heard from a majority of the
//! configuration that it has applied. It counts itself if it is in that configuration, for a commit
//! only with what is durable. The votes and acknowledgements of others do not count.
//!
//! Each member's configuration is that of the entries that it has applied, so a removed member
//! never comes back. A member that says that it was removed was indeed removed. A leader promotes a
//! learner only after the learner has published itself and caught up.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::base::id::MemberId;
use quorate_core::cluster::boots::Boot;
use quorate_core::cluster::identity::{Incarnation, Introduction};
use quorate_core::cluster::json::Context;
use quorate_core::entry::conf_change::ConfChange;
use quorate_core::interface::Exit;
use quorate_core::raft::{Body, Entry, EntryKind, Message};

use super::Violation;
use super::configurations::{Configuration, Configurations};
use crate::machine::{Machine, RaftStatus};

const NAME: &str = "membership";

/// How many entries a learner may lack when it is promoted.
const MAX_BEHIND: u64 = 256;

/// What each member has heard.
#[derive(Debug)]
pub struct Membership {
    members: Vec<Heard>,
}

#[derive(Debug, Default)]
struct Heard {
    /// The member on this host, once it is known.
    member: Option<MemberId>,
    /// Its Raft status when it was last checked.
    standing: RaftStatus,
    /// The highest term in which it received votes, and the voters.
    votes: (u64, BTreeSet<MemberId>),
    /// The highest term in which it received acknowledgements. For each peer: the index, and
    /// whether the acknowledgement counts.
    acknowledged: (u64, BTreeMap<Peer, (u64, bool)>),
    /// The highest index that each member acknowledged in that term while it counted.
    came: BTreeMap<MemberId, u64>,
    /// Whether it received proposed changes, and may have appended them.
    handed: bool,
    /// The last start of each peer that it has heard of.
    starts: BTreeMap<Peer, Boot>,
}

/// A sender: a member and its data directory. Another process may speak in the member's name until
/// it is known which of them is the member.
type Peer = (MemberId, Option<Incarnation>);

impl Membership {
    pub(super) fn new(members: usize) -> Self {
        Self { members: (0..members).map(|_| Heard::default()).collect() }
    }

    /// A member starts, and has forgotten what it heard before.
    pub(super) fn started(&mut self, node: usize) {
        self.members[node] = Heard { member: self.members[node].member, ..Heard::default() };
    }

    /// The member on a host, and all that was its, is gone.
    pub(super) fn vacated(&mut self, node: usize) {
        self.members[node] = Heard::default();
    }

    /// The member on a host, once it is known.
    pub(super) fn member(&self, node: usize) -> Option<MemberId> {
        self.members[node].member
    }

    /// A member runs on a host.
    pub(super) fn lives(&mut self, node: usize, member: MemberId) {
        self.members[node].member = Some(member);
    }

    /// A message is about to reach a member; `said` is the sender's introduction.
    pub(super) fn delivered(&mut self, node: usize, message: &Message, said: Introduction) {
        let heard = &mut self.members[node];
        let (from, term, boots) = (message.from, message.term, said.boots);
        let peer = (from, said.incarnation);
        let last = heard.starts.entry(peer).or_default();
        let earlier = boots.is_some_and(|boots| !boots.holds(*last));
        *last = boots.filter(|_| !earlier).map_or(*last, |boots| boots.last());
        match &message.body {
            Body::VoteResponse { pre: false, granted: true } => {
                if term > heard.votes.0 {
                    heard.votes = (term, BTreeSet::new());
                }
                if term == heard.votes.0 {
                    heard.votes.1.insert(from);
                }
            }
            // What an earlier start has lost says nothing about the current one.
            Body::Held { .. } if earlier => {}
            Body::Appended { index } | Body::Held { index } => {
                let counts = matches!(message.body, Body::Appended { .. });
                if term > heard.acknowledged.0 {
                    heard.acknowledged = (term, BTreeMap::new());
                    heard.came.clear();
                }
                if term == heard.acknowledged.0 {
                    let known = heard.acknowledged.1.entry(peer).or_insert((0, counts));
                    // A member that has lost data holds no more than it says. Once it counts again,
                    // it still holds that much.
                    let lost = known.1 && !counts;
                    *known = (if lost { *index } else { known.0.max(*index) }, counts);
                    if counts {
                        let came = heard.came.entry(from).or_default();
                        *came = (*came).max(*index);
                    }
                }
            }
            Body::Propose { entries } => heard.handed |= entries.iter().any(is_change),
            _ => {}
        }
    }

    /// A member has handled an input.
    ///
    /// # Errors
    /// If it leads or commits without a majority of its configuration, or has appended a second
    /// change.
    pub(super) fn handled<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        known: &Configurations,
    ) -> Result<(), Violation> {
        let Some(now) = machine.standing() else { return Ok(()) };
        let heard = &mut self.members[node];
        let before = std::mem::replace(&mut heard.standing, now);
        if std::mem::take(&mut heard.handed) {
            Self::one_change(node, machine)?;
        }
        if !now.leads {
            return Ok(());
        }
        let heard = &self.members[node];
        if !(before.leads && before.term == now.term) {
            let voted = |id: MemberId| {
                heard.member == Some(id) || heard.votes.0 == now.term && heard.votes.1.contains(&id)
            };
            heard.majority(node, &now, known, voted, || format!("leads in term {}", now.term))?;
        }
        let own = machine.entry(now.commit).is_some_and(|entry| entry.term == now.term);
        if now.commit > before.commit && own {
            let (term, acknowledged) = &heard.acknowledged;
            let holds = |id: MemberId| {
                let own = self.members[node].member == Some(id) && now.durable >= now.commit;
                let told = acknowledged
                    .iter()
                    .any(|((from, _), (i, counts))| *from == id && *counts && *i >= now.commit);
                own || *term == now.term && told
            };
            heard.majority(node, &now, known, holds, || format!("commits index {}", now.commit))?;
        }
        Ok(())
    }

    /// A member sends a message.
    ///
    /// # Errors
    /// If the leader sends a second change of its own before it has applied the first, or promotes
    /// a learner that is not ready.
    pub(super) fn sent<M: Machine>(
        &self,
        node: usize,
        machine: &M,
        message: &Message,
        known: &Configurations,
    ) -> Result<(), Violation> {
        match &message.body {
            Body::Append { entries, .. } if entries.iter().any(is_change) => {
                Self::one_change(node, machine)?;
                let own = entries.iter().filter(|entry| entry.term == message.term);
                own.filter_map(|entry| Some((entry, promoted(entry)?))).try_for_each(
                    |(entry, learner)| {
                        has_published(node, entry, learner, known)?;
                        self.caught_up(node, entry, learner)
                    },
                )
            }
            _ => Ok(()),
        }
    }

    /// A member has applied entries, or taken over a snapshot.
    ///
    /// # Errors
    /// If its configuration is not that of the entries that it has applied.
    pub(super) fn applied<M: Machine>(
        node: usize,
        machine: &M,
        known: &Configurations,
    ) -> Result<(), Violation> {
        let Some(now) = machine.standing() else { return Ok(()) };
        same(node, now.applied, machine.voters(), known)
    }

    /// A member ends by itself.
    ///
    /// # Errors
    /// If it says that it was removed, and was not.
    pub(super) fn halted(
        &self,
        node: usize,
        exit: &Exit,
        known: &Configurations,
    ) -> Result<(), Violation> {
        let Exit::Stopped { lines } = exit else { return Ok(()) };
        let member = self.members[node].member;
        if lines.is_empty() || member.is_some_and(|member| known.was_removed(member)) {
            return Ok(());
        }
        let detail =
            format!("{member:?} exits as a removed member, but was not removed: {lines:?}");
        Err(Violation::safety(NAME, node, detail))
    }

    /// Checks that the leader promotes only a learner that has caught up.
    fn caught_up(&self, node: usize, entry: &Entry, learner: MemberId) -> Result<(), Violation> {
        let heard = &self.members[node];
        let term = heard.acknowledged.0;
        // The entry may be sent late, when its term is over and the acknowledgements of that term
        // are forgotten.
        if term > entry.term {
            return Ok(());
        }
        let came = heard.came.get(&learner).copied().filter(|_| term == entry.term).unwrap_or(0);
        if came > 0 && came + MAX_BEHIND + 1 >= entry.index {
            return Ok(());
        }
        let detail = format!("promotes the learner {learner}, which has only reached index {came}");
        Err(Violation::safety(NAME, node, detail).at(entry.index))
    }

    /// Checks that no change of the leader's own term follows one that is not applied.
    fn one_change<M: Machine>(node: usize, machine: &M) -> Result<(), Violation> {
        let Some(now) = machine.standing().filter(|now| now.leads) else { return Ok(()) };
        let mut pending = None;
        for index in now.applied + 1..=machine.last().index {
            let Some(entry) = machine.entry(index).filter(|entry| is_change(entry)) else {
                continue;
            };
            if let Some(first) = pending
                && entry.term == now.term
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

impl Heard {
    /// Checks that a majority of the applied configuration is `counted`.
    fn majority(
        &self,
        node: usize,
        now: &RaftStatus,
        known: &Configurations,
        counted: impl Fn(MemberId) -> bool,
        what: impl Fn() -> String,
    ) -> Result<(), Violation> {
        let Some(Configuration { voters, .. }) = known.at(now.applied) else { return Ok(()) };
        let speak: Vec<MemberId> = voters.iter().copied().filter(|id| counted(*id)).collect();
        if speak.len() > voters.len() / 2 {
            return Ok(());
        }
        let detail = format!("{} without a majority: {speak:?} of the voters {voters:?}", what());
        Err(Violation::safety(NAME, node, detail).at(now.applied))
    }
}

/// Checks that a learner is promoted only after its publication was applied. Before that, nobody
/// knows that it runs with its own flags.
fn has_published(
    node: usize,
    entry: &Entry,
    learner: MemberId,
    known: &Configurations,
) -> Result<(), Violation> {
    if known.publication(learner, entry.index) != Some(0) {
        return Ok(());
    }
    let detail = format!("promotes the learner {learner}, which has not published itself yet");
    Err(Violation::safety(NAME, node, detail).at(entry.index))
}

fn is_change(entry: &Entry) -> bool {
    entry.kind == EntryKind::ConfChange
}

/// The learner that an entry promotes, if any.
fn promoted(entry: &Entry) -> Option<MemberId> {
    let change = Some(entry).filter(|entry| is_change(entry))?;
    let change = ConfChange::decode(change.data.clone()).ok()?;
    let context = Context::decode(&change.context).ok()?;
    // A request that the leader has not approved names no member.
    (context.promote && context.member.id == change.node).then_some(change.node)
}

fn same(
    node: usize,
    index: u64,
    voters: Option<&BTreeSet<MemberId>>,
    known: &Configurations,
) -> Result<(), Violation> {
    match (voters, known.at(index)) {
        (Some(voters), Some(right)) if *voters != right.voters => {
            let detail = format!(
                "counts the voters {voters:?}, but by the log the configuration is {right:?}"
            );
            Err(Violation::safety(NAME, node, detail).at(index))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
