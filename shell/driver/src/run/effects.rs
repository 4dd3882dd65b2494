//! Executes the node's outputs: network, disk, client responses and log lines.

use std::sync::Arc;

use quorate_core::api::audit::quota::AuditClass;
use quorate_core::api::audit::{access_lines, lease_lines};
use quorate_core::api::peer::secret;
use quorate_core::base::disk::Op;
use quorate_core::base::dns::DnsQuery;
use quorate_core::base::http::Call;
use quorate_core::base::id::CallId;
use quorate_core::base::note::Note;
use quorate_core::base::peer_secret::PeerSecret;
use quorate_core::base::thresholds::{Threshold, Thresholds};
use quorate_core::base::time::{Duration, Instant, Now};
use quorate_core::base::url::Url;
use quorate_core::interface::{Exit, Input, LinkEvent, Output, PeerMessage, Task, View};

use super::inbox::InputBatch;
use super::peer_service::PeerService;
use super::ports::Ports;
use super::replies::ReplyRouter;
use crate::channels::mailbox::ClientRequest;
use crate::client::{self, Audience};
use crate::concurrency::sync::lock;
use crate::control::readiness::ReadinessReporter;
use crate::discovery_service::{DiscoveryHandler, DiscoveryPort};
use crate::http::Service;
use crate::log::{self, MemberNames};
use crate::metrics::NodeMetrics;
use crate::outbound::HttpClient;
use crate::peer::Links;
use crate::platform::{Disk as _, Platform};
use crate::shared::Shared;
use crate::shutdown::TaskGroup;

const SNAPSHOT_FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The resources that the node's outputs act on.
pub(super) struct Effects<P: Platform> {
    platform: P,
    tasks: TaskGroup,
    shared: Shared,
    replies: ReplyRouter,
    links: Links<P>,
    http: Arc<HttpClient<P>>,
    disk: P::Disk,
    ops: Vec<Op>,
    feedback: Vec<Input>,
    readiness: ReadinessReporter,
    /// Whether the peer port admits strangers, as it was last reported to the node.
    admits_strangers: Option<bool>,
    /// When a failed snapshot was last logged.
    snapshot_failure_logged_at: Option<Instant>,
}

impl<P: Platform> Effects<P> {
    pub(super) fn new(
        platform: P,
        tasks: TaskGroup,
        shared: Shared,
        disk: P::Disk,
        readiness: ReadinessReporter,
    ) -> Self {
        let replies = ReplyRouter::new(shared.thresholds.clone());
        let http = Arc::new(HttpClient::in_group(platform.clone(), tasks.clone()));
        let links =
            Links::new(platform.for_peers(), tasks.clone(), shared.clone(), Arc::clone(&http));
        let ops = Vec::new();
        let feedback = Vec::new();
        Self {
            platform,
            tasks,
            shared,
            replies,
            links,
            http,
            disk,
            ops,
            feedback,
            readiness,
            admits_strangers: None,
            snapshot_failure_logged_at: None,
        }
    }

    pub(super) const fn thresholds(&self) -> &Thresholds {
        &self.shared.thresholds
    }

    pub(super) fn into_disk(self) -> P::Disk {
        self.disk
    }

