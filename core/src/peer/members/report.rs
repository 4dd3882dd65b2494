//! The one parser of a peer's response to `GET /members`, or to a [request for a place](crate::peer::join).
//!
//! No other module reads those headers, so a response means the same to every part of the member.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{
    CONFIRMED_BY_QUORUM, CONFIRMED_HEADER, KNOWN_HEADER, LINKS_HEADER, LISTENING_HEADER,
    LOG_HEADER, MEMBER_HEADER, NO_KEYS_HEADER, PROCESS_HEADER, REVISION_HEADER,
    SECRET_REPORT_HEADER, STATE_FORCING, STATE_FORMING, STATE_HEADER, UNCONFIRMED_AS_MIXED,
    UNLISTED_HEADER, VOTES_HEADER, find_incarnation, parse_links,
};
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{ClusterId, LogId, LogOwner, MemberId};
use crate::base::log_summary::LogSummary;
use crate::base::member::Member;
use crate::base::peer_secret::SecretReport;
use crate::base::url::Url;
use crate::peer::join::{
    MOVE_OBSTACLE_HEADER, OTHER_TOKEN_HEADER, READMITS_HEADER, STANDBY_HEADER, STATUS_OWN_REQUEST,
    SUCCEEDS_HEADER,
};
use crate::peer::records::STATE_REPAIRING;
use crate::state::cluster::identity::{Incarnation, Introduction, Nonce};
use crate::state::cluster::json;
use crate::state::cluster::version::Version;

/// What one call has shown about a peer.
#[derive(Clone, Debug)]
pub(crate) enum MembersReport {
    /// No process has responded.
    Silent(CallError),
    /// The URL leads to the process that has asked.
    Own,
    /// The process has no identity yet, so it reveals nothing.
    Starting,
    /// The response is not a member's, for this reason.
    Unusable(String),
    /// The peer has an empty data directory, and waits for its cluster.
    Empty(EmptyPeer),
    /// The peer has data, but rejects the request.
    Denied {
        cause: String,
        has_other_token: bool,
    },
    /// The peer has lost its whole log. Its empty member list is no evidence of a removal.
    NoMembers(ClusterId),
    /// The peer has damaged files. `last` is the end of its log.
    Repairing {
        nonce: Option<Nonce>,
        last: Option<LogId>,
    },
    /// The peer is starting with `-force-new-cluster`.
    Forcing(LogOwner),
    Running(Box<ClusterInfo>),
}

/// The response of a process without data.
#[derive(Clone, Debug)]
pub(crate) struct EmptyPeer {
    pub(crate) responder: Option<MemberId>,
    pub(crate) incarnation: Option<Incarnation>,
    pub(crate) cluster: ClusterId,
    /// The members of the cluster that it would form. Empty if it joins a running one.
    pub(crate) founders: Vec<Member>,
    /// Whether a member of an earlier cluster may yet dial it.
    pub(crate) is_listening: bool,
    /// The IDs of the members whose dials keep it from forming.
    pub(crate) callers: Option<String>,
}

/// The response of a running member. etcd sends only the cluster ID and the members.
#[derive(Clone, Debug)]
pub(crate) struct ClusterInfo {
    pub(crate) runs_quorate: bool,
    /// `None` for etcd.
    pub(crate) release: Option<Version>,
    /// The responding member. The list may have another member at that URL.
    pub(crate) responder: Option<MemberId>,
    pub(crate) incarnation: Option<Incarnation>,
    pub(crate) cluster: ClusterId,
    pub(crate) nonce: Option<Nonce>,
    pub(crate) members: Vec<Member>,
    pub(crate) confirmed_by: ConfirmedBy,
    /// False if the responder has lost data.
    pub(crate) can_vote: bool,
    /// The responder's v3 revision.
    pub(crate) revision: Option<i64>,
    /// False if the responder has said that it has no keys.
    pub(crate) may_have_keys: bool,
    /// See [`PROCESS_HEADER`].
    pub(crate) process: Option<String>,
    /// The peers with which it has streams in both directions.
    pub(crate) links: Option<BTreeSet<MemberId>>,
    pub(crate) log: Option<LogSummary>,
    /// `None` if its release has no peer secret.
    pub(crate) peer_secret: Option<SecretReport>,
    /// See [`STANDBY_HEADER`].
    pub(crate) offers_standby: bool,
    /// See [`SUCCEEDS_HEADER`].
    pub(crate) predecessor: Option<MemberId>,
    /// See [`READMITS_HEADER`].
    pub(crate) readmits: bool,
    /// See [`MOVE_OBSTACLE_HEADER`].
    pub(crate) move_obstacle: Option<String>,
    known_incarnations: String,
}

