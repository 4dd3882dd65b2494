//! Sets up the driver of one node, and runs its event loop.

use std::future::poll_fn;
use std::mem;
use std::sync::{Arc, Mutex};
use std::task::Poll;

use quorate_core::Config;
use quorate_core::api::budget::Budget;
use quorate_core::base::thresholds::Thresholds;
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::config::{Exposure, Monitoring, PeerLinkConfig, Resources};
use quorate_core::interface::{Exit, Input, Output};
use quorate_core::node::Node;
use quorate_core::tools::backup::continuous::{ChangeFeed, FeedLimits};

use super::effects::Effects;
use super::inbox::{self, Inbox, InputBatch};
use crate::channels::audit::AuditQueue;
use crate::channels::effective_config::EffectiveConfig;
use crate::channels::mailbox::Mailbox;
use crate::channels::node_client::NodeClient;
use crate::channels::published::PublishedView;
use crate::concurrency::timer::DeadlineTimer;
use crate::control::readiness::{ReadinessListener, ReadinessReporter, ServiceListener};
use crate::control::{DamageReporter, LivenessProbe, Stopper};
use crate::metrics::NodeMetrics;
use crate::platform::{Disk as _, DiskReporter, Platform};
use crate::shared::{DriverOptions, Shared};
use crate::shutdown::TaskGroup;

/// The state machine that the event loop drives: a [`Node`], or a wrapper that observes one.
pub trait StateMachine: Send + 'static {
    /// See [`Node::handle`].
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>);
    /// See [`Node::deadline`].
    fn deadline(&self) -> Option<(Instant, Timer)>;
}

impl StateMachine for Node {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        Self::handle(self, now, input, out);
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        Self::deadline(self)
    }
}

/// Drives one node.
pub struct Driver<P: Platform, M> {
    platform: P,
    machine: M,
    options: DriverOptions,
    exposure: Arc<Exposure>,
    resources: Resources,
    pub(super) peer_links: PeerLinkConfig,
    pub(super) monitoring: Monitoring,
    thresholds: Thresholds,
    budget: Budget,
    config: EffectiveConfig,
    inbox: Inbox,
    mailbox: Mailbox,
    probe: LivenessProbe,
    readiness: ReadinessReporter,
    audit: Option<Arc<AuditQueue>>,
    feed_limits: Option<FeedLimits>,
}

impl<P: Platform, M: StateMachine> Driver<P, M> {
    /// Creates a driver that follows every setting of `config`, for a state machine that has not
    /// started yet. `customize` adds the options that are not part of a configuration, such as a
    /// [signer](DriverOptions::signing). Pass [`identity`](std::convert::identity) to add none.
    pub fn from_config(
        platform: P,
        machine: M,
        config: &Config,
        customize: impl FnOnce(DriverOptions) -> DriverOptions,
    ) -> Self {
        let options = customize(DriverOptions::of(config));
        let (mailbox, inbox) = inbox::channels(options.queues.inputs);
        let resources = config.resources;
        Self {
            platform,
            machine,
            options,
            exposure: Arc::new(config.exposure.clone()),
            resources,
            peer_links: config.peer_links,
            monitoring: config.monitoring,
            thresholds: config.thresholds.clone(),
            budget: Budget::new(resources.memory_bytes),
            config: EffectiveConfig::new(config.clone()),
            inbox,
            probe: LivenessProbe::new(mailbox.control.clone()),
            mailbox,
            readiness: ReadinessReporter::default(),
            audit: None,
            feed_limits: None,
        }
    }

    /// Sets limits that no flags can express.
    #[cfg(test)]
    pub(super) fn with_resources(self, resources: Resources) -> Self {
        Self { resources, budget: Budget::new(resources.memory_bytes), ..self }
    }

    /// Adds the lines of the audit log to `queue`. By default, there is no audit log.
    pub fn audit_to(&mut self, queue: Arc<AuditQueue>) {
        self.audit = Some(queue);
    }

    /// Sets the sizes of the feed for continuous backups. By default, they follow from the memory.
    #[must_use]
    pub fn with_feed_limits(self, feed_limits: Option<FeedLimits>) -> Self {
        Self { feed_limits, ..self }
    }

    /// Reports the readiness of the node to `listener`.
    pub fn on_readiness(&mut self, listener: ReadinessListener) {
        self.readiness.application = Some(listener);
    }

