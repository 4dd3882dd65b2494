//! Corrupts the files of a member, and checks their repair.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use quorate_core::state::cluster::identity::Identity;

use super::binary;
use super::cluster::{Cluster, clean_command};
use super::layout::member_dir;
use super::refusal::run;
use super::wait::{WAIT_TIMEOUT, wait_until, wait_within};

/// The last segment of the log in a data directory.
pub(crate) fn last_segment(data_dir: &Path) -> PathBuf {
    let entries = fs::read_dir(member_dir(data_dir).join("wal")).expect("the directory exists");
    let files = entries.flatten().map(|entry| entry.path());
    let logs = files.filter(|path| path.extension().is_some_and(|kind| kind == "wal"));
    logs.max().expect("there is a log")
}

/// The length of the written part of a log file; the rest is filled with zeros.
pub(crate) fn written_len(log: &Path) -> usize {
    let bytes = fs::read(log).expect("the log is read");
    // Unoptimized, a search byte by byte would take a second.
    let zeros = 4096 * bytes.rchunks_exact(4096).take_while(|it| *it == [0; 4096]).count();
    bytes[..bytes.len() - zeros].iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

pub(crate) fn overwrite(file: &Path, at: usize, bytes: &[u8]) {
    open(file).write_all_at(bytes, at as u64).expect("the file is written");
}

fn open(file: &Path) -> File {
    OpenOptions::new().write(true).open(file).expect("the file is opened")
}

/// The complete files in a directory of a member, sorted by name.
pub(crate) fn files_in(cluster: &Cluster, member: usize, dir: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(cluster.member_file(member, dir)).expect("the directory exists");
    let mut files: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|path| path.extension().is_some_and(|it| it != "tmp"));
    files.sort();
    files
}

/// Waits until each running member serves, and reports no problem.
pub(crate) fn await_repaired(cluster: &Cluster) {
    for member in cluster.running() {
        wait_within(5 * WAIT_TIMEOUT, &format!("member {member} is repaired"), || {
            let get = |path| cluster.client.get(&cluster.url(member, path)).ok();
            get("/v2/keys/?quorum=true").filter(|response| response.status == 200)?;
            get("/debug/vars")?.at("/quorate.health/problems").as_array()?.is_empty().then_some(())
        });
    }
}

/// Stops all members, and checks that `quorate verify` finds no damage.
pub(crate) fn assert_verified(cluster: &mut Cluster) {
    for member in cluster.running() {
        wait_until("the member has recorded that it has all its data", || {
            let file = fs::read(cluster.member_file(member, "identity")).ok();
            Identity::next(file.as_deref(), &[1; 32]).is_ok_and(|identity| !identity.behind)
        });
    }
    cluster.kill_all();
    for member in 0..cluster.size() {
        let mut verify = clean_command(binary());
        verify.arg("verify").arg(cluster.data_dir(member));
        let exit = run(verify);
        assert_eq!(exit.status, Some(0), "{exit:?}");
    }
}
