//! The disk of a process in `world`: the driver's disk executor on the simulated file system.
//! Operations execute one at a time, each with a random latency.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::base::disk::{DirEntry, DiskError, DiskErrorKind, Op, OpResult};
use quorate_shell::{Disk, DiskExecutor, DiskReporter, DiskStep, FileOps};
use tokio::sync::{mpsc, oneshot};

use super::sleep::Sleep;
use super::{Process, World};
use crate::environment::disk::{FileSystem, Inode};

/// The driver's handle to the disk.
pub(super) struct DiskQueue {
    batches: mpsc::UnboundedSender<Vec<Op>>,
    closed: oneshot::Receiver<()>,
}

/// Creates the disk of a process, and the task that executes its operations until it is closed.
pub(super) fn queue(
    world: World,
    process: Process,
    reports: DiskReporter,
) -> (DiskQueue, impl Future<Output = ()> + Send) {
    let (batches, receiver) = mpsc::unbounded_channel();
    let (running, closed) = oneshot::channel();
    let worker = async move {
        // Dropped when the work is done, which notifies the handle.
        let _running: oneshot::Sender<()> = running;
        run_batches(DataDir { world, process }, receiver, |done| reports.done(done)).await;
    };
    (DiskQueue { batches, closed }, worker)
}

impl Disk for DiskQueue {
    fn submit(&mut self, ops: Vec<Op>) {
        // The worker ends only when this sender is dropped.
        let _ = self.batches.send(ops);
    }

    async fn close(self) {
        drop(self.batches);
        let _ = self.closed.await;
    }
}

/// Executes batches. Each operation takes effect at the end of its latency.
async fn run_batches(
    directory: DataDir,
    mut batches: mpsc::UnboundedReceiver<Vec<Op>>,
    mut report: impl FnMut(OpResult),
) {
    let world = directory.world.clone();
    let process = directory.process;
    let mut executor = DiskExecutor::new(directory);
    loop {
        while let Ok(ops) = batches.try_recv() {
            executor.push(ops);
        }
        let latency = match executor.next() {
            Some(DiskStep::Op(op)) if crate::environment::disk::is_instant(op) => {
                executor.advance(&mut report);
                continue;
            }
            Some(step) => world.lock().disk_latency(process, is_sync(step)),
            None => match batches.recv().await {
                Some(ops) => {
                    executor.push(ops);
                    continue;
                }
                None => return,
            },
        };
        Sleep::new(world.clone(), latency).await;
        executor.advance(&mut report);
    }
}

/// Whether a step waits for the data to reach the disk.
const fn is_sync(step: DiskStep<'_>) -> bool {
    matches!(step, DiskStep::Sync | DiskStep::Op(Op::SyncDir { .. }))
}

/// The data directory of a process.
struct DataDir {
    world: World,
    process: Process,
}

impl DataDir {
    /// Runs `work` on the files of the host, if the process still runs there.
    fn with<T>(
        &self,
        work: impl FnOnce(&mut FileSystem) -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        let mut state = self.world.lock();
        let host = &mut state.hosts[self.process.host];
        if host.boot == self.process.boot { work(&mut host.files) } else { Err(process_gone()) }
    }
}

fn process_gone() -> DiskError {
    let message = "the process has ended".to_owned();
    DiskError { kind: DiskErrorKind::Other, message }
}

impl FileOps for DataDir {
    type File = Inode;

    fn lock(&mut self) -> Result<(), DiskError> {
        self.with(FileSystem::lock)
    }

    fn make_dir(&mut self, path: &str) -> Result<(), DiskError> {
        self.with(|files| {
            files.make_dir(path);
            Ok(())
        })
    }

    fn list(&mut self, path: &str) -> Result<Vec<DirEntry>, DiskError> {
        self.with(|files| files.try_list(path))
    }

    fn read(&mut self, path: &str) -> Result<Bytes, DiskError> {
        self.with(|files| files.read(path))
    }

    fn create(&mut self, path: &str) -> Result<Inode, DiskError> {
        self.with(|files| files.create(path))
    }

    fn open(&mut self, path: &str) -> Result<Inode, DiskError> {
        self.with(|files| files.open(path))
    }

    fn preallocate(&mut self, file: &mut Inode, len: u64) -> Result<(), DiskError> {
        self.with(|files| files.preallocate(*file, len))
    }

    fn write(&mut self, file: &mut Inode, at: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.with(|files| files.write(*file, at, Bytes::copy_from_slice(bytes)))
    }

    fn truncate(&mut self, file: &mut Inode, len: u64) -> Result<(), DiskError> {
        self.with(|files| {
            files.truncate(*file, len);
            Ok(())
        })
    }

    fn sync(&mut self, file: &mut Inode) -> Result<(), DiskError> {
        if let Some(error) = self.world.lock().sync_error(self.process, *file) {
            return Err(error);
        }
        self.with(|files| {
            files.sync(*file);
            Ok(())
        })
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        self.with(|files| files.rename(from, Arc::from(to)))
    }

    fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        self.with(|files| {
            files.remove(Arc::from(path));
            Ok(())
        })
    }

    fn sync_dir(&mut self, path: &str) -> Result<(), DiskError> {
        if let Some(error) = self.world.lock().dir_sync_error(self.process, path) {
            return Err(error);
        }
        self.with(|files| {
            files.sync_dir(path);
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests;
