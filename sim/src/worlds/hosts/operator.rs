//! The operator who follows the status, and the `remedies` oracle.
//!
//! One rule holds for every cluster after the faults: it serves, or the status prints a remedy that the
//! operator follows, and then it serves. An intact quorum must serve without the operator. A run ends
//! early only if the disks have lost committed data, and the status names no member to continue with.
//!
//! The operator reads the status every few seconds, and applies its first remedy. A forced start must keep
//! every committed entry that a running member still has. The liveness phase follows, for the members that
//! remain.
//!
//! The operator acts only on the status. The simulator's knowledge decides how long it waits.

use std::collections::BTreeSet;

use quorate_core::api::diagnosis::ClusterStatus;
use quorate_core::api::diagnosis::remedy::{CommitObstacle, NamedMember, QuorumRemedy};
use quorate_core::api::diagnosis::survey::quorum_remedy;
use quorate_core::base::id::MemberId;
use quorate_core::base::url::Url;

use super::interface::{FaultEvent, WorldParts};
use super::liveness::{self, Liveness};
use super::status::{self, StatusReading, StatusSource};
use super::{DataLoss, HostStates, damage, data, rollback, splits};
use crate::environment::machine::Machine as _;
use crate::environment::members::has_host_name;
use crate::options::Outage;
use crate::oracles::Oracles;
use crate::oracles::forced_start::REMEDIES;
use crate::oracles::status::suggests_forced_start;
use crate::report::Violation;
use crate::report::excuses::Excuse;
use crate::report::record::Traced;
use crate::scenario::plan::Crash;

const SECOND: u64 = 1_000_000_000;

/// How long the operator waits for a remedy to work. An election takes less.
const REMEDY_TIMEOUT: u64 = 5 * SECOND;

/// How long it waits for a forced start, which first asks its own URLs, and then the peers. Each of the two
/// takes longer by what the election timeout has above its default.
const FORCE_TIMEOUT: u64 = 10 * SECOND;

/// The time for all remedies, beyond that of the liveness phase. A forced start may fail once or
/// twice, because it finds damaged files or an earlier flag.
const RECOVERY_TIMEOUT: u64 = 50 * SECOND;

/// A quorum that has just been recovered may be lost again by a removal that was pending.
const MAX_RECOVERIES: u64 = 3;

/// The operator's work on a cluster without a quorum.
#[derive(Debug)]
pub(super) struct Recovery {
    deadline: u64,
    /// When to read the status; `None` while it is being read.
    next_reading: Option<u64>,
    /// The IDs of the members that the operator has started, or has waited for.
    awaited: BTreeSet<String>,
    /// Whether a quorum has run for the whole liveness period, has not served, and has got no help since.
    has_waited_in_vain: bool,
    forced_start: Option<ForcedStart>,
}

#[derive(Clone, Copy, Debug)]
struct ForcedStart {
    host: usize,
    /// The last committed index of which a running member had a copy.
    last_copy: u64,
}

/// What a world does after [`poll`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextStep {
    /// Check whether the healthy members have converged.
    CheckConvergence,
    /// Poll again later.
    Wait,
    EndRun,
}

/// Ends the safety phase. Either a quorum is left, which must converge, or the operator takes over.
pub(crate) fn end_faults(world: &mut impl Liveness) {
    world.handle_fault_event(FaultEvent::SwapBack);
    damage::end_faults(world);
    let unopposed = splits::end_forced_starts(world);
    let lacks_quorum = damage::reset_lacks_quorum(world);
    let WorldParts { options, host_states, oracles, plan, network, .. } = world.parts();
    let healthy = host_states.choose_quorum(&plan.liveness, oracles).filter(|_| !lacks_quorum);
    // An outage could take away the last copy of a record.
    let outage = if host_states.shares_damage { None } else { Outage::of(options) };
    network.end_faults();
    oracles.end_faults();
    match (unopposed, healthy, outage) {
        (None, Some(healthy), None) => liveness::begin(world, &healthy),
        (None, Some(healthy), Some(Outage::Rollback)) => {
            if !rollback::begin(world) {
                liveness::begin(world, &healthy);
            }
        }
        (None, Some(_), Some(outage)) => {
            begin_recovery(world);
            cause_outage(world, outage);
        }
        (None, None, _) => begin_recovery(world),
        // The manual's remedy for two clusters: stop the other members first.
        (Some(host), ..) => {
            begin_recovery(world);
            world.parts().stats.unopposed_forces += 1;
            stop_others(world, ForcedStart { host, last_copy: 0 });
        }
    }
}

