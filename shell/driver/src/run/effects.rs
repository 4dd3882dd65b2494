//! Carries out the outputs of the node.

use std::future::Future;
use std::sync::Arc;

use quorate_core::api::budget::Budget;
use quorate_core::base::disk::Op;
use quorate_core::base::dns::Query;
use quorate_core::base::http::Call;
use quorate_core::base::id::CallId;
use quorate_core::base::time::Now;
use quorate_core::base::tls::Role;
use quorate_core::base::url::Url;
use quorate_core::interface::{Exit, Input, LinkEvent, ListenError, Output, Task};
use quorate_core::raft::Message;

use super::inbox::Batch;
use super::replies::Replies;
use crate::bind::bind;
use crate::client::{self, Audience};
use crate::counted::Counted;
use crate::http::{self, Doors, Service};
use crate::life::Life;
use crate::log::{self, Names};
use crate::mailbox::Ask;
use crate::outcall;
use crate::peer::{self, Links};
use crate::platform::{Disk as _, Platform};
use crate::readiness::{self, ReadinessListener};
use crate::shared::Shared;
use crate::tokens::{self, Desk};

/// Everything outside the node that its outputs reach.
pub(super) struct Effects<P: Platform> {
    platform: P,
    life: Life,
    shared: Shared,
    replies: Replies,
    links: Links<P>,
    disk: P::Disk,
    ops: Vec<Op>,
    news: Vec<Input>,
    listener: Option<ReadinessListener>,
}

impl<P: Platform> Effects<P> {
    pub(super) fn new(
        platform: P,
        life: Life,
        shared: Shared,
        disk: P::Disk,
        listener: Option<ReadinessListener>,
    ) -> Self {
        let links = Links::new(platform.clone(), life.clone(), shared.clone());
        let replies = Replies::default();
        let (ops, news) = (Vec::new(), Vec::new());
        Self { platform, life, shared, replies, links, disk, ops, news, listener }
    }

    pub(super) fn into_disk(self) -> P::Disk {
        self.disk
    }

    /// Passes inputs to the node: first those that came from carrying out outputs, then the batch,
    /// with completions before peers before clients. Skips clients that are gone.
    pub(super) fn admit(&mut self, now: Now, batch: &mut Batch, mut handle: impl FnMut(Input)) {
        let counted = &self.shared.counted;
        for input in self.news.drain(..) {
            count(counted, now, &input);
            handle(input);
        }
        for input in batch.control.drain(..) {
            // The node has already forgotten a client that has its answer.
            let stale = matches!(input, Input::Gone { id } if !self.replies.forget(id));
            if !stale {
                count(counted, now, &input);
                handle(input);
            }
        }
        for (message, said) in batch.peers.drain(..) {
            counted.received(now, &message);
            handle(Input::Peer { message, said });
        }
        for Ask { id, began, request, reply } in batch.clients.drain(..) {
            if self.replies.admit(id, began, reply) {
                handle(Input::Client { id, request });
            }
        }
    }

    /// Whether carrying out outputs has produced inputs.
    pub(super) const fn has_news(&self) -> bool {
        !self.news.is_empty()
    }

    /// Whether parts of answers wait for the next turn.
    pub(super) fn has_late(&self) -> bool {
        self.replies.has_late()
    }

    /// Carries out all outputs in order. Returns the exit if one of them is the halt. The disk gets
    /// its operations in one batch at the end, and nothing here waits for them.
    pub(super) fn perform(&mut self, now: Now, outputs: &mut Vec<Output>) -> Option<Exit> {
        let mut exit = None;
        for output in outputs.drain(..) {
            match output {
                Output::Halt(halt) => {
                    exit = Some(halt);
                    break;
                }
                other => self.carry_out(now, other),
            }
        }
        if !self.ops.is_empty() {
            self.disk.submit(std::mem::take(&mut self.ops));
        }
        // The loop counts for all connections, because they would wait for each other.
        let waiting = self.replies.waiting();
        self.shared.counted.answered(now.mono, waiting, self.replies.answered());
        // The disk is already at work when the clients begin to move.
        match exit {
            Some(_) => self.replies.flush(),
            None => self.replies.end_turn(&mut self.news),
        }
        exit
    }

    fn carry_out(&mut self, now: Now, output: Output) {
        match output {
            Output::Send(message) => {
                self.shared.counted.sent(now, &message);
                self.send(message);
            }
            Output::Reply { id, response, last } => {
                let published = &self.shared.published;
                let clock = || published.look(|view| view.clock.read(now)).unwrap_or(now.wall);
                self.news.extend(self.replies.take(id, response, last, clock));
            }
            Output::Disk(op) => {
                self.shared.counted.began(now, &op);
                self.ops.push(op);
            }
            Output::Http { call, request } => self.call(call, request),
            Output::Dns { call, query } => self.look_up(call, query),
            Output::Compute { call, task } => self.compute(call, task),
            Output::Listen { peer, client } => self.listen(peer, client),
            Output::Peers(peers) => self.links.set(peers),
            Output::Route(routes) => self.shared.published.route(routes),
            Output::Publish(view) => self.shared.published.publish(view),
            Output::Note(note) => {
                self.shared.counted.note(now, &note);
                if !super::memory_limit::log(&note, self.shared.options.v3.quota) {
                    log::told(&note, Names::new(&self.shared));
                }
                if let Some(listener) = &self.listener {
                    readiness::tell(listener, &note);
                }
            }
            // `perform` handles it.
            Output::Halt(_) => {}
        }
    }

