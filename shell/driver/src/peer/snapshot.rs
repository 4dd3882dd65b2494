//! Sends snapshots, each over its own connection.

use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use quorate_core::interface::LinkEvent;
use quorate_core::peer::channel::{Channel, OpenStreams};
use quorate_core::peer::headers::{LocalMember, PIPELINE_PATH, SNAPSHOT_PATH};
use quorate_core::peer::message::encode_message;
use quorate_core::peer::snapshot::encode_snapshot_body;
use quorate_core::raft::{Body, Message};
use tokio::sync::mpsc;
use tracing::warn;

use super::codec::removal_event;
use super::links::LinkHandle;
use super::target::{UrlPicker, build_request, connect};
use crate::http::{self, HttpError};
use crate::platform::Platform;

/// The timeout for a snapshot: a base, and the time that its bytes take on a slow line.
const TIMEOUT_BASE: Duration = Duration::from_secs(30);
const MIN_BYTES_PER_SECOND: usize = 1 << 20;

type Headers = Vec<(String, String)>;

/// Sends the snapshots of a queue one after the other, and reports the result of each.
pub(super) async fn run_worker<P: Platform>(
    link: LinkHandle<P>,
    mut snapshots: mpsc::Receiver<Message>,
) {
    let mut rotation = UrlPicker::default();
    while let Some(message) = snapshots.recv().await {
        let Body::Snapshot(snapshot) = &message.body else { continue };
        let bytes = snapshot.data.len();
        let seconds = u64::try_from(bytes / MIN_BYTES_PER_SECOND).unwrap_or(u64::MAX);
        let timeout = TIMEOUT_BASE.saturating_add(Duration::from_secs(seconds));
        let posted = tokio::select! {
            biased;
            posted = post(&link, &rotation, &message) => posted,
            () = link.context.platform.sleep(timeout) => Err("no answer".to_owned()),
        };
        match posted {
            Ok((StatusCode::NO_CONTENT, _)) => {
                link.report(LinkEvent::SnapshotDelivered);
                continue;
            }
            Ok((_, Some(event))) => link.report(event),
            Ok((status, None)) => {
                let label = link.label();
                warn!(peer = %link.peer, %status, "snapshot refused by {label}: status {status}");
            }
            Err(cause) => {
                warn!(peer = %link.peer, cause, "snapshot not delivered to {}: {cause}", link.label());
                rotation.advance();
            }
        }
        link.report(LinkEvent::SnapshotFailed);
    }
}

async fn post<P: Platform>(
    link: &LinkHandle<P>,
    rotation: &UrlPicker,
    message: &Message,
) -> Result<(StatusCode, Option<LinkEvent>), HttpError> {
    let view = link.context.shared.published.wait_identified().await;
    let url = rotation.url(&link.urls()).ok_or_else(|| "the peer has no known URL".to_owned())?;
    let local = view.local().ok_or_else(|| "no member ID yet".to_owned())?;
    let (path, headers, body) = encode_request(&local, message);
    let mut connection = connect(link, &url).await?;
    let request = build_request(&url, Method::POST, path, headers, http::ClientBody::Full(body))?;
    let response = connection.send(request).await?;
    Ok((response.status(), removal_event(&response)))
}

/// The path, headers and body of a snapshot.
fn encode_request(local: &LocalMember<'_>, message: &Message) -> (&'static str, Headers, Bytes) {
    let by_pipeline = local.takes_snapshots_by_pipeline(message.to);
    match Channel::choose(&message.body, OpenStreams::default(), by_pipeline) {
        Channel::Pipeline => {
            (PIPELINE_PATH, local.pipeline_headers(message.to), encode_message(message))
        }
        _ => (SNAPSHOT_PATH, local.snapshot_headers(message.to), encode_snapshot_body(message)),
    }
}
