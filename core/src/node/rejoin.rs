//! Decides whether a process starts a second node, because its data directory has become useless.

use super::Node;
use crate::config::{ClusterState, Config, MemberSource, ProxyMode, RejoinCause};
use crate::interface::Exit;
use crate::state::cluster::list::InitialCluster;

impl Node {
    /// The configuration of the node that a process runs next, after one with `config` has ended
    /// with `exit`. `None` if the process exits. `entropy` must be new.
    ///
    /// That node asks whether the cluster has a place for the removed or damaged member. If so, it
    /// sets the old files aside and joins. If it halts by itself with an [`Exit::Stopped`] that has
    /// no lines, it has changed nothing, and the process ends with `exit`.
    pub fn successor(config: &Config, exit: &Exit, entropy: [u8; 32]) -> Option<Config> {
        let is_automatic = config.auto_join_token().is_some();
        let cause = match exit {
            // Only a removed member has last words.
            Exit::Stopped { lines } if !lines.is_empty() => RejoinCause::Removed,
            Exit::Refused(refusal) if is_automatic && refusal.corruption_hint_index().is_some() => {
                RejoinCause::Damaged
            }
            _ => return None,
        };
        let has_peers = |list: &str| {
            InitialCluster::parse(list).is_ok_and(|it| it.iter().any(|it| it.0 != config.name))
        };
        let can_ask = match config.bootstrap().ok()?.members {
            MemberSource::Existing(list) => has_peers(&list),
            MemberSource::New(list) | MemberSource::Auto(list) => is_automatic && has_peers(&list),
            MemberSource::Srv(srv) => is_automatic || srv.state == ClusterState::Existing,
            MemberSource::Discovery(_) => false,
        };
        let is_ordinary = config.proxying.mode == ProxyMode::Off && !config.force_new_cluster;
        (can_ask && is_ordinary)
            .then(|| Config { entropy, ..config.clone() }.with_rejoin_cause(cause))
    }
}