    fn send(&mut self, message: Message) {
        let peer = message.to;
        if let Err(event) = self.links.send(message) {
            self.news.push(Input::Link { peer, event });
        }
    }

    fn call(&self, call: CallId, request: Call) {
        let (platform, life) = (self.platform.clone(), self.life.clone());
        self.report(async move {
            let result = outcall::call(&platform, &life, request).await;
            Input::Http { call, result }
        });
    }

    fn look_up(&self, call: CallId, query: Query) {
        let platform = self.platform.clone();
        self.report(async move { Input::Dns { call, answer: platform.resolve(query).await } });
    }

    fn compute(&self, call: CallId, task: Task) {
        let platform = self.platform.clone();
        self.report(async move { Input::Computed { call, result: platform.compute(task).await } });
    }

    fn listen(&self, peer: Vec<Url>, client: Vec<Url>) {
        let (platform, life) = (self.platform.clone(), self.life.clone());
        let port = client::Port::new(platform.clone(), life.clone(), self.shared.clone());
        let Some(rules) = self.shared.options.tokens.clone() else {
            return self.serve(peer, client, |audience| port.clone().serving(audience));
        };
        let desk = Desk::new(rules);
        life.spawn(&platform, desk.clone().sweep(platform.clone(), port.clone()));
        let port = tokens::Port::new(platform, self.shared.options.clone(), desk, port);
        self.serve(peer, client, |audience| port.clone().serving(audience));
    }

    /// Serves peers, and clients with the ports that `port` returns.
    fn serve<S: Service>(&self, peer: Vec<Url>, client: Vec<Url>, port: impl Fn(Audience) -> S) {
        let ports = Ports {
            platform: self.platform.clone(),
            life: self.life.clone(),
            shared: self.shared.clone(),
            peers: (peer, self.links.port()),
            clients: (client, port(Audience::Clients)),
            observers: port(Audience::Observers),
        };
        self.report(async move { Input::Listening { result: ports.open().await } });
    }

    /// Runs a task that produces an input. It is dropped once the node has halted, so that a silent
    /// name server does not hold up the stop.
    fn report(&self, task: impl Future<Output = Input> + Send + 'static) {
        let control = self.shared.mailbox.control.clone();
        let life = self.life.clone();
        self.life.spawn(&self.platform, async move {
            tokio::select! {
                biased;
                input = task => drop(control.send(input)),
                () = life.draining() => {}
            }
        });
    }
}

/// Counts ended disk operations and unreachable peers.
fn count(counted: &Counted, now: Now, input: &Input) {
    match input {
        Input::Disk(done) => counted.ended(now, done),
        Input::Link { peer, event: LinkEvent::Unreachable } => counted.lost(*peer),
        _ => {}
    }
}

/// All ports of a node.
struct Ports<P: Platform, S> {
    platform: P,
    life: Life,
    shared: Shared,
    peers: (Vec<Url>, peer::Port<P>),
    clients: (Vec<Url>, S),
    observers: S,
}

impl<P: Platform, S: Service> Ports<P, S> {
    /// Binds all ports before any is served, so that a port that is taken is noticed first.
    async fn open(self) -> Result<(), ListenError> {
        let limits = self.shared.options.limits;
        let (peer_urls, peer_port) = &self.peers;
        let (client_urls, client_port) = &self.clients;
        let metrics_urls = &self.shared.options.metrics_urls;
        let peers = bind(&self.platform, peer_urls, Role::Peer).await?;
        let clients = bind(&self.platform, client_urls, Role::Client).await?;
        let observers = bind(&self.platform, metrics_urls, Role::Client).await?;

        let doors = Doors::new(peer::door(&limits));
        for listener in peers {
            let serve = self.listen(listener, &doors, peer_port);
            let published = Arc::clone(&self.shared.published);
            // A proxy has no peers, so it releases the addresses.
            self.life.spawn(&self.platform, async move {
                tokio::select! {
                    biased;
                    () = serve => {}
                    () = published.forwards() => {}
                }
            });
        }
        let door = client::door(&limits, self.shared.resources);
        // Metrics are needed most when the clients have used up their memory.
        let observer_budget = Budget::new(self.shared.budget.limit() / 8);
        for (listeners, port, budget) in [
            (observers, &self.observers, observer_budget),
            (clients, client_port, self.shared.budget.clone()),
        ] {
            let doors = Doors::with_budget(door, budget);
            for listener in listeners {
                let serve = self.listen(listener, &doors, port);
                self.life.spawn(&self.platform, serve);
            }
            let (published, life) = (Arc::clone(&self.shared.published), self.life.clone());
            self.life.spawn(&self.platform, async move {
                tokio::select! {
                    biased;
                    () = life.draining() => {}
                    () = published.forwards() => doors.narrow(limits.forwarded),
                }
            });
        }
        Ok(())
    }

    fn listen<T: Service>(
        &self,
        listener: P::Listener,
        doors: &Doors,
        port: &T,
    ) -> impl Future<Output = ()> + Send + 'static {
        let (platform, life) = (self.platform.clone(), self.life.clone());
        http::listen(platform, life, listener, doors.clone(), port.clone())
    }
}
