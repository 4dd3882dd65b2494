//! Handles with which an application stops a running node and checks its liveness.

pub(crate) mod readiness;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_core::base::damage::DamagedValue;
use quorate_core::interface::Input;
use tokio::sync::mpsc;

/// Asks a node to stop.
#[derive(Clone, Debug)]
pub struct Stopper(mpsc::UnboundedSender<Input>);

impl Stopper {
    pub(crate) const fn new(control: mpsc::UnboundedSender<Input>) -> Self {
        Self(control)
    }

    /// Requests a graceful shutdown, after which [`Driver::run`](crate::Driver::run) returns. Does
    /// nothing if it has already returned.
    pub fn stop(&self) {
        let _ = self.0.send(Input::Stop);
    }
}

/// Tells a node that a read has met a damaged value, so that the node repairs it.
#[derive(Clone, Debug)]
pub struct DamageReporter(pub(crate) mpsc::UnboundedSender<Input>);

impl DamageReporter {
    /// Reports a damaged value. Does nothing after the node has halted.
    pub fn report_value(&self, value: DamagedValue) {
        let _ = self.0.send(Input::DamagedValue(value));
    }
}

/// Detects whether the event loop of a node is hung.
#[derive(Clone, Debug)]
pub struct LivenessProbe {
    control: mpsc::UnboundedSender<Input>,
    has_iterated: Arc<AtomicBool>,
}

impl LivenessProbe {
    pub(crate) fn new(control: mpsc::UnboundedSender<Input>) -> Self {
        Self { control, has_iterated: Arc::new(AtomicBool::new(true)) }
    }

    pub(crate) fn record_iteration(&self) {
        self.has_iterated.store(true, Ordering::Relaxed);
    }

    /// Makes the event loop run one iteration, even if it is idle.
    pub fn wake(&self) {
        // Sending fails only after the node has halted.
        let _ = self.control.send(Input::Wake);
    }

    /// Returns whether the event loop has run an iteration since the last call. If so, wakes the
    /// loop, so that an idle node also passes the next check.
    pub fn is_alive(&self) -> bool {
        let has_iterated = self.has_iterated.swap(false, Ordering::Relaxed);
        if has_iterated {
            self.wake();
        }
        has_iterated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hung_loop_fails_the_probe_and_is_woken_only_once() {
        let (control, mut receiver) = mpsc::unbounded_channel();
        let probe = LivenessProbe::new(control);
        assert!(probe.is_alive());
        assert!(!probe.is_alive() && !probe.is_alive());
        assert!(matches!(receiver.try_recv(), Ok(Input::Wake)));
        assert!(receiver.try_recv().is_err(), "the loop is woken only once");
        probe.record_iteration();
        assert!(probe.is_alive());
    }
}
