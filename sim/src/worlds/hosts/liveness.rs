//! The liveness phase. Faults end for the plan's quorum, which must then elect a leader, commit a
//! write, and converge to equal logs and states. The other members stay down, cut off, or connected
//! with a hung disk.

use quorate_core::base::time::Now;
use quorate_core::interface::View;
use quorate_core::state::v2::store::{Command, Verb};

use super::faults::Injector;
use super::interface::{FaultEvent, WorldParts};
use crate::environment::machine::{Machine, ReadResponse};
use crate::oracles::health::stale_problem;
use crate::report::Violation;
use crate::report::excuses::Excuse;
use crate::scenario::plan::{Crash, Fault};
use crate::workloads::{Workload, request};
use crate::worlds::convergence::{MemberStatus, unconverged, unpromoted};

/// Longer than any run.
pub(crate) const FOREVER_US: u64 = 86_400_000_000;

/// What the liveness phase needs from a world.
pub(crate) trait Liveness: Injector {
    /// The state machine that the processes run.
    type Node: Machine;

    /// Whether the operator has sent a stop or a membership change to a host, which may still take effect.
    fn has_pending_change(&self, host: usize) -> bool;

    /// Resumes the process of a host, if it is paused.
    fn resume_host(&mut self, host: usize);

    /// Cancels the scheduled starts of a host that is down.
    fn cancel_start(&mut self, host: usize);

    /// Chooses the hosts that may start and that clients use, and begins their time to converge.
    fn set_healthy(&mut self, healthy: &[usize]);

    /// Makes the clients give up their requests, and demands a new acknowledged write.
    fn restart_clients(&mut self);

    /// Checks the histories of the v3 clients, without a final state.
    fn check_v3_histories(&mut self);

    /// Aborts the pending requests of all clients.
    fn abort_requests(&mut self);

    /// Passes the node of a host and its published view to `f`, if a process runs there.
    fn inspect<T>(&self, host: usize, f: impl FnOnce(&Self::Node, Option<&View>) -> T)
    -> Option<T>;

    /// Reads the clocks of a host.
    fn now(&self, host: usize) -> Now;

    /// Compares the log and the state of a host with those of the other hosts.
    ///
    /// # Errors
    /// The violation, if they differ.
    fn check_converged(&mut self, host: usize) -> Result<(), Violation>;

    /// The workloads, which generate client requests and check the responses.
    fn workloads(&mut self) -> &mut Vec<Box<dyn Workload>>;

    /// Whether a write was acknowledged since the faults ended, and whether a client is waiting.
    fn progress(&self) -> (bool, bool);

    /// Describes a watch that has not received an event that its member has applied.
    fn missing_event(&self) -> Option<String>;
}

/// Begins the phase for these healthy hosts. After the operator's work, it begins again.
pub(super) fn begin(world: &mut impl Liveness, healthy: &[usize]) {
    world.set_healthy(healthy);
    heal(world, healthy);
    world.restart_clients();
}

/// Checks what the clients have seen so far, without a final state. No request may be pending.
pub(super) fn check_histories(world: &mut impl Liveness) {
    finish(world, &[]);
    world.check_v3_histories();
}

/// Repairs all hosts, and starts the healthy ones. The remaining hosts stay faulty.
pub(crate) fn heal(world: &mut impl Liveness, healthy: &[usize]) {
    world.handle_fault_event(FaultEvent::FixDiscovery);
    for host in 0..world.parts().host_states.count() {
        world.handle_fault_event(FaultEvent::FreeSpace(host));
        world.handle_fault_event(FaultEvent::FreeFds(host));
        world.handle_fault_event(FaultEvent::FixList(host));
        world.handle_fault_event(FaultEvent::FixDns(host));
        world.handle_fault_event(FaultEvent::FixCertificate(host));
        world.handle_fault_event(FaultEvent::PutBack(host));
        world.files(host).cancel_misread();
        if !healthy.contains(&host) {
            exclude_host(world, host);
        } else if world.is_running(host) {
            world.resume_host(host);
        } else {
            world.schedule_start(host, 0);
        }
    }
}

fn exclude_host(world: &mut impl Liveness, host: usize) {
    if world.parts().options.lasting_faults > 0
        && world.is_running(host)
        && world.parts().host_states[host].formed
    {
        world.parts().stats.lasting_faults = 1;
        world.resume_host(host);
        return world.stall(host, FOREVER_US);
    }
    if world.parts().plan.liveness.down.contains(&host) {
        world.kill_process(host, Crash::Kill);
    }
    let WorldParts { host_states, network, .. } = world.parts();
    let cut = Fault::Isolate { host, length_us: 0 };
    network.cut(cut.directions(host_states.count()));
}

/// The state of each healthy member.
pub(crate) fn statuses(world: &mut impl Liveness, healthy: &[usize]) -> Vec<MemberStatus> {
    let read = request(Verb::Get, "/1", "");
    let status = |host: &usize| MemberStatus {
        host: *host,
        is_running: world.is_running(*host),
        is_leader: world.is_leader(*host),
        serves_reads: non_quorum_read(world, *host, &read).is_some(),
        applied: published_index(world, *host),
    };
    healthy.iter().map(status).collect()
}

