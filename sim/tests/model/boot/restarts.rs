//! Two founders that crash while they wait, and restart with any of the flags that scripts pass.
//!
//! A member of an earlier cluster may dial them. A decision sees the peer as it is, or gets no response.
//! The model assumes that a script changes its flags only once the directory has a file of the start.

use quorate_core::base::decision::Decision;
use quorate_core::node::boot::decision::decide;
use quorate_core::node::boot::decision::facts::{
    Caller, Confirmation, Facts, Founding, Listing, Peer, PeerState, Place,
};
use quorate_core::node::boot::decision::flags::{
    EarlierStart, FlagChoice, GivenSource, choose_flags, shows_cluster,
};
use stateright::{Model, Property};

use super::check;
use crate::model::scope::member_id;

#[derive(Debug)]
struct Restarts;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum List {
    Right,
    Mistyped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Flags {
    /// Without one, the member lists only itself.
    list: Option<List>,
    is_existing: bool,
}

const RIGHT: Flags = Flags { list: Some(List::Right), is_existing: false };
const MISTYPED: Flags = Flags { list: Some(List::Mistyped), ..RIGHT };

/// What scripts pass once the directory exists.
const LATER: [Flags; 3] = [
    Flags { list: None, is_existing: false },
    Flags { list: None, is_existing: true },
    Flags { is_existing: true, ..RIGHT },
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Directory {
    Absent,
    /// The record is unfinished or damaged, or an earlier release wrote none.
    Unreadable,
    /// The directory is a copy of another founder's, which waited with the right flags.
    Copied,
    Saved {
        flags: Flags,
        has_seen_cluster: bool,
    },
    Log(Option<List>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Host {
    directory: Directory,
    /// The flags that count for the process, while one waits.
    waits_with: Option<Flags>,
    /// Whether a caller has made it wait, since its list was last replaced or lost.
    was_blocked: bool,
    /// Whether the operator has given the state `existing` after that wait, or to a copied directory.
    must_join: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Restart(Flags),
    Crash,
    LoseRecord,
    BootFromImage,
    Decide,
    DecideAfterDial,
}

impl Host {
    const fn stopped(directory: Directory) -> Self {
        Self { directory, waits_with: None, was_blocked: false, must_join: false }
    }

    fn restart(self, given: Flags) -> Self {
        let has_other_url = self.directory == Directory::Copied;
        let record = |flags: Flags, has_seen_cluster| {
            let only_joins = flags.is_existing;
            (EarlierStart::Saved { only_joins, has_seen_cluster, has_other_url }, flags)
        };
        let (earlier, saved) = match self.directory {
            Directory::Log(_) => return self,
            Directory::Absent => (EarlierStart::None, LATER[0]),
            Directory::Unreadable => (EarlierStart::Unknown, LATER[0]),
            Directory::Copied => record(RIGHT, false),
            Directory::Saved { flags, has_seen_cluster } => record(flags, has_seen_cluster),
        };
        let source = match given.list {
            None => GivenSource::None,
            list if list == saved.list => GivenSource::Same,
            Some(_) => GivenSource::Other,
        };
        let flags = match choose_flags(earlier, source, given.is_existing) {
            FlagChoice::Given => given,
            FlagChoice::Resume => {
                Flags { is_existing: given.is_existing || saved.is_existing, ..saved }
            }
            FlagChoice::ResumeAsFounder => Flags { is_existing: false, ..saved },
            FlagChoice::Refuse => return Self { waits_with: None, must_join: false, ..self },
        };
        let is_same = source != GivenSource::Other;
        let has_seen_cluster =
            is_same && matches!(earlier, EarlierStart::Saved { has_seen_cluster: true, .. });
        let was_blocked = is_same && self.was_blocked;
        Self {
            directory: Directory::Saved { flags, has_seen_cluster },
            waits_with: Some(flags),
            was_blocked,
            must_join: (was_blocked || has_other_url) && given.is_existing,
        }
    }

    fn respond_to(self, list: Option<List>) -> PeerState {
        match (self.directory, self.waits_with) {
            (Directory::Log(own), _) => PeerState::Running(Listing {
                place: if own == list { Place::Voter } else { Place::OtherCluster },
                confirmation: Confirmation::None,
                other_voters: vec![member_id(1)],
                learners: Vec::new(),
            }),
            (_, Some(own)) if own.list == list && !own.is_existing => {
                PeerState::Empty { is_listening: false, is_dialled: false }
            }
            _ => PeerState::Unusable,
        }
    }

    fn decide(mut self, peer: Self, is_dialled: bool) -> Self {
        let Some(flags) = self.waits_with else { return self };
        let others = Vec::from_iter(flags.list.map(|_| member_id(1)));
        let ask = |id| Peer { id: Some(id), state: peer.respond_to(flags.list) };
        let peers = others.iter().copied().map(ask).collect();
        let callers = Vec::from_iter(is_dialled.then_some(Caller::HasData));
        let facts = match flags.is_existing {
            true => Facts::Join { peers, was_listed: false, may_be_slow: false },
            false => Facts::Found(Founding { others, peers, callers, has_listened: true }),
        };
        let decision = decide(&facts);
        if shows_cluster(&facts, decision) {
            self.directory = Directory::Saved { flags, has_seen_cluster: true };
        }
        let member = Self::stopped(Directory::Log(flags.list));
        match decision {
            Decision::Wait(_) => Self { was_blocked: self.was_blocked || is_dialled, ..self },
            Decision::Form => Self { must_join: self.must_join, ..member },
            Decision::StartLate | Decision::Join(_) => member,
            Decision::Refuse(_) => Self { waits_with: None, must_join: false, ..self },
            _ => panic!("{decision:?} for {self:?}"),
        }
    }
}

/// Whether the founders form their cluster, once both have restarted with these flags.
fn forms_with(hosts: [Host; 2], flags: Flags) -> bool {
    let [one, other] = hosts.map(|host| host.restart(flags));
    let one = one.decide(other, false);
    [one, other.decide(one, false)].iter().all(|it| it.directory == Directory::Log(RIGHT.list))
}

impl Model for Restarts {
    type State = [Host; 2];
    type Action = (usize, Action);

    fn init_states(&self) -> Vec<Self::State> {
        vec![[Host::stopped(Directory::Absent); 2]]
    }

    fn actions(&self, hosts: &Self::State, actions: &mut Vec<Self::Action>) {
        use Action::{BootFromImage, Crash, Decide, DecideAfterDial, LoseRecord, Restart};
        for (at, host) in hosts.iter().enumerate() {
            match host.directory {
                Directory::Log(_) => continue,
                Directory::Absent => actions.push((at, BootFromImage)),
                _ => actions.extend(LATER.map(|flags| (at, Restart(flags)))),
            }
            actions.extend(
                [Restart(RIGHT), Crash, LoseRecord, Decide, DecideAfterDial].map(|it| (at, it)),
            );
            actions.extend((at == 0).then_some((at, Restart(MISTYPED))));
        }
    }

    fn next_state(&self, hosts: &Self::State, (at, action): Self::Action) -> Option<Self::State> {
        let (mut next, host, peer) = (*hosts, hosts[at], hosts[1 - at]);
        next[at] = match action {
            Action::Restart(flags) => host.restart(flags),
            Action::Crash => Host { waits_with: None, must_join: false, ..host },
            Action::LoseRecord => Host::stopped(Directory::Unreadable),
            Action::BootFromImage => Host::stopped(Directory::Copied),
            Action::Decide => host.decide(peer, false),
            Action::DecideAfterDial => host.decide(peer, true),
        };
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        const WAITING: Directory = Directory::Saved { flags: RIGHT, has_seen_cluster: false };
        vec![
            Property::<Self>::always("no founder becomes a cluster of one", |_, hosts| {
                hosts.iter().all(|it| it.directory != Directory::Log(None))
            }),
            Property::<Self>::always(
                "waiting founders form with the flags of any script",
                |_, hosts| {
                    hosts.iter().any(|it| it.directory != WAITING)
                        || LATER.iter().all(|flags| forms_with(*hosts, *flags))
                },
            ),
            Property::<Self>::always("the right flags correct any others", |_, hosts| {
                forms_with(*hosts, RIGHT)
            }),
            Property::<Self>::always(
                "after a caller, or on a copy, the state existing never forms",
                |_, hosts| {
                    !hosts
                        .iter()
                        .any(|it| it.must_join && matches!(it.directory, Directory::Log(_)))
                },
            ),
            Property::<Self>::sometimes("both founders wait", |_, hosts| {
                hosts.iter().all(|it| it.directory == WAITING)
            }),
            Property::<Self>::sometimes("a founder must join", |_, hosts| hosts[0].must_join),
        ]
    }
}

#[test]
fn founders_form_one_cluster_whichever_flags_they_restart_with() {
    check(Restarts);
}
