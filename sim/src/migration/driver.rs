//! Passes inputs to the members of both implementations, and executes their outputs.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_core::Node;
use quorate_core::api::v3::V3Settings;
use quorate_core::base::disk::Op;
use quorate_core::base::id::ClientId;
use quorate_core::base::note::Note;
use quorate_core::interface::{Exit, Input, Output, Request, Response, View};
use quorate_core::state::cluster::identity::Introduction;

use super::host::{Implementation, Process, Server};
use super::peer_port::PendingRoute;
use super::rpc::PendingRpc;
use super::snapshots::Download;
use super::transport::Envelope;
use super::world::{Event, MS, World};
use crate::etcd::{EtcdInput, EtcdOutput};
use crate::oracle::migration::{Observed, etcd_survives};
use crate::record::{Actor, Traced, brief};

/// An input for a process.
#[derive(Debug)]
pub(super) enum Arrival {
    /// An input that both implementations get. A Raft message comes with the introduction of its
    /// sender.
    Common(EtcdInput, Introduction),
    /// An input that only a Quorate node gets.
    Node(Input),
}

impl From<EtcdInput> for Arrival {
    fn from(input: EtcdInput) -> Self {
        Self::Common(input, Introduction::default())
    }
}

/// A Quorate node, and the state of its driver.
pub(super) struct QuorateServer {
    pub(super) node: Node,
    pub(super) settings: V3Settings,
    pub(super) view: Option<Arc<View>>,
    pub(super) is_listening: bool,
    pending: BTreeMap<ClientId, Pending>,
    /// When the disk has completed all submitted operations.
    disk_free_at: u64,
}

/// The continuation of a request to the node.
pub(super) enum Pending {
    Rpc(Box<PendingRpc>),
    Route(ClientId, PendingRoute),
    Download(Download),
    Finish,
    /// No task waits for the response.
    Background,
}

impl QuorateServer {
    pub(super) const fn new(node: Node, settings: V3Settings) -> Self {
        let pending = BTreeMap::new();
        Self { node, settings, view: None, is_listening: false, pending, disk_free_at: 0 }
    }
}

impl World {
    pub(super) fn quorate(&mut self, process: Process) -> Option<&mut QuorateServer> {
        match &mut self.live(process)?.server {
            Server::Quorate(server) => Some(server),
            Server::Etcd(_) => None,
        }
    }

    /// Passes an input to a process, and wakes the process at the end of a batch.
    pub(super) fn arrive(&mut self, process: Process, arrival: Arrival) {
        let time = self.time;
        let Some(running) = self.live(process) else {
            if let Arrival::Common(EtcdInput::Peer { message, .. }, _) = &arrival {
                self.fail_unread_snapshot(process.host, message);
            }
            return;
        };
        if let Some(pause) = running.paused_until.checked_sub(time).filter(|pause| *pause > 0) {
            return self.schedule_arrival(pause, process, arrival);
        }
        let batch = self.rngs.hosts.below(self.options.batch_us * 1000 + 1);
        self.schedule_wake(process, time + batch);
        self.handle(process, arrival);
    }

    pub(super) fn schedule_wake(&mut self, process: Process, at: u64) {
        let Some(running) = self.live(process) else { return };
        if running.wake_at.is_none_or(|scheduled| scheduled > at) {
            running.wake_at = Some(at);
            self.queue.push(at, Event::Wake(process));
        }
    }

    pub(super) fn wake(&mut self, process: Process) {
        let time = self.time;
        let Some(running) = self.live(process) else { return };
        if running.wake_at.take_if(|at| *at == time).is_none() {
            return;
        }
        if running.paused_until > time {
            let at = running.paused_until;
            return self.schedule_wake(process, at);
        }
        self.handle(process, EtcdInput::Wake.into());
        let deadline = self.live(process).and_then(|running| match &running.server {
            Server::Etcd(member) => Some(member.deadline()),
            Server::Quorate(server) => server.node.deadline().map(|(at, _)| at),
        });
        if let Some(deadline) = deadline {
            // Two loop iterations are at least a microsecond apart.
            let at = self.hosts[process.host].clock.time_of(deadline).max(time + 1000);
            self.schedule_wake(process, at);
        }
    }

