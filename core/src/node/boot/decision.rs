//! The one decision of a start: restart, force, form, join, wait or refuse.
//!
//! [`decide`] is pure, and runs again whenever a [fact](facts) changes. In each function, the first
//! rule that fits wins. [`flags`] chooses the flags that count, and [`evidence`] turns reports into facts.
//! `sim/tests/model/boot.rs` runs all three in small scopes, and says what those leave out.
//!
//! Two refusals need a running member, and are elsewhere: that of a swapped directory in
//! `lifecycle/swapped_directory.rs`, and that of a duplicate cluster in `membership/origin.rs`. At each
//! later start, `check_origin` in `inputs.rs` repeats the second.
//!
//! A *founder* is a member in the list of a new cluster, whether that comes from the flags, from a
//! discovery service or from DNS. A *caller* is a member that dials this process, but is not in that list.
//! This member's *place* in a peer's list is *taken* if it has run before, and otherwise *free*. An *offer*
//! is a peer's response to the request for a new place, and is a *consent* if a quorum confirms it.
//!
//! Two promises explain most rules:
//! 1. No second cluster forms while a founder with data is reachable, or after a caller has shown data.
//! 2. An empty directory never takes the ID of a member that has had data, because it would forget
//!    that member's votes and acknowledgements.

pub mod evidence;
pub mod facts;
pub mod flags;

use facts::{
    Application, Caller, Confirmation, Entry, Facts, Founding, ListedPeer, Listing, Offer,
    OfferSource, OwnUrl, Peer, PeerState, Place, Search, Survivor,
};

use crate::base::decision::Decision::{self, Refuse, Wait};
use crate::base::decision::{Doubt, RefusalCause, WaitCause};
use crate::base::id::MemberId;

/// Decides how a process starts.
pub fn decide(facts: &Facts) -> Decision {
    match facts {
        // The directory has a member's data, so the bootstrap flags do not count.
        Facts::Restart { own_url, has_moved_unannounced } => {
            restart(*own_url, *has_moved_unannounced)
        }
        // The one exception: the list may show that each machine has a cluster of its own.
        Facts::Alone { peers, has_keys } => restart_alone(peers, *has_keys),
        Facts::Force { own_url: OwnUrl::Unheard, .. } => Wait(WaitCause::FirstResponses),
        Facts::Force { own_url, may_restart, survivors, is_peer_forced, has_listened } => {
            // The cluster works, and forcing would split it.
            if let Some(peer) = survivors.iter().position(|it| has_quorum(it, survivors)) {
                return decline_force(peer, *own_url, *may_restart);
            }
            force(*is_peer_forced, *has_listened)
        }

        // The directory is empty.
        Facts::Found(founding) => object(&founding.peers).unwrap_or_else(|| found(founding)),
        // `-initial-cluster-form majority` asks for etcd's rule, and gives up both promises.
        Facts::FoundUnasked => Decision::Form,
        Facts::Join { peers, was_listed, may_be_slow } => join(peers, *was_listed, *may_be_slow),
        Facts::AutoJoin { search, founding } => auto_join(search, founding.as_ref()),

        // The directory has data that this member cannot use any more.
        Facts::Removed { search, is_out_of_time } => rejoin(search, *is_out_of_time),
        Facts::Damaged { search, is_out_of_time } => match ask_for_place(search) {
            Decision::Apply(_) => Decision::SetAside,
            // The damage may have been a misread, and the quorum may need these files.
            _ if *is_out_of_time => Decision::StayOut,
            wait => wait,
        },
    }
}

/// A member with data restarts, unless it may be a clone. A clone would act under the ID of its
/// original, and the two would take each other out of the quorum.
fn restart(own_url: OwnUrl, has_moved_unannounced: bool) -> Decision {
    plant!(StartBesideOriginal if own_url == OwnUrl::SameMember, let own_url = OwnUrl::Silent);
    match own_url {
        // Both the name and the URLs have changed. After a real move, the cluster lists the new URLs.
        _ if has_moved_unannounced => Wait(WaitCause::MoveUnannounced),
        // A clone that has kept its flags can dial out, but its peer URL leads to the original.
        OwnUrl::SameMember => Refuse(RefusalCause::AlreadyRunning),
        OwnUrl::Unheard => Wait(WaitCause::FirstResponses),
        OwnUrl::Silent | OwnUrl::ThisProcess | OwnUrl::OtherProcess => Decision::Restart,
    }
}

