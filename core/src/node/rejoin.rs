//! Decides whether a process starts a second node, because its data directory has become useless.

use super::Node;
use crate::config::{ClusterState, Config, MemberSource, ProxyMode, RejoinCause};
use crate::internal::{Exit, FailureKind, StopCause};
use crate::state::cluster::list::InitialCluster;

impl Node {
    /// Like [`successor`](Self::successor), with the [internal](crate::internal) type. If that
    /// node stops as [not readmitted](StopCause::NotReadmitted), the process ends with `exit`.
    #[doc(hidden)]
    pub fn successor_after(config: &Config, exit: &Exit, entropy: [u8; 32]) -> Option<Config> {
        let is_automatic = config.auto_join_token().is_some();
        let cause = match exit {
            Exit::Stopped(StopCause::Removed) => RejoinCause::Removed,
            Exit::Refused(_, FailureKind::DamagedData) if is_automatic => RejoinCause::Damaged,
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
