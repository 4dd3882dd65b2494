//! The pipeline: sends each Raft message as a separate request while no stream is attached.

use std::sync::Arc;

use hyper::body::Incoming;
use hyper::{Method, Response, StatusCode};
use quorate_core::base::url::Url;
use quorate_core::interface::{LinkEvent, View};
use quorate_core::peer::headers::{PIPELINE_PATH, is_wrong_receiver};
use quorate_core::peer::message::encode_message;
use quorate_core::raft::{self, Message};
use tokio::sync::{Mutex, mpsc};
use tracing::debug;

use super::codec::removal_event;
use super::handle::{LinkHandle, build_request};
use crate::concurrency::timer::with_timeout;
use crate::http::checksum::{report_mismatch, verify_response};
use crate::http::{ClientBody, ClientConnection, CollectedBody, HttpError, collect_body};
use crate::platform::Platform;

/// How much of a response body is read so that the connection can be reused.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// Reads the response to a posted message. Returns the event that it implies, and whether its body
/// was read completely. Only the body tells whether a 403 means that this member was removed.
pub(super) async fn read_outcome(
    view: &View,
    response: Response<Incoming>,
) -> (Option<LinkEvent>, bool) {
    if verify_response(&response).is_err() {
        report_mismatch("a peer");
        return (None, false);
    }
    let event = removal_event(view, &response);
    let is_forbidden = response.status() == StatusCode::FORBIDDEN;
    match collect_body(response.into_body(), MAX_RESPONSE_BYTES).await {
        CollectedBody::Bytes(body) => (event.filter(|_| !is_wrong_receiver(&body)), true),
        _ => (event.filter(|_| !is_forbidden), false),
    }
}

/// Runs one pipeline worker. All workers of a peer share the queue.
pub(super) async fn run_worker<P: Platform>(
    link: LinkHandle<P>,
    messages: Arc<Mutex<mpsc::Receiver<Message>>>,
) {
    let mut connection = None;
    let config = link.context.shared.peer_links;
    let timeout = config.write_timeout.max(config.connect_timeout);
    loop {
        let Some(message) = messages.lock().await.recv().await else { return };
        let Ok(mut url) = link.url().await else {
            link.report(LinkEvent::Unreachable);
            continue;
        };
        connection.take_if(|(connected, _)| *connected != url);
        let posting = post(&link, &mut url, &mut connection, &message);
        let posted = with_timeout(&link.context.platform, timeout, posting).await;
        match posted.unwrap_or_else(|| Err("no response".to_owned())) {
            Ok((StatusCode::NO_CONTENT, _)) => continue,
            Ok((_, Some(event))) => link.report(event),
            Ok((status, None)) => debug!(
                event = "message_refused",
                peer = %link.peer,
                %status,
                "message refused"
            ),
            Err(cause) => {
                debug!(
                    event = "message_dropped",
                    peer = %link.peer,
                    cause,
                    "message not delivered"
                );
                connection = None;
                link.report_url(&url, false);
            }
        }
        link.report(LinkEvent::Unreachable);
    }
}

/// Each copy of a proposal would be applied. A copy of a read index request can make a deposed etcd
/// leader serve a stale read.
const fn is_idempotent(body: &raft::Body) -> bool {
    !matches!(body, raft::Body::Propose { .. } | raft::Body::ReadIndex { .. })
}

async fn post<P: Platform>(
    link: &LinkHandle<P>,
    url: &mut Url,
    connection: &mut Option<(Url, ClientConnection)>,
    message: &Message,
) -> Result<(StatusCode, Option<LinkEvent>), HttpError> {
    let view = link.context.shared.published.wait_for_member_id().await;
    let body = encode_message(message);
    link.context.shared.metrics.registry.bytes_sent_to(link.peer).inc_by(body.len() as u64);
    let local = view.local_member().ok_or_else(|| "no member ID yet".to_owned())?;
    loop {
        let idle = connection.take().map(|(_, idle)| idle).filter(ClientConnection::is_open);
        let reused = idle.is_some();
        let mut active = match idle {
            Some(idle) => idle,
            // A lost proposal is not sent again within its term, and this one has not left yet.
            None => link.connect_any(url).await?,
        };
        let body = ClientBody::Full(body.clone());
        let mut headers = local.pipeline_headers(link.peer);
        headers.extend(link.secret_header(&view));
        let request = build_request(url, Method::POST, PIPELINE_PATH, headers, body)?;
        match active.send(request).await {
            Ok(response) => {
                let status = response.status();
                let (event, is_complete) = read_outcome(&view, response).await;
                *connection = is_complete.then(|| (url.clone(), active));
                return Ok((status, event));
            }
            // The peer may have closed the idle connection, so retry on a new one.
            Err(_) if reused && is_idempotent(&message.body) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
