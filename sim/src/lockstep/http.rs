//! The calls of nodes to other servers, and their DNS lookups.

use quorate_core::api::peer::leases;
use quorate_core::base::dns::Query;
use quorate_core::base::http::{Answer, Call};
use quorate_core::base::id::CallId;
use quorate_core::base::url::Url;
use quorate_core::interface::{Input, LinkEvent, Request, Response};

use super::event::{Event, Process, To};
use super::node::answer;
use super::v3::{Question, lease_question};
use super::world::{MS, World};
use crate::machine::{Machine, Served as At};
use crate::members::{DISCOVERY, host_number};
use crate::outside::discovery::Served;

fn is_discovery(request: &Call) -> bool {
    request.url.split('/').nth(2).is_some_and(|address| address.starts_with(DISCOVERY))
}

/// Whether the call requests the list of members.
fn asks_members(request: &Call) -> bool {
    request.url.split('?').next().is_some_and(|url| url.ends_with("/members"))
}

/// The timeout of a resolver, in nanoseconds.
const RESOLVER_TIMEOUT: u64 = 5000 * MS;

impl<M: Machine> World<M> {
    /// Sends a node's call.
    pub(super) fn call(&mut self, process: Process, call: CallId, request: Call) {
        let members = self.hosts.len();
        let base = request.url.splitn(4, '/').take(3).collect::<Vec<_>>().join("/");
        let to = Url::parse(&base).ok().and_then(|url| host_number(url.host(), members));
        let (wait, _) = self.network.delay(&mut self.chances.network);
        if asks_members(&request) {
            self.oracles.asks_members(process.host, call);
        } else if request.url.ends_with("/version") {
            self.oracles.asks_version(process.host);
        } else if let Some(leases::Question::KeepAlive(lease)) = lease_question(&request)
            && let Some(running) = &self.hosts[process.host].running
            && let Some(status) = running.machine.standing()
        {
            self.oracles.keyspaces().renewal_forwarded(process.host, lease, call, status.term);
        }
        let request = Box::new(request);
        self.queue.push(self.time + wait, Event::Call { from: process, to, call, request });
    }

    /// Delivers a call to its server, unless it fails on the way there or back.
    pub(super) fn serve_call(
        &mut self,
        from: Process,
        to: Option<usize>,
        call: CallId,
        request: &Call,
    ) {
        let (wait, _) = self.network.delay(&mut self.chances.network);
        let timeout = u64::try_from(request.timeout.as_nanos()).unwrap_or(u64::MAX / 4);
        let lost = self.loses_call();
        let cut = to.is_some_and(|to| self.network.is_cut(from.host, to))
            || to.is_some_and(|to| self.network.is_cut(to, from.host));
        let breaks = lost && is_discovery(request) && wait <= timeout;
        let (result, wait) = if breaks && self.chances.network.coin() {
            self.stats.http_failed += 1;
            (Err("connection reset".to_owned()), wait)
        } else if lost || cut || wait > timeout {
            self.stats.http_failed += 1;
            (Err("timed out".to_owned()), timeout)
        } else if is_discovery(request) {
            return self.discover(from, call, request, wait);
        } else {
            match self.serve_at(from, to, call, request) {
                Err(cause) => (Err(cause), wait),
                Ok(At::Answer(answer)) => (Ok(answer), wait),
                // If the confirmed answer arrives first, the node ignores this one.
                Ok(At::Confirm) => (Err("timed out".to_owned()), timeout),
            }
        };
        let input = Box::new(Input::Http { call, result });
        self.queue.push(self.time + wait, Event::Input(from, input));
    }

    fn loses_call(&mut self) -> bool {
        self.healthy.is_none() && self.chances.network.hit(self.options.http_fail_ppm)
    }

