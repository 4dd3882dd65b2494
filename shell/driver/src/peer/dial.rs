//! Dials and reads the streams on which a peer sends Raft messages to this member.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;

use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Frame};
use hyper::{Method, StatusCode};
use quorate_core::base::id::MemberId;
use quorate_core::base::links::StreamDirection;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::config::PeerLinkConfig;
use quorate_core::interface::{Input, LinkEvent};
use quorate_core::peer::checksum::ChunkVerifier;
use quorate_core::peer::headers::StreamKind;
use quorate_core::peer::message::PeerFrame;
use quorate_core::state::cluster::identity::Introduction;
use tracing::{debug, info, warn};

use super::codec::{StreamDecoder, read_intro, removal_event};
use super::handle::{LinkHandle, OpenStream, build_request};
use super::probe::start_probe;
use super::registry::StreamSlots;
use super::{REDIAL_DELAY, REMOVED_REDIAL_DELAY};
use crate::concurrency::timer::{DeadlineTimer, with_timeout};
use crate::http::checksum::{report_mismatch, verify_response};
use crate::http::{ClientBody, CollectedBody, Download, HttpClientError, HttpError, collect_body};
use crate::platform::{Endpoint, Platform};

/// How an attempt to open and read a stream ended.
enum DialOutcome {
    /// The stream could not be opened.
    Failed(HttpError),
    /// The stream was open, but timed out or could not be processed.
    Lost(HttpError),
    /// The stream was open, and the peer closed it.
    Closed(HttpError),
    /// The peer does not know this member yet, is still forming the cluster, or has yet to lend
    /// this member the peer secret.
    PeerNotReady(HttpError),
    /// The peer says that this member was removed or replaced.
    Removed(LinkEvent),
    /// The peer belongs to another cluster.
    ClusterMismatch(HttpError),
}

/// Keeps one stream open for the lifetime of the link, redialing as needed. `slots` has the streams
/// that the peer has dialed.
pub(super) async fn dial_loop<P: Platform>(
    link: LinkHandle<P>,
    kind: StreamKind,
    slots: Arc<StreamSlots>,
) {
    let mut errors = DialErrors::default();
    let mut mismatched = false;
    // Only one delay is cut short. Otherwise two peers could wake each other without a pause.
    let mut has_hurried = false;
    loop {
        let outcome = match link.url().await {
            Ok(url) => {
                let outcome = attempt(&link, kind, &url, mismatched).await;
                if !matches!(outcome, DialOutcome::Closed(_) | DialOutcome::Removed(_)) {
                    link.report_url(&url, false);
                }
                outcome.with_url(&url)
            }
            Err(cause) => DialOutcome::Failed(cause),
        };
        mismatched = matches!(outcome, DialOutcome::ClusterMismatch(_));
        // After any other failure, the node needs the delay to choose another URL.
        let awaits_peer = matches!(outcome, DialOutcome::PeerNotReady(_));
        let delay = match outcome {
            DialOutcome::PeerNotReady(cause) if errors.tolerate_not_ready() => {
                debug!(
                    event = "peer_stream_pending",
                    peer = %link.peer,
                    stream = ?kind,
                    cause,
                    "stream not opened yet"
                );
                REDIAL_DELAY
            }
            DialOutcome::Failed(cause)
            | DialOutcome::ClusterMismatch(cause)
            | DialOutcome::PeerNotReady(cause) => {
                // Both streams of a peer fail for the same causes, so only one of them logs.
                if kind == StreamKind::Message && errors.should_log(&cause) {
                    warn!(
                        event = "peer_unreachable",
                        peer = %link.peer,
                        "cannot reach peer {}: {cause}",
                        link.label()
                    );
                }
                debug!(
                    event = "peer_stream_failed",
                    peer = %link.peer,
                    stream = ?kind,
                    cause,
                    "stream not opened"
                );
                REDIAL_DELAY
            }
            DialOutcome::Lost(cause) | DialOutcome::Closed(cause) => {
                debug!(
                    event = "peer_stream_ended",
                    peer = %link.peer,
                    stream = ?kind,
                    cause,
                    "stream ended"
                );
                errors = DialErrors::default();
                REDIAL_DELAY
            }
            DialOutcome::Removed(event) => {
                link.report(event);
                REMOVED_REDIAL_DELAY
            }
        };
        if awaits_peer && !has_hurried {
            // A peer that opens its own stream has become ready, and an election may wait for this one.
            let attached = slots.get(kind).attached();
            has_hurried = with_timeout(&link.context.platform, delay, attached).await.is_some();
        } else {
            link.context.platform.sleep(delay).await;
        }
    }
}

