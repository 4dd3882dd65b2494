//! A careless operator deletes or truncates files of a stopped member, or takes the directory of a
//! running one away. Later the operator puts the data back, so this can hit any number of members.

use super::interface::{FaultEvent, Hosts, WorldParts};
use crate::environment::disk::loss::FileLoss;
use crate::scenario::plan::Crash;

/// Stops a member, damages its files, and starts it. It must refuse, or keep all its promises.
pub(super) fn lose_files(world: &mut impl Hosts, host: usize, loss: FileLoss, length_us: u64) {
    if !is_serving(world, host) {
        return;
    }
    restart(world, host);
    if is_detectable(world, host, loss) && world.files(host).lose_files(loss) {
        world.parts().stats.files_lost += 1;
        world.schedule_fault(length_us, FaultEvent::PutBack(host));
    }
}

/// Whether a start can notice the loss. The marker of the log's end needs a file descriptor and is
/// never synced, so a member may acknowledge entries in a file that no marker records.
pub(super) fn is_detectable(world: &mut impl Hosts, host: usize, loss: FileLoss) -> bool {
    let files = world.files(host);
    let is_hidden = files.hits_end_of_log(loss) && files.lacks_end_marker();
    world.parts().stats.known_unmarked_log_ends += u64::from(is_hidden);
    !is_hidden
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
