//! Sends the workload's requests, in a closed loop or at a fixed rate.

use std::collections::VecDeque;
use std::error::Error;
use std::io;
use std::time::{Duration, Instant};

use quorate_core::api::v3::{RpcMethod, RpcRequest};
use quorate_core::proto::kv::CompactionRequest;
use quorate_core::proto::lease::LeaseGrantRequest;

use super::lists::Lister;
use super::objects::{EVENT_LEASE_ID, MAX_IN_FLIGHT, ObjectId, Objects, RESOURCES};
use super::watches::{self, WatchLedger};
use crate::connection::{ChannelId, Endpoint, Multiplexer};
use crate::load::{LoadResult, micros};
use crate::request::{framed, framed_watch};
use crate::wire::{self, field};

/// The connections for writes, which are spread over the members.
const WRITE_CONNECTIONS: usize = 6;
/// One request in this many reads a page.
const PAGE_INTERVAL: usize = 1000;
/// Longer than any benchmark.
const EVENT_TTL_SECONDS: i64 = 24 * 3600;

/// When requests are sent.
#[derive(Clone, Copy)]
pub(crate) enum Pace {
    /// Each response triggers the next request.
    ClosedLoop,
    /// This many requests are due per second. Latency counts from the time at which a request was
    /// due, so a stall shows in every request that it delays.
    Rate(f64),
}

#[derive(Clone, Copy)]
enum Call {
    Write { id: ObjectId, previous: i64, due: Instant },
    Page { due: Instant },
    Watch { resource: usize },
    Compaction,
}

/// Creates all objects in an empty store.
pub(crate) fn create_objects(endpoints: &[Endpoint], objects: &mut Objects) -> io::Result<()> {
    let mut granter = Multiplexer::new();
    let channel = granter.connect(&endpoints[0], RpcMethod::LeaseGrant)?;
    let grant = LeaseGrantRequest { ttl: EVENT_TTL_SECONDS, id: EVENT_LEASE_ID };
    granter.call(channel, (), &framed(&RpcRequest::LeaseGrant(grant)));
    granter.await_messages(1, |(), _| Ok(()))?;

    let mut client = Multiplexer::new();
    let channels = client.connect_all(endpoints, RpcMethod::Txn, WRITE_CONNECTIONS)?;
    let ids = objects.ids();
    let (mut sent, mut created) = (0, 0);
    while created < ids.len() {
        while sent < ids.len().min(created + MAX_IN_FLIGHT) {
            let (request, _) = objects.begin_write(ids[sent]);
            client.call(channels[sent % channels.len()], ids[sent], &framed(&request));
            sent += 1;
        }
        client.exchange(None, |id, response| {
            objects.finish_write(id, written_revision(response)?);
            created += 1;
            Ok(())
        })?;
    }
    Ok(())
}

/// Starts a compaction, and [sends requests](run_while) for `duration`.
pub(crate) fn run(
    endpoints: &[Endpoint],
    objects: &mut Objects,
    pace: Pace,
    duration: Duration,
) -> Result<LoadResult, Box<dyn Error>> {
    run_while(endpoints, objects, pace, true, |due| due < duration)
}

/// Sends requests while `continues` accepts their time since the start. The run lasts until all
/// responses and all events have arrived, so a server gains nothing if its watches lag.
///
/// # Errors
/// A request failed, a page is incomplete, or the events differ from the writes.
pub(crate) fn run_while(
    endpoints: &[Endpoint],
    objects: &mut Objects,
    pace: Pace,
    compacts: bool,
    mut continues: impl FnMut(Duration) -> bool,
) -> Result<LoadResult, Box<dyn Error>> {
    let mut sender = Sender::connect(endpoints, objects.revision(), compacts)?;
    let mut progress = Progress {
        objects,
        lister: Lister::default(),
        ledger: WatchLedger::new(),
        latencies: Vec::new(),
        is_listing: false,
        is_compacting: compacts,
    };
    let started = Instant::now();
    loop {
        let now = Instant::now();
        let next_due = loop {
            let due = match pace {
                Pace::ClosedLoop => now,
                Pace::Rate(rate) => started + Duration::from_secs_f64(sender.sent as f64 / rate),
            };
            if !continues(due - started) || sender.sent - progress.latencies.len() >= MAX_IN_FLIGHT
            {
                break None;
            }
            if due > now {
                break Some(due);
            }
            sender.send_request(&mut progress, due);
        };
        sender.send_page(&mut progress);
        let in_flight = sender.sent - progress.latencies.len();
        let missing = progress.ledger.missing_events();
        if next_due.is_none() && in_flight == 0 && missing <= 0 && !progress.is_compacting {
            progress.ledger.verify()?;
            return LoadResult::new(progress.latencies, 0, now - started);
        }
        let handle = |call, response: &[u8]| progress.handle_response(call, response);
        sender.client.exchange(next_due, handle).map_err(|error| {
            format!("{error} ({in_flight} requests in flight, {missing} events missing)")
        })?;
    }
}