    /// Delivers a call to the discovery service.
    fn discover(&mut self, from: Process, call: CallId, request: &Call, wait: u64) {
        let timeout = u64::try_from(request.timeout.as_nanos()).unwrap_or(u64::MAX / 4);
        let loses = self.loses_call();
        let answered = match self.discovery.serve(request) {
            Served::Answered(..) if loses => Some((Err("timed out".to_owned()), timeout)),
            Served::Answered(answer, late_ms) if wait + late_ms * MS <= timeout => {
                Some((Ok(answer), wait + late_ms * MS))
            }
            Served::Answered(..) | Served::Lost => Some((Err("timed out".to_owned()), timeout)),
            Served::Waits(number) => {
                self.polls.insert(number, (from, call));
                // If an answer arrives first, the node ignores this one.
                Some((Err("timed out".to_owned()), timeout))
            }
        };
        let woken = self.discovery.woken().into_iter().filter_map(|(number, answer)| {
            self.polls.remove(&number).map(|(from, call)| (from, call, Ok(answer), wait))
        });
        let ends = woken.chain(answered.map(|(result, wait)| (from, call, result, wait)));
        for (process, call, result, wait) in ends {
            let input = Box::new(Input::Http { call, result });
            self.queue.push(self.time + wait, Event::Input(process, input));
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
            Some(_) => self.shake_hands(from.host, to)?,
        }
        let running = self.hosts[to].running.as_ref();
        let view = running.and_then(|running| running.view.as_ref()).ok_or("connection reset")?;
        if let Some(lease) = lease_question(request) {
            let question = Question { from, call, lease: Some(lease) };
            self.put_question(to, question, Request::V3(Box::new(lease.ask())));
            return Ok(At::Confirm);
        }
        let absent = Answer { status: 404, headers: Vec::new(), body: bytes::Bytes::new() };
        let served = M::serve(view, request).unwrap_or(At::Answer(absent));
        if matches!(served, At::Confirm) {
            // A quorum has to confirm the answer.
            self.put_question(to, Question { from, call, lease: None }, Request::Confirm);
        } else if asks_members(request) && self.current(from.host) == Some(from) {
            self.oracles.said_members(from.host, call, view);
        }
        Ok(served)
    }

    /// Has the loop of a member answer a call.
    fn put_question(&mut self, to: usize, question: Question, request: Request) {
        let (id, asked) = (self.next_request(), self.current(to));
        if let Some(process) = asked
            && let Some(running) = self.hosts[to].process(process)
        {
            running.questions.insert(id, question);
            self.input(process, Input::Client { id, request });
        }
    }

    /// Answers a call with what the loop of a member has said.
    pub(super) fn confirmed(&mut self, question: Question, by: Process, said: &Response) {
        let Question { from, call, lease } = question;
        let Some(view) = self.hosts[by.host].process(by).and_then(|r| r.view.clone()) else {
            return;
        };
        let answer = match lease {
            Some(lease) => answer(lease.reply(said)),
            None => M::confirmed(&view, said),
        };
        if lease.is_none() && self.current(from.host) == Some(from) {
            self.oracles.said_members(from.host, call, &view);
        }
        let (wait, _) = self.network.delay(&mut self.chances.network);
        let (lost, cut) = (self.loses_call(), self.network.is_cut(by.host, from.host));
        if !lost && !cut {
            let input = Box::new(Input::Http { call, result: Ok(answer) });
            self.queue.push(self.time + wait, Event::Input(from, input));
        }
    }

    /// Answers a node's DNS lookup.
    pub(super) fn look_up(&mut self, process: Process, call: CallId, query: &Query) {
        let (answer, wrong) = self.dns.answer(process.host, query);
        if let Some(running) = self.hosts[process.host].process(process) {
            running.reasons.looked_up(wrong);
        }
        self.stats.names_wrong += u64::from(wrong);
        let (delay, _) = self.network.delay(&mut self.chances.network);
        let wait = if self.dns.is_silent(process.host) { RESOLVER_TIMEOUT } else { delay };
        let input = Box::new(Input::Dns { call, answer });
        self.queue.push(self.time + wait, Event::Input(process, input));
    }

    /// Tells a member which peer has connected to it.
    fn meet(&mut self, met: Process, by: Process) {
        let (Some(peer), Some(own)) =
            (self.host_states[by.host].member, self.host_states[met.host].member)
        else {
            return;
        };
        let said = self.said(by, own);
        self.input(met, Input::Met { peer, said });
    }

    /// Reports a change of a connection to the node, if it still has that peer.
    pub(super) fn link_news(&mut self, process: Process, to: To, event: LinkEvent) {
        let Some(running) = self.hosts[process.host].process(process) else { return };
        let peer = to.peer;
        if running.link(to).is_some() {
            self.input(process, Input::Link { peer, event });
            // The peers identify themselves only if the connection has reached the intended member.
            if event == LinkEvent::Connected
                && self.host_states[to.host].member == Some(peer)
                && let Some(met) = self.current(to.host)
            {
                if let Some(own) = self.host_states[process.host].member {
                    let said = self.said(met, own);
                    self.input(process, Input::Met { peer, said });
                }
                self.meet(met, process);
            }
        }
    }
}
