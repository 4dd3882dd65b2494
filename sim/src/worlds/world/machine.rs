//! Wraps the node that the driver runs in `world`, so that the oracles observe it.

use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::Node;
use quorate_core::base::http::CallResponse;
use quorate_core::base::id::{CallId, ClusterId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::phase::Phase;
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::interface::{Input, Output, PeerMessage, View};
use quorate_core::peer::members::{MEMBER_HEADER, STATE_HEADER};
use quorate_core::raft::Message;
use quorate_core::state::cluster::json;

use super::{Process, World, WorldState};
use crate::environment::mapped::as_observer;
use crate::environment::members::host_number;
use crate::oracles::Violation;
use crate::report::record::{Actor, Traced, brief};
use crate::worlds::hosts::Injector as _;

/// A node that passes its inputs and outputs to the oracles before they take effect.
pub(super) struct ObservedNode {
    pub(super) world: World,
    pub(super) process: Process,
    pub(super) node: Arc<Mutex<Node>>,
}

impl quorate_shell::StateMachine for ObservedNode {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let process = self.process;
        let before = out.len();
        let woken = matches!(input, Input::Wake);
        let mut node = self.node.lock().unwrap_or_else(PoisonError::into_inner);
        as_observer(|| {
            if !woken {
                self.world.lock().on_input(process, &node, &input);
            }
            self.world.lock().oracles.on_input(process.host, &*node, now, &input);
            self.world.lock().track_isolation(process.host, &node, &input);
        });
        node.handle(now, input, out);
        as_observer(|| self.world.lock().on_outputs(process, &node, &out[before..], woken));
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.node.lock().unwrap_or_else(PoisonError::into_inner).deadline()
    }
}

impl WorldState {
    /// Adds an input to the digest and the trace.
    pub(super) fn record_input(&mut self, host: usize, input: &Input) {
        let now = self.sync_time();
        self.digest.add(now);
        self.record(Actor::Node(host), || match input {
            Input::Peer { message, .. } => self.receive_event(now, message),
            other => Traced::Input(brief(other)),
        });
    }

    fn on_input(&mut self, process: Process, node: &Node, input: &Input) {
        let host = process.host;
        self.record_input(host, input);
        self.track_renewal_input(host, node, input);
        self.track_flood_input(process, input);
        self.observe_input(host, input);
        match input {
            Input::Disk(done) => {
                if let Some(running) = self.running(process) {
                    running.exit_reasons.on_disk_result(done);
                }
            }
            Input::TaskFailed { .. } => {
                if let Some(running) = self.running(process) {
                    running.exit_reasons.on_input(input);
                }
            }
            Input::Http { call, result } => self.on_call_end(process, *call, result.as_ref().ok()),
            Input::Peer { message, said: intro } => {
                let view = self.hosts[host].view().map(Arc::as_ref);
                self.oracles.on_deliver(host, view, message, *intro);
            }
            Input::Met { peer, said: intro } => {
                let view = self.hosts[host].view().map(Arc::as_ref);
                self.oracles.on_intro(host, view, *peer, *intro);
            }
            _ => {}
        }
    }

    /// Records a member's call, if it requests a member list.
    fn on_call(&mut self, process: Process, call: CallId, url: &str) {
        let hosts = self.member_hosts;
        let name = url.split(['/', ':']).find_map(|part| host_number(part, hosts));
        let resource = url.split('?').next().unwrap_or_default();
        let Some(host) = name.filter(|_| resource.ends_with("/members")) else { return };
        let (target, before) = (self.process_on(host), self.hosts[host].view().cloned());
        self.oracles.on_members_call(process.host, call);
        if let Some(running) = self.running(process) {
            running.member_calls.insert(call, (host, target, before));
        }
    }

    /// Passes the result of a member's call to the oracles. The response names the responding
    /// member, says whether it had formed a cluster, and lists the members. Its applied index comes
    /// from its current view, and is unknown if its process has restarted since.
    fn on_call_end(&mut self, process: Process, call: CallId, response: Option<&CallResponse>) {
        let member_call = self.running(process).and_then(|r| r.member_calls.remove(&call));
        if let (Some((host, target, before)), Some(response)) = (member_call, response) {
            let formed = response.header(STATE_HEADER) == Some("formed");
            let member = response.header(MEMBER_HEADER).and_then(MemberId::parse_hex);
            let cluster_id = response.header("x-etcd-cluster-id").and_then(ClusterId::parse_hex);
            let current = self.hosts[host].view().cloned();
            let current = current.filter(|view| view.member == member);
            let has_restarted = target.is_some() && target != self.process_on(host);
            let applied =
                current.as_ref().filter(|_| !has_restarted).map_or(u64::MAX, |view| view.applied);
            // The responder may have both started and ended during the call, and so have left no view.
            // A list has all that the oracles read, so any other view can carry it.
            let has_list = json::decode_members(&response.body).is_ok();
            let own = self.hosts[process.host].view().filter(|_| has_list).cloned();
            if let Some(view) = current.or(before).or(own) {
                // The view may be newer than the response, and lack members that the response
                // lists.
                let cluster = json::decode_members(&response.body).map_or_else(
                    |_| Arc::clone(&view.cluster),
                    |members| Arc::new(members.into_iter().collect()),
                );
                let reported =
                    View { member, cluster_id, formed, applied, cluster, ..View::clone(&view) };
                self.oracles.on_members_reply(process.host, call, &reported);
            }
        }
        self.oracles.on_call_end(process.host, call, response.is_some());
    }

