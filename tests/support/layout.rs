//! The paths in a data directory that this release has created.

use std::fs;
use std::path::{Path, PathBuf};

/// The directory with all files of a member or proxy.
pub(crate) fn member_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("member")
}

/// Rearranges the directory of a stopped member as release 0.2.0 creates it.
pub(crate) fn make_legacy(data_dir: &Path) {
    fs::remove_file(data_dir.join("member/snap")).expect("there is a guard");
    for (from, to) in [
        ("member/snapshots", "member/snap"),
        ("member/quorate.lock", "quorate.lock"),
        ("member", "quorate"),
    ] {
        fs::rename(data_dir.join(from), data_dir.join(to)).expect("a file is moved");
    }
}
