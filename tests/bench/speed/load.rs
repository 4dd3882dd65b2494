//! The load generator, in a closed loop or at a fixed rate.
//!
//! It runs on one thread and shares the CPU with the servers. To stay cheap, it makes two system
//! calls per batch of responses, plus a shared call that polls all connections.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;

use crate::connection::{
    FinishedRequest, GrpcConnection, Http1Client, LoadConnection, RESPONSE_TIMEOUT,
};
use crate::request::RequestKind;

/// A workload.
#[derive(Clone)]
pub(crate) struct Load {
    /// The kind of all requests.
    pub(crate) kind: RequestKind,
    /// The number of requests in flight, spread over the members.
    pub(crate) concurrency: usize,
    /// The keys that the requests cycle through.
    pub(crate) keys: Range<u64>,
}

/// When to stop.
#[derive(Clone, Copy)]
pub(crate) enum LoadLimit<'a> {
    /// After this time.
    Elapsed(Duration),
    /// After exactly this many requests.
    Completed(u64),
    /// Once this is set.
    Signaled(&'a AtomicBool),
}

/// The result of a load.
pub(crate) struct LoadResult {
    /// How many requests succeeded.
    pub(crate) succeeded: f64,
    /// How long it took, in seconds.
    pub(crate) seconds: f64,
    /// The latency of each request in microseconds, in ascending order.
    latencies: Vec<u32>,
}

impl Load {
    /// Writes each key of the range once, with requests of this kind.
    pub(crate) fn fill(
        kind: RequestKind,
        addresses: &[SocketAddr],
        keys: Range<u64>,
    ) -> Result<LoadResult, Box<dyn Error>> {
        let count = keys.end - keys.start;
        let concurrency = usize::try_from(count)?.min(256);
        Self { kind, concurrency, keys }.run(addresses, LoadLimit::Completed(count))
    }

    /// Sends requests in a closed loop: each response triggers the next request.
    ///
    /// # Errors
    /// A connection broke, no response came for a long time, or requests failed.
    pub(crate) fn run(
        &self,
        addresses: &[SocketAddr],
        until: LoadLimit<'_>,
    ) -> Result<LoadResult, Box<dyn Error>> {
        if self.kind.is_v3() {
            self.run_with::<GrpcConnection>(addresses, until)
        } else {
            self.run_with::<Http1Client>(addresses, until)
        }
    }

    /// Sends `rate` v3 calls per second in an open loop, until `is_done` returns true. Latency is
    /// measured from the time at which a call was due, so a stall shows in every call it delays.
    ///
    /// # Errors
    /// A connection broke, the server fell far behind, or calls failed.
    pub(crate) fn run_at_rate(
        &self,
        address: SocketAddr,
        rate: f64,
        is_done: impl Fn() -> bool,
    ) -> Result<LoadResult, Box<dyn Error>> {
        let mut clients = (0..self.concurrency.div_ceil(GrpcConnection::MAX_IN_FLIGHT))
            .map(|_| GrpcConnection::connect(address, self.kind))
            .collect::<io::Result<Vec<_>>>()?;
        let mut request = self.kind.request();
        let mut keys = self.keys.clone().cycle();
        let interval = Duration::from_secs_f64(1.0 / rate);
        let started = Instant::now();
        // When the next call is due, and the last time at which the run was not done yet.
        let mut due = started;
        let mut end = started;
        let mut sent = 0;
        let mut failed = 0;
        let mut latencies = Vec::new();
        let mut buffer = vec![0; 64 * 1024];
        let mut finished = Vec::new();
        loop {
            let now = Instant::now();
            if !is_done() {
                end = now;
            } else if due > end && latencies.len() == sent {
                return LoadResult::new(latencies, failed, end - started);
            }
            if now > due + RESPONSE_TIMEOUT {
                return Err("the server is half a minute behind the load".into());
            }
            for client in &mut clients {
                while due <= end && client.has_capacity() {
                    client.enqueue(request.for_key(keys.next().unwrap_or_default()), due);
                    due += interval;
                    sent += 1;
                }
                client.flush()?;
            }
            // Unlike `epoll`, `poll` does not round its timeout to milliseconds.
            let timeout = due.checked_duration_since(now).unwrap_or(interval).try_into()?;
            let sockets = clients.iter().map(|client| PollFd::new(client.socket(), PollFlags::IN));
            let mut sockets: Vec<_> = sockets.collect();
            retry_on_intr(|| poll(&mut sockets, Some(&timeout)))?;
            let readable: Vec<_> = sockets.iter().map(|it| !it.revents().is_empty()).collect();
            for (client, _) in clients.iter_mut().zip(readable).filter(|(_, readable)| *readable) {
                client.receive(&mut buffer, &mut finished)?;
            }
            for FinishedRequest { sent_at, succeeded } in finished.drain(..) {
                latencies.push(micros(sent_at.elapsed()));
                failed += usize::from(!succeeded);
            }
        }
    }

