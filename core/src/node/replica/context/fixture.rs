//! A context for the tests of a replica's parts.

use alloc::sync::Arc;

use super::Context;
use crate::base::id::{ClusterId, LogId, LogOwner, MemberId};
use crate::base::rng::{Rng, RngStream};
use crate::base::time::{Instant, Now, WallTime};
use crate::config::{Config, Settings};
use crate::raft::{Conf, HardState, InitialState, Log, Raft, RaftSettings};
use crate::state::cluster::Cluster;
use crate::state::cluster::version::Version;
use crate::state::machine::State;
use crate::state::v2::store::Store;

pub(crate) const LOCAL: MemberId = MemberId(1);

/// A member with an empty state, which has joined a cluster of `join_version`.
pub(crate) fn joiner(settings: Settings, join_version: Option<Version>) -> Context {
    let config = Arc::new(Config::validate(settings, [1; 32]).unwrap());
    let Config { heartbeat_interval, election_timeout, .. } = *config;
    let conf = Conf { voters: [LOCAL].into(), ..Conf::default() };
    let log = Log::new(LogId::default(), []);
    let now = Now { mono: Instant::default(), wall: WallTime::from_unix_nanos(0) };
    let raft = Raft::new(
        RaftSettings { id: LOCAL, heartbeat_interval, election_timeout },
        InitialState { hard: HardState::default(), log, conf, applied: 0 },
        Rng::new([0; 32], RngStream::Election),
        now.mono,
    );
    let owner = LogOwner { member: LOCAL, cluster: ClusterId(1) };
    let state = State::new(Store::new(), 0);
    Context::new(config, owner, now, raft, state, Cluster::default(), join_version)
}
