//! All members return from volume snapshots, which one job has taken at different moments.
//!
//! The writes after the last snapshot are gone, so the history forks. The cluster must serve again
//! without an operator, with all its members, and with every entry that any snapshot had applied. Only a
//! newest log that no longer reaches back to the oldest may need an operator.

use quorate_core::base::id::LogId;

use super::data;
use super::interface::{FaultEvent, WorldParts};
use super::liveness::{self, Liveness};
use super::volumes::{VolumeSnapshot, take_snapshot};
use crate::environment::machine::Machine as _;
use crate::oracles::forced_start::REMEDIES;
use crate::report::Violation;
use crate::scenario::plan::Crash;

/// The wait for a cluster that was rolled back.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rollback {
    newest: LogId,
    /// The host with that entry, until it responds. The others start then: before that, they could
    /// form a quorum, although no running member knows of newer data.
    first: Option<usize>,
    /// The last applied entry of the oldest snapshot.
    oldest: LogId,
    deadline: u64,
}

/// Whether the members are still expected to recover by themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Automatic,
    NeedsOperator,
}

/// Restarts all members on their snapshots. A member without one keeps its files. Returns false if
/// the members are changing, or have lost data already.
pub(super) fn begin(world: &mut impl Liveness) -> bool {
    let WorldParts { host_states, oracles, .. } = world.parts();
    let (log, hosts) = (oracles.committed_log(), host_states.member_hosts());
    let Some(config) = log.configurations().latest().cloned() else { return false };
    let is_settled = hosts.len() == config.voters.len()
        && hosts == host_states.healthy_voters(None, oracles)
        && hosts.iter().all(|host| host_states.is_intact(*host));
    if !is_settled || hosts.len() < 2 {
        return false;
    }
    // Only a leader knows what its followers have acknowledged, so it matters which copy is the newest.
    let leader = hosts.iter().copied().find(|host| world.is_leader(*host));
    let any = hosts[world.random_index(hosts.len())];
    let last = leader.filter(|_| world.random_index(2) == 0).unwrap_or(any);
    take_snapshot(world, last);
    liveness::begin(world, &hosts);
    world.abort_requests();
    liveness::check_histories(world);
    let mut ends = Vec::new();
    for host in 0..world.parts().host_states.count() {
        world.handle_fault_event(FaultEvent::StopImpostor(host));
    }
    for &host in &hosts {
        world.kill_process(host, Crash::Kill);
        world.cancel_start(host);
        let WorldParts { host_states, oracles, .. } = world.parts();
        let state = &mut host_states[host];
        state.has_force_flag = false;
        match state.volume_snapshot.take().filter(|it| it.config.as_ref() == Some(&config)) {
            Some(VolumeSnapshot { files, applied, .. }) => {
                oracles.on_rollback(host);
                data::replace(world, host, files, 0);
                ends.push((applied, host));
            }
            None => {
                let index = state.applied.last;
                let entry = oracles.committed_log().get(index);
                ends.extend(entry.map(|it| (LogId { term: it.term, index }, host)));
            }
        }
    }
    let (oldest, _) = ends.iter().copied().min().unwrap_or_default();
    let (newest, first) = ends.into_iter().max().unwrap_or_default();
    world.schedule_start(first, 0);
    let WorldParts { host_states, oracles, options, stats, .. } = world.parts();
    stats.cluster_rollbacks += 1;
    oracles.on_cluster_rollback(newest.index);
    let deadline = oracles.time() + options.liveness_ms * 1_000_000;
    host_states.rollback = Some(Rollback { newest, first: Some(first), oldest, deadline });
    true
}

/// Checks the cluster after a rollback. Once all members serve, the liveness phase begins again.
pub(super) fn poll(world: &mut impl Liveness, rollback: Rollback) -> Progress {
    let Rollback { newest, first, oldest, deadline } = rollback;
    let hosts = world.parts().host_states.member_hosts();
    if let Some(first) = first.filter(|host| world.view(*host).is_some_and(|view| view.formed)) {
        hosts.iter().filter(|host| **host != first).for_each(|host| world.schedule_start(*host, 0));
        world.parts().host_states.rollback = Some(Rollback { first: None, ..rollback });
    }
    let (ready, waiting): (Vec<usize>, Vec<usize>) =
        hosts.iter().partition(|host| world.view(**host).is_some_and(|view| view.ready));
    for host in ready {
        let is_kept = world.inspect(host, |node, _| {
            node.base().index >= newest.index
                || node.entry(newest.index).is_some_and(|it| it.term == newest.term)
        });
        if is_kept == Some(false) {
            let detail = format!("serves without {newest:?}, which a volume snapshot has");
            world.check(Err(Violation::safety(REMEDIES, host, detail).at(newest.index)));
            return Progress::Automatic;
        }
    }
    let lacks_proof = |host: &usize| {
        let is_unproven = |last: LogId, base: LogId| last >= newest && base.index > oldest.index;
        world.inspect(*host, |node, _| is_unproven(node.last(), node.base())) == Some(true)
    };
    let lacks_proof = waiting.iter().any(lacks_proof);
    let WorldParts { host_states, oracles, .. } = world.parts();
    if waiting.is_empty() {
        host_states.rollback = None;
        liveness::begin(world, &hosts);
    } else if oracles.time() > deadline && lacks_proof {
        host_states.rollback = None;
        return Progress::NeedsOperator;
    } else if oracles.time() > deadline {
        let detail =
            format!("all members run on their volume snapshots, but {waiting:?} do not serve");
        world.check(Err(Violation::liveness(REMEDIES, detail)));
    }
    Progress::Automatic
}
