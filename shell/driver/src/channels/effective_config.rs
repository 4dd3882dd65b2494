//! The configuration of a process, including the bootstrap flags that its data directory supplies.

use std::sync::{Arc, Mutex};

use quorate_core::Config;
use quorate_core::api::peer::join::JoinPolicy;
use quorate_core::config::resume::with_resumed_flags;

use crate::concurrency::sync::lock;

/// The configuration that a node follows. Clones share it.
///
/// A first start may resume the flags of an earlier one, after the driver was set up. So code outside
/// the node must read bootstrap flags here, at the time when it needs them.
#[derive(Clone, Debug)]
pub struct EffectiveConfig(Arc<Mutex<Config>>);

impl EffectiveConfig {
    pub(crate) fn new(config: Config) -> Self {
        Self(Arc::new(Mutex::new(config)))
    }

    /// The current configuration.
    pub fn get(&self) -> Config {
        lock(&self.0).clone()
    }

    pub(crate) fn resume(&self, flags: &[(String, String)]) {
        let mut config = lock(&self.0);
        *config = with_resumed_flags(&config, flags);
    }

    pub(crate) fn join_policy(&self) -> JoinPolicy {
        JoinPolicy::of(&lock(&self.0))
    }
}