/// The time in which the healthy members must converge. `has_load` says that clients still send requests.
///
/// A repair may take far longer than the liveness period. But if late damage has cost the quorum, only the
/// operator can help, and clients that retry all that time would queue more writes than any run is made for.
pub(crate) fn time_limit_ms(world: &mut impl Liveness, healthy: &[usize], has_load: bool) -> u64 {
    let WorldParts { options, host_states, oracles, .. } = world.parts();
    let may_repair = !has_load || host_states.is_quorum_with_data(healthy, oracles);
    options.liveness_ms + if may_repair { host_states.repair_time_ms() } else { 0 }
}

/// Handles healthy members that have not converged in time. That is a violation if they are an intact
/// quorum. Otherwise the operator takes over. Returns whether the run continues.
pub(crate) fn time_out(world: &mut impl Liveness, healthy: &[usize], why: &str) -> bool {
    let has_leader = healthy.iter().any(|host| world.is_leader(*host));
    let is_linked = !has_retired_url(world, healthy);
    let WorldParts { host_states, oracles, stats, network, .. } = world.parts();
    // Repairs of all logs can leave none that may lead. But each of them must end without an operator.
    let awaits_repair = healthy.iter().any(|host| host_states[*host].repair.awaits_peers);
    let is_intact = is_linked && (has_leader || !host_states.shares_damage || awaits_repair);
    let configs = oracles.committed_log().configurations();
    let mut remaining = healthy.to_vec();
    remaining.retain(|host| {
        !host_states.is_locked_out(*host, configs)
            && !host_states.awaits_voter(*host, healthy, configs)
    });
    if is_intact && remaining.len() < healthy.len() {
        stats.late_removals += 1;
        liveness::begin(world, &remaining);
        return true;
    }
    let is_quorum = host_states.is_quorum_with_data(&remaining, oracles);
    if is_intact && is_quorum || host_states.was_forced() || stats.recoveries >= MAX_RECOVERIES {
        let detail = format!("healthy members {healthy:?}: {why}");
        world.check(Err(Violation::liveness("liveness", detail)));
        return false;
    }
    stats.late_removals += u64::from(!is_quorum);
    // The other members may be needed now, so their partitions and hung disks end. But they start only
    // if the status says so.
    network.heal_all();
    let others = Vec::from_iter((0..host_states.count()).filter(|host| !healthy.contains(host)));
    begin_recovery(world);
    others.into_iter().for_each(|host| stop(world, host));
    update(world, |recovery| recovery.has_waited_in_vain = !is_intact);
    true
}

/// Whether all healthy members list one of them at a URL that an operator has retired.
fn has_retired_url(world: &mut impl Liveness, healthy: &[usize]) -> bool {
    let Some(views) = healthy.iter().map(|host| world.view(*host)).collect::<Option<Vec<_>>>()
    else {
        return false;
    };
    let WorldParts { host_states, .. } = world.parts();
    healthy.iter().any(|&host| {
        let state = &host_states[host];
        let is_retired = |url: &Url| !state.is_addressable(has_host_name(url));
        views.iter().all(|view| {
            let member = view.cluster.iter().find(|it| Some(it.id) == state.assigned);
            member.is_some_and(|it| it.peer_urls.iter().all(is_retired))
        })
    })
}

fn begin_recovery(world: &mut impl Liveness) {
    for host in 0..world.parts().host_states.count() {
        world.handle_fault_event(FaultEvent::StopImpostor(host));
    }
    let WorldParts { options, host_states, oracles, stats, .. } = world.parts();
    let now = oracles.time();
    stats.recoveries += 1;
    host_states.give_up_repairs();
    host_states.recovery = Some(Recovery {
        deadline: now + options.liveness_ms * 1_000_000 + RECOVERY_TIMEOUT,
        next_reading: Some(now + REMEDY_TIMEOUT),
        awaited: BTreeSet::new(),
        has_waited_in_vain: false,
        forced_start: None,
    });
    let all = host_states.member_hosts();
    liveness::begin(world, &all);
}

/// Stops or wipes a majority of the voters.
fn cause_outage(world: &mut impl Liveness, outage: Outage) {
    let WorldParts { host_states, oracles, plan, .. } = world.parts();
    let mut voters = host_states.member_hosts();
    host_states.retain_members(&mut voters, oracles);
    let has_wiped = host_states.all.iter().any(|it| it.permanent_loss == Some(DataLoss::Wiped));
    let mut hosts = plan.liveness.quorum_of(&voters, |_| false);
    match outage {
        // Wiped founders would form a second cluster while the members with data are down.
        Outage::Stop if has_wiped => {}
        Outage::Rollback => unreachable!("a rollback needs no operator"),
        Outage::Stop => hosts.into_iter().for_each(|host| stop(world, host)),
        Outage::Wipe => {
            // The more survivors there are, the more the choice among them matters.
            hosts.truncate(voters.len().div_ceil(2));
            for host in hosts {
                let WorldParts { host_states, oracles, .. } = world.parts();
                if host_states.may_lose_quorum(host, oracles)
                    && host_states.keeps_state_without(host, oracles)
                {
                    data::erase(world, host, 0);
                }
            }
        }
    }
}

