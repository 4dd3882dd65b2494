//! Kills the servers and removes their data when the benchmark exits, including on Ctrl-C.

use std::io;
use std::process::{Child, Command};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};

/// The exit status after Ctrl-C: 128 and the number of the signal.
const EXIT_INTERRUPTED: i32 = 130;

/// The directory and the processes to clean up.
struct CleanupState {
    root: Option<TempDir>,
    processes: Vec<Pid>,
}

static STATE: Mutex<CleanupState> = Mutex::new(CleanupState { root: None, processes: Vec::new() });

fn lock_state() -> MutexGuard<'static, CleanupState> {
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Removes the data at the end of the run.
pub(crate) struct CleanupGuard;

impl Drop for CleanupGuard {
    fn drop(&mut self) {
        drop(lock_state().root.take());
    }
}

/// Creates the root directory for all data, and installs the signal handlers.
pub(crate) fn install() -> io::Result<CleanupGuard> {
    lock_state().root = Some(tempfile::Builder::new().prefix("quorate-bench-").tempdir()?);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let context = runtime.enter();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    drop(context);
    thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        });
        // The lock is held until the process exits, so that no new server can start.
        let mut state = lock_state();
        for process in &state.processes {
            // It may have exited already.
            let _ = kill_process(*process, Signal::KILL);
            let _ = waitpid(Some(*process), WaitOptions::empty());
        }
        drop(state.root.take());
        std::process::exit(EXIT_INTERRUPTED);
    });
    Ok(CleanupGuard)
}

/// A new directory for the data of one cluster.
pub(crate) fn directory() -> io::Result<TempDir> {
    let state = lock_state();
    let root = state.root.as_ref().ok_or(io::ErrorKind::NotFound)?;
    tempfile::tempdir_in(root)
}

/// Starts a process that is killed if the run is interrupted.
pub(crate) fn spawn(command: &mut Command) -> io::Result<Child> {
    let mut state = lock_state();
    let child = command.spawn()?;
    state.processes.push(Pid::from_child(&child));
    Ok(child)
}

/// Waits for a process that has been signalled to exit.
pub(crate) fn reap(child: &mut Child) {
    // Only a process that was waited for already makes this fail.
    let _ = child.wait();
    lock_state().processes.retain(|process| *process != Pid::from_child(child));
}
