//! Connects to the endpoints, and decides after a failure whether the next one gets the request.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_core::api::v3::{RpcError, RpcMethod, RpcRequest};
use quorate_core::base::http::prefer::PREFER_NO_WAIT;
use quorate_core::base::secret::redact;
use quorate_core::proto::kv::{Operation, RequestOp};
use quorate_shell::grpc_client::{ChannelOptions, GrpcChannel, GrpcError};
use quorate_shell::timer::with_timeout;
use quorate_shell::{Platform, is_not_http2};
use tokio::time::{Instant, sleep};

use super::{
    CallError, Client, Limits, MIN_PING_INTERVAL, RETRY_INTERVAL, ResponseStream, RetryPolicy,
    nonzero,
};
use crate::net::Server;
use crate::settings::Settings;

/// The timeout for connecting if `--dial-timeout` is 0.
const DEFAULT_DIAL_TIMEOUT: Duration = Duration::from_secs(20);

const NO_LEADER_HINT: &str = "no reachable endpoint has a leader; 'quorate status' says why";

impl<P: Platform> Client<P> {
    /// Sends a request to the endpoints in turn, until one responds.
    pub(super) async fn fail_over<R: Message + Default>(
        &self,
        request: &RpcRequest,
        token: &str,
        policy: RetryPolicy,
    ) -> Result<(R, ResponseStream), CallError> {
        let message = Bytes::from(request.encode());
        if message.len() > self.limits.request_bytes {
            return Err(CallError::too_large_to_send(message.len(), self.limits.request_bytes));
        }
        let count = self.settings.endpoints.len();
        if count == 0 {
            return Err(CallError::fatal("there are no endpoints".to_owned()));
        }
        let mut errors = BTreeMap::<usize, CallError>::new();
        // A single round cannot come back after an election, so it waits at the member.
        let needs_leader = policy.needs_leader && !policy.is_single_round;
        let started = Instant::now();
        // The endpoint that has the request, and has not responded yet.
        let mut pending = None;
        let attempts = async {
            let mut learners = 0;
            for attempt in 1.. {
                let endpoint = self.current.get();
                let result = async {
                    let channel = self.connect(endpoint).await?;
                    pending = Some(endpoint);
                    self.send(&channel, endpoint, request, token, message.clone(), needs_leader)
                        .await
                };
                let error = match result.await {
                    Ok(response) => return Ok(response),
                    Err(error) => error,
                };
                pending = None;
                if !error.is_transient() {
                    return Err(error);
                }
                if !policy.is_repeatable && !error.is_unapplied() {
                    return Err(error.of_write());
                }
                learners = if error.is(RpcError::NotForLearners) { learners + 1 } else { 0 };
                if learners == count || policy.is_single_round && attempt == count {
                    return Err(error.into_final());
                }
                errors.insert(endpoint, error);
                self.leave_endpoint(endpoint);
                if attempt % count == 0 {
                    // A write that the deadline interrupts has an unknown outcome, so none is sent
                    // just before it.
                    let left = policy.timeout.checked_sub(started.elapsed());
                    let is_last = left.is_some_and(|left| left < 2 * RETRY_INTERVAL);
                    sleep(if is_last { policy.timeout } else { RETRY_INTERVAL }).await;
                }
            }
            Err(CallError::timed_out())
        };
        if let Some(result) = with_timeout(&self.platform, nonzero(policy.timeout), attempts).await
        {
            return result;
        }
        let has_no_leader = |error: &CallError| error.is(RpcError::NoLeader);
        let is_leaderless = errors.len() == count
            && errors.values().any(has_no_leader)
            && errors.values().all(|error| has_no_leader(error) || error.is_unsent());
        let mut causes: BTreeMap<_, _> =
            errors.iter().map(|(endpoint, error)| (*endpoint, error.cause().to_owned())).collect();
        let silent = pending.unwrap_or_else(|| self.current.get());
        if pending.is_some() || causes.is_empty() {
            // A start that makes progress delays each refusal, so the deadline may end a later attempt.
            causes
                .entry(silent)
                .and_modify(|cause| *cause = format!("no response; before that: {cause}"))
                .or_insert_with(|| "no response".to_owned());
        }
        self.leave_endpoint(silent);
        let hint = |(endpoint, cause): (usize, String)| format!("{}: {cause}", self.name(endpoint));
        let error = CallError::timed_out()
            .with_hints(causes.into_iter().map(hint))
            .with_hints(is_leaderless.then(|| NO_LEADER_HINT.to_owned()));
        Err(if pending.is_some() && !policy.is_repeatable { error.of_write() } else { error })
    }

    pub(super) fn leave_endpoint(&self, endpoint: usize) {
        // A concurrent call may have moved on already.
        if self.current.get() == endpoint {
            self.current.set((endpoint + 1) % self.settings.endpoints.len());
            self.channel.take();
        }
    }

