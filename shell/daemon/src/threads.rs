//! Starts threads and runtimes, and names the cause if the system refuses a thread.
//!
//! `std` and tokio panic in that case, and a panic is reported as a bug. But the cause is a limit or a
//! filter of the host, which only the operator can change.

use std::io;
use std::thread::{self, JoinHandle};

use quorate_core::base::error::Refusal;
use tokio::runtime::{Builder, Runtime};

use crate::panics;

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

/// Starts a runtime with a worker thread for each CPU.
pub(crate) fn runtime() -> Result<Runtime, Refusal> {
    build(Builder::new_multi_thread().enable_all())
}

/// Starts a runtime.
///
/// # Errors
/// The system refuses a thread or a file descriptor.
pub(crate) fn build(builder: &mut Builder) -> Result<Runtime, Refusal> {
    match panics::catch_expected(|| builder.build()) {
        Ok(built) => {
            built.map_err(|error| Refusal::new(format!("cannot start the runtime: {error}")))
        }
        // The panic has only a text. Another attempt gives the system's error.
        Err(panic) => Err(spawn("probe", || {}).err().unwrap_or_else(|| {
            let text = panic.downcast_ref::<String>().map_or("unknown cause", String::as_str);
            Refusal::new(format!("cannot start the runtime: {text}"))
        })),
    }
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
