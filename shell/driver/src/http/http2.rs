//! Serves HTTP/2 connections, which gRPC needs.
//!
//! The h2 crate implements the protocol. Requests other than gRPC get the same responses as over
//! HTTP/1, because most TLS clients negotiate HTTP/2 if they can.
//!
//! Memory is limited by the client's budget, not by the connection's flow-control window. With a
//! shared window, one stalled stream could block all others.

mod authority;
mod coalesce;
mod frame;
mod go_away;
mod handshake;
mod huffman;
mod liveness;
mod metered;
mod non_grpc;
mod outgoing;
mod request_body;
mod stream;
mod tasks;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt as _;
use h2::server::{Builder, Connection};
use quorate_core::api::budget::windows::WindowPermit;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::readiness::Handshake;
use tracing::debug;

use super::{BodyError, ConnectionState, PortLimits, Server, Service};
use crate::concurrency::timer::DeadlineTimer;
use crate::platform::{ConnectInfo, Platform};
use authority::AuthorityRewriter;
#[cfg(feature = "fuzzing")]
pub(crate) use authority::rewrite_authorities;
use coalesce::CoalescingStream;
use go_away::GoAwayWriter;
pub(crate) use go_away::{GoAway, StreamId};
use handshake::{WaitEnd, read_early_frames};
use liveness::{Liveness, TimeoutAction};
use metered::{Meter, MeteredStream, Traffic};
use outgoing::ReservedChunk;
pub(crate) use outgoing::ResponseBody;
pub(crate) use request_body::RequestBody;
use tasks::InlineStreams;

/// It is boxed, because each future that passes it on would hold a copy.
pub(crate) type Http2Request = Box<hyper::Request<RequestBody>>;

/// Memory charged for the buffers and header tables of a connection.
pub(super) const CONNECTION_BYTES: usize = 36 << 10;

/// Maximum number of calls that a client may cancel before the server accepts them. Legitimate
/// clients cancel many calls at once.
const MAX_RESET_STREAMS: usize = 20_000;

/// The range of a stream's flow-control window, in bytes.
const MIN_STREAM_WINDOW: usize = 64 << 10;
const MAX_STREAM_WINDOW: usize = 1 << 20;

/// A request that waits for memory holds one window. The budget has room for this many.
const WINDOWS_PER_BUDGET: usize = 2048;

/// h2 can only enlarge all windows of a connection together. So a large request keeps the usual
/// window if more streams than this are open.
const MAX_LARGE_WINDOWS: usize = 16;

/// The flow-control window of a connection, in bytes. The budget runs out before it fills.
const CONNECTION_WINDOW: u32 = i32::MAX as u32;

/// h2 closes a connection if its unread DATA frames, counted at 256 bytes each, exceed this. Go's
/// client sends each lease renewal as a frame of 8 bytes or more, and a window of those must fit.
const SMALL_FRAME_BYTES: usize = MAX_STREAM_WINDOW / 8 * 256;

/// Memory that h2 may hold for a stream whose response is waiting for the socket.
const QUEUED_STREAM_BYTES: usize = 1024;

/// Estimate of how many written bytes complete one such stream.
const WRITTEN_BYTES_PER_STREAM: usize = 256;

type Socket<P> =
    GoAwayWriter<CoalescingStream<AuthorityRewriter<MeteredStream<<P as Platform>::Stream>>>>;

/// The server, the client and the state that the streams of one connection share.
type SharedConnection<P, S> = Arc<(Arc<Server<P, S>>, ConnectInfo, ConnectionState)>;

