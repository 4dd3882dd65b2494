//! A careless operator deletes or truncates files of a stopped member, or takes the directory of a
//! running one away. Later the operator puts the data back, so this can hit any number of members.

use super::interface::{FaultEvent, Hosts, WorldParts};
use crate::environment::disk::FileKind;
use crate::environment::disk::loss::FileLoss;
use crate::scenario::plan::Crash;

/// Stops a member, damages its files, and starts it. It must refuse, or keep all its promises.
pub(super) fn lose_files(world: &mut impl Hosts, host: usize, loss: FileLoss, length_us: u64) {
    if !is_serving(world, host) {
        return;
    }
    restart(world, host);
    // A member repairs its identity at once, and then needs the others.
    if (loss.file != FileKind::Identity || world.may_lose_data(host))
        && world.files(host).lose_files(loss)
    {
        world.parts().stats.files_lost += 1;
        world.schedule_fault(length_us, FaultEvent::PutBack(host));
    }
}

pub(super) fn lose_directory(world: &mut impl Hosts, host: usize, length_us: u64) {
    if is_serving(world, host) {
        world.files(host).unlink_directory();
        let WorldParts { oracles, stats, .. } = world.parts();
        oracles.on_directory_lost(host);
        stats.directories_lost += 1;
        world.schedule_fault(length_us, FaultEvent::PutBack(host));
    }
}

/// Puts the data back, unless the member has started without it.
pub(super) fn put_back(world: &mut impl Hosts, host: usize) {
    if world.files(host).is_unlinked() || world.files(host).can_undo_loss() {
        restart(world, host);
        world.files(host).undo_loss();
    }
}

fn is_serving(world: &mut impl Hosts, host: usize) -> bool {
    world.is_running(host) && world.parts().oracles.lost_directories.is_serving(host)
}

fn restart(world: &mut impl Hosts, host: usize) {
    if world.is_running(host) {
        world.kill_process(host, Crash::Kill);
        world.schedule_start(host, 0);
    }
}
