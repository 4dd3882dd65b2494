//! Tells from the responses to `GET /members` whether a majority can be running.
//!
//! If none can, this member keeps its clients, and reports its start as complete, so that a script
//! starts the next one. A mistake would let a rollout erase the next member, so only positive evidence
//! counts.

use alloc::collections::BTreeMap;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::http::CallResponse;
use crate::base::http::call_error::{CallError, CallErrorKind};
use crate::base::id::CallId;
use crate::interface::Output;
use crate::peer::members::OWN_URL_QUERY;
use crate::peer::members::report::MembersReport;
use crate::raft::quorum::majority;

/// What a call has shown about a peer. Among the URLs of one peer, the greatest value counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum PeerActivity {
    /// It refuses the connection, or says that it waits too.
    Idle,
    /// It serves, or has not said otherwise. A timeout also comes from a firewall.
    #[default]
    MayServe,
    /// It runs, but one side rejects the other's certificate.
    HandshakeFailed,
}

impl PeerActivity {
    pub(crate) fn update(&mut self, report: &MembersReport) {
        *self = match report {
            // A peer that was down may load its data for a long time. But a proxy in front of a running
            // peer can give the same response, so that is no evidence by itself.
            MembersReport::Starting | MembersReport::Forcing(_) => (*self).min(Self::MayServe),
            MembersReport::Silent(CallError { kind: CallErrorKind::Certificate, .. }) => {
                Self::HandshakeFailed
            }
            MembersReport::Silent(CallError { kind: CallErrorKind::Refused, .. })
            | MembersReport::Empty(_)
            | MembersReport::NoMembers(_)
            | MembersReport::Repairing { .. } => Self::Idle,
            MembersReport::Running(info)
                if info.log.as_ref().is_some_and(|it| !it.is_ready && !it.is_leader) =>
            {
                Self::Idle
            }
            _ => Self::MayServe,
        };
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
                && let Some((url, query)) = request.url.rsplit_once("/members")
                && !query.ends_with(OWN_URL_QUERY)
            {
                self.by_url.entry(url.into()).or_default();
                self.calls.insert(*call, url.into());
            }
        }
    }

    pub(crate) fn record_result(&mut self, call: CallId, result: &Result<CallResponse, CallError>) {
        let Some(url) = self.calls.remove(&call) else { return };
        self.by_url.entry(url).or_default().update(&MembersReport::of(result));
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
    use crate::base::http::Call;
    use crate::base::time::Duration;
    use crate::base::tls::TlsRole;

    fn ask(peers: &mut AskedPeers, call: u64, url: &str) {
        let request = Call::get(url.into(), TlsRole::Peer, Duration::ZERO);
        peers.record_calls(&[Output::Http { call: CallId(call), request }]);
    }

    #[test]
    fn neither_silence_nor_the_own_url_shows_that_peers_are_idle() {
        let refused = Err(CallError::new(CallErrorKind::Refused, "connection refused"));
        let mut peers = AskedPeers::default();
        ask(&mut peers, 1, "http://a:1/members?own-url");
        peers.record_result(CallId(1), &refused);
        assert!(!peers.are_all_idle());
        ask(&mut peers, 2, "http://b:1/members");
        ask(&mut peers, 3, "http://c:1/members");
        peers.record_result(CallId(2), &refused);
        assert!(!peers.are_all_idle(), "c has not responded yet");
        peers.record_result(CallId(3), &refused);
        ask(&mut peers, 4, "http://c:1/members");
        assert!(peers.are_all_idle());
    }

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
