//! Feeds the `isolation` oracle, and disconnects all clients for it at the end of a run.

use quorate_core::Node;
use quorate_core::base::thresholds::{Threshold, Thresholds};
use quorate_core::interface::Input;

use super::sleep::Sleep;
use super::{Event, MS, World, WorldState};
use crate::environment::members::CLIENT_PORT;
use crate::oracles::isolation::Isolation;
use crate::report::Violation;
use crate::report::excuses::Excuse;

/// How long a member may hold memory after its clients have gone. A call may wait for the node until
/// its request times out.
const RELEASE_TIMEOUT: u64 = 15_000 * MS;

const POLL_INTERVAL: u64 = 5 * MS;

impl World {
    /// Ends a run that has had its liveness phase: checks that the healthy members free the memory of
    /// their clients.
    pub(super) async fn disconnect_clients(&self) {
        let Some(deadline) = self.lock().begin_disconnection() else { return };
        let released = async {
            while self.lock().check_returned().is_err() && self.lock().now() < deadline {
                Sleep::new(self.clone(), POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = released => {
                let state = &mut *self.lock();
                state.check(state.check_returned());
            }
            () = self.run_events() => {}
        }
    }
}

impl WorldState {
    pub(super) fn track_isolation(&mut self, host: usize, node: &Node, input: &Input) {
        let Some(oracle) = self.isolation.get_mut(&host) else { return };
        match input {
            Input::Client { .. } => oracle.on_request(),
            Input::Wake => {
                let verdict =
                    oracle.on_wake(Thresholds::of_node(node).get(Threshold::BatchRequests));
                self.check(verdict);
            }
            _ => {}
        }
    }

    pub(super) fn check_client_memory(&mut self, host: usize) {
        self.check(self.isolation.get(&host).map_or(Ok(()), Isolation::check_memory));
    }

    /// Stops all clients, and resets their connections. Returns when the memory must be free, unless
    /// the run has ended early.
    fn begin_disconnection(&mut self) -> Option<u64> {
        if self.healthy.is_none()
            || self.violation.is_some()
            || self.stats.has_excuse(Excuse::UndetectedLoss)
        {
            return None;
        }
        // The liveness phase has its verdict, and could not continue without clients.
        self.scheduler.cancel_all(|it| matches!(it, Event::CheckLiveness | Event::Survey(_)));
        self.done = false;
        self.runtime.kill(self.hosts[self.member_hosts].id);
        self.tcp.lose_power(self.member_hosts);
        self.tcp.reset_accepted(CLIENT_PORT);
        Some(self.now() + RELEASE_TIMEOUT)
    }

    fn check_returned(&self) -> Result<(), Violation> {
        let running = self.healthy.iter().flatten().filter(|it| self.process_on(**it).is_some());
        running.filter_map(|host| self.isolation.get(host)).try_for_each(Isolation::check_returned)
    }
}
