//! Elections after restarts on older copies, with the core's Raft, vote floors and skipped terms.
//!
//! Three voters run a short history. Then any of them restart, each on any earlier state of its disk,
//! and every order of their next steps is explored: two campaigns, or one if the losses go unnoticed.
//!
//! The model assumes:
//! - A copy is a state that the disk once had. Damage and membership changes are left to the simulator.
//! - Either each member on an older copy learns of that before it votes, or all members restart and
//!   none does. A loss that goes unnoticed beside a running member is not covered.
//! - A restart ends the connections, so no earlier message arrives. Each link keeps its order.
//! - A member reads the logs of any of its peers at one moment, and keeps its stance until the next.
//! - The history has fewer terms than a campaign skips.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_core::base::id::LogId;
use quorate_core::node::replica::participation::log_comparison::rules::{
    Circumstances, MemberLog, stance,
};
use quorate_core::raft::{Integrity, Message};
use stateright::{Checker as _, HasDiscoveries, Model, Property};

use super::disk::Disk;
use super::member::{Input, Member, NOW};
use super::scope::{Scope, member_id, position};
use super::table::digest;

const ONE_ELECTION_PER_TERM: &str = "no term that a disk remembers is won again";
const COMMITS_SURVIVE: &str = "a new leader has each commit that a disk still has";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    VotesDespiteLoss,
    IgnoresFloor,
    SkipsNoTerms,
}

struct OlderCopies {
    is_noticed: bool,
    fault: Option<Fault>,
    scope: Scope,
}

#[derive(Clone, Debug, Hash)]
struct Node {
    member: Member,
    has_restarted: bool,
    has_lost_data: bool,
    overrides_loss: bool,
    outbox: Vec<Message>,
}

#[derive(Clone, Debug, Hash)]
#[allow(
    clippy::derived_hash_with_manual_eq,
    reason = "Raft has only a hash, which defines equality"
)]
struct State {
    nodes: Vec<Arc<Node>>,
    campaigns_left: u8,
    won_terms: BTreeSet<u64>,
    /// The newest committed entry that any disk had after the restarts.
    surviving_commit: LogId,
    has_elected: bool,
    violation: Option<&'static str>,
}

impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        digest(self) == digest(other)
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    /// A member reads the logs of its peers, except for one that is silent.
    Compare {
        at: usize,
        silent: Option<usize>,
        may_prefer: bool,
    },
    Campaign(usize),
    /// The messages of one member reach another, and the responses return.
    Exchange(usize, usize),
}

impl OlderCopies {
    fn step(&self, state: &mut State, at: usize, input: Input) {
        let node = Arc::make_mut(&mut state.nodes[at]);
        let outcome = node.member.step(input, &self.scope);
        let is_elected = outcome.member.raft.leads() && !node.member.raft.leads();
        // A later request makes the earlier ones obsolete, so their loss hides nothing.
        node.outbox.retain(|old| outcome.sent.iter().all(|new| new.to != old.to));
        node.outbox.extend(outcome.sent);
        node.member = outcome.member;
        if is_elected {
            state.has_elected = true;
            let (raft, commit) = (&node.member.raft, state.surviving_commit);
            if self.is_noticed && raft.log().term_at(commit.index) != Some(commit.term) {
                state.violation = Some(COMMITS_SURVIVE);
            } else if !state.won_terms.insert(raft.term()) {
                state.violation = Some(ONE_ELECTION_PER_TERM);
            }
        }
    }

