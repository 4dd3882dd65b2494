//! The error messages and hints for reading etcd's directory. After any of them, nothing has been written.

use alloc::format;
use alloc::string::String;
use core::fmt::Display;

use crate::base::error::Refusal;
use crate::base::failure::{Defect, Failure};
use crate::storage::error::DecodeError;

const UNCHANGED_HINT: &str = "nothing was imported, and etcd's directory was not changed";

fn refusal(message: String) -> Refusal {
    Refusal::new(message).hint(UNCHANGED_HINT)
}

pub(super) fn no_log() -> Refusal {
    refusal("the directory has no etcd log".into()).hint(
        "give the data directory of a member of etcd 2.0 to 3.7, which has member/wal or wal in \
         it; let etcd 2 upgrade a directory of 0.4 first",
    )
    .hint("if the member used --wal-dir, give that directory with -from-wal-dir")
}

pub(super) fn missing_segment(before: &str, after: &str) -> Refusal {
    refusal(format!("a segment of etcd's log is missing between {before} and {after}"))
        .hint("import another member, or an intact copy of this one")
}

pub(super) fn damaged(file: &str, at: usize, cause: impl Display) -> Refusal {
    refusal(format!("etcd's log is damaged: {file} at offset {at}: {cause}"))
        .hint("a crash does not cause this; import another member, or an intact copy of this one")
}

pub(super) fn no_owner() -> Refusal {
    refusal("etcd's log does not name its member".into())
        .hint("the member was interrupted during its first start: there is nothing to import")
}

pub(super) fn missing_entries(base: u64, first: u64, unreadable: &[String]) -> Refusal {
    let refusal = refusal(format!(
        "etcd's log begins with entry {first}, but the newest usable snapshot ends with entry \
         {base}"
    ));
    let refusal =
        unreadable.iter().fold(refusal, |refusal, name| refusal.hint(format!("{name} is damaged")));
    refusal.hint("import another member, or an intact copy of this one")
}

pub(super) fn truncated_log(commit: u64, last: u64) -> Refusal {
    refusal(format!("etcd's log ends with entry {last}, but entry {commit} was committed"))
        .hint("the end of the log is lost; import another member, or an intact copy of this one")
}

pub(super) fn unsupported_entry(index: u64, cause: impl Display) -> Refusal {
    refusal(format!("entry {index} of etcd's log cannot be applied: {cause}"))
        .hint("only data of etcd 2.0 to 3.7 can be imported")
        .hint("if it is a request of the v3 API, the file 'db' must be beside the snapshots")
}

pub(super) fn unreadable_database(file: &str, error: &DecodeError) -> Failure {
    match error {
        // This is no `Defect::Damaged`, which is about the data of a member of Quorate.
        DecodeError::Corrupt(cause) => {
            Failure::from(refusal(format!("etcd's database {file} is damaged: {cause}")))
                .hint("it has the keys of the v3 API; a crash does not cause this")
                .hint("import another member, or an intact copy of this one")
        }
        DecodeError::LaterFormat(cause) => {
            Failure::from(refusal(format!("etcd's database {file} cannot be read: {cause}")))
                .with_defect(Defect::LaterEtcdFormat)
        }
    }
}

pub(super) fn database_mismatch(database: u64, snapshot: u64, last: u64) -> Refusal {
    refusal(format!(
        "etcd's database ends with entry {database}, but its log has only the entries after \
         {snapshot}, up to {last}"
    ))
    .hint("they are of different times, or the end of the log is lost")
    .hint("import another member, or start etcd once on this directory and stop it again")
}

pub(super) fn pending_membership_change(entry: u64, database: u64) -> Refusal {
    refusal(format!(
        "entry {entry} of etcd's log changes the members, but its database ends with entry \
         {database}"
    ))
    .hint("start the etcd cluster once more, stop it with SIGTERM, and import all members again")
    .hint("if it cannot start, restore all members from one copy: quorate restore -from DIR/member/snap/db -skip-hash-check")
}

pub(super) fn no_database() -> Refusal {
    refusal("etcd's database member/snap/db is missing".into())
        .hint("it has all keys; import another member, or an intact copy of this one")
}
