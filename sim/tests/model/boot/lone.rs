//! Three members that have never had a peer restart with one list, and may crash at any time.

use quorate_core::base::decision::{Decision, WaitCause};
use quorate_core::node::boot::decision::facts::{Facts, ListedPeer};
use stateright::{Model, Property};

use super::check;
use super::coverage::{Coverage, Kind, Reached};

const HOSTS: usize = 3;

#[derive(Debug)]
struct Scope {
    has_keys: [bool; HOSTS],
    coverage: Coverage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Process {
    /// It is stopped, or still loads its files.
    Down,
    /// It lists itself, and has these responses.
    Asking([ListedPeer; HOSTS]),
    Serving,
    Refused,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Start(usize),
    Ask(usize, usize),
    Crash(usize),
}

impl Model for Scope {
    type State = [Process; HOSTS];
    type Action = Action;

    fn init_states(&self) -> Vec<Self::State> {
        vec![[Process::Down; HOSTS]]
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Action>) {
        for (host, process) in state.iter().enumerate() {
            actions.push(if *process == Process::Down {
                Action::Start(host)
            } else {
                Action::Crash(host)
            });
            if let Process::Asking(peers) = process {
                let unheard = (0..HOSTS).filter(|peer| peers[*peer] == ListedPeer::Unheard);
                actions.extend(unheard.map(|peer| Action::Ask(host, peer)));
            }
        }
    }

    fn next_state(&self, state: &Self::State, action: Action) -> Option<Self::State> {
        let mut next = *state;
        match action {
            Action::Start(host) => next[host] = Process::Asking([ListedPeer::Unheard; HOSTS]),
            Action::Crash(host) => next[host] = Process::Down,
            Action::Ask(host, peer) => {
                let Process::Asking(mut peers) = state[host] else { return None };
                peers[peer] = match state[peer] {
                    Process::Asking(_) | Process::Serving if peer != host => {
                        ListedPeer::OtherCluster { may_have_keys: self.has_keys[peer] }
                    }
                    _ => ListedPeer::NoOtherCluster,
                };
                let facts = Facts::Alone { peers: peers.into(), has_keys: self.has_keys[host] };
                next[host] = match self.coverage.decide(&facts) {
                    Decision::Wait(_) => Process::Asking(peers),
                    Decision::Restart => Process::Serving,
                    Decision::Refuse(_) => Process::Refused,
                    decision => panic!("{decision:?} for {facts:?}"),
                };
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(
                "at most one serves with keys, and one without",
                |it: &Self, state| {
                    [true, false]
                        .into_iter()
                        .all(|keys| it.count(state, Process::Serving, keys) <= 1)
                },
            ),
            Property::always("the only member with keys is not refused", |it: &Self, state| {
                it.has_keys.iter().filter(|keys| **keys).count() > 1
                    || it.count(state, Process::Refused, true) == 0
            }),
            Property::sometimes(
                "one serves, and the others are refused",
                |_, state: &Self::State| {
                    *state == [Process::Serving, Process::Refused, Process::Refused]
                },
            ),
        ]
    }
}

impl Scope {
    fn count(&self, state: &[Process; HOSTS], process: Process, has_keys: bool) -> usize {
        state.iter().zip(self.has_keys).filter(|it| *it == (&process, has_keys)).count()
    }
}

pub(super) fn reached() -> Reached {
    Reached::of(&[Kind::Alone], &[WaitCause::FirstResponses])
}

#[test]
fn lone_members_with_one_list_leave_one_cluster_with_keys() {
    let coverage = Coverage::default();
    for with_keys in 0..=HOSTS {
        let has_keys = std::array::from_fn(|host| host < with_keys);
        check(Scope { has_keys, coverage: coverage.clone() });
    }
    coverage.assert_is(&reached());
}
