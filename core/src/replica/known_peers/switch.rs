//! The switch to a cluster of only Quorate, which a cluster makes once and for ever.
//!
//! etcd does not know the nonce of a cluster, nor that new members start as learners. So both may
//! be used only if no member is of etcd and none can come. The cluster agrees on that by an entry
//! of the log.

use alloc::format;
use alloc::sync::Arc;

use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::cluster::identity::Nonce;
use crate::cluster::record::NONCE;
use crate::interface::Effects;
use crate::replica::Replica;
use crate::store::{Command, Verb};

impl Replica {
    /// Proposes the switch, with a nonce for the cluster, once the leader knows that every member
    /// is Quorate. It knows that from members that it has heard, and from members whose incarnation
    /// it has recorded, because members of etcd have none. So it need not wait for a member that
    /// took part in forming the cluster and has not started since, nor for any silent member where
    /// etcd is [not expected](Self::expects_no_etcd).
    pub(in crate::replica) fn propose_switch(&mut self) {
        let term = self.raft.term();
        if self.state.cluster.nonce.is_some() || self.known_peers.proposed == Some(term) {
            return;
        }
        let own = self.owner.member;
        let known_peers = &self.known_peers;
        let presumed = self.expects_no_etcd() && !planted!(V3WaitsForAll);
        let recorded = |id| {
            (presumed || known_peers.known().contains_key(&id)) && !known_peers.others.contains(&id)
        };
        let says = |id: MemberId| id == own || known_peers.quorate.contains(&id) || recorded(id);
        if !self.state.cluster.iter().all(|member| says(member.id)) || self.mark_learner() {
            return;
        }
        let value = format!("{}", Nonce::new(&self.config.entropy));
        let command = Command { value: value.into(), ..Command::new(Verb::Quorate, NONCE) };
        if self.propose_own(command).is_some() {
            self.known_peers.proposed = Some(term);
        }
    }

    /// Whether a member that was never heard counts as Quorate. A cluster with v3 data, from a restore
    /// or an import, cannot have members of etcd. A cluster that forms without asking cannot wait for
    /// its absent members. A member of etcd that runs has connected before the first election ends.
    fn expects_no_etcd(&self) -> bool {
        let asks_nobody =
            || self.config.first_start.text("initial-cluster-form") == Some("majority");
        self.state.has_v3 || self.state.cluster.version.is_none() && asks_nobody()
    }

    /// Whether the cluster has a member of etcd, as far as this member can tell. A follower hears
    /// only from its leader.
    pub(in crate::replica) fn is_mixed(&self) -> bool {
        self.state.cluster.iter().any(|member| self.known_peers.others.contains(&member.id))
    }

    /// Applies a committed entry that only Quorate writes: the switch.
    pub(in crate::replica) fn apply_switch(&mut self, request: &Command, fx: &mut Effects<'_>) {
        let cluster = Arc::make_mut(&mut self.state.cluster);
        if cluster.switch(request, &mut self.state.store) && self.is_news() {
            fx.note(Note::AllQuorate);
        }
    }
}
