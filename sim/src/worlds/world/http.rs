//! The HTTP client of `world`: sends v2 requests over simulated connections.

mod members;
mod request;
mod response;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{Request, Response, StatusCode};
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Scheme;
use quorate_core::interface::MembersRequest;
use quorate_core::state::v2::store;
use quorate_shell::http::Io;
use quorate_shell::{Endpoint, Platform as _};

use super::MS;
use super::platform::SimPlatform;
use crate::environment::members::{CLIENT_PORT, host_name};
use crate::workloads::{Outcome, V2Op};
use crate::worlds::hosts::ChangeResult;

pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an idle connection is reused during planned operations, in nanoseconds. HTTP/1 has no
/// GOAWAY, so a request can always cross the close of an idle connection. A draining member only
/// promises to wait for the next request of a busy client.
const MAX_BUSY_PAUSE: u64 = 100 * MS;

/// The connections of one client, one to each member.
pub(super) struct HttpClient {
    platform: SimPlatform,
    /// Each with the time of its last response.
    connections: BTreeMap<usize, (Connection, u64)>,
}

/// An item of a watch stream.
#[derive(Debug)]
pub(super) enum WatchItem {
    /// The watch has begun, at a member with this store index.
    Began(u64),
    /// An event.
    Event(Box<store::StoreEvent>),
}

pub(super) type Connection = SendRequest<Full<Bytes>>;

impl HttpClient {
    pub(super) const fn new(platform: SimPlatform) -> Self {
        Self { platform, connections: BTreeMap::new() }
    }

    /// Sends a request to a member. `on_item` gets each item of a watch stream. A connection is not
    /// reused after a failure, or while its response is incomplete.
    ///
    /// # Errors
    /// A response that no v2 client can parse.
    pub(super) async fn send(
        &mut self,
        host: usize,
        op: &V2Op,
        on_item: impl Fn(WatchItem),
    ) -> Result<Outcome, String> {
        let request = request::build(host, op);
        let Some(mut connection) = self.connection(host).await else {
            return Ok(Outcome::Refused);
        };
        let Ok(response) = connection.send_request(request).await else {
            return Ok(Outcome::Unknown);
        };
        if matches!(op, V2Op::Watch(_)) && response.status() == StatusCode::OK {
            on_item(WatchItem::Began(response::stamp(response.headers()).store_index));
            return read_watch(response.into_body(), on_item).await;
        }
        let (head, body) = response.into_parts();
        let Ok(body) = body.collect().await else { return Ok(Outcome::Unknown) };
        self.keep(host, connection);
        response::outcome(&Response::from_parts(head, body.to_bytes()))
    }

    /// Sends a membership change to a member.
    pub(super) async fn change_members(
        &mut self,
        host: usize,
        request: &MembersRequest,
    ) -> ChangeResult {
        let Some(mut connection) = self.connection(host).await else {
            return ChangeResult::Unknown;
        };
        let Ok(response) = connection.send_request(members::build(host, request)).await else {
            return ChangeResult::Unknown;
        };
        let (head, body) = response.into_parts();
        match body.collect().await {
            Ok(body) => members::result(&Response::from_parts(head, body.to_bytes())),
            Err(_) => ChangeResult::Unknown,
        }
    }

    /// Keeps an idle connection for the next request.
    pub(super) fn keep(&mut self, host: usize, connection: Connection) {
        self.connections.insert(host, (connection, self.platform.world.lock().now()));
    }

    /// An idle connection to a member, or a new one.
    pub(super) async fn connection(&mut self, host: usize) -> Option<Connection> {
        if let Some((mut idle, since)) = self.connections.remove(&host)
            && self.may_reuse(since)
            && idle.ready().await.is_ok()
        {
            return Some(idle);
        }
        connect(&self.platform, &client_endpoint(host_name(host))).await
    }

    fn may_reuse(&self, idle_since: u64) -> bool {
        let state = self.platform.world.lock();
        // A connection to a machine that has lost power since would break only now.
        if state.oracles.service.was_demanded() && idle_since < state.liveness_since {
            return false;
        }
        !state.has_only_routines() || state.now() < idle_since + MAX_BUSY_PAUSE
    }
}

/// The client port of a host.
pub(super) const fn client_endpoint(host: String) -> Endpoint {
    Endpoint { role: TlsRole::Client, scheme: Scheme::Http, host, port: CLIENT_PORT }
}

/// Opens an HTTP/1 connection.
pub(super) async fn connect(platform: &SimPlatform, to: &Endpoint) -> Option<Connection> {
    let stream = platform.connect(to, CONNECT_TIMEOUT).await.ok()?;
    let (sender, connection) = http1::handshake(Io::new(stream)).await.ok()?;
    platform.spawn(async move {
        // The pending request reports any failure.
        let _ = connection.await;
    });
    Some(sender)
}

/// Reads one event per line, until the response ends.
async fn read_watch(mut body: Incoming, on_item: impl Fn(WatchItem)) -> Result<Outcome, String> {
    let mut text = Vec::new();
    while let Some(Ok(frame)) = body.frame().await {
        let Ok(data) = frame.into_data() else { continue };
        text.extend_from_slice(&data);
        while let Some(end) = text.iter().position(|byte| *byte == b'\n') {
            on_item(WatchItem::Event(Box::new(response::event(&text[..end])?)));
            text.drain(..=end);
        }
    }
    Ok(Outcome::Unknown)
}

/// A request with this body, which may be empty.
fn with_body(builder: hyper::http::request::Builder, body: String) -> Request<Full<Bytes>> {
    builder.body(Full::new(Bytes::from(body))).expect("workload paths are valid URIs")
}
