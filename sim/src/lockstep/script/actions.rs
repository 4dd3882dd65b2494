//! The actions of scripts. They inject the same faults as plans, with the same safeguards.

use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Input, Request, Response};
use quorate_core::state::v2::store::{Command, Expiry, Verb};

use super::ScriptRun;
use crate::disk::rot::{Corruption, FileKind, Rot};
use crate::hosts::{FaultEvent, Hosts as _, Injector as _};
use crate::lockstep::event::{Event, Process};
use crate::lockstep::host::ScriptWrite;
use crate::lockstep::world::World;
use crate::machine::Machine;
use crate::plan::{Change, Crash, Fault, Moment};
use crate::script::{Action, HostAction, Writes};
use crate::workload::{TTL_DIR, request};

/// The length of a fault that lasts until a later step ends it: a day.
const FOREVER_US: u64 = 86_400_000_000;

impl<M: Machine> World<M> {
    /// Executes an action. Returns false if it has no effect.
    pub(super) fn act(&mut self, run: &mut ScriptRun, action: &Action) -> bool {
        match *action {
            Action::Each(ref action, ref roles) => {
                run.hosts_of(roles).into_iter().all(|host| self.act_on(run, host, action))
            }
            Action::Cut(ref these, ref those) => {
                let those = run.hosts_of(those);
                let both_ways = |a| those.iter().flat_map(move |b| [(a, *b), (*b, a)]);
                let directions = run.hosts_of(these).into_iter().flat_map(both_ways).collect();
                self.apply_fault(Fault::OneWay { directions, length_us: FOREVER_US });
                true
            }
            Action::Heal => self.network.heal_all(),
            Action::Swap(a, b) => self.swap_directories(run.host(a), run.host(b), FOREVER_US),
            Action::SwapBack => {
                let was_swapped = self.host_states.has_swapped();
                self.handle_fault_event(FaultEvent::SwapBack);
                was_swapped
            }
            Action::Twin { spare, of } => {
                let host = run.host(spare);
                let was_unused = self.host_states[host].is_unused();
                self.apply_fault(Fault::Twin { host, of: run.host(of), length_us: FOREVER_US });
                was_unused && !self.host_states[host].is_unused()
            }
            Action::Rename { role, to } => {
                self.hosts[run.host(role)].named_after = Some(run.host(to));
                true
            }
            Action::Add { role, via, at, auto } => {
                let host = run.host(role);
                let is_requested = self.change_via(Change::Add { host, at, auto }, run.host(via));
                // This cancels the start that the operator has scheduled.
                self.hosts[host].boot += u32::from(is_requested);
                run.down.insert(host);
                is_requested
            }
            Action::Remove { role, via } => {
                self.change_via(Change::Remove { host: run.host(role) }, run.host(via))
            }
        }
    }

    fn act_on(&mut self, run: &mut ScriptRun, host: usize, action: &HostAction) -> bool {
        let crash = |by, down_us| Fault::Crash { host, by, moment: Moment::Now, down_us };
        let losses = self.stats.restored + self.stats.wiped;
        let fault = match (action, self.process_on(host)) {
            (HostAction::Kill | HostAction::PowerOff, Some(_)) => {
                run.down.insert(host);
                let by = if *action == HostAction::Kill { Crash::Kill } else { Crash::Power };
                crash(by, FOREVER_US)
            }
            (HostAction::Restart, Some(_)) => crash(Crash::Kill, 0),
            (HostAction::Isolate, _) => Fault::Isolate { host, length_us: FOREVER_US },
            (HostAction::Fill, _) => Fault::Full { host, length_us: FOREVER_US },
            (HostAction::Copy, _) => Fault::Copy { host },
            (HostAction::Restore, _) => Fault::Restore { host, down_us: 0 },
            (HostAction::Wipe, _) => Fault::Wipe { host, down_us: 0 },
            (HostAction::Jump(by_ms), _) => Fault::Jump { host, by_ms: *by_ms },
            (HostAction::Misread, _) => {
                let damage = Corruption::Flip;
                let rot = Rot { file: FileKind::Snapshot, age: 0, place_ppm: 500_000, damage };
                Fault::Misread { host, rot }
            }
            (HostAction::Start, None) => {
                self.schedule_start(host, 0);
                return run.down.remove(&host);
            }
            (HostAction::Stall, Some(process)) => {
                self.complete_disk_at(process, self.time + FOREVER_US * 1000);
                return true;
            }
            (HostAction::Unstall, _) => return self.unstall_disk(host),
            (HostAction::Free, _) => return self.set_full(host, false),
            (HostAction::FailSync(path), _) => {
                self.hosts[host].disk.fail_next_sync_of(path);
                return true;
            }
            (HostAction::Elect, _) => return self.transfer_leadership(host).is_some(),
            (HostAction::Put(writes), Some(process)) => {
                self.put(process, *writes);
                return true;
            }
            _ => return false,
        };
        let loses_data = matches!(fault, Fault::Restore { .. } | Fault::Wipe { .. });
        self.apply_fault(fault);
        !loses_data || self.stats.restored + self.stats.wiped > losses
    }

    /// Ends the stall of a disk. Returns false if there is none.
    pub(super) fn unstall_disk(&mut self, host: usize) -> bool {
        let running = self.hosts[host].running.as_ref();
        let is_stalled = running.is_some_and(|running| running.disk_free_at >= FOREVER_US * 1000);
        if let Some(process) = self.process_on(host).filter(|_| is_stalled) {
            self.complete_disk_at(process, self.time);
        }
        is_stalled
    }

    /// Lets the queued disk operations of a process complete at `end`, and later ones after that.
    fn complete_disk_at(&mut self, process: Process, end: u64) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        running.disk_free_at = end;
        for queued in &mut running.disk_queue {
            queued.end = end;
        }
        self.queue.push(end, Event::DiskDone(process));
    }

    fn transfer_leadership(&mut self, to: usize) -> Option<ClientId> {
        let leader = (0..self.hosts.len()).find(|host| *host != to && self.is_leader(*host))?;
        let request = NodeRequest::MoveLeader(self.host_states[to].member?);
        Some(self.submit(self.process_on(leader)?, Request::V3(Box::new(request))))
    }

    fn put(&mut self, process: Process, Writes { count, bytes, ttl_s }: Writes) {
        let value = "x".repeat(bytes as usize);
        let expiry = ttl_s.map_or(Expiry::Never, Expiry::After);
        for _ in 0..count {
            let key = format!("{TTL_DIR}/script{}", self.last_request_id);
            let command = Command { expiry, ..request(Verb::Put, &key, &value) };
            let id = self.submit(process, Request::Keys(command));
            if let Some(running) = self.hosts[process.host].process(process) {
                running.script_writes.insert(id, ScriptWrite { called: self.time, ttl_s });
            }
        }
    }

    fn submit(&mut self, process: Process, request: Request) -> ClientId {
        let id = self.next_request_id();
        self.queue.push(self.time, Event::Input(process, Box::new(Input::Client { id, request })));
        id
    }

    /// Passes the response to a script's write to the oracles.
    pub(in crate::lockstep) fn finish_script_write(
        &mut self,
        host: usize,
        write: ScriptWrite,
        response: &Response,
    ) {
        if let Response::Keys { result: Ok(event), stamp } = response {
            self.oracles.on_ack(host, stamp);
            let verdict = self.oracles.on_write(host, write.ttl_s, write.called, event);
            self.check(verdict);
        }
    }
}
