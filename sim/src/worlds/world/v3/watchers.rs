//! The v3 watchers of `world`. Each has one stream with several watches. It adds and cancels
//! watches, requests progress, and stops reading. When its stream ends, or at random, it resumes all
//! watches at another member.
//!
//! In the liveness phase a watcher only reads. A request would wake its stream, and hide that a
//! change of its keys has not.

use std::pin::pin;

use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_core::interface::View;
use quorate_core::proto::watch::{WatchCreateRequest, WatchRequest, WatchRequestUnion};

use super::super::sleep::Sleep;
use super::super::{MS, Process, World, WorldState};
use super::RpcOptions;
use super::headers::CallStart;
use super::rpc::{Protocol, RpcClient, RpcStream};
use super::status::RpcFailure;
use super::wakeups::Silence;
use super::watch_requests::MAX_WATCHES;
use crate::oracles::v3::StreamOracle;
use crate::report::Violation;
use crate::report::record::{Actor, Traced, brief};

/// The mean time between two actions of a watcher.
const ACTION_INTERVAL: u64 = 250 * MS;

/// The longest time for which a watcher stops reading.
const MAX_STALL: u64 = 5000 * MS;

/// A connection whose data takes longer than this counts as broken when the faults end.
const MAX_DELAY: u64 = 2000 * MS;

#[derive(Debug, Default)]
pub(super) struct Watcher {
    /// The watches for the next stream.
    resumed: Vec<WatchCreateRequest>,
    session: Option<Session>,
}

/// A watcher's stream, from its first request on.
#[derive(Debug)]
struct Session {
    start: CallStart,
    protocol: Protocol,
    /// The process that serves the stream; `None` if the connection is of no use.
    process: Option<Process>,
    stream: StreamOracle,
    /// When the watcher gives up, if it still awaits a response.
    deadline: u64,
    silence: Silence,
}

/// What a watcher does next.
#[derive(Debug)]
enum Action {
    Read,
    /// Stop reading for some nanoseconds.
    Stall(u64),
    Send(Vec<WatchRequestUnion>),
    Close,
    /// Close the stream, and do not use its connection again.
    Disconnect,
}

/// Runs a watcher.
pub(super) async fn run(world: World, mut client: RpcClient, number: usize) {
    loop {
        pause(&world).await;
        let (options, requests, timeout) = world.lock().begin_session(number);
        let opened = tokio::select! {
            biased;
            opened = client.open(&options, RpcMethod::Watch, &requests) => Some(opened),
            () = Sleep::new(world.clone(), timeout) => None,
        };
        let end = match opened {
            Some(Ok(stream)) => follow(&world, stream, number).await,
            Some(Err(failure)) => Err(failure),
            None => Ok(Action::Disconnect),
        };
        if matches!(end, Ok(Action::Disconnect)) && options.protocol == Protocol::Grpc {
            client.channels.forget(options.host);
        }
        world.lock().end_session(number, &end);
    }
}

/// Reads a stream and acts on it. Returns the action that ends it.
async fn follow(world: &World, mut stream: RpcStream, number: usize) -> Result<Action, RpcFailure> {
    let mut timer = pin!(pause(world));
    loop {
        tokio::select! {
            biased;
            () = &mut timer => timer.set(pause(world)),
            response = stream.receive() => {
                let ended = || RpcFailure::Malformed("the stream ends without an error".to_owned());
                let response = response?.ok_or_else(ended)?;
                world.lock().on_watch_response(number, &response);
                continue;
            }
        }
        let action = world.lock().next_action(number);
        match (action, &mut stream) {
            (Action::Stall(nanos), _) => Sleep::new(world.clone(), nanos).await,
            (Action::Send(requests), RpcStream::Grpc(stream)) => {
                stream.send_all(&requests.into_iter().map(message).collect::<Vec<_>>()).await;
            }
            (Action::Read | Action::Send(_), _) => {}
            (end @ (Action::Close | Action::Disconnect), _) => return Ok(end),
        }
    }
}

fn pause(world: &World) -> Sleep {
    let nanos = world.lock().v3.rng.exp_delay(ACTION_INTERVAL);
    Sleep::new(world.clone(), nanos)
}

const fn message(request: WatchRequestUnion) -> RpcRequest {
    RpcRequest::Watch(WatchRequest { request_union: Some(request) })
}

