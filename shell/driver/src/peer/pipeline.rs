//! The pipeline: sends messages that found no stream, one request each.

use std::sync::Arc;

use hyper::{Method, StatusCode};
use quorate_core::interface::LinkEvent;
use quorate_core::peer::headers::PIPELINE_PATH;
use quorate_core::peer::message::encode_message;
use quorate_core::raft::{self, Message};
use tokio::sync::{Mutex, mpsc};
use tracing::debug;

use super::POST_TIMEOUT;
use super::codec::removal_event;
use super::links::LinkHandle;
use super::target::{UrlPicker, build_request, connect};
use crate::http::{ClientBody, ClientConnection, CollectedBody, HttpError, collect_body};
use crate::platform::Platform;

/// Bytes of an answer that are read so that the connection can be used again.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// One worker. It shares the queue with its siblings.
pub(super) async fn run_worker<P: Platform>(
    link: LinkHandle<P>,
    messages: Arc<Mutex<mpsc::Receiver<Message>>>,
) {
    let mut rotation = UrlPicker::default();
    let mut connection = None;
    loop {
        let Some(message) = messages.lock().await.recv().await else { return };
        let posted = tokio::select! {
            biased;
            posted = post(&link, &rotation, &mut connection, &message) => posted,
            () = link.context.platform.sleep(POST_TIMEOUT) => Err("no answer".to_owned()),
        };
        match posted {
            Ok((StatusCode::NO_CONTENT, _)) => continue,
            Ok((_, Some(event))) => link.report(event),
            Ok((status, None)) => debug!(peer = %link.peer, %status, "message refused"),
            Err(cause) => {
                debug!(peer = %link.peer, cause, "message not delivered");
                connection = None;
                rotation.advance();
            }
        }
        link.report(LinkEvent::Unreachable);
    }
}

async fn post<P: Platform>(
    link: &LinkHandle<P>,
    rotation: &UrlPicker,
    connection: &mut Option<ClientConnection>,
    message: &Message,
) -> Result<(StatusCode, Option<LinkEvent>), HttpError> {
    let view = link.context.shared.published.wait_identified().await;
    let url = rotation.url(&link.urls()).ok_or_else(|| "the peer has no known URL".to_owned())?;
    let body = encode_message(message);
    link.context.shared.metrics.registry.record_peer_sent(link.peer, body.len());
    let local = view.local().ok_or_else(|| "no member ID yet".to_owned())?;
    loop {
        let idle = connection.take().filter(ClientConnection::is_open);
        let reused = idle.is_some();
        let mut active = match idle {
            Some(idle) => idle,
            None => connect(link, &url).await?,
        };
        let body = ClientBody::Full(body.clone());
        let request = build_request(
            &url,
            Method::POST,
            PIPELINE_PATH,
            local.pipeline_headers(link.peer),
            body,
        )?;
        match active.send(request).await {
            Ok(response) => {
                let outcome = (response.status(), removal_event(&response));
                if let CollectedBody::Bytes(_) =
                    collect_body(response.into_body(), MAX_RESPONSE_BYTES).await
                {
                    *connection = Some(active);
                }
                return Ok(outcome);
            }
            // The peer may have closed an idle connection, so the message is sent again. Arriving
            // twice does no harm, except for proposals: each copy would be carried out.
            Err(_) if reused && !matches!(message.body, raft::Body::Propose { .. }) => {}
            Err(cause) => return Err(cause),
        }
    }
}
