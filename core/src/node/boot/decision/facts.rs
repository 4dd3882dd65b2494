//! All that the decision knows. There are no texts, URLs or instants, so a model can enumerate it.

use alloc::vec::Vec;

use crate::base::id::MemberId;

/// What the directory and the flags ask for, and what the peers have shown.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Facts {
    /// The directory has a member's data.
    Restart {
        /// Where the member's recorded peer URLs lead.
        own_url: OwnUrl,
        /// Whether name and URLs have changed, and no peer lists the new URLs or has removed the member.
        has_moved_unannounced: bool,
    },
    /// The data is that of a member that has never had a peer, but the list names others.
    Alone {
        /// The first response at each of their URLs.
        peers: Vec<ListedPeer>,
        /// Whether this member has keys.
        has_keys: bool,
    },
    /// The directory has a member's data, and a `-force-new-cluster` that is not left over from an earlier start.
    Force {
        /// Where the member's recorded peer URLs lead.
        own_url: OwnUrl,
        /// Whether the member has its recorded name and URLs, and needs no repair.
        may_restart: bool,
        /// The peers of this cluster that have responded.
        survivors: Vec<Survivor>,
        /// Whether a peer has been seen starting with the flag too.
        is_peer_forced: bool,
        /// Whether all peers have had the time to respond.
        has_listened: bool,
    },
    /// The directory is empty, and the list has this member.
    Found(Founding),
    /// The same, with `-initial-cluster-form majority`.
    FoundUnasked,
    /// The directory is empty, and the member was added to a running cluster.
    Join {
        /// The last response at each URL.
        peers: Vec<Peer>,
        /// Whether any response has ever listed this member.
        was_listed: bool,
        /// Whether a call has timed out, and the time for retries has not run out.
        may_be_slow: bool,
    },
    /// The directory is empty, and `-auto-join` is set.
    AutoJoin {
        /// The responses to the request for a place.
        search: Search,
        /// Set if this member may also form the cluster.
        founding: Option<Founding>,
    },
    /// The member was told that it is removed, and has `-auto-join` or the state `existing`.
    Removed {
        /// The responses to the request for a place.
        search: Search,
        /// Whether it has asked for long enough.
        is_out_of_time: bool,
    },
    /// The member has `-auto-join`, and damage that no peer has repaired.
    Damaged {
        /// The responses to the request for a place.
        search: Search,
        /// Whether it has asked for long enough.
        is_out_of_time: bool,
    },
}

/// Where this member's own peer URL leads. Among several URLs, the greatest value counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum OwnUrl {
    /// No process responds.
    Silent,
    /// To this process.
    ThisProcess,
    /// No call has ended yet.
    Unheard,
    /// To a process that is not known to be this one.
    OtherProcess,
    /// To a running member with this directory's member ID and nonce.
    SameMember,
}

/// What a member that has never had a peer finds at a URL of its list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListedPeer {
    /// No call has ended yet.
    Unheard,
    /// No process, or one that is empty, still loads its files, or belongs to this member's cluster.
    NoOtherCluster,
    /// A member of another cluster. It serves, or asks its own list.
    OtherCluster {
        /// False if it has said that it has no keys.
        may_have_keys: bool,
    },
}

/// A running peer of a forced start.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Survivor {
    /// Its ID, unless it has lost data and so cannot vote.
    pub voter: Option<MemberId>,
    /// All voters in its list.
    pub voters: Vec<MemberId>,
    /// Whether a quorum has confirmed its response.
    pub is_confirmed: bool,
}

/// What a founder has observed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Founding {
    /// The other founders.
    pub others: Vec<MemberId>,
    /// The last response at each URL: of the founders, of the voters that they list, and of callers.
    pub peers: Vec<Peer>,
    /// The callers of this process.
    pub callers: Vec<Caller>,
    /// Whether a caller has had the time to dial this process.
    pub has_listened: bool,
}

/// A member that dials this process, but is no founder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Caller {
    /// It has ever dialled with the cluster ID of the list, or has responded with data to `-auto-join`.
    HasData,
    /// It is dialling with another cluster ID, and has not told `-auto-join` that it has another token.
    MayShareToken,
    /// It is dialling with another cluster ID, and has another token or is not asked for it.
    Stranger,
}

/// The last response at one URL.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    /// The member that has responded.
    pub id: Option<MemberId>,
    /// What it has said.
    pub state: PeerState,
}