/// Lets the operator act, if the cluster needs that.
pub(crate) fn poll(world: &mut impl StatusSource) -> NextStep {
    let WorldParts { host_states, oracles, .. } = world.parts();
    let (now, has_forked) = (oracles.time(), oracles.has_forked());
    if let Some(rollback) = host_states.rollback {
        if rollback::poll(world, rollback) == rollback::Progress::NeedsOperator {
            begin_recovery(world);
        }
        return NextStep::Wait;
    }
    let Some(Recovery { next_reading, forced_start, has_waited_in_vain, .. }) =
        host_states.recovery
    else {
        // After a fork, there is no log to converge to. An acknowledged write ends the run.
        let is_done = has_forked && world.progress().0;
        return if is_done { NextStep::EndRun } else { NextStep::CheckConvergence };
    };
    let truth = status::truth(world);
    // A pending stop or membership change, or a missing log, may yet take a member out of the quorum.
    let may_leave =
        |host: &usize| world.has_pending_change(*host) || world.files(*host).lacks_last_log();
    let quorum =
        truth.working_quorum().filter(|it| !it.is_stalled && !it.hosts.iter().any(may_leave));
    if let Some(forced) = forced_start {
        if truth.processes[forced.host].as_ref().is_some_and(|it| it.serves_alone()) {
            finish_forced_start(world, forced);
            return NextStep::Wait;
        }
    } else if quorum.is_some() && has_waited_in_vain {
        let detail = "the quorum has needed no help, but has missed its deadline";
        world.check(Err(Violation::liveness("liveness", detail.to_owned())));
        return NextStep::EndRun;
    } else if let Some(quorum) = quorum {
        let WorldParts { host_states, oracles, plan, .. } = world.parts();
        host_states.recovery = None;
        let healthy = host_states.choose_quorum(&plan.liveness, oracles).unwrap_or(quorum.hosts);
        liveness::begin(world, &healthy);
        return NextStep::Wait;
    }
    if next_reading.is_some_and(|at| now >= at) {
        update(world, |recovery| recovery.next_reading = None);
        let reading = StatusReading::for_operator(world);
        world.read_status(reading);
    }
    NextStep::Wait
}

fn update(world: &mut impl Liveness, change: impl FnOnce(&mut Recovery)) {
    if let Some(recovery) = &mut world.parts().host_states.recovery {
        change(recovery);
    }
}

/// Handles a complete reading of the status. Returns whether the run ends.
pub(crate) fn on_status(world: &mut impl Liveness, reading: StatusReading) -> bool {
    let is_for_operator = reading.is_for_operator;
    let status = reading.finish(world);
    let WorldParts { host_states, oracles, .. } = world.parts();
    let now = oracles.time();
    let (true, Some(recovery)) = (is_for_operator, &mut host_states.recovery) else { return false };
    if now > recovery.deadline {
        give_up(world, &status);
        return true;
    }
    recovery.next_reading = Some(now + REMEDY_TIMEOUT);
    if let Some(ForcedStart { host, .. }) = recovery.forced_start.take() {
        // Its refusal, or its warning about an earlier flag, says to start it without the flag.
        host_states[host].has_force_flag = false;
        undo_forced_start(world, host);
        return false;
    }
    // The operator reads from the top, and cannot act on any other first finding.
    if let Some((remedy, first)) = quorum_remedy(&status).zip(status.report.findings.first())
        && is_printed(remedy, &first.remedy)
    {
        apply(world, remedy);
    }
    false
}

/// Whether `text` tells the operator to apply `remedy`. A waiting process words its own remedy.
///
/// The typed remedy selects the action. This checks the words, because a real operator has only those.
fn is_printed(remedy: &QuorumRemedy, text: &str) -> bool {
    let is_wait = matches!(remedy, QuorumRemedy::StartAwaited | QuorumRemedy::StartFounders(_));
    let starts_all =
        text.starts_with("start the members") || text.ends_with("start all its members");
    text == remedy.to_string() || is_wait && starts_all
}