    fn handle(&mut self, process: Process, arrival: Arrival) {
        // The transport and the clients record the other inputs.
        let is_traced = !matches!(
            arrival,
            Arrival::Common(EtcdInput::Wake | EtcdInput::Peer { .. } | EtcdInput::Rpc { .. }, _)
        );
        if is_traced {
            self.recorder.record(self.time, Actor::Node(process.host), || match &arrival {
                Arrival::Common(input, _) => Traced::Input(brief(input)),
                Arrival::Node(input) => Traced::Input(brief(input)),
            });
        }
        let (input, intro) = match arrival {
            Arrival::Node(input) => return self.handle_in_node(process, input),
            Arrival::Common(input, _) if self.quorate(process).is_none() => {
                return self.handle_in_etcd(process, input);
            }
            Arrival::Common(input, intro) => (input, intro),
        };
        match input {
            EtcdInput::Wake => self.handle_in_node(process, Input::Wake),
            EtcdInput::Peer { message, database } => {
                self.receive_in_node(process, message, &database, intro);
            }
            EtcdInput::Link { peer, event } => {
                self.handle_in_node(process, Input::Link { peer, event });
            }
            EtcdInput::Http { call, result } => {
                self.handle_in_node(process, Input::Http { call, result });
            }
            EtcdInput::Rpc { id, token, request } => self.begin_rpc(process, id, token, request),
            EtcdInput::Route { id, head, body } => self.serve_route(process, id, head, body),
        }
    }

    fn handle_in_etcd(&mut self, process: Process, input: EtcdInput) {
        let host = &mut self.hosts[process.host];
        let now = host.clock.now(self.time).mono;
        let Some(Server::Etcd(member)) = host.running.as_mut().map(|it| &mut it.server) else {
            return;
        };
        let outputs = match member.handle(now, input) {
            Ok(outputs) => outputs,
            Err(fatal) => return self.check(Err(etcd_survives::violation(process.host, &fatal))),
        };
        let verdict = self.oracles.on_handled(process.host, member.raft()).and_then(|()| {
            self.oracles.on_state(process.host, self.time, Observed::Etcd(member.state()))
        });
        self.check(verdict);
        for output in &outputs {
            if let EtcdOutput::Note(note) = output {
                self.handle_note(process.host, note);
            }
        }
        for output in outputs {
            match output {
                EtcdOutput::Send { message, database } => {
                    self.send(process, Envelope { message, database, transfer: None });
                }
                EtcdOutput::Http { call, request } => self.send_call(process, call, request),
                EtcdOutput::Rpc { id, result } => self.respond_to_client(id, result),
                EtcdOutput::Route { id, response } => self.respond_to_peer(process, id, response),
                EtcdOutput::Note(_) => {}
                EtcdOutput::Removed => {
                    return self.halt(process, &Exit::Stopped { lines: vec!["removed"] });
                }
            }
        }
    }

    pub(super) fn handle_in_node(&mut self, process: Process, input: Input) {
        let now = self.hosts[process.host].clock.now(self.time);
        let Some(server) = self.quorate(process) else { return };
        let mut outputs = Vec::new();
        server.node.handle(now, input, &mut outputs);
        if let Some(raft) = self.hosts[process.host].raft() {
            let verdict = self.oracles.on_handled(process.host, raft);
            self.check(verdict);
        }
        // A leader's first messages may precede the log event of its election.
        for output in &outputs {
            if let Output::Note(note) = output {
                self.handle_note(process.host, note);
            }
        }
        for output in outputs {
            self.execute(process, output);
        }
    }