/// A member that has never had a peer must not serve beside another cluster on its list: clients would
/// take the two for one. It lists itself before it asks, so of two such starts, at least one sees the other.
fn restart_alone(peers: &[ListedPeer], has_keys: bool) -> Decision {
    plant!(ServeBesideListedCluster, return Decision::Restart);
    plant!(YieldToEmptyCluster, let has_keys = false);
    // A new machine that was started too early must not take the only copy of the data out of service.
    let objects = |peer: &ListedPeer| matches!(peer, ListedPeer::OtherCluster { may_have_keys } if *may_have_keys || !has_keys);
    match peers.iter().position(objects) {
        Some(peer) => Refuse(RefusalCause::OtherCluster(peer)),
        None if peers.contains(&ListedPeer::Unheard) => Wait(WaitCause::FirstResponses),
        // Silence is no evidence: the list may have grown ahead of the cluster.
        None => Decision::Restart,
    }
}

/// `-force-new-cluster` removes all peers. None of them has shown a quorum.
fn force(is_peer_forced: bool, has_listened: bool) -> Decision {
    plant!(ForceUnasked, return Decision::Force);
    if !has_listened {
        // Even beside another forced start, so that it finds this one in turn, and both stop.
        Wait(WaitCause::FirstResponses)
    } else if is_peer_forced {
        // Each would form a cluster, and only the operator knows which has the newer data.
        Refuse(RefusalCause::PeerForced)
    } else {
        Decision::Force
    }
}

/// A majority that responds counts even during an election. One confirmed response counts too,
/// because the other voters may be unreachable from here.
fn has_quorum(peer: &Survivor, all: &[Survivor]) -> bool {
    let responds = |voter: &&MemberId| all.iter().any(|it| it.voter == Some(**voter));
    peer.is_confirmed || peer.voters.iter().filter(responds).count() * 2 > peer.voters.len()
}

/// The flag may be rolled out to all members. If this one stayed down, the next would find no quorum,
/// and remove the others. So it restarts as usual, if it has its recorded name and URLs.
fn decline_force(peer: usize, own_url: OwnUrl, may_restart: bool) -> Decision {
    if may_restart && own_url != OwnUrl::SameMember {
        Decision::Restart
    } else {
        Refuse(RefusalCause::PeersHaveQuorum(peer))
    }
}

/// One running peer is enough to stop a founder, or to correct its list.
fn object(peers: &[Peer]) -> Option<Decision> {
    let find = |place| find_place(peers, place);
    // Promise 2.
    (find(Place::Taken).map(|peer| Refuse(RefusalCause::DataLost(peer))))
        .or_else(|| find(Place::InOtherList).map(Decision::AdoptList))
        .or_else(|| find(Place::OtherCluster).map(|peer| Refuse(RefusalCause::OtherCluster(peer))))
        // A founder is a member from the first entry on, so it was removed. IDs are never reused.
        .or_else(|| find(Place::Absent).map(|peer| Refuse(RefusalCause::NotListed(peer))))
}

