//! Records where the log is, if it is not in the data directory.
//!
//! The record is written once there is a log. So a start that finds the record but no log knows
//! that the log is missing.

use super::Replica;
use crate::base::disk::{AtomicWrite, OpResult};
use crate::interface::Effects;
use crate::storage::wal::location;

impl Replica {
    /// Records where the log is, if `-wal-dir` is set.
    pub(super) fn write_wal_location(&mut self, fx: &mut Effects<'_>) {
        let dir = self.config.storage.wal_dir.as_deref();
        self.wal_location = dir.map(|dir| location::record(dir, fx.ops));
    }

    /// Handles the result of a disk operation. Returns whether it was about the record.
    pub(super) fn handle_wal_location_io(&mut self, done: &OpResult, fx: &mut Effects<'_>) -> bool {
        let Some(mut file) =
            self.wal_location.take_if(|file: &mut AtomicWrite| file.owns(done.ticket))
        else {
            return false;
        };
        match &done.result {
            // There is no space. The next start writes the record.
            Err(error) if error.kind.is_lack() => {}
            Err(error) => {
                self.exit_on_disk_error("recording the location of the log failed", error)
            }
            Ok(_) if file.done(done.ticket, fx.ops) => {}
            Ok(_) => self.wal_location = Some(file),
        }
        true
    }
}
