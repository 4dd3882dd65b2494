//! Runs a cluster inside your process, for tests and local tools.
//!
//! The members are those of the `quorate` binary: they listen on 127.0.0.1, and sync every write
//! to disk. Any etcd client can connect to their [endpoints](Cluster::endpoints).
//!
//! ```
//! use quorate::embed::Cluster;
//!
//! let mut cluster = Cluster::start(3)?;
//! println!("connect to {:?}", cluster.endpoints());
//!
//! cluster.stop(0)?; // The other two continue to serve.
//! cluster.restart(0)?; // The member has the same endpoint and data as before.
//!
//! drop(cluster); // Stops the members, and deletes their data.
//! # Ok::<(), quorate::embed::Error>(())
//! ```
//!
//! The members have their own threads, so the caller needs no async runtime, and may be inside
//! any. All methods block.
//!
//! # Beside rustls with `ring`
//!
//! This crate enables the provider `aws-lc-rs` of rustls, which has no default among two providers. If
//! your project uses `ring`, depend on this crate with `default-features = false, features = ["ring"]`.
//!
//! # Effects on the process
//!
//! - The members log through [`tracing`], in a span `member`. Install a subscriber to see the log.
//! - The soft limit of open files is raised, as far as the hard limit allows.
//! - With TLS files, SIGHUP reloads them. No other signal is handled.
//! - A panic of a member's event loop or disk thread ends the process with status 70. So may a
//!   damaged value on its disk.

mod builder;
mod error;
mod member;
mod ports;
mod states;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_core::base::error::Refusal;
use quorate_core::interface::{Exit, StopCause};
use tempfile::TempDir;
use tokio::runtime::{Handle, Runtime};

pub use builder::ClusterBuilder;
pub use error::Error;
use member::{Member, MemberThread};
pub use ports::MemberPorts;
use ports::PortReservation;
use states::{MemberState, MemberStates};

/// A running cluster. Dropping it stops all members, and deletes a temporary cluster's data.
///
/// Members are numbered from 0.
#[must_use = "dropping the cluster stops it"]
pub struct Cluster {
    members: Vec<Member>,
    states: Arc<MemberStates>,
    /// Serves the clients of all members. `None` only while the cluster is being dropped.
    workers: Option<Runtime>,
    start_timeout: Duration,
    dir: PathBuf,
    _temporary_dir: Option<TempDir>,
    _reservations: Vec<PortReservation>,
}

impl Cluster {
    /// Starts a temporary cluster of `size` members on free ports, and waits until all of them serve.
    /// [`ClusterBuilder`] has more options.
    ///
    /// # Errors
    /// See [`ClusterBuilder::start`].
    pub fn start(size: usize) -> Result<Self, Error> {
        ClusterBuilder::temporary(size).start()
    }

    /// The client URLs of all members, such as `http://127.0.0.1:40123`, in order. A member keeps
    /// its URL while it is stopped.
    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(|member| member.endpoint.clone()).collect()
    }

    /// The directory that holds the members' data directories: `dev1`, `dev2` and so on.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Stops a member, and waits until it has closed its ports and files. A leader transfers
    /// leadership first. Does nothing if the member was stopped before.
    ///
    /// # Errors
    /// There is no such member, or it had failed, for example on an error of its disk.
    pub fn stop(&mut self, member: usize) -> Result<(), Error> {
        let size = self.members.len();
        let Some(found) = self.members.get_mut(member) else {
            let refusal = Refusal::new(format!("there is no member {member}"));
            return Err(Error(refusal.hint(format!("the members are numbered 0 to {}", size - 1))));
        };
        match found.thread.take().map(MemberThread::stop) {
            None | Some(Exit::Stopped(_)) => Ok(()),
            Some(failure) => Err(Error::of_exit(member, &failure)),
        }
    }

    /// Starts a member again, with its data and its ports. A running member is stopped first.
    ///
    /// Waits until the member serves. That needs a quorum, so this returns at once while fewer than
    /// a majority of the members run. The call that completes the majority waits for all of them.
    ///
    /// # Errors
    /// Those of [`stop`](Self::stop). Or the member refuses to start, was removed from the cluster,
    /// or does not serve within the [timeout](ClusterBuilder::start_timeout).
    pub fn restart(&mut self, member: usize) -> Result<(), Error> {
        self.stop(member)?;
        self.spawn(member)?;
        let states = self.states.get();
        if let Some(exit) = states[member].exit() {
            return Err(Error::of_exit(member, exit));
        }
        let mut running: Vec<usize> = (0..states.len()).collect();
        running.retain(|&index| states[index].exit().is_none());
        let removed = MemberState::Exited(Exit::Stopped(StopCause::Removed));
        let size = states.iter().filter(|state| **state != removed).count();
        if running.len() <= size / 2 {
            return Ok(());
        }
        self.wait_until_serving(&running)
    }

    fn spawn(&mut self, member: usize) -> Result<(), Error> {
        let size = self.members.len();
        let workers = self.workers.as_ref().expect("only `drop` takes the runtime");
        self.members[member].spawn(workers, size, &self.states).map_err(Error)
    }

    /// Waits until these members serve. Fails as soon as one of them has exited.
    pub(crate) fn wait_until_serving(&self, members: &[usize]) -> Result<(), Error> {
        let states = self.states.wait_until(self.start_timeout, |states| {
            members.iter().all(|&member| states[member] == MemberState::Serving)
                || members.iter().any(|&member| states[member].exit().is_some())
        });
        for &member in members {
            if let Some(exit) = states[member].exit() {
                return Err(Error::of_exit(member, exit));
            }
        }
        for &member in members {
            if let MemberState::Waiting(status) = &states[member] {
                return Err(Error::of_timeout(member, status, self.start_timeout));
            }
        }
        Ok(())
    }

    /// Waits until any member exits, stops the others, and returns all exits.
    pub(crate) fn wait_for_exit(mut self) -> Vec<Exit> {
        let has_exit = |states: &[MemberState]| states.iter().any(|state| state.exit().is_some());
        self.states.wait_until(Duration::MAX, has_exit);
        self.stop_all()
    }

    fn stop_all(&mut self) -> Vec<Exit> {
        // Stopped one by one, each leader would first hand over to a member that stops next.
        self.threads().for_each(|thread| thread.stopper.stop());
        let threads = self.members.iter_mut().filter_map(|member| member.thread.take());
        threads.map(MemberThread::stop).collect()
    }

    /// The threads of the members that were not stopped.
    pub(crate) fn threads(&self) -> impl Iterator<Item = &MemberThread> {
        self.members.iter().filter_map(|member| member.thread.as_ref())
    }

    pub(crate) fn workers(&self) -> &Handle {
        self.workers.as_ref().expect("only `drop` takes the runtime").handle()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.stop_all();
        // Dropping a runtime blocks, so tokio would panic if the caller is an async function.
        if let Some(workers) = self.workers.take() {
            workers.shutdown_background();
        }
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("endpoints", &self.endpoints())
            .field("dir", &self.dir)
            .finish_non_exhaustive()
    }
}
