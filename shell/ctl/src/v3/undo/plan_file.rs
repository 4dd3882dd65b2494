//! Keeps the changes of a revert in a temporary file, and orders them.

use std::io::{self, BufWriter, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use bytes::Bytes;
use prost::Message as _;
use tempfile::{SpooledTempFile, spooled_tempfile_in};

use super::writer::Change;
use crate::failure::CliError;
use crate::v3::error::{FAILED, error};

const IN_MEMORY_BYTES: usize = 8 << 20;

/// Where a change is in the file. Slots sort by their rank, and then in the order of their keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot {
    /// Lower ranks are written first.
    pub(super) rank: i64,
    pub(super) offset: u64,
    pub(super) len: usize,
}

pub(super) struct PlanFile {
    file: BufWriter<SpooledTempFile>,
    len: u64,
}

impl PlanFile {
    pub(super) fn new(dir: &Path) -> Self {
        Self { file: BufWriter::new(spooled_tempfile_in(IN_MEMORY_BYTES, dir)), len: 0 }
    }

    /// Appends a change. All must be stored before the first is loaded.
    pub(super) fn store(&mut self, rank: i64, change: &Change) -> Result<Slot, CliError> {
        let encoded = change.encode_to_vec();
        self.file.write_all(&encoded).map_err(|cause| spool_error(&cause))?;
        let slot = Slot { rank, offset: self.len, len: encoded.len() };
        self.len += encoded.len() as u64;
        Ok(slot)
    }

    pub(super) fn load(&mut self, slot: Slot) -> Result<Change, CliError> {
        let mut encoded = vec![0; slot.len];
        // A seek flushes the buffer.
        let read = self.file.seek(SeekFrom::Start(slot.offset)).and_then(|_| {
            self.file.get_mut().read_exact(&mut encoded)?;
            Change::decode(Bytes::from(encoded)).map_err(|it| io::Error::other(it.to_string()))
        });
        read.map_err(|cause| spool_error(&cause))
    }
}

fn spool_error(cause: &io::Error) -> CliError {
    error(FAILED, format!("cannot keep the changes in a temporary file: {cause}"))
        .hint("set TMPDIR to a directory with space for the values to write")
}
