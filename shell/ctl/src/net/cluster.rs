//! Sends requests to a cluster, and fails over to the next member when one fails.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hyper::header::AUTHORIZATION;
use quorate_core::api::v3::StatusKind;
use quorate_core::base::command_line::quote;
use quorate_core::base::http::CallResponse;
use quorate_core::base::http::call_error::{CallError, CallErrorKind};
use quorate_core::tools::client::{EndpointError, Endpoints, is_downgrade};
use quorate_shell::Platform;
use quorate_shell::outbound::{HttpClient, PendingResponse};
use quorate_shell::timer::with_timeout;
use serde::Deserialize;

use super::transport_error::TransportError;
use super::{Request, decode, discovery};
use crate::console::Console;
use crate::failure::{BAD_CONNECTION, CliError, RequestError};
use crate::settings::Settings;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// A member, as `/v2/members` lists it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) name: String,
    #[serde(rename = "peerURLs")]
    pub(crate) peer_urls: Vec<String>,
    #[serde(rename = "clientURLs")]
    pub(crate) client_urls: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MemberList {
    members: Vec<Member>,
}

/// The body of an error response of any route but those of the v2 keys.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ErrorBody {
    pub(crate) message: String,
}

/// An HTTP client for all endpoints of a cluster.
pub(crate) struct ClusterClient<P> {
    http: HttpClient<P>,
    /// The endpoints that the user or DNS has named.
    given: Vec<String>,
    endpoints: Mutex<Endpoints>,
    credentials: Option<String>,
    timeout: Option<Duration>,
    total_timeout: Option<Duration>,
    debug: bool,
    console: Console,
}

impl<P: Platform> ClusterClient<P> {
    /// Determines the endpoints, from DNS if configured, without connecting to them.
    pub(crate) async fn new(
        platform: P,
        settings: &Settings,
        credentials: Option<String>,
        console: Console,
    ) -> Result<Self, CliError> {
        let mut urls = Vec::new();
        if let Some(domain) = &settings.domain {
            urls = discovery::endpoints(&platform, console, domain, settings).await?;
        }
        if urls.is_empty() {
            urls.clone_from(&settings.endpoints);
        }
        // With SRV discovery, certificates are verified against the domain and not the host.
        let name = settings.domain.clone().filter(|_| !settings.insecure_discovery);
        let nonzero = |time: Duration| (time > Duration::ZERO).then_some(time);
        Ok(Self {
            http: HttpClient::new(platform, name),
            given: urls.clone(),
            endpoints: Mutex::new(Endpoints::new(urls)),
            credentials,
            timeout: nonzero(settings.timeout),
            total_timeout: nonzero(settings.total_timeout),
            debug: settings.debug,
            console,
        })
    }

    fn endpoints(&self) -> MutexGuard<'_, Endpoints> {
        self.endpoints.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the current endpoints.
    pub(crate) fn urls(&self) -> Vec<String> {
        self.endpoints().urls().to_vec()
    }

    /// Whether `url` lacks TLS, although the given endpoints have it. It gets no password.
    pub(crate) fn is_downgrade(&self, url: &str) -> bool {
        is_downgrade(&self.given, url)
    }

    pub(crate) const fn platform(&self) -> &P {
        self.http.platform()
    }

    /// Lists the members of the cluster.
    pub(crate) async fn members(&self) -> Result<Vec<Member>, RequestError> {
        let body = self.expect_status(&Request::get("/v2/members"), &[200]).await?;
        decode::<MemberList>(&body).map(|list| list.members)
    }

    /// Sends a request and returns the response body. Any status but the `expected` ones is an
    /// error, with the member's message if it sent one.
    pub(crate) async fn expect_status(
        &self,
        request: &Request,
        expected: &[u16],
    ) -> Result<Bytes, RequestError> {
        let response = self.send(request).await?;
        if expected.contains(&response.status) {
            return Ok(response.body);
        }
        let ErrorBody { message } = serde_json::from_slice(&response.body).unwrap_or_default();
        if message.is_empty() {
            return Err(RequestError::new(format!("unexpected status code {}", response.status)));
        }
        Err(RequestError::new(message))
    }

