//! Whether a node serves clients, for the service manager that has started it.

use super::Note;

/// Whether a node serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// It waits for something outside this machine: other members, a discovery service, DNS.
    Waits,
    /// It serves clients.
    Serves,
}

impl Note {
    /// The readiness that the note reports; `None` if it reports no change.
    pub const fn readiness(&self) -> Option<Readiness> {
        match self {
            Self::WaitingToForm { .. }
            | Self::WaitingToComeLate { .. }
            | Self::WaitingToJoin { .. }
            | Self::WaitingForRecords { .. }
            | Self::DiscoveryFailed { .. }
            | Self::Discovered { missing: 1.., .. }
            | Self::ProxySilence { .. }
            | Self::ProxyMisled { .. }
            | Self::NoQuorum { .. } => Some(Readiness::Waits),
            Self::ProxyEndpoints { found } if found.is_empty() => Some(Readiness::Waits),
            Self::Ready | Self::QuorumBack | Self::ProxyEndpoints { .. } => Some(Readiness::Serves),
            _ => None,
        }
    }
}
