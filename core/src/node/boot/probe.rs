//! Classifies the contents of a data directory without changing it.

use super::{Listing, list_dir, read_file, refusals};
use crate::base::disk::{DiskErrorKind, DiskOps, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::config::Config;
use crate::storage::disk_state::{self, DiskState};
use crate::storage::wal::location;

/// The directory listings that the boot decision needs.
#[derive(Debug)]
pub(super) struct DirProbe {
    root: Listing,
    wal: Listing,
    /// The default WAL location in the data directory. Listed only if `-wal-dir` is set.
    default_wal: Option<Listing>,
    /// The read of the file that records the WAL location. Issued only if no WAL is found.
    location_read: Option<Ticket>,
}

impl DirProbe {
    pub(super) fn begin(config: &Config, ops: &mut DiskOps) -> Self {
        let root = list_dir("", ops);
        let wal = list_dir(disk_state::WAL, ops);
        let default_wal =
            config.storage.wal_dir.as_ref().map(|_| list_dir(location::IN_DATA_DIR, ops));
        Self { root, wal, default_wal, location_read: None }
    }

    /// Handles the result of a disk operation. Returns the directory's state once it is known.
    ///
    /// # Errors
    /// The directory cannot be read, or the log is not where the flags say.
    pub(super) fn handle_disk(
        &mut self,
        config: &Config,
        done: OpResult,
        ops: &mut DiskOps,
    ) -> Result<Option<DiskState>, Refusal> {
        let is_location_read = self.location_read == Some(done.ticket);
        let found = match done.result {
            Err(error) if is_location_read && error.kind == DiskErrorKind::NotFound => {
                OpOutput::Nothing
            }
            result => result.map_err(|error| refusals::disk(&config.data_dir, &error))?,
        };
        let data_dir = &config.data_dir;
        let wal_dir = config.storage.wal_dir.as_deref();
        match found {
            OpOutput::Entries(entries) => {
                let mut listings =
                    [&mut self.root, &mut self.wal].into_iter().chain(&mut self.default_wal);
                if let Some(listing) = listings.find(|listing| listing.0 == done.ticket) {
                    listing.1 = Some(entries);
                }
            }
            OpOutput::Bytes(file) if is_location_read => {
                return Err(location::wal_not_found(data_dir, wal_dir, &location::decode(&file)?));
            }
            OpOutput::Nothing if is_location_read => return Ok(Some(DiskState::Empty)),
            OpOutput::Bytes(_) | OpOutput::Nothing => {}
        }
        let (Some(root), Some(wal)) = (self.root.1.as_deref(), self.wal.1.as_deref()) else {
            return Ok(None);
        };
        match (&self.default_wal, wal_dir) {
            (Some((_, None)), _) => return Ok(None),
            (Some((_, Some(default_wal))), Some(wal_dir)) if location::has_wal(default_wal) => {
                let both = location::has_wal(wal);
                let refusal =
                    if both { location::duplicate_wal } else { location::wal_in_data_dir };
                return Err(refusal(data_dir, wal_dir));
            }
            _ => {}
        }
        let state = disk_state::classify(root, wal);
        let has_root = root.iter().any(|entry| entry.name == disk_state::ROOT);
        if state == DiskState::Empty && has_root && self.location_read.is_none() {
            self.location_read = Some(read_file(location::LOCATION_FILE.into(), ops));
            return Ok(None);
        }
        Ok(Some(state))
    }
}
