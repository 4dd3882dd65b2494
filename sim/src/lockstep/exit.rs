//! Processes that end by themselves.

use quorate_core::interface::Exit;

use super::event::Process;
use super::world::World;
use crate::hosts::ProcessExit;
use crate::machine::Machine;

impl<M: Machine> World<M> {
    /// Ends the process of a node that has halted.
    pub(super) fn halt(&mut self, process: Process, exit: &Exit) {
        let verdict = self.oracles.on_halt(process.host, exit);
        let host = process.host;
        let Some(running) = self.hosts[host].process(process) else { return };
        let (reasons, stopping) = (running.reasons, running.stopping);
        self.kill_process(host, reasons.must_halt() && self.options.sync_error_kills == 0);
        self.check(verdict);
        let (stop_requested, files) = (stopping.is_some(), &*self.hosts[host].disk.files());
        let exited = ProcessExit { host, exit, stop_requested, files };
        let configs = self.oracles.ledger().configurations();
        match self.host_states.on_exit(&exited, &reasons, configs, &mut self.stats) {
            Err(violation) => self.fail(violation),
            Ok(action) => {
                if let Some(healthy) = self.healthy.as_mut().filter(|_| action.removed) {
                    healthy.retain(|other| *other != host);
                }
                let down_us = stopping.unwrap_or_else(|| self.restart_delay_us());
                if action.restart {
                    self.schedule_start(host, down_us);
                }
            }
        }
    }
}
