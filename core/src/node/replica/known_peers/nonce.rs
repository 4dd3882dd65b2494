//! The switch to a cluster of only Quorate, which a cluster makes once and for ever.
//!
//! etcd does not know the nonce of a cluster, nor that new members start as learners. So both may
//! be used only if no member is of etcd and none can come. The cluster agrees on that by an entry
//! of the log.

use alloc::format;
use alloc::sync::Arc;

use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::interface::Effects;
use crate::node::replica::Replica;
use crate::state::cluster::identity::Nonce;
use crate::state::cluster::record::NONCE_PATH;
use crate::state::v2::store::{Command, Verb};

impl Replica {
    /// Proposes the switch, with a nonce for the cluster, once the leader knows that every member
    /// is Quorate. It knows that from members that it has heard, and from members whose incarnation
    /// it has recorded, because members of etcd have none. So it need not wait for a member that
    /// took part in forming the cluster and has not started since, nor for any silent member where
    /// etcd is [not expected](Self::expects_no_etcd).
    pub(in crate::node::replica) fn propose_nonce(&mut self) {
        let term = self.raft.term();
        if self.state.cluster.nonce.is_some() || self.known_peers.nonce_term == Some(term) {
            return;
        }
        let local = self.owner.member;
        let known_peers = &self.known_peers;
        let presumed = self.expects_no_etcd() && !planted!(V3WaitsForAll);
        let recorded = |id| {
            (presumed || known_peers.known().contains_key(&id)) && !known_peers.etcd.contains(&id)
        };
        let is_quorate =
            |id: MemberId| id == local || known_peers.quorate.contains(&id) || recorded(id);
        if !self.state.cluster.iter().all(|member| is_quorate(member.id)) || self.mark_learner() {
            return;
        }
        let value = format!("{}", Nonce::new(&self.config.entropy));
        let command = Command { value: value.into(), ..Command::new(Verb::Quorate, NONCE_PATH) };
        if self.propose_internal(command).is_some() {
            self.known_peers.nonce_term = Some(term);
        }
    }

    /// Whether a member that was never heard counts as Quorate. A cluster with v3 data, from a restore
    /// or an import, cannot have members of etcd. A cluster that forms without asking cannot wait for
    /// its absent members. A member of etcd that runs has connected before the first election ends.
    fn expects_no_etcd(&self) -> bool {
        let by_majority =
            || self.config.first_start.text("initial-cluster-form") == Some("majority");
        self.state.has_v3 || self.state.cluster.version.is_none() && by_majority()
    }

    /// Whether the cluster has a member of etcd, as far as this member can tell. A follower hears
    /// only from its leader.
    pub(in crate::node::replica) fn is_mixed(&self) -> bool {
        self.state.cluster.iter().any(|member| self.known_peers.etcd.contains(&member.id))
    }

    /// Applies a committed entry that only Quorate writes: the switch.
    pub(in crate::node::replica) fn apply_nonce(
        &mut self,
        request: &Command,
        fx: &mut Effects<'_>,
    ) {
        let cluster = Arc::make_mut(&mut self.state.cluster);
        if cluster.adopt_nonce(request, &mut self.state.store) && self.is_new_entry() {
            fx.note(Note::AllQuorate);
        }
    }
}