impl DialOutcome {
    fn with_url(self, url: &Url) -> Self {
        match self {
            Self::Failed(cause) => Self::Failed(format!("{url}: {cause}")),
            Self::ClusterMismatch(cause) => Self::ClusterMismatch(format!("{url}: {cause}")),
            Self::PeerNotReady(cause) => Self::PeerNotReady(format!("{url}: {cause}")),
            other => other,
        }
    }
}

/// Why a peer is unreachable. Each cause is logged only once until the peer is reached again.
#[derive(Default)]
struct DialErrors {
    logged: BTreeSet<HttpError>,
    /// Attempts that ended with [`DialOutcome::PeerNotReady`].
    not_ready_attempts: u32,
}

/// Maximum number of remembered causes per peer. There are usually one or two for each URL.
const MAX_CAUSES: usize = 16;

/// Attempts at a peer that is not ready before a warning is logged. They take a few seconds.
const MAX_NOT_READY_ATTEMPTS: u32 = 50;

impl DialErrors {
    fn should_log(&mut self, cause: &HttpError) -> bool {
        self.logged.len() < MAX_CAUSES && self.logged.insert(cause.clone())
    }

    /// Counts an attempt at a peer that is not ready. Returns whether it is still tolerated.
    const fn tolerate_not_ready(&mut self) -> bool {
        self.not_ready_attempts += 1;
        self.not_ready_attempts < MAX_NOT_READY_ATTEMPTS
    }
}

/// Opens a stream and reads it to its end. If the last attempt found a cluster mismatch, the
/// request includes the local member list, so that the peer can explain the mismatch.
async fn attempt<P: Platform>(
    link: &LinkHandle<P>,
    kind: StreamKind,
    url: &Url,
    mismatched: bool,
) -> DialOutcome {
    let view = link.context.shared.published.wait_for_member_id().await;
    let Some(local) = view.local_member() else {
        return DialOutcome::Failed("no member ID yet".to_owned());
    };
    let self_id = local.member;
    let platform = &link.context.platform;
    let PeerLinkConfig { read_timeout, connect_timeout, .. } = link.context.shared.peer_links;
    let opening = async {
        let stream = platform.connect(&Endpoint::of(url, TlsRole::Peer), connect_timeout).await;
        let stream = stream.map_err(HttpClientError::Connect)?;
        // A peer that has returned to this URL would conclude that it need not ask for another move.
        if !link.urls.get().contains(url) {
            return Err("the peer has moved meanwhile".to_owned());
        }
        let mut headers = local.stream_headers(link.peer);
        headers.extend(link.secret_header(&view));
        headers.extend(mismatched.then(|| local.member_list_header()));
        let request =
            build_request(url, Method::GET, &kind.path(self_id), headers, ClientBody::empty())?;
        let response = Download::start(stream, request).await?;
        let check = verify_response(&response).map_err(|_| report_mismatch(link.label()))?;
        Ok((response, check.map(|_| ChunkVerifier::default())))
    };
    let opened = with_timeout(platform, read_timeout.max(connect_timeout), opening).await;
    match opened.unwrap_or_else(|| Err("no response".to_owned())) {
        Err(cause) => DialOutcome::Failed(cause),
        Ok((response, verifier)) if response.status() == StatusCode::OK => {
            // The stream can last for months, and the view would keep deleted segments mapped.
            drop(view);
            link.report(LinkEvent::Connected);
            let _open = OpenStream::report(
                &link.context.shared,
                link.peer,
                kind,
                StreamDirection::Outgoing,
            );
            if kind == StreamKind::Message {
                // The wording is etcd's: the start scripts of container images wait for it.
                let label = link.label();
                info!(
                    event = "peer_connected",
                    peer = %link.peer,
                    "established TCP streaming connection with remote peer {label}"
                );
            }
            let decoder = StreamDecoder::new(kind, self_id, link.peer);
            let intro = read_intro(&response);
            // The response headers are the peer's handshake.
            link.context.notify(Input::Met { peer: link.peer, said: intro });
            let _probe = (kind == StreamKind::Message).then(|| start_probe(link, url));
            let outcome =
                read_stream(link, verifier, decoder, self_id, intro, response.into_body()).await;
            if matches!(outcome, DialOutcome::Closed(_)) {
                link.report(LinkEvent::Closed);
            }
            outcome
        }
        Ok((response, _)) => {
            if let Some(event) = removal_event(&view, &response) {
                return DialOutcome::Removed(event);
            }
            let status = response.status().as_u16();
            let header = |name: &str| Some(response.headers().get(name)?.to_str().ok()?.to_owned());
            if let Some(cause) = local.explain_cluster_mismatch(status, header) {
                return DialOutcome::ClusterMismatch(cause);
            }
            let body = collect_body(response.into_body(), MAX_REASON_BYTES);
            let body = with_timeout(platform, read_timeout, body).await;
            let detail = body.as_ref().map(reason).unwrap_or_default();
            let cause = format!("unexpected status {status}{detail}");
            if matches!(status, 401 | 404) {
                DialOutcome::PeerNotReady(cause)
            } else {
                DialOutcome::Failed(cause)
            }
        }
    }
}

