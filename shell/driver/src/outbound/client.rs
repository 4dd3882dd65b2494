//! An HTTP/1 client that reuses its connections, because a TLS handshake costs more than a request.

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use hyper::Request;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::time::Instant;
use quorate_core::base::url::Scheme;
use quorate_core::internal::CallError;

use super::{PendingResponse, RequestTarget, build_request, is_keep_alive, no_response};
use crate::http::{ClientBody, ClientConnection, HttpClientError};
use crate::platform::{Endpoint, Platform};
use crate::shutdown::{ShutdownHandle, TaskGroup};
use crate::sync::lock;
use crate::timer::with_timeout;

/// A connection that was idle for longer is not used again: its server may have vanished silently.
const MAX_IDLE_TIME: Duration = Duration::from_secs(1);

/// Sends requests to any server, and keeps a pool of idle connections.
pub struct HttpClient<P> {
    platform: P,
    tasks: TaskGroup,
    /// Set if the client owns `tasks`.
    _shutdown: Option<ShutdownHandle>,
    server_name: Option<String>,
    /// Oldest first. There are no more than there were concurrent requests.
    idle: Mutex<Vec<IdleConnection>>,
}

struct IdleConnection {
    server: Endpoint,
    since: Instant,
    connection: ClientConnection,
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
        Self { platform, tasks, _shutdown: None, server_name: None, idle: Mutex::default() }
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
        lock(&self.idle).push(IdleConnection { server, since: self.platform.mono(), connection });
    }

    /// Makes a call of the node within its timeout. Only a successful call that has the header
    /// `Connection: keep-alive` leaves its connection in the pool.
    pub(crate) async fn call(&self, call: Call) -> Result<CallResponse, CallError> {
        if !is_keep_alive(&call) {
            return super::call(&self.platform, &self.tasks, call).await;
        }
        let calling = async {
            let target = RequestTarget::parse(&call.url, call.role)?;
            let request = build_request(&target, &call)?;
            let mut pending = self.send(&target.endpoint, request, call.timeout).await?;
            let response = pending.collect().await?;
            if response.status == 200 {
                self.recycle(pending);
            }
            Ok(response)
        };
        let result = with_timeout(&self.platform, call.timeout, calling).await;
        result.unwrap_or_else(|| Err(no_response(call.timeout)))
    }

    async fn connect(
        &self,
        server: &Endpoint,
        timeout: Duration,
    ) -> Result<ClientConnection, HttpClientError> {
        let Self { platform, tasks, .. } = self;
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

    /// Takes the newest connection to a server, and closes all that were idle for too long.
    fn take_idle(&self, server: &Endpoint) -> Option<ClientConnection> {
        let now = self.platform.mono();
        let mut idle = lock(&self.idle);
        idle.retain(|it| now < it.since + MAX_IDLE_TIME && it.connection.is_open());
        let newest = idle.iter().rposition(|it| it.server == *server)?;
        Some(idle.remove(newest).connection)
    }
}
