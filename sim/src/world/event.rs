//! The scheduled events of `world`.

use std::task::Waker;

use quorate_core::interface::MembersRequest;

use super::Process;
use super::tcp::TcpEvent;
use crate::hosts::{FaultEvent, PendingCrash};

/// A scheduled event.
#[derive(Debug)]
pub(super) enum Event {
    /// The end of a task's sleep.
    Wake(Waker),
    /// An event of a connection.
    Tcp(TcpEvent),
    /// A fault starts or ends.
    Fault(FaultEvent),
    /// An operator sends a membership change to a member.
    MemberChange { host: usize, number: usize, request: MembersRequest },
    /// A crash that was delayed until a sync or an election.
    Crash(Process, PendingCrash),
    /// A machine has power again.
    PowerOn(usize),
    /// A process starts.
    Start(Process),
    /// A process resumes after a pause.
    Resume(Process),
    /// A graceful stop times out.
    StopDeadline(Process),
    /// The faults end.
    BeginLiveness,
    /// Time to check whether the healthy quorum has converged.
    CheckLiveness,
}

impl Event {
    /// Identifies the event in the digest of the run.
    pub(super) const fn digest_key(&self) -> u64 {
        match self {
            Self::Wake(_) => 1,
            Self::Tcp(TcpEvent::Syn(_)) => 2,
            Self::Tcp(TcpEvent::SynAck(_)) => 3,
            Self::Tcp(TcpEvent::Segment(_)) => 4,
            Self::Tcp(TcpEvent::Window(_)) => 5,
            Self::Tcp(TcpEvent::Reset(_)) => 6,
            Self::Fault(event) => {
                let (kind, subject) = event.digest_key();
                7 + (kind << 32) + ((subject as u64) << 8)
            }
            Self::Crash(process, ..) => 9 + ((process.host as u64) << 8),
            Self::PowerOn(host) => 10 + ((*host as u64) << 8),
            Self::Start(process) => 11 + ((process.host as u64) << 8),
            Self::Resume(process) => 12 + ((process.host as u64) << 8),
            Self::StopDeadline(process) => 13 + ((process.host as u64) << 8),
            Self::MemberChange { host, .. } => 17 + ((*host as u64) << 8),
            Self::BeginLiveness => 15,
            Self::CheckLiveness => 16,
        }
    }
}
