//! The model of a cluster for the model checker: all members, and all messages ever sent.
//!
//! A delivered message stays, and may be delivered again or never. So loss, duplication and
//! reordering need no steps of their own. A member that is down simply takes no steps, so a crash
//! and the restart are one step.

use std::collections::BTreeSet;

use quorate_core::base::id::MemberId;
use quorate_core::raft::{Conf, EntryKind, Message};
use stateright::{Model, Property};

use crate::model::dead::is_dead;
use crate::model::invariant::{
    self, DURABILITY, ELECTION_SAFETY, LEADER_COMPLETENESS, LOG_MATCHING, NO_PANIC,
    QUORUM_DURABILITY, STATE_MACHINE_SAFETY, Violated,
};
use crate::model::member::Member;
use crate::model::scope::{Scope, position};
use crate::model::table::{InputKey, InternId, Table, Transition};

/// The model of a scope.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) scope: Scope,
    pub(crate) table: Table,
}

/// A state of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct State {
    nodes: Vec<NodeState>,
    /// Entries proposed so far.
    proposed: u8,
    /// Whether the membership change was proposed.
    changed: bool,
    /// The winner of each term, from the first term that can be won.
    leaders: Vec<Option<u8>>,
    /// The committed entries.
    committed_log: Vec<Committed>,
    /// The first broken invariant.
    pub(crate) violation: Option<Violated>,
}

/// A member, and the messages to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NodeState {
    member: InternId,
    /// Ascending.
    inbox: Vec<InternId>,
}

/// A committed entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Committed {
    term: u64,
    kind: EntryKind,
    data: u8,
    /// The term in which it was committed.
    committed_in: u64,
}

/// An input of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Action {
    at: usize,
    input: InputKey,
}

impl Cluster {
    /// A scope that is not explored yet.
    pub(crate) fn new(scope: Scope) -> Self {
        Self { scope, table: Table::new() }
    }

    fn members<'a>(&'a self, state: &State) -> Vec<&'a Member> {
        state.nodes.iter().map(|node| self.table.member(node.member)).collect()
    }

    /// Describes an action.
    pub(crate) fn describe(&self, action: Action) -> String {
        let Action { at, input } = action;
        match input {
            InputKey::Deliver(key) => {
                let Message { from, term, body, .. } = self.table.message(key);
                format!("{} receives from {} in term {term}: {body:?}", at + 1, from.0)
            }
            other => format!("{}: {other:?}", at + 1),
        }
    }

    fn check(&self, state: &mut State, at: usize, transition: &Transition) -> Result<(), Violated> {
        let members = self.members(state);
        let member = members[at];
        if let Some(violation) = &transition.violation {
            self.filter_violation(Err(violation.clone()))?;
        }
        self.filter_violation(on_leader(state, at, member, &self.scope))?;
        for (index, voters) in &transition.commits {
            if let Some(id) = member.raft.log().get(*index).map(|entry| entry.id())
                && member.raft.leads()
            {
                let disk = |at: usize| &members[at].disk;
                self.filter_violation(invariant::quorum_durability(id, voters, disk))?;
            }
        }
        self.filter_violation(check_commits(state, member))?;
        for other in members {
            self.filter_violation(invariant::log_matching(member, other))?;
            self.filter_violation(check_completeness(state, other))?;
        }
        Ok(())
    }

    /// Drops messages that can no longer make a difference.
    fn drop_dead_messages(&self, state: &mut State) {
        let members = self.members(state);
        let last_term = self.scope.last_term();
        for (node, receiver) in state.nodes.iter_mut().zip(&members) {
            node.inbox.retain(|key| {
                let message = self.table.message(*key);
                let sender = members[position(message.from)];
                !is_dead(message, sender, receiver, last_term)
            });
        }
    }

    /// Ignores broken invariants that the scope does not check.
    fn filter_violation(&self, result: Result<(), Violated>) -> Result<(), Violated> {
        match result {
            Err((name, _)) if self.scope.only_invariant.is_some_and(|only| only != name) => Ok(()),
            other => other,
        }
    }
}

/// Records that a member leads.
fn on_leader(state: &mut State, at: usize, member: &Member, scope: &Scope) -> Result<(), Violated> {
    if !member.raft.leads() {
        return Ok(());
    }
    let term = member.raft.term();
    let slot = usize::try_from(term - scope.first_term()).expect("terms are few");
    if state.leaders.len() <= slot {
        state.leaders.resize(slot + 1, None);
    }
    let id = u8::try_from(at).expect("members are few");
    let winner = *state.leaders[slot].get_or_insert(id);
    if winner == id {
        return Ok(());
    }
    let detail = format!("{} and {} lead in term {term}", winner + 1, id + 1);
    Err((ELECTION_SAFETY, detail))
}

