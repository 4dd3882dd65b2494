//! The error messages and hints of `quorate backup` and `quorate restore`.

use alloc::format;
use alloc::string::String;

use super::{BackupError, BackupHeader};
use crate::base::error::Refusal;
use crate::base::id::ClusterId;

const UNCHANGED_HINT: &str = "nothing was restored, and no directory was created";

impl BackupError {
    /// Converts this error into the refusal to restore `file`.
    pub fn to_refusal(&self, file: &str) -> Refusal {
        let refusal = Refusal::new(format!("{file} cannot be restored: {self}"));
        let refusal = match self {
            Self::Foreign => refusal
                .hint("use a file that 'quorate backup' or 'etcdctl snapshot save' has written"),
            Self::Version(_) => refusal.hint("use the release of quorate that wrote it"),
            Self::Checksum { .. } | Self::Short { .. } | Self::Long { .. } => {
                refusal.hint("use another copy of this backup, or another backup")
            }
        };
        refusal.hint(UNCHANGED_HINT)
    }
}

/// The file cannot be read.
pub fn unreadable(file: &str, cause: &str) -> Refusal {
    Refusal::new(format!("cannot read {file}: {cause}")).hint(UNCHANGED_HINT)
}

/// The file for a new backup exists already.
pub fn exists(file: &str) -> Refusal {
    Refusal::new(format!("{file} already exists"))
        .hint("a backup never overwrites a file; use -to with another name")
}

/// The file for a new backup cannot be written.
pub fn unwritable(file: &str, cause: &str) -> Refusal {
    Refusal::new(format!("cannot write {file}: {cause}"))
        .hint("no backup was made, and none was deleted")
        .hint("use -to or -to-dir on a disk that is writable, and has space for one more backup")
}

/// Another `quorate backup` has locked the directory of `-to-dir`.
pub fn directory_in_use(dir: &str) -> Refusal {
    Refusal::new(format!("another backup is being written to {dir}"))
        .hint("nothing was changed; wait until it has finished, or use another -to-dir")
}

/// A backup that `-keep` no longer retains cannot be deleted.
pub fn undeletable(file: &str, cause: &str) -> Refusal {
    Refusal::new(format!("cannot delete the old backup {file}: {cause}"))
        .hint("the new backup was saved; delete the old one, or the directory will keep growing")
}

/// A flag that names a file is missing.
pub fn missing_flag(command: &str, flag: &str, purpose: &str) -> Refusal {
    Refusal::new(format!("'quorate {command}' needs -{flag} FILE, {purpose}")).into_syntax_error()
}

/// The encoded state is invalid, although all checksums match.
pub(super) fn invalid_state(header: &BackupHeader, cause: &str) -> Refusal {
    Refusal::new(format!("backup {} cannot be restored: {cause}", header.name()))
        .hint("use another backup; the member that made this one may be faulty")
        .hint(UNCHANGED_HINT)
}

/// The member list does not come from `-initial-cluster`.
pub(super) fn no_initial_cluster() -> Refusal {
    Refusal::new("a restore needs the members of the new cluster in -initial-cluster")
        .hint("restore every member from the same backup, with the same list and token")
        .hint(UNCHANGED_HINT)
}

/// The new cluster would have the ID of the old one.
pub(super) fn same_cluster(cluster: ClusterId) -> Refusal {
    Refusal::new(format!("the new cluster would have the same ID as the old one, {cluster}"))
        .hint("use another -initial-cluster-token on every member of the new cluster")
        .hint(UNCHANGED_HINT)
}

/// No member delivered a backup; `causes` has one line for each member. If the request `is_rejected`,
/// a member is running, and its cause has the remedy.
pub(super) fn all_members_failed(
    causes: impl IntoIterator<Item = String>,
    is_rejected: bool,
) -> Refusal {
    let refusal = Refusal::new("no member sent a backup");
    let refusal = causes.into_iter().fold(refusal, Refusal::hint);
    if is_rejected {
        return refusal;
    }
    refusal.hint(
        "specify client URLs of running members with -endpoints; if the quorum is lost, use -local \
         to back up what one of them has",
    ).hint("if that fails too, stop a member, and run 'quorate salvage DIR' on its data directory")
}
