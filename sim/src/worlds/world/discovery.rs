//! The front end of a discovery service. It serves HTTP or gRPC on the clients' host, passes each call
//! to a real service or to the model, and injects faults on the way.

pub(super) mod backend;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::{Ready, pending, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::combinators::WithTrailers;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response, Version};
use quorate_core::base::http::{Call, CallResponse, Method};
use quorate_core::base::tls::TlsRole;
use quorate_shell::http::Io;
use quorate_shell::{Endpoint, Listener as _, PendingConnection as _, Platform as _};
use tokio::sync::oneshot;

use super::platform::SimPlatform;
use super::sleep::Sleep;
use super::tcp::SimListener;
use super::{MS, World, WorldState};
use crate::environment::discovery::{Discovery, DiscoveryFault, Handled, errors};
use crate::rng::{RngStream, SimRng, Traffic};
use crate::scenario::deployment::{Deployment, SERVICE_PORTS};

type Body = WithTrailers<Full<Bytes>, Ready<Option<Result<HeaderMap, Infallible>>>>;

/// One call in this many gets a transient error, until the run has had its share.
const ERROR_ODDS: u64 = 16;

/// The state of the front end.
#[derive(Debug, Default)]
pub(super) struct DiscoveryService {
    pub(super) model: Discovery,
    /// The model's pending long polls, by their numbers.
    polls: BTreeMap<u64, oneshot::Sender<CallResponse>>,
    /// The real service, which replaces the model's keys.
    pub(super) backend: Option<Endpoint>,
    /// The response to all calls, in an error case.
    pub(super) denial: Option<CallResponse>,
    /// Draws the transient errors.
    rng: Option<SimRng>,
}

/// An error that ends a call without a response.
#[derive(Debug, thiserror::Error)]
#[error("the call is lost")]
struct Dropped;

impl DiscoveryService {
    pub(super) fn set_fault(&mut self, fault: Option<DiscoveryFault>) {
        self.model.set_fault(fault);
        self.complete_polls();
    }

    fn complete_polls(&mut self) {
        for (number, response) in self.model.take_ready() {
            if let Some(poll) = self.polls.remove(&number) {
                // The caller may have gone.
                let _ = poll.send(response);
            }
        }
    }
}

