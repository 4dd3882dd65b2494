//! Reads batches of changes by their documented format, without the core's decoder; and bases.

use bytes::{Buf as _, Bytes};
use prost::Message as _;
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::backup::{self, BackupHeader, BackupReader};

/// The magic and the version.
const PREAMBLE_BYTES: usize = 12;
const HEADER_BYTES: usize = PREAMBLE_BYTES + 11 * 8 + 2 * 4;

/// The entries after one index, up to another.
#[derive(Clone, Debug)]
pub(super) struct Batch {
    pub(super) after: u64,
    pub(super) last: u64,
    /// The revision after the last entry.
    pub(super) revision: i64,
    pub(super) until: i64,
    pub(super) is_confirmed: bool,
    pub(super) has_more: bool,
    body: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct BatchEntry {
    #[prost(bool, tag = "1")]
    pub(super) is_conf_change: bool,
    #[prost(uint64, tag = "2")]
    pub(super) term: u64,
    #[prost(uint64, tag = "3")]
    pub(super) index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) data: Bytes,
    #[prost(int64, tag = "5")]
    pub(super) revision: i64,
    #[prost(sfixed64, tag = "6")]
    pub(super) time: i64,
    #[prost(sfixed64, optional, tag = "7")]
    pub(super) earliest: Option<i64>,
}

impl Batch {
    /// Returns `None` unless the file has the length that its header states.
    pub(super) fn parse(file: &Bytes) -> Option<Self> {
        let mut header = file.get(PREAMBLE_BYTES..HEADER_BYTES)?;
        let [_, _, after, _, _, last, _, revision, until, flags, len] =
            [(); 11].map(|()| header.get_u64_le());
        let body = file.slice(HEADER_BYTES..);
        let (revision, until) = (revision.cast_signed(), until.cast_signed());
        let (is_confirmed, has_more) = (flags & 1 != 0, flags & 2 != 0);
        (body.len() as u64 == len).then_some(Self {
            after,
            last,
            revision,
            until,
            is_confirmed,
            has_more,
            body,
        })
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = BatchEntry> {
        let mut rest = self.body.clone();
        std::iter::from_fn(move || BatchEntry::decode_length_delimited(&mut rest).ok())
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.after == self.last
    }

    pub(super) fn file_bytes(&self) -> u64 {
        (HEADER_BYTES + self.body.len()) as u64
    }
}

/// Reads only the header of a base.
pub(super) fn base_header(file: &Bytes) -> Option<BackupHeader> {
    let mut reader = BackupReader::checking();
    reader.push(&file[..file.len().min(128)]).ok()?;
    reader.header().copied()
}

/// Verifies and decodes a backup, as `quorate restore` does.
pub(super) fn read_base(file: &Bytes) -> Result<(BackupHeader, StateSnapshot), String> {
    let mut reader = BackupReader::keeping();
    reader.push(file).map_err(|damage| damage.to_string())?;
    let (header, dump) = reader.finish().map_err(|damage| damage.to_string())?;
    Ok((header, backup::decode(&header, &dump).map_err(|refusal| refusal.message)?))
}
