//! Corruption of stored data: flipped bits, zeroed sectors and misdirected reads.
//!
//! Corruption of the newest writes looks like the torn tail that a crash leaves. So only bytes that
//! the files themselves prove durable are corrupted. For the log, that requires parsing its format.
//! The parser here is independent of the core's, so that the core does not decide which corruption
//! it must detect.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::file::File;
use super::real_path::{WAL_DIR, file_name};
use super::system::{FileSystem, Inode, parent};
use super::{Corruption, FileKind, Rot};

/// The bytes affected by any corruption other than a bit flip.
const SECTOR: usize = 512;

impl FileKind {
    pub(super) fn matches(self, path: &str) -> bool {
        // The path is a real one, in any layout.
        let name = file_name(path);
        match (self, parent(path)) {
            // Until a takeover, etcd's log is in the same place. Its name ends with the index 0.
            (Self::Log, "quorate/wal" | "member/wal" | WAL_DIR) => {
                name.ends_with(".wal") && !name.ends_with("-0000000000000000.wal")
            }
            (Self::Snapshot, "quorate/snap" | "member/snapshots") => name.ends_with(".snap"),
            (Self::Segment, "quorate/segments" | "member/segments") => name.ends_with(".seg"),
            (Self::Identity, "quorate" | "member") => name == "identity",
            _ => false,
        }
    }

    /// The files of this kind, oldest first.
    pub(super) fn inodes(self, names: &BTreeMap<Arc<str>, Inode>) -> Vec<Inode> {
        names.iter().filter(|(path, _)| self.matches(path)).map(|(_, inode)| *inode).collect()
    }
}

impl Rot {
    /// The index of the damaged file, out of `files`.
    fn file_index(&self, files: usize) -> Option<usize> {
        files.checked_sub(1).map(|newest| newest - self.age.min(newest))
    }

    /// Corrupts the first `durable_len` bytes of `content`. Returns whether any byte changed.
    pub(super) fn corrupt(&self, content: &mut [u8], durable_len: usize) -> bool {
        let durable_len = durable_len.min(content.len());
        if durable_len == 0 {
            return false;
        }
        let at = (durable_len as u64 * self.place_ppm.min(999_999) / 1_000_000) as usize;
        if self.damage == Corruption::Flip {
            content[at] ^= 1 << (self.place_ppm % 8);
            return true;
        }
        let start = at / SECTOR * SECTOR;
        let end = (start + SECTOR).min(durable_len);
        let source = if start >= SECTOR { start - SECTOR } else { SECTOR.min(content.len()) };
        let mut changed = false;
        for step in 0..end - start {
            let byte = match self.damage {
                Corruption::Zero => 0,
                _ => content.get(source + step).copied().unwrap_or(0),
            };
            changed |= std::mem::replace(&mut content[start + step], byte) != byte;
        }
        changed
    }
}

impl FileSystem {
    /// Corrupts durable data permanently. Returns whether any byte changed.
    pub fn corrupt(&mut self, rot: &Rot) -> bool {
        let files: Vec<Inode> = rot.file.inodes(&self.durable_names);
        let Some(at) = rot.file_index(files.len()) else { return false };
        let next = files.get(at + 1).and_then(|next| self.files.get(next));
        let next = next.map(File::durable);
        let Some(file) = self.files.get_mut(&files[at]) else { return false };
        let (before, was_corrupt) = (file.durable(), file.is_corrupt());
        // The file is so short that a second flip would often undo the first.
        if was_corrupt && rot.file == FileKind::Identity {
            return false;
        }
        let durable_len = durable_len(rot.file, &before, next.as_deref());
        let is_hit = file.corrupt(|content| rot.corrupt(content, durable_len));
        if rot.file == FileKind::Log && segment::has_same_data(&before, &file.durable()) {
            file.set_corrupt(was_corrupt);
        }
        self.was_damaged |= is_hit;
        is_hit
    }

    /// Makes the next read of a file of this kind return wrong data.
    pub const fn misread_next(&mut self, rot: Rot) {
        self.misread = Some(rot);
    }

    /// Whether a misread is pending.
    pub const fn will_misread(&self) -> bool {
        self.misread.is_some()
    }

    /// How many reads have returned wrong data so far.
    pub const fn misreads(&self) -> u64 {
        self.misreads
    }

    /// Cancels a pending misread.
    pub const fn cancel_misread(&mut self) {
        self.misread = None;
    }

