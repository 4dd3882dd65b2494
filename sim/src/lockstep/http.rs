//! The calls of nodes to other servers, and their DNS lookups.

use quorate_core::api::peer::leases;
use quorate_core::base::dns::DnsQuery;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::id::CallId;
use quorate_core::base::url::Url;
use quorate_core::interface::{Input, LinkEvent, Request, Response};

use super::event::{Event, PeerAddr, Process};
use super::node::to_response;
use super::v3::{PeerCall, lease_query};
use super::world::{MS, World};
use crate::external::discovery::Handled;
use crate::machine::{Machine, PeerReply as At};
use crate::members::{DISCOVERY_HOST, host_number};

fn is_discovery(request: &Call) -> bool {
    request.url.split('/').nth(2).is_some_and(|address| address.starts_with(DISCOVERY_HOST))
}

/// Whether the call requests the list of members.
fn is_members_call(request: &Call) -> bool {
    request.url.split('?').next().is_some_and(|url| url.ends_with("/members"))
}

/// The timeout of a resolver, in nanoseconds.
const RESOLVER_TIMEOUT: u64 = 5000 * MS;

impl<M: Machine> World<M> {
    /// Sends a node's call.
    pub(super) fn send_call(&mut self, process: Process, call: CallId, request: Call) {
        let members = self.hosts.len();
        let base = request.url.splitn(4, '/').take(3).collect::<Vec<_>>().join("/");
        let to = Url::parse(&base).ok().and_then(|url| host_number(url.host(), members));
        let (delay, _) = self.network.delay(&mut self.rngs.network);
        if is_members_call(&request) {
            self.oracles.on_members_call(process.host, call);
        } else if request.url.ends_with("/version") {
            self.oracles.on_version_call(process.host);
        } else if let Some(leases::LeaseQuery::KeepAlive(lease)) = lease_query(&request)
            && let Some(running) = &self.hosts[process.host].running
            && let Some(status) = running.machine.raft_status()
        {
            self.oracles.v3().on_renewal_forward(process.host, lease, call, status.term);
        }
        let request = Box::new(request);
        self.queue.push(self.time + delay, Event::Call { from: process, to, call, request });
    }

    /// Delivers a call to its server, unless it fails on the way there or back.
    pub(super) fn serve_call(
        &mut self,
        from: Process,
        to: Option<usize>,
        call: CallId,
        request: &Call,
    ) {
        let (delay, _) = self.network.delay(&mut self.rngs.network);
        let timeout = u64::try_from(request.timeout.as_nanos()).unwrap_or(u64::MAX / 4);
        let lost = self.is_call_lost();
        let cut = to.is_some_and(|to| self.network.is_cut(from.host, to))
            || to.is_some_and(|to| self.network.is_cut(to, from.host));
        let resets = lost && is_discovery(request) && delay <= timeout;
        let (result, delay) = if resets && self.rngs.network.coin() {
            self.stats.http_failed += 1;
            (Err("connection reset".to_owned()), delay)
        } else if lost || cut || delay > timeout {
            self.stats.http_failed += 1;
            (Err("timed out".to_owned()), timeout)
        } else if is_discovery(request) {
            return self.serve_discovery(from, call, request, delay);
        } else {
            match self.serve_at(from, to, call, request) {
                Err(cause) => (Err(cause), delay),
                Ok(At::Ready(answer)) => (Ok(answer), delay),
                // If the confirmed answer arrives first, the node ignores this one.
                Ok(At::Confirm) => (Err("timed out".to_owned()), timeout),
            }
        };
        let input = Box::new(Input::Http { call, result });
        self.queue.push(self.time + delay, Event::Input(from, input));
    }

    fn is_call_lost(&mut self) -> bool {
        self.healthy.is_none() && self.rngs.network.hit_ppm(self.options.http_fail_ppm)
    }

    /// Delivers a call to the discovery service.
    fn serve_discovery(&mut self, from: Process, call: CallId, request: &Call, delay: u64) {
        let timeout = u64::try_from(request.timeout.as_nanos()).unwrap_or(u64::MAX / 4);
        let lost = self.is_call_lost();
        let outcome = match self.discovery.serve(request) {
            Handled::Ready(..) if lost => Some((Err("timed out".to_owned()), timeout)),
            Handled::Ready(answer, late_ms) if delay + late_ms * MS <= timeout => {
                Some((Ok(answer), delay + late_ms * MS))
            }
            Handled::Ready(..) | Handled::Lost => Some((Err("timed out".to_owned()), timeout)),
            Handled::Pending(number) => {
                self.long_polls.insert(number, (from, call));
                // If an answer arrives first, the node ignores this one.
                Some((Err("timed out".to_owned()), timeout))
            }
        };
        let woken = self.discovery.take_ready().into_iter().filter_map(|(number, answer)| {
            self.long_polls.remove(&number).map(|(from, call)| (from, call, Ok(answer), delay))
        });
        let results = woken.chain(outcome.map(|(result, delay)| (from, call, result, delay)));
        for (process, call, result, delay) in results {
            let input = Box::new(Input::Http { call, result });
            self.queue.push(self.time + delay, Event::Input(process, input));
        }
    }

