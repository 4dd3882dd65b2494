//! Tells from the responses to `GET /members` whether a majority can be running.
//!
//! If none can, this member reports its start as complete, so that a script starts the next one. A
//! mistake would let a rollout stop the next member, so only positive evidence counts.

use alloc::collections::BTreeMap;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::http::CallResponse;
use crate::base::id::CallId;
use crate::internal::{CallError, CallErrorKind, Output};
use crate::peer::members::report::PeerReport;
use crate::raft::quorum::majority;

/// What a call has shown about a peer. Among the URLs of one peer, the greatest value counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum PeerActivity {
    /// It refuses the connection, or says that it waits too.
    Idle,
    /// It serves, or has not said otherwise. A timeout also comes from a firewall.
    MayServe,
    /// It runs, but one side rejects the other's certificate.
    HandshakeFailed,
}

impl PeerActivity {
    pub(crate) fn of(report: &PeerReport) -> Self {
        match report {
            PeerReport::Silent(CallError { kind: CallErrorKind::Certificate, .. }) => {
                Self::HandshakeFailed
            }
            PeerReport::Silent(CallError { kind: CallErrorKind::Refused, .. })
            | PeerReport::Empty(_)
            | PeerReport::NoMembers(_)
            | PeerReport::Repairing { .. } => Self::Idle,
            PeerReport::Running(info)
                if info.log.as_ref().is_some_and(|it| !it.is_ready && !it.is_leader) =>
            {
                Self::Idle
            }
            _ => Self::MayServe,
        }
    }
}

/// Whether too many of the `voters` are idle for a majority. `peers` are the voters besides this
/// member, which is waiting itself.
///
/// This member is no evidence by itself, or one of two voters would always pass. Nor does it count
/// after a failed handshake: it may then be the very member whose bad certificate costs the quorum.
pub(crate) fn rules_out_majority(voters: usize, peers: &[PeerActivity]) -> bool {
    let idle = peers.iter().filter(|peer| **peer == PeerActivity::Idle).count();
    let may_be_at_fault = peers.contains(&PeerActivity::HandshakeFailed);
    let candidates = if may_be_at_fault { voters } else { peers.len() };
    idle > 0 && candidates - idle < majority(voters)
}

/// The activity of the peers that a booting member has asked, whichever stage has asked them.
#[derive(Debug, Default)]
pub(crate) struct AskedPeers {
    calls: BTreeMap<CallId, String>,
    by_url: BTreeMap<String, PeerActivity>,
}

impl AskedPeers {
    pub(crate) fn record_calls(&mut self, outputs: &[Output]) {
        for output in outputs {
            if let Output::Http { call, request } = output
                && let Some((url, _query)) = request.url.rsplit_once("/members")
            {
                self.calls.insert(*call, url.into());
            }
        }
    }

    pub(crate) fn record_result(&mut self, call: CallId, result: &Result<CallResponse, CallError>) {
        let Some(url) = self.calls.remove(&call) else { return };
        match PeerReport::of(result) {
            // Such a process says nothing about a majority, and may be this one.
            PeerReport::Starting | PeerReport::Forcing(_) => self.by_url.remove(&url),
            report => self.by_url.insert(url, PeerActivity::of(&report)),
        };
    }

    /// Whether a peer runs, but cannot be asked because of a certificate.
    pub(crate) fn has_failed_handshake(&self) -> bool {
        self.by_url.values().any(|peer| *peer == PeerActivity::HandshakeFailed)
    }

    /// Whether all of them are idle. Fewer prove nothing, because the voters are not known yet.
    pub(crate) fn are_all_idle(&self) -> bool {
        !self.by_url.is_empty() && self.by_url.values().all(|peer| *peer == PeerActivity::Idle)
    }
}

#[cfg(test)]
mod tests {
    use super::PeerActivity::*;
    use super::*;

    #[test]
    fn only_idle_peers_rule_out_a_majority() {
        for (voters, peers, expected) in [
            (3, &[Idle, Idle][..], true),
            (3, &[Idle, MayServe], true),
            (3, &[MayServe, MayServe], false),
            (3, &[Idle, HandshakeFailed], false),
            (2, &[MayServe], false),
            (5, &[Idle, MayServe, MayServe, MayServe], false),
            (5, &[Idle, Idle, Idle, HandshakeFailed], true),
            // This member is a learner.
            (3, &[Idle, MayServe, MayServe], false),
        ] {
            assert_eq!(rules_out_majority(voters, peers), expected, "{peers:?} of {voters}");
        }
    }
}