/// Serves a connection until it closes. `buffered` holds the bytes already read from it.
pub(super) async fn serve_http2<P: Platform, S: Service>(
    server: Arc<Server<P, S>>,
    mut stream: P::Stream,
    mut buffered: Vec<u8>,
    caller: ConnectInfo,
    account: Account,
) {
    let Server { platform, tasks, admission, .. } = &*server;
    let wait_end = tokio::select! {
        biased;
        handshake = server.service.handshake_due() => WaitEnd::Due(handshake),
        end = read_early_frames(&mut stream, &mut buffered) => end,
        () = tasks.closing() => WaitEnd::Closed,
    };
    if wait_end == WaitEnd::Closed {
        return;
    }
    let state =
        ConnectionState { ignores_handshake: wait_end == WaitEnd::Request, ..Default::default() };
    let go_away = state.go_away.clone();
    let (stream, meter) = MeteredStream::new(stream, &buffered);
    let stream = AuthorityRewriter::new(stream, &buffered);
    let socket = CoalescingStream::new(stream, account.responses().charge(0));
    let socket = GoAwayWriter::new(socket, go_away.clone());
    drop(buffered);
    let handshake = tokio::select! {
        biased;
        handshake = builder(&admission.limits).handshake(socket) => handshake.map_err(BodyError::from),
        () = platform.sleep(admission.limits.head_timeout) => Err(BodyError::timed_out()),
    };
    let served = async {
        let mut connection: Connection<Socket<P>, ReservedChunk> = handshake?;
        let mut conn = Http2Connection {
            pings: connection.ping_pong(),
            connection,
            streams: InlineStreams::default(),
            client: Arc::new((Arc::clone(&server), caller, state)),
            meter,
            window: usual_window(&admission.limits),
            window_permit: None,
            has_grpc_client: false,
            liveness: Liveness::new(admission.limits, platform.mono()),
            timer: DeadlineTimer::new(),
            partial_head: account.charge(0),
            queued: account.responses().charge(0),
            account,
        };
        if wait_end == WaitEnd::Due(Handshake::Late) {
            conn.liveness.expect_call(platform.mono());
        }
        let mut excluding = pin!(go_away.requested().fuse());
        let mut ending = pin!(tasks.ending_connection().fuse());
        poll_fn(|cx| {
            if excluding.as_mut().poll(cx).is_ready() {
                conn.liveness.record_go_away(platform.mono());
            }
            if ending.as_mut().poll(cx).is_ready() && !conn.liveness.is_going_away() {
                conn.meter.linger();
                if go_away.leave_to_h2() {
                    conn.connection.graceful_shutdown();
                }
                conn.liveness.record_go_away(platform.mono());
            }
            conn.poll(cx)
        })
        .await
    };
    if let Err(error) = served.await {
        debug!(
            event = "connection_ended",
            port = admission.limits.name,
            %error,
            "connection ended"
        );
    }
}

/// The window of a stream, unless its connection has a large one, or many requests wait for memory.
fn usual_window(limits: &PortLimits) -> usize {
    let window = limits.resources.map_or(usize::MAX, |it| it.memory_bytes / WINDOWS_PER_BUDGET);
    1 << window.clamp(MIN_STREAM_WINDOW, MAX_STREAM_WINDOW).ilog2()
}

fn builder(limits: &PortLimits) -> Builder {
    let mut builder = Builder::new();
    builder
        .initial_window_size(usual_window(limits) as u32)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .data_frame_budget(SMALL_FRAME_BYTES)
        .max_pending_accept_reset_streams(MAX_RESET_STREAMS)
        .max_header_list_size(u32::try_from(limits.head_bytes).unwrap_or(u32::MAX));
    if let Some(resources) = limits.resources.filter(|resources| resources.streams < u32::MAX) {
        builder.max_concurrent_streams(resources.streams);
    }
    builder
}

/// The connection-level state.
struct Http2Connection<P: Platform, S> {
    connection: Connection<Socket<P>, ReservedChunk>,
    streams: InlineStreams,
    pings: Option<h2::PingPong>,
    client: SharedConnection<P, S>,
    meter: Meter,
    /// The flow-control window of each stream.
    window: usize,
    window_permit: Option<WindowPermit>,
    /// Only then may the window change. gRPC servers resize windows all the time, so their clients expect
    /// it. But a single change can stall or reset a half-sent request of the JDK's HTTP client.
    has_grpc_client: bool,
    liveness: Liveness,
    timer: DeadlineTimer<P>,
    account: Account,
    /// Covers a partially received request head.
    partial_head: Reservation,
    /// Covers bodiless responses that wait for the socket after their tasks have finished.
    queued: Reservation,
}

