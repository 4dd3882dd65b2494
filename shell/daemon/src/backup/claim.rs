//! Lets the newest of several continuous backups at one prefix write, and the others stand by.
//!
//! This is no lock, so a killed job blocks nobody. Nor does safety depend on it: files of changes may
//! overlap, and are never replaced. It only keeps two jobs from storing everything twice.

use std::io::ErrorKind;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::tools::backup::continuous::POSITION_FILE;

use crate::platform::TokioPlatform;
use crate::repository::RepositoryDir;

/// Has the random ID of the job that started last.
const CLAIM_FILE: &str = ".quorate-job";

/// The time in which another job usually ends the write that it has begun.
const HANDOVER_TIME: Duration = Duration::from_secs(1);

/// A running job writes its position at least twice in this time.
const STANDBY_TIME: Duration = Duration::from_secs(75);

/// The ID of this process.
pub(super) struct Claim(Bytes);

impl Claim {
    pub(super) fn new() -> Self {
        Self(
            TokioPlatform::random()
                .iter()
                .map(|byte| format!("{byte:02x}"))
                .collect::<String>()
                .into(),
        )
    }

    /// Takes over. A failure is a fault of the repository, which ends the run.
    pub(super) fn take(&self, dir: &RepositoryDir<'_>) {
        let previous = dir.read_stored(CLAIM_FILE);
        if previous.as_ref().is_ok_and(|id| *id == self.0) {
            return;
        }
        let _ = dir.write_stored(CLAIM_FILE, &self.0);
        if !previous.is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            thread::sleep(HANDOVER_TIME);
        }
    }

    pub(super) fn is_lost(&self, dir: &RepositoryDir<'_>) -> bool {
        dir.read_stored(CLAIM_FILE).is_ok_and(|id| id != self.0)
    }
}

/// Waits until no other job writes the position.
pub(super) fn stand_by(dir: &RepositoryDir<'_>) {
    let mut earlier = None;
    while let position = dir.read_stored(POSITION_FILE).ok()
        && earlier.replace(position.clone()) != Some(position)
    {
        thread::sleep(STANDBY_TIME);
    }
}