impl WorldState {
    /// Chooses a watcher's next stream. Returns its options, its first requests, and the timeout for
    /// their responses in nanoseconds.
    fn begin_session(&mut self, number: usize) -> (RpcOptions, Vec<RpcRequest>, u64) {
        let options = self.draw_rpc_options();
        let RpcOptions { host, protocol, .. } = options;
        let start = self.v3.headers.start(host);
        let mut watches = std::mem::take(&mut self.v3.watchers[number].resumed);
        let rng = &mut self.v3.rng;
        rng.shuffle(&mut watches);
        watches.truncate(MAX_WATCHES - 1);
        if watches.is_empty() || rng.below(4) == 0 {
            watches.push(self.v3.draw_watch(host));
        }
        self.record(self.watcher_actor(number), || Traced::Request {
            host,
            request: format!("{protocol:?} {watches:?}"),
            watch: true,
        });
        let mut stream = StreamOracle::remote(host, self.options());
        if let Some(view) = self.hosts[host].view() {
            stream.on_view(&view.keys);
        }
        let requests = watches.into_iter().map(WatchRequestUnion::CreateRequest);
        let requests = requests.inspect(|request| stream.on_request(request, start.received_here));
        let requests = requests.map(message).collect();
        let timeout = self.watch_timeout();
        let (process, deadline) = (self.process_on(host), self.now() + timeout);
        self.v3.watchers[number].session = Some(Session {
            start,
            protocol,
            process,
            stream,
            deadline,
            silence: Silence::default(),
        });
        (options, requests, timeout)
    }

    /// Passes a view that a member publishes to the oracles of its calls and streams.
    pub(in super::super) fn on_publish_v3(&mut self, host: usize, view: &View) {
        self.v3.headers.on_publish(host, view);
        let sessions = self.v3.watchers.iter_mut().filter_map(|watcher| watcher.session.as_mut());
        for session in sessions.filter(|session| session.start.host == host) {
            session.stream.on_view(&view.keys);
        }
    }

    fn end_session(&mut self, number: usize, end: &Result<Action, RpcFailure>) {
        self.record(self.watcher_actor(number), || Traced::Output(brief(end)));
        let watcher = &mut self.v3.watchers[number];
        let Some(Session { start, protocol, stream, .. }) = watcher.session.take() else { return };
        self.stats.watches_moved += stream.watch_ids().len() as u64;
        watcher.resumed = stream.into_resumed();
        if let Err(RpcFailure::Malformed(cause)) = end {
            let detail = format!("a watch by {protocol:?}: {cause}");
            self.fail(Violation::safety("understood", start.host, detail));
        }
    }

    fn next_action(&mut self, number: usize) -> Action {
        self.check_wakeup(number);
        let action = self.draw_action(number);
        let (now, timeout) = (self.now(), self.watch_timeout());
        let Some(session) = &mut self.v3.watchers[number].session else { return action };
        match &action {
            Action::Stall(nanos) => {
                self.stats.watcher_stalls += 1;
                session.deadline += nanos;
            }
            Action::Send(requests) => {
                if !session.stream.awaits_response() {
                    session.deadline = now + timeout;
                }
                let start = self.v3.headers.start(session.start.host);
                for request in requests {
                    session.stream.on_request(request, start.received_here);
                }
            }
            _ => return action,
        }
        self.record(self.watcher_actor(number), || Traced::Output(format!("{action:?}")));
        action
    }

    fn draw_action(&mut self, number: usize) -> Action {
        let now = self.now();
        let session = self.v3.watchers[number].session.as_ref();
        let is_served = session.is_some_and(|session| self.is_served(session));
        let Some(session) = self.v3.watchers[number].session.as_mut().filter(|_| is_served) else {
            return Action::Disconnect;
        };
        if session.stream.awaits_response() && now > session.deadline {
            return Action::Disconnect;
        }
        if session.silence.is_suspect() {
            return Action::Read;
        }
        // The gateway takes no requests after the first ones.
        let can_send = session.protocol == Protocol::Grpc;
        if can_send && let Some(request) = session.stream.take_compacted() {
            return Action::Send(vec![WatchRequestUnion::CreateRequest(request)]);
        }
        let ids = session.stream.watch_ids();
        if ids.is_empty() && !session.stream.awaits_response() {
            return Action::Close;
        }
        if self.healthy.is_some() {
            return Action::Read;
        }
        let host = session.start.host;
        let rng = &mut self.v3.rng;
        match rng.below(40) {
            0 => Action::Close,
            1..3 => Action::Stall(rng.below(MAX_STALL)),
            3..23 if can_send => Action::Send(self.v3.draw_watch_requests(host, &ids)),
            _ => Action::Read,
        }
    }

