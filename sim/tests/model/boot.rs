//! The core's decision of a start, for three founders and a caller that is added later.
//!
//! Reports go stale, calls fail, processes crash, disks are lost, and operators force members. A process
//! that is down only takes no steps, so a crash and the next start are one step, and so is a refusal.
//!
//! The model assumes:
//! - Raft works. Two members commit together if neither knows another directory or nonce of the other.
//! - A founder's listening time may end at any moment, so no property relies on it.
//! - A forced start reaches each peer once before its time ends. Otherwise the operator has chosen a split.
//! - There are no clones. `offers.rs` enumerates the rules of `-auto-join`.

mod offers;

use quorate_core::base::id::MemberId;
use quorate_core::internal::boot_decision::{
    Caller, Confirmation, Decision, Facts, Founding, Listing, OwnUrl, Peer, PeerState, Place,
    Survivor, WaitCause, decide,
};
use stateright::{Checker, HasDiscoveries, Model, Property};

use super::scope::member_id;

const HOSTS: usize = 4;
const CALLER: usize = 3;

const ONE_CLUSTER: &str = "no second cluster commits while a founder has the data of the first";
const CALLER_IS_HEEDED: &str = "no founder forms after a caller has shown it data";
const NO_AMNESIA: &str = "no empty directory takes the ID of a member that a founder has counted";
const ONE_FORCED_CLUSTER: &str = "a forced start creates no cluster beside one that it can reach";
const WAITS_END: &str = "the remedy of each wait ends it";

/// A mistake in reading the observations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    TakesSilenceForEmpty,
    IgnoresCaller,
    TrustsOneList,
    IgnoresForcedPeer,
    IgnoresQuorum,
    IgnoresJoiningVoter,
}

