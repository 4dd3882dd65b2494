//! The `incarnations` oracle: a member remembers each peer's incarnation (the random ID of the
//! peer's data directory).
//!
//! Otherwise a member that lost its directory could rejoin under its old ID, once its peer had
//! restarted. So a member must keep every incarnation that it has published, across restarts, until
//! the peer is removed or its own directory is lost or replaced. A member that has not read its
//! peer records yet publishes none.

use std::collections::BTreeMap;

use quorate_core::base::id::MemberId;
use quorate_core::state::cluster::boots::KnownPeer;
use quorate_core::state::cluster::identity::Incarnation;

use super::Violation;
use super::configurations::ConfigHistory;

const NAME: &str = "incarnations";

/// The peer incarnations that each member has published.
#[derive(Debug)]
pub(super) struct Incarnations {
    members: Vec<BTreeMap<MemberId, Incarnation>>,
}

impl Incarnations {
    pub(super) fn new(members: usize) -> Self {
        Self { members: vec![BTreeMap::new(); members] }
    }

    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.members.swap(a, b);
    }

    pub(super) fn on_replace(&mut self, node: usize) {
        self.members[node].clear();
    }

    /// Checks the peer records in a published view.
    ///
    /// # Errors
    /// If an incarnation that the member knew is missing or different.
    pub(super) fn on_publish(
        &mut self,
        node: usize,
        peers: &BTreeMap<MemberId, KnownPeer>,
        configs: &ConfigHistory,
    ) -> Result<(), Violation> {
        if peers.is_empty() {
            return Ok(());
        }
        let before = &mut self.members[node];
        before.retain(|peer, _| !configs.was_removed(*peer));
        for (peer, incarnation) in &*before {
            let current = peers.get(peer).map(|record| record.incarnation);
            if current != Some(*incarnation) {
                let detail =
                    format!("knew {peer} by the incarnation {incarnation}, and now by {current:?}");
                return Err(Violation::safety(NAME, node, detail));
            }
        }
        before.extend(peers.iter().map(|(peer, record)| (*peer, record.incarnation)));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::state::cluster::boots::PeerHistory;

    use super::*;

    fn peers(list: &[(u64, u8)]) -> BTreeMap<MemberId, KnownPeer> {
        let records = list.iter().map(|(peer, byte)| {
            let incarnation = Incarnation::new(&[*byte; 32]);
            (MemberId(*peer), KnownPeer { incarnation, past: PeerHistory::default() })
        });
        records.collect()
    }

    #[test]
    fn forgotten_or_changed_incarnation_is_detected() {
        let mut oracle = Incarnations::new(2);
        let configs = ConfigHistory::default();
        let mut publish =
            |node, list: &[(u64, u8)]| oracle.on_publish(node, &peers(list), &configs);
        assert_eq!(publish(0, &[(2, 20)]), Ok(()));
        assert_eq!(publish(0, &[(2, 20), (3, 30)]), Ok(()));
        assert_eq!(publish(0, &[]), Ok(()), "a restarted member has read no records yet");
        assert_eq!(publish(1, &[(3, 31)]), Ok(()), "members may disagree");
        assert!(publish(0, &[(2, 20)]).is_err(), "peer 3 is forgotten");
        assert!(publish(0, &[(2, 20), (3, 31)]).is_err(), "peer 3 has changed");
        oracle.on_swap(0, 1);
        assert_eq!(oracle.on_publish(0, &peers(&[(3, 31)]), &configs), Ok(()));
        assert!(oracle.on_publish(1, &peers(&[(3, 30)]), &configs).is_err());
        oracle.on_replace(1);
        assert_eq!(oracle.on_publish(1, &peers(&[(3, 32)]), &configs), Ok(()));
    }
}
