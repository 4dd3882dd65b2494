//! Three founders and a caller that is added later.
//!
//! Calls fail, processes crash, disks are lost or come back, and operators force members. A process
//! that is down only takes no steps, so a crash and the next start are one step, and so is a refusal.
//!
//! The model assumes:
//! - Raft works. Two members commit together if neither knows another directory or nonce of the other.
//! - A founder's listening time may end at any moment, so no property relies on it.
//! - A forced start reaches each peer once before its time ends. Otherwise the operator has chosen a split.
//! - A commit with a learner stands for its logged start and its promotion.
//!
//! In the quick tests, an empty process asks and decides in one step. In the slow one, its reports go stale.

mod scopes;

use quorate_core::base::decision::{Decision, WaitCause};
use quorate_core::base::id::MemberId;
use quorate_core::node::boot::decision::evidence::{
    Listed, caller, trusted_directory, unproven_survivor,
};
use quorate_core::node::boot::decision::facts::{
    Confirmation, Facts, Founding, Listing, OwnUrl, Peer, PeerState, Place, Survivor,
};
use stateright::{Model, Property};

use super::coverage::Coverage;
use crate::model::scope::member_id;
pub(super) use scopes::reached;

const HOSTS: usize = 4;
const CALLER: usize = 3;

const ONE_CLUSTER: &str = "no second cluster commits while a founder has the data of the first";
const CALLER_IS_HEEDED: &str = "no founder forms after a caller has shown it data";
const NO_AMNESIA: &str = "no empty directory takes the ID of a member that a founder has counted";
const ONE_FORCED_CLUSTER: &str = "a forced start creates no cluster beside one that it can reach";
const VOLUME_IS_ACCEPTED: &str = "a late founder accepts a peer whose volume is back";
const FORCE_HOLDS: &str = "no empty cluster keeps a survivor from being forced";
const WAITS_END: &str = "the remedy of each wait ends it";

/// A distortion of the facts, which shows that a property can fail. It changes no code of the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    TakesSilenceForEmpty,
    IgnoresCaller,
    TrustsOneList,
    IgnoresForcedPeer,
    IgnoresQuorum,
    IgnoresJoiningVoter,
    TrustsClaimedDirectory,
    TrustsLaggingList,
    TrustsClusterId,
}

#[derive(Clone, Debug, Default)]
struct Bootstrap {
    /// How many hosts are members at the beginning.
    members: usize,
    /// How many of those have then lost their disks.
    wiped: usize,
    has_caller: bool,
    is_caller_learner: bool,
    /// Whether a quorum may confirm a response to the caller.
    confirms: bool,
    /// Whether a member may start without its volume, and get it back.
    detaches: bool,
    has_stale_reports: bool,
    coverage: Coverage,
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
    /// Whether it has started late. Only recorded where volumes come back.
    is_late: bool,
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
    Detached,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Report {
    Silent,
    Empty { directory: Directory, is_dialled: bool },
    Running(Response),
    Forcing,
}

/// The report of a running member. It omits what its receiver does not read, which saves states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Response {
    directory: Directory,
    /// The directories of the third parties, for a founder.
    known: [Option<Directory>; HOSTS],
    /// For a forced start.
    nonce: Option<u8>,
    place: Place,
    is_confirmed: bool,
    has_caller: bool,
    is_alone: bool,
}

