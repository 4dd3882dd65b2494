//! Sends Raft snapshots to a peer, each over its own connection.

use std::time::Duration;

use hyper::{Method, StatusCode};
use quorate_core::base::url::Url;
use quorate_core::interface::LinkEvent;
use quorate_core::peer::channel::{Channel, OpenStreams};
use quorate_core::peer::etcd_transfer::OutgoingSnapshot;
use quorate_core::peer::headers::{PIPELINE_PATH, SNAPSHOT_PATH};
use quorate_core::peer::message::encode_message;
use quorate_core::peer::snapshot::encode_snapshot_body;
use quorate_core::raft::{Body, Message};
use tokio::sync::mpsc;
use tracing::warn;

use super::etcd_transfer;
use super::handle::{LinkHandle, build_request};
use super::pipeline::read_outcome;
use crate::concurrency::timer::with_timeout;
use crate::http::{self, HttpError};
use crate::platform::Platform;

/// A snapshot's timeout is this base, plus its transfer time at the minimum rate.
const TIMEOUT_BASE: Duration = Duration::from_secs(30);
const MIN_BYTES_PER_SECOND: usize = 1 << 20;

pub(super) enum QueuedSnapshot {
    /// A message that holds the state, or an offer to fetch it.
    Whole(Message),
    /// A state with v3 data, for etcd.
    Streamed(Box<OutgoingSnapshot>),
}

/// Sends queued snapshots one at a time, and reports each result to the node.
pub(super) async fn run_worker<P: Platform>(
    link: LinkHandle<P>,
    mut snapshots: mpsc::Receiver<QueuedSnapshot>,
) {
    while let Some(queued) = snapshots.recv().await {
        let Ok(url) = link.url().await else {
            link.report(LinkEvent::SnapshotFailed);
            continue;
        };
        let message = match queued {
            QueuedSnapshot::Whole(message) => message,
            QueuedSnapshot::Streamed(snapshot) => {
                Box::pin(etcd_transfer::send(&link, &url, *snapshot)).await;
                continue;
            }
        };
        let Body::Snapshot(snapshot) = &message.body else { continue };
        let bytes = snapshot.data.len();
        let seconds = u64::try_from(bytes / MIN_BYTES_PER_SECOND).unwrap_or(u64::MAX);
        let timeout = TIMEOUT_BASE.saturating_add(Duration::from_secs(seconds));
        let posting = post(&link, &url, &message);
        let posted = with_timeout(&link.context.platform, timeout, posting).await;
        match posted.unwrap_or_else(|| Err("no response".to_owned())) {
            Ok((StatusCode::NO_CONTENT, _)) => {
                link.report(LinkEvent::SnapshotDelivered);
                continue;
            }
            Ok((_, Some(event))) => link.report(event),
            Ok((status, None)) => {
                let label = link.label();
                warn!(
                    event = "snapshot_refused",
                    peer = %link.peer,
                    %status,
                    "snapshot refused by {label}: status {status}"
                );
            }
            Err(cause) => {
                warn!(
                    event = "snapshot_transfer_failed",
                    peer = %link.peer,
                    cause,
                    "snapshot not delivered to {}: {cause}",
                    link.label()
                );
                link.report_url(&url, false);
            }
        }
        link.report(LinkEvent::SnapshotFailed);
    }
}

async fn post<P: Platform>(
    link: &LinkHandle<P>,
    url: &Url,
    message: &Message,
) -> Result<(StatusCode, Option<LinkEvent>), HttpError> {
    let view = link.context.shared.published.wait_for_member_id().await;
    let local = view.local_member().ok_or_else(|| "no member ID yet".to_owned())?;
    let by_pipeline = local.takes_snapshots_by_pipeline(message.to);
    let channel = Channel::choose(&message.body, OpenStreams::default(), by_pipeline);
    let (path, mut headers, body) = if matches!(channel, Channel::Pipeline) {
        (PIPELINE_PATH, local.pipeline_headers(message.to), encode_message(message))
    } else {
        (SNAPSHOT_PATH, local.snapshot_headers(message.to), encode_snapshot_body(message))
    };
    headers.extend(link.secret_header(&view));
    let mut connection = link.connect(url).await?;
    let request = build_request(url, Method::POST, path, headers, http::ClientBody::Full(body))?;
    let response = connection.send(request).await?;
    Ok((response.status(), read_outcome(&view, response).await.0))
}
