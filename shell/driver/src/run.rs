//! The loop: takes the inputs that are ready, passes them to the node, and carries out its outputs.
//!
//! Nothing else touches the node. The loop waits only for its next input or deadline. Slow work is
//! done by tasks, by the disk and by the links to peers, and its results come back as inputs.

mod effects;
mod inbox;
mod memory_limit;
mod replies;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use quorate_core::api::budget::Budget;
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::config::{Exposure, Resources};
use quorate_core::interface::{Exit, Input, Output};
use quorate_core::node::Node;

use crate::control::LivenessProbe;
use crate::mailbox::Mailbox;
use crate::metrics::NodeMetrics;
use crate::node_client::NodeClient;
use crate::platform::{Disk as _, DiskReporter, Platform};
use crate::published::PublishedView;
use crate::readiness::ReadinessListener;
use crate::shared::Shared;
use crate::shutdown::TaskGroup;
use crate::timer::DeadlineTimer;
use effects::Effects;
use inbox::{Inbox, InputBatch};

pub use crate::compat::run::*;
pub use crate::control::Stopper;
pub use crate::shared::DriverOptions;

/// What the loop drives: a [`Node`], or its substitute in a test.
pub trait StateMachine: Send + 'static {
    /// As [`Node::handle`].
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>);
    /// As [`Node::deadline`].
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
    inbox: Inbox,
    mailbox: Mailbox,
    probe: LivenessProbe,
    listener: Option<ReadinessListener>,
}

impl<P: Platform, M: StateMachine> Driver<P, M> {
    /// A driver for a machine that has not begun.
    pub fn new(platform: P, machine: M, options: DriverOptions) -> Self {
        let (mailbox, inbox) = inbox::channels(options.queues.inputs);
        let (probe, listener) = (LivenessProbe::new(mailbox.control.clone()), None);
        let (exposure, resources) = Default::default();
        Self { platform, machine, options, exposure, resources, inbox, mailbox, probe, listener }
    }

    /// Serves only what [`Config::exposure`](quorate_core::Config::exposure) allows, instead of what the
    /// default flags do.
    #[must_use]
    pub fn exposing(self, exposure: Exposure) -> Self {
        Self { exposure: Arc::new(exposure), ..self }
    }

    /// Limits what clients may cost. Without this call, the defaults of the flags hold.
    #[must_use]
    pub fn with_resources(self, resources: Resources) -> Self {
        Self { resources, ..self }
    }

    /// Reports the readiness of the node to `listener`.
    pub fn on_readiness(&mut self, listener: ReadinessListener) {
        self.listener = Some(listener);
    }

    /// Returns a handle that tells whether the loop still turns. It can be used from anywhere.
    pub fn pulse(&self) -> LivenessProbe {
        self.probe.clone()
    }

    /// Returns a handle that asks this node to stop. It can be used from anywhere.
    pub fn stopper(&self) -> Stopper {
        Stopper::new(self.mailbox.control.clone())
    }

    /// Runs the node until it halts, then ends its tasks and closes its disk.
    pub async fn run(self) -> Exit {
        let Self {
            platform,
            mut machine,
            options,
            exposure,
            resources,
            mut inbox,
            mailbox,
            probe,
            listener,
        } = self;
        let (tasks, mut shutdown) = TaskGroup::new();
        let disk = platform.disk(DiskReporter(mailbox.control.clone()));
        let metrics = Arc::new(NodeMetrics::new(platform.now()));
        let (node, published) = (NodeClient::new(mailbox.clone()), Arc::new(PublishedView::new()));
        let budget = Budget::new(resources.memory_bytes);
        let shared =
            Shared { options, exposure, resources, budget, mailbox, node, published, metrics };
        let mut effects = Effects::new(platform.clone(), tasks, shared, disk, listener);
        let exit = run_loop(&platform, &mut machine, &mut inbox, &mut effects, &probe).await;
        let disk = effects.into_disk();
        // Nothing reads the inbox any more, and tasks that wait for room in it must not wait
        // forever.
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
        probe.record_turn();
        if !effects.has_feedback() {
            timer.set(machine.deadline().map(|(at, _)| at));
            let (mut due, mut yielded) = (false, false);
            poll_fn(|cx| {
                let has_input = inbox.poll_batch(cx, &mut batch) || effects.has_backlog();
                due = due || !has_input && timer.poll(platform, cx).is_ready();
                if !has_input && !due {
                    return Poll::Pending;
                }
                if yielded {
                    return Poll::Ready(());
                }
                // Other tasks run first. They read the parts of answers, and what they ask for joins
                // this batch: one sync for many writes.
                yielded = true;
                cx.waker().wake_by_ref();
                Poll::Pending
            })
            .await;
        }
    }
}