    /// Replaces the endpoints with the members' client URLs, as `etcdctl` does before each command.
    pub(crate) async fn sync(&self) -> Result<(), CliError> {
        let joined = || self.urls().join(",");
        self.debug_print(|| format!("start to sync cluster using endpoints({})\n", joined()));
        match self.members().await {
            Ok(members) => {
                let urls = members.into_iter().flat_map(|member| member.client_urls);
                let (plain, urls): (Vec<_>, _) = urls.partition(|url| self.is_downgrade(url));
                // Behind a TLS proxy, the given endpoints may be the only ones with TLS.
                if !self.endpoints().replace(urls) && plain.is_empty() {
                    self.console.eprint(format!(
                        "etcd cluster has no published client endpoints.\nTry '--no-sync' if you \
                         want to access non-published client endpoints({}).\n",
                        joined()
                    ));
                    let error = RequestError::new("client: no endpoints available");
                    return Err(error.into_server_error());
                }
            }
            Err(error) if error.unreachable => return Err(error.with_status(BAD_CONNECTION)),
            // If the error persists, the command itself will report it.
            Err(_) => {}
        }
        self.debug_print(|| format!("got endpoints({}) after sync\n", joined()));
        Ok(())
    }

    /// Prints the endpoints, if `--debug` is set.
    pub(crate) fn debug_endpoints(&self) {
        self.debug_print(|| format!("Cluster-Endpoints: {}\n", self.urls().join(", ")));
    }

    fn debug_print(&self, text: impl FnOnce() -> String) {
        if self.debug {
            self.console.eprint(text());
        }
    }

    /// Sends a request to each endpoint in turn until one responds without a server error.
    ///
    /// # Errors
    /// All endpoints failed, or the total timeout expired.
    pub(crate) async fn send(&self, request: &Request) -> Result<CallResponse, RequestError> {
        self.send_with_progress(request, |_| {}).await
    }

    /// Like [`Self::send`], and calls `on_chunk` with the length of each received body chunk.
    pub(crate) async fn send_with_progress(
        &self,
        request: &Request,
        mut on_chunk: impl FnMut(usize),
    ) -> Result<CallResponse, RequestError> {
        let sending = async {
            let mut attempt = self.endpoints().begin(request.retryable);
            let mut unreachable = true;
            loop {
                let Some(url) = attempt.url(&self.endpoints()).map(str::to_owned) else {
                    return Err(all_failed(attempt.causes(), request.retryable, unreachable));
                };
                let result = match self.start_request(&url, request).await {
                    Ok(incoming) => self.collect(incoming, &mut on_chunk).await,
                    Err(error) => Err(error),
                };
                let failure = match result {
                    Ok(response) if response.status < 500 => {
                        self.endpoints().answered(&attempt);
                        return Ok(response);
                    }
                    Ok(response) if request.needs_leader && is_unapplied(&response) => {
                        unreachable = false;
                        EndpointError::Unsent(format!("client: etcd member {url} has no leader"))
                    }
                    Ok(response) => {
                        unreachable = false;
                        EndpointError::Status(response.status)
                    }
                    Err(error) => {
                        unreachable &= error.unreachable;
                        if error.unsent {
                            EndpointError::Unsent(error.cause)
                        } else {
                            EndpointError::Unanswered(error.cause)
                        }
                    }
                };
                let endpoints = self.endpoints().clone();
                attempt.failed(&endpoints, &failure);
            }
        };
        let timeout = self.total_timeout.filter(|_| !request.long_poll);
        with_timeout(self.platform(), timeout, sending).await.unwrap_or_else(|| {
            Err(RequestError {
                unreachable: true,
                ..RequestError::new("context deadline exceeded")
            })
        })
    }

