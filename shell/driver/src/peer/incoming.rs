//! Reads messages that come as bodies of requests.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Body;
use quorate_core::base::http::Reply;
use quorate_core::peer::headers::LocalMember;
use quorate_core::peer::message::{PeerFrame, decode_message};
use quorate_core::peer::snapshot::SnapshotDecoder;
use quorate_core::raft::Message;
use quorate_core::state::cluster::version::VersionProfile;
use tracing::info;

use crate::http::{BodyError, CollectedBody, collect_body};
use crate::platform::Platform;

/// Bytes that a message of the pipeline may have: the largest append and room for one large value.
const MAX_MESSAGE_BYTES: usize = 64 << 20;
/// The limit if snapshots come as messages, as among members of etcd 2.3.
const MAX_SNAPSHOT_BYTES: usize = 512 << 20;

/// The time between two lines about a snapshot that is on its way.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
const MB: u64 = 1_000_000;

/// Reads a message that is the whole body.
///
/// # Errors
/// The answer to a body that breaks off, is too long, or holds no message.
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
        // Messages that a member sends only to itself mean nothing from outside. Neither do
        // heartbeats of a link that come as requests.
        Ok(_) => Err(local.accepted()),
        Err(_) => Err(local.undecodable()),
    }
}

/// Reads the message, and discards the database after it. Logs from time to time how far it is, if that
/// takes long: a member that joins can do nothing else until then.
///
/// # Errors
/// The answer to a body that breaks off, is too long, or holds no snapshot.
pub(super) async fn read_snapshot<B>(
    local: &LocalMember<'_>,
    mut body: B,
    platform: &impl Platform,
) -> Result<Message, Reply>
where
    B: Body<Data = Bytes, Error = BodyError> + Unpin,
{
    let mut decoder = SnapshotDecoder::new();
    let (mut logged_at, mut bytes) = (platform.mono(), 0);
    let total =
        body.size_hint().exact().map_or_else(String::new, |total| format!(" of {}", total / MB));
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        let Ok(frame) = frame else { break };
        if let Some(data) = frame.data_ref() {
            decoder.push(data);
            bytes += data.len() as u64;
        }
        let now = platform.mono();
        if now >= logged_at + PROGRESS_INTERVAL {
            logged_at = now;
            info!("received {}{total} MB of the state of the cluster", bytes / MB);
        }
        if decoder.is_refused() {
            break;
        }
    }
    decoder.finish().map_err(|error| local.not_a_snapshot(&error))
}