/// A founder forms the cluster once it knows that none exists (promise 1).
fn found(founding: &Founding) -> Decision {
    let Founding { others, peers, has_listened, .. } = founding;
    if expectant(peers).next().is_some() {
        return start_late(founding);
    }
    // A member that was added later is on no list, and may be the last one with data. It may reach
    // only one of the founders, which then tells the others.
    let is_dialled = |it: &Peer| matches!(it.state, PeerState::Empty { is_dialled: true, .. });
    if founding.callers.iter().any(|it| blocks(*it, others.is_empty()))
        || peers.iter().any(is_dialled)
    {
        return Wait(WaitCause::CallerMayHaveData);
    }
    // Silence proves nothing: any missing founder may be the one with data.
    let is_empty = |id| has_said(peers, id, |it| matches!(it, PeerState::Empty { .. }));
    let missing = others.iter().filter(|id| !is_empty(**id)).count();
    plant!(FormWithMajority if missing * 2 <= others.len(), let missing = 0);
    if missing > 0 {
        return Wait(WaitCause::FoundersMissing);
    }
    // A dial takes time to arrive, also at the founder that has started last.
    plant!(FormAloneAtOnce if others.is_empty(), return Decision::Form);
    let is_listening = |it: &Peer| matches!(it.state, PeerState::Empty { is_listening: true, .. });
    if !has_listened || peers.iter().any(is_listening) {
        return Wait(WaitCause::Listening);
    }
    Decision::Form
}

/// Whether a caller keeps a founder from forming.
pub(super) fn blocks(caller: Caller, is_sole_founder: bool) -> bool {
    plant!(IgnoreForeignCall if caller != Caller::HasData, return false);
    match caller {
        // It still has its data if it falls silent.
        Caller::HasData => true,
        // A restore changes the cluster ID. With `-auto-join`, no operator has declared this cluster new.
        Caller::MayShareToken => true,
        // A sole founder has no peer that could tell it about an earlier cluster. Like the case
        // above, this ends when the dials stop.
        Caller::Stranger => is_sole_founder,
    }
}

/// The others have formed the cluster, and list this founder as never started. But it may have voted
/// before the log recorded its start, and any voter may be the one that remembers (promise 2).
fn start_late(Founding { others, peers, .. }: &Founding) -> Decision {
    plant!(LateByOne, return Decision::StartLate);
    let lists = || expectant(peers).map(|(_, listing)| listing);
    // A peer may lag, so one list is enough to show an addition, or the removal of a founder.
    let is_removed = |id| others.contains(id) && lists().any(|it| !it.other_voters.contains(id));
    let mut voters = lists().flat_map(|listing| &listing.other_voters);
    if voters.all(|id| is_removed(id) || accepts(peers, *id)) {
        Decision::StartLate
    } else {
        Wait(WaitCause::VotersMissing)
    }
}

/// `-initial-cluster-state existing`: an operator has added this member.
fn join(peers: &[Peer], was_listed: bool, may_be_slow: bool) -> Decision {
    // Promise 2.
    if let Some(peer) = find_place(peers, Place::Taken) {
        return Refuse(RefusalCause::DataLost(peer));
    }
    if let Some((peer, _)) = expectant(peers).find(|(_, it)| has_never_started(it, peers)) {
        return Decision::Join(peer);
    }
    // A peer that lags does not list this member yet, so a refusal needs all responses.
    if peers.iter().any(|peer| peer.state == PeerState::Unheard) {
        return Wait(WaitCause::FirstResponses);
    }
    match (expectant(peers).next(), find_place(peers, Place::Absent)) {
        (Some((_, Listing { place: Place::Voter, .. })), _) => Wait(WaitCause::VotersMissing),
        (Some(_), _) => Wait(WaitCause::QuorumMissing),
        (None, Some(peer)) => Refuse(RefusalCause::NotListed(peer)),
        // The flags have proved right, so the cluster is only down.
        (None, None) if was_listed => Wait(WaitCause::QuorumMissing),
        // A busy peer or a lost packet does not show that the flags are wrong.
        (None, None) if may_be_slow => Wait(WaitCause::QuorumMissing),
        (None, None) => Refuse(RefusalCause::NoCluster),
    }
}

