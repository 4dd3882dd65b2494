//! Workloads: the requests of the clients, and the checks on their answers.

mod counter;
mod register;
mod ttl;
mod unique;
pub mod v3;
mod watcher;

use std::fmt;

use bytes::Bytes;
use quorate_core::interface::IndexStamp;
use quorate_core::state::v2::store;
use quorate_core::state::v2::store::{Command, Verb, Watch};

use crate::machine::ReadResponse;
use crate::options::Options;
use crate::oracle::{Kind, Violation};
use crate::rng::SimRng;
use crate::stats::Stats;

/// A client's request.
#[derive(Clone, Debug)]
pub enum V2Op {
    /// A write or a quorum read.
    Keys(Command),
    /// A plain read, which the member answers alone.
    Read(Command),
    /// A watch.
    Watch(Watch),
}

/// The outcome of a request. Nearly all outcomes are answers, so a box for those would save
/// nothing.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)]
pub enum Outcome {
    /// The member answered.
    Answered {
        /// The event, or the store's error.
        result: Result<store::StoreEvent, store::StoreError>,
        /// The indexes.
        stamp: IndexStamp,
    },
    /// The request was certainly not carried out.
    Refused,
    /// The client will never know.
    Unknown,
}

/// The requests of one kind of clients.
pub trait Workload: fmt::Debug + Send {
    /// The client's next request.
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V2Op;

    /// Takes the outcome of the client's last request, made at `called` and ended at `now`.
    ///
    /// # Errors
    /// An answer that can never be right.
    fn on_outcome(
        &mut self,
        client: usize,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation>;

    /// Takes an event of the client's watch.
    ///
    /// # Errors
    /// An event that can never be right.
    fn on_event(&mut self, _client: usize, _event: &store::StoreEvent) -> Result<(), Violation> {
        Ok(())
    }

    /// Describes what a healthy cluster should have done by now. `now` is the clock by which the
    /// leader counts times to live, in Unix nanoseconds; `read` reads from the leader.
    fn overdue(
        &self,
        _now: i64,
        _read: &dyn Fn(&Command) -> Option<ReadResponse>,
    ) -> Option<String> {
        None
    }

    /// Judges the whole run at its end. `read` reads from a member that has applied everything
    /// committed, and returns `None` if no such member is left.
    ///
    /// # Errors
    /// A contradiction between the answers, or with the final state.
    fn finish(
        &mut self,
        stats: &mut Stats,
        read: &dyn Fn(&Command) -> Option<ReadResponse>,
    ) -> Result<(), Violation>;
}

/// The workloads of a run, and their clients. `new` makes a client from the number of its workload
/// and its own number there.
pub fn all<C>(
    options: &Options,
    new: impl Fn(usize, usize) -> C,
) -> (Vec<Box<dyn Workload>>, Vec<C>) {
    let (workloads, counts): (Vec<Box<dyn Workload>>, Vec<u64>) =
        with_client_counts(options).into_iter().unzip();
    let clients = counts.into_iter().enumerate();
    let clients =
        clients.flat_map(|(workload, count)| (0..count as usize).map(move |n| (workload, n)));
    (workloads, clients.map(|(workload, number)| new(workload, number)).collect())
}

/// The workloads of a run, each with the number of its clients.
fn with_client_counts(options: &Options) -> Vec<(Box<dyn Workload>, u64)> {
    vec![
        (Box::new(counter::Counter::new(options)), options.counters),
        (Box::new(register::Registers::new(options)), options.registers),
        (Box::new(unique::Inserts::new(options.inserters)), options.inserters),
        (Box::new(ttl::TtlKeys::default()), options.ttl_writers),
        (Box::new(watcher::Watchers::new(options.watchers)), options.watchers),
    ]
}

/// A request with nothing but a verb, a path and a value.
pub fn request(verb: Verb, path: &str, value: &str) -> Command {
    let value = Bytes::copy_from_slice(value.as_bytes());
    Command { value, ..Command::new(verb, path) }
}

/// The HTTP method of a command.
pub fn method(verb: Verb) -> &'static str {
    match verb {
        Verb::Put => "PUT",
        Verb::Post => "POST",
        Verb::Delete => "DELETE",
        _ => "GET",
    }
}

/// A value: a decimal number. Zeros before it make every fourth one `len` bytes long.
fn encode_value(value: u64, len: u64) -> String {
    let width = if value % 4 == 3 { len as usize } else { 0 };
    format!("{value:0width$}")
}

/// The number in a value: the values of workloads are decimal numbers.
fn decode_value(value: Option<&Bytes>) -> u64 {
    value.and_then(|v| std::str::from_utf8(v).ok()).and_then(|v| v.parse().ok()).unwrap_or(0)
}

fn violation(oracle: &'static str, index: Option<u64>, detail: String) -> Violation {
    Violation { kind: Kind::Safety, oracle, node: None, index, detail }
}
