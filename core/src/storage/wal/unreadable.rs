//! Keeps a read error at the end of the log from passing for a torn write.

use core::convert::Infallible;
use core::ops::Range;

use super::batch::{self, HEADER_LEN, VerifiedBatch};
use super::header::SegmentHeader;
use super::segment;

/// Prepares the content of a file, whose `unreadable` ranges are filled with zeros, for a start.
///
/// In a log file, zeros after the last intact batch mean that a crash has interrupted a write, and
/// the log is cut there. But unreadable bytes may be acknowledged entries. So if the next batch has
/// any, it gets a header that no crash can leave, and counts as damage. Other files stay as they are.
pub fn mark_unreadable_log_end(file: &mut [u8], unreadable: &[Range<usize>]) {
    let Ok(SegmentHeader { salt, .. }) = SegmentHeader::decode(file) else { return };
    let ignore = |_, _: &VerifiedBatch<'_>| Ok::<_, Infallible>(());
    let Ok(mut scan) = segment::read(file, salt, ignore);
    while scan.is_corrupt()
        && let Some(next) = segment::skip_damage(file, salt, scan)
    {
        let Ok(resumed) = segment::resume(file, salt, next, ignore);
        scan = resumed;
    }
    let start = scan.end as usize;
    let Some(rest) = file.get_mut(start..).filter(|rest| rest.len() >= HEADER_LEN) else { return };
    let end = start + batch::claimed_len(rest, salt);
    if unreadable.iter().any(|range| range.start < end && start < range.end) {
        rest[..HEADER_LEN].fill(u8::MAX);
    }
}
