//! The trace of a simulated run: its typed events, in order.
//!
//! Both worlds write it. `sim replay` and `sim timeline` read it, and [triggers](crate::report::trigger)
//! observe it. If neither is the case, events are not even created.

mod applied;
mod describe;
mod hosts;
mod text;

use std::fmt::{self, Debug, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use hosts::HostNames;
use quorate_core::base::note::Note;
use quorate_core::raft::Message;
pub use text::TraceLine;

use crate::environment::requests::{Outcome, V2Op};
use crate::scenario::plan::Fault;

/// An event in the trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceEntry {
    /// The simulated time, in nanoseconds.
    pub time: u64,
    /// The member or client concerned.
    pub actor: Actor,
    /// The event.
    pub event: Traced,
}

/// The subject of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Actor {
    /// The world as a whole.
    World,
    /// The member with this number.
    Node(usize),
    /// The client with this number.
    Client(usize),
}

/// The kinds of events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Traced {
    /// A process starts. Processes are counted for each host, from 0.
    Start(u32),
    /// The node halts, for this reason.
    Halt(String),
    /// A process was killed, lost power, or exited.
    Terminated(&'static str),
    /// A process is paused.
    Pause,
    /// A process resumes.
    Resume,
    /// A timer of the node fires.
    Timer(String),
    /// The node gets an input other than a message.
    Input(String),
    /// The node requests a disk operation.
    Disk(String),
    /// The node emits any other output.
    Output(String),
    /// The node emits a log event.
    Note(Note),
    /// The node is the first to apply an entry, or to expire a v2 key.
    Applied(String),
    /// The node sends a message.
    Send {
        /// The host that it goes to, if there is one.
        to: Option<usize>,
        /// The message.
        message: Box<Message>,
    },
    /// A message reaches the node.
    Receive {
        /// The host that sent it.
        from: usize,
        /// When it was sent, in nanoseconds of simulated time.
        sent: u64,
        /// The message.
        message: Box<Message>,
    },
    /// A message that the node sent will not arrive.
    Lost {
        /// The host that it was sent to.
        to: usize,
        /// When it was sent, in nanoseconds of simulated time.
        sent: u64,
        /// The message.
        message: Box<Message>,
    },
    /// A client sends a request.
    Request {
        /// The host that gets it.
        host: usize,
        /// A description of the request.
        request: String,
        /// Whether it is a watch. Watches end when the client has seen enough.
        watch: bool,
    },
    /// A client's request completes, with or without a response.
    Response {
        /// The outcome.
        status: OpStatus,
        /// A description of the response.
        response: String,
    },
    /// A fault of the plan begins.
    Fault(Fault),
    /// An event of this kind has triggered a fault.
    Trigger(String),
    /// A step of a script is complete.
    Step(String),
    /// The safety phase ends; these members stay healthy.
    LivenessBegin(Vec<usize>),
}

/// The outcome of a client's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpStatus {
    /// The request succeeded.
    Done,
    /// The store returned an error.
    Failed,
    /// The request certainly had no effect.
    Refused,
    /// The client never learned the outcome.
    Unknown,
}

impl Traced {
    /// A client's request.
    pub fn request(host: usize, op: &V2Op) -> Self {
        Self::Request { host, request: describe::op(op), watch: matches!(op, V2Op::Watch(_)) }
    }

    /// The end of a client's request.
    pub fn response(outcome: &Outcome) -> Self {
        let (status, response) = describe::outcome(outcome);
        Self::Response { status, response }
    }
}

/// The debug output of a value, truncated to about 300 bytes.
pub fn brief(value: &impl Debug) -> String {
    let mut text = ShortText::default();
    if write!(text, "{value:?}").is_err() {
        text.0.push('…');
    }
    text.0
}

/// A buffer that fails once it is full, so that the rest of a large value is not formatted.
#[derive(Default)]
struct ShortText(String);

impl fmt::Write for ShortText {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = text.floor_char_boundary(300 - self.0.len());
        self.0.push_str(&text[..end]);
        if end == text.len() { Ok(()) } else { Err(fmt::Error) }
    }
}

/// Records events. Clones write to the same trace, so it outlives a world that panics.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    trace: Option<Entries>,
    /// The events that triggers have not seen yet.
    observed: Option<Entries>,
    /// The last log index and v2 store index whose effects are in the trace.
    applied: u64,
    store_index: u64,
}

type Entries = Arc<Mutex<Vec<TraceEntry>>>;

fn lock(entries: &Entries) -> MutexGuard<'_, Vec<TraceEntry>> {
    entries.lock().unwrap_or_else(PoisonError::into_inner)
}

fn take(entries: Option<&Entries>) -> Vec<TraceEntry> {
    entries.map(|entries| std::mem::take(&mut *lock(entries))).unwrap_or_default()
}

impl Recorder {
    /// A recorder that records only if `on`.
    pub fn new(on: bool) -> Self {
        Self { trace: on.then(Arc::default), ..Self::default() }
    }

    /// Sets whether events are also kept for [`take_observed`](Self::take_observed).
    pub fn observe(&mut self, on: bool) {
        self.observed = on.then(Arc::default);
    }

    /// Takes the events since the last call, for triggers.
    pub fn take_observed(&self) -> Vec<TraceEntry> {
        take(self.observed.as_ref())
    }

    /// Records the event that `event` creates. Does nothing if this recorder is off.
    pub fn record(&self, time: u64, actor: Actor, event: impl FnOnce() -> Traced) {
        if self.trace.is_some() || self.observed.is_some() {
            self.push(&TraceEntry { time, actor, event: event() });
        }
    }

    fn push(&self, entry: &TraceEntry) {
        for entries in self.trace.iter().chain(&self.observed) {
            lock(entries).push(entry.clone());
        }
    }

    /// When the member last sent a message equal to this one, if that was recorded.
    pub fn last_sent(&self, from: usize, like: &Message) -> Option<u64> {
        let all = lock(self.trace.as_ref()?);
        let sent = |entry: &&TraceEntry| match &entry.event {
            Traced::Send { message, .. } => entry.actor == Actor::Node(from) && **message == *like,
            _ => false,
        };
        all.iter().rev().find(sent).map(|entry| entry.time)
    }

    /// Takes all recorded events.
    pub fn take(&self) -> Vec<TraceEntry> {
        take(self.trace.as_ref())
    }
}

#[cfg(test)]
mod tests;
