//! Reports the lease renewals among a node's inputs and outputs to the `renewals` oracle.

use quorate_core::Node;
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Input, Output, Request};

use super::super::WorldState;
use crate::environment::machine::Machine as _;
use crate::report::Violation;
use crate::worlds::lease_calls::renewed_leases;

impl WorldState {
    pub(in super::super) fn track_renewal_input(
        &mut self,
        host: usize,
        node: &Node,
        input: &Input,
    ) {
        let now = self.now();
        let renewals = &mut self.oracles.v3().renewals;
        match input {
            Input::Client { id, request: Request::V3(request) } => {
                if let NodeRequest::KeepAlive(lease) = **request {
                    renewals.on_renewal(host, *id, lease, now);
                }
            }
            Input::Gone { id } if node.raft_status().is_none() => {
                renewals.on_gone_during_boot(host, *id);
            }
            _ => {}
        }
    }

    /// # Errors
    /// The violation that the oracle detected.
    pub(in super::super) fn track_renewal_output(
        &mut self,
        host: usize,
        node: &Node,
        output: &Output,
    ) -> Result<(), Violation> {
        match output {
            Output::Reply { id, response, .. } => {
                let now = self.now();
                return self.oracles.v3().renewals.on_reply(host, *id, response, now);
            }
            Output::Http { call, request } => {
                let leases = renewed_leases(request).unwrap_or_default();
                let term = node.raft_status().map_or(0, |status| status.term);
                self.stats.renewal_batches += u64::from(leases.len() > 1);
                for lease in leases {
                    self.oracles.v3().renewals.on_forward(host, lease, *call, term);
                }
            }
            _ => {}
        }
        Ok(())
    }
}
