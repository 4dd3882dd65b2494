//! The event log: one aligned line for each event, with seconds, member or client, event, details.
//!
//! | event | details |
//! |---|---|
//! | `start` `halt` `status` | a process starts; exits with a reason; is gone |
//! | `pause` `resume` | a process is paused; goes on |
//! | `send` `receive` `lost` | a message leaves its sender; reaches its receiver; never will |
//! | `input` `timer` | any other input of the node; the deadline that has come |
//! | `disk` `output` | a disk operation that the node requests; any other output |
//! | `note` | a note of the node: elections, commits, snapshots, trouble |
//! | `ask` `response` | a request; its outcome: `done`, `failed`, `refused`, `unknown` |
//! | `fault` `calm` | a fault of the plan begins; the liveness phase begins |

use std::fmt;

use quorate_core::tools::timeline::{describe_message, message_kind};

use super::{Actor, OpStatus, TraceEntry, Traced};

/// A line of the event log.
#[derive(Clone, Copy, Debug)]
pub struct TraceLine<'a>(pub &'a TraceEntry);

impl fmt::Display for TraceLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TraceEntry { time, actor, event } = self.0;
        let (seconds, nanos) = (time / 1_000_000_000, time % 1_000_000_000);
        let actor = actor.to_string();
        write!(f, "{seconds:>3}.{nanos:09} {actor:<5} {:<8} {event}", event.name())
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
    /// The word in the third column.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Start(_) => "start",
            Self::Halt(_) => "halt",
            Self::OpStatus(_) => "end",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Timer(_) => "timer",
            Self::Input(_) => "input",
            Self::Disk(_) => "disk",
            Self::Output(_) => "output",
            Self::Note(_) => "note",
            Self::Send { .. } => "send",
            Self::Receive { .. } => "receive",
            Self::Lost { .. } => "lost",
            Self::Ask { .. } => "ask",
            Self::Answer { .. } => "answer",
            Self::Fault(_) => "fault",
            Self::Calm(_) => "calm",
        }
    }
}

/// The fourth column.
impl fmt::Display for Traced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start(number) => write!(f, "process {number}"),
            Self::Pause | Self::Resume => Ok(()),
            Self::OpStatus(text) => f.write_str(text),
            Self::Timer(text)
            | Self::Input(text)
            | Self::Disk(text)
            | Self::Output(text)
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
                let (kind, term) = (message_kind(&message.body), message.term);
                write!(f, "to n{to} {kind} of term {term}")
            }
            Self::Ask { host, request, .. } => write!(f, "n{host} {request}"),
            Self::Answer { status, response } => write!(f, "{status} {response}"),
            Self::Fault(fault) => write!(f, "{fault}"),
            Self::Calm(healthy) => write!(f, "healthy: {healthy:?}"),
        }
    }
}

impl fmt::Display for OpStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
        })
    }
}