/// What a peer has said to a process without data.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PeerState {
    /// No call has ended yet.
    Unheard,
    /// It is silent, shows no members, or is empty with another list.
    Unusable,
    /// It is an empty founder with the same list.
    Empty {
        /// Whether a caller may yet dial it.
        is_listening: bool,
        /// Whether a caller keeps it from forming.
        is_dialled: bool,
    },
    /// It is empty, and waits to join the same cluster.
    Joining,
    /// It is a running member.
    Running(Listing),
}

impl PeerState {
    /// The member list of a running peer.
    pub const fn listing(&self) -> Option<&Listing> {
        if let Self::Running(listing) = self { Some(listing) } else { None }
    }
}

/// The member list of a running peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Listing {
    /// How it lists this member.
    pub place: Place,
    /// Whether the list is known to be current.
    pub confirmation: Confirmation,
    /// The voters besides this member.
    pub other_voters: Vec<MemberId>,
    /// The learners besides this member.
    pub learners: Vec<MemberId>,
}

/// How a running peer lists a member whose directory is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Place {
    /// As a voter that has never started.
    Voter,
    /// As a learner that has never started.
    Learner,
    /// As started, or with another data directory.
    Taken,
    /// As never started, but not by this founder's list. Either the SRV records have changed since the
    /// cluster formed, or the state is `auto` and the member was added later.
    InOtherList,
    /// Not at all, or among other members than the flags of a joining member name.
    Absent,
    /// The peer's cluster ID is not that of this founder's list.
    OtherCluster,
}

impl Place {
    /// Whether the peer expects this member's first start.
    pub const fn is_free(self) -> bool {
        matches!(self, Self::Voter | Self::Learner)
    }
}

/// Whether a member list is known to be current.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Confirmation {
    /// A quorum has confirmed it.
    Quorum,
    /// The peer may lag.
    None,
    /// The cluster has etcd members, which cannot confirm it.
    Unsupported,
}

/// The responses to a process that asks for a place in a running cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Search {
    /// The last responses of the running members that accept its token.
    pub offers: Vec<Offer>,
    /// Where its peer URL leads.
    pub own_url: OwnUrl,
    /// The state of its last application.
    pub application: Application,
    /// False if it has `-auto-join` with the default token.
    pub has_own_token: bool,
    /// Whether any process that it asks has shown data. Later silence does not change that.
    pub has_seen_data: bool,
    /// Whether it is a founder, and all founders have listened and are empty.
    pub are_founders_empty: bool,
    /// Whether the time for a start under its first ID still runs.
    pub may_start_late: bool,
    /// Whether no further response will come.
    pub has_ended: bool,
}

/// The request with which the leader adds a process as a learner, in place of its earlier self.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Application {
    /// None was sent.
    None,
    /// It is in flight.
    Pending,
    /// It has failed, but may have had an effect.
    Failed,
    /// The leader has added this process.
    Granted,
}

/// A running member's response to the request for a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Offer {
    /// Why that member is asked.
    pub source: OfferSource,
    /// Whether a quorum confirms the response. With `-auto-join`, its leader would admit this process.
    pub is_consent: bool,
    /// The member that it lists at this process's URL.
    pub entry: Entry,
    /// Whether that member cannot be the removed one.
    pub is_added_again: bool,
    /// Whether this process has made way for another member, and the leader would add it beside that.
    /// A successor that has made way for its predecessor may also wait for the next silence.
    pub is_readmission: bool,
    /// Whether a voter may have died too recently for the leader to have noticed.
    pub may_miss_dead_voter: bool,
    /// Whether its cluster ID is the one that the list gives.
    pub has_listed_cluster_id: bool,
    /// Whether it lists a founder besides this process.
    pub has_other_founder: bool,
    /// Whether it lists more than half of the founders.
    pub has_most_founders: bool,
    /// Whether the token is the default, and it has another name than the flags at one of their URLs.
    /// Such a member counts as no founder.
    pub has_other_name: bool,
}

/// Why a member is asked for a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OfferSource {
    /// It is a founder, or a member of its cluster has listed it.
    Listed,
    /// Only another cluster has listed its URL.
    ListedByOtherCluster,
    /// It has dialled this process.
    Caller {
        /// Whether it has listed a founder at any time during this wait.
        had_founders: bool,
        /// Whether it lists every process that has shown data.
        is_only_cluster: bool,
        /// Whether it still dials.
        is_dialling: bool,
    },
}

/// The member that a cluster lists at the URL of a process that asks for a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Entry {
    /// There is none.
    Absent,
    /// A learner that has never started.
    UnstartedLearner,
    /// A voter whose start is not in the log.
    UnstartedVoter,
    /// A member that has started.
    Started,
    /// The very member that was told that it is removed.
    OldId,
}
