//! Clients of the v3 API. They send one request after the other, each to a member of their choice,
//! and give up soon. Watchers follow the views of one member.

mod calls;
mod forwarded;
mod watchers;

use quorate_core::base::id::ClientId;
use quorate_core::interface::v3::{self, Ask, Refused, Told, Write};
use quorate_core::interface::{Failure, Input, Request, Response};
use quorate_core::messages::kv::{self, RangeRequest};

use super::event::Event;
use super::world::{MS, World};
use crate::chance::{Chance, Stream};
use crate::machine::Machine;
use crate::options::Options;
use crate::oracle::v3::Keyspaces;
use crate::record::{End, What, Who, brief};
use crate::workload::v3::{self as workload, Asked, Outcome, Workload};

pub(super) use calls::Call;
pub(super) use forwarded::{Question, lease_question};

/// The clients of the v3 API in a run.
#[derive(Debug)]
pub(super) struct Clients {
    clients: Vec<Client>,
    workloads: Vec<Box<dyn Workload>>,
    watchers: Vec<watchers::Watcher>,
    chance: Chance,
    /// Whether a write was both requested and acknowledged in the liveness phase.
    progress: bool,
    /// Whether a client has ended its work in the liveness phase.
    at_rest: bool,
}

/// One client.
#[derive(Debug)]
struct Client {
    /// The number of its workload, and its own number there.
    workload: usize,
    number: usize,
    /// How many requests it has made.
    turn: u64,
    /// The request whose answer it is waiting for.
    waits: Option<Waits>,
}

#[derive(Clone, Debug)]
struct Waits {
    called: u64,
    host: usize,
    id: ClientId,
    asked: Asked,
}

/// What happens to a client or watcher with this number.
#[derive(Debug)]
pub(super) enum Happening {
    /// The client sends its next request.
    Act(usize),
    /// The client's request reaches its host.
    Arrive { client: usize, turn: u64 },
    /// The client receives an answer, or learns that none will come.
    Ended { client: usize, turn: u64, outcome: Box<Outcome> },
    /// The client's timeout.
    GiveUp { client: usize, turn: u64 },
    /// The watcher is ready for more.
    Look(usize),
    /// A call that waits for a key looks at it again.
    Wake(Box<Call>),
}

impl Happening {
    /// A number that distinguishes it from others, for the digest of the run.
    pub(super) const fn number(&self) -> usize {
        match self {
            Self::Act(client) => *client,
            Self::Arrive { client, .. } => 1000 + *client,
            Self::Ended { client, .. } => 2000 + *client,
            Self::GiveUp { client, .. } => 3000 + *client,
            Self::Look(watcher) => 4000 + *watcher,
            Self::Wake(_) => 5000,
        }
    }
}

impl Clients {
    pub(super) fn new(options: &Options, seed: u64) -> Self {
        let (workloads, counts): (Vec<_>, Vec<_>) = workload::all(options).into_iter().unzip();
        let all = counts.into_iter().enumerate();
        let all = all.flat_map(|(work, count)| (0..count as usize).map(move |n| (work, n)));
        let new = |(workload, number)| Client { workload, number, turn: 0, waits: None };
        Self {
            clients: all.map(new).collect(),
            workloads,
            watchers: (0..options.v3_watchers).map(|_| watchers::Watcher::default()).collect(),
            chance: Chance::new(seed, Stream::V3),
            progress: false,
            at_rest: false,
        }
    }
}

impl<M: Machine> World<M> {
    pub(super) fn begin_v3(&mut self) {
        for client in 0..self.v3.clients.len() {
            let at = self.v3.chance.below(3000 * MS);
            self.queue.push(at, Event::V3(Happening::Act(client)));
        }
        for watcher in 0..self.v3.watchers.len() {
            let at = self.v3.chance.below(3000 * MS);
            self.queue.push(at, Event::V3(Happening::Look(watcher)));
        }
    }

    pub(super) fn happen_v3(&mut self, happening: Happening) {
        match happening {
            Happening::Act(client) => self.act_v3(client),
            Happening::Arrive { client, turn } => self.arrive_v3(client, turn),
            Happening::Ended { client, turn, outcome } => self.ended_v3(client, turn, &outcome),
            Happening::GiveUp { client, turn } => self.give_up_v3(client, turn),
            Happening::Look(watcher) => self.look(watcher),
            Happening::Wake(call) => self.wake_call(*call),
        }
    }

    /// Sends the next request of each client that waits for nothing.
    pub(super) fn act_all_v3(&mut self) {
        (0..self.v3.clients.len()).for_each(|client| self.act_v3(client));
    }