impl World {
    /// Starts the service, with the token of the deployment.
    pub(super) fn begin_discovery(&self, platform: &SimPlatform, deployment: &Deployment) {
        let (options, host) = (&deployment.options, platform.process.host);
        let size = options.members.to_string();
        self.lock().discovery.model =
            Discovery::for_run(options, &deployment.token_path(), Some(&size));
        let seed = self.lock().scenario.seed;
        self.lock().discovery.rng = Some(SimRng::new(seed, RngStream::Surroundings));
        for (name, port) in SERVICE_PORTS {
            self.lock().ports.insert((name.to_owned(), port), host);
            self.lock().certificates.add_names(host, &[name.to_owned()], &[]);
            let listener = SimListener::new(self, platform.process, port, port == 443)
                .expect("the port is free");
            platform.spawn(serve(platform.clone(), listener, options.discovery_v3 > 0));
        }
    }
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for SimPlatform {
    fn execute(&self, task: F) {
        self.spawn(task);
    }
}

async fn serve(platform: SimPlatform, mut listener: SimListener, is_grpc: bool) {
    while let Ok(accepted) = listener.accept().await {
        let Ok((stream, _)) = accepted.establish().await else { continue };
        let (caller, executor, io) = (platform.clone(), platform.clone(), Io::new(stream));
        let service = service_fn(move |request| handle(caller.clone(), request));
        platform.spawn(async move {
            // The caller notices a failed connection.
            let _ = if is_grpc {
                http2::Builder::new(executor)
                    .auto_date_header(false)
                    .serve_connection(io, service)
                    .await
            } else {
                http1::Builder::new().auto_date_header(false).serve_connection(io, service).await
            };
        });
    }
}

async fn handle(
    platform: SimPlatform,
    request: Request<Incoming>,
) -> Result<Response<Body>, Dropped> {
    let is_grpc = request.version() == Version::HTTP_2;
    let call = read_call(request, is_grpc).await.ok_or(Dropped)?;
    let world = &platform.world;
    world.lock().maybe_drop_call()?;
    if let Some(error) = world.lock().refuse_call(&call) {
        return Ok(to_response(error, is_grpc));
    }
    let backend = world.lock().discovery.backend.clone();
    let handled = match backend.filter(|_| !world.lock().discovery.model.is_down()) {
        Some(to) => {
            let reply = backend::forward(&platform, &to, &call).await.ok_or(Dropped)?;
            let mut state = world.lock();
            state.stats.guide_forwarded += 1;
            state.discovery.model.reply_with(reply)
        }
        None => world.lock().serve_from_model(&call),
    };
    let reply = match handled {
        Handled::Ready(reply, late_ms) => {
            Sleep::new(world.clone(), late_ms * MS).await;
            reply
        }
        Handled::Lost => pending().await,
        Handled::Pending(number) => {
            let (sender, receiver) = oneshot::channel();
            world.lock().discovery.polls.insert(number, sender);
            receiver.await.map_err(|_| Dropped)?
        }
    };
    world.lock().maybe_drop_call()?;
    let error = world.lock().draw_error(|| errors::after_effect(&call));
    Ok(to_response(error.unwrap_or(reply), is_grpc))
}

async fn read_call(request: Request<Incoming>, is_grpc: bool) -> Option<Call> {
    let (head, body) = request.into_parts();
    let body =
        if is_grpc { read_message(body).await? } else { body.collect().await.ok()?.to_bytes() };
    let method = if head.method == hyper::Method::PUT { Method::Put } else { Method::Get };
    // The model recognizes gRPC by a timeout, which a watch need not send.
    let mut headers = vec![("grpc-timeout".to_owned(), "0m".to_owned())];
    for (name, value) in &head.headers {
        headers.push((name.to_string(), value.to_str().ok()?.to_owned()));
    }
    let (url, timeout) = (head.uri.to_string(), Duration::MAX);
    Some(Call { method, url, headers, body, timeout, role: TlsRole::Public, via: None })
}

/// Reads the first gRPC message. The request of a watch does not end after it.
async fn read_message(mut body: Incoming) -> Option<Bytes> {
    let mut bytes = Vec::new();
    loop {
        bytes.extend_from_slice(body.frame().await?.ok()?.data_ref()?);
        if let Some(([_, length @ ..], rest)) = bytes.split_first_chunk::<5>()
            && let Some(message) = rest.get(..u32::from_be_bytes(*length) as usize)
        {
            return Some(Bytes::copy_from_slice(message));
        }
    }
}

fn to_response(
    CallResponse { status, headers, mut body }: CallResponse,
    is_grpc: bool,
) -> Response<Body> {
    let mut head = Response::builder().status(status);
    for (name, value) in headers {
        head = head.header(name, value);
    }
    let mut trailers = None;
    if is_grpc {
        trailers = head.headers_mut().map(std::mem::take);
        head = head.header("content-type", "application/grpc");
        // A failure has no message.
        if !body.is_empty() {
            body = [&[0][..], &(body.len() as u32).to_be_bytes(), &body].concat().into();
        }
    }
    head.body(Full::new(body).with_trailers(ready(trailers.map(Ok))))
        .expect("the model's responses are valid")
}

impl WorldState {
    /// The error that keeps a call from the service, if there is one.
    fn refuse_call(&mut self, call: &Call) -> Option<CallResponse> {
        let denial = self.discovery.denial.clone();
        self.stats.guide_denials += u64::from(denial.is_some());
        denial.or_else(|| self.draw_error(|| errors::before_effect(call)))
    }

    fn draw_error(&mut self, choices: impl FnOnce() -> Vec<CallResponse>) -> Option<CallResponse> {
        let rng = self.discovery.rng.as_mut()?;
        if self.stats.guide_errors >= self.scenario.options.discovery_errors
            || rng.below(ERROR_ODDS) > 0
        {
            return None;
        }
        self.stats.guide_errors += 1;
        let mut choices = choices();
        Some(choices.swap_remove(rng.index(choices.len())))
    }

    fn serve_from_model(&mut self, call: &Call) -> Handled {
        let handled = self.discovery.model.serve(call);
        self.discovery.complete_polls();
        if let Some(supervisor) = &mut self.supervisor {
            supervisor.guide.on_registrations(&self.discovery.model.names());
        }
        handled
    }

    /// Each failure costs a backoff, so only few runs would register among their faults at the full rate.
    fn maybe_drop_call(&mut self) -> Result<(), Dropped> {
        let rng = &mut self.rngs.network.next(None, None, Traffic::Call);
        let is_lost = self.healthy.is_none() && rng.hit_ppm(self.options().http_fail_ppm / 4);
        self.stats.http_failed += u64::from(is_lost);
        if is_lost { Err(Dropped) } else { Ok(()) }
    }
}
