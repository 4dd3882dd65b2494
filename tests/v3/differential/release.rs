//! The etcd that Quorate is compared with, and which of Quorate's rules its release has.

use std::path::PathBuf;
use std::process::Command;

use quorate_core::state::cluster::version::Version;

use crate::support::etcd;

/// A server of etcd.
#[derive(Clone, Debug)]
pub(crate) struct Release {
    pub(crate) binary: PathBuf,
    version: Version,
}

impl Release {
    /// Finds etcd 3.4 on the path, and a later release by `QUORATE_ETCD_3_N`.
    pub(crate) fn find(minor: u16) -> Self {
        let binary = etcd::server_3(minor);
        let output = Command::new(&binary).arg("--version").output().expect("etcd runs");
        let output = String::from_utf8_lossy(&output.stdout);
        let version = output.lines().find_map(|line| line.strip_prefix("etcd Version: "));
        let version = version.and_then(Version::parse).expect("etcd prints its version");
        assert_eq!(version.without_patch(), Version::new(3, minor, 0), "{}", binary.display());
        Self { binary, version }
    }

    /// Whether the release is 3.5 or later. It then has more methods, and keeps the checksums of
    /// its last compactions.
    pub(crate) fn is_after_3_4(&self) -> bool {
        self.version >= Version::new(3, 5, 0)
    }

    /// Whether the release authorizes compactions, nested transactions and all lease requests.
    pub(crate) fn authorizes_all_requests(&self) -> bool {
        let first_patch = if self.version.minor == 5 { 28 } else { 9 };
        self.is_after_3_4() && (self.version.minor > 6 || self.version.patch >= first_patch)
    }

    /// Whether the release authorizes the `prev_kv` and the lease of a put in a transaction.
    pub(crate) fn authorizes_puts_in_transactions(&self) -> bool {
        let first_patch = if self.version.minor == 5 { 30 } else { 11 };
        self.is_after_3_4() && (self.version.minor > 6 || self.version.patch >= first_patch)
    }

    /// Whether the release is 3.6 or later. It then has more fields, and translates more errors.
    pub(crate) fn is_3_6_or_later(&self) -> bool {
        self.version >= Version::new(3, 6, 0)
    }
}