/// Restarts a member whose forced start has failed, and allows the others to start again.
fn undo_forced_start(world: &mut impl Liveness, host: usize) {
    update(world, |recovery| recovery.awaited.clear());
    let all = world.parts().host_states.member_hosts();
    world.set_healthy(&all);
    stop(world, host);
    start(world, host);
}

fn apply(world: &mut impl Liveness, remedy: &QuorumRemedy) {
    match remedy {
        QuorumRemedy::StartAll | QuorumRemedy::StartAwaited | QuorumRemedy::StartFounders(_) => {
            start_all(world);
        }
        QuorumRemedy::Reconnect(missing) => {
            start_named(world, missing);
            restore_urls(world);
        }
        QuorumRemedy::UnblockCommits(obstacle) => {
            start_all(world);
            if matches!(obstacle, CommitObstacle::Followers(_)) {
                restore_urls(world);
            }
        }
        QuorumRemedy::RestoreVoters { missing, unable, survivor } => {
            let (mut is_news, mut is_stuck) = (false, false);
            update(world, |recovery| {
                is_stuck = recovery.has_waited_in_vain;
                for member in missing.iter().chain(unable) {
                    is_news |= recovery.awaited.insert(member.id.clone());
                }
            });
            let WorldParts { host_states, oracles, plan, .. } = world.parts();
            // A quorum with its data must return without a forced start, however long that takes.
            let may_return = is_news
                || !is_stuck && host_states.choose_quorum(&plan.liveness, oracles).is_some();
            // The faults of the disks have ended, so unsynced writes become durable by themselves.
            let survivor = survivor.as_ref().filter(|it| it.unsynced.is_empty());
            match survivor.and_then(|it| host_states.host_of_named(&it.member)) {
                Some(host) if !may_return => force(world, host),
                _ if survivor.is_some_and(|it| it.may_omit_voters) => start_all(world),
                _ => start_named(world, missing),
            }
        }
        QuorumRemedy::ChooseLog([first, _]) => {
            if let Some(host) = world.parts().host_states.host_of_named(first) {
                force(world, host);
            }
        }
        // The faults of the disks have ended, so the members must notice that by themselves.
        QuorumRemedy::RepairDisks => {}
    }
}

impl HostStates {
    /// A member may have found damage only after the faults. It then needs a quorum of the others.
    fn is_quorum_with_data(&self, hosts: &[usize], oracles: &Oracles) -> bool {
        let has_data = |host: &usize| !self[*host].data_lost || self[*host].recovered;
        self.is_current_quorum(&Vec::from_iter(hosts.iter().copied().filter(has_data)), oracles)
    }

    /// Whether an intact voter besides `host` has the state of each damaged member. Otherwise only a salvage
    /// could help after a wipe, and this operator makes none.
    fn keeps_state_without(&self, host: usize, oracles: &Oracles) -> bool {
        let applied = |host: usize| oracles.committed_log().max_applied(host);
        let damaged = (0..self.count()).filter(|it| *it != host && self[*it].unrepaired.is_some());
        damaged.map(applied).max()
            <= self.healthy_voters(Some(host), oracles).into_iter().map(applied).max()
    }

    fn host_of_named(&self, member: &NamedMember) -> Option<usize> {
        let id = MemberId::parse_hex(&member.id)?;
        // An outdated list has the earlier ID of a pod, but an operator goes by the name.
        let by_name =
            || self.member_hosts().into_iter().find(|host| format!("m{host}") == member.label);
        self.all.iter().position(|state| state.assigned == Some(id)).or_else(by_name)
    }

    /// Whether the operator has reduced the cluster to one member.
    pub(crate) const fn was_forced(&self) -> bool {
        self.forced_host.is_some()
    }
}

fn start_all(world: &mut impl Liveness) {
    let all = world.parts().host_states.member_hosts();
    all.into_iter().for_each(|host| start(world, host));
}

fn start_named(world: &mut impl Liveness, members: &[NamedMember]) {
    for member in members {
        if let Some(host) = world.parts().host_states.host_of_named(member) {
            start(world, host);
        }
    }
}

fn start(world: &mut impl Liveness, host: usize) {
    if !world.is_running(host) {
        world.parts().stats.members_started += 1;
        world.schedule_start(host, 0);
        update(world, |recovery| recovery.has_waited_in_vain = false);
    }
}

/// Makes the retired peer URLs work again.
fn restore_urls(world: &mut impl Liveness) {
    for host in 0..world.parts().host_states.count() {
        if world.parts().host_states[host].only_by_name.take().is_some() {
            update(world, |recovery| recovery.has_waited_in_vain = false);
        }
    }
}