    fn exchange(&self, state: &mut State, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            let outbox = &mut Arc::make_mut(&mut state.nodes[from]).outbox;
            for message in Vec::from_iter(outbox.extract_if(.., |it| position(it.to) == to)) {
                self.step(state, to, Input::Deliver(message));
            }
        }
    }

    fn compare(
        &self,
        state: &mut State,
        at: usize,
        is_heard: impl Fn(usize) -> bool,
        may_prefer: bool,
    ) {
        let log =
            |it: &Arc<Node>| MemberLog::of(&it.member.raft, !it.has_restarted, it.has_lost_data);
        let all = Vec::from_iter(state.nodes.iter().map(log));
        let heard = (0..3).filter(|peer| *peer == at || is_heard(*peer));
        let logs = BTreeMap::from_iter(heard.map(|peer| (member_id(peer), &all[peer])));
        let node = Arc::make_mut(&mut state.nodes[at]);
        let did_override = node.overrides_loss;
        let known =
            Circumstances { may_prefer, has_asked_all: true, knows_peers: true, did_override };
        let mut stance = stance(&logs, member_id(at), known);
        match self.fault {
            Some(Fault::VotesDespiteLoss) => stance.overrides_loss = true,
            Some(Fault::IgnoresFloor) => stance.vote_floor = LogId::default(),
            Some(Fault::SkipsNoTerms) => stance.skips_terms = false,
            None => {}
        }
        node.overrides_loss = stance.overrides_loss;
        stance.impose(NOW, &mut node.member.raft);
        let is_behind = node.has_lost_data && !stance.overrides_loss;
        node.member
            .raft
            .set_integrity(NOW, if is_behind { Integrity::Behind } else { Integrity::Sound });
    }

    /// The first member commits with both peers, and in the next term with only the second one.
    /// Returns the final state, and the copies of each disk, the oldest first.
    fn history(&self) -> (State, [Vec<Disk>; 3]) {
        let node = |at| Node {
            member: Member::new(at, &self.scope),
            has_restarted: false,
            has_lost_data: false,
            overrides_loss: false,
            outbox: Vec::new(),
        };
        let mut state = State {
            nodes: (0..3).map(node).map(Arc::new).collect(),
            // An override moves the voters to a later term, so the first campaign after it may fail.
            campaigns_left: if self.is_noticed { 2 } else { 1 },
            won_terms: BTreeSet::new(),
            surviving_commit: LogId::default(),
            has_elected: false,
            violation: None,
        };
        self.step(&mut state, 0, Input::Campaign);
        [1, 2].repeat(3).into_iter().for_each(|peer| self.exchange(&mut state, 0, peer));
        let mut disks = [0, 1, 2].map(|at| vec![state.nodes[at].member.disk.clone()]);
        // Otherwise the third member could lose nothing, and no majority could outvote the first.
        disks[2].insert(0, Member::new(2, &self.scope).disk);
        self.step(&mut state, 0, Input::Crash);
        self.step(&mut state, 0, Input::Campaign);
        for _ in 0..2 {
            self.exchange(&mut state, 0, 1);
            for (copies, node) in disks.iter_mut().zip(&state.nodes) {
                copies.push(node.member.disk.clone());
                copies.dedup_by_key(|disk| digest(disk));
            }
        }
        assert_eq!(state.nodes[0].member.raft.commit(), 2, "both terms have a commit");
        (State { has_elected: false, ..state }, disks)
    }
}

