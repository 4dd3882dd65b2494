//! Corruption of stored data: flipped bits, lost and misplaced blocks, and misdirected reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::file::{File, SECTOR};
use super::log_format::{self, read_u64};
use super::real_path::{WAL_DIR, file_name};
use super::system::{FileSystem, Inode, parent};
use super::{Corruption, FileKind, Rot};

const PAGE: usize = 4096;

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
            (Self::Roster, "quorate" | "member") => name == "roster",
            (Self::Advisory, "quorate" | "member") => name == "origin" || name == "peers",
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
    pub(super) fn file_index(&self, files: usize) -> Option<usize> {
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
        let unit = if matches!(self.damage, Corruption::LostPage | Corruption::Garbage) {
            PAGE
        } else {
            SECTOR
        };
        let start = at / unit * unit;
        let end = (start + unit).min(durable_len);
        let source = if start >= SECTOR { start - SECTOR } else { SECTOR.min(content.len()) };
        let mut changed = false;
        for step in 0..end - start {
            let byte = match self.damage {
                Corruption::Zero | Corruption::LostPage => 0,
                Corruption::Garbage => crc32fast::hash(&(at + step).to_le_bytes()) as u8,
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

        let Some(file) = self.files.get_mut(&files[at]) else { return false };
        let (before, was_corrupt) = (file.durable(), file.is_corrupt());
        // The file is so short that a second flip would often undo the first.
        if was_corrupt
            && matches!(rot.file, FileKind::Identity | FileKind::Roster | FileKind::Advisory)
        {
            return false;
        }
        let len =
            if rot.file == FileKind::Log { log_format::written_len(&before) } else { before.len() };
        let is_hit = file.corrupt(|content| rot.corrupt(content, len));
        if rot.file == FileKind::Log && log_format::has_same_data(&before, &file.durable()) {
            file.set_corrupt(was_corrupt);
        }
        self.was_damaged |= is_hit;
        is_hit
    }

    /// Makes the next read of a file of this kind return wrong data.
    pub const fn misread_next(&mut self, rot: Rot) {
        self.misread = Some(rot);
    }

    /// Makes the pending misread happen at the read after it, too.
    pub(crate) const fn repeat_misread(&mut self) {
        self.repeats_misread = true;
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
        self.misread = std::mem::take(&mut self.repeats_misread).then_some(rot);
        content
    }
}

/// How many bytes of a file were certainly durable. For a log segment, the header of the next
/// segment records that; the last segment records it in its batches. A misread spares the rest, because it
/// hits any number of members, and zeros there would pass for a crash.
fn durable_len(kind: FileKind, content: &[u8], next: Option<&[u8]>) -> usize {
    match (kind, next) {
        (FileKind::Log, Some(next)) => read_u64(next, log_format::PREV_END_OFFSET) as usize,
        (FileKind::Log, None) => log_format::durable_offset(content),
        _ => content.len(),
    }
}

#[cfg(test)]
mod tests;
