//! Serves connections over HTTP/2, which gRPC needs.
//!
//! The h2 crate speaks the protocol. Requests that are not gRPC get the same responses as over HTTP/1,
//! because with TLS most clients choose HTTP/2 if they can.
//!
//! Memory is limited by the client's budget, and not by the connection's flow-control window. A window
//! that streams share would let one stalled stream stop all others.

mod huffman;
mod liveness;
mod metered;
mod outgoing;
mod plain;
mod request_body;
mod stream;
mod together;
mod tolerant;

use std::future::{Future as _, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use h2::server::{Builder, Connection};
use quorate_core::api::budget::{Account, Reservation};
use tracing::debug;

use super::Broken;
use super::serve::{Door, Place, Service};
use crate::alarm::Alarm;
use crate::platform::{Caller, Platform};
use liveness::{Due, Liveness};
use metered::{Meter, Metered, Traffic};
use outgoing::Chunk;
pub(crate) use outgoing::Outgoing;
pub(crate) use request_body::RequestBody;
use together::Together;
use tolerant::Tolerant;
#[cfg(feature = "fuzzing")]
pub(crate) use tolerant::rewrite_authorities;

/// A call as it comes over HTTP/2.
pub(crate) type Call = hyper::Request<RequestBody>;

/// Bytes of the buffers and header tables of a connection.
pub(super) const CONNECTION_BYTES: usize = 48 << 10;

/// Calls that a client may have cancelled before they are looked at. A client that gives up many
/// calls at once is no attacker.
const CANCELLED: usize = 20_000;

/// The flow-control window of a stream, in bytes.
const STREAM_WINDOW: u32 = 1 << 20;

/// The flow-control window of a connection, in bytes. No budget lets streams fill it.
const CONNECTION_WINDOW: u32 = i32::MAX as u32;

/// h2 ends a connection if unread DATA frames, at 256 bytes each, exceed this. Go's client sends each lease
/// renewal in its own frame of 8 bytes or more, and a window of those must fit.
const SMALL_FRAME_BYTES: usize = STREAM_WINDOW as usize / 8 * 256;

/// Bytes that h2 may keep for a stream whose response waits for the socket.
const QUEUED_STREAM_BYTES: usize = 1024;

/// So many written bytes are taken to complete one such stream.
const WRITTEN_PER_STREAM: usize = 256;

type Socket<P> = Together<Tolerant<Metered<<P as Platform>::Stream>>>;

/// Serves a connection until it ends. `arrived` was read from it already.
pub(super) async fn converse<P: Platform, S: Service>(
    place: Arc<Place<P, S>>,
    stream: P::Stream,
    arrived: Vec<u8>,
    caller: Caller,
    account: Account,
) {
    let Place { platform, life, doors, .. } = &*place;
    let (stream, meter) = Metered::new(stream, &arrived);
    let socket = Together::new(Tolerant::new(stream, &arrived));
    drop(arrived);
    let handshake = tokio::select! {
        biased;
        handshake = builder(&doors.door).handshake(socket) => handshake.map_err(Broken::from),
        () = life.draining() => Err(Broken::stopping()),
        () = platform.sleep(doors.door.head_timeout) => Err(Broken::late()),
    };
    let served = async {
        let mut connection: Connection<Socket<P>, Chunk> = handshake?;
        let mut server = Server {
            pings: connection.ping_pong(),
            connection,
            client: Arc::new((Arc::clone(&place), caller)),
            meter,
            liveness: Liveness::new(doors.door, platform.mono()),
            alarm: Alarm::new(),
            partial_head: account.charge(0),
            queued: account.responses().charge(0),
            account,
        };
        let (mut draining, mut is_draining) = (life.draining(), false);
        poll_fn(|cx| {
            if !is_draining && Pin::new(&mut draining).poll(cx).is_ready() {
                is_draining = true;
                server.connection.graceful_shutdown();
            }
            server.poll(cx)
        })
        .await
    };
    if let Err(error) = served.await {
        debug!(port = doors.door.name, %error, "connection ended");
    }
}

fn builder(door: &Door) -> Builder {
    let mut builder = Builder::new();
    builder
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .data_frame_budget(SMALL_FRAME_BYTES)
        .max_pending_accept_reset_streams(CANCELLED)
        .max_header_list_size(u32::try_from(door.head_bytes).unwrap_or(u32::MAX));
    if let Some(resources) = door.resources.filter(|resources| resources.streams < u32::MAX) {
        builder.max_concurrent_streams(resources.streams);
    }
    builder
}

/// One connection, without its streams: each of those has a task.
struct Server<P: Platform, S> {
    connection: Connection<Socket<P>, Chunk>,
    pings: Option<h2::PingPong>,
    client: Arc<(Arc<Place<P, S>>, Caller)>,
    meter: Meter,
    liveness: Liveness,
    alarm: Alarm<P>,
    account: Account,
    /// The memory of a request head that has begun to arrive.
    partial_head: Reservation,
    /// The memory of responses without a body that wait for the socket. Their tasks have ended.
    queued: Reservation,
}

impl<P: Platform, S: Service> Server<P, S> {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Broken>> {
        let mut accepted = 0;
        while let Poll::Ready(next) = self.connection.poll_accept(cx) {
            let Some((request, respond)) = next.transpose()? else { return Poll::Ready(Ok(())) };
            stream::start(&self.client, &self.account, request, respond);
            accepted += 1;
        }
        let traffic = self.meter.take();
        self.reserve(&traffic, accepted)?;
        let platform = &self.client.0.platform;
        let is_busy = accepted > 0 || self.connection.has_streams();
        self.liveness.observe(platform.mono(), &traffic, is_busy);
        loop {
            let next = self.liveness.next();
            self.alarm.set(next.map(|(at, _)| at));
            ready!(self.alarm.poll(platform, cx));
            match next.map(|(_, due)| due) {
                Some(Due::Ping) => {
                    if let Some(pings) = &mut self.pings {
                        // h2 sends no ping while the last pong is unread, or still to come.
                        let _ = pings.poll_pong(cx);
                        let _ = pings.send_ping(h2::Ping::opaque());
                    }
                    self.liveness.pinged(platform.mono());
                }
                Some(Due::GoAway) => {
                    self.connection.graceful_shutdown();
                    self.liveness.going_away(platform.mono());
                }
                Some(Due::Close) | None => return Poll::Ready(Err(Broken::late())),
            }
            cx.waker().wake_by_ref();
        }
    }

    /// Reserves what h2 holds outside of any stream's task.
    fn reserve(&mut self, traffic: &Traffic, accepted: usize) -> Result<(), Broken> {
        // Headers are compressed on the wire, and each has overhead in memory.
        let head_bytes = self.client.0.doors.door.head_bytes.saturating_mul(4);
        let is_long = traffic.is_in_head && traffic.head_bytes > 64;
        let partial = traffic.head_bytes.saturating_mul(128).min(head_bytes);
        self.partial_head.resize(if is_long { partial } else { 0 })?;
        if traffic.is_blocked {
            self.queued.release(traffic.written / WRITTEN_PER_STREAM * QUEUED_STREAM_BYTES);
            self.queued.grow(accepted * QUEUED_STREAM_BYTES)?;
        } else {
            self.queued.release(usize::MAX);
        }
        Ok(())
    }
}