    fn act_v3(&mut self, number: usize) {
        let over = self.progress && self.healthy.is_some() && !self.owes_progress_v3();
        self.v3.at_rest |= over;
        if self.quiet || over || self.v3.clients[number].waits.is_some() {
            return;
        }
        let host = self.host_for_v3();
        let id = self.next_request();
        let Clients { clients, workloads, chance, .. } = &mut self.v3;
        let client = &mut clients[number];
        let asked = workloads[client.workload].next(client.number, chance);
        client.turn += 1;
        let turn = client.turn;
        self.oracles.keyspaces().asked(&asked);
        self.recorder.add(self.time, self.who_v3(number), || What::Ask {
            host,
            request: brief(&asked),
            watch: false,
        });
        self.v3.clients[number].waits = Some(Waits { called: self.time, host, id, asked });
        let late = self.time + self.options.client_timeout_ms * MS;
        self.queue.push(late, Event::V3(Happening::GiveUp { client: number, turn }));
        let at = self.time + self.delay_v3();
        self.queue.push(at, Event::V3(Happening::Arrive { client: number, turn }));
    }

    fn host_for_v3(&mut self) -> usize {
        let drawn = self.v3.chance.index(self.candidates());
        self.candidate(drawn)
    }

    fn delay_v3(&mut self) -> u64 {
        MS / 10 + self.v3.chance.wait(MS / 2)
    }

    /// How the recording names a client.
    const fn who_v3(&self, number: usize) -> Who {
        Who::Client(self.clients.len() + number)
    }

    fn arrive_v3(&mut self, number: usize, turn: u64) {
        let client = &self.v3.clients[number];
        let waits = client.waits.clone().filter(|_| client.turn == turn);
        let Some(Waits { host, id, asked, .. }) = waits else { return };
        let Some(running) = self.hosts[host].running.as_mut().filter(|r| r.listening) else {
            return self.end_soon_v3(number, turn, Outcome::Refused(None));
        };
        let ask = match asked {
            Asked::Write(proposal) => {
                Ask::Write(Write { proposal, user: String::new(), auth_revision: 0 })
            }
            Asked::Read(_) => Ask::Latest,
            Asked::KeepAlive(lease) => {
                self.oracles.keyspaces().renewal_arrived(host, id, lease, self.time);
                Ask::KeepAlive(lease)
            }
            Asked::TimeToLive(id) => Ask::TimeToLive(id),
            Asked::Serializable(_) | Asked::Call(_) if running.paused.is_some() => return,
            Asked::Call(request) => {
                let Some(process) = self.current(host) else { return };
                return self.begin_call(calls::Origin { process, client: number, turn }, request);
            }
            Asked::Serializable(request) => {
                let ready = running.view.as_ref().is_some_and(|view| view.ready);
                let outcome =
                    if ready { self.read_v3(host, &request) } else { Outcome::Refused(None) };
                return self.end_soon_v3(number, turn, outcome);
            }
        };
        running.requests_v3.insert(id, (number, turn));
        if let Some(process) = self.current(host) {
            self.input(process, Input::Client { id, request: Request::V3(Box::new(ask)) });
        }
    }

    /// Reads from the last published view of a member.
    fn read_v3(&mut self, host: usize, request: &RangeRequest) -> Outcome {
        let view = self.hosts[host].running.as_ref().and_then(|running| running.view.clone());
        let Some(view) = view else { return Outcome::Unknown };
        let revision = view.keys.revision();
        match view.keys.range(request) {
            Ok(response) => {
                let verdict = self.oracles.keyspaces().shown(host, request, &response, revision);
                self.check(verdict);
                Outcome::Read { response, revision }
            }
            Err(error) => Outcome::Refused(Some(Refused::Keys(error))),
        }
    }

    pub(super) fn end_soon_v3(&mut self, client: usize, turn: u64, outcome: Outcome) {
        let at = self.time + self.delay_v3();
        let outcome = Box::new(outcome);
        self.queue.push(at, Event::V3(Happening::Ended { client, turn, outcome }));
    }

    /// Sends a node's answer to a client. If it is lost, the client waits in vain.
    pub(super) fn answer_v3(
        &mut self,
        host: usize,
        (number, turn): (usize, u64),
        response: Response,
    ) {
        let client = &self.v3.clients[number];
        let asked = client.waits.as_ref().filter(|_| client.turn == turn).map(|w| w.asked.clone());
        let outcome = match response {
            Response::V3(Told::Written { outcome, revision }) => {
                let wrote = has_written(&outcome);
                let verdict = self.oracles.keyspaces().written(host, revision, wrote);
                self.check(verdict);
                Outcome::Written { outcome, revision }
            }
            Response::V3(Told::Latest) => match asked {
                Some(Asked::Read(request)) => self.read_v3(host, &request),
                _ => return,
            },
            Response::V3(Told::Lease(told)) => Outcome::Lease(told),
            Response::V3(Told::Refused(refused)) => Outcome::Refused(Some(refused)),
            Response::Failed(
                Failure::TooManyRequests
                | Failure::NoSpace
                | Failure::NoFiles
                | Failure::StoreFull
                | Failure::UnknownMethod,
            ) => Outcome::Refused(None),
            _ => Outcome::Unknown,
        };
        let lost = self.healthy.is_none() && self.v3.chance.hit(self.options.client_loss_ppm);
        if !lost {
            self.end_soon_v3(number, turn, outcome);
        }
    }

