//! The actions of scripts. They inject the same faults as plans, with the same safeguards.

use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::{NodeRequest, WriteRequest};
use quorate_core::interface::{Input, Request, Response};
use quorate_core::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use quorate_core::proto::log::Proposal;
use quorate_core::state::v2::store::{Command, Expiry, Verb};
use quorate_core::storage::disk_state::ROOT;

use super::ScriptRun;
use crate::environment::disk::{Corruption, FileKind, Rot};
use crate::report::Violation;
use crate::scenario::plan::{Change, Crash, Fault, Moment};
use crate::workloads::{TTL_DIR, request};
use crate::worlds::hosts::splits::ORIGIN;
use crate::worlds::hosts::{FaultEvent, Hosts as _, Injector as _, delete_files};
use crate::worlds::lockstep::host::ScriptRequest;
use crate::worlds::lockstep::{Event, MS, Process, World};
use crate::worlds::script::{Action, HostAction, Writes};

/// The length of a fault that lasts until a later step ends it: a day.
const FOREVER_US: u64 = 86_400_000_000;

/// The time between two writes of `load`.
const LOAD_INTERVAL: u64 = 20 * MS;

impl World {
    /// Executes an action. Returns false if it has no effect.
    pub(super) fn act(&mut self, run: &mut ScriptRun, action: &Action) -> bool {
        match *action {
            Action::Each(ref action, ref roles) => {
                run.hosts_of(roles).into_iter().all(|host| self.act_on(run, host, action))
            }
            Action::Cut(ref these, ref those) => {
                let both_ways = |(a, b)| [(a, b), (b, a)];
                let directions = run.links(these, those).into_iter().flat_map(both_ways).collect();
                self.apply_fault(Fault::OneWay { directions, length_us: FOREVER_US });
                true
            }
            Action::Hold(ref senders, ref receivers) => {
                let links = run.links(senders, receivers);
                links.into_iter().all(|link| run.held.insert(link, Vec::new()).is_none())
            }
            Action::Release(ref senders, ref receivers) => {
                for link in run.links(senders, receivers) {
                    let Some(held) = run.held.remove(&link) else { return false };
                    for event in held {
                        self.queue.push(self.time, event);
                    }
                }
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
            Action::Move { role, via } => self
                .change_via(Change::Move { host: run.host(role), by_name: false }, run.host(via)),
            Action::Remove { role, via } => {
                self.change_via(Change::Remove { host: run.host(role) }, run.host(via))
            }
        }
    }

    fn act_on(&mut self, run: &mut ScriptRun, host: usize, action: &HostAction) -> bool {
        let crash = |by, down_us| Fault::Crash { host, by, moment: Moment::Now, down_us };
        let flip = |file| Rot { file, age: 0, place_ppm: 500_000, damage: Corruption::Flip };
        let losses = self.stats.restored + self.stats.wiped;
        let fault = match (action, self.process_on(host)) {
            (HostAction::Kill | HostAction::PowerOff, Some(_)) => {
                run.down.insert(host);
                let by = if *action == HostAction::Kill { Crash::Kill } else { Crash::Power };
                crash(by, FOREVER_US)
            }
            (HostAction::Restart, Some(_)) => crash(Crash::Kill, 0),
            (HostAction::Stop, Some(_)) => Fault::Stop { host, down_us: 0 },
            (HostAction::Isolate, _) => Fault::Isolate { host, length_us: FOREVER_US },
            (HostAction::Fill, _) => Fault::Full { host, length_us: FOREVER_US },
            (HostAction::Copy, _) => Fault::Copy { host },
            (HostAction::Restore, _) => Fault::Restore { host, down_us: 0 },
            (HostAction::Wipe, _) => Fault::Wipe { host, down_us: 0 },
            (HostAction::Jump(by_ms), _) => Fault::Jump { host, by_ms: *by_ms },
            (HostAction::Misread, _) => Fault::Misread { host, rot: flip(FileKind::Snapshot) },
            (HostAction::MisreadIdentity, _) => {
                self.files(host).repeat_misread();
                Fault::Misread { host, rot: flip(FileKind::Identity) }
            }
            (HostAction::DropRoster, _) => {
                self.files(host).remove(format!("{ROOT}/roster").into());
                self.files(host).sync_dir(ROOT);
                return true;
            }
            (HostAction::DeleteLog, _) => return delete_files(self, host, FileKind::Log),
            (HostAction::DamageIdentity, _) => Fault::Rot { host, rot: flip(FileKind::Identity) },
            (HostAction::Start, None) => {
                self.schedule_start(host, 0);
                return run.down.remove(&host);
            }
            (HostAction::Stall, Some(_)) => Fault::Stall { host, length_us: FOREVER_US },
            (HostAction::Unstall, _) => return self.unstall_disk(host),
            (HostAction::DropOrigin, _) => {
                self.files(host).remove(ORIGIN.into());
                self.files(host).sync_dir(ROOT);
                return true;
            }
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
            (HostAction::Limit(free), _) => {
                self.files(host).limit(*free);
                return true;
            }
            (HostAction::Load(Writes { count, bytes, .. }), Some(process)) => {
                for number in 0..*count {
                    let key = load_key(run.loaded + number);
                    let value = vec![b'x'; *bytes as usize].into();
                    let put = Proposal::Put(PutRequest { key, value, ..PutRequest::default() });
                    self.submit_v3(process, number * LOAD_INTERVAL, put);
                }
                run.loaded += count;
                return true;
            }
            (HostAction::Delete(count), Some(process)) => {
                let (key, range_end) = (load_key(0), load_key(*count));
                let delete = DeleteRangeRequest { key, range_end, prev_kv: false };
                self.submit_v3(process, 0, Proposal::DeleteRange(delete));
                return true;
            }
            (HostAction::Compact, Some(process)) => {
                let revision = self.hosts[host].view().map_or(0, |view| view.keys.revision());
                let compact = CompactionRequest { revision, physical: false };
                self.submit_v3(process, 0, Proposal::Compaction(compact));
                return true;
            }
            (HostAction::Get, Some(process)) => {
                self.get(process);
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
            self.submit_command(
                process,
                command,
                ScriptRequest::Write { called: self.time, ttl_s },
            );
        }
    }

    fn get(&mut self, process: Process) {
        let served = (0..self.hosts.len()).map(|host| self.oracles.last_read_index(host));
        let read = ScriptRequest::Read { min_index: served.max().unwrap_or(0) };
        self.submit_command(process, request(Verb::Get, TTL_DIR, ""), read);
    }

    fn submit_command(&mut self, process: Process, command: Command, pending: ScriptRequest) {
        let id = self.submit(process, Request::Keys(command));
        if let Some(running) = self.hosts[process.host].process(process) {
            running.script_requests.insert(id, pending);
        }
    }

    fn submit_v3(&mut self, process: Process, delay: u64, proposal: Proposal) {
        let request = Request::V3(Box::new(NodeRequest::Write(WriteRequest::internal(proposal))));
        let input = Input::Client { id: self.next_request_id(), request };
        self.queue.push(self.time + delay, Event::Input(process, Box::new(input)));
    }

    fn submit(&mut self, process: Process, request: Request) -> ClientId {
        let id = self.next_request_id();
        self.queue.push(self.time, Event::Input(process, Box::new(Input::Client { id, request })));
        id
    }

    /// Passes the response to a script's request to the oracles.
    pub(in crate::worlds::lockstep) fn finish_script_request(
        &mut self,
        host: usize,
        request: ScriptRequest,
        response: &Response,
    ) {
        let Response::Keys { result, stamp } = response else { return };
        self.oracles.on_ack(host, stamp);
        let verdict = match (request, result) {
            (ScriptRequest::Write { called, ttl_s }, Ok(event)) => {
                self.oracles.on_write(host, ttl_s, called, event)
            }
            (ScriptRequest::Read { min_index }, _) if stamp.store_index < min_index => {
                let index = stamp.store_index;
                let detail = format!("serves a quorum read at index {index}, after {min_index}");
                Err(Violation::safety("linearizability", host, detail))
            }
            _ => Ok(()),
        };
        self.check(verdict);
    }
}

fn load_key(number: u64) -> bytes::Bytes {
    format!("load/{number:06}").into()
}
