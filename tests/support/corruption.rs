//! Corrupts the log file of a stopped member.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use super::cluster::dir_contents;
use super::layout::member_dir;

/// The last segment of the log in a data directory.
pub(crate) fn last_segment(data_dir: &Path) -> PathBuf {
    let files = dir_contents(&member_dir(data_dir).join("wal")).into_iter().map(|(path, _)| path);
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
