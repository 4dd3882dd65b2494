//! The edge of a world that shares its network with a second one.
//!
//! The oracles of a world follow one history. So another cluster runs in a world of its own, with the
//! same host names. `operations/bridge.rs` carries the traffic between the two.

use quorate_core::base::http::Call;
use quorate_core::base::id::CallId;

use super::{Process, World};
use crate::environment::members::host_number;
use crate::options::Options;
use crate::report::record::Recorder;
use crate::scenario::Scenario;

#[derive(Debug, Default)]
pub(super) struct Border {
    /// Whether this is the second world. Its processes may be refused, and then stay down.
    pub(super) is_neighbour: bool,
    /// The hosts whose addresses lead to the other world.
    pub(super) remote_hosts: Vec<usize>,
    pub(super) calls: Vec<RemoteCall>,
}

/// A call on its way to the other world.
#[derive(Debug)]
pub(super) struct RemoteCall {
    pub(super) from: Process,
    pub(super) to: usize,
    pub(super) call: CallId,
    pub(super) request: Call,
}

impl Border {
    /// Keeps a call to the other world, and returns any other.
    pub(super) fn divert(&mut self, from: Process, call: CallId, request: Call) -> Option<Call> {
        let name = request.url.split(['/', ':']).nth(3).unwrap_or_default();
        let to = host_number(name, usize::MAX).filter(|to| self.remote_hosts.contains(to));
        let Some(to) = to else { return Some(request) };
        self.calls.push(RemoteCall { from, to, call, request });
        None
    }
}

impl World {
    /// Creates a second world, without clients or faults. Its processes start within a second.
    pub(super) fn create_neighbour(&self, seed: u64, options: Options) -> Self {
        let scenario = Scenario { seed, options, plan: self.plan.clone() };
        let mut world = Self::create_in_run(scenario, Recorder::new(false));
        (world.border.is_neighbour, world.clients_paused) = (true, true);
        for host in &mut world.hosts {
            host.clock.jump(self.time as i64);
        }
        world
    }
}