/// The index up to which a host has published its applied state to readers. A member publishes an
/// entry only once its preceding acknowledgements are durable.
fn published_index(world: &mut impl Liveness, host: usize) -> u64 {
    let applied = world.parts().oracles.committed_log().applied_index(host);
    let published = world.inspect(host, |_, view| view.map(|view| view.applied)).flatten();
    published.map_or(applied, |published| published.min(applied))
}

/// Corruption checks that follow each other within a round trip never let the log rest, so distant
/// members always lack the latest of their entries. Once half of the liveness phase has passed, the
/// clients have long finished, and such a member counts as current.
fn ignore_checks_in_flight(world: &mut impl Liveness, quorum: &mut [MemberStatus]) {
    let WorldParts { options, oracles, stats, .. } = world.parts();
    let is_late = oracles.time() / 1_000_000 >= options.safety_ms + options.liveness_ms / 2;
    if !is_late || !(1..=2 * options.round_trip_ms).contains(&options.corrupt_check_ms) {
        return;
    }
    // A tiny log retains fewer entries than the checks add during a transfer, so a member may get one
    // snapshot after the other. The leader polls a transfer once per election timeout.
    let transfer_ms = if options.catch_up_bytes > 0 { 3 * options.election_ms } else { 0 };
    // A check has one entry that begins it, and one with each member's hash.
    let checks = (options.round_trip_ms + transfer_ms).div_ceil(options.corrupt_check_ms) + 1;
    let in_flight = checks * (quorum.len() as u64 + 1);
    let last = oracles.committed_log().last_index();
    for status in quorum.iter_mut().filter(|status| status.applied + in_flight >= last) {
        if std::mem::replace(&mut status.applied, last) < last {
            stats.excuse(Excuse::ChecksInFlight);
        }
    }
}

/// Describes the first liveness condition that the quorum does not meet yet.
pub(crate) fn unmet_condition(world: &mut impl Liveness, healthy: &[usize]) -> Option<String> {
    let mut quorum = statuses(world, healthy);
    let (progress, pending) = world.progress();
    let changing = healthy.iter().find(|host| world.has_pending_change(**host));
    ignore_checks_in_flight(world, &mut quorum);
    let WorldParts { host_states, oracles, .. } = world.parts();
    let last = oracles.committed_log().last_index();
    let needs_requests = oracles.service.needs_requests(oracles.time());
    let learners = host_states.learners(healthy, oracles.committed_log().configurations());
    let learners: Vec<_> =
        learners.into_iter().map(|host| (host, promotion_blocker(world, healthy, host))).collect();
    unconverged(&quorum, progress, pending, last)
        // Such a change can take the request timeout, and would be a fault in the next phase.
        .or_else(|| changing.map(|host| format!("n{host} has a pending stop or membership change")))
        .or_else(|| needs_requests.then(|| "the elections do not end".to_owned()))
        .or_else(|| unpromoted(&learners))
        .or_else(|| world.missing_event())
        .or_else(|| world.parts().oracles.backups.unmet.clone())
        .or_else(|| overdue(world, healthy))
        .or_else(|| {
            healthy
                .iter()
                .find_map(|host| world.inspect(*host, |_, view| stale_problem(*host, view?))?)
        })
        .or_else(|| healthy.iter().find_map(|host| super::repairs::unrepaired(world, *host)))
}

/// The leader's reason for not promoting the learner on a host.
fn promotion_blocker(world: &mut impl Liveness, healthy: &[usize], host: usize) -> Option<String> {
    let leader = healthy.iter().copied().find(|host| world.is_leader(*host))?;
    let learner = world.parts().host_states[host].assigned?;
    world.inspect(leader, |node, _| node.promotion_blocker(learner)).flatten()
}

/// Describes an event that is overdue by the leader's clock, such as the expiry of a key.
fn overdue(world: &mut impl Liveness, healthy: &[usize]) -> Option<String> {
    let leader = healthy.iter().copied().find(|host| world.is_leader(*host))?;
    let now = world.now(leader);
    let ttl_time =
        world.inspect(leader, |_, view| view.map(|view| view.clock.read(now))).flatten()?;
    let workloads = std::mem::take(world.workloads());
    let read = |request: &_| non_quorum_read(world, leader, request);
    let overdue =
        workloads.iter().find_map(|workload| workload.overdue(ttl_time.unix_nanos(), &read));
    *world.workloads() = workloads;
    overdue
}

/// Checks the final state, once the healthy members have converged. Without healthy members, only
/// the client histories are checked.
pub(crate) fn finish(world: &mut impl Liveness, healthy: &[usize]) {
    super::membership::check_learners(world);
    let WorldParts { oracles, stats, .. } = world.parts();
    stats.final_states |= u64::from(!healthy.is_empty() && !oracles.has_forked());
    for host in healthy {
        let verdict = world.check_converged(*host);
        world.check(verdict);
    }
    let mut workloads = std::mem::take(world.workloads());
    let mut stats = std::mem::take(world.parts().stats);
    let read =
        |request: &_| healthy.first().and_then(|host| non_quorum_read(world, *host, request));
    let mut verdict = Ok(());
    for workload in &mut workloads {
        verdict = verdict.and_then(|()| workload.finish(&mut stats, &read));
    }
    *world.parts().stats = stats;
    *world.workloads() = workloads;
    world.check(verdict);
}

/// The response of a host to a non-quorum v2 read.
fn non_quorum_read<W: Liveness>(world: &W, host: usize, request: &Command) -> Option<ReadResponse> {
    world.inspect(host, |node, view| node.read(view, request)).flatten()
}
