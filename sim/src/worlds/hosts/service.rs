//! The service phase, after the members have converged. One more of them fails for good, if the others
//! are a quorum. The clients continue, and the `service` oracle checks their requests.

use super::interface::WorldParts;
use super::liveness::{FOREVER_US, Liveness};
use crate::options::ServiceFault;
use crate::oracles::service::FIXED_DELAY_US;
use crate::report::record::Traced;
use crate::scenario::plan::{Crash, Fault};

/// Begins the phase, if the options ask for it and it has not begun yet. Returns whether it has begun.
/// The healthy members must then converge again.
pub(crate) fn begin(world: &mut impl Liveness, healthy: &[usize]) -> bool {
    let WorldParts { options, oracles, host_states, .. } = world.parts();
    if options.service_fault == 0 || oracles.service.was_demanded() || host_states.was_forced() {
        return false;
    }
    let victim = choose_victim(world, healthy);
    let mut remaining = healthy.to_vec();
    remaining.retain(|host| Some(*host) != victim);
    let WorldParts { host_states, oracles, .. } = world.parts();
    let (victim, remaining) = match host_states.is_quorum(&remaining, oracles) {
        true => (victim, remaining),
        false => (None, healthy.to_vec()),
    };
    world.set_healthy(&remaining);
    world.restart_clients();
    let WorldParts { host_states, oracles, .. } = world.parts();
    let mut voters = remaining;
    host_states.retain_members(&mut voters, oracles);
    demand(world, voters, victim, &[]);
    true
}

/// Chooses the leader in half of the runs, and otherwise any of these hosts.
pub(crate) fn choose_victim(world: &mut impl Liveness, hosts: &[usize]) -> Option<usize> {
    let leader = hosts.iter().copied().find(|host| world.is_leader(*host));
    hosts.get(world.random_index(2 * hosts.len())).copied().or(leader)
}

/// Gives the victim the fault that the options name, and demands service from `hosts`. A partition spares
/// the links between the victim and the hosts in `spared`.
pub(crate) fn demand(
    world: &mut impl Liveness,
    hosts: Vec<usize>,
    victim: Option<usize>,
    spared: &[usize],
) {
    if let Some(host) = victim {
        fail_for_good(world, host, spared);
    }
    let WorldParts { options, oracles, network, .. } = world.parts();
    let now = oracles.time();
    oracles.service.demand(hosts, options, now);
    if oracles.service.has_fixed_speeds() {
        network.limit_delay(FIXED_DELAY_US * 1000);
    }
}

fn fail_for_good(world: &mut impl Liveness, host: usize, spared: &[usize]) {
    let WorldParts { options, host_states, stats, .. } = world.parts();
    let (Some(kind), count) = (ServiceFault::of(options), host_states.count()) else { return };
    stats.service_faults += 1;
    let cut = |directions| Fault::OneWay { directions, length_us: FOREVER_US };
    let (fault, name) = match kind {
        ServiceFault::Partition => {
            (Some(Fault::Isolate { host, length_us: FOREVER_US }), "is cut off")
        }
        ServiceFault::InboundPartition => {
            (Some(cut((0..count).map(|other| (other, host)).collect())), "receives nothing")
        }
        ServiceFault::Kill => {
            world.kill_process(host, Crash::Kill);
            world.cancel_start(host);
            (None, "is killed")
        }
        ServiceFault::Pause => {
            world.pause(host, FOREVER_US);
            (None, "is frozen")
        }
        ServiceFault::HungDisk => {
            world.stall(host, FOREVER_US);
            (None, "has a hung disk")
        }
    };
    if let Some(fault) = fault {
        let mut directions = fault.directions(count);
        directions.retain(|(from, to)| !spared.contains(from) && !spared.contains(to));
        world.parts().network.cut(directions);
    }
    world.record_fault(|| Traced::Step(format!("from now on, n{host} {name}")));
}
