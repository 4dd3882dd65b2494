//! Reads the Raft messages that peers send as request bodies: pipeline messages and snapshots.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Body;
use quorate_core::base::http::Reply;
use quorate_core::peer::headers::LocalMember;
use quorate_core::peer::message::{PeerFrame, decode_message};
use quorate_core::peer::snapshot::SnapshotDecoder;
use quorate_core::raft::Message;
use quorate_core::state::cluster::identity::Introduction;
use quorate_core::state::cluster::version::VersionProfile;
use tracing::info;

use crate::http::{BodyError, CollectedBody, collect_body};
use crate::platform::Platform;

/// Maximum size of a pipeline message: the largest append, plus room for one large value.
const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// The limit if snapshots also use the pipeline, as among etcd 2.3 members.
const MAX_SNAPSHOT_BYTES: usize = 512 << 20;

/// Interval between log lines about the progress of a snapshot.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
const MB: u64 = 1_000_000;

/// Reads a message that is the whole body.
///
/// # Errors
/// The response for a body that is truncated, too long or not a message.
pub(super) async fn read_message<B>(local: &LocalMember<'_>, body: B) -> Result<Message, Reply>
where
    B: Body<Data = Bytes, Error = BodyError> + Unpin,
{
    let is_v2_3 = local.personality == VersionProfile::V2_3;
    let limit = if is_v2_3 { MAX_SNAPSHOT_BYTES } else { MAX_MESSAGE_BYTES };
    let CollectedBody::Bytes(bytes) = collect_body(body, limit).await else {
        return Err(local.unreadable());
    };
    match decode_message(bytes) {
        Ok(PeerFrame::Message(message)) => Ok(message),
        // Local-only messages and link heartbeats are meaningless here, and are ignored.
        Ok(_) => Err(local.accepted()),
        Err(_) => Err(local.undecodable()),
    }
}

/// Reads a snapshot message. If the database after it must be streamed to the node, also returns
/// its start, and leaves the rest in `body`. Otherwise the database is discarded. Logs the progress
/// of a slow transfer, because a joining member can do nothing else meanwhile.
///
/// # Errors
/// The response for a body that is truncated, too long or not a snapshot.
pub(super) async fn read_snapshot<B>(
    local: &LocalMember<'_>,
    intro: Introduction,
    mut body: B,
    platform: &impl Platform,
) -> Result<(Message, Option<Bytes>), Reply>
where
    B: Body<Data = Bytes, Error = BodyError> + Unpin,
{
    let mut decoder = SnapshotDecoder::new();
    let mut logged_at = platform.mono();
    let mut bytes = 0;
    let total =
        body.size_hint().exact().map_or_else(String::new, |total| format!(" of {}", total / MB));
    while let Some(frame) = body.frame().await {
        let Ok(frame) = frame else {
            // A body may be complete, and still fail its checksum.
            return Err(decoder
                .finish()
                .map_or_else(|it| local.not_a_snapshot(&it), |_| local.unreadable()));
        };
        if let Some(data) = frame.data_ref() {
            decoder.push(data);
            bytes += data.len() as u64;
        }
        if let Some((message, start)) = decoder.take_streamed(intro) {
            return Ok((message, Some(start)));
        }
        let now = platform.mono();
        if now >= logged_at + PROGRESS_INTERVAL {
            logged_at = now;
            info!(
                event = "snapshot_progress",
                "received {}{total} MB of the leader's snapshot",
                bytes / MB
            );
        }
        if decoder.is_refused() {
            break;
        }
    }
    decoder.finish().map(|message| (message, None)).map_err(|error| local.not_a_snapshot(&error))
}
