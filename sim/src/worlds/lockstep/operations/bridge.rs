//! Runs two worlds side by side, and carries calls and the handshakes of streams between them.
//!
//! An address belongs to the world in which a process listens at it. No Raft message crosses, because
//! a stream that is accepted is a violation already.

use quorate_core::api::peer;
use quorate_core::api::peer::refusal::{refusal_event, refusal_inputs};
use quorate_core::base::http::{Call, Reply};
use quorate_core::base::time::{Duration, WallTime};
use quorate_core::base::tls::TlsRole;
use quorate_core::interface::{Input, Request};
use quorate_core::peer::headers::StreamKind;
use quorate_core::peer::join::JOIN_PATH;

use super::{Failure, Operator};
use crate::environment::certificates::Certificates;
use crate::environment::members::peer_url;
use crate::options::Options;
use crate::report::Violation;
use crate::report::excuses::Excuse;
use crate::worlds::lockstep::border::RemoteCall;
use crate::worlds::lockstep::http::{not_found, request_head, to_response};
use crate::worlds::lockstep::{MS, PeerAddr, Process, World};
use crate::worlds::script::default_options;

/// The interval at which the driver dials a peer that refuses it.
const STEP: u64 = 100 * MS;

impl Operator<'_> {
    /// A second world with the settings of this one, and two more hosts. Its first hosts are
    /// `founders` with `-auto-join`. Without them, no oracle knows what its processes may do.
    pub(super) fn neighbour(&mut self, founders: u64) -> World {
        let Options { tls, wal_dir, default_token, .. } = self.world.options;
        let options = Options {
            members: founders,
            spares: self.world.hosts.len() as u64 + 2 - founders,
            auto_join: 1,
            tls,
            wal_dir,
            default_token,
            legacy_percent: 0,
            ..default_options()
        };
        let mut world = self.world.create_neighbour(self.rng.below(u64::MAX), options);
        world.oracles_ended = founders == 0;
        world
    }

    /// Lets an operator work in the second world. A violation there ends the run.
    pub(super) fn operate(
        &mut self,
        other: &mut World,
        work: impl FnOnce(&mut Self, &mut Operator<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let hosts = (0..other.hosts.len()).collect();
        let result = work(self, &mut Operator::new(other, hosts));
        self.world.border.remote_hosts.clear();
        for RemoteCall { from, call, .. } in std::mem::take(&mut self.world.border.calls) {
            self.world.finish_call(from, call, Err("connection refused".to_owned()), MS);
        }
        match other.violation.take() {
            Some(it) => {
                Err(self.violation(format!("in the other cluster, {}: {}", it.oracle, it.detail)))
            }
            None => result,
        }
    }

    /// Ends the run with a violation of the `neighbours` oracle, which no late fault excuses.
    pub(super) fn violation(&mut self, detail: String) -> Failure {
        self.world.fail(Violation::global("neighbours", detail));
        Failure::Ended
    }

    /// Runs both worlds for this time, or until `is_done` holds for the other. Returns whether it does.
    pub(super) fn run_beside(
        &mut self,
        other: &mut Operator<'_>,
        duration: u64,
        is_done: impl Fn(&World) -> bool,
    ) -> Result<bool, Failure> {
        for _ in 0..duration / STEP {
            self.world.border.remote_hosts = other.listeners();
            other.world.border.remote_hosts = self.listeners();
            self.sleep(STEP)?;
            other.sleep(STEP)?;
            if is_done(other.world) {
                return Ok(true);
            }
            self.send_to(other)?;
            other.send_to(self)?;
        }
        Ok(false)
    }

    fn listeners(&self) -> Vec<usize> {
        self.hosts.iter().copied().filter(|it| self.world.hosts[*it].is_listening()).collect()
    }

    fn send_to(&mut self, other: &mut Operator<'_>) -> Result<(), Failure> {
        let remote_hosts = other.listeners();
        for call in std::mem::take(&mut self.world.border.calls) {
            let result = match other.view(call.to) {
                Ok(_) => Ok(to_response(other.serve_remote(&call)?)),
                Err(_) => Err("connection refused".to_owned()),
            };
            self.world.finish_call(call.from, call.call, result, MS);
        }
        for host in self.listeners() {
            let Some(process) = self.world.process_on(host) else { continue };
            let links = self.world.hosts[host].running.iter().flat_map(|running| &running.peers);
            let peers = links.filter_map(|it| Some(PeerAddr { peer: it.peer, host: it.host? }));
            for to in Vec::from_iter(peers.filter(|it| remote_hosts.contains(&it.host))) {
                if self.dial(process, to, other.world) != Some(true) {
                    continue;
                }
                // The clone of a removed member starts, to learn of its removal. A process that was
                // removed before it cannot know of that, and has no place to give.
                if other.was_removed_late(to.host) {
                    other.world.stats.excuse(Excuse::OperationsDisturbed);
                    continue;
                }
                let detail = format!("n{} accepts a stream from the stranger n{host}", to.host);
                return Err(self.violation(detail));
            }
        }
        Ok(())
    }

    /// Asks for a stream as the driver does. Returns whether it opens, if both sides have their IDs.
    fn dial(&mut self, from: Process, to: PeerAddr, other: &mut World) -> Option<bool> {
        let (view, remote) = (self.view(from.host).ok()?, other.hosts[to.host].view()?);
        let local = view.local_member()?;
        let path = StreamKind::Message.path(local.member);
        let url = format!("{}{path}", peer_url(&other.options, to.host));
        let headers = local.stream_headers(to.peer);
        let head = request_head(&Call { headers, ..Call::get(url, TlsRole::Peer, Duration::ZERO) });
        let Err(refusal) = remote.local_member()?.check_stream(&head) else { return Some(true) };
        let acceptor = other.process_on(to.host)?;
        for input in refusal_inputs(remote, &head) {
            other.deliver_input(acceptor, input);
        }
        let refusal = to_response(refusal);
        if let Some(event) = refusal_event(&view, refusal.status, |name| refusal.header(name)) {
            self.world.deliver_input(from, Input::Link { peer: to.peer, event });
        }
        Some(false)
    }

    /// Serves a call from the other world. One CA signs the certificates of all hosts and clients.
    fn serve_remote(&mut self, call: &RemoteCall) -> Result<Reply, Failure> {
        let (host, head, view) = (call.to, request_head(&call.request), self.view(call.to)?);
        if peer::requests_quorum_check(&head, &view) {
            let response = self.request(host, Request::Confirm)?;
            return Ok(peer::quorum_check_reply(&*self.view(host)?, &response));
        }
        if head.path != JOIN_PATH {
            return Ok(peer::handle(&head, &view, WallTime::default()).unwrap_or_else(not_found));
        }
        let certificate = Certificates::default().accept(call.from.host, host).ok();
        let certificate = certificate.filter(|_| self.world.options.tls > 0);
        let policy = &self.world.hosts[host].join_policy;
        let access = policy.access().with_shared_ca(true);
        let mut next = policy.begin_with(access, &head, certificate.as_ref(), &view);
        loop {
            let step = match next {
                Ok(step) => step,
                Err(reply) => return Ok(reply),
            };
            let response = self.request(host, step.request)?;
            next = step.admission.resume(&response, &*self.view(host)?);
        }
    }
}
