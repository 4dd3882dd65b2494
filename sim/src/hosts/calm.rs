//! The liveness phase. Faults end for the plan's quorum, which must then elect a leader, commit a
//! write, and converge to equal logs and states. The other members stay down or cut off.

use quorate_core::base::time::Now;
use quorate_core::interface::View;
use quorate_core::store::{Command, Verb};

use super::faults::{Faults, Later, Parts};
use crate::machine::{Machine, Shown};
use crate::oracle::{Kind, Violation};
use crate::plan::{Crash, Fault};
use crate::settling::{MemberStatus, unpromoted, unsettled};
use crate::workload::{Workload, request};

/// What the liveness phase needs from a world.
pub(crate) trait Settles: Faults {
    /// The state machine that its processes run.
    type Node: Machine;

    /// Resumes the process of a host, if it is paused.
    fn go_on(&mut self, host: usize);

    /// Makes the clients stop waiting.
    fn let_go(&mut self);

    /// Passes the node of a host and its published view to `look`, if a process runs there.
    fn inspect<T>(
        &self,
        host: usize,
        look: impl FnOnce(&Self::Node, Option<&View>) -> T,
    ) -> Option<T>;

    /// The time by the clocks of a host.
    fn now(&self, host: usize) -> Now;

    /// Compares the log and the state of a host with those of the others.
    ///
    /// # Errors
    /// The broken promise.
    fn judge(&mut self, host: usize) -> Result<(), Violation>;

    /// What the clients do, and the checks on their answers.
    fn workloads(&mut self) -> &mut Vec<Box<dyn Workload>>;

    /// Whether a write was acknowledged since the faults ended, and whether a client is waiting.
    fn progress(&self) -> (bool, bool);

    /// Describes a watch that lacks an event which its member has applied.
    fn watch_due(&self) -> Option<String>;
}

/// Ends the faults. Returns the hosts that stay healthy, or `None` if no quorum is left. In that
/// case, the clients' answers are judged and the run ends.
pub(crate) fn begin(world: &mut impl Settles) -> Option<Vec<usize>> {
    world.happen(Later::PutBack);
    let Parts { host_states, oracles, plan, network, stats, .. } = world.parts();
    let healthy = host_states.choose_quorum(&plan.calm, oracles);
    if healthy.is_some() {
        network.calm();
        oracles.calm();
    } else {
        stats.stranded += 1;
        world.let_go();
        finish(world, &[]);
    }
    healthy
}

/// Repairs all hosts, and starts the healthy ones. The others stay down or cut off.
pub(crate) fn put_right(world: &mut impl Settles, healthy: &[usize]) {
    world.happen(Later::ServiceRight);
    for host in 0..world.parts().host_states.count() {
        let right = [
            Later::Space(host),
            Later::Files(host),
            Later::RightList(host),
            Later::NamesRight(host),
            Later::CertificateRight(host),
        ];
        right.into_iter().for_each(|later| world.happen(later));
        world.files(host).read_right();
        if !healthy.contains(&host) {
            leave_behind(world, host);
        } else if world.runs(host) {
            world.go_on(host);
        } else {
            world.plan_start(host, 0);
        }
    }
}

fn leave_behind(world: &mut impl Settles, host: usize) {
    if world.parts().plan.calm.down.contains(&host) {
        world.end_process(host, Crash::Kill);
    }
    let Parts { host_states, network, .. } = world.parts();
    let cut = Fault::Isolate { host, length_us: 0 };
    network.cut(cut.directions(host_states.count()));
}

/// The state of each healthy member.
pub(crate) fn standings(world: &mut impl Settles, healthy: &[usize]) -> Vec<MemberStatus> {
    let read = request(Verb::Get, "/1", "");
    let standing = |host: &usize| MemberStatus {
        host: *host,
        runs: world.runs(*host),
        leads: world.leads(*host),
        reads: reads(world, *host, &read).is_some(),
        applied: shows(world, *host),
    };
    healthy.iter().map(standing).collect()
}

/// The index up to which a host shows its applied state to readers. It shows an entry only once the
/// promises made in the meantime are durable.
fn shows(world: &mut impl Settles, host: usize) -> u64 {
    let applied = world.parts().oracles.applied_index(host);
    let shown = world.inspect(host, |_, view| view.map(|view| view.applied)).flatten();
    shown.map_or(applied, |shown| shown.min(applied))
}

/// Describes what the quorum still lacks.
pub(crate) fn missing(world: &mut impl Settles, healthy: &[usize]) -> Option<String> {
    let quorum = standings(world, healthy);
    let (progress, waits) = world.progress();
    let Parts { host_states, oracles, .. } = world.parts();
    let last = oracles.ledger().last_index();
    let learners = host_states.learners(healthy, oracles.ledger().configurations());
    let learners: Vec<_> =
        learners.into_iter().map(|host| (host, why_learner(world, healthy, host))).collect();
    unsettled(&quorum, progress, waits, last)
        .or_else(|| unpromoted(&learners))
        .or_else(|| world.watch_due())
        .or_else(|| owed(world, healthy))
}

/// What the leader says about the learner on a host.
fn why_learner(world: &mut impl Settles, healthy: &[usize], host: usize) -> Option<String> {
    let leader = healthy.iter().copied().find(|host| world.leads(*host))?;
    let learner = world.parts().host_states[host].belongs?;
    world.inspect(leader, |node, _| node.why_learner(learner)).flatten()
}

/// The violation if the quorum has run out of time.
pub(crate) fn too_late(healthy: &[usize], why: &str) -> Violation {
    let (kind, node, index) = (Kind::Liveness, None, None);
    let detail = format!("healthy members {healthy:?}: {why}");
    Violation { kind, oracle: "liveness", node, index, detail }
}

/// Describes what is overdue by the leader's clock, such as the expiry of a key.
fn owed(world: &mut impl Settles, healthy: &[usize]) -> Option<String> {
    let leader = healthy.iter().copied().find(|host| world.leads(*host))?;
    let now = world.now(leader);
    let counted =
        world.inspect(leader, |_, view| view.map(|view| view.clock.read(now))).flatten()?;
    let workloads = std::mem::take(world.workloads());
    let read = |request: &_| reads(world, leader, request);
    let owed = workloads.iter().find_map(|workload| workload.owes(counted.unix_nanos(), &read));
    *world.workloads() = workloads;
    owed
}

/// Judges the final state, once the healthy members have converged. Without healthy members, the
/// clients' answers are judged alone.
pub(crate) fn finish(world: &mut impl Settles, healthy: &[usize]) {
    super::membership::check_learners(world);
    for host in healthy {
        let verdict = world.judge(*host);
        world.check(verdict);
    }
    let mut workloads = std::mem::take(world.workloads());
    let mut stats = std::mem::take(world.parts().stats);
    let read = |request: &_| healthy.first().and_then(|host| reads(world, *host, request));
    let mut verdict = Ok(());
    for workload in &mut workloads {
        verdict = verdict.and_then(|()| workload.finish(&mut stats, &read));
    }
    *world.parts().stats = stats;
    *world.workloads() = workloads;
    world.check(verdict);
}

/// The answer of a host to a plain read.
fn reads<W: Settles>(world: &W, host: usize, request: &Command) -> Option<Shown> {
    world.inspect(host, |node, view| node.read(view, request)).flatten()
}