    fn on_outputs(&mut self, process: Process, node: &Node, outputs: &[Output], woken: bool) {
        let now = self.sync_time();
        let host = process.host;
        self.recorder.record_applied(now, host, node, outputs);
        self.host_states[host].boot.on_outputs(node, outputs, &mut self.stats.branches);
        let has_default_quota = self.oracles.v3().admission.has_default_quota(host);
        self.stats.count_store_limits(node, outputs, has_default_quota);
        let halts = outputs.iter().any(|output| matches!(output, Output::Halt(_)));
        let must_halt = self.running(process).is_some_and(|running| {
            running.halted |= halts;
            let is_running = woken && !running.halted;
            if is_running {
                running.exit_reasons.on_loop_iteration();
            }
            is_running && running.exit_reasons.must_halt()
        });
        if must_halt && !self.oracles.lost_directories.has_noticed(host) {
            let detail = "keeps running after a failed sync, or a bug in a task".to_owned();
            self.fail(Violation::safety("fault_halts", host, detail));
        }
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
        for output in outputs {
            self.on_output(process, output);
            let verdict = self.track_renewal_output(host, node, output);
            self.check(verdict);
            self.track_flood_output(process, output);
            self.observe_output(host, output);
        }
        if woken && !halts {
            let verdict = self.oracles.on_loop_iteration(host, node);
            self.check(verdict);
        }
    }

    fn on_output(&mut self, process: Process, output: &Output) {
        match output {
            Output::Send(PeerMessage::Raft(message)) => self.digest.add(message.term),
            Output::Note(note) => self.on_note(process, note),
            Output::Http { request, .. } if request.url.ends_with("/version") => {
                self.oracles.on_version_call(process.host);
            }
            Output::Http { call, request } => self.on_call(process, *call, &request.url),
            Output::Publish(view) => {
                let verdict = self.oracles.on_publish(process.host, view);
                self.check(verdict);
                self.on_publish_v3(process.host, view);
                let now = self.now();
                if let Some(running) = self.running(process) {
                    let since = running.serving_since.unwrap_or(now);
                    running.serving_since = (view.phase() == Phase::Serving).then_some(since);
                    running.view = Some(Arc::clone(view));
                }
            }
            _ => {}
        }
        self.record_output(process.host, output);
    }

    pub(super) fn record_output(&self, host: usize, output: &Output) {
        // A view adds nothing to the log events in the trace.
        if let Output::Publish(_) = output {
            return;
        }
        self.record(Actor::Node(host), || match output {
            Output::Send(PeerMessage::Raft(message)) => {
                let to = self.host_of(message.to);
                Traced::Send { to, message: Box::new(message.clone()) }
            }
            Output::Disk(op) => Traced::Disk(brief(op)),
            Output::Note(note) => Traced::Note(note.clone()),
            Output::Halt(exit) => Traced::Halt(format!("{exit:?}")),
            other => Traced::Output(brief(other)),
        });
    }

    /// The host on which a member runs.
    fn host_of(&self, member: MemberId) -> Option<usize> {
        (0..self.member_hosts).find(|host| self.host_states[*host].member == Some(member))
    }

    fn receive_event(&self, now: u64, message: &Message) -> Traced {
        let from = self.host_of(message.from).unwrap_or(self.member_hosts);
        let sent = self.recorder.last_sent(from, message).unwrap_or(now);
        Traced::Receive { from, sent, message: Box::new(message.clone()) }
    }

    fn on_note(&mut self, process: Process, note: &Note) {
        self.stats.count_note(note);
        self.host_states[process.host].on_note(note);
        if let Note::SnapshotSaved { last } = note {
            let files = &self.hosts[process.host].files;
            let verdict = self.oracles.on_snapshot_saved(process.host, *last, files);
            self.check(verdict);
        }
        let Some(running) = self.running(process) else { return };
        running.exit_reasons.on_note(note);
        match note {
            Note::BecameLeader { .. } => {
                running.is_leader = true;
                self.on_election(process);
            }
            Note::Voted { .. } => self.on_election(process),
            Note::BecameFollower { .. } | Note::QuorumLost { .. } => running.is_leader = false,
            _ => {}
        }
    }
}
