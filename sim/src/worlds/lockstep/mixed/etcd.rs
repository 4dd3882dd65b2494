//! Runs the model of etcd as a process: translates between it and a node's inputs and outputs.

use bytes::Bytes;
use quorate_core::base::error::Refusal;
use quorate_core::interface::{Exit, Input, Output, Peer, PeerMessage, StopCause};
use quorate_core::peer::snapshot::encode_snapshot_body;
use quorate_core::raft::Body;

use super::installation::new_directory;
use super::snapshots::{Attachment, open_body};
use crate::environment::etcd::{EtcdInput, EtcdMember, EtcdOutput, Implementation};
use crate::oracles::migration::etcd_survives;
use crate::worlds::lockstep::host::Server;
use crate::worlds::lockstep::{Process, World};

impl World {
    /// Starts etcd on the directory of a host, if it is installed there.
    pub(in crate::worlds::lockstep) fn start_etcd(
        &mut self,
        number: usize,
        seed: [u8; 32],
    ) -> Option<Server> {
        let host = &mut self.hosts[number];
        let etcd =
            host.installation.as_ref().filter(|it| it.implementation == Implementation::Etcd)?;
        let storage = host.etcd_storage.take().unwrap_or_else(|| new_directory(&self.options, &[]));
        self.host_states[number].member = Some(etcd.member.id);
        let (settings, now) = (etcd.etcd_settings(&self.options), host.clock.now(self.time));
        Some(Server::Etcd(Box::new(EtcdMember::start(settings, storage, seed, now.mono))))
    }

    /// Passes an input that a node would not get to a process of etcd, which is not paused.
    pub(in crate::worlds::lockstep) fn deliver_to_etcd(
        &mut self,
        process: Process,
        input: EtcdInput,
    ) {
        self.open_batch(process);
        self.step_etcd(process, input);
    }

    pub(in crate::worlds::lockstep) fn handle_in_etcd(&mut self, process: Process, input: Input) {
        let input = match input {
            Input::Wake => EtcdInput::Wake,
            Input::Peer { message, .. } if matches!(message.body, Body::Snapshot(_)) => {
                let (message, database) = open_body(encode_snapshot_body(&message));
                EtcdInput::Peer { message, database }
            }
            Input::Peer { message, .. } => EtcdInput::Peer { message, database: Bytes::new() },
            Input::Link { peer, event } => EtcdInput::Link { peer, event },
            Input::Http { call, result } => {
                EtcdInput::Http { call, result: result.map_err(|error| error.message) }
            }
            Input::Disk(done) => match done.result {
                Ok(_) => EtcdInput::Synced,
                // Unlike Quorate, etcd exits at a full disk too.
                Err(error) => {
                    self.stats.etcd_disk_failures += 1;
                    return self.halt(process, &Exit::Fault(Refusal::new(error.message)));
                }
            },
            Input::Stop => return self.halt(process, &Exit::Stopped(StopCause::Requested)),
            _ => return,
        };
        self.step_etcd(process, input);
    }

    fn step_etcd(&mut self, process: Process, input: EtcdInput) {
        let now = self.hosts[process.host].clock.now(self.time).mono;
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let Server::Etcd(member) = &mut running.server else { return };
        let etcd_outputs = match member.handle(now, input) {
            Ok(outputs) => outputs,
            Err(fatal) => return self.fail(etcd_survives::violation(process.host, &fatal)),
        };
        running.listening = member.is_listening();
        let others = || member.state().cluster().iter().filter(|it| it.id != member.raft().id());
        if others().any(|other| running.peers.iter().all(|link| link.peer != other.id)) {
            let peers = others().map(|it| Peer { id: it.id, urls: it.peer_urls.clone() });
            let peers: Vec<Peer> = peers.collect();
            self.set_peers(process, &peers);
        }
        let (mut outputs, mut snapshots) = (Vec::new(), Vec::new());
        for output in etcd_outputs {
            match output {
                EtcdOutput::Send { message, database } if !database.is_empty() => {
                    snapshots.push((message, Attachment { database, transfer: None }));
                }
                EtcdOutput::Send { message, .. } => {
                    outputs.push(Output::Send(PeerMessage::Raft(message)));
                }
                EtcdOutput::Http { call, request } => outputs.push(Output::Http { call, request }),
                EtcdOutput::Disk(op) => outputs.push(Output::Disk(op)),
                EtcdOutput::Note(note) => outputs.push(Output::Note(note)),
                EtcdOutput::Removed => {
                    outputs.push(Output::Halt(Exit::Stopped(StopCause::Removed)));
                }
                EtcdOutput::Rpc { id, result } => self.finish_rpc(id, result),
                EtcdOutput::Route { id, response } => {
                    let running = self.hosts[process.host].process(process);
                    if let Some(call) = running.and_then(|it| it.peer_calls.remove(&id)) {
                        self.respond_to_peer(&call, process.host, response);
                    }
                }
            }
        }
        self.execute_all(process, &mut outputs);
        for (message, attachment) in snapshots {
            self.send_database(process, message, attachment);
        }
    }
}