/// Which members have confirmed that the member list in a response is current.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ConfirmedBy {
    Quorum,
    /// None, because the cluster has etcd members. As in etcd, the first response is trusted.
    Mixed,
    /// Only the responder, which may lag. Holds the reason why no quorum confirmed.
    Responder(String),
}

/// What identifies a cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterKey {
    pub(crate) id: ClusterId,
    /// `None` in a cluster with etcd members, and at a member that has not applied it yet.
    pub(crate) nonce: Option<Nonce>,
}

/// Whether a peer belongs to a given cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterMatch {
    Same,
    Unproven,
    Other,
}

impl ClusterKey {
    /// Compares this cluster with what a peer has stated. The ID follows from the flags, so a cluster
    /// that is formed again has the same one. Only the random nonce is proof.
    pub(crate) fn compare(self, id: Option<ClusterId>, nonce: Option<Nonce>) -> ClusterMatch {
        match self.nonce.zip(nonce) {
            _ if id.is_some_and(|id| id != self.id) => ClusterMatch::Other,
            Some((own, other)) if own == other => ClusterMatch::Same,
            Some(_) => ClusterMatch::Other,
            None => ClusterMatch::Unproven,
        }
    }

    /// Compares this cluster with that of any response on the peer port.
    pub(crate) fn compare_sender(self, response: &CallResponse) -> ClusterMatch {
        self.compare(None, Introduction::read(|name| response.header(name)).nonce)
    }
}

impl MembersReport {
    /// Parses the result of a call.
    pub(crate) fn of(result: &Result<CallResponse, impl Clone + Into<CallError>>) -> Self {
        match result {
            Ok(response) => Self::parse(response),
            Err(error) => Self::Silent(error.clone().into()),
        }
    }

    pub(crate) fn parse(response: &CallResponse) -> Self {
        Self::try_parse(response).unwrap_or_else(Self::Unusable)
    }

    fn try_parse(response: &CallResponse) -> Result<Self, String> {
        let header = |name: &str| response.header(name);
        let unexpected = || format!("unexpected response: {}", response.summary());
        let cluster = || {
            let id = header("x-etcd-cluster-id").ok_or("the response has no cluster ID")?;
            ClusterId::parse_hex(id).ok_or_else(|| format!("its cluster ID {id:?} is invalid"))
        };
        let members = || json::decode_members(&response.body).map_err(|error| error.to_string());
        let Introduction { incarnation, nonce, release, .. } = Introduction::read(header);
        let responder = header(MEMBER_HEADER).and_then(MemberId::parse_hex);
        let log: Option<LogSummary> =
            header(LOG_HEADER).and_then(|it| serde_json::from_str(it).ok());

        Ok(match (response.status, header(STATE_HEADER)) {
            (_, Some(STATE_REPAIRING)) => Self::Repairing { nonce, last: log.map(|log| log.last) },
            (_, Some(STATE_FORCING)) => {
                let member = responder.ok_or("the response has no member ID")?;
                Self::Forcing(LogOwner { member, cluster: cluster()? })
            }
            (200, Some(STATE_FORMING)) => Self::Empty(EmptyPeer {
                responder,
                incarnation,
                cluster: cluster()?,
                founders: members()?,
                is_listening: header(LISTENING_HEADER).is_some(),
                callers: header(UNLISTED_HEADER).filter(|ids| !ids.is_empty()).map(String::from),
            }),
            (200, state) => {
                let (cluster, members) = (cluster()?, members()?);
                if members.is_empty() {
                    return Ok(Self::NoMembers(cluster));
                }
                let confirmed_by = match (state, header(CONFIRMED_HEADER)) {
                    (None, _) | (_, Some(UNCONFIRMED_AS_MIXED)) => ConfirmedBy::Mixed,
                    (_, Some(CONFIRMED_BY_QUORUM)) => ConfirmedBy::Quorum,
                    (_, Some(cause)) => ConfirmedBy::Responder(cause.into()),
                    (_, None) => ConfirmedBy::Responder("it reports no confirmation".into()),
                };
                Self::Running(Box::new(ClusterInfo {
                    runs_quorate: state.is_some(),
                    release,
                    responder,
                    incarnation,
                    cluster,
                    nonce,
                    members,
                    confirmed_by,
                    can_vote: header(VOTES_HEADER).is_none(),
                    revision: header(REVISION_HEADER).and_then(|it| it.parse().ok()),
                    may_have_keys: header(NO_KEYS_HEADER).is_none(),
                    process: header(PROCESS_HEADER).map(String::from),
                    links: header(LINKS_HEADER).map(parse_links),
                    log,
                    peer_secret: header(SECRET_REPORT_HEADER)
                        .and_then(|it| serde_json::from_str(it).ok()),
                    offers_standby: header(STANDBY_HEADER).is_some(),
                    predecessor: header(SUCCEEDS_HEADER).and_then(MemberId::parse_hex),
                    readmits: header(READMITS_HEADER).is_some(),
                    move_obstacle: header(MOVE_OBSTACLE_HEADER).map(String::from),
                    known_incarnations: header(KNOWN_HEADER).unwrap_or_default().into(),
                }))
            }
            (403, _) => {
                let has_other_token = header(OTHER_TOKEN_HEADER).is_some();
                Self::Denied { cause: response.summary(), has_other_token }
            }
            (503, _) => Self::Starting,
            // A proxy in front of a closed port responds with these.
            (502 | 504, _) => Self::Silent(unexpected().into()),
            (STATUS_OWN_REQUEST, _) => Self::Own,
            _ => return Err(unexpected()),
        })
    }

