//! Starts threads and runtimes, and names the cause if the system refuses a thread.
//!
//! `std` and tokio panic in that case, and a panic is reported as a bug. But the cause is a limit or a
//! filter of the host, which only the operator can change.

use std::io;
use std::thread::{self, JoinHandle};

use quorate_core::base::error::Refusal;
use tokio::runtime::{Builder, Runtime};

use crate::memory;

/// Each thread has its own stack, buffers and cache of free blocks. With these
/// shares, the threads of a small member take the same few percent of its memory on any machine.
const MEMORY_BYTES_PER_WORKER: u64 = 128 << 20;
const MEMORY_BYTES_PER_BLOCKING_THREAD: u64 = 16 << 20;

/// The sizes of the thread pools of this process.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PoolSizes {
    /// The threads that serve connections.
    workers: usize,
    /// The most threads of each pool for blocking work. Scans can occupy at most half of a pool.
    pub(crate) blocking: usize,
}

impl PoolSizes {
    pub(crate) fn detect() -> Self {
        // `std` takes the affinity mask and the CPU quota of the cgroup into account.
        let cores = thread::available_parallelism().map_or(1, usize::from);
        Self::new(cores, memory::limit().unwrap_or(u64::MAX))
    }

    fn new(cores: usize, memory_bytes: u64) -> Self {
        let affordable = |bytes| usize::try_from(memory_bytes / bytes).unwrap_or(usize::MAX);
        Self {
            workers: affordable(MEMORY_BYTES_PER_WORKER).max(2).min(cores),
            blocking: affordable(MEMORY_BYTES_PER_BLOCKING_THREAD).clamp(16, 512),
        }
    }
}

/// Starts a thread.
///
/// # Errors
/// The system refuses it.
pub(crate) fn spawn<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, Refusal> {
    thread::Builder::new().name(name.to_owned()).spawn(work).map_err(|error| refusal(&error))
}

/// Starts a runtime with a worker thread for each CPU, as far as the memory allows.
pub(crate) fn runtime() -> Result<Runtime, Refusal> {
    let PoolSizes { workers, blocking } = PoolSizes::detect();
    let mut builder = Builder::new_multi_thread();
    // tokio reads this variable only if no number is set.
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads(workers);
    }
    build(builder.max_blocking_threads(blocking).enable_all())
}

/// Starts a runtime.
///
/// # Errors
/// The system refuses a thread or a file descriptor.
pub(crate) fn build(builder: &mut Builder) -> Result<Runtime, Refusal> {
    builder.build().map_err(|error| {
        // The error does not say what the system has refused.
        let refused_thread = spawn("probe", || {}).err();
        refused_thread.unwrap_or_else(|| Refusal::new(format!("cannot start the runtime: {error}")))
    })
}

fn refusal(error: &io::Error) -> Refusal {
    let refusal = Refusal::new(format!("cannot start a thread: {error}"));
    if error.kind() == io::ErrorKind::PermissionDenied {
        // glibc falls back to `clone` only if `clone3` fails with ENOSYS.
        refusal
            .hint(
                "a seccomp filter refuses the system call clone3, as Docker's does before 20.10.10",
            )
            .hint("upgrade the container runtime, or allow clone3 in its seccomp profile")
    } else {
        refusal.hint("raise the limit of threads: pids.max, TasksMax= or ulimit -u")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pools_follow_the_memory_and_the_cores() {
        for (cores, mebibytes, workers, blocking) in [
            (64, 64, 2, 16),
            (64, 256, 2, 16),
            (64, 1024, 8, 64),
            (64, 1 << 18, 64, 512),
            (1, 1024, 1, 64),
        ] {
            assert_eq!(PoolSizes::new(cores, mebibytes << 20), PoolSizes { workers, blocking });
        }
    }
}