/// Compares a member's committed entries with the committed log, or adds them to it.
fn check_commits(state: &mut State, member: &Member) -> Result<(), Violated> {
    let log = member.raft.log();
    let commit = member.raft.commit();
    let committed_in = log.term_at(commit).unwrap_or(0);
    for index in 1..=commit {
        let Some(entry) = log.get(index) else {
            let detail = format!("{index} is committed, but not there");
            return Err((STATE_MACHINE_SAFETY, detail));
        };
        let data = entry.data.first().copied().unwrap_or(0);
        let new = Committed { term: entry.term, kind: entry.kind, data, committed_in };
        match state.committed_log.get(usize::try_from(index - 1).expect("entries are few")) {
            None if member.raft.leads() => state.committed_log.push(new),
            None => {
                let detail = format!("no leader has committed {:?}", entry.id());
                return Err((STATE_MACHINE_SAFETY, detail));
            }
            Some(first) if Committed { committed_in: first.committed_in, ..new } != *first => {
                let detail = format!("{index} is {new:?} here and {first:?} elsewhere");
                return Err((STATE_MACHINE_SAFETY, detail));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Checks that a leader has everything that was committed before its term.
fn check_completeness(state: &State, member: &Member) -> Result<(), Violated> {
    if !member.raft.leads() {
        return Ok(());
    }
    let term = member.raft.term();
    for (index, first) in
        (1..).zip(&state.committed_log).filter(|(_, first)| first.committed_in < term)
    {
        let actual = member.raft.log().term_at(index);
        if actual != Some(first.term) {
            let id = member.raft.id().0;
            let detail =
                format!("{id} leads term {term} with {actual:?} at {index}, not {first:?}");
            return Err((LEADER_COMPLETENESS, detail));
        }
    }
    Ok(())
}

impl Model for Cluster {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let node = |at| {
            let member = self.table.add(Member::new(at, &self.scope));
            NodeState { member, inbox: Vec::new() }
        };
        vec![State {
            nodes: (0..self.scope.logs.len()).map(node).collect(),
            proposed: 0,
            changed: false,
            leaders: Vec::new(),
            committed_log: Vec::new(),
            violation: None,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.violation.is_some() {
            return;
        }
        let scope = &self.scope;
        // In a symmetric initial state, it makes no difference which member moves first.
        let untouched = scope.is_symmetric()
            && state.nodes.iter().all(|node| node.inbox.is_empty())
            && self
                .members(state)
                .iter()
                .all(|member| member.raft.term() == scope.first_term() && !member.raft.campaigns());
        for (at, node) in state.nodes.iter().enumerate() {
            let mut enable = |input| actions.push(Action { at, input });
            for key in &node.inbox {
                enable(InputKey::Deliver(*key));
            }
            let member = self.table.member(node.member);
            if member.disk.is_busy() {
                enable(InputKey::Sync);
            }
            if member.raft.leads() {
                if scope.heartbeats {
                    enable(InputKey::Tick);
                }
                if state.proposed < scope.proposals {
                    enable(InputKey::Propose(state.proposed));
                }
                if scope.change.is_some() && !state.changed {
                    enable(InputKey::Change);
                }
            } else if at < scope.candidates
                && member.raft.term() < scope.last_term()
                && (!untouched || at == 0)
            {
                enable(if scope.pre_vote { InputKey::Tick } else { InputKey::Campaign });
            }
            if scope.crashes {
                enable(InputKey::Crash);
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let Action { at, input } = action;
        let before = &state.nodes[at];
        let transition = self.table.transition(before.member, input, &self.scope);
        let is_known = |(to, key): &(_, InternId)| {
            let node = state.nodes.get(position(*to));
            node.is_none_or(|node| node.inbox.binary_search(key).is_ok())
        };
        let unchanged = transition.member == before.member && transition.violation.is_none();
        if unchanged && transition.sent.iter().all(is_known) {
            return None;
        }
        let mut next = state.clone();
        next.nodes[at].member = transition.member;
        for (to, key) in &transition.sent {
            if let Some(node) = next.nodes.get_mut(position(*to))
                && let Err(gap) = node.inbox.binary_search(key)
            {
                node.inbox.insert(gap, *key);
            }
        }
        self.drop_dead_messages(&mut next);
        match input {
            InputKey::Propose(_) => next.proposed += 1,
            InputKey::Change => next.changed = true,
            _ => {}
        }
        if let Err(violation) = self.check(&mut next, at, transition) {
            next.violation = Some(violation);
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn holds(state: &State, name: &str) -> bool {
            state.violation.as_ref().is_none_or(|(violation, _)| *violation != name)
        }
        let mut properties = vec![
            Property::always(ELECTION_SAFETY, |_, s| holds(s, ELECTION_SAFETY)),
            Property::always(LOG_MATCHING, |_, s| holds(s, LOG_MATCHING)),
            Property::always(LEADER_COMPLETENESS, |_, s| holds(s, LEADER_COMPLETENESS)),
            Property::always(STATE_MACHINE_SAFETY, |_, s| holds(s, STATE_MACHINE_SAFETY)),
            Property::always(QUORUM_DURABILITY, |_, s| holds(s, QUORUM_DURABILITY)),
            Property::always(DURABILITY, |_, s| holds(s, DURABILITY)),
            Property::always(NO_PANIC, |_, s| holds(s, NO_PANIC)),
            Property::sometimes("a member leads", |_, s: &State| {
                s.leaders.iter().any(Option::is_some)
            }),
            Property::sometimes("an entry is committed", |_, s: &State| {
                !s.committed_log.is_empty()
            }),
        ];
        if self.scope.terms > 1 && self.scope.candidates > 1 {
            properties.push(Property::sometimes("another member leads", |_, s: &State| {
                let mut winners = s.leaders.iter().flatten();
                winners.next().is_some_and(|first| winners.any(|other| other != first))
            }));
        }
        if self.scope.proposals > 0 {
            properties.push(Property::sometimes("a proposal is committed", |_, s: &State| {
                s.committed_log.iter().any(|entry| entry.data >= b'a')
            }));
        }
        if self.scope.change.is_some() {
            properties.push(Property::sometimes("a change is applied", |m: &Self, s: &State| {
                let first: BTreeSet<MemberId> = m.scope.first_voters().collect();
                let applied = |member: &&&Member| {
                    let Conf { voters, learners } = member.raft.conf();
                    *voters != first || !learners.is_empty()
                };
                // The removed member may never learn of its removal.
                m.members(s).iter().filter(applied).count() > 1
            }));
        }
        properties
    }
}
