//! Dials the streams on which a peer writes to this member.

use std::collections::BTreeSet;

use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Frame, Incoming};
use hyper::{Method, StatusCode};
use quorate_core::base::id::MemberId;
use quorate_core::base::url::Url;
use quorate_core::cluster::identity::Introduction;
use quorate_core::interface::LinkEvent;
use quorate_core::wire::headers::StreamKind;
use quorate_core::wire::message::Received;
use tracing::{debug, warn};

use super::codec::{Decoder, said, verdict};
use super::links::Line;
use super::target::{Rotation, connect, request};
use super::{READ_TIMEOUT, REDIAL, REDIAL_REFUSED};
use crate::http::{Body, Failure, Whole, read_body};
use crate::platform::Platform;

/// Why an attempt ended.
enum End {
    /// The stream could not be opened.
    Failed(Failure),
    /// The stream was open, and has ended.
    Lost(Failure),
    /// The stream was open, and the peer has closed it.
    Closed(Failure),
    /// The peer does not know this member yet, or is still forming the cluster.
    TooEarly(Failure),
    /// The peer says that this member was removed or replaced.
    Told(LinkEvent),
    /// The peer belongs to another cluster. The text explains this for the log.
    Strange(Failure),
}

/// Keeps one stream dialled for as long as the link lives.
pub(super) async fn keep_dialled<P: Platform>(line: Line<P>, kind: StreamKind) {
    let mut rotation = Rotation::default();
    let mut trouble = Trouble::default();
    let mut strange = false;
    loop {
        let end = match rotation.url(&line.urls()) {
            Some(url) => attempt(&line, kind, &url, strange).await.at(&url),
            None => End::Failed("it has no known URL".to_owned()),
        };
        strange = matches!(end, End::Strange(_));
        let pause = match end {
            End::TooEarly(cause) if trouble.passes() => {
                debug!(peer = %line.peer, stream = ?kind, cause, "stream not opened yet");
                rotation.next();
                REDIAL
            }
            End::Failed(cause) | End::Strange(cause) | End::TooEarly(cause) => {
                // Both streams of a peer fail for the same causes, so only one of them logs.
                if kind == StreamKind::Message && trouble.is_new(&cause) {
                    warn!(peer = %line.peer, "cannot reach peer {}: {cause}", line.who());
                }
                debug!(peer = %line.peer, stream = ?kind, cause, "stream not opened");
                rotation.next();
                REDIAL
            }
            End::Lost(cause) | End::Closed(cause) => {
                debug!(peer = %line.peer, stream = ?kind, cause, "stream ended");
                trouble = Trouble::default();
                rotation.next();
                REDIAL
            }
            End::Told(event) => {
                line.tell(event);
                REDIAL_REFUSED
            }
        };
        line.ground.platform.sleep(pause).await;
    }
}

impl End {
    fn at(self, url: &Url) -> Self {
        match self {
            Self::Failed(cause) => Self::Failed(format!("{url}: {cause}")),
            Self::Strange(cause) => Self::Strange(format!("{url}: {cause}")),
            Self::TooEarly(cause) => Self::TooEarly(format!("{url}: {cause}")),
            other => other,
        }
    }
}

/// The logged causes why a peer cannot be reached. Each is logged once, until the peer is reached.
#[derive(Default)]
struct Trouble {
    said: BTreeSet<Failure>,
    /// How often the peer was asked too early.
    early: u32,
}

/// Causes that are remembered for one peer. There are few, one or two for each of its URLs.
const CAUSES: usize = 16;

/// How often a peer may be asked too early before that is logged. This takes some seconds.
const EARLY: u32 = 50;

impl Trouble {
    fn is_new(&mut self, cause: &Failure) -> bool {
        self.said.len() < CAUSES && self.said.insert(cause.clone())
    }

    /// Counts an attempt that was too early. Returns whether that is still normal.
    const fn passes(&mut self) -> bool {
        self.early += 1;
        self.early < EARLY
    }
}