/// Whether a peer is right to list this member as never started. It may only lag (promise 2).
fn has_never_started(listing: &Listing, peers: &[Peer]) -> bool {
    let all_accept = |ids: &[MemberId]| ids.iter().all(|id| accepts(peers, *id));
    plant!(JoinUnconfirmed if listing.place == Place::Learner, return true);
    match (listing.confirmation, listing.place) {
        // etcd confirms nothing, so its rule applies: the first response is trusted.
        (Confirmation::Unsupported, _) => true,
        // A learner is promoted only after the log has its start, so a quorum would know.
        (confirmation, Place::Learner) => confirmation == Confirmation::Quorum,
        // A voter counts from its first message on, and only the peer that got it may know.
        (Confirmation::Quorum, _) => all_accept(&listing.other_voters),
        // In a list that lags, a learner may be a voter by now.
        (Confirmation::None, _) => {
            all_accept(&listing.other_voters) && all_accept(&listing.learners)
        }
    }
}

/// `-auto-join`: a founder forms the cluster if none exists. Otherwise the process asks for a new ID,
/// which keeps promise 2 whatever it was before. So it never refuses.
fn auto_join(search: &Search, founding: Option<&Founding>) -> Decision {
    match search.application {
        Application::Granted => return Decision::JoinAsAdmitted,
        Application::Pending => return Wait(WaitCause::Admission),
        Application::None | Application::Failed => {}
    }
    let Some(founding) = founding else { return ask_for_place(search) };
    let objection = object(&founding.peers);
    let has_cluster = search.has_seen_data || objection.is_some();
    // After an application, the leader may be removing this founder's first ID.
    let has_first_id = search.application == Application::None
        && !matches!(objection, Some(Refuse(RefusalCause::DataLost(_))));
    match (objection, found(founding)) {
        (Some(adopt @ Decision::AdoptList(_)), _) if has_first_id => adopt,
        (_, Decision::StartLate) if has_first_id => Decision::StartLate,
        // This member's old process may still run, and be the only one with data.
        (_, Decision::Form) if !has_cluster && search.own_url == OwnUrl::Unheard => {
            Wait(WaitCause::Listening)
        }
        (_, decision @ (Decision::Form | Wait(_))) if !has_cluster => decision,
        _ => ask_for_place(search),
    }
}

/// The leader decides whether its cluster has a place. This process decides whether to take it.
fn ask_for_place(search: &Search) -> Decision {
    let Some((leader, offer)) = trusted(search).find(|(_, offer)| offer.is_consent) else {
        return Wait(WaitCause::Admission);
    };
    match (offer.entry, search.own_url) {
        (_, OwnUrl::Unheard) => Wait(WaitCause::FirstResponses),
        (_, OwnUrl::OtherProcess | OwnUrl::SameMember) => Wait(WaitCause::OwnUrlInUse),
        // A late start needs no membership change, so it gets its chance first.
        (Entry::UnstartedVoter, _) if search.may_start_late => Wait(WaitCause::Admission),
        // A successor may start as soon as its predecessor has died, and must not join beside that.
        (Entry::Absent, _) if offer.may_miss_dead_voter => Wait(WaitCause::FirstResponses),
        // No member with data makes way, or only after this process has caught up.
        (Entry::Absent | Entry::UnstartedLearner, _) => Decision::Apply(leader),
        // The listed member is silent, but may only be restarting. It is gone once its URL leads here.
        (_, OwnUrl::ThisProcess) => Decision::Apply(leader),
        (_, OwnUrl::Silent) => Wait(WaitCause::OwnUrlSilent),
    }
}

