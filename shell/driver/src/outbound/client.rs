//! An HTTP/1 client that reuses its connections, because a TLS handshake costs more than a request.
//!
//! While this member has a stream from a peer, that peer is *linked*. The stream's heartbeats prove
//! that it still runs at its address. So all calls to it use connections that stay open, and further
//! connections need no DNS. They close with the stream.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use hyper::Request;
use quorate_core::base::http::call_error::CallError;
use quorate_core::base::http::{Call, CallResponse, Method};
use quorate_core::base::time::Instant;
use quorate_core::base::url::Scheme;

use super::{PendingResponse, RequestTarget, build_request, is_keep_alive, no_response};
use crate::concurrency::sync::lock;
use crate::concurrency::timer::with_timeout;
use crate::http::{ClientBody, ClientConnection, ConnectionPool, HttpClientError};
use crate::platform::{Endpoint, Platform};
use crate::shutdown::{ShutdownHandle, TaskGroup};

/// A connection that was idle for longer is not used again: its server may have vanished silently.
const MAX_IDLE_TIME: Duration = Duration::from_secs(1);

/// The same for a linked peer, which closes an idle connection after 30 s.
const MAX_LINKED_IDLE_TIME: Duration = Duration::from_secs(20);

/// The idle connections that are kept for a linked peer. With two, a call never waits for a probe.
const MIN_SPARES: usize = 2;
const MAX_SPARES: usize = 16;

/// Sends requests to any server, and keeps a pool of idle connections.
pub struct HttpClient<P> {
    platform: P,
    tasks: TaskGroup,
    /// Set if the client owns `tasks`.
    _shutdown: Option<ShutdownHandle>,
    server_name: Option<String>,
    idle: Mutex<ConnectionPool>,
    linked: Mutex<Vec<Endpoint>>,
}

/// Marks a peer as linked, until this value is dropped.
pub(crate) struct LinkedServer<P> {
    client: Arc<HttpClient<P>>,
    server: Endpoint,
}

impl<P> Drop for LinkedServer<P> {
    fn drop(&mut self) {
        // The next stream may have opened already, and has its own entry.
        lock(&self.client.linked).extract_if(.., |it| *it == self.server).next();
        lock(&self.client.idle).close_all(&self.server);
    }
}

impl<P: Platform> HttpClient<P> {
    /// Creates a client whose connections close when it is dropped. `server_name` is the name to
    /// verify in certificates, if it differs from the host.
    pub fn new(platform: P, server_name: Option<String>) -> Self {
        let (tasks, shutdown) = TaskGroup::new();
        Self { _shutdown: Some(shutdown), server_name, ..Self::in_group(platform, tasks) }
    }

    /// Creates a client whose connections take part in the shutdown of `tasks`.
    pub(crate) fn in_group(platform: P, tasks: TaskGroup) -> Self {
        Self {
            platform,
            tasks,
            _shutdown: None,
            server_name: None,
            idle: Mutex::default(),
            linked: Mutex::default(),
        }
    }

    /// Returns the platform that provides the connections.
    pub const fn platform(&self) -> &P {
        &self.platform
    }

    /// Sends a request and waits for the response head. The timeout applies only to connecting.
    ///
    /// # Errors
    /// The server is unreachable, or the connection failed.
    pub async fn send(
        &self,
        server: &Endpoint,
        request: Request<Bytes>,
        connect_timeout: Duration,
    ) -> Result<PendingResponse, HttpClientError> {
        if let Some(mut connection) = self.take_idle(server)
            && let Some(result) = connection.try_send(request.clone().map(ClientBody::Full)).await
        {
            return Ok(PendingResponse { response: result?, server: server.clone(), connection });
        }
        let mut connection = self.connect(server, connect_timeout).await?;
        let response = connection.send_first(request.map(ClientBody::Full)).await?;
        Ok(PendingResponse { response, server: server.clone(), connection })
    }

    /// Returns the connection of a response to the pool. Its body must have been read to the end.
    pub fn recycle(&self, response: PendingResponse) {
        let PendingResponse { server, connection, .. } = response;
        self.add_idle(server, connection);
    }