impl<P: Platform, S: Service> Http2Connection<P, S> {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BodyError>> {
        let Server { platform, tasks, .. } = &*self.client.0;
        let spawn = |future| tasks.spawn_tracked(platform, future);
        // The response to any queued write wakes this task again.
        self.meter.pause_reads(self.account.is_backlogged());
        let mut accepted = 0;
        while let Poll::Ready(next) = self.connection.poll_accept(cx) {
            let Some((request, respond)) = next.transpose()? else { return Poll::Ready(Ok(())) };
            accepted += 1;
            self.has_grpc_client = self.has_grpc_client || stream::is_grpc(request.headers());
            match stream::admit(&self.client, &self.account, request, respond) {
                Some((future, body)) if !body.is_detached() && self.streams.has_room() => {
                    self.streams.push(future, body);
                }
                Some((future, _)) => spawn(future),
                None => {}
            }
        }
        // A stream that responds wakes this task, and the next poll writes all responses at once.
        self.streams.poll(cx, spawn);
        if self.has_grpc_client {
            self.adjust_window(cx);
        }
        let traffic = self.meter.take();
        self.reserve(&traffic, accepted)?;
        let platform = &self.client.0.platform;
        let is_busy = accepted > 0 || self.connection.has_streams();
        self.liveness.observe(platform.mono(), &traffic, is_busy);
        loop {
            let next = self.liveness.next_deadline();
            self.timer.set(next.map(|(at, _)| at));
            ready!(self.timer.poll(platform, cx));
            match next.map(|(_, action)| action) {
                Some(TimeoutAction::Ping) => {
                    if let Some(pings) = &mut self.pings {
                        // h2 sends no ping while the previous pong is unread or outstanding.
                        let _ = pings.poll_pong(cx);
                        let _ = pings.send_ping(h2::Ping::opaque());
                    }
                    self.liveness.record_ping(platform.mono());
                }
                Some(TimeoutAction::GoAway) => {
                    if self.client.2.go_away.leave_to_h2() {
                        self.connection.graceful_shutdown();
                    }
                    self.liveness.record_go_away(platform.mono());
                }
                Some(TimeoutAction::Withdraw) => {
                    self.client.2.go_away.announce();
                    self.liveness.record_go_away(platform.mono());
                }
                Some(TimeoutAction::Close) | None => {
                    return Poll::Ready(Err(BodyError::timed_out()));
                }
            }
            cx.waker().wake_by_ref();
        }
    }

    fn adjust_window(&mut self, cx: &Context<'_>) {
        let usual = usual_window(&self.client.0.admission.limits);
        let permit = self.window_permit.take();
        if self.window > usual {
            self.window_permit = WindowPermit::renew(permit, &self.account);
        }
        let window = match self.account.large_request_window() {
            Some(large) if self.open_streams() <= MAX_LARGE_WINDOWS => {
                large.max(self.window).clamp(usual, MAX_STREAM_WINDOW)
            }
            _ if self.window_permit.is_some() => self.window,
            _ => self.account.stream_window(self.window.min(usual), usual),
        };
        // h2 refuses a change until the client has acknowledged the last, which wakes this task.
        if window != self.window && self.connection.set_initial_window_size(window as u32).is_ok() {
            self.window = window;
            cx.waker().wake_by_ref();
        }
    }

    /// Each stream holds one reference to `client`. This struct holds the only other one.
    fn open_streams(&self) -> usize {
        Arc::strong_count(&self.client).saturating_sub(1)
    }

    /// Reserves the memory that h2 holds outside of any stream's task.
    fn reserve(&mut self, traffic: &Traffic, accepted: usize) -> Result<(), BodyError> {
        // Headers are compressed on the wire, and each has overhead in memory.
        let head_bytes = self.client.0.admission.limits.head_bytes.saturating_mul(4);
        let is_long = traffic.is_in_head && traffic.head_bytes > 64;
        let partial = traffic.head_bytes.saturating_mul(128).min(head_bytes);
        self.partial_head.resize(if is_long { partial } else { 0 })?;
        if traffic.is_blocked {
            self.queued.release(traffic.written / WRITTEN_BYTES_PER_STREAM * QUEUED_STREAM_BYTES);
            self.queued.grow(accepted * QUEUED_STREAM_BYTES)?;
        } else {
            self.queued.release(usize::MAX);
        }
        Ok(())
    }
}
