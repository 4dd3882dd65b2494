//! What a member's [phase](crate::base::phase) means for a call, and for the service manager.

use super::v2::error::{V2Code, V2Error};
use super::v3::admission::{check_in_service, is_always_served, is_v3_support_undecided};
use super::v3::{RpcError, RpcMethod, Status, unapplied};
use super::{lacks_leader, not_serving};
use crate::base::fitness::Impairment;
use crate::base::http::Reply;
use crate::base::phase::Phase;
use crate::base::time::Duration;
use crate::interface::View;

#[cfg(test)]
mod tests;

/// How long a call waits although the start has stalled, if no other member serves either. A script
/// may just have started the missing member. And etcd's Go client gives up after 100 refusals, so
/// instant ones would end its call long before its deadline.
const BRIEF_WAIT: Duration = Duration::from_secs(2);

/// The least time that a refusal leaves a client for trying another member.
const MIN_RETRY_TIME: Duration = Duration::from_millis(500);

/// How long a renewal waits for a start. Its lease is running out, and another member could renew it.
const MAX_RENEWAL_WAIT: Duration = Duration::from_millis(500);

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
    /// The member's own status. It must know its users to authorize that.
    Status,
    /// A backup of its state, which a survivor serves without a quorum.
    Backup,
    /// Its state. It must have caught up, or a client could read older data than before a restart.
    State,
    /// The cluster.
    Cluster,
}

/// What happens to a call now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallVerdict {
    /// It may begin.
    Serve,
    /// It waits for another verdict, at most for [`CallNeeds::max_wait`].
    Wait,
    /// It waits, unless another call does. A script checks a new member with one call. But a balancer
    /// would send each worker of an application here in turn, and hold them all until the start ends.
    WaitAlone,
    /// It is refused, unless the verdict changes within this time.
    RefuseAfter(Duration),
}

impl CallNeeds {
    /// A read of the v2 API without a quorum.
    pub const V2_STATE: Self = Self { source: Source::State, method: None, needs_leader: false };

    /// A write, a quorum read or a watch of the v2 API.
    pub const V2_CLUSTER: Self = Self { source: Source::Cluster, ..Self::V2_STATE };

    /// The needs of a v3 call. `is_local` marks one that only reads this member's state.
    /// `needs_leader` means that the client prefers an error to a member without a leader.
    pub fn v3(method: RpcMethod, is_local: bool, needs_leader: bool) -> Self {
        let source = match method {
            RpcMethod::HealthCheck => Source::Process,
            RpcMethod::Snapshot => Source::Backup,
            _ if is_always_served(method) => Source::Status,
            _ if is_local => Source::State,
            _ => Source::Cluster,
        };
        // A renewal waits for the next leader in the node, so its stream may open without one.
        let needs_leader =
            needs_leader && !is_always_served(method) && method != RpcMethod::LeaseKeepAlive;
        Self { source, method: Some(method), needs_leader }
    }

    /// Decides about the call.
    pub fn verdict(self, view: &View) -> CallVerdict {
        let refuse = CallVerdict::RefuseAfter(Duration::ZERO);
        if self.has_source(view) {
            // An election is a delay. Once it is overdue, the call begins, and fails with `no leader`.
            let awaits_leader = self.needs_leader && view.leader.is_none() && !lacks_leader(view);
            let awaits_v3 = self.method.is_some_and(|it| is_v3_support_undecided(it, view));
            return if awaits_leader || awaits_v3 { CallVerdict::Wait } else { CallVerdict::Serve };
        }
        let is_long = view.fitness().has(Impairment::LongCatchUp);
        match view.phase() {
            // A stalled member may yet turn out to be a survivor.
            Phase::Starting { .. } if self.source == Source::Backup => CallVerdict::Wait,
            Phase::Starting { is_stalled: false, .. } if is_long => CallVerdict::WaitAlone,
            Phase::Starting { is_stalled: false, .. } => CallVerdict::Wait,
            Phase::Starting { awaits_other_starts: true, .. } => {
                CallVerdict::RefuseAfter(BRIEF_WAIT)
            }
            // The start has stalled, or has been interrupted, or the member is out of service.
            Phase::Starting { .. } | Phase::Draining { .. } | Phase::Serving => refuse,
        }
    }

    /// A draining member serves the calls that still arrive, because they have crossed its GOAWAY.
    fn has_source(self, view: &View) -> bool {
        match self.source {
            Source::Process => true,
            Source::Status => view.knows_users(),
            Source::Backup => view.serves_local_backup(),
            Source::State => view.ready,
            Source::Cluster => view.ready && !view.phase().is_starting(),
        }
    }

    /// How long the call may wait at a member in this `phase`, if its client has `time_left`. A start
    /// can make progress for minutes, so the refusal must come while the client can still use it.
    pub fn max_wait(
        self,
        phase: Option<Phase>,
        time_left: Option<Duration>,
        request_timeout: Duration,
    ) -> Duration {
        if phase.is_some_and(|phase| !phase.is_starting()) {
            return request_timeout;
        }
        if self.method == Some(RpcMethod::LeaseKeepAlive) {
            return MAX_RENEWAL_WAIT;
        }
        time_left.map_or(request_timeout, |left| left.saturating_sub(MIN_RETRY_TIME.max(left / 5)))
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
        let error = V2Error::new(V2Code::RaftInternal, &*self.refusal(view).message);
        not_serving::with_headers(error.reply(view.cluster_id))
    }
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
        Phase::Starting { is_stalled, awaits_other_starts } => {
            awaits_other_starts && (is_stalled || report == LastReport::Member)
        }
        Phase::Serving => view.ready,
        Phase::Draining { .. } => false,
    }
}
