//! The text form of a trace: one aligned line per event, with time, actor, event and details.
//!
//! | event | details |
//! |---|---|
//! | `start` `halt` `end` | a process starts; halts with a reason; is terminated |
//! | `pause` `resume` | a process is paused; resumes |
//! | `send` `receive` `lost` | a message is sent; is received; is lost |
//! | `input` `timer` | any other input of the node; a timer that fires |
//! | `disk` `output` | a disk operation that the node requests; any other output |
//! | `note` | a log event of the node: elections, commits, snapshots, errors |
//! | `apply` | the first member applies an entry, or expires a v2 key |
//! | `ask` `answer` | a request; its outcome: `done`, `failed`, `refused`, `unknown` |
//! | `fault` `calm` | a fault of the plan begins; the liveness phase begins |
//! | `trigger` | the kind of event that triggers the next fault |
//! | `step` | a step of a script is complete |

use std::fmt;

use quorate_core::tools::timeline::{describe_message, message_kind};

use super::{Actor, OpStatus, TraceEntry, Traced};
use crate::report::time::with_readable_times;

/// A line of the event log. The precision of the format, 9 by default, is that of its time.
#[derive(Clone, Copy, Debug)]
pub struct TraceLine<'a>(pub &'a TraceEntry);

impl fmt::Display for TraceLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TraceEntry { time, actor, event } = self.0;
        let seconds = time / 1_000_000_000;
        let nanos = format!("{:09}", time % 1_000_000_000);
        let digits = f.precision().unwrap_or(nanos.len());
        let details = with_readable_times(&event.to_string());
        let actor = actor.to_string();
        write!(f, "{seconds:>3}.{nanos:.digits$} {actor:<5} {:<8} {details}", event.name())
    }
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::World => Ok(()),
            Self::Node(number) => write!(f, "n{number}"),
            Self::Client(number) => write!(f, "c{number}"),
        }
    }
}

impl Traced {
    /// Each [name](Self::name).
    pub const NAMES: [&str; 20] = [
        "start", "halt", "end", "pause", "resume", "timer", "input", "disk", "output", "note",
        "apply", "send", "receive", "lost", "ask", "answer", "fault", "trigger", "step", "calm",
    ];

    /// The word in the third column.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Start(_) => "start",
            Self::Halt(_) => "halt",
            Self::Terminated(_) => "end",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Timer(_) => "timer",
            Self::Input(_) => "input",
            Self::Disk(_) => "disk",
            Self::Output(_) => "output",
            Self::Note(_) => "note",
            Self::Applied(_) => "apply",
            Self::Send { .. } => "send",
            Self::Receive { .. } => "receive",
            Self::Lost { .. } => "lost",
            Self::Request { .. } => "ask",
            Self::Response { .. } => "answer",
            Self::Fault(_) => "fault",
            Self::Trigger(_) => "trigger",
            Self::Step(_) => "step",
            Self::LivenessBegin(_) => "calm",
        }
    }
}

/// The fourth column.
impl fmt::Display for Traced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start(number) => write!(f, "process {number}"),
            Self::Pause | Self::Resume => Ok(()),
            Self::Terminated(text) => f.write_str(text),
            Self::Timer(text)
            | Self::Input(text)
            | Self::Disk(text)
            | Self::Output(text)
            | Self::Applied(text)
            | Self::Trigger(text)
            | Self::Step(text)
            | Self::Halt(text) => f.write_str(text),
            Self::Note(note) => write!(f, "{note:?}"),
            Self::Send { to, message } => match to {
                Some(to) => write!(f, "to n{to} {}", describe_message(message)),
                None => write!(f, "to unknown member {} {}", message.to, describe_message(message)),
            },
            Self::Receive { from, sent, message } => {
                let us = (sent / 1000) % 1_000_000;
                let sent = sent / 1_000_000_000;
                write!(f, "from n{from} sent {sent}.{us:06} {}", describe_message(message))
            }
            Self::Lost { to, message, .. } => {
                write!(f, "to n{to} {} of term {}", message_kind(&message.body), message.term)
            }
            Self::Request { host, request, .. } => write!(f, "n{host} {request}"),
            Self::Response { status, response } => write!(f, "{} {response}", status.name()),
            Self::Fault(fault) => write!(f, "{fault}"),
            Self::LivenessBegin(healthy) => write!(f, "healthy: {healthy:?}"),
        }
    }
}

impl OpStatus {
    /// The word for this outcome in traces and timelines.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
        }
    }
}
