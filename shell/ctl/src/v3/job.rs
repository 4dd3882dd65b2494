//! The command that runs under a lock, with all processes that it starts.
//!
//! The command stays in the client's process group, so that the terminal and a supervisor reach it as
//! they reach the client. A signal to a group would also miss each process that has left it, as
//! `timeout` does. So the client adopts orphans, and finds the processes as its own descendants.

use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use bytes::Bytes;
use procfs::process::all_processes;
use rustix::io::Errno;
use rustix::process::{self, Pid, Signal, WaitOptions};
use tokio::time::{Instant, sleep};

use super::process::{ChildError, blocking, command, outcome};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A command that was started. A process runs only one.
pub(super) struct Job {
    program: Bytes,
    pid: Pid,
    /// The children that the client had before, such as a shell's `>(tee log)`.
    inherited: Vec<Pid>,
}

impl Job {
    /// Starts `program`. The calling thread must live as long as the process.
    pub(super) fn start(
        program: &Bytes,
        arguments: &[Bytes],
        variables: &[(&str, Vec<u8>)],
    ) -> Result<Self, ChildError> {
        // If a sandbox forbids this, only the orphans are missed.
        let _ = process::set_child_subreaper(Some(process::getpid()));
        let inherited = descendants(&[]);
        let mut command = command(program, arguments, variables);
        kill_with_parent(&mut command);
        let child = command.spawn().map_err(|cause| ChildError::of_start(program, &cause))?;
        Ok(Self { program: program.clone(), pid: Pid::from_child(&child), inherited })
    }

    /// Waits for the command, and reaps the adopted processes meanwhile.
    pub(super) async fn wait(&self) -> Result<(), ChildError> {
        let pid = self.pid;
        let status = blocking(move || {
            loop {
                match process::wait(WaitOptions::empty()) {
                    Ok(Some((ended, status))) if ended == pid => {
                        return Ok(ExitStatus::from_raw(status.as_raw()));
                    }
                    Ok(_) | Err(Errno::INTR) => {}
                    Err(cause) => return Err(io::Error::from(cause)),
                }
            }
        });
        outcome(&self.program, status.await)
    }

    /// Sends SIGTERM to all processes, and SIGKILL after `grace`. Returns once none is left.
    pub(super) async fn stop(&self, grace: Duration) {
        let deadline = Instant::now() + grace;
        let mut signal = Some(Signal::TERM);
        while let running @ [_, ..] = descendants(&self.inherited).as_slice() {
            for (pid, signal) in running.iter().filter_map(|pid| Some((*pid, signal?))) {
                // It may have ended meanwhile.
                let _ = process::kill_process(pid, signal);
            }
            sleep(POLL_INTERVAL).await;
            signal = (Instant::now() >= deadline).then_some(Signal::KILL);
        }
    }
}

/// Lets the kernel kill the command when the client dies, because the lease then expires.
#[allow(unsafe_code)]
fn kill_with_parent(command: &mut Command) {
    // SAFETY: between `fork` and `exec`, this makes one system call, and neither allocates nor locks.
    unsafe {
        command.pre_exec(|| {
            let _ = process::set_parent_process_death_signal(Some(Signal::KILL));
            Ok(())
        });
    }
}

/// The running descendants of this process, without the `excluded` ones and their descendants.
fn descendants(excluded: &[Pid]) -> Vec<Pid> {
    let stats = all_processes().into_iter().flatten().filter_map(|it| it.ok()?.stat().ok());
    // A process is also listed as a zombie if only its first thread has ended.
    let stats = Vec::from_iter(stats.filter(|stat| stat.state != 'Z' || stat.num_threads > 1));
    let (mut found, mut parents) = (Vec::new(), vec![process::getpid()]);
    while let Some(parent) = parents.pop() {
        let children = stats.iter().filter(|stat| stat.ppid == parent.as_raw_pid());
        for child in children.filter_map(|stat| Pid::from_raw(stat.pid)) {
            if !excluded.contains(&child) && !found.contains(&child) {
                found.push(child);
                parents.push(child);
            }
        }
    }
    found
}