/// Stops a member, so that its supervisor does not start it again.
fn stop(world: &mut impl Liveness, host: usize) {
    world.kill_process(host, Crash::Kill);
    world.cancel_start(host);
}

/// Stops all members, and starts one with `-force-new-cluster`.
fn force(world: &mut impl Liveness, host: usize) {
    world.record_fault(|| Traced::Step(format!("the operator forces n{host}")));
    let WorldParts { host_states, oracles, .. } = world.parts();
    let configs = oracles.committed_log().configurations();
    let mut intact = host_states.member_hosts();
    intact.retain(|it| {
        !host_states[*it].has_permanent_loss() && !host_states[*it].was_removed(configs)
    });
    let last_copy =
        intact.into_iter().map(|it| last_committed_in_log(world, it)).max().unwrap_or(0);
    stop(world, host);
    stop_others(world, ForcedStart { host, last_copy });
    world.parts().host_states[host].has_force_flag = true;
    world.schedule_start(host, 0);
}

fn stop_others(world: &mut impl Liveness, forced: ForcedStart) {
    let WorldParts { options, host_states, oracles, .. } = world.parts();
    let (count, now) = (host_states.count(), oracles.time());
    let slack = (options.election_ms * 1_000_000).saturating_sub(SECOND);
    oracles.expect_forced_start();
    update(world, |recovery| {
        recovery.forced_start = Some(forced);
        recovery.next_reading = Some(now + FORCE_TIMEOUT + 2 * slack);
    });
    world.set_healthy(&[forced.host]);
    (0..count).filter(|host| *host != forced.host).for_each(|host| stop(world, host));
    // The start may fork the history, so this is the last chance to check what clients have seen.
    world.restart_clients();
    world.abort_requests();
    liveness::check_histories(world);
}

/// The index of the last committed entry in the log of a host.
///
/// An entry counts only if it was committed in its own term. Any other may still have lost against
/// a log with a later term, so no member can know that it must be kept.
fn last_committed_in_log(world: &mut impl Liveness, host: usize) -> u64 {
    let Some((base, last)) = world.inspect(host, |node, _| (node.base().index, node.last().index))
    else {
        return 0;
    };
    let is_committed = |index: &u64| {
        let term = world.inspect(host, |node, _| node.entry(*index).map(|it| it.term)).flatten();
        let committed = world.parts().oracles.committed_log().get(*index);
        committed.is_some_and(|it| Some(it.term) == term && it.committed_in == it.term)
    };
    (base + 1..=last).rev().find(is_committed).unwrap_or(base)
}

/// Checks a member that serves after its forced start, and begins the liveness phase for it.
fn finish_forced_start(world: &mut impl Liveness, ForcedStart { host, last_copy }: ForcedStart) {
    let WorldParts { host_states, oracles, stats, .. } = world.parts();
    host_states.recovery = None;
    host_states.forced_host = Some(host);
    host_states[host].has_force_flag = false;
    stats.forced_recoveries += 1;
    stats.forks += u64::from(oracles.has_forked());
    if let Some(kept) = oracles.kept_index().filter(|kept| *kept < last_copy) {
        let detail = format!(
            "the forced start keeps the committed log up to {kept}, but a member had it up to \
             {last_copy}"
        );
        world.check(Err(Violation::safety(REMEDIES, host, detail).at(last_copy)));
    }
    liveness::begin(world, &[host]);
}

/// Ends a run whose cluster does not serve despite the remedies.
fn give_up(world: &mut impl Liveness, status: &ClusterStatus) {
    if !suggests_forced_start(status) && has_lost_last_copy(world) {
        world.parts().stats.excuse(Excuse::LastCopyLost);
        world.abort_requests();
        return liveness::check_histories(world);
    }
    let first = status.report.findings.first();
    let detail = format!("the operator has followed the status in vain. It still says {first:?}");
    world.check(Err(Violation::liveness(REMEDIES, detail)));
}

/// Whether a committed entry is in no intact checkpoint, and in no log. This reads only the disks.
fn has_lost_last_copy(world: &mut impl Liveness) -> bool {
    let (mut saved, mut entries) = (0, BTreeSet::new());
    for host in world.parts().host_states.member_hosts() {
        let files = world.files(host);
        if !files.is_unlinked() {
            saved = saved.max(files.intact_checkpoint_index());
            entries.extend(files.intact_entries());
        }
    }
    let log = world.parts().oracles.committed_log();
    let is_lost = |index| log.get(index).is_some_and(|it| !entries.contains(&(it.term, index)));
    (saved + 1..=log.last_index()).any(is_lost)
}
