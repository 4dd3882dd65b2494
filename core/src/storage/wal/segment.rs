//! Scans the batches of one WAL segment, and distinguishes a torn tail from corruption.
//!
//! Each batch has a *durable offset*: the offset up to which the segment was known to be durable.

use core::ops::Range;

use super::batch::VerifiedBatch;
use super::header;
use super::name;

/// The extent of the valid batches in a segment, and of the data after them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SegmentScan {
    /// The end of the last batch that follows the header without a gap.
    pub(super) end: u64,
    /// The highest durable offset of all batches in the file, even of those after a gap.
    pub(super) durable: u64,
    /// The end of the last byte that is not zero; `end` if only zeros follow.
    pub(super) written: u64,
    /// The CRC that the next batch stores as its previous CRC.
    pub(super) prev_crc: u32,
}

impl SegmentScan {
    /// Whether durable data is damaged, which no crash can cause.
    pub(super) const fn is_corrupt(&self) -> bool {
        self.durable > self.end
    }
}

/// Passes each batch of a segment to `visit`, until that fails. The header must be valid.
pub(super) fn read<E>(
    file: &[u8],
    salt: u64,
    visit: impl FnMut(u64, &VerifiedBatch<'_>) -> Result<(), E>,
) -> Result<SegmentScan, E> {
    let start = SegmentScan {
        end: header::LEN,
        durable: header::LEN,
        written: 0,
        prev_crc: header::crc(file),
    };
    resume(file, salt, start, visit)
}

/// Whether the file at `path` is undamaged up to the offset `end`.
pub(crate) fn is_intact(path: &str, file: &[u8], end: u64) -> bool {
    header::SegmentHeader::decode(file).is_ok_and(|header| {
        path.ends_with(&name::format(header.sequence, header.first_index(), "wal"))
            && read(file, header.salt, |_, _| Ok::<_, ()>(())).is_ok_and(|scan| scan.end >= end)
    })
}

/// Moves a scan that has ended at damage to the next intact batch.
pub(super) fn skip_damage(file: &[u8], salt: u64, scan: SegmentScan) -> Option<SegmentScan> {
    (scan.end..scan.written).step_by(8).find_map(|end| {
        Some(SegmentScan { end, prev_crc: VerifiedBatch::at(file, end, salt)?.prev_crc, ..scan })
    })
}

/// Like [`read`], from the end of an earlier scan.
pub(super) fn resume<E>(
    file: &[u8],
    salt: u64,
    SegmentScan { mut end, mut durable, mut prev_crc, .. }: SegmentScan,
    mut visit: impl FnMut(u64, &VerifiedBatch<'_>) -> Result<(), E>,
) -> Result<SegmentScan, E> {
    while let Some(batch) =
        VerifiedBatch::at(file, end, salt).filter(|batch| batch.prev_crc == prev_crc)
    {
        visit(end, &batch)?;
        durable = durable.max(batch.durable_offset);
        end = batch.end;
        prev_crc = batch.crc;
    }
    let written = written_len(file).max(end);
    let durable = durable.max(max_durable_offset(file, end..written, salt));
    Ok(SegmentScan { end, durable, written, prev_crc })
}

/// Returns the offset after the last non-zero byte. Skips the preallocated zeros block by block.
pub(super) fn written_len(file: &[u8]) -> u64 {
    // Slices are compared by `memcmp`, which is fast in an unoptimized build too.
    const ZEROS: &[u8] = &[0; 4096];
    let zeros = ZEROS.len() * file.rchunks_exact(ZEROS.len()).take_while(|it| *it == ZEROS).count();
    let rest = &file[..file.len() - zeros];
    rest.iter().rposition(|byte| *byte != 0).map_or(0, |at| at as u64 + 1)
}

/// Returns the highest durable offset of the batches that begin in `range`, or 0.
fn max_durable_offset(file: &[u8], range: Range<u64>, salt: u64) -> u64 {
    let mut at = range.start;
    let mut durable = 0;
    while at < range.end {
        match VerifiedBatch::at(file, at, salt) {
            Some(batch) => {
                durable = durable.max(batch.durable_offset);
                at = batch.end;
            }
            None => at += 8,
        }
    }
    durable
}