#[derive(Clone, Copy, Debug, Default)]
struct Bootstrap {
    /// Whether the founders have already formed their cluster.
    has_formed: bool,
    has_caller: bool,
    lost_disks: u8,
    forced_starts: u8,
    fault: Option<Fault>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Host {
    Empty { reports: [Report; HOSTS], is_dialled: bool },
    Running(Data),
    Forcing(Data, [Report; HOSTS]),
}

const EMPTY: Host = Host::Empty { reports: [Report::Silent; HOSTS], is_dialled: false };

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Data {
    nonce: Option<u8>,
    peers: [Known; HOSTS],
    has_caller: bool,
    is_alone: bool,
}

/// What a member's directory records about a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Known {
    directory: Option<Directory>,
    /// Whether the two have committed together.
    has_counted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Directory {
    Current,
    Lost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Report {
    Silent,
    Empty { directory: Directory, is_dialled: bool },
    Running { directory: Directory, place: Place, has_caller: bool, is_alone: bool },
    Forcing,
}

impl Report {
    const fn directory(&mut self) -> Option<&mut Directory> {
        match self {
            Self::Empty { directory, .. } | Self::Running { directory, .. } => Some(directory),
            Self::Silent | Self::Forcing => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    hosts: [Host; HOSTS],
    nonces: u8,
    lost_disks: u8,
    forced_starts: u8,
    violation: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Ask(usize, usize),
    AskInVain(usize, usize),
    Decide(usize),
    Dial(usize),
    Commit(usize, usize),
    AddCaller(usize, usize),
    Crash(usize),
    LoseDisk(usize),
    Force(usize),
}

impl State {
    fn is_caller_added(&self) -> bool {
        self.hosts.iter().filter_map(|it| it.data()).any(|data| data.has_caller)
    }
}

impl Host {
    const fn data(self) -> Option<Data> {
        match self {
            Self::Running(data) | Self::Forcing(data, _) => Some(data),
            Self::Empty { .. } => None,
        }
    }

    fn reports(&mut self) -> &mut [Report] {
        match self {
            Self::Empty { reports, .. } | Self::Forcing(_, reports) => reports,
            Self::Running(_) => &mut [],
        }
    }

    fn respond_to(self, asker: usize) -> Report {
        let directory = Directory::Current;
        match self {
            Self::Empty { is_dialled, .. } => Report::Empty { directory, is_dialled },
            Self::Forcing(..) => Report::Forcing,
            Self::Running(Data { peers, has_caller, is_alone, .. }) => {
                let place = match peers[asker].directory {
                    _ if is_alone || asker == CALLER && !has_caller => Place::Absent,
                    Some(Directory::Lost) => Place::Taken,
                    Some(Directory::Current) | None => Place::Voter,
                };
                Report::Running { directory, place, has_caller, is_alone }
            }
        }
    }
}

fn voters(has_caller: bool) -> impl Iterator<Item = MemberId> {
    (0..CALLER + usize::from(has_caller)).map(member_id)
}

impl Bootstrap {
    fn hosts(&self) -> std::ops::Range<usize> {
        0..CALLER + usize::from(self.has_caller)
    }

    fn peers(&self, at: usize) -> impl Iterator<Item = usize> + use<> {
        self.hosts().filter(move |peer| *peer != at)
    }

    fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }

    fn peer_state(&self, at: usize, peer: usize, report: Report) -> PeerState {
        let empty = |is_dialled| PeerState::Empty { is_listening: false, is_dialled };
        match report {
            Report::Silent if self.has(Fault::TakesSilenceForEmpty) => empty(false),
            Report::Silent | Report::Forcing => PeerState::Unusable,
            Report::Empty { .. } if peer == CALLER && self.has(Fault::IgnoresJoiningVoter) => {
                PeerState::Unusable
            }
            Report::Empty { .. } if peer == CALLER || at == CALLER => PeerState::Joining,
            Report::Empty { is_dialled, .. } => empty(is_dialled),
            Report::Running { place, has_caller, .. } => {
                let is_awaited =
                    |id: &MemberId| *id != member_id(at) && !self.has(Fault::TrustsOneList);
                let other_voters = voters(has_caller).filter(is_awaited).collect();
                PeerState::Running(Listing {
                    place,
                    confirmation: Confirmation::None,
                    other_voters,
                    learners: Vec::new(),
                })
            }
        }
    }

    fn decision(&self, state: &State, at: usize) -> Option<Decision> {
        Some(decide(&match state.hosts[at] {
            Host::Running(_) => return None,
            Host::Empty { reports, is_dialled } => {
                let peer = |it| Peer {
                    id: Some(member_id(it)),
                    state: self.peer_state(at, it, reports[it]),
                };
                let peers = self.peers(at).map(peer).collect();
                let is_dialled = is_dialled && !self.has(Fault::IgnoresCaller);
                match at {
                    CALLER => Facts::Join { peers, was_listed: false, may_be_slow: false },
                    _ => Facts::Found(Founding {
                        others: voters(false).filter(|id| *id != member_id(at)).collect(),
                        peers,
                        callers: Vec::from_iter(is_dialled.then_some(Caller::HasData)),
                        has_listened: true,
                    }),
                }
            }
            Host::Forcing(_, reports) => {
                let survivor = |peer: usize| {
                    let Report::Running { has_caller, is_alone, .. } = reports[peer] else {
                        return None;
                    };
                    let voters = voters(has_caller)
                        .filter(|id| !is_alone || *id == member_id(peer))
                        .collect();
                    let voter = (!self.has(Fault::IgnoresQuorum)).then_some(member_id(peer));
                    Some(Survivor { voter, voters, is_confirmed: false })
                };
                Facts::Force {
                    own_url: OwnUrl::ThisProcess,
                    may_restart: true,
                    survivors: self.peers(at).filter_map(survivor).collect(),
                    is_peer_forced: reports.contains(&Report::Forcing)
                        && !self.has(Fault::IgnoresForcedPeer),
                    has_listened: self.peers(at).all(|peer| reports[peer] != Report::Silent),
                }
            }
        }))
    }

    fn carry_out(&self, state: &mut State, at: usize, decision: Decision) {
        let others = Vec::from_iter(
            self.peers(at).filter(|it| *it != CALLER).filter_map(|it| state.hosts[it].data()),
        );
        state.hosts[at] = match (decision, state.hosts[at]) {
            (Decision::Wait(_), host) => host,
            (
                Decision::Form | Decision::StartLate | Decision::Join(_),
                Host::Empty { reports, is_dialled },
            ) => {
                if decision == Decision::Form && is_dialled {
                    state.violation = Some(CALLER_IS_HEEDED);
                }
                let was_counted = others.iter().any(|data| data.peers[at].has_counted);
                if was_counted && decision != Decision::Form {
                    state.violation = Some(NO_AMNESIA);
                }
                // A member that joins records its peers only when they connect.
                let known = |mut report: Report| Known {
                    directory: report.directory().copied().filter(|_| at != CALLER),
                    has_counted: false,
                };
                Host::Running(Data {
                    peers: reports.map(known),
                    has_caller: at == CALLER,
                    ..Data::default()
                })
            }
            (Decision::Force, Host::Forcing(data, reports)) => {
                let is_running = |it: &&Report| matches!(it, Report::Running { .. });
                let has_seen_quorum =
                    reports.iter().filter(is_running).count() * 2 > self.hosts().len();
                if has_seen_quorum || others.iter().any(|data| data.is_alone) {
                    state.violation = Some(ONE_FORCED_CLUSTER);
                }
                Host::Running(Data { is_alone: true, ..data })
            }
            (Decision::Restart | Decision::Refuse(_), host) => {
                host.data().map_or(EMPTY, Host::Running)
            }
            (decision, host) => panic!("{decision:?} for {host:?}"),
        };
    }

    /// Whether the wait of a process ends if the operator follows each remedy that it prints.
    fn can_end_wait(&self, state: &State, at: usize) -> bool {
        let mut state = state.clone();
        let mut tried = Vec::new();
        let mut is_caller_stopped = false;
        while let Some(Decision::Wait(cause)) = self.decision(&state, at) {
            if tried.contains(&cause) {
                return false;
            }
            tried.push(cause);
            match cause {
                // "Stop the other member and start this one again", at each founder that it has dialled.
                WaitCause::CallerMayHaveData => {
                    is_caller_stopped = true;
                    state
                        .hosts
                        .iter_mut()
                        .filter(|it| it.data().is_none())
                        .for_each(|it| *it = EMPTY);
                    tried.retain(|it| *it == cause);
                }
                // "Start those members". A forced start among them ends, and those that lag catch up.
                WaitCause::FoundersMissing | WaitCause::VotersMissing => {
                    is_caller_stopped &= cause == WaitCause::FoundersMissing;
                    state.hosts = state.hosts.map(|host| host.data().map_or(host, Host::Running));
                    let is_added = state.is_caller_added();
                    for host in &mut state.hosts {
                        if let Host::Running(data) = host {
                            data.has_caller = is_added;
                        }
                    }
                }
                _ => {}
            }
            for peer in self.peers(at).filter(|peer| *peer != CALLER || !is_caller_stopped) {
                let report = state.hosts[peer].respond_to(at);
                state.hosts[at].reports()[peer] = report;
            }
        }
        true
    }
}

/// Lets two members commit together, unless they refuse each other.
fn commit(state: &mut State, pair: [usize; 2], adds_caller: bool) -> Option<()> {
    let [Host::Running(one), Host::Running(other)] = pair.map(|at| state.hosts[at]) else {
        return None;
    };
    let refuses = |data: Data, peer: usize| {
        data.is_alone || data.peers[peer].directory == Some(Directory::Lost)
    };
    let is_foreign = one.nonce.zip(other.nonce).is_some_and(|(one, other)| one != other);
    if refuses(one, pair[1]) || refuses(other, pair[0]) || is_foreign {
        return None;
    }
    let nonce = match one.nonce.or(other.nonce) {
        Some(nonce) => nonce,
        // Only a majority of the founders can begin a cluster.
        None if pair.contains(&CALLER) => return None,
        None => {
            if state.hosts[..CALLER]
                .iter()
                .any(|it| it.data().is_some_and(|data| data.nonce.is_some()))
            {
                state.violation = Some(ONE_CLUSTER);
            }
            state.nonces += 1;
            state.nonces
        }
    };
    let has_caller = adds_caller || one.has_caller || other.has_caller;
    for (at, peer, mut data) in [(pair[0], pair[1], one), (pair[1], pair[0], other)] {
        data.peers[peer] = Known { directory: Some(Directory::Current), has_counted: true };
        state.hosts[at] = Host::Running(Data { nonce: Some(nonce), has_caller, ..data });
    }
    Some(())
}

fn lose_disk(state: &mut State, at: usize) {
    state.lost_disks += 1;
    state.hosts[at] = EMPTY;
    for host in &mut state.hosts {
        if let Some(directory) = host.reports().get_mut(at).and_then(Report::directory) {
            *directory = Directory::Lost;
        }
        if let Host::Running(data) | Host::Forcing(data, _) = host {
            data.peers[at].directory = data.peers[at].directory.map(|_| Directory::Lost);
        }
    }
}

impl Model for Bootstrap {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state = State {
            hosts: [EMPTY; HOSTS],
            nonces: 0,
            lost_disks: 0,
            forced_starts: 0,
            violation: None,
        };
        if self.has_formed {
            state.hosts[..self.hosts().end].fill(Host::Running(Data::default()));
            for at in self.hosts() {
                self.peers(at).for_each(|peer| _ = commit(&mut state, [at, peer], self.has_caller));
            }
        }
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let is_added = state.is_caller_added();
        for at in self.hosts().filter(|at| state.violation.is_none() && (*at != CALLER || is_added))
        {
            match state.hosts[at] {
                Host::Empty { .. } => {
                    for peer in self.peers(at).filter(|peer| *peer != CALLER || is_added) {
                        actions.extend([Action::Ask(at, peer), Action::AskInVain(at, peer)]);
                    }
                    actions.extend([Action::Decide(at), Action::Crash(at), Action::Dial(at)]);
                }
                // A forced start forgets no response.
                Host::Forcing(_, reports) => {
                    let unheard = self.peers(at).filter(|peer| reports[*peer] == Report::Silent);
                    actions.extend(unheard.map(|peer| Action::Ask(at, peer)));
                    actions.extend([Action::Decide(at), Action::Crash(at)]);
                }
                Host::Running(data) => {
                    for peer in self.peers(at).filter(|peer| *peer > at) {
                        actions.push(Action::Commit(at, peer));
                        actions.extend(
                            (self.has_caller && !is_added).then_some(Action::AddCaller(at, peer)),
                        );
                    }
                    let may_force = state.forced_starts < self.forced_starts && !data.is_alone;
                    actions.extend(may_force.then_some(Action::Force(at)));
                }
            }
            actions.extend((state.lost_disks < self.lost_disks).then_some(Action::LoseDisk(at)));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Ask(at, peer) => {
                next.hosts[at].reports()[peer] = state.hosts[peer].respond_to(at);
            }
            Action::AskInVain(at, peer) => next.hosts[at].reports()[peer] = Report::Silent,
            Action::Decide(at) => self.carry_out(&mut next, at, self.decision(state, at)?),
            Action::Dial(at) => match (&mut next.hosts[at], state.hosts[CALLER]) {
                (Host::Empty { is_dialled, .. }, Host::Running(_)) => *is_dialled = true,
                _ => return None,
            },
            Action::Commit(one, other) => commit(&mut next, [one, other], false)?,
            Action::AddCaller(one, other) => commit(&mut next, [one, other], true)?,
            Action::Crash(at) => {
                next.hosts[at] = state.hosts[at].data().map_or(EMPTY, Host::Running);
            }
            Action::LoseDisk(at) => lose_disk(&mut next, at),
            Action::Force(at) => {
                next.forced_starts += 1;
                next.hosts[at] = Host::Forcing(state.hosts[at].data()?, [Report::Silent; HOSTS]);
            }
        }
        // A refusal writes nothing, so no other step can tell when it has come.
        if let Action::Ask(at, _) = action
            && at != CALLER
            && let Some(refusal @ Decision::Refuse(_)) = self.decision(&next, at)
        {
            self.carry_out(&mut next, at, refusal);
        }
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_CLUSTER, |_, it: &State| it.violation != Some(ONE_CLUSTER)),
            Property::always(CALLER_IS_HEEDED, |_, it: &State| {
                it.violation != Some(CALLER_IS_HEEDED)
            }),
            Property::always(NO_AMNESIA, |_, it: &State| it.violation != Some(NO_AMNESIA)),
            Property::always(ONE_FORCED_CLUSTER, |_, it: &State| {
                it.violation != Some(ONE_FORCED_CLUSTER)
            }),
            Property::always(WAITS_END, |model: &Self, state| {
                model.hosts().all(|at| model.can_end_wait(state, at))
            }),
            Property::sometimes("all hosts commit", |model: &Self, state: &State| {
                model
                    .hosts()
                    .all(|at| state.hosts[at].data().is_some_and(|data| data.nonce.is_some()))
            }),
            Property::sometimes("a member is forced", |model: &Self, state: &State| {
                model.forced_starts == 0
                    || state.hosts.iter().filter_map(|it| it.data()).any(|it| it.is_alone)
            }),
        ]
    }
}

