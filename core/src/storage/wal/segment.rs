//! Reads the batches of one segment file, and finds out where they end and why.

use core::ops::Range;

use super::batch::VerifiedBatch;
use super::header;

/// The end of the usable batches, and what follows them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentScan {
    /// The end of the last batch that follows the header without a gap.
    pub(super) end: u64,
    /// The highest durable mark of all batches in the file, even of those after a gap.
    pub(super) durable: u64,
    /// The end of the last byte that is not zero; `end` if only zeros follow.
    pub(super) written: u64,
    /// The CRC that the next batch is chained to.
    pub(super) prev_crc: u32,
}

impl SegmentScan {
    /// Whether data is damaged that was durable. No crash can do that.
    pub(super) const fn is_corrupt(&self) -> bool {
        self.durable > self.end
    }
}

/// Passes the batches of a segment to `visit`, until there are no more or `visit` fails. The header
/// must be sound.
pub(super) fn read<E>(
    file: &[u8],
    salt: u64,
    mut visit: impl FnMut(u64, &VerifiedBatch<'_>) -> Result<(), E>,
) -> Result<SegmentScan, E> {
    let mut end = header::LEN;
    let mut durable = header::LEN;
    let mut prev_crc = header::crc(file);
    while let Some(batch) =
        VerifiedBatch::at(file, end, salt).filter(|batch| batch.prev_crc == prev_crc)
    {
        visit(end, &batch)?;
        durable = durable.max(batch.mark);
        end = batch.end;
        prev_crc = batch.crc;
    }
    let written = written_len(file).max(end);
    Ok(SegmentScan {
        end,
        durable: durable.max(max_durable_mark(file, end..written, salt)),
        written,
        prev_crc,
    })
}

/// The end of the last byte that is not zero. Most of a segment is reserved space that is still
/// zero, so the search goes by blocks.
fn written_len(file: &[u8]) -> u64 {
    const BLOCK_BYTES: usize = 256;
    let is_zero = |block: &&[u8]| block.iter().fold(0, |all, byte| all | byte) == 0;
    let zeros = BLOCK_BYTES * file.rchunks_exact(BLOCK_BYTES).take_while(is_zero).count();
    let rest = &file[..file.len() - zeros];
    rest.iter().rposition(|byte| *byte != 0).map_or(0, |at| at as u64 + 1)
}

/// The highest durable mark of the batches that begin in a range, or 0.
fn max_durable_mark(file: &[u8], range: Range<u64>, salt: u64) -> u64 {
    let (mut at, mut durable) = (range.start, 0);
    while at < range.end {
        match VerifiedBatch::at(file, at, salt) {
            Some(batch) => {
                durable = durable.max(batch.mark);
                at = batch.end;
            }
            None => at += 8,
        }
    }
    durable
}
