//! Carries out the outputs of the node.

use std::future::Future;
use std::sync::Arc;

use quorate_core::api::budget::Budget;
use quorate_core::base::disk::Op;
use quorate_core::base::dns::DnsQuery;
use quorate_core::base::http::Call;
use quorate_core::base::id::CallId;
use quorate_core::base::time::Now;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::interface::{Exit, Input, LinkEvent, ListenError, Output, Task};
use quorate_core::raft::Message;

use super::inbox::InputBatch;
use super::replies::ReplyRouter;
use crate::bind::bind;
use crate::client::{self, Audience};
use crate::discovery_service::{self, DiscoveryHandler};
use crate::http::{self, Admission, Service};
use crate::log::{self, MemberNames};
use crate::mailbox::ClientRequest;
use crate::metrics::NodeMetrics;
use crate::outbound;
use crate::peer::{self, Links};
use crate::platform::{Disk as _, Platform};
use crate::readiness::{self, ReadinessListener};
use crate::shared::Shared;
use crate::shutdown::TaskGroup;

/// Everything outside the node that its outputs reach.
pub(super) struct Effects<P: Platform> {
    platform: P,
    tasks: TaskGroup,
    shared: Shared,
    replies: ReplyRouter,
    links: Links<P>,
    disk: P::Disk,
    ops: Vec<Op>,
    feedback: Vec<Input>,
    listener: Option<ReadinessListener>,
}

impl<P: Platform> Effects<P> {
    pub(super) fn new(
        platform: P,
        tasks: TaskGroup,
        shared: Shared,
        disk: P::Disk,
        listener: Option<ReadinessListener>,
    ) -> Self {
        let links = Links::new(platform.clone(), tasks.clone(), shared.clone());
        let replies = ReplyRouter::default();
        let (ops, feedback) = (Vec::new(), Vec::new());
        Self { platform, tasks, shared, replies, links, disk, ops, feedback, listener }
    }

    pub(super) fn into_disk(self) -> P::Disk {
        self.disk
    }

    /// Passes inputs to the node: first those that came from carrying out outputs, then the batch,
    /// with completions before peers before clients. Skips clients that are gone.
    pub(super) fn feed_inputs(
        &mut self,
        now: Now,
        batch: &mut InputBatch,
        mut handle: impl FnMut(Input),
    ) {
        let metrics = &self.shared.metrics;
        for input in self.feedback.drain(..) {
            record_input(metrics, now, &input);
            handle(input);
        }
        for input in batch.control.drain(..) {
            // The node has already forgotten a client that has its answer.
            let stale = matches!(input, Input::Gone { id } if !self.replies.remove(id));
            if !stale {
                record_input(metrics, now, &input);
                handle(input);
            }
        }
        for (message, intro) in batch.peers.drain(..) {
            metrics.record_received(now, &message);
            handle(Input::Peer { message, said: intro });
        }
        for ClientRequest { id, started, request, reply } in batch.clients.drain(..) {
            if self.replies.register(id, started, reply) {
                handle(Input::Client { id, request });
            }
        }
    }

    /// Whether carrying out outputs has produced inputs.
    pub(super) const fn has_feedback(&self) -> bool {
        !self.feedback.is_empty()
    }

    /// Whether parts of answers wait for the next turn.
    pub(super) fn has_backlog(&self) -> bool {
        self.replies.has_backlog()
    }

    /// Carries out all outputs in order. Returns the exit if one of them is the halt. The disk gets
    /// its operations in one batch at the end, and nothing here waits for them.
    pub(super) fn execute_all(&mut self, now: Now, outputs: &mut Vec<Output>) -> Option<Exit> {
        let mut exit = None;
        for output in outputs.drain(..) {
            match output {
                Output::Halt(halt) => {
                    exit = Some(halt);
                    break;
                }
                other => self.execute(now, other),
            }
        }
        if !self.ops.is_empty() {
            self.disk.submit(std::mem::take(&mut self.ops));
        }
        // The loop counts for all connections, because they would wait for each other.
        let pending = self.replies.pending_count();
        self.shared.metrics.record_responses(now.mono, pending, self.replies.ready_start_times());
        // The disk is already at work when the clients begin to move.
        match exit {
            Some(_) => self.replies.flush(),
            None => self.replies.end_turn(&mut self.feedback),
        }
        exit
    }

    fn execute(&mut self, now: Now, output: Output) {
        match output {
            Output::Send(message) => {
                self.shared.metrics.record_sent(now, &message);
                self.send(message);
            }
            Output::Reply { id, response, last } => {
                let published = &self.shared.published;
                let clock = || published.with_view(|view| view.clock.read(now)).unwrap_or(now.wall);
                self.feedback.extend(self.replies.enqueue(id, response, last, clock));
            }
            Output::Disk(op) => {
                self.shared.metrics.record_disk_start(now, &op);
                self.ops.push(op);
            }
            Output::Http { call, request } => self.spawn_call(call, request),
            Output::Dns { call, query } => self.resolve(call, query),
            Output::Compute { call, task } => self.compute(call, task),
            Output::Listen { peer, client } => self.listen(peer, client),
            Output::Peers(peers) => self.links.set_peers(peers),
            Output::Route(routes) => self.shared.published.set_routes(routes),
            Output::Publish(view) => self.shared.published.publish(view),
            Output::Note(note) => {
                self.shared.metrics.record_note(now, &note);
                if !super::memory_limit::log(&note, self.shared.options.v3.quota) {
                    log::note_with_names(&note, MemberNames::new(&self.shared));
                }
                if let Some(listener) = &self.listener {
                    readiness::notify(listener, &note);
                }
            }
            // `execute_all` handles it.
            Output::Halt(_) => {}
        }
    }