    fn check_wakeup(&mut self, number: usize) {
        let session = self.v3.watchers[number].session.as_ref().filter(|it| self.is_served(it));
        let process = session.and_then(|session| session.process);
        let Some(process) = process.filter(|it| self.is_idle_for_clients(*it)) else { return };
        let Some(missing) = self.missing_watch_event(number) else { return };
        let now = self.now();
        if let Some(session) = &mut self.v3.watchers[number].session {
            let verdict = session.silence.on_missing(process.host, now, &missing);
            self.check(verdict);
        }
    }

    /// Describes a change that a watcher's member has published, but not delivered.
    fn missing_watch_event(&mut self, number: usize) -> Option<String> {
        let Session { start, stream, .. } = self.v3.watchers[number].session.as_ref()?;
        let revision = self.hosts[start.host].view()?.keys.revision();
        let missing = stream.missing_event(revision, self.oracles.v3().changes())?;
        Some(format!("v3 watcher {number} at node {}: {missing}", start.host))
    }

    /// Whether the process of a stream still runs, and stays healthy. A real client learns that
    /// from its keepalive pings.
    fn is_served(&self, session: &Session) -> bool {
        let host = session.start.host;
        session.process.is_some_and(|process| self.process_on(host) == Some(process))
            && self.healthy.as_ref().is_none_or(|healthy| healthy.contains(&host))
    }

    fn on_watch_response(&mut self, number: usize, response: &RpcResponse) {
        let RpcResponse::Watch(response) = response else { return };
        let (now, timeout) = (self.sync_time(), self.watch_timeout());
        let header = response.header.unwrap_or_default();
        self.digest.add(header.revision.unsigned_abs());
        self.record(self.watcher_actor(number), || Traced::Output(brief(response)));
        let Some(session) = &mut self.v3.watchers[number].session else { return };
        session.deadline = now + timeout;
        session.silence = Silence::default();
        let request = RpcRequest::Watch(WatchRequest::default());
        let changes = self.oracles.v3().changes();
        let verdict = self.v3.headers.on_response(&session.start, &request, header);
        let verdict = verdict.and_then(|()| session.stream.on_response(response, changes));
        self.check(verdict);
        if let Some(generator) = &mut self.v3.wide_watches {
            generator.on_message(response);
        }
        let stats = &mut self.stats;
        stats.watched_v3 += response.events.len() as u64;
        stats.fragments += u64::from(response.fragment);
        match (response.created, response.canceled) {
            (true, _) => self.v3.demand_writes(now),
            (_, true) if response.compact_revision > 0 => stats.watches_compacted += 1,
            (_, true) => stats.watch_cancels += 1,
            _ => stats.progress_responses += u64::from(response.events.is_empty()),
        }
    }

    /// Marks the streams that a fault has delayed far into the liveness phase.
    pub(super) fn mark_delayed_watchers(&mut self) {
        let limit = self.now() + MAX_DELAY;
        for session in self.v3.watchers.iter_mut().filter_map(|watcher| watcher.session.as_mut()) {
            if self.tcp.last_arrival([session.start.host, self.member_hosts]) > limit {
                session.process = None;
            }
        }
    }

    /// Describes a watcher that has not received all changes that its member has published.
    pub(super) fn lagging_watcher(&mut self) -> Option<String> {
        (0..self.v3.watchers.len()).find_map(|number| {
            let session = self.v3.watchers[number].session.as_ref();
            if session.is_some_and(|it| self.is_served(it) && !it.stream.awaits_response()) {
                self.missing_watch_event(number)
            } else {
                Some(format!("v3 watcher {number} has no working stream"))
            }
        })
    }

    const fn watch_timeout(&self) -> u64 {
        self.options().client_timeout_ms * MS
    }

    const fn watcher_actor(&self, number: usize) -> Actor {
        self.actor_v3(self.v3.clients.len() + number)
    }
}