    /// Passes inputs to the node in this order: feedback from the last outputs, control inputs,
    /// peer messages, client requests. Skips the requests of disconnected clients.
    pub(super) fn feed_inputs(
        &mut self,
        now: Now,
        batch: &mut InputBatch,
        mut handle: impl FnMut(Input),
    ) {
        let metrics = &self.shared.metrics;
        let first_sent = batch.clients.iter().find_map(|request| request.started);
        metrics.requests.begin_iteration(now.mono, first_sent);
        for input in self.feedback.drain(..) {
            record_input(metrics, now, &input);
            handle(input);
        }
        for input in batch.control.drain(..) {
            // The node has already forgotten a client that got its response.
            let stale = match input {
                Input::Gone { id } => !self.replies.remove(id),
                Input::Abandoned { id } => !self.replies.abandon(id),
                _ => false,
            };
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

    /// Whether executing the outputs has produced inputs.
    pub(super) const fn has_feedback(&self) -> bool {
        !self.feedback.is_empty()
    }

    /// Whether stream items are waiting for the next loop iteration.
    pub(super) fn has_backlog(&self) -> bool {
        self.replies.has_backlog()
    }

    /// Executes the outputs in order. Stops at `Output::Halt` and returns its exit. Disk operations
    /// are submitted as one batch at the end, without waiting for them.
    pub(super) fn execute_all(&mut self, now: Now, outputs: &mut Vec<Output>) -> Option<Exit> {
        let mut exit = None;
        for output in outputs.drain(..) {
            if let Output::Halt(halt) = output {
                exit = Some(halt);
                break;
            }
            self.execute(now, output);
        }
        self.readiness.report(&self.shared.published);
        if !self.ops.is_empty() {
            self.disk.submit(std::mem::take(&mut self.ops));
        }
        // The loop records these metrics, because the connection tasks would contend for the lock.
        let pending = self.replies.pending_count();
        self.shared.metrics.record_responses(now.mono, pending, self.replies.ready_start_times());
        self.shared.metrics.requests.end_iteration(now.mono, || self.platform.mono());
        // Responses go out last, so the disk is already working when the clients wake up.
        match exit {
            Some(_) => self.replies.flush(),
            None => self.replies.end_iteration(&mut self.feedback),
        }
        exit
    }

    fn execute(&mut self, now: Now, output: Output) {
        match output {
            Output::Send(PeerMessage::Raft(message)) => {
                self.shared.metrics.record_sent(now, &message);
                let peer = message.to;
                if let Err(event) = self.links.send(message) {
                    self.feedback.push(Input::Link { peer, event });
                }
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
            Output::Compute { call, task } => self.spawn_task(call, task),
            Output::Send(PeerMessage::EtcdSnapshot(snapshot)) => self.links.send_to_etcd(*snapshot),
            Output::Listen { peer, client } => self.listen(peer, client),
            Output::Peers(peers) => self.links.set_peers(peers),
            Output::Route(routes) => self.shared.published.set_routes(routes),
            Output::Publish(view) => {
                self.shared.metrics.capacity.record_view(now.mono, &self.shared.published);
                self.observe_compaction(now, &view);
                self.shared.published.with_view(|before| log::view_changes(before, &view));
                self.report_peer_port(&view);
                lock(&self.shared.changes).record(&view, now);
                self.audit(now, &view);
                self.publish(view);
            }
            Output::Note(note) => self.handle_note(now, &note),
            // `execute_all` handles a halt.
            Output::Halt(_) => {}
        }
    }

    fn handle_note(&mut self, now: Now, note: &Note) {
        match note {
            Note::BootstrapResumed { flags } => self.shared.config.resume(flags),
            // If the process is still here afterwards, the log asks the operator for the restart.
            Note::Restart(cause) => self.platform.restart(*cause),
            _ => {}
        }
        self.shared.metrics.record_note(now, note);
        self.shared.metrics.capacity.record_note(note, &self.shared.published);
        self.log_note(now.mono, note);
        if let Note::Applied { .. } = note {
            self.shared.metrics.record_apply(now.mono, self.platform.mono());
        }
        self.readiness.record_note(note);
    }

    /// Logs what was applied since the published view.
    fn audit(&self, now: Now, view: &View) {
        let Some(queue) = &self.shared.audit else { return };
        for line in lease_lines(view, now.wall) {
            queue.push(AuditClass::Success, &line, now.mono);
        }
        let lines = self.shared.published.with_view(|before| access_lines(before, view, now.wall));
        for line in lines.unwrap_or_default() {
            queue.push(AuditClass::AccessChange, &line, now.mono);
        }
    }

    /// Describes the peer port to a running member. A reload of the CAs can change that.
    fn report_peer_port(&mut self, view: &View) {
        let admits_strangers = self.shared.peer_access(&self.platform).admits_strangers();
        if view.said.boots.is_some()
            && self.admits_strangers.replace(admits_strangers) != Some(admits_strangers)
        {
            let spare = PeerSecret::new(self.platform.entropy());
            self.feedback.push(Input::PeerPort { spare, admits_strangers });
        }
    }

    /// A member with a full disk retries its snapshot each second, which would flood the log.
    fn log_note(&mut self, now: Instant, note: &Note) {
        let logged_at = &mut self.snapshot_failure_logged_at;
        if let Note::SnapshotFailed { .. } = note {
            if logged_at.is_some_and(|at| now.since(at) < SNAPSHOT_FAILURE_LOG_INTERVAL) {
                return;
            }
            *logged_at = Some(now);
        } else if let Note::SnapshotSaved { .. } = note {
            *logged_at = None;
        }
        log::note_with_names(note, MemberNames::new(&self.shared));
    }

    fn publish(&self, view: Arc<View>) {
        let Shared { published, budget, resources, eviction, thresholds, .. } = &self.shared;
        budget.update_loan(resources.lendable_bytes, &view);
        if budget.is_loan_exceeded() {
            eviction.notify_last();
        }
        let costly = published.view_if(|last| {
            let v2_bytes = last.store.bytes().saturating_sub(view.store.bytes()) as usize;
            thresholds.is_exceeded(Threshold::FreedKeys, last.keys.len().abs_diff(view.keys.len()))
                || thresholds.is_exceeded(Threshold::FreedV2Bytes, v2_bytes)
        });
        published.publish(view);
        if let Some(last) = costly {
            self.tasks.spawn(&self.platform, self.platform.run_blocking(|| drop(last)));
        }
    }

    /// Records a compaction that `view` is the first to show, and computes its checksum.
    fn observe_compaction(&self, now: Now, view: &View) {
        let Shared { published, metrics, .. } = &self.shared;
        let previous = published.with_view(|last| last.keys.compacted());
        let Some(previous) = previous.filter(|previous| *previous != view.keys.compacted()) else {
            return;
        };
        metrics.registry.keys.record_compaction(now.wall);
        let Some(task) = lock(&published.hashes).begin(previous, &view.keys) else { return };
        let runner = self.shared.task_runner(&self.platform);
        let published = Arc::clone(published);
        self.tasks.spawn(&self.platform, async move {
            let hashed = runner.run_for_client(task).await;
            lock(&published.hashes).finish(hashed.as_ref());
        });
    }

    fn spawn_task(&self, call: CallId, task: Task) {
        let runner = self.shared.task_runner(&self.platform);
        let control = self.shared.mailbox.control.clone();
        let (platform, metrics) = (self.platform.clone(), Arc::clone(&self.shared.metrics));
        self.tasks.spawn_cancelable(&self.platform, async move {
            let (started, applies_entries) = (platform.mono(), task.applies_entries());
            let Some(result) = runner.run(Some(call), task).await else { return };
            if applies_entries {
                metrics.requests.record_background_apply(started, platform.mono());
            }
            let _ = control.send(Input::Computed { call, result });
        });
    }

    fn spawn_call(&self, call: CallId, mut request: Call) {
        self.shared.published.with_view(|view| secret::add_to_call(view, &mut request));
        let http = Arc::clone(&self.http);
        self.spawn_input(async move { Input::Http { call, result: http.call(request).await } });
    }

    fn resolve(&self, call: CallId, query: DnsQuery) {
        let platform = self.platform.clone();
        self.spawn_input(async move { Input::Dns { call, answer: platform.resolve(query).await } });
    }

    fn listen(&self, peer: Vec<Url>, client: Vec<Url>) {
        let Self { tasks, shared, .. } = self;
        let platform = &self.platform.for_clients();
        let port = client::ClientPort::new(
            platform.clone(),
            tasks.clone(),
            shared.clone(),
            Arc::clone(&self.http),
        );
        let peer = (peer, PeerService { peers: self.links.port(), clients: port.clone() });
        let Some(config) = shared.options.tokens.clone() else {
            return self.serve(peer, client, |audience| port.clone().with_audience(audience));
        };
        let handler = DiscoveryHandler::new(platform.clone(), port, config);
        tasks.spawn(platform, handler.clone().sweep());
        self.serve(peer, client, |audience| DiscoveryPort {
            options: shared.options.clone(),
            handler: handler.clone(),
            audience,
        });
    }

    /// Opens all ports. `port` creates the services for the client and metrics ports.
    fn serve<S: Service>(
        &self,
        peers: (Vec<Url>, PeerService<P>),
        client: Vec<Url>,
        port: impl Fn(Audience) -> S,
    ) {
        let is_split = !self.shared.exposure.http_urls().is_empty();
        let ports = Ports {
            platform: self.platform.clone(),
            tasks: self.tasks.clone(),
            shared: self.shared.clone(),
            peers,
            clients: (client, port(if is_split { Audience::Grpc } else { Audience::Clients })),
            http_port: port(Audience::Http),
            metrics_port: port(Audience::Metrics),
        };
        self.spawn_input(async move { Input::Listening { result: ports.open().await } });
    }

    /// Spawns a task that produces an input. The task is dropped when the node halts, so that an
    /// unresponsive DNS server cannot delay the shutdown.
    fn spawn_input(&self, task: impl Future<Output = Input> + Send + 'static) {
        let control = self.shared.mailbox.control.clone();
        self.tasks.spawn_cancelable(&self.platform, async move { drop(control.send(task.await)) });
    }
}

/// Records the metrics for completed disk operations and unreachable peers.
fn record_input(metrics: &NodeMetrics, now: Now, input: &Input) {
    match input {
        Input::Disk(done) => metrics.record_disk_done(now, done),
        Input::Link { peer, event: LinkEvent::Unreachable } => metrics.record_lost(*peer),
        _ => {}
    }
}
