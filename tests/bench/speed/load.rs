//! The load: clients that each send the next request after the answer to the last, or at a fixed rate.
//!
//! It runs in one thread and shares the processor with the servers. So it makes two system calls for
//! an answer or several, besides its part of a call that waits for all connections.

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

use crate::connection::{Connection, Grpc, Http1, Over};
use crate::request::What;

/// How long all connections may wait for an answer.
const PATIENCE: Timespec = Timespec { tv_sec: 30, tv_nsec: 0 };

/// What to send.
#[derive(Clone)]
pub(crate) struct Load {
    /// What the requests do.
    pub(crate) what: What,
    /// Requests that are on their way at once, spread over the members.
    pub(crate) at_once: usize,
    /// The keys, in turn.
    pub(crate) keys: Range<u64>,
}

/// When to stop.
#[derive(Clone, Copy)]
pub(crate) enum Until<'a> {
    /// After this time.
    Elapsed(Duration),
    /// Once so many requests are answered. No other is sent.
    Answered(u64),
    /// Once this is set.
    Told(&'a AtomicBool),
}

/// The result of a load.
pub(crate) struct Outcome {
    /// How many requests succeeded.
    pub(crate) succeeded: f64,
    /// How long it took, in seconds.
    pub(crate) seconds: f64,
    /// The time of each request in microseconds, in ascending order.
    took: Vec<u32>,
}

impl Load {
    /// Writes each key of the range once, with requests of this kind.
    pub(crate) fn fill(
        what: What,
        addresses: &[SocketAddr],
        keys: Range<u64>,
    ) -> Result<Outcome, Box<dyn Error>> {
        let count = keys.end - keys.start;
        let at_once = usize::try_from(count)?.min(256);
        Self { what, at_once, keys }.run(addresses, Until::Answered(count))
    }

    /// Sends requests.
    ///
    /// # Errors
    /// A connection broke, no answer came for a long time, or requests failed.
    pub(crate) fn run(
        &self,
        addresses: &[SocketAddr],
        until: Until<'_>,
    ) -> Result<Outcome, Box<dyn Error>> {
        if self.what.is_v3() {
            self.run_over::<Grpc>(addresses, until)
        } else {
            self.run_over::<Http1>(addresses, until)
        }
    }

    /// Sends calls of the v3 API in an open loop, `rate` a second, until `is_over` returns true.
    /// Latency counts from the time at which a call was due, so a stall shows in all calls that it
    /// delays.
    ///
    /// # Errors
    /// A connection broke, the server fell far behind, or calls failed.
    pub(crate) fn run_at_rate(
        &self,
        address: SocketAddr,
        rate: f64,
        is_over: impl Fn() -> bool,
    ) -> Result<Outcome, Box<dyn Error>> {
        let mut clients = (0..self.at_once.div_ceil(Grpc::AT_ONCE))
            .map(|_| Grpc::connect(address, self.what))
            .collect::<io::Result<Vec<_>>>()?;
        let (mut request, mut keys) = (self.what.request(), self.keys.clone().cycle());
        let (interval, patience) = (Duration::from_secs_f64(1.0 / rate), PATIENCE.try_into()?);
        let begun = Instant::now();
        let (mut due, mut end) = (begun, begun);
        let (mut sent, mut failed, mut took) = (0, 0, Vec::new());
        let (mut buffer, mut over) = (vec![0; 64 * 1024], Vec::new());
        loop {
            let (now, is_over) = (Instant::now(), is_over());
            if !is_over {
                end = now;
            } else if due > end && took.len() == sent {
                return Outcome::new(took, failed, end - begun);
            }
            if now > due + patience {
                return Err("the server is half a minute behind the load".into());
            }
            for client in &mut clients {
                while due <= end && client.has_room() {
                    client.add(request.about(keys.next().unwrap_or_default()), due);
                    due += interval;
                    sent += 1;
                }
                client.send()?;
            }
            // Unlike `epoll`, `poll` does not round its timeout to milliseconds.
            let timeout = due.checked_duration_since(now).unwrap_or(interval).try_into()?;
            let sockets = clients.iter().map(|client| PollFd::new(client.socket(), PollFlags::IN));
            let mut sockets: Vec<_> = sockets.collect();
            retry_on_intr(|| poll(&mut sockets, Some(&timeout)))?;
            let readable: Vec<_> = sockets.iter().map(|it| !it.revents().is_empty()).collect();
            for (client, _) in clients.iter_mut().zip(readable).filter(|(_, readable)| *readable) {
                client.receive(&mut buffer, &mut over)?;
            }
            for Over { since, succeeded } in over.drain(..) {
                took.push(micros(since.elapsed()));
                failed += usize::from(!succeeded);
            }
        }
    }