    fn execute(&mut self, process: Process, output: Output) {
        let Some(server) = self.quorate(process) else { return };
        match output {
            Output::Send(message) => self.send_from_node(process, message),
            Output::Reply { id, response, .. } => {
                if let Some(pending) = server.pending.remove(&id) {
                    self.resume(process, pending, *response);
                }
            }
            Output::Disk(op) => self.submit_disk_op(process, op),
            Output::Http { call, request } => self.send_call(process, call, request),
            Output::Compute { call, task } => {
                let delay =
                    self.rngs.hosts.below(self.options.max_compute_time(!self.has_faults()));
                let input = Input::Computed { call, result: task.run() };
                self.schedule_arrival(delay, process, Arrival::Node(input));
            }
            Output::Listen { .. } => {
                server.is_listening = true;
                let input = Input::Listening { result: Ok(()) };
                self.schedule_arrival(MS, process, Arrival::Node(input));
            }
            Output::Peers(peers) => self.set_peers(process, &peers),
            Output::Publish(view) => {
                server.view = Some(view.clone());
                let verdict =
                    self.oracles.on_state(process.host, self.time, Observed::Quorate(&view));
                self.check(verdict);
                self.send_etcd_snapshots(process, &view);
            }
            Output::Dns { call, query } => {
                let (answer, _) = self.dns.resolve(process.host, &query);
                self.schedule_arrival(MS, process, Arrival::Node(Input::Dns { call, answer }));
            }
            Output::Halt(exit) => self.halt(process, &exit),
            Output::Note(_) | Output::Route(_) => {}
        }
    }

    /// Sends a request to the node of a process. `pending` gets the response.
    pub(super) fn ask_node(&mut self, process: Process, request: Request, pending: Pending) {
        let id = self.next_request_id();
        let Some(server) = self.quorate(process) else { return };
        server.pending.insert(id, pending);
        self.schedule_arrival(0, process, Arrival::Node(Input::Client { id, request }));
    }

    fn resume(&mut self, process: Process, pending: Pending, response: Response) {
        match pending {
            Pending::Rpc(rpc) => self.continue_rpc(process, *rpc, response),
            Pending::Route(id, route) => self.continue_route(process, id, route, &response),
            Pending::Download(download) => self.continue_download(process, download, &response),
            Pending::Finish => self.handle_finish_response(process, &response),
            Pending::Background => {}
        }
    }

    fn handle_note(&mut self, host: usize, note: &Note) {
        self.recorder.record(self.time, Actor::Node(host), || Traced::Note(note.clone()));
        self.stats.count_note(note);
        let verdict = self.oracles.on_note(host, note);
        self.check(verdict);
        let Some(own) = self.hosts[host].implementation() else { return };
        match note {
            Note::BecameLeader { .. } if !self.hosts_with(own.other()).is_empty() => match own {
                Implementation::Etcd => self.stats.etcd_led_quorate += 1,
                Implementation::Quorate => self.stats.quorate_led_etcd += 1,
            },
            Note::SnapshotInstalled { .. } if self.follows(host, own.other()) => match own {
                Implementation::Etcd => self.stats.snapshots_to_etcd += 1,
                Implementation::Quorate => self.stats.snapshots_from_etcd += 1,
            },
            _ => {}
        }
    }

    fn follows(&self, host: usize, implementation: Implementation) -> bool {
        let leader = self.hosts[host].raft().and_then(|raft| self.host_of(raft.leader()?));
        leader.is_some_and(|leader| self.runs(leader, implementation))
    }

    fn submit_disk_op(&mut self, process: Process, op: Op) {
        self.recorder.record(self.time, Actor::Node(process.host), || Traced::Disk(brief(&op)));
        let is_sync = matches!(op, Op::Sync { .. } | Op::SyncDir { .. });
        let mean = if is_sync { self.options.disk_sync_us } else { self.options.disk_op_us };
        let latency = self.rngs.disk.exp_delay(mean * 1000);
        let time = self.time;
        let Some(server) = self.quorate(process) else { return };
        let end = server.disk_free_at.max(time) + latency;
        server.disk_free_at = end;
        self.queue.push(end, Event::Disk(process, op));
        let armed_crash = self.live(process).and_then(|it| it.armed_crash.take_if(|_| is_sync));
        if let Some((by, down_us)) = armed_crash {
            // The crash comes during the sync, when there is data to lose.
            let delay = self.rngs.disk.below(end - time + 1);
            self.schedule(delay, Event::Crash(process, by, down_us));
        }
    }

    pub(super) fn complete_disk_op(&mut self, process: Process, op: Op) {
        if self.live(process).is_some()
            && let Some(result) = self.hosts[process.host].disk.perform(op)
        {
            self.arrive(process, Arrival::Node(Input::Disk(result)));
        }
    }
}