impl Report {
    const fn directory(&mut self) -> Option<&mut Directory> {
        match self {
            Self::Empty { directory, .. } | Self::Running(Response { directory, .. }) => {
                Some(directory)
            }
            Self::Silent | Self::Forcing => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    hosts: [Host; HOSTS],
    /// The volume that a host runs without.
    detached: Option<(usize, Data)>,
    nonces: u8,
    lost_disks: u8,
    forced_starts: u8,
    violation: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    /// Asks the hosts in a bit set, and decides at once.
    Poll(usize, u8, Confirmation),
    Ask(usize, usize, Confirmation),
    AskInVain(usize, usize),
    Decide(usize),
    Dial(usize),
    Commit(usize, usize),
    AddCaller(usize, usize),
    Crash(usize),
    LoseDisk(usize),
    Detach(usize),
    Reattach,
    Force(usize),
}

impl State {
    fn is_caller_added(&self) -> bool {
        self.hosts.iter().filter_map(|it| it.data()).any(|data| data.has_caller)
    }
}

impl Data {
    fn refuses(&self, peer: usize) -> bool {
        self.peers[peer].directory.is_some_and(|it| it != Directory::Current)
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

    fn voters(&self, has_caller: bool) -> impl Iterator<Item = MemberId> + use<> {
        (0..CALLER + usize::from(has_caller && !self.is_caller_learner)).map(member_id)
    }

    /// The kinds of responses that a host can get. Only a joining member asks for a confirmation.
    fn confirmations(&self, at: usize) -> &[Confirmation] {
        match self.confirms && at == CALLER {
            true => &[Confirmation::Quorum, Confirmation::None],
            false => &[Confirmation::None],
        }
    }

    fn ask(&self, state: &mut State, at: usize, peer: usize, wanted: Confirmation) {
        state.hosts[at].reports()[peer] = match state.hosts[peer] {
            Host::Empty { is_dialled, .. } => {
                Report::Empty { directory: Directory::Current, is_dialled }
            }
            Host::Forcing(..) => Report::Forcing,
            Host::Running(data) => Report::Running(self.respond(state, data, at, wanted)),
        };
    }

    fn respond(&self, state: &State, data: Data, asker: usize, wanted: Confirmation) -> Response {
        let founders = state.hosts[..CALLER].iter().filter_map(|it| it.data());
        let quorum = founders.filter(|it| it.nonce.is_some() && it.nonce == data.nonce);
        let is_confirmed = wanted == Confirmation::Quorum && quorum.clone().count() * 2 > CALLER;
        let has_caller = data.has_caller || is_confirmed && quorum.clone().any(|it| it.has_caller);
        let is_learner = asker == CALLER && self.is_caller_learner;
        // A voter counts before the log has its start, so the model never relies on that entry.
        let has_started =
            is_learner && is_confirmed && quorum.clone().any(|it| it.peers[asker].has_counted);
        let listed = Listed { has_started, is_learner, directory: data.peers[asker].directory };
        let is_absent = data.is_alone || asker == CALLER && !has_caller;
        let is_forced = state.hosts[asker].data().is_some();
        let is_read = |peer| peer != asker && asker != CALLER && !is_forced;
        Response {
            directory: Directory::Current,
            known: std::array::from_fn(
                |it| if is_read(it) { data.peers[it].directory } else { None },
            ),
            nonce: if is_forced { data.nonce } else { None },
            place: if is_absent { Place::Absent } else { listed.place(Some(Directory::Current)) },
            is_confirmed,
            has_caller,
            is_alone: data.is_alone,
        }
    }

    /// The directory that a founder records for a peer when it starts.
    fn record(&self, mut reports: [Report; HOSTS], peer: usize) -> Option<Directory> {
        let known = reports.iter().filter_map(|report| match report {
            Report::Running(it) if !self.has(Fault::TrustsClaimedDirectory) => it.known[peer],
            _ => None,
        });
        let known = Vec::from_iter(known);
        Some(trusted_directory(*reports[peer].directory()?, &known))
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
            Report::Running(Response { place, has_caller, is_confirmed, .. }) => {
                let is_awaited =
                    |id: &MemberId| *id != member_id(at) && !self.has(Fault::TrustsOneList);
                let other_voters = self.voters(has_caller).filter(is_awaited).collect();
                PeerState::Running(Listing {
                    place,
                    confirmation: match is_confirmed || self.has(Fault::TrustsLaggingList) {
                        true => Confirmation::Quorum,
                        false => Confirmation::None,
                    },
                    other_voters,
                    learners: Vec::new(),
                })
            }
        }
    }

    fn decision(&self, state: &State, at: usize) -> Option<Decision> {
        Some(self.coverage.decide(&match state.hosts[at] {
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
                        others: self.voters(false).filter(|id| *id != member_id(at)).collect(),
                        peers,
                        callers: Vec::from_iter(caller(is_dialled, false, false)),
                        has_listened: true,
                    }),
                }
            }
            Host::Forcing(data, reports) => {
                let has_listened = self.peers(at).all(|peer| reports[peer] != Report::Silent);
                let survivor = |peer: usize| {
                    let Report::Running(it) = reports[peer] else { return None };
                    let is_listed = |id: &MemberId| !it.is_alone || *id == member_id(peer);
                    let voters = self.voters(it.has_caller).filter(is_listed).collect();
                    let voter = (!self.has(Fault::IgnoresQuorum)).then_some(member_id(peer));
                    let claimed = Survivor { voter, voters, is_confirmed: false };
                    match (data.nonce, it.nonce) {
                        (Some(own), Some(other)) if own != other => None,
                        (Some(_), None) if !self.has(Fault::TrustsClusterId) => Some(
                            unproven_survivor(claimed, it.place != Place::Absent, has_listened),
                        ),
                        _ => Some(claimed),
                    }
                };
                Facts::Force {
                    own_url: OwnUrl::ThisProcess,
                    may_restart: true,
                    survivors: self.peers(at).filter_map(survivor).collect(),
                    is_peer_forced: reports.contains(&Report::Forcing)
                        && !self.has(Fault::IgnoresForcedPeer),
                    has_listened,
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
                let known = |peer| Known {
                    directory: if at == CALLER { None } else { self.record(reports, peer) },
                    has_counted: false,
                };
                Host::Running(Data {
                    peers: std::array::from_fn(known),
                    is_late: self.detaches && decision == Decision::StartLate,
                    has_caller: at == CALLER,
                    ..Data::default()
                })
            }
            (Decision::Force, Host::Forcing(data, reports)) => {
                let is_running =
                    |it: &&Report| matches!(it, Report::Running(it) if it.place != Place::Absent);
                let has_seen_quorum =
                    reports.iter().filter(is_running).count() * 2 > self.hosts().len();
                // A peer that was forced before it had the nonce has none of this cluster's data.
                let is_rival =
                    |it: &Data| it.is_alone && (data.nonce.is_none() || it.nonce == data.nonce);
                if has_seen_quorum || others.iter().any(is_rival) {
                    state.violation = Some(ONE_FORCED_CLUSTER);
                }
                Host::Running(Data { is_alone: true, ..data })
            }
            (Decision::Restart | Decision::Refuse(_), host) => {
                if decision == Decision::Restart && at == CALLER && self.wiped == CALLER {
                    state.violation = Some(FORCE_HOLDS);
                }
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
        if !self.has_stale_reports && state.hosts[at].data().is_none() {
            self.peers(at).for_each(|peer| self.ask(&mut state, at, peer, Confirmation::None));
        }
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
                self.ask(&mut state, at, peer, self.confirmations(at)[0]);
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
    let refuses = |data: Data, peer: usize| data.is_alone || data.refuses(peer);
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

/// Starts a host on an empty directory. Its previous one becomes `old`.
fn start_empty(state: &mut State, at: usize, old: Directory) {
    state.hosts[at] = EMPTY;
    rename_directory(state, at, Directory::Current, old);
}

/// Directories have names relative to their host's current one, which keeps the states finite.
fn rename_directory(state: &mut State, at: usize, from: Directory, to: Directory) {
    let rename = |directory: Option<&mut Directory>| {
        if let Some(directory) = directory.filter(|it| **it == from) {
            *directory = to;
        }
    };
    for host in &mut state.hosts {
        rename(host.reports().get_mut(at).and_then(Report::directory));
        for report in host.reports() {
            if let Report::Running(response) = report {
                rename(response.known[at].as_mut());
            }
        }
        if let Host::Running(data) | Host::Forcing(data, _) = host {
            rename(data.peers[at].directory.as_mut());
        }
    }
}

impl Model for Bootstrap {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state = State {
            hosts: [EMPTY; HOSTS],
            detached: None,
            nonces: 0,
            lost_disks: 0,
            forced_starts: 0,
            violation: None,
        };
        state.hosts[..self.members].fill(Host::Running(Data::default()));
        for at in 0..self.members {
            self.peers(at)
                .for_each(|peer| _ = commit(&mut state, [at, peer], self.members > CALLER));
        }
        (0..self.wiped).for_each(|at| start_empty(&mut state, at, Directory::Lost));
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let is_added = state.is_caller_added();
        for at in self.hosts().filter(|at| state.violation.is_none() && (*at != CALLER || is_added))
        {
            match state.hosts[at] {
                Host::Empty { .. } if !self.has_stale_reports => {
                    let sets = 0..1u8 << (CALLER + usize::from(is_added));
                    for set in sets.filter(|set| set >> at & 1 == 0) {
                        actions.extend(
                            self.confirmations(at).iter().map(|it| Action::Poll(at, set, *it)),
                        );
                    }
                    actions.extend([Action::Crash(at), Action::Dial(at)]);
                }
                Host::Empty { .. } => {
                    for peer in self.peers(at).filter(|peer| *peer != CALLER || is_added) {
                        actions.extend(
                            self.confirmations(at).iter().map(|it| Action::Ask(at, peer, *it)),
                        );
                        actions.push(Action::AskInVain(at, peer));
                    }
                    actions.extend([Action::Decide(at), Action::Crash(at), Action::Dial(at)]);
                }
                // A forced start forgets no response.
                Host::Forcing(_, reports) => {
                    let unheard = self.peers(at).filter(|peer| reports[*peer] == Report::Silent);
                    actions.extend(unheard.map(|peer| Action::Ask(at, peer, Confirmation::None)));
                    actions.extend([Action::Decide(at), Action::Crash(at)]);
                }
                Host::Running(data) => {
                    for peer in self.peers(at).filter(|peer| *peer > at) {
                        actions.push(Action::Commit(at, peer));
                        actions.extend(
                            (self.has_caller && !is_added).then_some(Action::AddCaller(at, peer)),
                        );
                    }
                    let may_force = state.forced_starts < self.forced_starts
                        && !data.is_alone
                        && at >= self.wiped;
                    actions.extend(may_force.then_some(Action::Force(at)));
                    let may_detach =
                        self.detaches && state.detached.is_none() && data.nonce.is_some();
                    actions.extend(may_detach.then_some(Action::Detach(at)));
                }
            }
            actions.extend((state.lost_disks < self.lost_disks).then_some(Action::LoseDisk(at)));
        }
        actions.push(Action::Reattach);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Poll(at, set, wanted) => {
                for peer in self.peers(at).filter(|peer| set >> peer & 1 == 1) {
                    self.ask(&mut next, at, peer, wanted);
                }
                let decision = self.decision(&next, at)?;
                self.carry_out(&mut next, at, decision);
                next.hosts[at].reports().fill(Report::Silent);
            }
            Action::Ask(at, peer, wanted) => self.ask(&mut next, at, peer, wanted),
            Action::AskInVain(at, peer) => next.hosts[at].reports()[peer] = Report::Silent,
            Action::Decide(at) => self.carry_out(&mut next, at, self.decision(state, at)?),
            Action::Dial(at) => match (&mut next.hosts[at], state.hosts[CALLER]) {
                (Host::Empty { is_dialled, .. }, Host::Running(_) | Host::Forcing(..)) => {
                    *is_dialled = true;
                }
                _ => return None,
            },
            Action::Commit(one, other) => commit(&mut next, [one, other], false)?,
            Action::AddCaller(one, other) => commit(&mut next, [one, other], true)?,
            Action::Crash(at) => {
                next.hosts[at] = state.hosts[at].data().map_or(EMPTY, Host::Running);
            }
            Action::LoseDisk(at) => {
                next.lost_disks += 1;
                start_empty(&mut next, at, Directory::Lost);
            }
            Action::Detach(at) => {
                next.detached = Some((at, state.hosts[at].data()?));
                start_empty(&mut next, at, Directory::Detached);
            }
            Action::Reattach => {
                let (at, data) = next.detached.take()?;
                rename_directory(&mut next, at, Directory::Current, Directory::Lost);
                rename_directory(&mut next, at, Directory::Detached, Directory::Current);
                next.hosts[at] = Host::Running(data);
            }
            Action::Force(at) => {
                next.forced_starts += 1;
                next.hosts[at] = Host::Forcing(state.hosts[at].data()?, [Report::Silent; HOSTS]);
            }
        }
        // A refusal writes nothing, so no other step can tell when it has come.
        if let Action::Ask(at, ..) = action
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
            Property::always(FORCE_HOLDS, |_, it: &State| it.violation != Some(FORCE_HOLDS)),
            Property::always(VOLUME_IS_ACCEPTED, |model: &Self, state: &State| {
                let mut late =
                    state.hosts.iter().filter_map(|it| it.data()).filter(|it| it.is_late);
                state.detached.is_some()
                    || late.all(|it| !model.hosts().any(|peer| it.refuses(peer)))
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
