//! Serves the model of a discovery service over HTTP, on the clients' host, which has no faults.
//! Failures are injected in the model, or into single calls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use quorate_core::base::http::{Call, CallResponse, Method};
use quorate_core::base::tls::TlsRole;
use quorate_shell::http::Io;
use quorate_shell::{Listener as _, PendingConnection as _, Platform as _};
use tokio::sync::Notify;

use super::super::platform::SimPlatform;
use super::super::sleep::Sleep;
use super::super::tcp::SimListener;
use super::super::{MS, World, WorldState};
use crate::environment::discovery::{Discovery, Handled};
use crate::environment::members::CLIENT_PORT;
use crate::rng::Traffic;

/// The model, and the state that HTTP needs.
#[derive(Debug)]
pub(super) struct DiscoveryModel {
    pub(super) discovery: Discovery,
    /// The responses to completed long polls, by the numbers that the model assigned.
    completed: BTreeMap<u64, CallResponse>,
    /// Notified when there are new responses.
    notify: Arc<Notify>,
}

impl DiscoveryModel {
    pub(super) fn new(discovery: Discovery) -> Self {
        Self { discovery, completed: BTreeMap::new(), notify: Arc::default() }
    }
}

/// An error that drops the connection without a response.
#[derive(Debug, thiserror::Error)]
#[error("the call is lost")]
struct Dropped;

/// Accepts and serves connections.
pub(super) async fn serve(platform: SimPlatform) {
    let bound = SimListener::new(&platform.world, platform.process, CLIENT_PORT, false);
    let Some(mut port) = bound else { return };
    while let Ok(accepted) = port.accept().await {
        let Ok((stream, _)) = accepted.establish().await else { continue };
        let world = platform.world.clone();
        let service = service_fn(move |request| handle(world.clone(), request));
        platform.spawn(async move {
            // The caller notices a failed connection.
            let _ = http1::Builder::new().serve_connection(Io::new(stream), service).await;
        });
    }
}

async fn handle(
    world: World,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Dropped> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.map_err(|_| Dropped)?.to_bytes();
    let method = match head.method {
        hyper::Method::GET => Method::Get,
        hyper::Method::PUT => Method::Put,
        _ => Method::Other,
    };
    let call = Call {
        method,
        url: head.uri.to_string(),
        headers: Vec::new(),
        body,
        timeout: Duration::MAX,
        role: TlsRole::Public,
        via: None,
    };
    let served = world.lock().serve_discovery(&call)?;
    let reply = match served {
        Handled::Ready(reply, late_ms) => {
            Sleep::new(world.clone(), late_ms * MS).await;
            reply
        }
        Handled::Lost => std::future::pending().await,
        Handled::Pending(number) => long_poll(&world, number).await,
    };
    let response = to_response(reply);
    if world.lock().is_call_lost() { Err(Dropped) } else { Ok(response) }
}

async fn long_poll(world: &World, number: u64) -> CallResponse {
    let notify = Arc::clone(&world.lock().discovery.model.notify);
    loop {
        let mut notified = std::pin::pin!(notify.notified());
        notified.as_mut().enable();
        if let Some(reply) = world.lock().discovery.model.completed.remove(&number) {
            return reply;
        }
        notified.await;
    }
}

fn to_response(reply: CallResponse) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(reply.body));
    *response.status_mut() = StatusCode::from_u16(reply.status).expect("a status of the model");
    for (name, value) in reply.headers {
        let name = HeaderName::try_from(name).expect("a name of the model");
        let value = HeaderValue::try_from(value).expect("a value of the model");
        response.headers_mut().append(name, value);
    }
    response
}

impl WorldState {
    /// Passes a call to the model, unless it is lost on its way.
    fn serve_discovery(&mut self, call: &Call) -> Result<Handled, Dropped> {
        if self.is_call_lost() {
            return Err(Dropped);
        }
        let DiscoveryModel { discovery, completed, notify } = &mut self.discovery.model;
        let served = discovery.serve(call);
        let ready = discovery.take_ready();
        if !ready.is_empty() {
            completed.extend(ready);
            notify.notify_waiters();
        }
        Ok(served)
    }

    fn is_call_lost(&mut self) -> bool {
        let rng = &mut self.rngs.network.next(None, None, Traffic::Call);
        let lost = self.healthy.is_none() && rng.hit_ppm(self.options().http_fail_ppm);
        self.stats.http_failed += u64::from(lost);
        lost
    }
}
