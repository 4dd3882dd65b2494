//! What a member's [phase](crate::base::phase) means for a client, and for the service manager.
//!
//! etcd's client port is silent until the member serves, and all clients are built for that. This port
//! must respond earlier, with the status, the probes and the backup of a survivor. So a starting member
//! is *slow*, which makes clients leave it as well:
//!
//! | | no other member can be serving | others may be serving |
//! |---|---|---|
//! | HTTP/2 handshake | at once | once this member serves, or has had its data and no leader for [`handshake_delay`] |
//! | a gRPC call that it cannot serve | waits, and gets the cause before its deadline | GOAWAY |
//! | an HTTP request that it cannot serve | waits for the request timeout | the same, and `/version` too |

use super::router::ViewResource;
use super::v2::error::{V2Code, V2Error};
use super::v3::admission::{check_in_service, is_v3_support_undecided};
use super::v3::method::Streaming;
use super::v3::{RpcError, RpcMethod, RpcRequest, Status, unapplied};
use super::{lacks_leader, not_serving};
use crate::base::http::prefer::PREFER_NO_WAIT;
use crate::base::http::{PROXY_HEADER, Reply, RequestHead, reply};
use crate::base::phase::Phase;
use crate::base::time::Duration;
use crate::interface::View;

#[cfg(test)]
mod tests;

/// How long a call waits if its client should soon try another member. An ordinary restart is faster.
const BRIEF_WAIT: Duration = Duration::from_millis(500);

/// The range of the time that a refusal has for reaching its client before the deadline.
const MIN_REFUSAL_TIME: Duration = Duration::from_millis(50);
const MAX_REFUSAL_TIME: Duration = Duration::from_millis(500);

/// The query with which a survey asks for a member list that may lack all client URLs.
const PROVISIONAL_QUERY: &str = "provisional=true";

/// How a client gets to another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// Only its own timeout moves it on, and it would take any earlier error for the cluster's. That
    /// holds for HTTP clients, and for gRPC clients that call before the handshake is complete.
    UntilTimeout,
    /// It uses only connections with a complete handshake, and repeats the calls that a GOAWAY excludes.
    UntilGoAway,
    /// It has asked for a refusal with the cause, and then tries the next member.
    UntilRefusal,
}

impl Patience {
    /// The patience of an HTTP client.
    pub fn of_http(head: &RequestHead) -> Self {
        Self::UntilTimeout
            .unless_asked(head.header(PREFER_NO_WAIT.0), head.header(PROXY_HEADER).is_some())
    }

    /// Applies the request's header `Prefer`. The proxies of all releases fail over after a refusal, so
    /// their mark means the same.
    #[must_use]
    pub fn unless_asked(self, prefer: Option<&str>, is_proxied: bool) -> Self {
        let mut preferences = prefer.into_iter().flat_map(|list| list.split(','));
        let has_asked = preferences.any(|it| it.trim().eq_ignore_ascii_case(PREFER_NO_WAIT.1));
        if has_asked || is_proxied { Self::UntilRefusal } else { self }
    }
}

/// When a member completes the handshake of a new HTTP/2 connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshake {
    /// At once.
    Now,
    /// Once this state has lasted for [`handshake_delay`], because the client may want this very
    /// member's status or backup.
    Late,
    /// Not in this state. A handshake attracts calls, and gRPC cannot repeat a large one elsewhere.
    Withheld,
}

impl Handshake {
    /// Decides from the current view. A waiting connection asks again after each change.
    pub fn of(view: &View) -> Self {
        match view.phase() {
            // Without its data, the member has no status or backup to offer. With a leader, the other
            // members have better ones.
            Phase::Starting { others_may_serve: true, .. } => {
                let has_data = view.knows_users() || view.serves_local_backup();
                if has_data && view.leader.is_none() { Self::Late } else { Self::Withheld }
            }
            Phase::Draining { .. } if !view.ready => Self::Withheld,
            Phase::Starting { .. } | Phase::Serving | Phase::Draining { .. } => Self::Now,
        }
    }
}

