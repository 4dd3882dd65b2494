//! A cluster, as a client uses it: any member will do, and the next one is asked if one fails.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_core::base::http::CallResponse;
use quorate_core::tools::client::{EndpointError as Lost, Endpoints};
use quorate_shell::Platform;

use super::connection::{ConnectionPool, PendingResponse, TransportError, with_timeout};
use super::{Request, discovery};
use crate::console::Console;
use crate::failure::{BAD_CONNECTION, CliError, RequestError, SERVER_ERROR};
use crate::members;
use crate::settings::Settings;

/// A cluster.
pub(crate) struct ClusterClient<P> {
    connections: ConnectionPool<P>,
    endpoints: Mutex<Endpoints>,
    credentials: Option<String>,
    timeout: Option<Duration>,
    total_timeout: Option<Duration>,
    debug: bool,
    console: Console,
}

impl<P: Platform> ClusterClient<P> {
    /// Finds the endpoints, and connects to none.
    pub(crate) async fn new(
        platform: P,
        settings: &Settings,
        credentials: Option<String>,
        console: Console,
    ) -> Result<Self, CliError> {
        let mut urls = Vec::new();
        if let Some(domain) = &settings.domain {
            urls = discovery::endpoints(&platform, console, (domain, settings)).await?;
        }
        if urls.is_empty() {
            urls.clone_from(&settings.endpoints);
        }
        // The certificates of a cluster that is found by its domain are for that domain.
        let name = settings.domain.clone().filter(|_| !settings.insecure_discovery);
        let nonzero = |time: Duration| (time > Duration::ZERO).then_some(time);
        Ok(Self {
            connections: ConnectionPool::new(platform, name),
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

    /// The URLs that are asked.
    pub(crate) fn urls(&self) -> Vec<String> {
        self.endpoints().urls().to_vec()
    }

    pub(crate) const fn platform(&self) -> &P {
        self.connections.platform()
    }

    /// Asks the members where they are, as `etcdctl` does before each command.
    pub(crate) async fn sync(&self) -> Result<(), CliError> {
        let joined = || self.urls().join(",");
        self.debug_print(|| format!("start to sync cluster using endpoints({})\n", joined()));
        match members::list(self).await {
            Ok(members) => {
                let urls = members.into_iter().flat_map(|member| member.client_urls).collect();
                if !self.endpoints().replace(urls) {
                    self.console.eprint(format!(
                        "etcd cluster has no published client endpoints.\nTry '--no-sync' if you \
                         want to access non-published client endpoints({}).\n",
                        joined()
                    ));
                    return Err(RequestError::new("client: no endpoints available")
                        .with_status(SERVER_ERROR));
                }
            }
            Err(error) if error.unreachable => return Err(error.with_status(BAD_CONNECTION)),
            // The command itself will meet the same trouble, or none.
            Err(_) => {}
        }
        self.debug_print(|| format!("got endpoints({}) after sync\n", joined()));
        Ok(())
    }

    /// Says which endpoints are used, if that was asked for.
    pub(crate) fn debug_endpoints(&self) {
        self.debug_print(|| format!("Cluster-Endpoints: {}\n", self.urls().join(", ")));
    }

    fn debug_print(&self, text: impl FnOnce() -> String) {
        if self.debug {
            self.console.eprint(text());
        }
    }

    /// Sends a request to one member after the other until one has answered.
    ///
    /// # Errors
    /// No member has answered in time.
    pub(crate) async fn send(&self, request: &Request) -> Result<CallResponse, RequestError> {
        self.send_with_progress(request, |_| {}).await
    }

    /// The same. `on_chunk` is told of the length of each part of the answer, as it comes.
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
                    Ok(incoming) => incoming.collect(&mut on_chunk).await,
                    Err(error) => Err(error),
                };
                let failure = match result {
                    Ok(response) if response.status < 500 => {
                        self.endpoints().answered(&attempt);
                        return Ok(response);
                    }
                    Ok(response) => {
                        unreachable = false;
                        Lost::Status(response.status)
                    }
                    Err(error) => {
                        unreachable &= error.unreachable;
                        if error.unsent {
                            Lost::Unsent(error.cause)
                        } else {
                            Lost::Unanswered(error.cause)
                        }
                    }
                };
                let endpoints = self.endpoints().clone();
                attempt.failed(&endpoints, &failure);
            }
        };
        let timeout = self.total_timeout.filter(|_| !request.long_poll);
        with_timeout(timeout, sending).await.unwrap_or_else(|| {
            Err(RequestError {
                unreachable: true,
                ..RequestError::new("context deadline exceeded")
            })
        })
    }

    /// Begins a request that one member answers for as long as the client listens.
    pub(crate) async fn open_stream(
        &self,
        request: &Request,
    ) -> Result<PendingResponse, RequestError> {
        let mut attempt = self.endpoints().begin(true);
        loop {
            let Some(url) = attempt.url(&self.endpoints()).map(str::to_owned) else {
                return Err(all_failed(attempt.causes(), true, true));
            };
            let failure = match self.start_request(&url, request).await {
                Ok(incoming) if incoming.head().status < 500 => {
                    self.endpoints().answered(&attempt);
                    return Ok(incoming);
                }
                Ok(incoming) => Lost::Status(incoming.head().status),
                Err(error) => Lost::Unanswered(error.cause),
            };
            let endpoints = self.endpoints().clone();
            attempt.failed(&endpoints, &failure);
        }
    }

    /// Sends a request to this URL alone.
    pub(crate) async fn send_to(
        &self,
        url: &str,
        request: &Request,
    ) -> Result<CallResponse, String> {
        let sending = async { self.start_request(url, request).await?.collect(|_| {}).await };
        match with_timeout(self.total_timeout, sending).await {
            Some(result) => result.map_err(|error| error.cause),
            None => Err("context deadline exceeded".to_owned()),
        }
    }

    async fn start_request(
        &self,
        url: &str,
        request: &Request,
    ) -> Result<PendingResponse, TransportError> {
        self.debug_print(|| curl_command(url, request));
        let timeout = self.timeout.filter(|_| !request.long_poll);
        let sending = self.connections.send(url, request, self.credentials.as_deref());
        with_timeout(timeout, sending).await.unwrap_or_else(|| {
            let cause = format!("client: endpoint {url} exceeded header timeout");
            Err(TransportError { cause, unsent: false, unreachable: false })
        })
    }
}

/// A request that must not be repeated fails with the cause at the last member alone.
fn all_failed(causes: &[String], retryable: bool, unreachable: bool) -> RequestError {
    match causes {
        [] => RequestError::new("client: no endpoints available"),
        [.., last] if !retryable => RequestError { unreachable, ..RequestError::new(last.clone()) },
        causes => RequestError::all_endpoints(causes.to_vec(), unreachable),
    }
}

/// The same request for curl, without the credentials.
fn curl_command(url: &str, request: &Request) -> String {
    let mut line = format!("cURL Command: curl -X {} {url}{}", request.method, request.path);
    if !request.body.is_empty() {
        line.push_str(&format!(" -d {:?}", String::from_utf8_lossy(&request.body)));
    }
    line.push('\n');
    line
}
