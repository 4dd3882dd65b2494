//! How a member refuses a v3 call because of its phase, and how a proxy recognizes that.
//!
//! Such a call has had no effect, so another member can take it. Each client must be told in the
//! form that makes it try one.

use alloc::format;

use super::client_version::ClientApiVersion;
use super::error::RpcError;
use super::method::{RpcMethod, Streaming};
use super::status::{GrpcCode, Status, decode_message};
use crate::api::not_serving::{PREFIX, not_serving_cause, with_headers};
use crate::base::fitness::Impairment;
use crate::base::http::Reply;
use crate::base::phase::Phase;
use crate::base::time::Duration;
use crate::base::url::Url;
use crate::interface::View;

/// The refusal of a v3 call.
pub(crate) fn status(view: &View) -> Status {
    Status::new(GrpcCode::Unavailable, [PREFIX, &not_serving_cause(view)].concat())
}

/// Marks the JSON reply for `status`, if that is such a refusal.
pub fn mark_unapplied(status: &Status, reply: Reply) -> Reply {
    if status.is_not_serving() { with_headers(reply) } else { reply }
}

/// Whether a member that has responded with this `grpc-message` has refused the call unapplied.
pub fn is_unapplied_call(message: &[u8]) -> bool {
    let status = Status::new(GrpcCode::Unavailable, decode_message(message));
    status.is_not_serving() || status.is(RpcError::NotForLearners)
}

/// How long a new HTTP/2 connection waits for its handshake. gRPC uses the connections that are ready
/// first, and retries a refused stream only once. So a refusing member lets the others win that race.
pub fn handshake_delay(view: &View) -> Option<Duration> {
    let is_cut_off =
        view.phase() == Phase::Starting { is_stalled: true, awaits_other_starts: false };
    (is_cut_off || view.fitness().has(Impairment::LongCatchUp))
        .then_some(Duration::from_millis(250))
}

/// How a gRPC call is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrpcRefusal {
    /// `None` resets the stream with `REFUSED_STREAM`, which gRPC itself retries once.
    pub status: Option<Status>,
    /// Whether GOAWAY comes first, so that the client connects again.
    pub goes_away: bool,
}

impl GrpcRefusal {
    /// Chooses the form of a `status`, if that is a refusal because of the phase. `authority` is the
    /// address that the client has dialled.
    ///
    /// etcd's Go client repeats a range and resumes a stream after any `Unavailable`, so those name
    /// the cause. It repeats a write only after the exact error of a learner: since 3.5, and if it has
    /// several endpoints. Behind the gateway or a load balancer it has one. There, and for all other
    /// clients, only gRPC's own retry on another connection is left.
    pub fn of(
        status: &Status,
        method: RpcMethod,
        client: ClientApiVersion,
        authority: &str,
        view: &View,
    ) -> Option<Self> {
        if !status.is_not_serving() {
            return None;
        }
        let goes_away = !client.retries_after_learner() || is_relayed(authority, view);
        let status = if method == RpcMethod::Range || method.streams() != Streaming::None {
            Some(status.clone())
        } else if goes_away && !view.fitness().has(Impairment::ClusterNotStarted) {
            None
        } else if client.retries_after_learner() {
            Some(RpcError::NotForLearners.into())
        } else {
            // No other member serves either, so the cause is of more use than a single retry.
            Some(status.clone())
        };
        Some(Self { status, goes_away })
    }
}

/// Whether the client has dialled an address that no member advertises. That may also be an alias
/// of this member, which costs the client a new connection.
fn is_relayed(authority: &str, view: &View) -> bool {
    let Ok(dialled) = Url::parse(&format!("http://{authority}")) else { return false };
    let own = view.status().into_iter().flat_map(|status| status.client_urls.iter());
    let published = view.cluster.iter().flat_map(|member| &member.client_urls);
    let mut known = own.cloned().chain(published.filter_map(|url| Url::parse(url).ok()));
    !known.any(|url| {
        url.port() == dialled.port()
            && (url.canonical_host() == dialled.canonical_host()
                || url.is_local() && dialled.is_local())
    })
}