/// Why the cluster of an offer may not be the one that the flags mean. A member that joined a
/// stranger's cluster, or an old copy, would serve the wrong data for good.
pub(super) fn doubt(search: &Search, offer: &Offer) -> Option<Doubt> {
    let is_listed = offer.entry != Entry::Absent;
    match offer.source {
        OfferSource::Listed => {}
        // A member that is down stays listed, and a restored copy may run at its URL.
        OfferSource::ListedByOtherCluster => return Some(Doubt::UrlReused),
        // Any cluster may dial an address that it once had.
        OfferSource::Caller { .. }
            if !search.has_own_token
                && !offer.has_other_founder
                && !offer.has_listed_cluster_id =>
        {
            return Some(Doubt::UnrelatedCaller);
        }
        OfferSource::Caller { .. } if offer.has_other_founder || is_listed => {}
        // The caller's cluster has no founder left. It is theirs if an operator has forced it while they
        // waited. Otherwise the addresses may have been reused, and only a token can tell.
        OfferSource::Caller { had_founders, is_only_cluster, is_dialling } => {
            let is_successor = search.has_own_token
                && offer.has_listed_cluster_id
                && is_only_cluster
                && is_dialling;
            if !had_founders && !is_successor {
                return Some(Doubt::NoFounderLeft);
            }
            // It may still be a copy, beside founders that are only unreachable.
            if !search.are_founders_empty {
                return Some(Doubt::FounderMayHaveData);
            }
        }
    }
    // The peer has checked the token. But many clusters share the default, and one address of the list
    // may have passed to any of them.
    plant!(JoinAnyCluster, return None);
    // The cluster ID and the entry follow from addresses alone, so another name outweighs them. But a
    // learner that has never started was added for this very process.
    let has_addresses = (offer.has_listed_cluster_id || is_listed) && !offer.has_other_name;
    let is_meant = search.has_own_token
        || offer.has_most_founders
        || has_addresses
        || offer.entry == Entry::UnstartedLearner;
    (!is_meant).then_some(Doubt::OtherMembers)
}

/// A removed member starts anew only if a quorum has added its URL again, or had only replaced it and
/// readmits it. Otherwise it exits, or no removal would last. It keeps its files, because the report of
/// its removal may have been false.
fn rejoin(search: &Search, is_out_of_time: bool) -> Decision {
    let offers = || trusted(search).map(|(_, offer)| offer);
    match offers().find(|offer| offer.is_consent) {
        Some(Offer { entry: Entry::OldId, .. }) => Refuse(RefusalCause::StillMember),
        Some(Offer { is_added_again: false, is_readmission: false, .. }) => Decision::StayOut,
        Some(_) => match search.own_url {
            OwnUrl::Silent | OwnUrl::ThisProcess => Decision::SetAside,
            OwnUrl::Unheard => Wait(WaitCause::FirstResponses),
            OwnUrl::OtherProcess | OwnUrl::SameMember => Wait(WaitCause::OwnUrlInUse),
        },
        // Without `-auto-join`, the member must exit soon, so it asks each peer only once.
        None if search.has_ended => Decision::StayOut,
        None if !is_out_of_time || offers().any(|it| it.is_added_again || it.is_readmission) => {
            Wait(WaitCause::Admission)
        }
        // One peer without the old ID outweighs the others, which may lag.
        None if offers().count() > 0 && offers().all(|it| it.entry == Entry::OldId) => {
            Refuse(RefusalCause::StillMember)
        }
        None => Decision::StayOut,
    }
}

fn trusted(search: &Search) -> impl Iterator<Item = (usize, &Offer)> {
    search.offers.iter().enumerate().filter(|(_, offer)| doubt(search, offer).is_none())
}

/// The running peers that list this member as never started.
fn expectant(peers: &[Peer]) -> impl Iterator<Item = (usize, &Listing)> {
    let listings = peers.iter().enumerate().filter_map(|(at, it)| Some((at, it.state.listing()?)));
    listings.filter(|(_, listing)| listing.place.is_free())
}

/// Whether the member `id` knows no earlier directory of this one. A member without data knows none.
pub(super) fn accepts(peers: &[Peer], id: MemberId) -> bool {
    has_said(peers, id, |state| match state {
        PeerState::Empty { .. } | PeerState::Joining => true,
        PeerState::Running(listing) => listing.place.is_free(),
        PeerState::Unheard | PeerState::Unusable => false,
    })
}

/// A response counts for the member that has sent it, and not for the one that is listed at its URL.
fn has_said(peers: &[Peer], id: MemberId, test: impl Fn(&PeerState) -> bool) -> bool {
    peers.iter().any(|peer| peer.id == Some(id) && test(&peer.state))
}

fn find_place(peers: &[Peer], place: Place) -> Option<usize> {
    peers.iter().position(|peer| peer.state.listing().is_some_and(|it| it.place == place))
}
