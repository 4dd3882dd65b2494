//! The discovery service of `world`, which members use in some runs. It is either a model with all
//! the failure modes of such services, or a Quorate cluster that occasionally loses power.

mod cluster;
mod model;

use std::collections::BTreeSet;

use quorate_core::base::id::MemberId;

use super::{World, WorldState};
use crate::environment::discovery::{Discovery, DiscoveryFault};
use crate::options::Options;

/// Both kinds of service. A run uses at most one.
#[derive(Debug)]
pub(super) struct DiscoveryService {
    model: model::DiscoveryModel,
    cluster: cluster::DiscoveryCluster,
}

impl DiscoveryService {
    pub(super) fn new(options: &Options) -> Self {
        let model = model::DiscoveryModel::new(Discovery::for_run(options));
        Self { model, cluster: cluster::DiscoveryCluster::default() }
    }
}

impl World {
    /// Starts the service. Returns whether the members have to wait for the token.
    pub(super) fn begin_discovery(&self) -> bool {
        let uses_discovery = self.lock().options().discovery > 0;
        let is_real_service = self.lock().options().has_real_service();
        let Some(platform) = self.client_platform().filter(|_| uses_discovery) else {
            return false;
        };
        let spawner = platform.spawner.clone();
        if is_real_service {
            self.start_discovery();
            drop(spawner.spawn(cluster::create_token(platform)));
        } else {
            drop(spawner.spawn(model::serve(platform)));
        }
        is_real_service
    }
}

impl WorldState {
    /// Sets or clears the fault of the service.
    pub(super) fn disrupt_discovery(&mut self, fault: Option<DiscoveryFault>) {
        if !self.options().has_real_service() {
            self.discovery.model.discovery.set_fault(fault);
        } else if fault.is_some() {
            self.crash_discovery();
        } else {
            self.schedule_discovery();
        }
    }

    /// The first members to register, up to the cluster size; empty until all have registered.
    pub(super) fn first_registered(&self) -> BTreeSet<MemberId> {
        if self.options().has_real_service() {
            let size = usize::try_from(self.options().discovery_size()).unwrap_or(usize::MAX);
            self.discovery.cluster.first_registered(size)
        } else {
            self.discovery.model.discovery.first_registered()
        }
    }
}
