//! The `takeover_guard` oracle: etcd runs on a directory only while that has all of its data, and
//! Quorate has not begun to convert it.
//!
//! A supervisor or a rollback can start etcd at any moment. On an empty directory it could form a
//! second cluster, and on stale data it would forget the votes and entries that Quorate has promised.

use bytes::Bytes;

use crate::environment::disk::FileSystem;
use crate::environment::etcd::EtcdStart;
use crate::report::Violation;

const NAME: &str = "takeover_guard";

/// How far Quorate has come with a directory.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ownership<'a> {
    /// No process converts it now. These are the paths and contents of the files that etcd has left.
    Etcd(&'a [(String, Bytes)]),
    /// A running process converts the data that it has read.
    Converting,
    /// It holds a member of Quorate.
    Quorate,
}

/// Checks the outcome of a start of etcd on `files`.
///
/// # Errors
/// etcd would run without its complete and current data, or beside Quorate.
pub(crate) fn check(
    node: usize,
    start: EtcdStart,
    ownership: Ownership<'_>,
    files: &FileSystem,
) -> Result<(), Violation> {
    let harm = match (start, ownership) {
        (EtcdStart::Refused | EtcdStart::Blocked, _) => return Ok(()),
        (EtcdStart::Empty, _) => "without data".to_owned(),
        (EtcdStart::OnFiles, Ownership::Quorate) => {
            "on the directory of a Quorate member".to_owned()
        }
        (EtcdStart::OnFiles, Ownership::Converting) => "while Quorate converts its data".to_owned(),
        (EtcdStart::OnFiles, Ownership::Etcd(left)) => {
            match left.iter().find(|(path, content)| files.peek(path).as_ref() != Some(content)) {
                Some((path, _)) => format!("although {path} is missing or has changed"),
                None => return Ok(()),
            }
        }
    };
    Err(Violation::safety(NAME, node, format!("etcd would start {harm}")))
}

/// Checks that a starting member holds its locks, although a takeover has moved the first of them.
///
/// # Errors
/// A second process could run on the directory.
pub(crate) fn check_locks(node: usize, files: &FileSystem) -> Result<(), Violation> {
    if files.is_locked() {
        return Ok(());
    }
    Err(Violation::safety(NAME, node, "starts without the lock of its directory".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_of_etcd_without_its_own_complete_data_is_detected() {
        let files = FileSystem::default();
        let left = [("member/snap/db".to_owned(), Bytes::from_static(b"data"))];
        for ownership in [Ownership::Quorate, Ownership::Converting, Ownership::Etcd(&left)] {
            assert!(check(0, EtcdStart::OnFiles, ownership, &files).is_err());
            assert!(check(0, EtcdStart::Empty, ownership, &files).is_err());
            assert!(check(0, EtcdStart::Refused, ownership, &files).is_ok());
        }
        assert!(check(0, EtcdStart::OnFiles, Ownership::Etcd(&[]), &files).is_ok());
    }

    #[test]
    fn start_without_the_lock_is_detected() {
        assert!(check_locks(0, &FileSystem::default()).is_err());
    }
}
