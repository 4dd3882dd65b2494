//! The driver of the `lockstep` world: passes inputs to a node and executes its outputs.
//!
//! The node handles each input at once. The first input of a batch schedules the end of the batch
//! after a random delay, which wakes the node. Deadlines also wake it, slightly late.

use quorate_core::Node;
use quorate_core::base::disk::Op;
use quorate_core::base::id::ClientId;
use quorate_core::base::note::{Note, RestartCause};
use quorate_core::base::transfer::TransferDirection;
use quorate_core::interface::{Input, Output, PeerMessage, Response};
use quorate_core::raft::Body;

use super::host::{LiveProcess, PeerCall, Server};
use super::{Event, MS, Process, QueuedOp, World};
use crate::environment::disk;
use crate::environment::machine::Machine;
use crate::environment::mapped::as_member;
use crate::oracles::Violation;
use crate::report::record::{Actor, Traced, brief};
use crate::scenario::plan::Crash;
use crate::workloads::{self, Outcome};
use crate::worlds::hosts::{ChangeResult, Hosts as _, Injector as _, repairs};

impl World {
    /// Passes an input to a process, or queues it while the process is paused. If the process has
    /// exited, the input is lost.
    pub(super) fn deliver_input(&mut self, process: Process, input: Input) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if let Some(waiting) = &mut running.paused {
            waiting.push_back(input);
            return;
        }
        self.open_batch(process);
        self.handle(process, input);
    }

    /// Schedules the end of a batch, unless that has been done.
    pub(super) fn open_batch(&mut self, process: Process) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if !std::mem::replace(&mut running.batch_open, true) {
            let delay = self.rngs.hosts.below(self.options.batch_us * 1000 + 1);
            self.queue.push(self.time + delay, Event::BatchEnd(process));
        }
    }

    pub(super) fn end_batch(&mut self, process: Process) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.paused.is_some() {
            // The end of the pause wakes the process.
            return;
        }
        running.batch_open = false;
        self.wake(process);
    }

    /// Checks whether a deadline has passed. It may have moved since this check was scheduled.
    pub(super) fn check_deadline(&mut self, process: Process) {
        let time = self.time;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.deadline_at != Some(time) {
            // An earlier deadline superseded this check, and has scheduled the next one.
            return;
        }
        running.deadline_at = None;
        if running.paused.is_some() || running.batch_open {
            return;
        }
        let Some(instant) = running.deadline() else { return };
        let host = &self.hosts[process.host];
        if host.clock.now(self.time).mono >= instant {
            self.recorder.record(self.time, Actor::Node(process.host), || {
                let timer = host.node().and_then(Node::deadline).map(|(_, timer)| brief(&timer));
                Traced::Timer(timer.unwrap_or_default())
            });
            self.wake(process);
        } else {
            self.schedule_deadline(process);
        }
    }

    fn wake(&mut self, process: Process) {
        let must_halt =
            self.hosts[process.host].process(process).is_some_and(|r| r.exit_reasons.must_halt());
        self.handle(process, Input::Wake);
        if let Some(node) = self.hosts[process.host].node().filter(|_| self.mixed.is_none()) {
            let verdict = self.oracles.on_loop_iteration(process.host, node);
            self.check(verdict);
        }
        let running = self.hosts[process.host].process(process);
        let is_running = running.map(|running| running.exit_reasons.on_loop_iteration()).is_some();
        if must_halt && is_running && !self.oracles.lost_directories.has_noticed(process.host) {
            let detail = "keeps running after a failed sync, or a bug in a task".to_owned();
            self.fail(Violation::safety("fault_halts", process.host, detail));
        }
        self.schedule_deadline(process);
    }

    /// Schedules a deadline check, unless an early enough one is already scheduled.
    fn schedule_deadline(&mut self, process: Process) {
        let late = self.rngs.hosts.below(self.options.timer_late_us * 1000 + 1);
        let host = &mut self.hosts[process.host];
        let clock = host.clock;
        let Some(running) = host.process(process) else { return };
        let Some(instant) = running.deadline() else { return };
        // Two loop iterations are at least a microsecond apart.
        let at = clock.time_of(instant).max(self.time + 1000) + late;
        if running.deadline_at.is_none_or(|scheduled| scheduled > at) {
            running.deadline_at = Some(at);
            self.queue.push(at, Event::Deadline(process));
        }
    }

    fn handle(&mut self, process: Process, input: Input) {
        if !matches!(input, Input::Wake | Input::Peer { .. }) {
            self.recorder
                .record(self.time, Actor::Node(process.host), || Traced::Input(brief(&input)));
        }
        self.observe_input(process.host, &input);
        self.count_input(process.host, &input);
        if self.hosts[process.host].etcd().is_some() {
            return self.handle_in_etcd(process, input);
        }
        if let Err(violation) = self.check_input(process.host, &input) {
            return self.fail(violation);
        }
        let now = self.hosts[process.host].clock.now(self.time);
        let Some(LiveProcess { server: Server::Quorate(node), wrapper, exit_reasons, .. }) =
            self.hosts[process.host].process(process)
        else {
            return;
        };
        exit_reasons.on_input(&input);
        let mut outputs = std::mem::take(&mut self.outputs);
        let stepped = as_member(|| match wrapper {
            Some(wrapper) => wrapper.handle(node, now, input, &mut outputs),
            None => node.handle(now, input, &mut outputs),
        });
        // A node cannot continue in the middle of an input, and its outputs so far are lost.
        if let Err(value) = stepped {
            repairs::on_loop_panic(self, process.host, value);
            return self.restart_for_repair(process);
        }
        let branches = &mut self.stats.branches;
        self.host_states[process.host].boot.on_outputs(&**node, &outputs, branches);
        let has_default_quota = self.oracles.v3().admission.has_default_quota(process.host);
        self.stats.count_store_limits(node, &outputs, has_default_quota);
        self.execute_all(process, &mut outputs);
        self.outputs = outputs;
    }

    /// Checks the outputs of one input, and executes them.
    pub(super) fn execute_all(&mut self, process: Process, outputs: &mut Vec<Output>) {
        if let Some(node) = self.hosts[process.host].node() {
            self.recorder.record_applied(self.time, process.host, node, outputs);
        }
        self.check_outputs(process.host, outputs);
        for output in outputs.drain(..) {
            if self.violation.is_none() {
                self.execute(process, output);
            }
        }
    }

    /// Passes an input to the oracles, before the node gets it.
    fn check_input(&mut self, host: usize, input: &Input) -> Result<(), Violation> {
        let sim_host = &self.hosts[host];
        let Some(node) = sim_host.node().filter(|_| self.mixed.is_none()) else { return Ok(()) };
        let (now, view) = (sim_host.clock.now(self.time), sim_host.view());
        match input {
            Input::Http { call, result } => self.oracles.on_call_end(host, *call, result.is_ok()),
            Input::Peer { message, said: intro } => {
                self.oracles.on_deliver(host, view, message, *intro);
                if matches!(message.body, Body::Snapshot(_)) {
                    self.oracles.on_snapshot_offer(host, message.term);
                    self.oracles.on_snapshot_message(host, node, now, message, *intro)?;
                }
            }
            Input::Met { peer, said: intro } => self.oracles.on_intro(host, view, *peer, *intro),
            Input::Gone { id } if node.raft_status().is_none() => {
                self.oracles.v3().renewals.on_gone_during_boot(host, *id);
            }
            _ => {}
        }
        self.oracles.on_input(host, node, now, input);
        Ok(())
    }

    /// Passes a node's outputs to the oracles, before they take effect.
    fn check_outputs(&mut self, host: usize, outputs: &[Output]) {
        if self.mixed.is_some() {
            return self.check_mixed_outputs(host, outputs);
        }
        if self.oracles_ended {
            return self.check_diverged_outputs(host, outputs);
        }
        let Some(node) = self.hosts[host].node() else { return };
        let mut verdict = Ok(());
        for output in outputs {
            if let Output::Note(note) = output {
                verdict = verdict.and_then(|()| self.oracles.on_note(host, node, note));
            }
        }
        for output in outputs {
            verdict = verdict.and_then(|()| match output {
                Output::Send(PeerMessage::Raft(message)) => {
                    self.oracles.on_send(host, node, message)
                }
                Output::Http { request, .. } => self.oracles.on_call(host, node, &request.url),
                Output::Compute { task, .. } => {
                    self.oracles.on_compute(node, task);
                    Ok(())
                }
                _ => Ok(()),
            });
        }
        verdict = verdict.and_then(|()| self.oracles.on_handled(host, node));
        // A fork may excuse the first verdict, so the responses need their own.
        let responses = self.oracles.on_outputs(host, node, outputs);
        self.check(verdict);
        self.check(responses);
    }

    fn execute(&mut self, process: Process, output: Output) {
        self.record_output(process.host, &output);
        self.observe_output(process.host, &output);
        self.count_output(process.host, &output);
        match output {
            Output::Send(PeerMessage::Raft(message)) => self.send(process, message, None),
            Output::Reply { id, response, last } => self.handle_reply(process, id, *response, last),
            Output::Disk(op) => self.submit_disk_op(process, op),
            Output::Http { call, request } => self.send_call(process, call, request),
            Output::Dns { call, query } => self.resolve(process, call, &query),
            Output::Compute { call, task } => self.run_task(process, call, task, None),
            Output::Send(PeerMessage::EtcdSnapshot(snapshot)) => {
                self.send_etcd_snapshot(process, *snapshot);
            }
            Output::Listen { .. } => {
                if let Some(running) = self.hosts[process.host].process(process) {
                    running.listening = true;
                }
                let input = Box::new(Input::Listening { result: Ok(()) });
                self.queue.push(self.time + MS, Event::Input(process, input));
            }
            Output::Peers(peers) => self.set_peers(process, &peers),
            Output::Publish(view) if self.mixed.is_some() => {
                self.oracles.service.on_term(view.term, self.time);
                if let Some(running) = self.hosts[process.host].process(process) {
                    running.view = Some(view);
                }
                self.report_peer_port(process);
            }
            Output::Publish(view) => {
                let verdict = self.oracles.on_publish(process.host, &view);
                self.check(verdict);
                let now = self.hosts[process.host].clock.now(self.time);
                self.record_changes(process, &view);
                self.oracles.v3().admission.time_sessions(process.host, &view, now);
                let view = self.oracles.releases.as_reported(process.host, view, self.time);
                if let Some(running) = self.hosts[process.host].process(process) {
                    running.view = Some(view);
                }
                self.report_peer_port(process);
                self.lend_wrong_secret_early(process);
            }
            // The clients of this world do not use HTTP, so no request is forwarded.
            Output::Route(_) => {}
            Output::Note(Note::Raised { .. }) => self.stats.raises += 1,
            Output::Note(Note::Restart(RestartCause::DamagedValue(_)))
                if self.divergence.is_some() =>
            {
                self.restart_during_divergence(process.host);
            }
            // Once the faults have ended, members load a snapshot as an embedded one does.
            Output::Note(Note::Restart(RestartCause::LargeSnapshot(_)))
                if self.healthy.is_some() => {}
            Output::Note(Note::Restart(_)) => self.restart_for_repair(process),
            Output::Note(note) => self.handle_note(process, &note),
            Output::Halt(exit) => self.halt(process, &exit),
        }
    }

    fn handle_note(&mut self, process: Process, note: &Note) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        self.stats.count_note(note);
        running.exit_reasons.on_note(note);
        self.host_states[process.host].on_note(note);
        match note {
            Note::BecameLeader { term, .. } => {
                running.leader_term = Some(*term);
                self.on_election(process);
            }
            Note::Formed => self.crash_first_member(process),
            Note::ClusterVersion { .. } => self.import_version(process),
            Note::SnapshotInstalled { .. } => self.oracles.v3().admission.on_snapshot(process.host),
            Note::Voted { .. } => self.on_election(process),
            Note::BecameFollower { .. } | Note::QuorumLost { .. } => running.leader_term = None,
            Note::CheckpointTransfer {
                direction: TransferDirection::Receiving, status, ..
            } => {
                let host = &mut self.hosts[process.host];
                let corruptions = self.stats.rotten + host.disk.files().misreads();
                let Some(node) = host.node() else { return };
                let verdict = self.oracles.on_download(process.host, node, status, corruptions);
                self.check(verdict);
            }
            Note::SnapshotSaved { last } => {
                let host = &mut self.hosts[process.host];
                let verdict =
                    self.oracles.on_snapshot_saved(process.host, *last, host.disk.files());
                self.check(verdict);
            }
            _ => {}
        }
    }

    /// Restarts a process as the daemon does.
    fn restart_for_repair(&mut self, process: Process) {
        if self.process_on(process.host) == Some(process) && self.follows_restart_requests() {
            self.kill_process(process.host, Crash::Kill);
            self.schedule_start(process.host, 0);
        }
    }

    fn handle_reply(&mut self, process: Process, id: ClientId, response: Response, last: bool) {
        let verdict = self.oracles.v3().renewals.on_reply(process.host, id, &response, self.time);
        self.check(verdict);
        self.check_pipeline(process, id, &response);
        if let Some((_, awaited)) = self.operator_request.as_mut().filter(|it| it.0 == id) {
            *awaited = Some(response);
            return;
        }
        if self.serve_backup(id, Some(&response)) {
            return;
        }
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if let Some(call) = running.calls_v3.remove(&id) {
            return self.continue_call(call, response);
        }
        if let Some(download) = running.downloads.remove(&id) {
            return self.continue_download(process, download, Some(&response));
        }
        if running.finish_requests.remove(&id) {
            return self.handle_finish_response(process.host, &response);
        }
        if let Some(number) = running.member_changes.remove(&id) {
            return self.on_change_result(number, change_result(&response));
        }
        if let Some(request) = running.script_requests.remove(&id) {
            return self.finish_script_request(process.host, request, &response);
        }
        if let Some(call) = running.peer_calls.remove(&id) {
            return self.reply_to_peer(call, process, &response);
        }
        if let Some((client, seq)) = running.requests_v3.remove(&id) {
            return self.respond_v3(process.host, client, seq, response);
        }
        let Some((client, seq)) = running.requests.get(&id).copied() else { return };
        if last {
            running.requests.remove(&id);
        }
        self.send_response(process.host, client, seq, response, last);
    }

    fn submit_disk_op(&mut self, process: Process, op: Op) {
        let sync = matches!(op, Op::Sync { .. } | Op::SyncDir { .. });
        let mean = if sync {
            self.oracles.service.sync_us(&self.options)
        } else {
            self.options.disk_op_us
        };
        let is_instant = disk::is_instant(&op);
        let mut latency = if is_instant { 0 } else { self.rngs.disk.exp_delay(mean * 1000) };
        if !is_instant && self.healthy.is_none() && self.rngs.disk.hit_ppm(self.options.stall_ppm) {
            self.stats.stalls += 1;
            latency += self.rngs.disk.exp_delay(self.options.stall_ms * MS);
        }
        let time = self.time;
        let slow_sync = self.hosts[process.host].slow_sync.filter(|_| sync);
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let start = running.disk_free_at.max(time);
        // As in the driver, a sync shares one of the same file that has not begun. During the faults,
        // each sync takes its own time, so that crashes find long queues.
        let waiting = running.last_sync.filter(|(_, begins)| *begins > time).map(|(file, _)| file);
        match op {
            Op::Sync { file, .. } if waiting == Some(file) && self.healthy.is_some() => latency = 0,
            Op::Sync { file, .. } => running.last_sync = Some((file, start)),
            Op::Write { file, .. } if waiting == Some(file) => {}
            _ => running.last_sync = None,
        }
        // The syncs that wait for a slow one always share the next.
        let end = start + slow_sync.filter(|slow| start <= time + slow).unwrap_or(latency);
        running.disk_free_at = end;
        let awaited = disk::ticket(&op).is_some();
        running.disk_queue.push_back(QueuedOp { end, op });
        if awaited {
            self.queue.push(end, Event::DiskDone(process));
        }
        let leads = running.is_leader();
        let armed_crash =
            running.armed_crash.take_if(|(moment, _)| sync && moment.is_at_sync(leads));
        if let Some((_, crash)) = armed_crash {
            // The crash comes during the sync, when there is data to lose.
            let at = time + self.rngs.disk.below(end - time + 1);
            self.queue.push(at, Event::Crash(process, crash));
        }
    }

    /// Executes the disk operations that are due, and passes their results to the node.
    pub(super) fn complete_disk_ops(&mut self, process: Process) {
        while let Some(running) = self.hosts[process.host].process(process)
            && let Some(QueuedOp { op, .. }) =
                running.disk_queue.pop_front_if(|queued| queued.end <= self.time)
        {
            let ppm = match op {
                Op::Sync { .. } => self.options.sync_error_ppm,
                Op::SyncDir { .. } => self.options.dir_sync_error_ppm,
                _ => 0,
            };
            let host = &mut self.hosts[process.host];
            let fails = self.healthy.is_none()
                && (self.rngs.disk.hit_ppm(ppm) || host.disk.take_sync_failure(&op));
            // A takeover rewrites the directory, and ends with such a sync. Only from then on can
            // the process find damage, and must leave it as it is.
            let may_end_takeover =
                host.is_taking_over && matches!(&op, Op::SyncDir { path, .. } if path.is_empty());
            let may_change_entries = !matches!(op, Op::Write { .. } | Op::Sync { .. });
            let done = if fails {
                self.stats.count_sync_error(&op);
                host.disk.fail_sync(&op, &mut self.rngs.disk)
            } else {
                host.disk.perform(op)
            };
            if may_end_takeover {
                self.on_corruption(process.host);
            }
            if may_change_entries {
                self.try_etcd(process.host);
            }
            if let (Some(done), Some(running)) = (done, self.hosts[process.host].process(process)) {
                running.exit_reasons.on_disk_result(&done);
                self.deliver_input(process, Input::Disk(done));
            }
        }
    }

    /// Terminates the process of a host, by a kill or a power loss.
    pub(super) fn kill_process(&mut self, host: usize, by: Crash) {
        let time = self.time;
        let state = &mut self.hosts[host];
        let Some(mut running) = state.running.take() else { return };
        while let Some(queued) = running.disk_queue.pop_front_if(|queued| queued.end <= time) {
            state.disk.perform(queued.op);
        }
        let process = Process { host, boot: state.boot };
        state.boot += 1;
        if by == Crash::Power {
            self.stats.count_damage(state.disk.lose_power(&mut self.rngs.disk));
        } else {
            state.disk.kill();
            self.close_connections(host);
        }
        match running.server {
            Server::Quorate(node) => {
                self.stats.count_limits(&node);
                let verdict = self.oracles.on_terminated(host, &*node);
                self.check(verdict);
            }
            Server::Etcd(member) => {
                let power_loss = (by == Crash::Power).then_some(&mut self.rngs.disk);
                self.hosts[host].etcd_storage = Some(member.stop(power_loss));
            }
        }
        let cause = if by == Crash::Power { "power loss" } else { "killed" };
        self.recorder.record(time, Actor::Node(host), || Traced::Terminated(cause));
        for PeerCall { from, call, .. } in running.peer_calls.into_values() {
            self.finish_call(from, call, Err("connection reset".to_owned()), MS);
        }
        for download in running.downloads.into_values() {
            self.continue_download(process, download, None);
        }
        for (client, seq) in running.requests_v3.into_values() {
            self.finish_later_v3(client, seq, workloads::v3::Outcome::Unknown);
        }
        for (client, seq) in running.requests.into_values() {
            let outcome = Box::new(Outcome::Unknown);
            let delay = self.rngs.clients.below(10 * MS);
            self.queue.push(self.time + delay, Event::Response { client, seq, outcome });
        }
    }

    fn record_output(&self, host: usize, output: &Output) {
        // A view adds nothing to the log events in the trace.
        if matches!(output, Output::Publish(_)) {
            return;
        }
        self.recorder.record(self.time, Actor::Node(host), || match output {
            Output::Send(PeerMessage::Raft(message)) => {
                let peers = self.hosts[host].running.iter().flat_map(|running| &running.peers);
                let to = peers.filter(|link| link.peer == message.to).find_map(|link| link.host);
                Traced::Send { to, message: Box::new(message.clone()) }
            }
            Output::Disk(op) => Traced::Disk(brief(op)),
            Output::Note(note) => Traced::Note(note.clone()),
            Output::Halt(exit) => Traced::Halt(format!("{exit:?}")),
            other => Traced::Output(brief(other)),
        });
    }
}

/// The outcome of a membership change request.
fn change_result(response: &Response) -> ChangeResult {
    match response {
        Response::Members(Ok(added)) => ChangeResult::Done(added.as_ref().map(|member| member.id)),
        Response::Members(Err(_)) => ChangeResult::Refused,
        _ => ChangeResult::Unknown,
    }
}
