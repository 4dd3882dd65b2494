//! A thread that works until the test stops it.

use std::panic::resume_unwind;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A running thread. Dropping this asks it to stop.
pub(crate) struct Background<T> {
    running: Sender<()>,
    thread: JoinHandle<T>,
}

/// Tells a background thread whether to continue.
pub(crate) struct StopSignal(Receiver<()>);

impl<T: Send + 'static> Background<T> {
    pub(crate) fn start(work: impl FnOnce(&StopSignal) -> T + Send + 'static) -> Self {
        let (running, stopped) = mpsc::channel();
        Self { running, thread: thread::spawn(move || work(&StopSignal(stopped))) }
    }

    /// Waits for the thread's result.
    ///
    /// # Panics
    /// If the thread has panicked.
    pub(crate) fn stop(self) -> T {
        drop(self.running);
        self.thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    }
}

impl StopSignal {
    /// Sleeps for `duration`. Returns false, at once, if the thread is to stop.
    pub(crate) fn pause(&self, duration: Duration) -> bool {
        self.0.recv_timeout(duration) == Err(RecvTimeoutError::Timeout)
    }
}