    /// Starts a request with a streaming response, and returns once its headers have arrived.
    pub(crate) async fn open_stream(
        &self,
        request: &Request,
    ) -> Result<PendingResponse, RequestError> {
        let retryable = true;
        let mut attempt = self.endpoints().begin(retryable);
        loop {
            let Some(url) = attempt.url(&self.endpoints()).map(str::to_owned) else {
                let unreachable = true;
                return Err(all_failed(attempt.causes(), retryable, unreachable));
            };
            let failure = match self.start_request(&url, request).await {
                Ok(incoming) if incoming.head().status < 500 => {
                    self.endpoints().answered(&attempt);
                    return Ok(incoming);
                }
                Ok(incoming) => EndpointError::Status(incoming.head().status),
                Err(error) => EndpointError::Unanswered(error.cause),
            };
            let endpoints = self.endpoints().clone();
            attempt.failed(&endpoints, &failure);
        }
    }

    /// Sends a request to one URL, without failover.
    pub(crate) async fn send_to(
        &self,
        url: &str,
        request: &Request,
    ) -> Result<CallResponse, CallError> {
        let sending = async { self.collect(self.start_request(url, request).await?, |_| {}).await };
        match with_timeout(self.platform(), self.total_timeout, sending).await {
            Some(result) => result.map_err(|error| CallError::new(error.kind, error.cause)),
            None => Err("context deadline exceeded".into()),
        }
    }

    async fn start_request(
        &self,
        url: &str,
        request: &Request,
    ) -> Result<PendingResponse, TransportError> {
        self.debug_print(|| curl_command(url, request));
        let timeout = self.timeout.filter(|_| !request.long_poll);
        let kind = CallErrorKind::Other;
        let (server, mut message) = request
            .to_message(url, self.credentials.as_deref())
            .map_err(|cause| TransportError { kind, cause, unsent: true, unreachable: false })?;
        // `status` and `cluster-health` ask every member, and learn the most without a login too.
        if self.is_downgrade(url) {
            message.headers_mut().remove(AUTHORIZATION);
        }
        let sending = self.http.send(&server, message, CONNECT_TIMEOUT);
        let Some(result) = with_timeout(self.platform(), timeout, sending).await else {
            let cause = format!("client: endpoint {url} exceeded header timeout");
            return Err(TransportError { kind, cause, unsent: false, unreachable: false });
        };
        result.map_err(|error| TransportError::new(&server, error))
    }

    /// Reads a body of any size, and calls `on_chunk` with the length of each chunk.
    async fn collect(
        &self,
        mut incoming: PendingResponse,
        mut on_chunk: impl FnMut(usize),
    ) -> Result<CallResponse, TransportError> {
        let mut body = Vec::new();
        while let Some(chunk) = incoming.next_chunk().await {
            let chunk = chunk.map_err(TransportError::broken)?;
            on_chunk(chunk.len());
            body.extend_from_slice(&chunk);
        }
        let response = CallResponse { body: body.into(), ..incoming.head() };
        self.http.recycle(incoming);
        Ok(response)
    }
}

/// Whether the JSON gateway has refused a call before it could take effect.
fn is_unapplied(response: &CallResponse) -> bool {
    let ErrorBody { message } = serde_json::from_slice(&response.body).unwrap_or_default();
    StatusKind::decode(&message).is_unapplied()
}

/// Builds the error after the last attempt. A non-retryable request reports only the last cause.
fn all_failed(causes: &[String], retryable: bool, unreachable: bool) -> RequestError {
    match causes {
        [] => RequestError::new("client: no endpoints available"),
        [.., last] if !retryable => RequestError { unreachable, ..RequestError::new(last.clone()) },
        causes => RequestError::all_endpoints(causes.to_vec(), unreachable),
    }
}

/// Formats a request as a curl command, without the credentials.
fn curl_command(url: &str, request: &Request) -> String {
    let url = quote(&format!("{url}{}", request.path));
    let mut line = format!("cURL Command: curl -X {} {url}", request.method);
    if !request.body.is_empty() {
        line.push_str(&format!(" -d {}", quote(&String::from_utf8_lossy(&request.body))));
    }
    line.push('\n');
    line
}