/// Tries to open a stream. If the peer was `strange` before, this member introduces itself.
async fn attempt<P: Platform>(line: &Line<P>, kind: StreamKind, url: &Url, strange: bool) -> End {
    let view = line.ground.shared.published.identified().await;
    let Some(local) = view.local() else { return End::Failed("no member ID yet".to_owned()) };
    let me = local.member;
    let platform = &line.ground.platform;
    let answer = async {
        let mut connection = connect(line, url).await?;
        let mut headers = local.stream_headers(line.peer);
        headers.extend(strange.then(|| local.introduction()));
        let request = request(url, Method::GET, &kind.path(me), headers, Body::empty())?;
        let response = connection.send(request).await?;
        // The connection must live as long as the body is read. No request follows.
        Ok((connection, response))
    };
    let answer = tokio::select! {
        biased;
        answer = answer => answer,
        () = platform.sleep(READ_TIMEOUT) => Err("no answer".to_owned()),
    };
    match answer {
        Err(cause) => End::Failed(cause),
        Ok((connection, response)) if response.status() == StatusCode::OK => {
            line.tell(LinkEvent::Connected);
            let (decoder, said) = (Decoder::new(kind, me, line.peer), said(&response));
            line.meet(said);
            let end = read(line, decoder, (me, said), response.into_body()).await;
            if matches!(end, End::Closed(_)) {
                line.tell(LinkEvent::Closed);
            }
            drop(connection);
            end
        }
        Ok((_connection, response)) => {
            if let Some(event) = verdict(&response) {
                return End::Told(event);
            }
            let status = response.status().as_u16();
            let header = |name: &str| Some(response.headers().get(name)?.to_str().ok()?.to_owned());
            if let Some(cause) = local.told_of_another_cluster(status, header) {
                return End::Strange(cause);
            }
            let words = tokio::select! {
                biased;
                body = read_body(response.into_body(), REASON_LIMIT) => reason(&body),
                () = platform.sleep(READ_TIMEOUT) => String::new(),
            };
            let cause = format!("it answered with status {status}{words}");
            if status == 404 { End::TooEarly(cause) } else { End::Failed(cause) }
        }
    }
}

/// How many bytes are read of an answer that refuses a stream.
const REASON_LIMIT: usize = 1 << 10;

/// The first line of an answer, as the end of a sentence.
fn reason(body: &Whole) -> String {
    let (Whole::Bytes(bytes) | Whole::TooLong(bytes)) = body else { return String::new() };
    match String::from_utf8_lossy(bytes).lines().next() {
        Some(line) => format!(": {line}"),
        None => String::new(),
    }
}

/// Passes the messages of a stream to the loop, in order, until the stream ends.
async fn read<P: Platform>(
    line: &Line<P>,
    mut decoder: Decoder,
    (me, said): (MemberId, Introduction),
    mut body: Incoming,
) -> End {
    loop {
        let frame = tokio::select! {
            biased;
            frame = body.frame() => frame,
            () = line.ground.platform.sleep(READ_TIMEOUT) => {
                return End::Lost("no data arrived in time".to_owned());
            }
        };
        let data = match frame.map(|frame| frame.map(Frame::into_data)) {
            Some(Ok(Ok(data))) => data,
            Some(Ok(Err(_trailers))) => continue,
            Some(Err(error)) => return End::Closed(error.to_string()),
            None => return End::Closed("closed by the peer".to_owned()),
        };
        line.ground.shared.counted.metrics.peer_received(line.peer, data.len());
        decoder.push(&data);
        loop {
            match decoder.decode() {
                Ok(None) => break,
                Err(error) => return End::Lost(error.to_string()),
                Ok(Some(Received::Message(message))) if message.to == me => {
                    if line.ground.shared.mailbox.peers.send((message, said)).await.is_err() {
                        return End::Lost("this member has stopped".to_owned());
                    }
                }
                // Heartbeats of the link, and messages for other members.
                Ok(Some(_)) => {}
            }
        }
        if body.is_end_stream() {
            return End::Closed("closed by the peer".to_owned());
        }
    }
}
