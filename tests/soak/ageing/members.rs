//! Runs three members in memory cgroups, checks that they stay alive, and measures their heaps.

use std::time::Duration;
use std::{fmt, thread};

use super::plan::Shutdown;
use crate::support::background::Background;
use crate::support::cgroup::MemoryCgroup;
use crate::support::cluster::{Cluster, name};
use crate::support::process::heap_bytes;
use crate::support::wait::{WAIT_TIMEOUT, wait_within};

const ALL: [usize; 3] = [0, 1, 2];
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

/// The cluster under test.
pub(super) struct Members {
    // Declared first, so dropped first: a cgroup can be removed only once its process has exited.
    cluster: Cluster,
    cgroups: [MemoryCgroup; 3],
    /// One for each member that serves.
    samplers: [Option<Background<usize>>; 3],
    peaks: [HeapPeaks; 3],
}

/// The largest heaps of one member, in MiB.
#[derive(Clone, Copy, Default)]
pub(super) struct HeapPeaks {
    running: usize,
    /// From a start until the member serves.
    any_restart: usize,
    last_restart: usize,
}

impl Members {
    pub(super) fn start(memory_bytes: usize) -> Self {
        let mut members = Self {
            cluster: Cluster::new(3).with_cheap_passwords(),
            cgroups: ALL.map(|member| MemoryCgroup::new(&name(member), memory_bytes)),
            samplers: Default::default(),
            peaks: Default::default(),
        };
        members.restart(&ALL);
        members
    }

    pub(super) fn urls(&self) -> Vec<String> {
        self.cluster.client_urls()
    }

    pub(super) fn heaps_mib(&mut self) -> [usize; 3] {
        self.assert_alive();
        ALL.map(|member| self.cluster.process(member).heap_bytes() >> 20)
    }

    pub(super) fn stop(&mut self, member: usize, shutdown: Shutdown) {
        match shutdown {
            Shutdown::Sigkill => self.cluster.kill(member),
            Shutdown::Sigterm => {
                let status = self.cluster.terminate(member);
                self.assert_alive();
                assert!(status.success(), "member {member} has stopped with {status}");
            }
        }
        let peak = self.samplers[member].take().expect("the member was serving").stop();
        self.peaks[member].running = peak.max(self.peaks[member].running);
    }

    /// Starts stopped members together, and waits until each serves a quorum read.
    pub(super) fn restart(&mut self, members: &[usize]) {
        let samplers: Vec<_> = members.iter().map(|member| self.spawn(*member)).collect();
        for (&member, sampler) in members.iter().zip(samplers) {
            let url = self.cluster.url(member, "/v2/keys/?quorum=true");
            wait_within(3 * WAIT_TIMEOUT, "the restarted member serves", || {
                self.assert_alive();
                self.cluster.client.get(&url).ok().filter(|response| response.status == 200)
            });
            self.samplers[member] = Some(self.sample_peak(member));
            let peaks = &mut self.peaks[member];
            peaks.last_restart = sampler.stop();
            peaks.any_restart = peaks.any_restart.max(peaks.last_restart);
        }
    }

    /// Starts a member that is too far behind for the leader's log.
    pub(super) fn restart_for_snapshot(&mut self, member: usize) {
        self.restart(&[member]);
        assert!(
            self.cluster.installed_snapshots(member) > 0,
            "member {member} has needed no snapshot"
        );
    }

    pub(super) fn restart_all(&mut self, shutdown: Shutdown) {
        println!("{shutdown:?} for all members");
        for member in ALL {
            self.stop(member, shutdown);
        }
        self.restart(&ALL);
    }

    /// Has no timeout, because each request of the workload has one.
    pub(super) fn assert_alive_until(&mut self, condition: impl Fn() -> bool) {
        while !condition() {
            self.assert_alive();
            thread::sleep(SAMPLE_INTERVAL);
        }
        self.assert_alive();
    }

    /// Stops all members, and returns their peaks.
    pub(super) fn finish(mut self) -> [HeapPeaks; 3] {
        for member in ALL {
            self.stop(member, Shutdown::Sigterm);
        }
        self.peaks
    }

    fn assert_alive(&mut self) {
        for member in ALL {
            // The kernel counts a kill before the process exits. In this order, a kill is never
            // reported as a plain exit.
            let has_exited =
                self.cluster.is_running(member) && !self.cluster.process(member).is_running();
            let state = if self.samplers[member].is_some() { "running" } else { "restarting" };
            assert!(
                !self.cgroups[member].has_oom_kill(),
                "the kernel has killed the {state} member {member} for lack of memory"
            );
            assert!(!has_exited, "the {state} member {member} has exited");
        }
    }

    /// Returns the sampler of the new process.
    fn spawn(&mut self, member: usize) -> Background<usize> {
        let mut command = self.cluster.command(member);
        command.args(["-initial-cluster", &self.cluster.initial_cluster()]);
        self.cluster.start_with(member, self.cgroups[member].wrap(&command));
        self.sample_peak(member)
    }

    /// Samples a member's heap until the result, in MiB, is taken.
    fn sample_peak(&mut self, member: usize) -> Background<usize> {
        let id = self.cluster.process(member).id();
        Background::start(move |stop| {
            let mut peak = 0;
            while stop.pause(SAMPLE_INTERVAL) {
                peak = heap_bytes(id).max(peak);
            }
            heap_bytes(id).max(peak) >> 20
        })
    }
}

impl fmt::Display for HeapPeaks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { running, any_restart, last_restart } = self;
        write!(
            f,
            "peak: {running} MiB running, {any_restart} in a restart, {last_restart} in the last"
        )
    }
}
