//! Reuses connections for the calls that have the header `Connection: keep-alive`.
//!
//! Such calls follow each other closely, and a TLS handshake would cost more than each of them. The
//! node retries them, so a connection that the server has just closed does no harm.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::time::Instant;

use super::{PendingResponse, RequestTarget, build_request, is_keep_alive, no_response};
use crate::http::ClientConnection;
use crate::platform::{Endpoint, Platform};
use crate::shutdown::TaskGroup;
use crate::sync::lock;
use crate::timer::with_timeout;

/// A connection that was idle for longer is not used again: its server may have vanished silently.
const MAX_IDLE_TIME: Duration = Duration::from_secs(1);

/// The idle connections, oldest first. There are no more than there were concurrent calls.
#[derive(Clone, Default)]
pub(crate) struct ConnectionPool(Arc<Mutex<Vec<IdleConnection>>>);

struct IdleConnection {
    to: Endpoint,
    since: Instant,
    connection: ClientConnection,
}

impl ConnectionPool {
    /// Makes a call within its timeout. Only a successful call leaves its connection in the pool.
    pub(crate) async fn call<P: Platform>(
        &self,
        platform: &P,
        tasks: &TaskGroup,
        call: Call,
    ) -> Result<CallResponse, String> {
        if !is_keep_alive(&call) {
            return super::call(platform, tasks, call).await;
        }
        let calling = async {
            let target = RequestTarget::parse(&call.url, call.role)?;
            let request = build_request(&target, &call)?;
            let to = target.endpoint;
            let mut connection = match self.take(&to, platform.mono()) {
                Some(connection) => connection,
                None => ClientConnection::open(platform, tasks, &to, call.timeout).await?,
            };
            let response = connection.send(request).await?;
            let response = PendingResponse { response, _connection: None }.collect().await?;
            if response.status == 200 {
                lock(&self.0).push(IdleConnection { to, since: platform.mono(), connection });
            }
            Ok(response)
        };
        let result = with_timeout(platform, call.timeout, calling).await;
        result.unwrap_or_else(|| Err(no_response(call.timeout)))
    }

    /// Takes the newest connection to a server, and closes all that were idle for too long.
    fn take(&self, to: &Endpoint, now: Instant) -> Option<ClientConnection> {
        let mut idle = lock(&self.0);
        idle.retain(|it| now < it.since + MAX_IDLE_TIME && it.connection.is_open());
        let newest = idle.iter().rposition(|it| it.to == *to)?;
        Some(idle.remove(newest).connection)
    }
}
