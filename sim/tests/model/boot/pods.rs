//! Two processes with `-auto-join`: the two founders of a cluster, or twins with the flags of its only
//! founder. They crash and lose their volumes any number of times.
//!
//! The *rest* of the cluster stands for the members that were added later. It has the leader, and a pod
//! knows of it only after a dial.
//!
//! The model assumes:
//! - A decision sees fresh responses, of which any may fail. Only what a process remembers goes stale,
//!   and its application, which the leader handles at any later moment.
//! - The leader may take a member with data for gone, and the listening time may end at any moment.
//! - The cluster has its own token. `offers.rs` has the rules for strangers and copies.

use quorate_core::base::decision::{Decision, WaitCause};
use quorate_core::node::boot::decision::evidence::{
    DataSign, Listed, are_founders_empty, caller, has_data_after,
};
use quorate_core::node::boot::decision::facts::{
    Application, Confirmation, Facts, Founding, Listing, Offer, OfferSource, OwnUrl, Peer,
    PeerState, Search,
};
use stateright::{Model, Property};

use super::check;
use super::coverage::{Coverage, Kind, Reached};
use crate::model::scope::member_id;

const ONE_CLUSTER: &str =
    "no pod forms beside a founder with data, or after a caller has shown data";
const NO_AMNESIA: &str = "no empty pod takes the ID of a member that has run";
const NO_EVICTION: &str = "no twin replaces the member to which their URL leads";

#[derive(Debug)]
struct Pods {
    are_twins: bool,
    coverage: Coverage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Pod {
    Empty(Memory),
    /// A member of the first cluster.
    Member,
    /// A founder of a cluster that was formed again.
    Founded {
        has_peer_lost_volume: bool,
    },
}

/// What an empty process keeps between its calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Memory {
    knows_rest: bool,
    rest_has_data: bool,
    /// For the URL of the other pod, which twins share.
    peer_has_data: bool,
    application: Application,
    /// Whether the rest has ever responded with data. Only the properties read this.
    was_shown_data: bool,
}

const EMPTY: Pod = Pod::Empty(Memory {
    knows_rest: false,
    rest_has_data: false,
    peer_has_data: false,
    application: Application::None,
    was_shown_data: false,
});

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct State {
    pods: [Pod; 2],
    /// For each URL, whether the member that the rest lists there has started. Otherwise it is a learner.
    has_started: [bool; 2],
    /// The twin to which their URL leads.
    route: usize,
    violation: Option<&'static str>,
}

