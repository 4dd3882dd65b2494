//! Inspects a data directory without changing it.

use alloc::vec::Vec;

use super::refusals;
use crate::base::disk::{DirEntry, DiskErrorKind, DiskOps, Op, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::config::Config;
use crate::storage::disk_state::{self, DiskState};
use crate::storage::wal::location;

/// The listings that a decision needs.
#[derive(Debug)]
pub(super) struct DirProbe {
    root: (Ticket, Option<Vec<DirEntry>>),
    wal: (Ticket, Option<Vec<DirEntry>>),
    /// The log's default place in the data directory; listed only with `-wal-dir`.
    default_wal: Option<(Ticket, Option<Vec<DirEntry>>)>,
    /// The file that records where the log was; read only if no log is found.
    record: Option<Ticket>,
}

impl DirProbe {
    pub(super) fn begin(config: &Config, ops: &mut DiskOps) -> Self {
        let mut list = |path: &str| {
            let ticket = ops.ticket();
            ops.push(Op::List { path: path.into(), ticket });
            (ticket, None)
        };
        let (root, wal) = (list(""), list(disk_state::WAL));
        let default_wal = config.storage.wal_dir.as_ref().map(|_| list(location::IN_DATA_DIR));
        Self { root, wal, default_wal, record: None }
    }

    /// Handles the end of a disk operation. Returns the state of the directory once all results are
    /// there.
    ///
    /// # Errors
    /// The directory cannot be read, or the log is not where the flags say.
    pub(super) fn handle_disk(
        &mut self,
        config: &Config,
        done: OpResult,
        ops: &mut DiskOps,
    ) -> Result<Option<DiskState>, Refusal> {
        let is_record = self.record == Some(done.ticket);
        let found = match done.result {
            Err(error) if is_record && error.kind == DiskErrorKind::NotFound => OpOutput::Nothing,
            result => result.map_err(|error| refusals::disk(&config.data_dir, &error))?,
        };
        let (data_dir, wal_dir) = (&config.data_dir, config.storage.wal_dir.as_deref());
        match found {
            OpOutput::Entries(entries) => {
                let listings =
                    [&mut self.root, &mut self.wal].into_iter().chain(&mut self.default_wal);
                if let Some(listing) = listings.into_iter().find(|listing| listing.0 == done.ticket)
                {
                    listing.1 = Some(entries);
                }
            }
            OpOutput::Bytes(file) if is_record => {
                return Err(location::wal_not_found(data_dir, wal_dir, &location::decode(&file)?));
            }
            OpOutput::Nothing if is_record => return Ok(Some(DiskState::Empty)),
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
        if state == DiskState::Empty && has_root && self.record.is_none() {
            let ticket = ops.ticket();
            ops.push(Op::Read { path: location::LOCATION_FILE.into(), ticket });
            self.record = Some(ticket);
            return Ok(None);
        }
        Ok(Some(state))
    }
}