    /// Returns an endpoint's URL without its password.
    fn name(&self, endpoint: usize) -> String {
        redact(&self.settings.endpoints[endpoint]).into_owned()
    }

    fn server(&self, endpoint: usize) -> Result<Server, CallError> {
        Server::parse(&self.settings.endpoints[endpoint]).map_err(CallError::fatal)
    }

    async fn connect(&self, endpoint: usize) -> Result<GrpcChannel, CallError> {
        let open = self.channel.borrow().clone();
        if let Some(channel) = open {
            return Ok(channel);
        }
        if self.would_expose_login(&self.settings.endpoints[endpoint]) {
            return Err(CallError::fatal(format!(
                "{} has no TLS, so it does not get the password. Let the member advertise an \
                 https:// URL, or name this one in --endpoints",
                self.name(endpoint)
            )));
        }
        let Settings { timeout, domain, insecure_discovery, .. } = &self.settings;
        let Limits { ping_interval, ping_timeout, .. } = self.limits;
        let mut options = ChannelOptions::new(nonzero(*timeout).unwrap_or(DEFAULT_DIAL_TIMEOUT));
        // With SRV discovery, certificates are verified against the domain and not the host.
        options.server_name = domain.clone().filter(|_| !insecure_discovery);
        options.keepalive = nonzero(ping_interval).map(|interval| {
            (interval.max(MIN_PING_INTERVAL), nonzero(ping_timeout).unwrap_or(DEFAULT_DIAL_TIMEOUT))
        });
        // Otherwise a write would go to a member that hangs, and could not be sent elsewhere.
        options.confirms = true;
        let server = self.server(endpoint)?;
        let channel = GrpcChannel::connect(&self.platform, &server.endpoint, &options).await;
        let lacks_port = lacks_port(&self.settings.endpoints[endpoint], &server);
        let channel = channel
            .map_err(|cause| GrpcError::Unsent(describe_connect_error(&cause, lacks_port)))?;
        if self.current.get() == endpoint {
            self.channel.replace(Some(channel.clone()));
        }
        Ok(channel)
    }

    /// Sends a request to one endpoint, and waits for the first response.
    async fn send<R: Message + Default>(
        &self,
        channel: &GrpcChannel,
        endpoint: usize,
        request: &RpcRequest,
        token: &str,
        message: Bytes,
        needs_leader: bool,
    ) -> Result<(R, ResponseStream), CallError> {
        let path = request.method().path();
        if self.settings.debug {
            self.console.eprint(format!("calling {path} at {}\n", self.name(endpoint)));
        }
        let is_watch = request.method() == RpcMethod::Watch;
        let credentials = self.server(endpoint)?.credentials.unwrap_or_default();
        // A member without a leader then refuses the call, so that another one can serve it.
        let has_leader = if needs_leader { "true" } else { "" };
        let mut metadata = vec![
            ("token", token),
            ("authorization", &credentials),
            ("hasleader", has_leader),
            PREFER_NO_WAIT,
        ];
        metadata.retain(|(_, value)| !value.is_empty());
        let (mut sender, receiver) = channel.call(path, &metadata).await?;
        sender.send(message).await;
        let mut stream =
            ResponseStream::new(endpoint, sender, receiver, self.limits.response_bytes);
        if !is_watch {
            stream.finish_sending();
        }
        let first = stream.next().await?;
        Ok((first.ok_or_else(|| GrpcError::Broken("the response is empty".into()))?, stream))
    }
}

/// Whether a member needs a leader to serve the request.
pub(super) fn needs_leader(request: &RpcRequest) -> bool {
    use RpcRequest as R;
    let is_local_read =
        |op: &RequestOp| matches!(&op.request, Some(Operation::Range(range)) if range.serializable);
    match request {
        R::Range(range) | R::RangeStream(range) => !range.serializable,
        R::Txn(txn) => !txn.success.iter().chain(&txn.failure).all(is_local_read),
        R::MemberList(list) => list.linearizable,
        R::Status(_) | R::Hash(_) | R::HashKv(_) | R::Defragment(_) => false,
        _ => true,
    }
}

/// Whether the port is that of the URL's scheme, only because the URL has none.
fn lacks_port(url: &str, server: &Server) -> bool {
    let port = server.endpoint.port;
    matches!(port, 80 | 443) && !url.contains(&format!(":{port}"))
}

fn describe_connect_error(error: &io::Error, lacks_port: bool) -> String {
    if lacks_port && error.kind() == io::ErrorKind::ConnectionRefused {
        return format!("{error}; the endpoint has no port, and the usual one is 2379");
    }
    if !is_not_http2(error) {
        return error.to_string();
    }
    "the endpoint does not respond with gRPC: this is a TLS port (use https:// and --cacert), or \
     not a client port"
        .to_owned()
}
