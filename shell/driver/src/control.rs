//! Handles by which a program controls the node that it has started.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_core::interface::Input;
use tokio::sync::mpsc;

/// Asks a node to stop.
#[derive(Clone, Debug)]
pub struct Stopper(mpsc::UnboundedSender<Input>);

impl Stopper {
    pub(crate) const fn new(control: mpsc::UnboundedSender<Input>) -> Self {
        Self(control)
    }

    /// Asks for a graceful stop. [`Driver::run`](crate::Driver::run) ends some time later. Does
    /// nothing if it has ended already.
    pub fn stop(&self) {
        let _ = self.0.send(Input::Stop);
    }
}

/// Tells whether the loop of a node still turns.
#[derive(Clone, Debug)]
pub struct LivenessProbe {
    control: mpsc::UnboundedSender<Input>,
    has_turned: Arc<AtomicBool>,
}

impl LivenessProbe {
    pub(crate) fn new(control: mpsc::UnboundedSender<Input>) -> Self {
        Self { control, has_turned: Arc::new(AtomicBool::new(true)) }
    }

    /// Notes that the loop has turned.
    pub(crate) fn record_turn(&self) {
        self.has_turned.store(true, Ordering::Relaxed);
    }

    /// Has the loop turn once, even if it has nothing to do.
    pub fn wake(&self) {
        // After the node has halted, nothing receives this.
        let _ = self.control.send(Input::Wake);
    }

    /// Returns whether the loop has turned since the last call. If so, wakes it for the next call,
    /// because it may have nothing else to do.
    pub fn is_alive(&self) -> bool {
        let has_turned = self.has_turned.swap(false, Ordering::Relaxed);
        if has_turned {
            self.wake();
        }
        has_turned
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
        assert!(receiver.try_recv().is_err(), "it is woken once");
        probe.record_turn();
        assert!(probe.is_alive());
    }
}
