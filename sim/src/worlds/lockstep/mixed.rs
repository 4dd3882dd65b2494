//! Clusters that have members of etcd, for the `migration` world.
//!
//! The model of etcd is a second kind of process, with the same hosts, transport and faults. The
//! oracles of `lockstep` assume that every member runs Quorate, so those of migrations replace them.

mod etcd;
mod etcd_starts;
mod installation;
mod routes;
mod snapshots;

use std::collections::BTreeMap;

use quorate_core::api::v3::{RpcRequest, RpcResponse, Status};
use quorate_core::base::id::{ClientId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::interface::migration::{FinishError, finish_request, finish_result};
use quorate_core::interface::{Exit, Output, PeerMessage, Response};

use super::host::PeerCall;
use super::v3::{CallOrigin, RpcClient};
use super::{Process, World};
use crate::environment::etcd::{EtcdInput, Implementation};
use crate::oracles::Violation;
use crate::oracles::migration::{MigrationOracles, Observed};
use crate::report::record::{Actor, Recorder, Traced};
use crate::scenario::Scenario;
use crate::worlds::hosts::{Injector as _, liveness};

pub(super) use snapshots::Attachment;

/// The state that a run with members of etcd adds to a world.
pub(crate) struct MixedCluster {
    pub(crate) oracles: MigrationOracles,
    /// The results of [`World::deliver_rpc`] that have not been sent to their clients yet.
    pub(crate) results: Vec<(ClientId, Result<RpcResponse, Status>)>,
    /// The gRPC calls of `quorate join` that have no result yet, each with the host of its server.
    join_calls: BTreeMap<ClientId, (PeerCall, usize)>,
    /// The hosts that the cluster can spare. A fault may damage the data of one of them.
    pub(crate) expendable: Vec<usize>,
    /// Whether the operator must repeat the last takeover.
    pub(crate) is_takeover_refused: bool,
}

impl World {
    /// Creates a world whose members are [installed](Self::install) by the caller.
    pub(crate) fn with_etcd(scenario: Scenario, recorder: Recorder) -> Self {
        let mut world = Self::create(scenario, recorder);
        let oracles = MigrationOracles::new(&world.options);
        world.mixed = Some(MixedCluster {
            oracles,
            results: Vec::new(),
            join_calls: BTreeMap::new(),
            expendable: Vec::new(),
            is_takeover_refused: false,
        });
        // The caller has its own clients.
        (world.clients_paused, world.oracles_ended) = (true, true);
        world.schedule_faults();
        world
    }

    /// Ends the faults on all hosts, and starts the members that are down.
    pub(crate) fn end_all_faults(&mut self) {
        let all: Vec<usize> = (0..self.hosts.len()).collect();
        self.recorder.record(self.time, Actor::World, || Traced::LivenessBegin(all.clone()));
        self.healthy = Some(all.clone());
        self.network.end_faults();
        liveness::heal(self, &all);
    }

    pub(crate) fn host_of(&self, member: MemberId) -> Option<usize> {
        self.hosts.iter().position(|host| host.member_id() == Some(member))
    }

    pub(crate) fn runs(&self, host: usize, implementation: Implementation) -> bool {
        self.hosts[host].implementation() == Some(implementation)
    }

    /// The hosts whose members run this implementation, and have not been removed.
    pub(crate) fn hosts_with(&self, implementation: Implementation) -> Vec<usize> {
        let members = self.mixed.iter().flat_map(|mixed| mixed.oracles.cluster().iter());
        let hosts = members.filter_map(|member| self.host_of(member.id));
        hosts.filter(|host| self.runs(*host, implementation)).collect()
    }

    /// Passes a client's call to a process of either implementation.
    pub(crate) fn deliver_rpc(
        &mut self,
        process: Process,
        id: ClientId,
        token: Option<String>,
        request: RpcRequest,
    ) {
        if self.process_on(process.host) != Some(process) {
            return;
        }
        if self.runs(process.host, Implementation::Etcd) {
            return self.deliver_to_etcd(process, EtcdInput::Rpc { id, token, request });
        }
        self.begin_call_as(
            CallOrigin { process, client: RpcClient::Migration(id) },
            token,
            request,
        );
    }

    pub(super) fn finish_rpc(&mut self, id: ClientId, result: Result<RpcResponse, Status>) {
        let Some(mixed) = &mut self.mixed else { return };
        match mixed.join_calls.remove(&id) {
            Some((call, server)) => self.respond_to_peer(&call, server, routes::encode_rpc(result)),
            None => mixed.results.push((id, result)),
        }
    }

    /// Asks the Quorate member on a host to finish the migration.
    pub(crate) fn request_finish(&mut self, host: usize) {
        let Some(process) = self.process_on(host) else { return };
        let id = self.submit_request(process, finish_request());
        if let Some(running) = self.hosts[host].process(process) {
            running.finish_requests.insert(id);
        }
    }

    /// Whether a member still has to respond to such a request.
    pub(crate) fn has_finish_request(&self) -> bool {
        let mut running = self.hosts.iter().filter_map(|host| host.running.as_ref());
        running.any(|running| !running.finish_requests.is_empty())
    }

    pub(super) fn handle_finish_response(&mut self, host: usize, response: &Response) {
        let Some(view) = self.hosts[host].view() else { return };
        let result = finish_result(response, view);
        self.stats.finishes_refused +=
            u64::from(matches!(result, Err(FinishError::MembersRemain(_))));
        self.check_mixed(|oracles| oracles.on_finish_response(host, result.is_ok()));
    }

    /// Makes a check with the oracles of migrations.
    pub(crate) fn check_mixed(
        &mut self,
        check: impl FnOnce(&mut MigrationOracles) -> Result<(), Violation>,
    ) {
        if let Some(Err(violation)) = self.mixed.as_mut().map(|it| check(&mut it.oracles)) {
            self.fail(violation);
        }
    }

    /// Passes the outputs of a member to the oracles, before they take effect.
    pub(super) fn check_mixed_outputs(&mut self, host: usize, outputs: &[Output]) {
        let (Some(mixed), time) = (&mut self.mixed, self.time) else { return };
        let sim_host = &self.hosts[host];
        let mut verdict = sim_host.raft().map_or(Ok(()), |it| mixed.oracles.on_handled(host, it));
        if let Some(member) = sim_host.etcd() {
            let state = Observed::Etcd(member.state());
            verdict = verdict.and_then(|()| mixed.oracles.on_state(host, time, state));
        }
        self.check_mixed(|_| verdict);
        // A leader's first messages may precede the log event of its election.
        for output in outputs {
            if let Output::Note(note) = output {
                self.count_mixed_note(host, note);
                self.check_mixed(|oracles| oracles.on_note(host, note));
            }
        }
        for output in outputs {
            match output {
                Output::Send(PeerMessage::Raft(message)) => {
                    let to = self.host_of(message.to);
                    let receiver = to.and_then(|to| self.hosts[to].implementation());
                    self.check_mixed(|oracles| oracles.on_send(host, message, receiver));
                }
                Output::Publish(view) => {
                    self.check_mixed(|it| it.on_state(host, time, Observed::Quorate(view)));
                }
                Output::Halt(Exit::Refused(..) | Exit::Fault(_)) => {
                    self.stats.takeovers_failed += u64::from(self.hosts[host].is_taking_over);
                }
                _ => {}
            }
        }
    }

    fn count_mixed_note(&mut self, host: usize, note: &Note) {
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
            Note::TakingOver { .. } => {
                let is_repeated = std::mem::replace(&mut self.hosts[host].is_taking_over, true);
                self.stats.takeovers_repeated += u64::from(is_repeated);
                self.hosts[host].converting_boot = Some(self.hosts[host].boot);
                self.try_etcd(host);
            }
            Note::BootDecided { .. } => self.end_takeover(host),
            _ => {}
        }
    }

    fn follows(&self, host: usize, implementation: Implementation) -> bool {
        let leader = self.hosts[host].raft().and_then(|raft| self.host_of(raft.leader()?));
        leader.is_some_and(|leader| self.runs(leader, implementation))
    }
}
