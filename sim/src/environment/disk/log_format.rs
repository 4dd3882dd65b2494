//! A parser for log files. It is independent of the core's, so that the core does not decide which damage
//! it must detect, and which entries still have a copy.

use std::ops::Range;

pub(super) const HEADER_BYTES: usize = 256;
const SALT_OFFSET: usize = 40;
/// The offset in a header of the length of the previous segment.
pub(super) const PREV_END_OFFSET: usize = 96;
/// The offset in a header of the number of snapshot marks. The marks follow.
const MARKS_OFFSET: usize = 104;
const BATCH_HEADER: usize = 32;
const DURABLE_OFFSET_AT: usize = 16;
const RECORD_HEADER: usize = 12;
const ENTRY: u8 = 1;
/// The kinds of records that mark a snapshot: saved locally, or installed from the leader.
const SAVED: u8 = 3;
const INSTALLED: u8 = 4;

fn read_u32(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

/// The highest offset up to which a batch in the segment claims that the segment was durable.
pub(super) fn durable_offset(file: &[u8]) -> usize {
    let offsets =
        batches(file).into_iter().map(|it| read_u64(file, it.start + DURABLE_OFFSET_AT) as usize);
    offsets.fold(HEADER_BYTES.min(file.len()), usize::max)
}

/// Whether a log file has changed only in the zeros after its batches.
pub(super) fn has_same_data(before: &[u8], after: &[u8]) -> bool {
    let end = |file: &[u8]| {
        let (salt, mut at) = (read_u64(file, SALT_OFFSET), HEADER_BYTES);
        while let Some(len) = batch_len(file, at, salt) {
            at += len;
        }
        at
    };
    before.get(..HEADER_BYTES) == after.get(..HEADER_BYTES) && end(before) == end(after)
}

/// The term and index of each snapshot that the header and the batches mark, oldest first. An
/// installed snapshot discards all earlier ones, because the log does not reach back to them.
pub(super) fn snapshot_marks(file: &[u8]) -> Vec<(u64, u64)> {
    let mark = |at: usize| (read_u64(file, at), read_u64(file, at + 8));
    let count = read_u64(file, MARKS_OFFSET).min(3) as usize;
    let mut marks: Vec<_> = (0..count).map(|n| mark(MARKS_OFFSET + 8 + 16 * n)).collect();
    let salt = read_u64(file, SALT_OFFSET);
    let mut at = HEADER_BYTES;
    while let Some(len) = batch_len(file, at, salt) {
        for (kind, new) in records(file, at).filter(|(kind, _)| matches!(*kind, SAVED | INSTALLED))
        {
            marks.retain(|other| *other != new && kind == SAVED);
            marks.push(new);
        }
        at += len;
    }
    marks
}

/// The length of the batch at an offset, if it is complete.
fn batch_len(file: &[u8], at: usize, salt: u64) -> Option<usize> {
    let bytes = file.get(at..)?;
    let body_len = read_u32(bytes, 8)? as usize;
    let body =
        bytes.get(BATCH_HEADER..BATCH_HEADER + body_len).filter(|_| read_u64(bytes, 0) == salt)?;
    let mut crc = crc32fast::Hasher::new();
    crc.update(&(at as u64).to_le_bytes());
    crc.update(&bytes[..BATCH_HEADER - 4]);
    let mut record = 0;
    while record < body.len() {
        let content = read_u32(body, record)? as usize;
        let header = body.get(record..record + RECORD_HEADER)?;
        crc.update(header);
        record += RECORD_HEADER;
        let checksum = crc32fast::hash(body.get(record..record + content)?);
        if read_u32(header, 4) != Some(checksum) {
            return None;
        }
        record += content;
    }
    let len = (BATCH_HEADER + body_len).next_multiple_of(8);
    let is_padded = bytes.get(BATCH_HEADER + body_len..len)?.iter().all(|byte| *byte == 0);
    (is_padded && read_u32(bytes, BATCH_HEADER - 4) == Some(crc.finalize())).then_some(len)
}

pub(super) fn read_u64(bytes: &[u8], at: usize) -> u64 {
    let bytes = bytes.get(at..at + 8).and_then(|bytes| bytes.try_into().ok());
    bytes.map_or(0, u64::from_le_bytes)
}

/// The extents of all intact batches, even after damage.
pub(super) fn batches(file: &[u8]) -> Vec<Range<usize>> {
    let (mut found, mut at) = (Vec::new(), HEADER_BYTES);
    while at < file.len() {
        let salt = Some(read_u64(file, at)).filter(|salt| *salt != 0);
        let len = salt.and_then(|salt| batch_len(file, at, salt));
        found.extend(len.map(|len| at..at + len));
        at += len.unwrap_or(8);
    }
    found
}

/// The offset after the last intact batch.
pub(super) fn written_len(file: &[u8]) -> usize {
    batches(file).last().map_or(HEADER_BYTES, |last| last.end)
}

/// The term and index of each entry in an intact batch.
///
/// Only the file's salt tells a batch from a client's value that looks like one. So a file has no
/// usable entry if it has lost the salt both at its beginning and in its last write.
pub(super) fn entries(file: &[u8]) -> Vec<(u64, u64)> {
    let mut batches = batches(file);
    let has_salt = batches.last().is_some_and(|last| {
        [SALT_OFFSET, HEADER_BYTES]
            .map(|at| read_u64(file, at))
            .contains(&read_u64(file, last.start))
            || file[last.end..].iter().all(|byte| *byte == 0)
    });
    if !has_salt {
        batches.clear();
    }
    let records = batches.into_iter().flat_map(|batch| records(file, batch.start));
    records.filter(|(kind, _)| *kind == ENTRY).map(|(_, id)| id).collect()
}

/// The kind and the first two numbers of each record in the batch at an offset.
fn records(file: &[u8], at: usize) -> impl Iterator<Item = (u8, (u64, u64))> {
    let next = |at: &usize| Some(at + RECORD_HEADER + read_u32(file, *at)? as usize);
    let offsets = std::iter::successors(Some(at + BATCH_HEADER), next);
    let offsets = offsets.take(read_u32(file, at + 12).unwrap_or(0) as usize);
    offsets.map(|at| {
        (file[at + 8], (read_u64(file, at + RECORD_HEADER), read_u64(file, at + RECORD_HEADER + 8)))
    })
}