    pub(crate) fn running(&self) -> Option<&ClusterInfo> {
        if let Self::Running(info) = self { Some(info) } else { None }
    }

    /// The response of a running member, unless it is known to be of another cluster than `local`.
    pub(crate) fn running_in(&self, local: ClusterKey) -> Option<&ClusterInfo> {
        self.running().filter(|info| info.compare(local) != ClusterMatch::Other)
    }

    /// Whether the peer may have data. That is a reason to wait, but no evidence for any step: a
    /// proxy can deny a request too.
    pub(crate) const fn shows_data(&self) -> bool {
        match self {
            Self::Silent(_) | Self::Own | Self::Starting | Self::Unusable(_) | Self::Empty(_) => {
                false
            }
            Self::Denied { .. }
            | Self::NoMembers(_)
            | Self::Repairing { .. }
            | Self::Forcing(_)
            | Self::Running(_) => true,
        }
    }

    /// The state of the peer, for a message.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Silent(CallError { message: cause, .. })
            | Self::Unusable(cause)
            | Self::Denied { cause, .. } => cause.clone(),
            Self::Own => "this URL leads to this member".into(),
            Self::Starting => "it is starting, or has no data".into(),
            Self::Empty(_) => "it has no cluster yet".into(),
            Self::NoMembers(_) => "it has lost its log, and knows no members".into(),
            Self::Repairing { .. } => "it has damaged files, and waits for a repair".into(),
            Self::Forcing(_) => "it is starting with -force-new-cluster".into(),
            Self::Running(info) => format!("it runs in cluster {}", info.cluster),
        }
    }
}

impl ClusterInfo {
    pub(crate) const fn key(&self) -> ClusterKey {
        ClusterKey { id: self.cluster, nonce: self.nonce }
    }

    pub(crate) fn compare(&self, local: ClusterKey) -> ClusterMatch {
        local.compare(Some(self.cluster), self.nonce)
    }

    pub(crate) fn member(&self, id: MemberId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// The member that has one of these peer URLs.
    pub(crate) fn member_at(&self, urls: &[Url]) -> Option<&Member> {
        self.members.iter().find(|member| member.has_any_peer_url(urls))
    }

    /// Whether a majority of the listed voters passes `test`.
    pub(crate) fn has_majority(&self, test: impl Fn(MemberId) -> bool) -> bool {
        let voters = self.members.iter().filter(|member| !member.learner);
        voters.clone().filter(|voter| test(voter.id)).count() * 2 > voters.count()
    }

    /// The incarnation (data directory ID) by which the responder knows `member`.
    pub(crate) fn incarnation_of(&self, member: MemberId) -> Option<Incarnation> {
        find_incarnation(member, &self.known_incarnations)
    }
}
