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

use crate::alarm::Alarm;
use crate::ask::Asker;
use crate::control::Pulse;
use crate::counted::Counted;
use crate::life::Life;
use crate::mailbox::Mailbox;
use crate::platform::{Disk as _, Platform, Reports};
use crate::published::Published;
use crate::readiness::ReadinessListener;
use crate::shared::Shared;
use effects::Effects;
use inbox::{Batch, Inbox};

pub use crate::control::Stopper;
pub use crate::shared::Options;

/// What the loop drives: a [`Node`], or its substitute in a test.
pub trait Machine: Send + 'static {
    /// As [`Node::handle`].
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>);
    /// As [`Node::deadline`].
    fn deadline(&self) -> Option<(Instant, Timer)>;
}

impl Machine for Node {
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
    options: Options,
    exposure: Arc<Exposure>,
    resources: Resources,
    inbox: Inbox,
    mailbox: Mailbox,
    pulse: Pulse,
    listener: Option<ReadinessListener>,
}

impl<P: Platform, M: Machine> Driver<P, M> {
    /// A driver for a machine that has not begun.
    pub fn new(platform: P, machine: M, options: Options) -> Self {
        let (mailbox, inbox) = inbox::channels(options.queues.inputs);
        let (pulse, listener) = (Pulse::new(mailbox.control.clone()), None);
        let (exposure, resources) = Default::default();
        Self { platform, machine, options, exposure, resources, inbox, mailbox, pulse, listener }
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
    pub fn tell(&mut self, listener: ReadinessListener) {
        self.listener = Some(listener);
    }

    /// Returns a handle that tells whether the loop still turns. It can be used from anywhere.
    pub fn pulse(&self) -> Pulse {
        self.pulse.clone()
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
            pulse,
            listener,
        } = self;
        let (life, mut ender) = Life::new();
        let disk = platform.disk(Reports(mailbox.control.clone()));
        let counted = Arc::new(Counted::new(platform.now()));
        let (asker, published) = (Asker::new(mailbox.clone()), Arc::new(Published::new()));
        let budget = Budget::new(resources.memory_bytes);
        let shared =
            Shared { options, exposure, resources, budget, mailbox, asker, published, counted };
        let mut effects = Effects::new(platform.clone(), life, shared, disk, listener);
        let exit = turn(&platform, &mut machine, &mut inbox, &mut effects, &pulse).await;
        let disk = effects.into_disk();
        // Nothing reads the inbox any more, and tasks that wait for room in it must not wait
        // forever.
        drop(inbox);
        ender.wind_down(&platform).await;
        disk.close().await;
        exit
    }
}

async fn turn<P: Platform, M: Machine>(
    platform: &P,
    machine: &mut M,
    inbox: &mut Inbox,
    effects: &mut Effects<P>,
    pulse: &Pulse,
) -> Exit {
    let mut alarm = Alarm::new();
    let mut batch = Batch::default();
    let mut outputs = Vec::new();
    loop {
        let now = platform.now();
        effects.admit(now, &mut batch, |input| machine.handle(now, input, &mut outputs));
        machine.handle(now, Input::Wake, &mut outputs);
        if let Some(exit) = effects.perform(now, &mut outputs) {
            return exit;
        }
        pulse.turn();
        if !effects.has_news() {
            alarm.set(machine.deadline().map(|(at, _)| at));
            let (mut due, mut yielded) = (false, false);
            poll_fn(|cx| {
                let has_input = inbox.poll_batch(cx, &mut batch) || effects.has_late();
                due = due || !has_input && alarm.poll(platform, cx).is_ready();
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
