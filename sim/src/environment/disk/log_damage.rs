//! What damage to a log would cost, and whether a start could tell it from a crash.

use std::collections::BTreeSet;

use super::damage::numbers_in;
use super::file::SECTOR;
use super::real_path::file_name;
use super::set_aside::SET_ASIDE;
use super::{FileKind, FileSystem, Rot, log_format};

/// The term and the index of an entry.
pub(crate) type EntryId = (u64, u64);

/// The effect of a fault on a log.
#[derive(Debug)]
pub(crate) struct LogChange {
    /// The entries that the file no longer has.
    pub(crate) lost: BTreeSet<EntryId>,
    /// The offset from which the last file may pass for torn: nothing proves it durable, and a sector of the
    /// first damaged batch is zero.
    pub(crate) torn_from: Option<usize>,
}

impl FileSystem {
    /// The entries of which this disk has an intact copy in its log.
    pub(crate) fn intact_entries(&self) -> BTreeSet<EntryId> {
        let files = FileKind::Log.inodes(&self.durable_names).into_iter();
        files.flat_map(|inode| log_format::entries(&self.files[&inode].durable())).collect()
    }

    /// What [`corrupt`](Self::corrupt) would do to the log.
    pub(crate) fn log_change(&self, rot: &Rot) -> Option<LogChange> {
        let files = Vec::from_iter(
            self.durable_names.iter().filter(|(path, _)| FileKind::Log.matches(path)),
        );
        let at = rot.file_index(files.len())?;
        let before = self.files[files[at].1].durable();
        let mut after = before.clone();
        rot.corrupt(&mut after, log_format::written_len(&before));

        let proved = log_format::durable_offset(&after).max(self.marked_offset(files[at].0));
        let batches = log_format::batches(&before);
        let first_hit =
            batches.iter().find(|it| before[it.start..it.end] != after[it.start..it.end]);
        // This damage may take the proof that an earlier gap was durable.
        let ends = [log_format::HEADER_BYTES].into_iter().chain(batches.iter().map(|it| it.end));
        let gaps =
            ends.zip(&batches).map(|(end, next)| end..next.start).filter(|gap| !gap.is_empty());
        let torn = gaps.chain(first_hit.cloned()).find(|batch| {
            let is_zero = |start: usize, end: usize| {
                after[start..end.min(after.len())].iter().all(|byte| *byte == 0)
            };
            let mut sectors = batch.start / SECTOR..batch.end.div_ceil(SECTOR);
            let has_zeros = is_zero(batch.start, batch.start + 8)
                || is_zero(batch.start + 8, batch.start + 32)
                || sectors.any(|it| is_zero((it * SECTOR).max(batch.start), (it + 1) * SECTOR));
            at + 1 == files.len() && batch.start >= proved && has_zeros
        });
        let [before, after] =
            [before, after].map(|file| BTreeSet::from_iter(log_format::entries(&file)));
        Some(LogChange { lost: &before - &after, torn_from: torn.map(|batch| batch.start) })
    }

    /// How far a log file is durable, by the marker that even a power loss would leave.
    fn marked_offset(&self, log: &str) -> usize {
        let is_marker = |path: &&std::sync::Arc<str>| {
            file_name(path).ends_with(".durable.wal-end") && !path.contains(SET_ASIDE)
        };
        let sequence = numbers_in(log).map(|(sequence, _)| sequence);
        let offsets = [&self.durable_names, &self.names].map(|names| {
            let markers = names.keys().filter(is_marker).filter_map(|path| numbers_in(path));
            markers
                .filter(|(own, _)| Some(*own) == sequence)
                .map(|(_, offset)| offset)
                .max()
                .unwrap_or(0)
        });
        offsets[0].min(offsets[1]) as usize
    }

    /// Whether the directory has neither a write in its log nor a snapshot, as before its first write.
    pub(crate) fn has_no_writes(&self) -> bool {
        let mut logs = FileKind::Log.inodes(&self.names).into_iter();
        FileKind::Snapshot.inodes(&self.names).is_empty()
            && logs.all(|inode| log_format::batches(&self.files[&inode].durable()).is_empty())
    }

    /// Zeroes the last log file from an offset on, so that no trace of its later writes is left.
    pub(crate) fn zero_log_from(&mut self, offset: usize) {
        let last =
            FileKind::Log.inodes(&self.names).pop().and_then(|inode| self.files.get_mut(&inode));
        let file = last.expect("the log has a file");
        file.corrupt(|content| {
            content[offset..].fill(0);
            true
        });
        file.set_corrupt(false);
        // The lost writes may have marked snapshots, after which older files were removed.
        (self.has_lost_files, self.was_damaged) = (true, true);
    }
}
