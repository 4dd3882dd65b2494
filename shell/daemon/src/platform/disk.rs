//! The thread that executes a member's disk operations.

use std::process::exit;
use std::sync::mpsc;
use std::thread;

use quorate_core::base::disk::Op;
use quorate_shell::{Disk, DiskExecutor, DiskReporter};
use tokio::sync::oneshot;
use tracing::Span;

use super::files::DataDir;
use crate::{EXIT_FAULT, console, threads};

/// A handle to the thread. Blocking I/O runs there, so that no task waits for the disk.
#[derive(Debug)]
pub(crate) struct DiskThread {
    batches: mpsc::Sender<Vec<Op>>,
    exited: oneshot::Receiver<()>,
}

impl DiskThread {
    /// Starts the thread. It does not touch the disk before the first operation.
    pub(super) fn start(data_dir: DataDir, reporter: DiskReporter, span: Option<Span>) -> Self {
        let (batches, queue) = mpsc::channel();
        let (exit_sender, exited) = oneshot::channel();
        let spawned = threads::spawn("disk", move || {
            let _entered = span.as_ref().map(Span::enter);
            let _guard = ExitOnPanic;
            run(data_dir, &queue, &reporter);
            // By now, dropping the files has released the lock of the data directory.
            let _ = exit_sender.send(());
        });
        if let Err(refusal) = spawned {
            // The node has not begun, and would wait for its disk for ever.
            console::refusal(&refusal);
            exit(refusal.code().into());
        }
        Self { batches, exited }
    }
}

impl Disk for DiskThread {
    fn submit(&mut self, ops: Vec<Op>) {
        // The thread exits only when this sender is dropped.
        let _ = self.batches.send(ops);
    }

    async fn close(self) {
        drop(self.batches);
        let _ = self.exited.await;
    }
}

/// Executes all queued batches together, so that their syncs can be coalesced.
fn run(data_dir: DataDir, queue: &mpsc::Receiver<Vec<Op>>, reporter: &DiskReporter) {
    let mut executor = DiskExecutor::new(data_dir);
    while let Ok(first) = queue.recv() {
        let ops = first.into_iter().chain(queue.try_iter().flatten());
        executor.run(ops, &mut |done| reporter.done(done));
    }
}

/// Exits the process if the thread panics. Otherwise the node would wait forever for the disk.
struct ExitOnPanic;

impl Drop for ExitOnPanic {
    fn drop(&mut self) {
        if thread::panicking() {
            exit(i32::from(EXIT_FAULT));
        }
    }
}