/// The connections of a run.
struct Sender {
    client: Multiplexer<Call>,
    writers: Vec<ChannelId>,
    listers: Vec<ChannelId>,
    /// The number of requests so far, including `due_pages`.
    sent: usize,
    /// When each page was due that still waits for the page before it.
    due_pages: VecDeque<Instant>,
}

/// The state that responses change.
struct Progress<'a> {
    objects: &'a mut Objects,
    lister: Lister,
    ledger: WatchLedger,
    /// The latency of each completed write and page, in microseconds.
    latencies: Vec<u32>,
    is_listing: bool,
    is_compacting: bool,
}

impl Sender {
    /// Connects, creates the watches after `revision`, and may queue a compaction up to it.
    fn connect(endpoints: &[Endpoint], revision: i64, compacts: bool) -> io::Result<Self> {
        let mut client = Multiplexer::new();
        let writers = client.connect_all(endpoints, RpcMethod::Txn, WRITE_CONNECTIONS)?;
        let listers = client.connect_all(endpoints, RpcMethod::Range, endpoints.len())?;
        let watchers = client.connect_all(endpoints, RpcMethod::Watch, endpoints.len())?;
        for (resource, channel) in (0..RESOURCES).zip(watchers.into_iter().cycle()) {
            let stream = client.open_stream(channel, Call::Watch { resource });
            client.send(stream, &framed_watch(watches::create_request(resource, revision)));
        }
        client.await_messages(RESOURCES, |_, response| wire::check_watch_created(response))?;
        if compacts {
            let compactor = client.connect(&endpoints[0], RpcMethod::Compact)?;
            let compaction = RpcRequest::Compact(CompactionRequest { revision, physical: false });
            client.call(compactor, Call::Compaction, &framed(&compaction));
        }
        Ok(Self { client, writers, listers, sent: 0, due_pages: VecDeque::new() })
    }

    fn send_request(&mut self, progress: &mut Progress<'_>, due: Instant) {
        self.sent += 1;
        if self.sent % PAGE_INTERVAL == PAGE_INTERVAL / 2 {
            return self.due_pages.push_back(due);
        }
        let id = progress.objects.pick();
        let (request, previous) = progress.objects.begin_write(id);
        let channel = self.writers[self.sent % self.writers.len()];
        self.client.call(channel, Call::Write { id, previous, due }, &framed(&request));
    }

    fn send_page(&mut self, progress: &mut Progress<'_>) {
        if !progress.is_listing
            && let Some(due) = self.due_pages.pop_front()
        {
            let channel = self.listers[progress.lister.resource() % self.listers.len()];
            self.client.call(channel, Call::Page { due }, &framed(&progress.lister.request()));
            progress.is_listing = true;
        }
    }
}

impl Progress<'_> {
    fn handle_response(&mut self, call: Call, response: &[u8]) -> io::Result<()> {
        match call {
            Call::Write { id, previous, due } => {
                let revision = written_revision(response)?;
                self.objects.finish_write(id, revision);
                self.ledger.record_write(id.resource, revision, previous);
                self.latencies.push(micros(due.elapsed()));
            }
            Call::Page { due } => {
                self.lister.handle_page(response, self.objects)?;
                self.is_listing = false;
                self.latencies.push(micros(due.elapsed()));
            }
            Call::Watch { resource } => self.ledger.handle_response(resource, response)?,
            Call::Compaction => self.is_compacting = false,
        }
        Ok(())
    }
}

/// The revision that a compare-and-put has written. No other client writes, so it must succeed.
fn written_revision(response: &[u8]) -> io::Result<i64> {
    let succeeded = wire::integer(response, field::TXN_SUCCEEDED) != 0;
    wire::ensure(succeeded, "the comparison of a transaction failed")?;
    Ok(wire::revision(response))
}