    fn send(&mut self, message: Message) {
        let peer = message.to;
        if let Err(event) = self.links.send(message) {
            self.feedback.push(Input::Link { peer, event });
        }
    }

    fn spawn_call(&self, call: CallId, request: Call) {
        let (platform, tasks) = (self.platform.clone(), self.tasks.clone());
        self.spawn_input(async move {
            let result = outbound::call(&platform, &tasks, request).await;
            Input::Http { call, result }
        });
    }

    fn resolve(&self, call: CallId, query: DnsQuery) {
        let platform = self.platform.clone();
        self.spawn_input(async move { Input::Dns { call, answer: platform.resolve(query).await } });
    }

    fn compute(&self, call: CallId, task: Task) {
        let platform = self.platform.clone();
        self.spawn_input(
            async move { Input::Computed { call, result: platform.compute(task).await } },
        );
    }

    fn listen(&self, peer: Vec<Url>, client: Vec<Url>) {
        let (platform, tasks) = (self.platform.clone(), self.tasks.clone());
        let port = client::ClientPort::new(platform.clone(), tasks.clone(), self.shared.clone());
        let Some(rules) = self.shared.options.tokens.clone() else {
            return self.serve(peer, client, |audience| port.clone().with_audience(audience));
        };
        let handler = DiscoveryHandler::new(rules);
        tasks.spawn(&platform, handler.clone().sweep(platform.clone(), port.clone()));
        let port = discovery_service::DiscoveryPort::new(
            platform,
            self.shared.options.clone(),
            handler,
            port,
        );
        self.serve(peer, client, |audience| port.clone().with_audience(audience));
    }

    /// Serves peers, and clients with the ports that `port` returns.
    fn serve<S: Service>(&self, peer: Vec<Url>, client: Vec<Url>, port: impl Fn(Audience) -> S) {
        let ports = Ports {
            platform: self.platform.clone(),
            tasks: self.tasks.clone(),
            shared: self.shared.clone(),
            peers: (peer, self.links.port()),
            clients: (client, port(Audience::Clients)),
            metrics_port: port(Audience::Metrics),
        };
        self.spawn_input(async move { Input::Listening { result: ports.open().await } });
    }

    /// Runs a task that produces an input. It is dropped once the node has halted, so that a silent
    /// name server does not hold up the stop.
    fn spawn_input(&self, task: impl Future<Output = Input> + Send + 'static) {
        let control = self.shared.mailbox.control.clone();
        let tasks = self.tasks.clone();
        self.tasks.spawn(&self.platform, async move {
            tokio::select! {
                biased;
                input = task => drop(control.send(input)),
                () = tasks.draining() => {}
            }
        });
    }
}

/// Counts ended disk operations and unreachable peers.
fn record_input(metrics: &NodeMetrics, now: Now, input: &Input) {
    match input {
        Input::Disk(done) => metrics.record_disk_done(now, done),
        Input::Link { peer, event: LinkEvent::Unreachable } => metrics.record_lost(*peer),
        _ => {}
    }
}

/// All ports of a node.
struct Ports<P: Platform, S> {
    platform: P,
    tasks: TaskGroup,
    shared: Shared,
    peers: (Vec<Url>, peer::PeerPort<P>),
    clients: (Vec<Url>, S),
    metrics_port: S,
}

impl<P: Platform, S: Service> Ports<P, S> {
    /// Binds all ports before any is served, so that a port that is taken is noticed first.
    async fn open(self) -> Result<(), ListenError> {
        let limits = self.shared.options.limits;
        let (peer_urls, peer_port) = &self.peers;
        let (client_urls, client_port) = &self.clients;
        let metrics_urls = &self.shared.options.metrics_urls;
        let peers = bind(&self.platform, peer_urls, TlsRole::Peer).await?;
        let clients = bind(&self.platform, client_urls, TlsRole::Client).await?;
        let metrics_listeners = bind(&self.platform, metrics_urls, TlsRole::Client).await?;

        let admission = Admission::new(peer::port_limits(&limits));
        for listener in peers {
            let serve = self.listen(listener, &admission, peer_port);
            let published = Arc::clone(&self.shared.published);
            // A proxy has no peers, so it releases the addresses.
            self.tasks.spawn(&self.platform, async move {
                tokio::select! {
                    biased;
                    () = serve => {}
                    () = published.wait_for_proxy() => {}
                }
            });
        }
        let port_limits = client::port_limits(&limits, self.shared.resources);
        // Metrics are needed most when the clients have used up their memory.
        let metrics_budget = Budget::new(self.shared.budget.limit() / 8);
        for (listeners, port, budget) in [
            (metrics_listeners, &self.metrics_port, metrics_budget),
            (clients, client_port, self.shared.budget.clone()),
        ] {
            let admission = Admission::with_budget(port_limits, budget);
            for listener in listeners {
                let serve = self.listen(listener, &admission, port);
                self.tasks.spawn(&self.platform, serve);
            }
            let (published, tasks) = (Arc::clone(&self.shared.published), self.tasks.clone());
            self.tasks.spawn(&self.platform, async move {
                tokio::select! {
                    biased;
                    () = tasks.draining() => {}
                    () = published.wait_for_proxy() => admission.lower_limit(limits.forwarded),
                }
            });
        }
        Ok(())
    }

    fn listen<T: Service>(
        &self,
        listener: P::Listener,
        admission: &Admission,
        port: &T,
    ) -> impl Future<Output = ()> + Send + 'static {
        let (platform, tasks) = (self.platform.clone(), self.tasks.clone());
        http::listen(platform, tasks, listener, admission.clone(), port.clone())
    }
}