    /// Reports to a service manager whether the start is complete, and the status line.
    pub fn on_service_status(&mut self, listener: ServiceListener) {
        self.readiness.manager = Some(listener);
    }

    /// Returns a handle that detects a hung loop. It can be used from any thread.
    pub fn liveness_probe(&self) -> LivenessProbe {
        self.probe.clone()
    }

    /// Returns the memory budget of the clients, for an observer.
    pub fn budget(&self) -> Budget {
        self.budget.clone()
    }

    /// Returns a handle to the configuration that the node follows. It outlives the driver.
    pub fn effective_config(&self) -> EffectiveConfig {
        self.config.clone()
    }

    /// Returns a handle that stops this node. It can be used from any thread.
    pub fn stopper(&self) -> Stopper {
        Stopper::new(self.mailbox.control.clone())
    }

    /// Returns a handle for a panic hook. It can be used from any thread.
    pub fn damage_reporter(&self) -> DamageReporter {
        DamageReporter(self.mailbox.control.clone())
    }

    /// Runs the node until it halts, then shuts down its tasks and closes its disk.
    pub async fn run(self) -> Exit {
        let Self {
            platform,
            mut machine,
            options,
            exposure,
            resources,
            peer_links,
            monitoring,
            thresholds,
            budget,
            config,
            mut inbox,
            mailbox,
            probe,
            readiness,
            audit,
            feed_limits,
        } = self;
        let (tasks, mut shutdown) = TaskGroup::new();
        let disk = platform.disk(DiskReporter(mailbox.control.clone()));
        let metrics = Arc::new(NodeMetrics::new(platform.now(), monitoring));
        let node = NodeClient::new(mailbox.clone());
        let published = Arc::new(PublishedView::new());
        let (clients, view) = (platform.for_clients(), Arc::clone(&published));
        tasks.spawn_cancelable(&clients, async move { view.notify_listeners().await });
        tasks.spawn_cancelable(&clients, inbox.relay_wakeups());
        let feed_limits =
            feed_limits.unwrap_or_else(|| FeedLimits::for_budget(resources.memory_bytes));
        let shared = Shared {
            options,
            exposure,
            resources,
            peer_links,
            thresholds,
            access: config.join_policy().access(),
            config,
            budget,
            eviction: Arc::default(),
            mailbox,
            node,
            published,
            metrics,
            changes: Arc::new(Mutex::new(ChangeFeed::with_limits(feed_limits))),
            audit,
        };
        let mut effects = Effects::new(platform.clone(), tasks, shared, disk, readiness);
        let exit = run_loop(&platform, &mut machine, &mut inbox, &mut effects, &probe).await;
        let disk = effects.into_disk();
        // Close the channels, so that tasks blocked on a full one do not wait forever.
        drop(inbox);
        shutdown.shutdown(&platform).await;
        disk.close().await;
        exit
    }
}

async fn run_loop<P: Platform, M: StateMachine>(
    platform: &P,
    machine: &mut M,
    inbox: &mut Inbox,
    effects: &mut Effects<P>,
    probe: &LivenessProbe,
) -> Exit {
    let mut timer = DeadlineTimer::new();
    let mut batch = InputBatch::default();
    let mut outputs = Vec::new();
    loop {
        let now = platform.now();
        effects.feed_inputs(now, &mut batch, |input| machine.handle(now, input, &mut outputs));
        machine.handle(now, Input::Wake, &mut outputs);
        if let Some(exit) = effects.execute_all(now, &mut outputs) {
            return exit;
        }
        probe.record_iteration();
        if !effects.has_feedback() {
            timer.set(machine.deadline().map(|(at, _)| at));
            let mut due = false;
            let mut was_polled = false;
            poll_fn(|cx| {
                let has_input =
                    inbox.poll_batch(cx, &mut batch, effects.thresholds()) || effects.has_backlog();
                due = due || !has_input && timer.poll(platform, cx).is_ready();
                let has_yielded = mem::replace(&mut was_polled, true);
                if !has_input && !due {
                    return Poll::Pending;
                }
                if has_yielded {
                    return Poll::Ready(());
                }
                // A loop that need not wait yields once, so that the other tasks of this thread can add
                // their inputs to this batch. Many writes then share one sync.
                cx.waker().wake_by_ref();
                Poll::Pending
            })
            .await;
        }
    }
}