    fn run_with<C: LoadConnection>(
        &self,
        addresses: &[SocketAddr],
        until: LoadLimit<'_>,
    ) -> Result<LoadResult, Box<dyn Error>> {
        let poll = epoll::create(CreateFlags::CLOEXEC)?;
        let timeout: Timespec = RESPONSE_TIMEOUT.try_into()?;
        // Each member gets the same share of the requests, whichever is the leader.
        let count = self.concurrency.div_ceil(C::MAX_IN_FLIGHT).next_multiple_of(addresses.len());
        let mut clients = (0..count.min(self.concurrency))
            .map(|n| C::connect(addresses[n % addresses.len()], self.kind))
            .collect::<io::Result<Vec<_>>>()?;
        for (number, client) in clients.iter().enumerate() {
            // Edge-triggered polling suffices, because `receive` drains the socket.
            let interest = EventFlags::IN | EventFlags::ET;
            epoll::add(&poll, client.socket(), EventData::new_u64(number as u64), interest)?;
        }
        let mut request = self.kind.request();
        let mut keys = self.keys.clone().cycle();
        let mut next = || keys.next().unwrap_or_default();
        let started = Instant::now();
        for number in 0..self.concurrency {
            let client = number % clients.len();
            clients[client].enqueue(request.for_key(next()), started);
        }
        clients.iter_mut().try_for_each(C::flush)?;
        let mut sent = self.concurrency as u64;
        let mut failed = 0;
        let mut latencies = Vec::new();
        let mut events = Vec::with_capacity(1024);
        let mut buffer = vec![0; 64 * 1024];
        let mut finished = Vec::new();
        loop {
            retry_on_intr(|| epoll::wait(&poll, spare_capacity(&mut events), Some(&timeout)))?;
            if events.is_empty() {
                return Err("no answer came for half a minute".into());
            }
            for event in events.drain(..) {
                let client = &mut clients[event.data.u64() as usize];
                client.receive(&mut buffer, &mut finished)?;
                let now = Instant::now();
                for FinishedRequest { sent_at, succeeded } in finished.drain(..) {
                    latencies.push(micros(now - sent_at));
                    failed += usize::from(!succeeded);
                    let (is_done, all_sent) = match until {
                        LoadLimit::Elapsed(time) => (now - started >= time, false),
                        LoadLimit::Completed(count) => {
                            (latencies.len() as u64 >= count, sent >= count)
                        }
                        LoadLimit::Signaled(flag) => (flag.load(Ordering::Relaxed), false),
                    };
                    if is_done {
                        return LoadResult::new(latencies, failed, now - started);
                    }
                    if !all_sent {
                        client.enqueue(request.for_key(next()), now);
                        sent += 1;
                    }
                }
                client.flush()?;
            }
        }
    }
}

/// A latency in the unit of [`LoadResult`].
pub(crate) fn micros(time: Duration) -> u32 {
    u32::try_from(time.as_micros()).unwrap_or(u32::MAX)
}

impl LoadResult {
    /// Takes the latencies of all requests in microseconds, and fails if any request has failed.
    pub(crate) fn new(
        mut latencies: Vec<u32>,
        failed: usize,
        time: Duration,
    ) -> Result<Self, Box<dyn Error>> {
        if failed > 0 {
            return Err(format!("{failed} of {} requests failed", latencies.len()).into());
        }
        latencies.sort_unstable();
        Ok(Self { succeeded: latencies.len() as f64, seconds: time.as_secs_f64(), latencies })
    }

    /// Returns the throughput in requests per second.
    pub(crate) fn rate(&self) -> f64 {
        self.succeeded / self.seconds
    }

    /// Returns a latency quantile in seconds.
    pub(crate) fn quantile(&self, fraction: f64) -> f64 {
        let index = (self.latencies.len() as f64 * fraction) as usize;
        let last = self.latencies.len().saturating_sub(1);
        f64::from(self.latencies.get(index.min(last)).copied().unwrap_or_default()) / 1e6
    }
}
