//! The rules that turn the peers' reports into [facts](super::facts).
//!
//! The survey finds the members and URLs in a report, and these functions say what that proves. `D` is
//! the ID of a data directory: an incarnation in the product, and a small number in the model.

use alloc::vec::Vec;

use super::facts::{Caller, Entry, Founding, PeerState, Place, Survivor};

/// A member, as a running peer lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Listed<D> {
    /// Whether the log records its start.
    pub has_started: bool,
    /// Whether it is a learner.
    pub is_learner: bool,
    /// The directory with which the peer has met it.
    pub directory: Option<D>,
}

impl<D: Copy + PartialEq> Listed<D> {
    /// Its place, for an empty process with its ID. `own` is that process's directory, once it has one.
    pub fn place(self, own: Option<D>) -> Place {
        let has_run = self.has_started
            || own.is_some_and(|own| has_run_elsewhere(own, self.directory.as_slice()));
        plant!(AcceptWiped, let has_run = false);
        match (has_run, self.is_learner) {
            (true, _) => Place::Taken,
            (false, true) => Place::Learner,
            (false, false) => Place::Voter,
        }
    }

    /// Its entry, for a process that asks for a new ID at its URL.
    pub const fn entry(self) -> Entry {
        match (self.has_started, self.is_learner) {
            (true, _) => Entry::Started,
            (false, true) => Entry::UnstartedLearner,
            (false, false) => Entry::UnstartedVoter,
        }
    }
}

/// Whether a member has run in another directory than its `own`, given those that its peers know.
///
/// A member may vote before the log records its start. But each peer records its directory first.
pub(crate) fn has_run_elsewhere<D: Copy + PartialEq>(own: D, known: &[D]) -> bool {
    plant!(AcceptWiped, return false);
    known.iter().any(|known| *known != own)
}

/// The directory that a founder records for a peer, and from then on demands of it. The peer has
/// `claimed` one, and the running members have the `known` ones on record.
///
/// The process may run without its volume. A founder that trusted it would refuse the real member once
/// the volume is back, and could form a second cluster with the empty one. So the records come first.
pub fn trusted_directory<D: Copy + PartialEq>(claimed: D, known: &[D]) -> D {
    match known.first() {
        Some(other) if !known.contains(&claimed) => *other,
        _ => claimed,
    }
}

/// What one response to the request for a place shows about the responder's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DataSign {
    /// No process has responded.
    Silence,
    /// The process is empty, or still starts.
    NoData,
    /// It may have data.
    Data,
    /// It has data, but another cluster token.
    OtherToken,
}

/// Whether a process counts as having data after this response, given whether it did before.
pub const fn has_data_after(had_data: bool, sign: DataSign, is_caller: bool) -> bool {
    match sign {
        // The member may only be out of reach.
        DataSign::Silence => had_data,
        DataSign::Data => true,
        // A caller that restarts responds like an empty process, and may have other flags. Unlike a
        // founder, it need not confirm that it is empty before the cluster forms.
        DataSign::NoData | DataSign::OtherToken if is_caller => had_data,
        DataSign::NoData => false,
        DataSign::OtherToken => true,
    }
}

/// How a member that has dialled counts. `may_share_token` is false unless `-auto-join` asks for it.
pub const fn caller(
    has_shown_data: bool,
    is_dialling: bool,
    may_share_token: bool,
) -> Option<Caller> {
    match (has_shown_data, is_dialling) {
        (true, _) => Some(Caller::HasData),
        (false, true) if may_share_token => Some(Caller::MayShareToken),
        (false, true) => Some(Caller::Stranger),
        (false, false) => None,
    }
}

/// Whether all founders have listened, and are empty.
pub fn are_founders_empty(Founding { others, peers, has_listened, .. }: &Founding) -> bool {
    let empty =
        peers.iter().filter(|it| matches!(it.state, PeerState::Empty { is_listening: false, .. }));
    *has_listened && others.iter().all(|id| empty.clone().any(|peer| peer.id == Some(*id)))
}

/// How a peer counts for a forced start whose cluster has a nonce, while the peer shows none.
///
/// It may be a member that still replays its log, or a wiped founder whose new, empty cluster has the
/// same ID. Either soon shows a nonce, so it counts only once the start `has_listened`. Forcing is hard
/// to undo, so its vote then counts. But a list without the forced member proves no quorum of that
/// member's cluster.
pub fn unproven_survivor(
    claimed: Survivor,
    lists_forced_member: bool,
    has_listened: bool,
) -> Survivor {
    let unheard = Survivor { voter: None, voters: Vec::new(), is_confirmed: false };
    match (has_listened, lists_forced_member) {
        (false, _) => unheard,
        (true, false) => Survivor { voter: claimed.voter, ..unheard },
        (true, true) => claimed,
    }
}