    /// Applies the pending misread to `content`, if it targets the file at `path`.
    pub(super) fn apply_misread(&mut self, path: &str, mut content: Vec<u8>) -> Vec<u8> {
        let Some(rot) = self.misread.filter(|rot| rot.file.matches(path)) else { return content };
        let files = rot.file.inodes(&self.names);
        let chosen =
            rot.file_index(files.len()).filter(|at| self.names.get(path) == files.get(*at));
        let Some(at) = chosen else { return content };
        let next = files.get(at + 1).and_then(|next| self.files.get(next)).map(File::content);
        let durable_len = durable_len(rot.file, &content, next.as_deref());
        if rot.corrupt(&mut content, durable_len) {
            self.misreads += 1;
            self.misread_files.extend(files.get(at));
        }
        self.misread = None;
        content
    }
}

/// How many bytes of a file were certainly durable. For a log segment, the header of the next
/// segment records that; the last segment records it in its batches.
fn durable_len(kind: FileKind, content: &[u8], next: Option<&[u8]>) -> usize {
    match (kind, next) {
        (FileKind::Log, Some(next)) => read_u64(next, segment::PREV_END_OFFSET) as usize,
        (FileKind::Log, None) => segment::durable_offset(content),
        _ => content.len(),
    }
}

fn read_u64(bytes: &[u8], at: usize) -> u64 {
    let bytes = bytes.get(at..at + 8).and_then(|bytes| bytes.try_into().ok());
    bytes.map_or(0, u64::from_le_bytes)
}

/// A parser for the parts of a log segment that show what was durable.
pub(super) mod segment {
    use super::read_u64;

    const HEADER_BYTES: usize = 256;
    const SALT_OFFSET: usize = 40;
    /// The offset in a header of the length of the previous segment.
    pub(super) const PREV_END_OFFSET: usize = 96;
    /// The offset in a header of the number of snapshot marks. The marks follow.
    const MARKS_OFFSET: usize = 104;
    const BATCH_HEADER: usize = 32;
    const DURABLE_OFFSET_AT: usize = 16;
    const RECORD_HEADER: usize = 12;
    /// The kinds of records that mark a snapshot: saved locally, or installed from the leader.
    const SAVED: u8 = 3;
    const INSTALLED: u8 = 4;

    fn read_u32(bytes: &[u8], at: usize) -> Option<u32> {
        Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
    }

    /// The highest offset up to which a batch in the segment claims that the segment was durable.
    pub(super) fn durable_offset(file: &[u8]) -> usize {
        let salt = read_u64(file, SALT_OFFSET);
        let mut at = HEADER_BYTES;
        let mut durable = HEADER_BYTES.min(file.len());
        while let Some(len) = batch_len(file, at, salt) {
            durable = durable.max(read_u64(file, at + DURABLE_OFFSET_AT) as usize);
            at += len;
        }
        durable
    }

    /// Whether a log file has changed only in the zeros after its batches.
    pub(crate) fn has_same_data(before: &[u8], after: &[u8]) -> bool {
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
    pub(crate) fn snapshot_marks(file: &[u8]) -> Vec<(u64, u64)> {
        let mark = |at: usize| (read_u64(file, at), read_u64(file, at + 8));
        let count = read_u64(file, MARKS_OFFSET).min(3) as usize;
        let mut marks: Vec<_> = (0..count).map(|n| mark(MARKS_OFFSET + 8 + 16 * n)).collect();
        let salt = read_u64(file, SALT_OFFSET);
        let mut at = HEADER_BYTES;
        while let Some(len) = batch_len(file, at, salt) {
            let end = at + BATCH_HEADER + read_u32(file, at + 8).unwrap_or(0) as usize;
            let mut record = at + BATCH_HEADER;
            while record < end {
                let kind = file.get(record + 8).copied().unwrap_or(0);
                if kind == INSTALLED {
                    marks.clear();
                }
                if matches!(kind, SAVED | INSTALLED) {
                    let new = mark(record + RECORD_HEADER);
                    marks.retain(|other| *other != new);
                    marks.push(new);
                }
                record += RECORD_HEADER + read_u32(file, record).unwrap_or(0) as usize;
            }
            at += len;
        }
        marks
    }

    /// The length of the batch at an offset, if it is complete.
    fn batch_len(file: &[u8], at: usize, salt: u64) -> Option<usize> {
        let bytes = file.get(at..)?;
        let body_len = read_u32(bytes, 8)? as usize;
        let body = bytes
            .get(BATCH_HEADER..BATCH_HEADER + body_len)
            .filter(|_| read_u64(bytes, 0) == salt)?;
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
}

#[cfg(test)]
mod tests;
