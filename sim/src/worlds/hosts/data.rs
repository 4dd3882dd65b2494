//! Faults that change a host's data directory, or the `-initial-cluster` list of its process.

use super::interface::{FaultEvent, Hosts, WorldParts};
use super::{DataLoss, HostState};
use crate::environment::disk::FileSystem;
use crate::scenario::plan::{Crash, WrongList};

/// The file in which a directory records its first flags, and a forced start.
pub(crate) const ORIGIN: &str = "quorate/origin";

/// Deletes all data of a host.
pub(super) fn wipe(world: &mut impl Hosts, host: usize, down_us: u64) {
    let WorldParts { options, host_states, oracles, .. } = world.parts();
    // An empty process would rightly join as that member, but the oracles follow one member on each host.
    if host_states.has_misplaced_member(host) {
        return;
    }
    let may_lose_cluster = options.wipe_most > 0 && host_states.may_lose_quorum(host, oracles);
    if world.may_lose_data(host) || may_lose_cluster {
        erase(world, host, down_us);
    }
}

/// Like [`wipe`], whether or not the cluster survives it.
pub(super) fn erase(world: &mut impl Hosts, host: usize, down_us: u64) {
    replace(world, host, FileSystem::default(), down_us);
    let WorldParts { host_states, oracles, stats, .. } = world.parts();
    host_states[host].permanent_loss = Some(DataLoss::Wiped);
    if host_states[host].is_initial() || host_states[host].published {
        oracles.on_wipe(host);
    } else {
        // The member may join again if the log lacks its start, and no peer has counted it. The
        // `bootstrap` oracle checks that join like a first one.
        oracles.on_early_wipe(host);
    }
    stats.wiped += 1;
}

/// Saves a copy of a host's data directory.
pub(super) fn back_up(world: &mut impl Hosts, host: usize) {
    if is_healthy(&world.parts().host_states[host]) && !world.parts().host_states.is_swapped(host) {
        let backup = world.files(host).durable_copy();
        world.parts().host_states[host].backup = Some(backup);
    }
}

/// Rolls a host's data directory back to its earlier copy, if the other members alone form a
/// quorum: they must help it recover.
pub(super) fn restore(world: &mut impl Hosts, host: usize, down_us: u64) {
    if may_roll_back(world, host)
        && let Some(backup) = world.parts().host_states[host].backup.take()
    {
        roll_back(world, host, backup, down_us);
    }
}

pub(super) fn may_roll_back(world: &mut impl Hosts, host: usize) -> bool {
    let WorldParts { host_states, oracles, .. } = world.parts();
    let configs = oracles.committed_log().configurations();
    is_healthy(&host_states[host])
        && !host_states[host].was_removed(configs)
        && world.may_lose_data(host)
}

pub(super) fn roll_back(world: &mut impl Hosts, host: usize, files: FileSystem, down_us: u64) {
    replace(world, host, files, down_us);
    let WorldParts { host_states, oracles, stats, .. } = world.parts();
    host_states[host].mark_data_lost();
    oracles.on_rollback(host);
    stats.restored += 1;
}

/// Whether the member of a host has its data, and is reachable at the URL that its peers know.
pub(super) fn is_healthy(host_state: &HostState) -> bool {
    host_state.assigned.is_some()
        && host_state.formed
        && host_state.permanent_loss.is_none()
        && host_state.unrepaired.is_none()
        && host_state.has_correct_url()
}

/// Stops the process of a host and replaces its data.
pub(super) fn replace(world: &mut impl Hosts, host: usize, data: FileSystem, down_us: u64) {
    restart(world, host, down_us);
    world.files(host).replace(data);
    world.parts().host_states[host].was_reset = false;
    world.parts().oracles.on_data_replaced(host);
}

/// Swaps the directories of two members. Returns false if one of them lacks data.
pub(super) fn swap(
    world: &mut impl Hosts,
    a: usize,
    b: usize,
    down_us: u64,
    length_us: u64,
) -> bool {
    if a.max(b) >= world.parts().host_states.count() {
        return false;
    }
    // A directory of an earlier release does not know its own name.
    let may_be_misnamed = [a, b].into_iter().any(|host| {
        world.files(host).peek(ORIGIN).is_none() && !world.parts().host_states[host].published
    });
    let host_states = world.parts().host_states;
    let is_intact = |host: usize| is_healthy(&host_states[host]) && !host_states[host].data_lost;
    if a == b || host_states.has_swapped() || !is_intact(a) || !is_intact(b) {
        return false;
    }
    host_states.swapped = Some((a, b));
    host_states[a].may_be_misnamed |= may_be_misnamed;
    host_states[b].may_be_misnamed |= may_be_misnamed;
    world.parts().stats.swapped += 1;
    exchange(world, a, b, down_us);
    world.schedule_fault(down_us + length_us, FaultEvent::SwapBack);
    true
}

/// Gives each of the two hosts its own directory back.
pub(super) fn swap_back(world: &mut impl Hosts) {
    if let Some((a, b)) = world.parts().host_states.swapped.take() {
        exchange(world, a, b, 0);
        for host in [a, b] {
            world.parts().host_states[host].permanent_exits = 0;
            if !world.is_running(host) {
                world.schedule_start(host, 0);
            }
        }
    }
}

/// Stops the processes of two hosts and exchanges their directories.
fn exchange(world: &mut impl Hosts, a: usize, b: usize, down_us: u64) {
    restart(world, a, down_us);
    restart(world, b, down_us);
    let data_a = world.files(a).durable_copy();
    let data_b = world.files(b).durable_copy();
    world.files(a).replace(data_b);
    world.files(b).replace(data_a);
    let WorldParts { host_states, oracles, .. } = world.parts();
    let data_a = host_states[a].backup.take();
    host_states[a].backup = std::mem::replace(&mut host_states[b].backup, data_a);
    oracles.on_swap(a, b);
}

/// Gives a host a wrong list of members, and restarts its process.
pub(super) fn break_list(world: &mut impl Hosts, host: usize, list: WrongList, down_us: u64) {
    let host_states = world.parts().host_states;
    // A single member with a wrong list, or two members with the same wrong list, may legitimately
    // form a cluster from it.
    let alone = host_states.others(host).all(|other| !other.is_initial());
    let is_initial = host_states[host].is_initial();
    if alone || !is_initial || host_states.others(host).any(|other| other.wrong_list.is_some()) {
        return;
    }
    host_states[host].wrong_list = Some(list);
    restart(world, host, down_us);
}

/// Corrects the list. A process that still waits because of the wrong one is restarted.
pub(super) fn fix_list(world: &mut impl Hosts, host: usize) {
    let host_state = &mut world.parts().host_states[host];
    if host_state.wrong_list.take().is_some() && !host_state.formed && world.has_wrong_list(host) {
        restart(world, host, 0);
    }
}

pub(super) fn restart(world: &mut impl Hosts, host: usize, down_us: u64) {
    if world.is_running(host) {
        world.kill_process(host, Crash::Kill);
        world.schedule_start(host, down_us);
    }
}