    fn run_over<C: Connection>(
        &self,
        addresses: &[SocketAddr],
        until: Until<'_>,
    ) -> Result<Outcome, Box<dyn Error>> {
        let poll = epoll::create(CreateFlags::CLOEXEC)?;
        let mut clients = (0..self.at_once.div_ceil(C::AT_ONCE))
            .map(|n| C::connect(addresses[n % addresses.len()], self.what))
            .collect::<io::Result<Vec<_>>>()?;
        for (number, client) in clients.iter().enumerate() {
            // All that has arrived is read, so only what comes later has to be reported.
            let when = EventFlags::IN | EventFlags::ET;
            epoll::add(&poll, client.socket(), EventData::new_u64(number as u64), when)?;
        }
        let mut request = self.what.request();
        let mut keys = self.keys.clone().cycle();
        let mut next = || keys.next().unwrap_or_default();
        let begun = Instant::now();
        for number in 0..self.at_once {
            let client = number % clients.len();
            clients[client].add(request.about(next()), begun);
        }
        clients.iter_mut().try_for_each(C::send)?;
        let (mut sent, mut failed, mut took) = (self.at_once as u64, 0, Vec::new());
        let mut events = Vec::with_capacity(1024);
        let mut buffer = vec![0; 64 * 1024];
        let mut over = Vec::new();
        loop {
            retry_on_intr(|| epoll::wait(&poll, spare_capacity(&mut events), Some(&PATIENCE)))?;
            if events.is_empty() {
                return Err("no answer came for half a minute".into());
            }
            for event in events.drain(..) {
                let client = &mut clients[event.data.u64() as usize];
                client.receive(&mut buffer, &mut over)?;
                let now = Instant::now();
                for Over { since, succeeded } in over.drain(..) {
                    took.push(micros(now - since));
                    failed += usize::from(!succeeded);
                    let (is_over, is_enough) = match until {
                        Until::Elapsed(time) => (now - begun >= time, false),
                        Until::Answered(count) => (took.len() as u64 >= count, sent >= count),
                        Until::Told(over) => (over.load(Ordering::Relaxed), false),
                    };
                    if is_over {
                        return Outcome::new(took, failed, now - begun);
                    }
                    if !is_enough {
                        client.add(request.about(next()), now);
                        sent += 1;
                    }
                }
                client.send()?;
            }
        }
    }
}

fn micros(time: Duration) -> u32 {
    u32::try_from(time.as_micros()).unwrap_or(u32::MAX)
}

impl Outcome {
    fn new(mut took: Vec<u32>, failed: usize, time: Duration) -> Result<Self, Box<dyn Error>> {
        if failed > 0 {
            return Err(format!("{failed} of {} requests failed", took.len()).into());
        }
        took.sort_unstable();
        Ok(Self { succeeded: took.len() as f64, seconds: time.as_secs_f64(), took })
    }

    /// Requests a second.
    pub(crate) fn rate(&self) -> f64 {
        self.succeeded / self.seconds
    }

    /// The time in seconds within which this part of the requests was answered.
    pub(crate) fn within(&self, part: f64) -> f64 {
        let place = (self.took.len() as f64 * part) as usize;
        let last = self.took.len().saturating_sub(1);
        f64::from(self.took.get(place.min(last)).copied().unwrap_or_default()) / 1e6
    }
}