    /// Marks the peer at `server` as linked.
    pub(crate) fn link(self: &Arc<Self>, server: Endpoint) -> LinkedServer<P> {
        lock(&self.linked).push(server.clone());
        LinkedServer { client: Arc::clone(self), server }
    }

    /// Opens the idle connections that a linked peer lacks, each within `timeout`.
    pub(crate) async fn open_spares(&self, server: &Endpoint, timeout: Duration) {
        for _ in self.count_idle(server)..MIN_SPARES {
            let Ok(connection) = self.connect(server, timeout).await else { return };
            self.add_idle(server.clone(), connection);
        }
    }

    /// Makes a call of the node within its timeout. Its connection stays open if the server is linked,
    /// or if the call has the header `Connection: keep-alive` and succeeds.
    pub(crate) async fn call(&self, call: Call) -> Result<CallResponse, CallError> {
        let target = RequestTarget::parse(&call.url, call.role).ok().filter(|_| call.via.is_none());
        let Some(target) = target.filter(|it| is_keep_alive(&call) || self.is_linked(&it.endpoint))
        else {
            return super::call(&self.platform, &self.tasks, call).await;
        };
        let server = &target.endpoint;
        // Whatever has broken one connection, such as a firewall that forgets them, may have broken all.
        let close_idle = || lock(&self.idle).close_all(server);
        let calling = async {
            let request = build_request(&target, &call, true)?;
            let may_repeat = call.method == Method::Get && self.count_idle(server) > 0;
            let mut pending = match self.send(server, request.clone(), call.timeout).await {
                // The server may have closed the idle connection while the request was on its way.
                Err(HttpClientError::Http(_)) if may_repeat => {
                    close_idle();
                    self.send(server, request, call.timeout).await?
                }
                result => result?,
            };
            let response = pending.collect().await?;
            if response.status == 200 || self.is_linked(server) {
                self.recycle(pending);
            }
            Ok(response)
        };
        let result = with_timeout(&self.platform, call.timeout, calling).await;
        result.unwrap_or_else(|| Err(no_response(call.timeout))).inspect_err(|_| close_idle())
    }

    /// Opens a new connection.
    pub(crate) async fn connect(
        &self,
        server: &Endpoint,
        timeout: Duration,
    ) -> Result<ClientConnection, HttpClientError> {
        let Self { platform, tasks, .. } = self;
        // A proxy that is being replaced keeps its streams, but accepts no new connection.
        if self.is_linked(server)
            && let Ok(stream) = platform.reconnect(server, timeout / 2).await
        {
            return ClientConnection::handshake(platform, tasks, stream).await;
        }
        let Some(name) = self.server_name.clone().filter(|_| server.scheme == Scheme::Https) else {
            return ClientConnection::open(platform, tasks, server, timeout).await;
        };
        let plain = Endpoint { scheme: Scheme::Http, ..server.clone() };
        let named = Endpoint { host: name, ..server.clone() };
        let stream = platform.connect(&plain, timeout).await.map_err(HttpClientError::Connect)?;
        let secured = platform.secure(stream, &named, timeout).await;
        ClientConnection::handshake(platform, tasks, secured.map_err(HttpClientError::Connect)?)
            .await
    }

    fn is_linked(&self, server: &Endpoint) -> bool {
        lock(&self.linked).contains(server)
    }

    fn add_idle(&self, server: Endpoint, connection: ClientConnection) {
        let is_spare = self.is_linked(&server) && self.count_idle(&server) < MAX_SPARES;
        let expires =
            self.platform.mono() + if is_spare { MAX_LINKED_IDLE_TIME } else { MAX_IDLE_TIME };
        lock(&self.idle).add(server, connection, expires);
    }

    /// Closes the connections that were idle for too long, and returns the others.
    fn usable(&self, now: Instant) -> MutexGuard<'_, ConnectionPool> {
        let mut idle = lock(&self.idle);
        idle.close_expired(now);
        idle
    }

    fn count_idle(&self, server: &Endpoint) -> usize {
        let now = self.platform.mono();
        self.usable(now).count(server, now)
    }

    fn take_idle(&self, server: &Endpoint) -> Option<ClientConnection> {
        let now = self.platform.mono();
        match self.is_linked(server) {
            true => self.usable(now).take_oldest(server, now),
            false => self.usable(now).take_newest(server, now),
        }
    }
}