/// The outcome of one round of calls.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Round {
    rest: Rest,
    network: Network,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Rest {
    Silent,
    /// It dials, but cannot be asked.
    Dialling,
    Restarting,
    Leaderless,
    Consenting,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Network {
    Healthy,
    OwnUrlSlow,
    OwnUrlDown,
    PeerDown,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Decide(Round),
    /// The leader adds a learner in place of the listed member. Its response may be lost.
    Admit(Application),
    Reject,
    Crash,
    LoseVolume,
    Reroute,
}

impl Pod {
    const fn sign(self) -> DataSign {
        if matches!(self, Self::Empty(_)) { DataSign::NoData } else { DataSign::Data }
    }

    /// Its response to the other founder.
    fn respond(self) -> PeerState {
        let (has_started, knows_current_volume) = match self {
            Self::Empty(memory) => {
                return PeerState::Empty { is_listening: false, is_dialled: memory.rest_has_data };
            }
            Self::Member => (true, false),
            Self::Founded { has_peer_lost_volume } => (false, !has_peer_lost_volume),
        };
        let listed =
            Listed { has_started, is_learner: false, directory: Some(knows_current_volume) };
        PeerState::Running(Listing {
            place: listed.place(Some(true)),
            confirmation: Confirmation::None,
            other_voters: vec![member_id(1)],
            learners: Vec::new(),
        })
    }
}

impl Pods {
    const fn url(&self, at: usize) -> usize {
        if self.are_twins { 0 } else { at }
    }

    const fn own_url(&self, state: &State, at: usize, network: Network) -> OwnUrl {
        match network {
            Network::OwnUrlSlow => OwnUrl::Unheard,
            Network::OwnUrlDown => OwnUrl::Silent,
            _ if self.are_twins && state.route != at => OwnUrl::OtherProcess,
            _ => OwnUrl::ThisProcess,
        }
    }

    /// Makes the calls of a round, and updates the `memory` with their responses.
    fn survey(&self, state: &State, at: usize, memory: &mut Memory, round: Round) -> Facts {
        let (peer, own_url) = (state.pods[1 - at], self.own_url(state, at, round.network));
        let peer_sign = match (self.are_twins, own_url) {
            (false, _) if round.network != Network::PeerDown => peer.sign(),
            (true, OwnUrl::OtherProcess) => peer.sign(),
            (true, OwnUrl::ThisProcess) => DataSign::NoData,
            _ => DataSign::Silence,
        };
        let is_dialling = round.rest == Rest::Dialling;
        memory.knows_rest |= is_dialling;
        let rest_sign = match round.rest {
            Rest::Restarting if memory.knows_rest => DataSign::NoData,
            Rest::Leaderless | Rest::Consenting if memory.knows_rest => DataSign::Data,
            _ => DataSign::Silence,
        };
        memory.peer_has_data = has_data_after(memory.peer_has_data, peer_sign, false);
        memory.rest_has_data = has_data_after(memory.rest_has_data, rest_sign, true);
        memory.was_shown_data |= rest_sign == DataSign::Data;

        let other = (!self.are_twins).then_some(member_id(1));
        let response =
            if peer_sign == DataSign::Silence { PeerState::Unusable } else { peer.respond() };
        let founding = Founding {
            others: Vec::from_iter(other),
            peers: Vec::from_iter(other.map(|id| Peer { id: Some(id), state: response })),
            callers: Vec::from_iter(caller(memory.rest_has_data, is_dialling, true)),
            has_listened: true,
        };
        let has_started = state.has_started[self.url(at)];
        let offer = Offer {
            source: OfferSource::Caller { had_founders: true, is_only_cluster: true, is_dialling },
            is_consent: round.rest == Rest::Consenting,
            entry: Listed::<bool> { has_started, is_learner: !has_started, directory: None }
                .entry(),
            is_added_again: !has_started,
            has_listed_cluster_id: true,
            has_other_founder: !self.are_twins,
            has_most_founders: true,
            has_other_name: false,
            is_readmission: false,
            may_miss_dead_voter: false,
        };
        let search = Search {
            offers: Vec::from_iter((rest_sign == DataSign::Data).then_some(offer)),
            own_url,
            application: memory.application,
            has_own_token: true,
            has_seen_data: memory.peer_has_data || memory.rest_has_data,
            are_founders_empty: are_founders_empty(&founding),
            may_start_late: false,
            has_ended: false,
        };
        Facts::AutoJoin { search, founding: Some(founding) }
    }

    fn decide(&self, state: &mut State, at: usize, mut memory: Memory, round: Round) -> Pod {
        let peer = state.pods[1 - at];
        let is_original_routed = self.are_twins && state.route != at;
        let founded = Pod::Founded { has_peer_lost_volume: false };
        match self.coverage.decide(&self.survey(state, at, &mut memory, round)) {
            Decision::Wait(_) => Pod::Empty(memory),
            Decision::Form => {
                // No list names a twin, so it may go unheard if its URL does not lead to it.
                let must_hear_peer =
                    !self.are_twins || is_original_routed && round.network != Network::OwnUrlDown;
                if memory.was_shown_data || must_hear_peer && peer.sign() == DataSign::Data {
                    state.violation = Some(ONE_CLUSTER);
                }
                founded
            }
            Decision::StartLate => {
                state.violation = (peer != founded).then_some(NO_AMNESIA);
                founded
            }
            Decision::Apply(_) => {
                state.violation =
                    (is_original_routed && peer == Pod::Member).then_some(NO_EVICTION);
                Pod::Empty(Memory { application: Application::Pending, ..memory })
            }
            Decision::JoinAsAdmitted => {
                let has_run = std::mem::replace(&mut state.has_started[self.url(at)], true);
                state.violation = has_run.then_some(NO_AMNESIA);
                Pod::Member
            }
            decision => panic!("{decision:?} for {state:?}"),
        }
    }

    /// The leader replaces the member at a URL. That ends the place or the application of a twin.
    fn replace_member(&self, state: &mut State, at: usize) {
        state.has_started[self.url(at)] = false;
        match &mut state.pods[1 - at] {
            _ if !self.are_twins => {}
            twin @ Pod::Member => *twin = EMPTY,
            Pod::Empty(twin) if twin.application != Application::None => {
                twin.application = Application::Failed;
            }
            _ => {}
        }
    }

    /// Whether a pod gets a place, once its URL leads to it and no call fails.
    fn can_start(&self, state: &State, at: usize) -> bool {
        let [dial, ask] = [Rest::Dialling, Rest::Consenting]
            .map(|rest| Action::Decide(Round { rest, network: Network::Healthy }));
        let steps = [Action::Reroute, dial, ask, Action::Admit(Application::Granted), ask];
        let step = |state, action| self.next_state(&state, (at, action)).unwrap_or(state);
        steps.into_iter().fold(*state, step).pods[at].sign() == DataSign::Data
    }
}

impl Model for Pods {
    type State = State;
    type Action = (usize, Action);

    fn init_states(&self) -> Vec<State> {
        vec![State {
            pods: [Pod::Member, EMPTY],
            has_started: [true; 2],
            route: 0,
            violation: None,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Self::Action>) {
        use Action::{Admit, Crash, Decide, LoseVolume, Reject, Reroute};
        use Network::{Healthy, OwnUrlDown, OwnUrlSlow, PeerDown};
        use Rest::{Consenting, Dialling, Leaderless, Restarting, Silent};
        if state.violation.is_some() {
            return;
        }
        for at in [0, 1] {
            actions.extend([Application::Granted, Application::Failed].map(|it| (at, Admit(it))));
            actions.extend([Reject, Crash, LoseVolume, Reroute].map(|it| (at, it)));
            for rest in [Silent, Dialling, Restarting, Leaderless, Consenting] {
                let networks = [Healthy, OwnUrlSlow, OwnUrlDown, PeerDown];
                actions.extend(networks.map(|network| (at, Decide(Round { rest, network }))));
            }
        }
    }

    fn next_state(&self, state: &State, (at, action): Self::Action) -> Option<State> {
        let mut next = *state;
        let is_pending = |memory: Memory| memory.application == Application::Pending;
        next.pods[at] = match (action, state.pods[at]) {
            (Action::Decide(round), Pod::Empty(memory)) => {
                self.decide(&mut next, at, memory, round)
            }
            (Action::Admit(application), Pod::Empty(memory)) if is_pending(memory) => {
                self.replace_member(&mut next, at);
                Pod::Empty(Memory { application, ..memory })
            }
            (Action::Reject, Pod::Empty(memory)) if is_pending(memory) => {
                Pod::Empty(Memory { application: Application::Failed, ..memory })
            }
            (Action::Crash, Pod::Empty(_)) => EMPTY,
            (Action::LoseVolume, _) => {
                if let Pod::Founded { has_peer_lost_volume } = &mut next.pods[1 - at] {
                    *has_peer_lost_volume = true;
                }
                EMPTY
            }
            (Action::Reroute, pod) if self.are_twins => {
                next.route = at;
                pod
            }
            _ => return None,
        };
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(ONE_CLUSTER, |_, it| it.violation != Some(ONE_CLUSTER)),
            Property::<Self>::always(NO_AMNESIA, |_, it| it.violation != Some(NO_AMNESIA)),
            Property::<Self>::always(NO_EVICTION, |_, it| it.violation != Some(NO_EVICTION)),
            Property::<Self>::always("each pod starts once the faults end", |model, state| {
                model.can_start(state, 0) && model.can_start(state, 1)
            }),
            Property::<Self>::sometimes("a pod is admitted", |_, it| it.pods[1] == Pod::Member),
            Property::<Self>::sometimes("both pods form", |_, state| {
                state.pods.iter().all(|pod| matches!(pod, Pod::Founded { .. }))
            }),
        ]
    }
}

pub(super) fn reached() -> Reached {
    use WaitCause::*;
    let waits = [
        FirstResponses,
        Listening,
        FoundersMissing,
        CallerMayHaveData,
        Admission,
        OwnUrlInUse,
        OwnUrlSilent,
    ];
    Reached::of(&[Kind::AutoJoin], &waits)
}

#[test]
fn two_pods_keep_their_promises_as_founders_and_as_twins() {
    let coverage = Coverage::default();
    for are_twins in [false, true] {
        check(Pods { are_twins, coverage: coverage.clone() });
    }
    coverage.assert_is(&reached());
}