    fn serve_at(
        &mut self,
        from: Process,
        to: Option<usize>,
        call: CallId,
        request: &Call,
    ) -> Result<At, String> {
        let to = to.ok_or("no such host")?;
        match self.hosts[to].running.as_ref().filter(|running| running.listening) {
            None => return Err("connection refused".to_owned()),
            Some(running) if running.paused.is_some() => return Err("timed out".to_owned()),
            Some(_) => self.handshake(from.host, to)?,
        }
        let running = self.hosts[to].running.as_ref();
        let view = running.and_then(|running| running.view.as_ref()).ok_or("connection reset")?;
        if let Some(lease) = lease_query(request) {
            let peer_call = PeerCall { from, call, lease: Some(lease) };
            self.submit_peer_call(to, peer_call, Request::V3(Box::new(lease.ask())));
            return Ok(At::Confirm);
        }
        let not_found =
            CallResponse { status: 404, headers: Vec::new(), body: bytes::Bytes::new() };
        let served = M::serve(view, request).unwrap_or(At::Ready(not_found));
        if matches!(served, At::Confirm) {
            // A quorum has to confirm the answer.
            self.submit_peer_call(to, PeerCall { from, call, lease: None }, Request::Confirm);
        } else if is_members_call(request) && self.process_on(from.host) == Some(from) {
            self.oracles.on_members_reply(from.host, call, view);
        }
        Ok(served)
    }

    /// Has the loop of a member answer a call.
    fn submit_peer_call(&mut self, to: usize, peer_call: PeerCall, request: Request) {
        let (id, target) = (self.next_request_id(), self.process_on(to));
        if let Some(process) = target
            && let Some(running) = self.hosts[to].process(process)
        {
            running.peer_calls.insert(id, peer_call);
            self.deliver_input(process, Input::Client { id, request });
        }
    }

    /// Answers a call with what the loop of a member has said.
    pub(super) fn reply_to_peer(&mut self, peer_call: PeerCall, by: Process, response: &Response) {
        let PeerCall { from, call, lease } = peer_call;
        let Some(view) = self.hosts[by.host].process(by).and_then(|r| r.view.clone()) else {
            return;
        };
        let answer = match lease {
            Some(lease) => to_response(lease.reply(response)),
            None => M::serve_confirmed(&view, response),
        };
        if lease.is_none() && self.process_on(from.host) == Some(from) {
            self.oracles.on_members_reply(from.host, call, &view);
        }
        let (delay, _) = self.network.delay(&mut self.rngs.network);
        let (lost, cut) = (self.is_call_lost(), self.network.is_cut(by.host, from.host));
        if !lost && !cut {
            let input = Box::new(Input::Http { call, result: Ok(answer) });
            self.queue.push(self.time + delay, Event::Input(from, input));
        }
    }

    /// Answers a node's DNS lookup.
    pub(super) fn resolve(&mut self, process: Process, call: CallId, query: &DnsQuery) {
        let (answer, wrong) = self.dns.resolve(process.host, query);
        if let Some(running) = self.hosts[process.host].process(process) {
            running.reasons.on_lookup(wrong);
        }
        self.stats.names_wrong += u64::from(wrong);
        let (delay, _) = self.network.delay(&mut self.rngs.network);
        let latency = if self.dns.is_silent(process.host) { RESOLVER_TIMEOUT } else { delay };
        let input = Box::new(Input::Dns { call, answer });
        self.queue.push(self.time + latency, Event::Input(process, input));
    }

    /// Tells a member which peer has connected to it.
    fn introduce(&mut self, acceptor: Process, by: Process) {
        let (Some(peer), Some(own_id)) =
            (self.host_states[by.host].member, self.host_states[acceptor.host].member)
        else {
            return;
        };
        let intro = self.intro_of(by, own_id);
        self.deliver_input(acceptor, Input::Met { peer, said: intro });
    }

    /// Reports a change of a connection to the node, if it still has that peer.
    pub(super) fn report_link_event(&mut self, process: Process, to: PeerAddr, event: LinkEvent) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let peer = to.peer;
        if running.link(to).is_some() {
            self.deliver_input(process, Input::Link { peer, event });
            // The peers identify themselves only if the connection has reached the intended member.
            if event == LinkEvent::Connected
                && self.host_states[to.host].member == Some(peer)
                && let Some(acceptor) = self.process_on(to.host)
            {
                if let Some(own_id) = self.host_states[process.host].member {
                    let intro = self.intro_of(acceptor, own_id);
                    self.deliver_input(process, Input::Met { peer, said: intro });
                }
                self.introduce(acceptor, process);
            }
        }
    }
}
