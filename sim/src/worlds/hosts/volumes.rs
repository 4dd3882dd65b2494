//! A backup job that copies the volumes of all members, at different moments.

use quorate_core::base::id::LogId;
use quorate_core::base::note::Note;
use quorate_core::interface::Output;

use super::interface::{FaultEvent, Hosts, WorldParts};
use super::{HostStates, data};
use crate::environment::disk::FileSystem;
use crate::options::Outage;
use crate::oracles::configurations::Configuration;

/// The job takes up to this long. Peers write their records of each other within 5 seconds.
const JOB_MS: u64 = 12_000;

/// A copy of a member's volume.
#[derive(Debug)]
pub(super) struct VolumeSnapshot {
    pub(super) files: FileSystem,
    pub(super) config: Option<Configuration>,
    /// The last entry that the member had applied, and so had on its disk.
    pub(super) applied: LogId,
}

/// Schedules the early snapshots. The job reaches its last volume when the faults end.
pub(super) fn schedule_snapshots(world: &mut impl Hosts) {
    let WorldParts { options, host_states, .. } = world.parts();
    let (end_ms, hosts) = (options.safety_ms, host_states.count());
    if Outage::of(options) == Some(Outage::Rollback) {
        for host in 0..hosts {
            let earlier_ms = JOB_MS - world.random_index(JOB_MS as usize / 2) as u64;
            world.schedule_fault(
                end_ms.saturating_sub(earlier_ms) * 1000,
                FaultEvent::SnapshotVolume(host),
            );
        }
    }
}

pub(super) fn take_snapshot(world: &mut impl Hosts, host: usize) {
    let files = world.files(host).durable_copy();
    let has_files =
        world.view(host).is_some_and(|view| view.ready && !view.status.activity.is_directory_lost);
    let WorldParts { host_states, oracles, .. } = world.parts();
    let (log, index) = (oracles.committed_log(), host_states[host].applied.last);
    if let Some(entry) = log.get(index).filter(|_| has_files && host_states.is_intact(host)) {
        let (config, applied) =
            (log.configurations().at(index).cloned(), LogId { term: entry.term, index });
        host_states[host].volume_snapshot = Some(VolumeSnapshot { files, config, applied });
    }
}

impl HostStates {
    pub(super) fn is_intact(&self, host: usize) -> bool {
        let state = &self[host];
        data::is_healthy(state)
            && !state.data_lost
            && !state.removal_requested
            && !self.is_swapped(host)
    }
}

pub(super) fn on_output(world: &mut impl Hosts, host: usize, output: &Output) {
    if let Output::Note(Note::NewestLogWins { .. }) = output {
        let WorldParts { oracles, stats, .. } = world.parts();
        oracles.on_newest_log_wins(host);
        stats.losses_overridden += 1;
    }
}
