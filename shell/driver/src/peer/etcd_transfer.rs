//! Streams snapshots with v3 data from and to etcd, as the [core](quorate_core::peer::etcd_transfer)
//! directs. Only a few MiB of a database are in memory at a time.

use std::future::poll_fn;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::Body;
use hyper::{Method, StatusCode};
use quorate_core::base::url::Url;
use quorate_core::interface::{Request, Response};
use quorate_core::peer::etcd_transfer::{OutgoingSnapshot, SnapshotBody, TransferRequest};
use quorate_core::peer::headers::{SNAPSHOT_PATH, is_wrong_receiver};
use quorate_core::raft::Message;
use quorate_core::state::cluster::identity::Introduction;

use super::codec::removal_event;
use super::handle::{LinkHandle, PeerContext, build_request};
use crate::channels::read_ahead::ReadAhead;
use crate::concurrency::timer::with_timeout;
use crate::http::{BodyError, BodySender, ClientBody, CollectedBody, collect_body};
use crate::platform::Platform;

/// The bytes that are received before they are written, with one sync.
const SPOOL_CHUNK_BYTES: usize = 4 << 20;

/// How often the node learns of the progress of sending.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// How long the follower may read nothing.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// etcd syncs the whole file before it responds. That may take this rate, plus [`STALL_TIMEOUT`].
const MIN_SYNC_BYTES_PER_SECOND: u64 = 8 << 20;

/// The bytes of an error response that are logged.
const MAX_ERROR_BYTES: usize = 512;

/// Passes a snapshot to the node, and waits until it is installed. `start` is the part of the
/// database that precedes the rest of `body`.
///
/// # Errors
/// The cause of the failure, which the node has logged if the transfer had begun.
pub(super) async fn receive<P: Platform>(
    context: &PeerContext<P>,
    message: Message,
    intro: Introduction,
    start: &[u8],
    mut body: impl Body<Data = Bytes, Error = BodyError> + Unpin,
) -> Result<(), String> {
    let id = context.platform.entropy().first_chunk().copied().map_or(0, u64::from_le_bytes);
    submit(context, TransferRequest::Begin { id, message, intro }).await?;
    let mut chunk = BytesMut::from(start);
    while let Some(frame) = body.frame().await {
        match frame {
            Ok(frame) => chunk.extend_from_slice(&frame.into_data().unwrap_or_default()),
            Err(error) => {
                submit(context, TransferRequest::Abort { id, cause: error.to_string() }).await?;
                return Err(error.to_string());
            }
        }
        if chunk.len() >= SPOOL_CHUNK_BYTES {
            submit(context, TransferRequest::Chunk { id, bytes: chunk.split().freeze() }).await?;
        }
    }
    submit(context, TransferRequest::Chunk { id, bytes: chunk.freeze() }).await?;
    submit(context, TransferRequest::End { id }).await
}

async fn submit<P: Platform>(
    context: &PeerContext<P>,
    request: TransferRequest,
) -> Result<(), String> {
    match context.shared.node.request(None, Request::Transfer(Box::new(request))).await {
        Response::Transfer(result) => result,
        _ => Err("this member is starting or stopping".to_owned()),
    }
}

/// The bytes of a body that is being sent.
#[derive(Default)]
struct Progress {
    sent: AtomicU64,
    total: AtomicU64,
}

/// Sends a snapshot, and reports on it to the node.
pub(super) async fn send<P: Platform>(link: &LinkHandle<P>, url: &Url, snapshot: OutgoingSnapshot) {
    let id = snapshot.id();
    let progress = Progress::default();
    let result = tokio::select! {
        biased;
        result = post(link, url, snapshot, &progress) => result,
        cause = report_progress(&link.context, id, &progress) => Err(cause),
    };
    if result.is_err() {
        link.report_url(url, false);
    }
    // The node needs the report only if it still runs, and still leads.
    let _ = submit(&link.context, TransferRequest::Sent { id, result }).await;
}

/// Reports until the node ends the transfer, and returns its reason.
async fn report_progress<P: Platform>(
    context: &PeerContext<P>,
    id: u64,
    progress: &Progress,
) -> String {
    loop {
        context.platform.sleep(REPORT_INTERVAL).await;
        if let Err(cause) = submit(context, progress.report(id)).await {
            return cause;
        }
    }
}

impl Progress {
    fn report(&self, id: u64) -> TransferRequest {
        let [sent, total] = [&self.sent, &self.total].map(|bytes| bytes.load(Ordering::Relaxed));
        TransferRequest::Progress { id, sent, total }
    }
}

async fn post<P: Platform>(
    link: &LinkHandle<P>,
    url: &Url,
    snapshot: OutgoingSnapshot,
    progress: &Progress,
) -> Result<(), String> {
    let PeerContext { platform, shared, .. } = &link.context;
    let id = snapshot.id();
    let chunks = platform.run_blocking(move || snapshot.into_body()).await;
    progress.total.store(chunks.size(), Ordering::Relaxed);
    submit(&link.context, progress.report(id)).await?;

    // The view is dropped at once, because it would pin the history for the whole transfer.
    let headers = shared
        .published
        .view()
        .and_then(|view| Some(view.local_member()?.snapshot_headers(link.peer)));
    let (sender, body) = ClientBody::channel();
    let request =
        build_request(url, Method::POST, SNAPSHOT_PATH, headers.ok_or("no member ID yet")?, body)?;
    let mut connection = link.connect(url).await?;
    let response = tokio::select! {
        biased;
        response = connection.send(request) => response?,
        cause = write_body(platform, chunks, sender, progress) => return Err(cause.to_owned()),
    };
    let status = response.status();
    if status == StatusCode::NO_CONTENT {
        return Ok(());
    }
    let view = link.context.shared.published.view();
    let event = view.and_then(|view| removal_event(&view, &response));
    let reading = collect_body(response.into_body(), MAX_ERROR_BYTES);
    let text = match with_timeout(platform, STALL_TIMEOUT, reading).await {
        Some(CollectedBody::Bytes(text) | CollectedBody::TooLong(text)) => text,
        Some(CollectedBody::Failed(_)) | None => Bytes::new(),
    };
    if let Some(event) = event.filter(|_| !text.is_empty() && !is_wrong_receiver(&text)) {
        link.report(event);
    }
    let text = String::from_utf8_lossy(&text);
    Err(format!("the follower responds with status {status}: {:?}", text.trim_end()))
}

/// Feeds the request's body. Returns only if the response does not come in time, with the cause.
async fn write_body<P: Platform>(
    platform: &P,
    chunks: SnapshotBody,
    sender: BodySender,
    progress: &Progress,
) -> &'static str {
    let sync_time = Duration::from_secs(chunks.size() / MIN_SYNC_BYTES_PER_SECOND);
    let mut chunks = ReadAhead::new(platform.clone(), chunks);
    loop {
        let chunk = poll_fn(|cx| chunks.poll_next(cx)).await;
        let len = chunk.as_ref().map_or(0, Bytes::len);
        let has_more = async {
            let Some(chunk) = chunk else {
                sender.finish().await;
                return false;
            };
            sender.send(chunk).await
        };
        match with_timeout(platform, STALL_TIMEOUT, has_more).await {
            Some(true) => progress.sent.fetch_add(len as u64, Ordering::Relaxed),
            Some(false) => break,
            None => return "the follower has stopped reading",
        };
    }
    platform.sleep(STALL_TIMEOUT + sync_time).await;
    "the follower does not respond"
}
