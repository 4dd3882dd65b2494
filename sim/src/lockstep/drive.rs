//! The driver: does for a node what the shell's loop does, with a heap of events.
//!
//! The node handles each input at once. The first input of a batch schedules the end of the batch
//! at a random later time, and that wakes the node. Deadlines wake it too, a little late.

use quorate_core::base::disk::{Done, Op};
use quorate_core::base::note::Note;
use quorate_core::base::transfer::Direction;
use quorate_core::interface::{self, Input, Output};
use quorate_core::raft::Body;

use super::event::{Event, Process, Queued};
use super::v3::Question;
use super::world::{MS, World};
use crate::disk;
use crate::hosts::{Faults as _, Told};
use crate::machine::Machine;
use crate::members::listed_as;
use crate::oracle::Oracles;
use crate::oracle::Violation;
use crate::record::{What, Who, brief};
use crate::workload::{self, Outcome};

impl<M: Machine> World<M> {
    /// Passes an input to a process: at once, or after its pause. If the process has ended, the
    /// input is lost.
    pub(super) fn input(&mut self, process: Process, input: Input) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if let Some(waiting) = &mut running.paused {
            waiting.push_back(input);
            return;
        }
        if !running.batch {
            running.batch = true;
            let wait = self.chances.hosts.below(self.options.batch_us * 1000 + 1);
            self.queue.push(self.time + wait, Event::BatchEnd(process));
        }
        self.handle(process, input);
    }

    pub(super) fn batch_end(&mut self, process: Process) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.paused.is_some() {
            // The end of the pause wakes the process.
            return;
        }
        running.batch = false;
        self.wake(process);
    }

    /// Checks whether a deadline has passed. It may have moved since this check was scheduled.
    pub(super) fn deadline(&mut self, process: Process) {
        let time = self.time;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if running.look_at != Some(time) {
            // An earlier check was scheduled later, and has already scheduled the next one.
            return;
        }
        running.look_at = None;
        if running.paused.is_some() || running.batch {
            return;
        }
        let Some((instant, timer)) = running.machine.deadline() else { return };
        if self.hosts[process.host].clock.now(self.time).mono >= instant {
            self.recorder.add(self.time, Who::Node(process.host), || What::Timer(brief(&timer)));
            self.wake(process);
        } else {
            self.plan_look(process);
        }
    }

    fn wake(&mut self, process: Process) {
        let must_halt =
            self.hosts[process.host].process(process).is_some_and(|r| r.reasons.must_halt());
        self.handle(process, Input::Wake);
        if let Some(running) = self.hosts[process.host].process(process) {
            let verdict = self.oracles.had_turn(process.host, &running.machine);
            self.check(verdict);
        }
        let running = self.hosts[process.host].process(process);
        let goes_on = running.map(|running| running.reasons.goes_on()).is_some();
        if must_halt && goes_on {
            let detail = "keeps running after a failed sync".to_owned();
            self.violate(Violation::safety("fault_halts", process.host, detail));
        }
        self.plan_look(process);
    }

    /// Schedules a check of the deadline, unless one is already scheduled that is early enough.
    fn plan_look(&mut self, process: Process) {
        let late = self.chances.hosts.below(self.options.timer_late_us * 1000 + 1);
        let host = &mut self.hosts[process.host];
        let clock = host.clock;
        let Some(running) = host.process(process) else { return };
        let Some((instant, _)) = running.machine.deadline() else { return };
        // Two turns of a loop are at least a microsecond apart.
        let at = clock.time_of(instant).max(self.time + 1000) + late;
        if running.look_at.is_none_or(|planned| planned > at) {
            running.look_at = Some(at);
            self.queue.push(at, Event::Deadline(process));
        }
    }

    fn handle(&mut self, process: Process, input: Input) {
        if !matches!(input, Input::Wake | Input::Peer { .. }) {
            self.recorder.add(self.time, Who::Node(process.host), || What::Input(brief(&input)));
        }
        match &input {
            Input::Http { call, result } => {
                self.oracles.call_ended(process.host, *call, result.is_ok());
            }
            Input::Peer { message, said } => {
                let view = self.hosts[process.host].view();
                self.oracles.delivered(process.host, view, message, *said);
                if matches!(message.body, Body::Snapshot(_)) {
                    self.oracles.offered(process.host, message.term);
                }
            }
            Input::Met { peer, said } => {
                let view = self.hosts[process.host].view();
                self.oracles.met(process.host, view, *peer, *said);
            }
            _ => {}
        }
        let host = &mut self.hosts[process.host];
        let now = host.clock.now(self.time);
        let Some(running) = host.process(process) else { return };
        let mut outputs = std::mem::take(&mut self.outputs);
        running.machine.handle(now, input, &mut outputs);
        self.examine(process.host, &outputs);
        for output in outputs.drain(..) {
            if self.violation.is_none() {
                self.carry_out(process, output);
            }
        }
        self.outputs = outputs;
    }

    /// Shows the oracles what a node did, before it has any effect.
    fn examine(&mut self, host: usize, outputs: &[Output]) {
        let Some(running) = &self.hosts[host].running else { return };
        let mut verdict = Ok(());
        for output in outputs {
            if let Output::Note(note) = output {
                verdict = verdict.and_then(|()| self.oracles.noted(host, &running.machine, note));
                if self.options.goes_by_token(host) {
                    let own = || listed_as(&self.options, host);
                    let first = || self.discovery.first();
                    let by_token =
                        Oracles::noted_by_token(host, &running.machine, note, own, first);
                    verdict = verdict.and(by_token);
                }
            }
        }
        for output in outputs {
            match output {
                Output::Send(message) => {
                    verdict =
                        verdict.and_then(|()| self.oracles.sent(host, &running.machine, message));
                }
                Output::Http { request, .. } => {
                    let calls = || self.oracles.calls(host, &running.machine, &request.url);
                    verdict = verdict.and_then(|()| calls());
                }
                Output::Compute { task, .. } => {
                    verdict =
                        verdict.and_then(|()| self.oracles.computes(host, &running.machine, task));
                }
                _ => {}
            }
        }
        verdict = verdict.and_then(|()| self.oracles.handled(host, &running.machine));
        self.check(verdict);
    }

    fn carry_out(&mut self, process: Process, output: Output) {
        self.record_output(process.host, &output);
        match output {
            Output::Send(message) => self.send(process, message),
            Output::Reply { id, response, last } => self.reply(process, id, *response, last),
            Output::Disk(op) => self.disk_op(process, op),
            Output::Http { call, request } => self.call(process, call, request),
            Output::Dns { call, query } => self.look_up(process, call, &query),
            Output::Compute { call, task } => {
                let input = Box::new(Input::Computed { call, result: task.run() });
                let longest = self.options.longest_computation(self.healthy.is_some());
                let wait = self.chances.hosts.below(longest);
                self.queue.push(self.time + wait, Event::Input(process, input));
            }
            Output::Listen { .. } => {
                if let Some(running) = self.hosts[process.host].process(process) {
                    running.listening = true;
                }
                let input = Box::new(Input::Listening { result: Ok(()) });
                self.queue.push(self.time + MS, Event::Input(process, input));
            }
            Output::Peers(peers) => self.set_peers(process, &peers),
            Output::Publish(view) => {
                let verdict = self.oracles.published(process.host, &view);
                self.check(verdict);
                if let Some(running) = self.hosts[process.host].process(process) {
                    running.view = Some(view);
                }
            }
            // The clients of this world do not use HTTP, so no request is forwarded.
            Output::Route(_) => {}
            Output::Note(note) => self.note(process, &note),
            Output::Halt(exit) => self.halt(process, &exit),
        }
    }

    fn note(&mut self, process: Process, note: &Note) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        self.stats.note(note);
        running.reasons.noted(note);
        self.host_states[process.host].noted(note);
        match note {
            Note::BecameLeader { term, .. } => {
                running.leads_in = Some(*term);
                let verdict = self.host_states.formed_together(process.host);
                self.check(verdict);
                self.took_part_in_election(process);
            }
            Note::Formed => self.die_first(process),
            Note::ClusterVersion { .. } => self.import(process),
            Note::Voted { .. } => self.took_part_in_election(process),
            Note::BecameFollower { .. } | Note::QuorumLost { .. } => running.leads_in = None,
            Note::CheckpointTransfer { direction: Direction::Receiving, status, .. } => {
                let host = &mut self.hosts[process.host];
                let damages = self.stats.rotten + host.disk.files().misreads();
                let Some(running) = &host.running else { return };
                let verdict =
                    self.oracles.downloads(process.host, &running.machine, status, damages);
                self.check(verdict);
            }
            Note::SnapshotSaved { last } => {
                let host = &mut self.hosts[process.host];
                let verdict = self.oracles.saved(process.host, *last, host.disk.files());
                self.check(verdict);
            }
            _ => {}
        }
    }

    fn reply(
        &mut self,
        process: Process,
        id: quorate_core::base::id::ClientId,
        response: interface::Response,
        last: bool,
    ) {
        let verdict = self.oracles.keyspaces().responded(process.host, id, &response, self.time);
        self.check(verdict);
        let Some(running) = self.hosts[process.host].process(process) else { return };
        if let Some(call) = running.calls_v3.remove(&id) {
            return self.continue_call(call, response);
        }
        if let Some(number) = running.operations.remove(&id) {
            return self.told(number, changed(&response));
        }
        if let Some(question) = running.questions.remove(&id) {
            return self.confirmed(question, process, &response);
        }
        if let Some(client) = running.requests_v3.remove(&id) {
            return self.answer_v3(process.host, client, response);
        }
        let Some((client, turn)) = running.requests.get(&id).copied() else { return };
        if last {
            running.requests.remove(&id);
        }
        self.answer(process.host, client, turn, response, last);
    }

    fn disk_op(&mut self, process: Process, op: Op) {
        let sync = matches!(op, Op::Sync { .. } | Op::SyncDir { .. });
        let mean = if sync { self.options.disk_sync_us } else { self.options.disk_op_us };
        let is_instant = disk::takes_no_time(&op);
        let mut takes = if is_instant { 0 } else { self.chances.disk.wait(mean * 1000) };
        if !is_instant && self.healthy.is_none() && self.chances.disk.hit(self.options.stall_ppm) {
            self.stats.stalls += 1;
            takes += self.chances.disk.wait(self.options.stall_ms * MS);
        }
        let time = self.time;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let end = running.disk_free_at.max(time) + takes;
        running.disk_free_at = end;
        let awaited = disk::ticket(&op).is_some();
        running.disk_queue.push_back(Queued { end, op });
        if awaited {
            self.queue.push(end, Event::DiskEnd(process));
        }
        let leads = running.leads();
        let doomed = running.doomed.take_if(|(moment, _)| sync && moment.is_at_sync(leads));
        if let Some((_, doom)) = doomed {
            // The crash comes during the sync, when there is data to lose.
            let at = time + self.chances.disk.below(end - time + 1);
            self.queue.push(at, Event::Doom(process, doom));
        }
    }

    /// Carries out the disk operations that have ended by now.
    pub(super) fn disk_end(&mut self, process: Process) {
        while let Some(done) = self.next_disk_op(process) {
            if let Some(done) = done {
                self.disk_done(process, done);
            }
        }
    }

    fn next_disk_op(&mut self, process: Process) -> Option<Option<Done>> {
        let time = self.time;
        let host = &mut self.hosts[process.host];
        let running = host.process(process)?;
        if running.disk_queue.front()?.end > time {
            return None;
        }
        let op = running.disk_queue.pop_front()?.op;
        let ppm = match op {
            Op::Sync { .. } => self.options.sync_error_ppm,
            Op::SyncDir { .. } => self.options.dir_sync_error_ppm,
            _ => 0,
        };
        if self.healthy.is_none() && self.chances.disk.hit(ppm) {
            self.stats.sync_failed(&op);
            return Some(host.disk.fail_sync(&op, &mut self.chances.disk));
        }
        Some(host.disk.perform(op))
    }

    fn disk_done(&mut self, process: Process, done: Done) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        running.reasons.told(&done);
        self.input(process, Input::Disk(done));
    }

    /// Ends the process of a host, by a kill or a power loss.
    pub(super) fn end_process(&mut self, host: usize, power: bool) {
        let time = self.time;
        let here = &mut self.hosts[host];
        let Some(mut running) = here.running.take() else { return };
        while running.disk_queue.front().is_some_and(|queued| queued.end <= time) {
            if let Some(queued) = running.disk_queue.pop_front() {
                here.disk.perform(queued.op);
            }
        }
        here.boot += 1;
        if power {
            let damage = here.disk.lose_power(&mut self.chances.disk);
            self.stats.writes_dropped += damage.writes_dropped;
            self.stats.writes_torn += damage.writes_torn;
            self.stats.entries_dropped += damage.entries_dropped;
        } else {
            here.disk.kill();
        }
        if !power {
            self.close_connections(host);
        }
        self.stats.reached(&running.machine.reached());
        let verdict = self.oracles.ended(host, &running.machine);
        self.check(verdict);
        let how = if power { "power loss" } else { "killed" };
        self.recorder.add(time, Who::Node(host), || What::End(how));
        for Question { from, call, .. } in running.questions.into_values() {
            let input = Box::new(Input::Http { call, result: Err("connection reset".to_owned()) });
            self.queue.push(time + MS, Event::Input(from, input));
        }
        for (client, turn) in running.requests_v3.into_values() {
            self.end_soon_v3(client, turn, workload::v3::Outcome::Unknown);
        }
        for (client, turn) in running.requests.into_values() {
            let outcome = Box::new(Outcome::Unknown);
            let wait = self.chances.clients.below(10 * MS);
            self.queue.push(self.time + wait, Event::Ended { client, turn, outcome });
        }
    }

    fn record_output(&self, host: usize, output: &Output) {
        // A view shows nothing that the notes do not say.
        if matches!(output, Output::Publish(_)) {
            return;
        }
        self.recorder.add(self.time, Who::Node(host), || match output {
            Output::Send(message) => {
                let peers = self.hosts[host].running.iter().flat_map(|running| &running.peers);
                let to = peers.filter(|link| link.peer == message.to).find_map(|link| link.host);
                What::Send { to, message: Box::new(message.clone()) }
            }
            Output::Disk(op) => What::Disk(brief(op)),
            Output::Note(note) => What::Note(note.clone()),
            Output::Halt(exit) => What::Halt(brief(exit)),
            other => What::Output(brief(other)),
        });
    }
}

/// The outcome of a requested change of the membership.
fn changed(response: &interface::Response) -> Told {
    match response {
        interface::Response::Members(Ok(added)) => {
            Told::Done(added.as_ref().map(|member| member.id))
        }
        interface::Response::Members(Err(_)) => Told::Refused,
        _ => Told::Unknown,
    }
}
