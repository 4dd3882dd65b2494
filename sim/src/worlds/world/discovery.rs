//! Serves the model of a discovery service over HTTP or gRPC, on the clients' host, which has no faults.
//! Failures are injected in the model, or into single calls.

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
use quorate_shell::{Listener as _, PendingConnection as _, Platform as _};
use tokio::sync::oneshot;

use super::platform::SimPlatform;
use super::sleep::Sleep;
use super::tcp::SimListener;
use super::{MS, World, WorldState};
use crate::environment::discovery::{Discovery, DiscoveryFault, Handled};
use crate::rng::Traffic;
use crate::scenario::deployment::{Deployment, SERVICE_PORTS};

type Body = WithTrailers<Full<Bytes>, Ready<Option<Result<HeaderMap, Infallible>>>>;

/// The model, and its pending long polls by their numbers.
#[derive(Debug, Default)]
pub(super) struct DiscoveryService {
    pub(super) model: Discovery,
    polls: BTreeMap<u64, oneshot::Sender<CallResponse>>,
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
        let (world, executor, io) = (platform.world.clone(), platform.clone(), Io::new(stream));
        let service = service_fn(move |request| handle(world.clone(), request));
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

async fn handle(world: World, request: Request<Incoming>) -> Result<Response<Body>, Dropped> {
    let is_grpc = request.version() == Version::HTTP_2;
    let call = read_call(request, is_grpc).await.ok_or(Dropped)?;
    let handled = world.lock().serve_discovery(&call)?;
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
    Ok(to_response(reply, is_grpc))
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
    /// Passes a call to the model, unless it is lost on its way.
    fn serve_discovery(&mut self, call: &Call) -> Result<Handled, Dropped> {
        self.maybe_drop_call()?;
        let handled = self.discovery.model.serve(call);
        self.discovery.complete_polls();
        if let Some(supervisor) = &mut self.supervisor {
            supervisor.guide.on_registrations(&self.discovery.model.names());
        }
        Ok(handled)
    }

    /// Each failure costs a backoff, so only few runs would register among their faults at the full rate.
    fn maybe_drop_call(&mut self) -> Result<(), Dropped> {
        let rng = &mut self.rngs.network.next(None, None, Traffic::Call);
        let is_lost = self.healthy.is_none() && rng.hit_ppm(self.options().http_fail_ppm / 4);
        self.stats.http_failed += u64::from(is_lost);
        if is_lost { Err(Dropped) } else { Ok(()) }
    }
}
