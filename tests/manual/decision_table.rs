//! Generates the manual's table of situations and outcomes from the core's own decision.

use quorate_core::base::decision::{Decision, RefusalCause, WaitCause};
use quorate_core::base::id::MemberId;
use quorate_core::node::boot::decision::decide;
use quorate_core::node::boot::decision::facts::{
    Application, Caller, Confirmation, Entry, Facts, Founding, ListedPeer, Listing, Offer,
    OfferSource, OwnUrl, Peer, PeerState, Place, Search, Survivor,
};

use crate::support::generated::assert_generated;

const PEERS: [MemberId; 2] = [MemberId(2), MemberId(3)];
const EMPTY: PeerState = PeerState::Empty { is_listening: false, is_dialled: false };
const SILENT: PeerState = PeerState::Unusable;

/// The consent of a leader whose cluster has the listed members, but not this one.
const CONSENT: Offer = Offer {
    source: OfferSource::Listed,
    is_consent: true,
    entry: Entry::Absent,
    is_added_again: false,
    has_listed_cluster_id: true,
    has_other_founder: true,
    has_most_founders: true,
    has_other_name: false,
    is_readmission: false,
    may_miss_dead_voter: false,
};

type Situations = Vec<(&'static str, Facts)>;

#[test]
fn generated_decision_table_is_up_to_date() {
    let sections = [
        ("A member with data", restarts()),
        ("A member that has never had a peer, with a longer list", lone_restarts()),
        ("With `-force-new-cluster`", forced_starts()),
        ("An empty initial member", founders()),
        ("An empty member with the state `existing`", joiners()),
        ("An empty process with `-auto-join`", applicants()),
        ("A removed or damaged member that may join again", outcasts()),
    ];
    let mut text = String::new();
    for (title, situations) in sections {
        text += &format!("### {title}\n\n| situation | outcome |\n|---|---|\n");
        for (situation, facts) in situations {
            text += &format!("| {situation} | {} |\n", describe(decide(&facts)));
        }
        text.push('\n');
    }
    assert_generated("generated/boot-table.md", "decision-table", &text);
}

fn restarts() -> Situations {
    let restart =
        |own_url, has_moved_unannounced| Facts::Restart { own_url, has_moved_unannounced };
    vec![
        ("The same member already runs at its peer URL", restart(OwnUrl::SameMember, false)),
        (
            "Its name and peer URLs are both new, and no peer lists those",
            restart(OwnUrl::Silent, true),
        ),
        ("Neither", restart(OwnUrl::Silent, false)),
    ]
}

fn lone_restarts() -> Situations {
    let alone = |peer, has_keys| Facts::Alone { peers: vec![peer], has_keys };
    let other = |may_have_keys| ListedPeer::OtherCluster { may_have_keys };
    vec![
        ("The listed peers are silent or empty", alone(ListedPeer::NoOtherCluster, false)),
        ("A listed peer has formed another cluster", alone(other(true), true)),
        ("The same, and neither cluster has keys", alone(other(false), false)),
        ("The same, and only this member has keys", alone(other(false), true)),
    ]
}

fn forced_starts() -> Situations {
    let force = |running: usize, may_restart, is_peer_forced| {
        let voters = [&PEERS[..], &[MemberId(1)]].concat();
        let survivor = |id: &MemberId| Survivor {
            voter: Some(*id),
            voters: voters.clone(),
            is_confirmed: false,
        };
        let survivors = PEERS[..running].iter().map(survivor).collect();
        Facts::Force {
            own_url: OwnUrl::Silent,
            may_restart,
            survivors,
            is_peer_forced,
            has_listened: true,
        }
    };
    vec![
        ("Both peers respond", force(2, true, false)),
        ("The same, and the directory may be a clone", force(2, false, false)),
        ("A peer has the flag too", force(0, true, true)),
        ("Only one peer responds", force(1, true, false)),
    ]
}

fn running(place: Place, confirmation: Confirmation) -> PeerState {
    PeerState::Running(Listing {
        place,
        confirmation,
        other_voters: PEERS.into(),
        learners: Vec::new(),
    })
}

fn peers(states: [PeerState; 2]) -> Vec<Peer> {
    PEERS.into_iter().zip(states).map(|(id, state)| Peer { id: Some(id), state }).collect()
}

fn founding(states: [PeerState; 2], callers: &[Caller]) -> Founding {
    Founding {
        others: PEERS.into(),
        peers: peers(states),
        callers: callers.into(),
        has_listened: true,
    }
}

fn founders() -> Situations {
    let found = |states, callers| Facts::Found(founding(states, callers));
    let listed = |place, other| found([running(place, Confirmation::None), other], &[]);
    let sole = Founding { others: Vec::new(), ..founding([SILENT; 2], &[Caller::Stranger]) };
    vec![
        ("Both peers are empty, with the same list", found([EMPTY; 2], &[])),
        ("A peer is silent, or has another list", found([EMPTY, SILENT], &[])),
        ("The same, with `-initial-cluster-form majority`", Facts::FoundUnasked),
        (
            "All are empty, and an unlisted member has dialled for this cluster",
            found([EMPTY; 2], &[Caller::HasData]),
        ),
        ("All are empty, and another cluster dials", found([EMPTY; 2], &[Caller::Stranger])),
        ("The same, with a list of one", Facts::Found(sole)),
        ("A peer lists it as never started, and the other is empty", listed(Place::Voter, EMPTY)),
        ("A peer lists it as never started, and the other is silent", listed(Place::Voter, SILENT)),
        (
            "A peer lists it as started, or knows another directory of it",
            listed(Place::Taken, EMPTY),
        ),
        ("A peer has removed it", listed(Place::Absent, EMPTY)),
        ("A peer runs with another cluster ID", listed(Place::OtherCluster, EMPTY)),
        (
            "That cluster has it from earlier SRV records, or has added it and the state is `auto`",
            listed(Place::InOtherList, EMPTY),
        ),
    ]
}

fn joiners() -> Situations {
    use Confirmation::{None, Quorum, Unsupported};
    let join = |states| Facts::Join { peers: peers(states), was_listed: false, may_be_slow: false };
    let listed = |place, confirmation| join([running(place, confirmation), SILENT]);
    vec![
        ("A quorum lists it as a learner that has never started", listed(Place::Learner, Quorum)),
        ("Only a peer without a quorum does", listed(Place::Learner, None)),
        (
            "Both peers list it as a voter that has never started",
            join([None, None].map(|it| running(Place::Voter, it))),
        ),
        ("Only one peer does", listed(Place::Voter, Quorum)),
        ("The same, in a cluster with etcd members", listed(Place::Voter, Unsupported)),
        ("A peer lists it as started", listed(Place::Taken, None)),
        ("No member list matches its flags", listed(Place::Absent, Quorum)),
        ("No peer responds", join([SILENT; 2])),
        (
            "The same, but a call has timed out in the first minute",
            Facts::Join { peers: peers([SILENT; 2]), was_listed: false, may_be_slow: true },
        ),
    ]
}

fn search(offers: &[Offer]) -> Search {
    Search {
        offers: offers.into(),
        own_url: OwnUrl::ThisProcess,
        application: Application::None,
        has_own_token: true,
        has_seen_data: !offers.is_empty(),
        are_founders_empty: true,
        may_start_late: false,
        has_ended: false,
    }
}

fn applicants() -> Situations {
    let ask = |search| Facts::AutoJoin { search, founding: None };
    let found = |search| Facts::AutoJoin { search, founding: Some(founding([EMPTY; 2], &[])) };
    let replace =
        |own_url| ask(Search { own_url, ..search(&[Offer { entry: Entry::Started, ..CONSENT }]) });
    let stranger = Offer { has_listed_cluster_id: false, has_most_founders: false, ..CONSENT };
    let successor = |has_own_token, had_founders| {
        let source = OfferSource::Caller { had_founders, is_only_cluster: true, is_dialling: true };
        let offer = Offer { source, has_other_founder: false, has_most_founders: false, ..CONSENT };
        found(Search { has_own_token, ..search(&[offer]) })
    };
    vec![
        ("It is listed, and all listed members are empty", found(search(&[]))),
        (
            "The same, but a member with data has contacted it",
            found(Search { has_seen_data: true, ..search(&[]) }),
        ),
        (
            "A member has data, but no quorum",
            ask(search(&[Offer { is_consent: false, ..CONSENT }])),
        ),
        ("The leader agrees to add it", ask(search(&[CONSENT]))),
        (
            "The same for only a moment, and its list omits a voter, which may just have died",
            ask(search(&[Offer { may_miss_dead_voter: true, ..CONSENT }])),
        ),
        (
            "The leader agrees, but the token is the default, and it has few of the listed members",
            ask(Search { has_own_token: false, ..search(&[stranger]) }),
        ),
        (
            "The same, with the default token, and other names at the listed URLs",
            ask(Search {
                has_own_token: false,
                ..search(&[Offer { has_other_name: true, has_most_founders: false, ..CONSENT }])
            }),
        ),
        (
            "The leader agrees to replace a silent member, whose peer URL leads here",
            replace(OwnUrl::ThisProcess),
        ),
        ("That URL leads nowhere", replace(OwnUrl::Silent)),
        ("That URL leads to another process", replace(OwnUrl::OtherProcess)),
        (
            "All listed members are empty. Their cluster dials them, has none of them left, and has their token",
            successor(true, false),
        ),
        ("The same, with the default token", successor(false, false)),
        ("The same, but that cluster has listed them during their wait", successor(false, true)),
    ]
}

fn outcasts() -> Situations {
    let removed = |entry, is_added_again| Facts::Removed {
        search: search(&[Offer { entry, is_added_again, ..CONSENT }]),
        is_out_of_time: false,
    };
    let damaged = |offers| Facts::Damaged { search: search(offers), is_out_of_time: true };
    vec![
        (
            "It was removed, and a quorum has added its peer URL again",
            removed(Entry::UnstartedLearner, true),
        ),
        ("It was removed, and not added again", removed(Entry::Absent, false)),
        (
            "It was replaced, and its list names it and every voter",
            Facts::Removed {
                search: search(&[Offer { is_readmission: true, ..CONSENT }]),
                is_out_of_time: false,
            },
        ),
        ("It was told that it is removed, but a quorum lists it", removed(Entry::OldId, false)),
        (
            "It is damaged, and the leader agrees to replace it",
            damaged(&[Offer { entry: Entry::Started, ..CONSENT }]),
        ),
        ("It is damaged, and finds no quorum", damaged(&[])),
    ]
}

const fn describe(decision: Decision) -> &'static str {
    match decision {
        Decision::Restart => "**restart**",
        Decision::Force => "**remove the others**, and continue alone",
        Decision::Form => "**form**",
        Decision::StartLate | Decision::Join(_) | Decision::JoinAsAdmitted => "**join**",
        Decision::AdoptList(_) => "decide again, with that cluster's list",
        Decision::Apply(_) => "**join** under a new ID",
        Decision::SetAside => "**set the files aside**, and start empty",
        Decision::StayOut => "exit, and keep the files",
        Decision::Wait(cause) => match cause {
            WaitCause::FirstResponses | WaitCause::Listening => "wait briefly",
            WaitCause::FoundersMissing => "wait for all listed members",
            WaitCause::CallerMayHaveData => "wait: that member may have the data",
            WaitCause::VotersMissing => "wait for all voters",
            WaitCause::QuorumMissing => "wait for a quorum",
            WaitCause::Admission => "wait, and print the remedy",
            WaitCause::OwnUrlInUse | WaitCause::OwnUrlSilent => "wait until it leads here",
            WaitCause::MoveUnannounced => "wait for `quorate member update`",
        },
        Decision::Refuse(cause) => match cause {
            RefusalCause::AlreadyRunning => "refuse: `is already running`",
            RefusalCause::PeersHaveQuorum(_) => "refuse: `has a quorum without member`",
            RefusalCause::PeerForced => "refuse: `both have this flag`",
            RefusalCause::DataLost(_) => "refuse: `has already been bootstrapped`",
            RefusalCause::OtherCluster(_) => "refuse: `conflicting cluster ID`",
            RefusalCause::NotListed(_) => "refuse, and print the cluster's members",
            RefusalCause::NoCluster => "refuse: `cannot fetch cluster info`",
            RefusalCause::StillMember => "refuse: `its peers still list it`",
        },
    }
}