    /// Ends a client's request, with its answer or with an unknown outcome.
    pub(super) fn ended_v3(&mut self, number: usize, turn: u64, outcome: &Outcome) {
        let client = &mut self.v3.clients[number];
        if client.turn != turn {
            return;
        }
        let (workload, own) = (client.workload, client.number);
        let Some(Waits { called, asked, .. }) = client.waits.take() else { return };
        self.recorder.add(self.time, self.who_v3(number), || {
            let end = match outcome {
                Outcome::Refused(_) => End::Refused,
                Outcome::Unknown => End::Unknown,
                _ => End::Done,
            };
            What::Answer { end, answer: brief(outcome) }
        });
        self.stats.answered_v3(&asked, outcome);
        let is_write = matches!(outcome, Outcome::Written { .. });
        self.v3.progress |= is_write && self.healthy.is_some() && called >= self.calm_since;
        let now = self.time;
        let verdict = self.oracles.keyspaces().answered(&asked, called, now, outcome);
        let work = &mut self.v3.workloads[workload];
        let verdict = verdict.and_then(|()| work.ended(own, called, now, outcome));
        let hurries = is_write && work.hurries(own);
        self.check(verdict);
        let pause = if self.healthy.is_some() { 50 } else { self.options.think_mean_ms };
        let wait = if hurries { 0 } else { self.v3.chance.wait(pause * MS) };
        self.queue.push(self.time + wait, Event::V3(Happening::Act(number)));
    }

    fn give_up_v3(&mut self, number: usize, turn: u64) {
        let client = &self.v3.clients[number];
        let waits = client.waits.as_ref().filter(|_| client.turn == turn);
        let Some((host, id)) = waits.map(|waits| (waits.host, waits.id)) else { return };
        if let Some(process) = self.current(host) {
            let running = self.hosts[host].process(process);
            if running.is_some_and(|r| r.requests_v3.remove(&id).is_some()) {
                self.input(process, Input::Gone { id });
            }
        }
        self.ended_v3(number, turn, &Outcome::Unknown);
    }

    /// Ends the requests of all clients.
    pub(super) fn drop_requests_v3(&mut self) {
        for number in 0..self.v3.clients.len() {
            self.give_up_v3(number, self.v3.clients[number].turn);
        }
    }

    /// Whether a write must still be acknowledged in the liveness phase. The cluster switches to the
    /// v3 API only once all members were seen.
    fn owes_progress_v3(&self) -> bool {
        let Some(healthy) = self.healthy.as_ref().filter(|_| !self.v3.progress) else {
            return false;
        };
        let mut views = healthy.iter().filter_map(|host| self.hosts[*host].view());
        self.options.writes_v3()
            && views.any(|view| view.has_v3 || view.cluster.members.len() == healthy.len())
    }

    /// Lets the clients go on that had nothing left to do, if the cluster has switched since.
    pub(super) fn rouse_v3(&mut self) {
        if self.v3.at_rest && self.owes_progress_v3() {
            self.v3.at_rest = false;
            self.act_all_v3();
        }
    }

    /// Describes what the v3 API still lacks in the liveness phase.
    pub(super) fn missing_v3(&self, healthy: &[usize]) -> Option<String> {
        if self.owes_progress_v3() {
            return Some("no write of the v3 API was acknowledged".to_owned());
        }
        if self.v3.clients.iter().any(|client| client.waits.is_some()) {
            return Some("a client of the v3 API is waiting for an answer".to_owned());
        }
        let mut views = healthy.iter().filter_map(|host| self.hosts[*host].view());
        views.find_map(|view| Keyspaces::overdue(&view.keys))
    }

    /// Judges the answers, and the final state of the healthy members, once they have converged.
    pub(super) fn finish_v3(&mut self, healthy: &[usize]) {
        self.stats.leases_expired = self.oracles.keyspaces().expired_leases();
        if !healthy.is_empty() {
            self.follow_all();
        }
        let view = healthy.first().and_then(|host| self.hosts[*host].view());
        let keys = view.map(|view| view.keys.clone());
        let mut verdict = Ok(());
        for work in &mut self.v3.workloads {
            verdict = verdict.and_then(|()| work.finish(&mut self.stats, keys.as_ref()));
        }
        self.check(verdict);
    }
}

/// Whether a request has changed keys, by its answer. That of a revoked lease does not tell.
fn has_written(outcome: &v3::Outcome) -> bool {
    match outcome {
        v3::Outcome::Put(_) => true,
        v3::Outcome::DeleteRange(response) => response.deleted > 0,
        v3::Outcome::Txn(response) => {
            let mut parts = response.responses.iter().filter_map(|part| part.response.as_ref());
            parts.any(|part| matches!(part, kv::Outcome::Put(_)))
        }
        _ => false,
    }
}
