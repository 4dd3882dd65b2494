//! The released driver, as an adapter around the [internal](crate::internal) one.

use std::sync::{Arc, Mutex};

use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::config::{Exposure, Monitoring, PeerLinkConfig, Resources};
use quorate_core::interface::{Exit, Input, Output};
use quorate_core::internal::{self, DamagedValue, Notice, OutputDecoder};
use quorate_core::{Config, Node};

use crate::concurrency::sync::lock;
use crate::internal::{Machine, NodeDriver};
use crate::log::OutputLogger;
use crate::{
    AuditQueue, DamageReporter, DriverOptions, LivenessProbe, Platform, ReadinessListener, Stopper,
};

/// The state machine that the event loop drives: a [`Node`], or a substitute in tests.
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

/// Gives a [`StateMachine`] the internal interface.
struct Adapter<M> {
    machine: M,
    decoder: OutputDecoder,
    outputs: Vec<Output>,
    /// The first exit as the machine has worded it, because the internal type has no free text.
    exit: Arc<Mutex<Option<Exit>>>,
}

impl<M: StateMachine> Machine for Adapter<M> {
    fn step(&mut self, now: Now, input: internal::Input, out: &mut Vec<internal::Output>) {
        self.machine.handle(now, input.into(), &mut self.outputs);
        for output in self.outputs.drain(..) {
            if let Output::Halt(exit) = &output {
                lock(&self.exit).get_or_insert_with(|| exit.clone());
            }
            self.decoder.decode(output, out);
        }
    }

    fn next_timer(&self) -> Option<(Instant, internal::Timer)> {
        self.machine.deadline().map(|(at, timer)| (at, timer.into()))
    }
}

/// Drives one node.
pub struct Driver<P: Platform, M> {
    inner: NodeDriver<P, Adapter<M>>,
    exit: Arc<Mutex<Option<Exit>>>,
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
        let mut driver = Self::new(platform, machine, customize(DriverOptions::of(config)));
        driver.inner.configure(config);
        driver
    }

    /// Creates a driver that uses the flags' default values for all settings outside `options`. To
    /// drive a [`Node`], use [`Self::from_config`].
    pub fn new(platform: P, machine: M, options: DriverOptions) -> Self {
        let exit = Arc::default();
        let decoder = OutputDecoder::new(options.v3.quota);
        let adapter = Adapter { machine, decoder, outputs: Vec::new(), exit: Arc::clone(&exit) };
        Self { inner: NodeDriver::new(platform, adapter, options), exit }
    }

    /// Serves only what [`Config::exposure`] allows. By default,
    /// the flags' default values apply.
    #[must_use]
    pub fn with_exposure(mut self, exposure: Exposure) -> Self {
        self.inner.exposure = Arc::new(exposure);
        self
    }

    /// Sets the resource limits for clients. By default, the flags' default values apply.
    #[must_use]
    pub fn with_resources(mut self, resources: Resources) -> Self {
        self.inner.resources = resources;
        self
    }

    /// Configures the connections between members. By default, the flags' default values apply.
    #[must_use]
    pub fn with_peer_links(mut self, peer_links: PeerLinkConfig) -> Self {
        self.inner.peer_links = peer_links;
        self
    }

    /// Sets how requests and the store are observed. By default, the flags' default values apply.
    #[must_use]
    pub fn with_monitoring(mut self, monitoring: Monitoring) -> Self {
        self.inner.monitoring = monitoring;
        self
    }

    /// Adds the lines of the audit log to `queue`. By default, there is no audit log.
    pub fn audit_to(&mut self, queue: Arc<AuditQueue>) {
        self.inner.audit_to(queue);
    }

    /// Reports the readiness of the node to `listener`.
    pub fn on_readiness(&mut self, listener: ReadinessListener) {
        self.inner.on_readiness(listener);
    }

    /// Returns a handle that detects a hung loop. It can be used from any thread.
    pub fn liveness_probe(&self) -> LivenessProbe {
        self.inner.liveness_probe()
    }

    /// Returns a handle that stops this node. It can be used from any thread.
    pub fn stopper(&self) -> Stopper {
        self.inner.stopper()
    }

    /// Returns a handle for a panic hook. It can be used from any thread.
    pub fn damage_reporter(&self) -> DamageReporter {
        self.inner.damage_reporter()
    }

    /// Runs the node until it halts, then shuts down its tasks and closes its disk.
    pub async fn run(self) -> Exit {
        let exit = self.inner.run().await;
        lock(&self.exit).take().unwrap_or_else(|| exit.into())
    }
}

impl DamageReporter {
    /// Reports the message of a panic. See [`Input::for_damaged_value`].
    pub fn report(&self, panic_message: &str) {
        if let Some(value) = DamagedValue::from_released_message(panic_message) {
            self.report_value(value);
        }
    }
}

impl OutputLogger {
    /// Logs a note (a log event), or what a view changes. Must be called with all outputs, in order.
    pub fn log(&self, output: &Output) {
        if let Output::Publish(view) = output {
            self.log_output(&internal::Output::Publish(Arc::clone(view)));
        } else if let Output::Note(note) = output {
            self.log_output(&match Notice::in_released_note(note) {
                Some(notice) => internal::Output::Notice(notice),
                None => internal::Output::Note(note.clone()),
            });
        }
    }
}
