//! Decides whether a process starts another node, because its data directory has become useless.

use alloc::boxed::Box;

use crate::config::{ClusterState, Config, MemberSource, ProxyMode, RejoinCause};
use crate::interface::{Exit, StopCause};
use crate::state::cluster::list::InitialCluster;

/// The nodes of one process. A removed or damaged member may get a *successor*, which asks the
/// cluster for a new place.
#[derive(Clone, Debug)]
pub struct Succession {
    /// The configuration of the first node.
    config: Config,
    /// The exit that has caused the running node, if that is a successor.
    cause: Option<Exit>,
}

/// What a process does when its node has halted.
#[derive(Clone, Debug)]
pub enum AfterExit {
    /// It releases the files and the ports, and starts a node with this configuration.
    Successor(Box<Config>),
    /// It ends, and reports this exit.
    End(Exit),
}

impl Succession {
    /// Begins with the configuration of the first node.
    pub const fn new(config: Config) -> Self {
        Self { config, cause: None }
    }

    /// The exit that has caused the latest node. `None` for an ordinary start.
    pub const fn cause(&self) -> Option<&Exit> {
        self.cause.as_ref()
    }

    /// Decides what follows the `exit` of the latest node. `is_stopping` says whether the process
    /// was asked to stop, and `entropy` is random bytes for a successor.
    pub fn after_exit(&mut self, exit: Exit, is_stopping: bool, entropy: [u8; 32]) -> AfterExit {
        match (self.cause.take(), &exit) {
            _ if is_stopping => return AfterExit::End(exit),
            // The damage may have been a misread, and the quorum may need this member. So the process
            // starts over, and alternates between its files and the search until one succeeds.
            (Some(Exit::Refused(..)), Exit::Stopped(StopCause::NotReadmitted)) => {
                return AfterExit::Successor(Box::new(
                    self.config.successor(entropy, self.config.rejoin_cause),
                ));
            }
            // The successor has changed nothing, so the reason for it still holds.
            (Some(cause), Exit::Stopped(StopCause::NotReadmitted)) => return AfterExit::End(cause),
            // A disk that damages the new files too needs an operator.
            (Some(_), Exit::Refused(..)) => return AfterExit::End(exit),
            _ => {}
        }
        match successor_config(&self.config, &exit, entropy) {
            Some(config) => {
                self.cause = Some(exit);
                AfterExit::Successor(Box::new(config))
            }
            None => AfterExit::End(exit),
        }
    }
}

/// The configuration of the successor, if a node that has halted with `exit` can have one.
pub(crate) fn successor_config(config: &Config, exit: &Exit, entropy: [u8; 32]) -> Option<Config> {
    let is_automatic = config.auto_join_token().is_some();
    let cause = match exit {
        Exit::Stopped(StopCause::Removed) => RejoinCause::Removed,
        Exit::Refused(_, cause) if cause.needs_replacement && is_automatic => RejoinCause::Damaged,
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
    let is_ordinary = config.proxying.mode == ProxyMode::Off && !config.role.force_new_cluster;
    (can_ask && is_ordinary).then(|| config.successor(entropy, Some(cause)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::error::Refusal;
    use crate::base::failure::FailureKind;
    use crate::config::Settings;
    use crate::interface::FailureCause;

    const REMOVED: Exit = Exit::Stopped(StopCause::Removed);

    /// The exit of the process after its nodes have had these. `None` if another node starts.
    fn last_exit(exits: &[Exit], is_stopping: bool) -> Option<Exit> {
        let settings = Settings::new()
            .flag("auto-join", "true")
            .flag("initial-cluster", "default=http://localhost:2380,b=http://b:2380");
        let mut nodes = Succession::new(Config::validate(settings, [0; 32]).unwrap());
        exits.iter().find_map(|exit| match nodes.after_exit(exit.clone(), is_stopping, [1; 32]) {
            AfterExit::Successor(_) => None,
            AfterExit::End(exit) => Some(exit),
        })
    }

    #[test]
    fn successors_end_at_a_refusal_or_a_stop() {
        let cause = FailureCause { kind: FailureKind::DamagedLog, needs_replacement: true };
        let damaged = || Exit::Refused(Refusal::new("damaged"), cause);
        let rejected = Exit::Stopped(StopCause::NotReadmitted);
        assert_eq!(last_exit(&[damaged(), REMOVED, REMOVED], false), None);
        assert_eq!(last_exit(&[REMOVED, damaged()], false), Some(damaged()));
        assert_eq!(last_exit(&[damaged(), rejected.clone(), damaged()], false), None);
        assert_eq!(last_exit(&[REMOVED, rejected], false), Some(REMOVED));
        assert_eq!(last_exit(&[REMOVED], true), Some(REMOVED));
    }
}