/// How much is read of a response that refuses a stream.
const MAX_REASON_BYTES: usize = 1 << 10;

/// Formats the first line of a response body as a suffix for an error message.
fn reason(body: &CollectedBody) -> String {
    let (CollectedBody::Bytes(bytes) | CollectedBody::TooLong(bytes)) = body else {
        return String::new();
    };
    match String::from_utf8_lossy(bytes).lines().next() {
        Some(line) => format!(": {line}"),
        None => String::new(),
    }
}

/// Passes the messages of a stream to the event loop, in order, until the stream ends.
async fn read_stream<P: Platform>(
    link: &LinkHandle<P>,
    mut verifier: Option<ChunkVerifier>,
    mut decoder: StreamDecoder,
    self_id: MemberId,
    intro: Introduction,
    mut body: Download<P::Stream>,
) -> DialOutcome {
    let read_timeout = link.context.shared.peer_links.read_timeout;
    let platform = &link.context.platform;
    let received_bytes = link.context.shared.metrics.registry.bytes_received_from(link.peer);
    let mut timer = DeadlineTimer::new();
    loop {
        timer.set(Some(platform.mono() + read_timeout));
        let frame = tokio::select! {
            biased;
            frame = body.frame() => frame,
            () = poll_fn(|cx| timer.poll(platform, cx)) => {
                return DialOutcome::Lost("read timed out".to_owned());
            }
        };
        let data = match frame.map(|frame| frame.map(Frame::into_data)) {
            Some(Ok(Ok(data))) => data,
            Some(Ok(Err(_trailers))) => continue,
            Some(Err(error)) => return DialOutcome::Closed(error.to_string()),
            None => return DialOutcome::Closed("closed by the peer".to_owned()),
        };
        received_bytes.inc_by(data.len() as u64);
        platform.record_peer_bytes(data.len());
        match &mut verifier {
            None => decoder.push(&data),
            Some(verifier) => {
                if verifier.push(data, |data| decoder.push(data)).is_err() {
                    return DialOutcome::Lost(report_mismatch(link.label()));
                }
            }
        }
        loop {
            match decoder.decode() {
                Ok(None) => break,
                Err(error) => return DialOutcome::Lost(error.to_string()),
                Ok(Some(PeerFrame::Message(message))) if message.to == self_id => {
                    if link.context.shared.mailbox.peers.send((message, intro)).await.is_err() {
                        return DialOutcome::Lost("this member has stopped".to_owned());
                    }
                }
                // Link heartbeats and messages for other members are ignored.
                Ok(Some(_)) => {}
            }
        }
        if body.is_end_stream() {
            return DialOutcome::Closed("closed by the peer".to_owned());
        }
    }
}
