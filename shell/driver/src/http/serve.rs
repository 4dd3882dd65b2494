//! Accepts connections and serves them.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use hyper::{Response, StatusCode};
use quorate_core::api::budget::{Budget, Reservation};
use quorate_core::base::http::Reply;
use quorate_core::base::time::Instant;
use quorate_core::base::tls::Failure;
use quorate_core::config::Resources;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tracing::{debug, warn};

use super::complaints::Complaints;
use super::converse::converse;
use super::crowd::{Crowd, Shortage};
use super::{Answer, Call, Outgoing, Request, http2};
use crate::life::Life;
use crate::platform::{Caller, Listener, Pending, Platform};

/// Bytes of a connection and its task, with a request that arrives in one read.
const CONNECTION_BYTES: usize = 8 << 10;

/// Bytes of the buffers of TLS.
const TLS_BYTES: usize = 32 << 10;

/// Answers the requests to one port.
pub(crate) trait Service: Clone + Send + Sync + 'static {
    /// Answers one request of `caller`. Returns nothing if the client is gone.
    fn answer(
        &self,
        request: Request<'_>,
        caller: &Caller,
    ) -> impl Future<Output = Option<Answer>> + Send;

    /// Answers a call of gRPC.
    fn call(&self, call: Call, caller: &Caller) -> impl Future<Output = Response<Outgoing>> + Send {
        let _ = (call, caller);
        let mut refusal = Response::new(Outgoing::EMPTY);
        *refusal.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
        std::future::ready(refusal)
    }
}

/// The limits of one port.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Door {
    /// The name of the port in messages.
    pub(crate) name: &'static str,
    /// Connections at a time.
    pub(crate) connections: usize,
    /// The answer to a connection beyond that limit, which is its argument.
    pub(crate) all_in_use: fn(usize) -> Reply,
    /// How long a connection may take for the head of a request, once that has begun.
    pub(crate) head_timeout: Duration,
    /// How long a connection may lie idle between two requests.
    pub(crate) idle_timeout: Duration,
    /// Bytes that the head of a request may have.
    pub(crate) head_bytes: usize,
    /// Whether clients may speak HTTP/2.
    pub(crate) http2: bool,
    /// What clients may cost. `None` for no limit.
    pub(crate) resources: Option<Resources>,
}

impl Door {
    pub(super) fn send_timeout(&self) -> Option<Duration> {
        self.resources.and_then(|resources| resources.send_timeout)
    }
}

/// A port whose addresses share one limit.
#[derive(Clone, Debug)]
pub(crate) struct Doors {
    pub(super) door: Door,
    room: Arc<Semaphore>,
    budget: Budget,
    crowd: Arc<Crowd>,
    complaints: Arc<Complaints>,
}

impl Doors {
    /// A port with a budget of its own.
    pub(crate) fn new(door: Door) -> Self {
        let limit = door.resources.map_or(usize::MAX, |resources| resources.memory_bytes);
        Self::with_budget(door, Budget::new(limit))
    }

    pub(crate) fn with_budget(door: Door, budget: Budget) -> Self {
        let room = Arc::new(Semaphore::new(door.connections));
        let crowd = Arc::new(Crowd::new(&door));
        Self { door, room, budget, crowd, complaints: Arc::default() }
    }

    /// Lowers the limit to `connections`.
    pub(crate) fn narrow(&self, connections: usize) {
        self.room.forget_permits(self.door.connections.saturating_sub(connections));
        self.crowd.narrow(connections);
    }

    /// Logs why a connection was refused. If the same was just logged for this host, the level is
    /// debug.
    fn complain(&self, now: Instant, origin: &str, failure: &Failure) {
        let port = self.door.name;
        if self.complaints.is_news(now, origin, failure) {
            warn!(port, "refused a connection from {origin}: {failure}");
        } else {
            debug!(port, "refused a connection from {origin}: {failure}");
        }
    }
}

/// What the connections to one address share.
pub(super) struct Place<P, S> {
    pub(super) platform: P,
    pub(super) life: Life,
    pub(super) doors: Doors,
    pub(super) service: S,
}

/// Serves one address until the node drains.
pub(crate) async fn listen<P: Platform, S: Service>(
    platform: P,
    life: Life,
    mut listener: P::Listener,
    doors: Doors,
    service: S,
) {
    let place = Arc::new(Place { platform, life, doors, service });
    let Place { platform, life, doors, .. } = &*place;
    loop {
        let accepted = tokio::select! {
            biased;
            () = life.draining() => return,
            accepted = listener.accept() => accepted,
        };
        let pending = match accepted {
            Ok(pending) => pending,
            Err(error) => {
                doors.crowd.accept_failed(platform, &error).await;
                continue;
            }
        };
        let Ok(permit) = Arc::clone(&doors.room).try_acquire_owned() else {
            doors.crowd.turn_away(platform, life, pending, Shortage::Connections).await;
            continue;
        };
        let Ok(overhead) = doors.budget.connect(CONNECTION_BYTES) else {
            doors.crowd.turn_away(platform, life, pending, Shortage::Memory).await;
            continue;
        };
        life.spawn(platform, serve(Arc::clone(&place), pending, permit, overhead));
    }
}

/// Does the handshake. The connection may be idle before it. Once begun, the handshake may take as
/// long as the head of a request.
async fn establish<P: Platform, S: Service>(
    place: &Place<P, S>,
    pending: P::Pending,
) -> Option<(P::Stream, Caller)> {
    let Place { platform, life, doors, .. } = place;
    let origin = pending.origin().to_owned();
    tokio::select! {
        biased;
        () = pending.begins() => {}
        () = life.draining() => return None,
        () = platform.sleep(doors.door.idle_timeout) => return None,
    }
    let established = tokio::select! {
        biased;
        established = pending.establish() => established,
        () = life.draining() => return None,
        () = platform.sleep(doors.door.head_timeout) => return None,
    };
    match established {
        Ok(established) => Some(established),
        Err(failure) => {
            doors.complain(platform.mono(), &origin, &failure);
            None
        }
    }
}

async fn serve<P: Platform, S: Service>(
    place: Arc<Place<P, S>>,
    pending: P::Pending,
    _permit: OwnedSemaphorePermit,
    mut overhead: Reservation,
) {
    // The handshake needs more memory than the connection, so it has its own.
    let Some((stream, caller)) = Box::pin(establish(&place, pending)).await else { return };
    let mut reserve = |bytes| {
        let reserved = overhead.grow(bytes).map(|()| overhead.account().requests());
        reserved.inspect_err(|_| place.doors.crowd.log(&place.platform, Shortage::Memory)).ok()
    };
    if let Some(account) = reserve(if caller.secure { TLS_BYTES } else { 0 })
        && let Some((stream, arrived)) = converse(&place, stream, &caller, &account).await
        && reserve(http2::CONNECTION_BYTES).is_some()
    {
        Box::pin(http2::converse(place, stream, arrived, caller, account)).await;
    }
}