/// The delay of a [late](Handshake::Late) handshake. One fits into the 5 s of `etcdctl`, and two do not.
///
/// gRPC repeats a call only once. So the delay varies, or two starting members would offer their
/// connections at the same moment.
pub const fn handshake_delay(random: u64) -> Duration {
    Duration::from_millis(2500 + random % 500)
}

/// What a call needs from the member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallNeeds {
    source: Source,
    /// `None` for the v2 API.
    method: Option<RpcMethod>,
    needs_leader: bool,
}

/// Where the response to a call comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// The process. It always responds.
    Process,
    /// The process, but load balancers take the response for a sign that the member serves.
    Version,
    /// The member's own status. It must know its users to authorize that.
    Status,
    /// Its own member list, once that has a client URL. Clients replace their endpoints with the
    /// listed URLs, and a health check of no URLs would pass.
    Members,
    /// A backup of its state, which a survivor serves without a quorum.
    Backup,
    /// Its state. It must have caught up, or a client could read older data than before a restart.
    State,
    /// The cluster.
    Cluster,
}

impl CallNeeds {
    /// A read of the v2 API without a quorum.
    pub const V2_STATE: Self = Self { source: Source::State, method: None, needs_leader: false };

    /// A write, a quorum read or a watch of the v2 API.
    pub const V2_CLUSTER: Self = Self { source: Source::Cluster, ..Self::V2_STATE };

    /// A member list of the v2 API.
    pub const V2_MEMBERS: Self = Self { source: Source::Members, ..Self::V2_STATE };

    /// `GET /version`. It succeeds after its wait in any case.
    pub const VERSION: Self = Self { source: Source::Version, ..Self::V2_STATE };

    /// The needs of a request for `resource`, if that is a member list. A survey takes any list,
    /// because the status shows the founders that still wait.
    pub fn of_member_list(resource: ViewResource, head: &RequestHead) -> Option<Self> {
        let is_list = matches!(resource, ViewResource::Members | ViewResource::Machines);
        (is_list && head.query != PROVISIONAL_QUERY).then_some(Self::V2_MEMBERS)
    }

    /// The needs of a v3 request with one response. See [`Self::v3`].
    pub fn of_request(request: &RpcRequest, needs_leader: bool) -> Self {
        let is_local = match request {
            RpcRequest::Range(range) => range.serializable,
            RpcRequest::MemberList(list) => !list.linearizable,
            _ => false,
        };
        Self::v3(request.method(), is_local, needs_leader)
    }

    /// The needs of a v3 call. `is_local` marks one that only reads this member's state.
    /// `needs_leader` means that the client prefers an error to a member without a leader.
    pub fn v3(method: RpcMethod, is_local: bool, needs_leader: bool) -> Self {
        let source = match method {
            RpcMethod::HealthCheck => Source::Process,
            RpcMethod::Snapshot => Source::Backup,
            RpcMethod::Status => Source::Status,
            RpcMethod::MemberList if is_local => Source::Members,
            _ if is_local => Source::State,
            _ => Source::Cluster,
        };
        // A renewal waits for the next leader in the node, so its stream may open without one.
        let needs_leader = needs_leader
            && !matches!(source, Source::Process | Source::Status | Source::Members)
            && method != RpcMethod::LeaseKeepAlive;
        Self { source, method: Some(method), needs_leader }
    }

    /// Whether the call may begin.
    pub fn are_met(self, view: &View) -> bool {
        // An election is a delay. Once it is overdue, the call begins, and fails with `no leader`.
        let awaits_leader = self.needs_leader && view.leader.is_none() && !lacks_leader(view);
        let awaits_v3 = self.method.is_some_and(|it| is_v3_support_undecided(it, view));
        self.has_source(view) && !awaits_leader && !awaits_v3
    }

    /// A draining member serves the calls that still arrive, because they have crossed its GOAWAY.
    fn has_source(self, view: &View) -> bool {
        match self.source {
            Source::Process => true,
            Source::Version => {
                !matches!(view.phase(), Phase::Starting { others_may_serve: true, .. })
            }
            Source::Status => view.knows_users(),
            Source::Members => {
                // The v2 list needs no login.
                let can_authorize = self.method.is_none() || view.knows_users();
                let has_client_url = || view.cluster.iter().any(|it| !it.client_urls.is_empty());
                view.ready || can_authorize && has_client_url()
            }
            Source::Backup => view.serves_local_backup(),
            Source::State => view.ready,
            Source::Cluster => view.ready && !view.phase().is_starting(),
        }
    }

