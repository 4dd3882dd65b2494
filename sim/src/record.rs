//! The recording of a run: its events in order, typed.
//!
//! Both worlds write to it. The event log of a replay and the timeline read it. Without a
//! recording, events are not even created.

mod describe;
mod text;

use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::base::note::Note;
use quorate_core::raft::Message;

pub use text::TraceLine;

use crate::plan::Fault;
use crate::workload::{Outcome, V2Op};

/// An event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceEntry {
    /// When, in nanoseconds of simulated time.
    pub time: u64,
    /// To which member or client.
    pub actor: Actor,
    /// What.
    pub event: Traced,
}

/// What an event happens to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Actor {
    /// The world as a whole.
    World,
    /// The member with this number.
    Node(usize),
    /// The client with this number.
    Client(usize),
}

/// What happens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Traced {
    /// A process starts. Processes are counted for each host, from 0.
    Start(u32),
    /// The node ends its process, for this reason.
    Halt(String),
    /// A process was killed, lost its power, or has halted.
    OpStatus(&'static str),
    /// A process is paused.
    Pause,
    /// It goes on.
    Resume,
    /// A deadline of the node has come.
    Timer(String),
    /// The node gets an input other than a message.
    Input(String),
    /// The node requests a disk operation.
    Disk(String),
    /// The node makes any other output.
    Output(String),
    /// The node emits a note.
    Note(Note),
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
    Ask {
        /// The host that gets it.
        host: usize,
        /// The request, in words.
        request: String,
        /// Whether it is a watch. Watches end when the client has seen enough.
        watch: bool,
    },
    /// The request of the client has ended, with or without an answer.
    Answer {
        /// How it ended.
        status: OpStatus,
        /// The answer, in words.
        response: String,
    },
    /// A fault of the plan begins.
    Fault(Fault),
    /// The safety phase ends; these members stay healthy.
    Calm(Vec<usize>),
}

/// How a request of a client ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpStatus {
    /// It succeeded.
    Done,
    /// It was answered with an error of the store.
    Failed,
    /// It was certainly not carried out.
    Refused,
    /// The client can never know.
    Unknown,
}

impl Traced {
    /// A client's request.
    pub fn request(host: usize, op: &V2Op) -> Self {
        Self::Ask { host, request: describe::op(op), watch: matches!(op, V2Op::Watch(_)) }
    }

    /// The end of a client's request.
    pub fn response(outcome: &Outcome) -> Self {
        let (status, response) = describe::outcome(outcome);
        Self::Answer { status, response }
    }
}

/// The debug output of a value, cut after about 300 bytes.
pub fn brief(value: &impl Debug) -> String {
    let mut text = format!("{value:?}");
    if text.len() > 300 {
        text.truncate(text.floor_char_boundary(300));
        text.push('…');
    }
    text
}

/// Records events. Clones write to the same recording, so it outlives a world that panics.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Option<Arc<Mutex<Vec<TraceEntry>>>>);

impl Recorder {
    /// A recorder that records only if `on`.
    pub fn new(on: bool) -> Self {
        Self(on.then(Arc::default))
    }

    /// Records the event that `event` creates. Does nothing if this recorder is off.
    pub fn record(&self, time: u64, actor: Actor, event: impl FnOnce() -> Traced) {
        if let Some(all) = &self.0 {
            let entry = TraceEntry { time, actor, event: event() };
            all.lock().unwrap_or_else(PoisonError::into_inner).push(entry);
        }
    }

    /// When the member last sent a message equal to this one, if that was recorded.
    pub fn last_sent(&self, from: usize, like: &Message) -> Option<u64> {
        let all = self.0.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner);
        let sent = |entry: &&TraceEntry| match &entry.event {
            Traced::Send { message, .. } => entry.actor == Actor::Node(from) && **message == *like,
            _ => false,
        };
        all.iter().rev().find(sent).map(|entry| entry.time)
    }

    /// Takes all recorded events.
    pub fn take(&self) -> Vec<TraceEntry> {
        let lock = |all: &Arc<Mutex<Vec<_>>>| {
            std::mem::take(&mut *all.lock().unwrap_or_else(PoisonError::into_inner))
        };
        self.0.as_ref().map(lock).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
