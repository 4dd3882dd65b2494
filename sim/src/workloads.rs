//! The v2 workloads: each generates client requests and checks the responses.

pub(crate) mod backup;
mod counter;
mod register;
mod register_set;
mod ttl;
mod unique;
pub mod v3;
mod watcher;
mod wide;

use std::fmt;

use bytes::Bytes;
use quorate_core::state::v2::store::{self, Command, Verb};
pub(crate) use ttl::DIR as TTL_DIR;

use crate::environment::machine::ReadResponse;
pub use crate::environment::requests::{Outcome, V2Op};
use crate::options::Options;
use crate::report::Violation;
use crate::report::stats::Stats;
use crate::rng::SimRng;

/// Reads from a member. Returns `None` if no member can serve the read.
pub type ReadFn<'a> = &'a dyn Fn(&Command) -> Option<ReadResponse>;

/// The requests and the checks of one kind of client.
pub trait Workload: fmt::Debug + Send {
    /// Generates the client's next request.
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V2Op;

    /// Whether a world may add clients that send their requests in bursts.
    fn allows_bursts(&self) -> bool {
        false
    }

    /// Checks the outcome of the client's last request, sent at `called` and completed at `now`.
    ///
    /// # Errors
    /// The response can never be correct.
    fn on_outcome(
        &mut self,
        client: usize,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation>;

    /// Checks an event of the client's watch.
    ///
    /// # Errors
    /// The event can never be correct.
    fn on_event(&mut self, _client: usize, _event: &store::StoreEvent) -> Result<(), Violation> {
        Ok(())
    }

    /// Describes what a healthy cluster should have done by now. `now` is the leader's expiry
    /// clock, in Unix nanoseconds; `read` reads from the leader.
    fn overdue(&self, _now: i64, _read: ReadFn<'_>) -> Option<String> {
        None
    }

    /// Checks the whole run at its end. `read` reads from a member that has applied everything
    /// committed, and returns `None` if no such member is left.
    ///
    /// # Errors
    /// The responses contradict each other, or the final state.
    fn finish(&mut self, _stats: &mut Stats, _read: ReadFn<'_>) -> Result<(), Violation> {
        Ok(())
    }
}

/// Creates the v2 workloads of a run, and their clients. `new` creates a client from the index of
/// its workload and its number within that workload.
pub fn all<C>(
    options: &Options,
    new: impl Fn(usize, usize) -> C,
) -> (Vec<Box<dyn Workload>>, Vec<C>) {
    let workloads: [(Box<dyn Workload>, u64); _] = [
        (Box::new(counter::Counter::new(options)), options.counters),
        (Box::new(register::Registers::new(options)), options.registers),
        (Box::new(unique::Inserts::new(options.inserters)), options.inserters),
        (Box::new(ttl::TtlKeys::default()), options.ttl_writers),
        (Box::new(watcher::Watchers::new(options)), options.watchers),
        (Box::new(wide::WideClients::default()), options.v2_wide),
    ];
    with_clients(workloads.into(), new)
}

/// Creates the given number of clients for each workload.
fn with_clients<W, C>(all: Vec<(W, u64)>, new: impl Fn(usize, usize) -> C) -> (Vec<W>, Vec<C>) {
    let mut clients = Vec::new();
    for (workload, (_, count)) in all.iter().enumerate() {
        clients.extend((0..*count as usize).map(|number| new(workload, number)));
    }
    (all.into_iter().map(|(workload, _)| workload).collect(), clients)
}

/// A request with only a verb, a path and a value.
pub fn request(verb: Verb, path: &str, value: &str) -> Command {
    let value = Bytes::copy_from_slice(value.as_bytes());
    Command { value, ..Command::new(verb, path) }
}

/// Encodes a number in decimal. Every fourth value is padded with zeros to `len` bytes.
fn encode_value(value: u64, len: u64) -> String {
    let width = if value % 4 == 3 { len as usize } else { 0 };
    format!("{value:0width$}")
}

/// Decodes the output of [`encode_value`]; 0 for an absent or invalid value.
fn decode_value(value: Option<&Bytes>) -> u64 {
    value.and_then(|v| std::str::from_utf8(v).ok()).and_then(|v| v.parse().ok()).unwrap_or(0)
}