    /// How long a call may wait in all, while its needs are not met. `None` is no limit. `time_left` is
    /// the time from the start of the wait until the client's deadline.
    pub fn max_wait(
        self,
        view: &View,
        patience: Patience,
        time_left: Option<Duration>,
        request_timeout: Duration,
    ) -> Option<Duration> {
        let Phase::Starting { is_stalled, others_may_serve, .. } = view.phase() else {
            // Without the source, the start has been interrupted, or the member is out of service.
            return Some(if self.has_source(view) { request_timeout } else { Duration::ZERO });
        };
        let until_deadline = time_left
            .map(|left| left.saturating_sub((left / 20).clamp(MIN_REFUSAL_TIME, MAX_REFUSAL_TIME)));
        let usual = until_deadline.unwrap_or(request_timeout);
        match patience {
            // The member may yet turn out to be a survivor.
            _ if self.source == Source::Backup => Some(usual),
            Patience::UntilRefusal if is_stalled || self.source == Source::Version => {
                Some(Duration::ZERO)
            }
            Patience::UntilRefusal if others_may_serve => Some(usual.min(BRIEF_WAIT)),
            Patience::UntilRefusal | Patience::UntilTimeout => Some(usual),
            Patience::UntilGoAway if others_may_serve => Some(Duration::ZERO),
            // A firewall that rejects connections makes running peers look stopped. So the streams,
            // which have no deadline, end after a while, and their clients resume them at any member.
            Patience::UntilGoAway => until_deadline.or_else(|| match self.method {
                Some(RpcMethod::LeaseKeepAlive) => Some(BRIEF_WAIT),
                Some(method) if method.streams() != Streaming::None => Some(request_timeout),
                _ => None,
            }),
        }
    }

    /// The error for a v3 call that is not served.
    pub fn refusal(self, view: &View) -> Status {
        match check_in_service(view) {
            Err(status) => status,
            Ok(()) if view.phase() == Phase::Serving => RpcError::TimedOut.into(),
            Ok(()) => unapplied::status(view),
        }
    }

    /// The reply to a v2 request that is not served.
    pub fn v2_refusal(self, view: &View) -> Reply {
        let cause = self.refusal(view).message;
        not_serving::with_headers(match self.source {
            // The members API has its own format for errors.
            Source::Members => reply::with_cluster(reply::message(503, &cause), view.cluster_id),
            _ => V2Error::new(V2Code::RaftInternal, &*cause).reply(view.cluster_id),
        })
    }
}

/// Whether a gRPC call that has failed with `status` gets a GOAWAY instead, so that gRPC repeats it. The
/// member may have begun to serve since the refusal, and the second attempt then succeeds there too.
pub fn is_go_away(status: &Status, method: RpcMethod, patience: Patience, view: &View) -> bool {
    status.is_not_serving()
        && patience == Patience::UntilGoAway
        && !matches!(view.phase(), Phase::Starting { others_may_serve: false, .. })
        // A backup is asked of one particular member.
        && method != RpcMethod::Snapshot
}

/// What a node has last logged about its readiness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastReport {
    /// Nothing.
    None,
    /// A member has said what it waits for, or that it serves.
    Member,
    /// A proxy has. It has no data, so its restart endangers no quorum.
    Proxy,
}

/// Whether the service manager may consider the start complete, and let a rollout continue.
///
/// That is when the member serves, with one exception. Scripts start the members one after the other,
/// and would block for good on a member that waits for the next one. Such a member first gets the
/// time to say what it waits for.
pub fn has_started(view: &View, report: LastReport) -> bool {
    match view.phase() {
        _ if report == LastReport::Proxy => true,
        Phase::Starting { is_stalled, awaits_other_starts, .. } => {
            awaits_other_starts && (is_stalled || report == LastReport::Member)
        }
        Phase::Serving => view.ready,
        Phase::Draining { .. } => false,
    }
}