const NEW: Bootstrap = Bootstrap {
    has_formed: false,
    has_caller: false,
    lost_disks: 0,
    forced_starts: 0,
    fault: None,
};
const FOUNDERS: Bootstrap = Bootstrap { lost_disks: 3, ..NEW };
const GROWING: Bootstrap = Bootstrap { has_caller: true, lost_disks: 1, ..NEW };
const GROWN: Bootstrap = Bootstrap { has_formed: true, has_caller: true, lost_disks: 3, ..NEW };
const FORCED: Bootstrap = Bootstrap { lost_disks: 1, forced_starts: 2, ..NEW };

#[test]
fn decision_keeps_its_promises_in_each_scope() {
    for scope in [FOUNDERS, GROWING, GROWN, FORCED] {
        let checker = scope.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
        println!("{scope:?}: {} states", checker.unique_state_count());
        checker.assert_properties();
    }
}

#[test]
fn each_property_of_the_decision_can_fail() {
    for (scope, fault, property) in [
        (FOUNDERS, Fault::TakesSilenceForEmpty, ONE_CLUSTER),
        (GROWN, Fault::IgnoresCaller, CALLER_IS_HEEDED),
        (FOUNDERS, Fault::TrustsOneList, NO_AMNESIA),
        (FORCED, Fault::IgnoresForcedPeer, ONE_FORCED_CLUSTER),
        (FORCED, Fault::IgnoresQuorum, ONE_FORCED_CLUSTER),
        (GROWING, Fault::IgnoresJoiningVoter, WAITS_END),
    ] {
        let checker = Bootstrap { fault: Some(fault), ..scope }.checker();
        let checker =
            checker.finish_when(HasDiscoveries::AnyOf([property].into())).spawn_bfs().join();
        assert!(checker.discovery(property).is_some(), "{fault:?} is not found");
    }
}
