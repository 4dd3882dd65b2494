//! The two irreversible upgrades of a cluster. Each is a log entry that the leader proposes.
//!
//! 1. **Leaving mixed mode.** etcd knows neither the cluster nonce (a random ID of the cluster) nor
//!    that new members start as learners. Both are used only once all members run Quorate, and etcd
//!    is refused from then on. A migration from etcd 3.5 to 3.7 waits for the operator instead.
//! 2. **Enabling the v3 API.** It follows at once. It is an entry of its own, because the logs of all
//!    releases have it so.

use alloc::format;

use super::Versions;
use crate::base::time::WallTime;
use crate::node::replica::context::Context;
use crate::node::replica::membership::peers::KnownPeers;
use crate::node::replica::membership::promote;
use crate::state::cluster::identity::Nonce;
use crate::state::cluster::mode::ClusterMode;
use crate::state::cluster::record::NONCE_PATH;
use crate::state::machine::ENABLE_V3_PATH;
use crate::state::v2::store::{Command, Verb};

impl Versions {
    /// Proposes a nonce once the leader knows that every member runs Quorate.
    pub(crate) fn propose_nonce(&mut self, cx: &mut Context, peers: &KnownPeers, now: WallTime) {
        let term = cx.raft.term();
        let is_due = match cx.mode() {
            ClusterMode::Mixed | ClusterMode::Restored => true,
            ClusterMode::Migrating | ClusterMode::PureV2 | ClusterMode::Pure => false,
        };
        plant!(FinishUnasked if cx.mode() == ClusterMode::Migrating, let is_due = true);
        if !is_due || self.nonce_term == Some(term) {
            return;
        }
        let presume_quorate = expects_no_etcd(cx);
        let all_run_quorate =
            cx.other_members().all(|peer| peers.runs_quorate(peer.id).unwrap_or(presume_quorate));
        if !all_run_quorate || promote::mark_learner(cx) {
            return;
        }
        let value = format!("{}", Nonce::created_at(&cx.config.entropy, now)).into();
        if cx.propose(Command { value, ..Command::new(Verb::Quorate, NONCE_PATH) }).is_some() {
            self.nonce_term = Some(term);
        }
    }

    /// Proposes to enable the v3 API once every member runs Quorate.
    pub(crate) fn propose_enable_v3(&mut self, cx: &mut Context) {
        plant!(V3WaitsForAll if cx.other_members().any(|it| !cx.links.is_connected(it.id)), return);
        let term = cx.raft.term();
        if cx.is_established_leader()
            && cx.mode() == ClusterMode::PureV2
            && self.enable_v3_term != Some(term)
            && cx.propose(Command::new(Verb::Quorate, ENABLE_V3_PATH)).is_some()
        {
            self.enable_v3_term = Some(term);
        }
    }
}

/// Whether this member has a password for root. It serves no client without v3, not even one that
/// would replace a lost founder. So it cannot wait for silent members.
fn needs_v3_auth(cx: &Context) -> bool {
    cx.config.host.root_password.as_ref().is_some_and(|password| password.hash.is_ok())
}

/// Whether a member that has never connected is presumed to run Quorate.
///
/// A cluster with v3 data from a restore or import has no etcd members. A cluster formed by a
/// majority cannot wait for absent members, and a running etcd connects during the first election.
fn expects_no_etcd(cx: &Context) -> bool {
    plant!(V3WaitsForAll, return false);
    needs_v3_auth(cx)
        || cx.state.mode().has_v3()
        || cx.state.cluster.version.is_none() && cx.config.bootstrap_flags.forms_by_majority
}