impl Model for OlderCopies {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let (last, disks) = self.history();
        let commits = Vec::from_iter(last.nodes[0].member.disk.entries.iter().map(|it| it.id()));
        let mut states = vec![last];
        for (at, copies) in disks.iter().enumerate() {
            let restart = |mut state: State, (age, disk): (usize, &Disk)| {
                let node = Arc::make_mut(&mut state.nodes[at]);
                node.member.disk = disk.clone();
                (node.has_restarted, node.has_lost_data) = (true, age > 0 && self.is_noticed);
                self.step(&mut state, at, Input::Crash);
                self.compare(&mut state, at, |_| false, true);
                state
            };
            let variants = |state: State| {
                let restarts = copies.iter().rev().enumerate().map(|it| restart(state.clone(), it));
                Vec::from_iter(restarts.chain(self.is_noticed.then(|| state.clone())))
            };
            states = states.into_iter().flat_map(variants).collect();
        }
        for state in &mut states {
            state.nodes.iter_mut().for_each(|node| Arc::make_mut(node).outbox.clear());
            let is_left = |id: &&LogId| state.nodes.iter().any(|it| it.member.disk.holds(**id));
            let left = Vec::from_iter(commits.iter().filter(is_left));
            state.surviving_commit = *left[left.len() - 1];
            state.won_terms = left.iter().map(|id| id.term).collect();
        }
        // The other model has the restarts without a loss.
        states
            .retain(|state| !self.is_noticed || state.nodes.iter().any(|node| node.has_lost_data));
        states
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let is_over =
            state.campaigns_left == 0 && !state.nodes.iter().any(|it| it.member.raft.campaigns());
        for (at, node) in
            state.nodes.iter().enumerate().filter(|_| state.violation.is_none() && !is_over)
        {
            let peers = [(at + 1) % 3, (at + 2) % 3];
            if node.has_restarted && node.member.raft.leader().is_none() {
                actions.extend([true, false].map(|may_prefer| Action::Compare {
                    at,
                    silent: None,
                    may_prefer,
                }));
                // Each new override takes a new term, so there would be no end.
                if !node.overrides_loss {
                    actions.extend(peers.map(|it| Action::Compare {
                        at,
                        silent: Some(it),
                        may_prefer: true,
                    }));
                }
            }
            if state.campaigns_left > 0 && node.member.is_follower() {
                actions.push(Action::Campaign(at));
            }
            let has_mail = |peer: &usize| node.outbox.iter().any(|it| position(it.to) == *peer);
            actions
                .extend(peers.into_iter().filter(has_mail).map(|peer| Action::Exchange(at, peer)));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Compare { at, silent, may_prefer } => {
                self.compare(&mut next, at, |peer| Some(peer) != silent, may_prefer);
            }
            Action::Campaign(at) => {
                next.campaigns_left -= 1;
                self.step(&mut next, at, Input::Tick);
                return next.nodes[at].member.raft.campaigns().then_some(next);
            }
            Action::Exchange(one, other) => self.exchange(&mut next, one, other),
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_ELECTION_PER_TERM, |_, it: &State| {
                it.violation != Some(ONE_ELECTION_PER_TERM)
            }),
            Property::always(COMMITS_SURVIVE, |_, it: &State| {
                it.violation != Some(COMMITS_SURVIVE)
            }),
            Property::sometimes(
                "a majority on older copies elects a leader",
                |model: &Self, it: &State| {
                    let lost = it.nodes.iter().filter(|node| node.has_lost_data).count();
                    it.has_elected && (lost > 1 || !model.is_noticed)
                },
            ),
        ]
    }
}

fn check(
    is_noticed: bool,
    fault: Option<Fault>,
    until: HasDiscoveries,
) -> impl stateright::Checker<OlderCopies> {
    let model = OlderCopies { is_noticed, fault, scope: Scope::three_voters() };
    let checker = model.checker().finish_when(until).spawn_bfs().join();
    println!("noticed: {is_noticed}, {fault:?}: {} states", checker.unique_state_count());
    checker
}

#[test]
fn noticed_older_copies_lose_no_commit_that_a_disk_still_has() {
    check(true, None, HasDiscoveries::AnyFailures).assert_properties();
}

#[test]
fn unnoticed_older_copies_use_no_term_twice() {
    check(false, None, HasDiscoveries::AnyFailures).assert_properties();
}

#[test]
fn each_rule_for_older_copies_is_needed() {
    for (is_noticed, fault, property) in [
        (true, Fault::VotesDespiteLoss, COMMITS_SURVIVE),
        (true, Fault::IgnoresFloor, COMMITS_SURVIVE),
        (false, Fault::SkipsNoTerms, ONE_ELECTION_PER_TERM),
    ] {
        let until = HasDiscoveries::AnyOf([property].into());
        assert!(check(is_noticed, Some(fault), until).discovery(property).is_some(), "{fault:?}");
    }
}
