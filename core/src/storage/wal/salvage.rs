//! Reads the intact entries of a damaged log, also those after a *gap* of unreadable batches.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::batch::{self, StoredEntry, VerifiedBatch, WalRecord};
use super::cursor::Cursor;
use super::end_marker::{DurableMarker, EndMarker};
use super::header::{self, PrevSegment, SegmentHeader};
use super::segment::written_len;
use super::{DIR, SnapshotMark, name};
use crate::base::disk::DirEntry;
use crate::base::id::{LogId, LogOwner};
use crate::base::repair::{EntryCopies, EntryCopy};
use crate::raft::{Entry, EntryKind, HardState};

/// A segment of the log, with the numbers in its name.
#[derive(Debug)]
pub(crate) struct LogFile {
    pub(crate) sequence: u64,
    pub(crate) first: u64,
    pub(crate) content: Bytes,
    /// Whether zeros stand for bytes that the disk could not read.
    pub(crate) has_read_errors: bool,
}

impl LogFile {
    pub(crate) fn path(&self) -> String {
        format!("{DIR}/{}", name::format(self.sequence, self.first, "wal"))
    }

    fn number_at(&self, at: u64) -> Option<u64> {
        Cursor::new(self.content.get(at as usize..)?).u64()
    }

    /// Returns the salt of the batch that ends the file, or its `durable` part. Any other could be a
    /// client's value.
    fn last_salt(&self, durable: u64) -> Option<u64> {
        let written = written_len(&self.content);
        (header::LEN / 8..written.div_ceil(8)).rev().find_map(|word| {
            let salt = self.number_at(word * 8)?;
            let end = VerifiedBatch::framed(&self.content, word * 8, salt)?.end;
            (end >= written || end == durable).then_some(salt)
        })
    }

    /// Returns the batches with this salt whose headers are intact, and their offsets.
    fn batches(&self, salt: u64) -> Vec<(u64, VerifiedBatch<'_>)> {
        let written = written_len(&self.content);
        let mut found = Vec::new();
        let mut at = header::LEN;
        while at < written {
            let batch = VerifiedBatch::framed(&self.content, at, salt);
            found.extend(batch.map(|batch| (at, batch)));
            at = batch.map_or(at + 8, |batch| batch.end);
        }
        found
    }
}

/// What a [`SalvagedLog`] keeps of the intact entries.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Retention {
    /// The entries from this index on. They share the content of the files.
    EntriesFrom(u64),
    /// Copies for a repair, so that the files need not stay in memory.
    Copies {
        /// The first entry that this member needs. The earlier ones are for its peers.
        needed_from: u64,
        /// Above this size, the oldest of those earlier entries are dropped.
        offered_bytes: u64,
        /// Above this size, even needed entries are dropped.
        max_bytes: u64,
    },
}

impl Default for Retention {
    fn default() -> Self {
        Self::EntriesFrom(u64::MAX)
    }
}

/// The intact part of a log.
#[derive(Debug, Default)]
pub(crate) struct SalvagedLog {
    pub(crate) owner: Option<LogOwner>,
    retention: Retention,
    /// The retained entries, in order. Some indexes may be missing.
    pub(crate) entries: VecDeque<Entry>,
    /// The retained copies, even of entries of which it is unknown whether the log still had them.
    pub(crate) copies: EntryCopies,
    /// Whether the copies that a repair needs did not fit into the memory.
    pub(crate) lacks_memory: bool,
    /// The snapshot marks since the last gap, oldest first.
    pub(crate) marks: Vec<LogId>,
    /// The last intact hard state, and whether a gap follows it.
    pub(super) hard_state: HardState,
    pub(super) lacks_hard_state: bool,
    /// Whether no lost block explains the files: the last ones are missing, or one is of another log.
    pub(super) has_wrong_files: bool,
    /// The last entry that is known to have existed.
    pub(crate) last: LogId,
    /// The `entries` up to this index are committed.
    pub(crate) commit: u64,
    /// Whether a gap follows `last`, so that later entries may have existed.
    pub(crate) ends_in_gap: bool,
    /// Whether the log ends with an incomplete batch that was not known to be durable.
    pub(crate) has_torn_tail: bool,
    /// The path and a description of each damage.
    pub(crate) damage: Vec<(String, String)>,
}

impl SalvagedLog {
    /// Reads the sorted `files`. The listing `root` has the markers.
    pub(crate) fn read(files: &[LogFile], root: &[DirEntry], retention: Retention) -> Self {
        let mut log = Self::new(retention);
        for (at, file) in files.iter().enumerate() {
            log.add_file(file, files.get(at + 1), root);
        }
        log.finish(files.last(), root);
        log
    }

    /// Begins a log whose files are [added](Self::add_file) one by one.
    pub(crate) fn new(retention: Retention) -> Self {
        Self { retention, ..Self::default() }
    }

    /// Reads a file. The header of the `next` one says where it ends.
    pub(crate) fn add_file(&mut self, file: &LogFile, next: Option<&LogFile>, root: &[DirEntry]) {
        let header_of = |file: &LogFile| SegmentHeader::decode(&file.content).ok();
        let header = header_of(file);
        self.owner = self.owner.or_else(|| Some(header.as_ref()?.owner));
        let successor = next.filter(|next| next.sequence - file.sequence == 1);
        let link = successor.and_then(header_of).and_then(|header| header.previous);
        let durable = DurableMarker::offset_of(file.sequence, root);
        let is_linked = self.read_file(file, header.as_ref(), link, durable);
        self.has_wrong_files |= header.zip(link).is_some_and(|(own, link)| own.salt != link.salt);
        self.has_wrong_files |= next.is_some_and(|next| next.sequence == file.sequence);
        self.ends_in_gap |= !is_linked && (next.is_some() || file.has_read_errors);
        if next.is_some_and(|next| next.sequence - file.sequence > 1) {
            self.add_gap(DIR.into(), format!("{:016x}-*.wal is missing", file.sequence + 1));
        }
    }

    /// Checks that the `last` added file is the end of the log.
    pub(crate) fn finish(&mut self, last: Option<&LogFile>, root: &[DirEntry]) {
        let end = |it: &LogFile| EndMarker { sequence: it.sequence, len: it.content.len() as u64 };
        let (end, marker) = (last.map(end), EndMarker::find(root).max());
        self.has_wrong_files |= end.is_none() || end < marker;
        match end {
            None => self.add_gap(DIR.into(), "the log is missing".into()),
            end if end < marker => self.add_gap(DIR.into(), "the end of the log is missing".into()),
            Some(_) => {}
        }
    }

    /// Reads one file. Returns whether it ends where `link`, from the next file's header, says.
    fn read_file(
        &mut self,
        file: &LogFile,
        header: Option<&SegmentHeader>,
        link: Option<PrevSegment>,
        durable: u64,
    ) -> bool {
        let expected = (self.owner, file.sequence, file.first);
        let salts = match header {
            Some(it) if (Some(it.owner), it.sequence, it.first_index()) != expected => {
                self.has_wrong_files = true;
                self.add_gap(file.path(), "the header belongs to another file".into());
                [link.map(|link| link.salt), None, None, None]
            }
            Some(header) => {
                self.marks.clone_from(&header.state.marks);
                self.move_to(header.state.last, header.state.last.index);
                self.add_hard_state(header.state.hard_state);
                [Some(header.salt), None, None, None]
            }
            None => {
                self.add_gap(file.path(), "the header is damaged".into());
                let [own, of_batch] =
                    [header::SALT_OFFSET, header::LEN].map(|at| file.number_at(at));
                [link.map(|link| link.salt), own, of_batch, file.last_salt(durable)]
            }
        };
        let mut tried = salts.into_iter().flatten().map(|salt| (Some(salt), file.batches(salt)));
        let found = tried.find(|(_, batches)| !batches.is_empty());
        let (salt, batches) = found.unwrap_or_else(|| (salts[0], Vec::new()));
        let linked_end = link.filter(|link| Some(link.salt) == salt).map(|link| link.end);
        let offsets = batches.iter().map(|(_, batch)| batch.durable_offset);
        let durable = offsets.chain(linked_end).fold(durable, u64::max);
        let is_end = |at: u64| {
            let is_torn = || batch::is_torn(&file.content, at, salt.unwrap_or(0));
            at >= durable && (linked_end.is_some() || is_torn())
        };
        let mut end = header::LEN;
        let mut prev_crc = header.map(|_| header::crc(&file.content));
        for (at, batch) in batches {
            let follows = at == end && prev_crc.is_none_or(|crc| crc == batch.prev_crc);
            if !(follows && batch.is_whole()) && is_end(end) {
                break;
            }
            if !follows {
                self.add_gap(file.path(), format!("offsets {end} to {at} are damaged"));
            }
            for ((record, is_intact), step) in
                batch.records().zip(batch.intact_records()).zip(batch.term_steps())
            {
                match record {
                    _ if !is_intact => self
                        .add_gap(file.path(), format!("offsets {at} to {} are damaged", batch.end)),
                    Some(WalRecord::Entry(entry)) => self.add_entry(entry, step, &file.content),
                    Some(WalRecord::Mark(mark)) => self.add_mark(mark),
                    Some(WalRecord::HardState(state)) => self.add_hard_state(state),
                    None => {
                        self.has_wrong_files = true;
                        self.add_gap(file.path(), format!("offset {at} has an unknown record"));
                    }
                }
            }
            (end, prev_crc) = (batch.end, Some(batch.crc));
        }
        let written = written_len(&file.content);
        if !is_end(end) {
            let until = if end < durable { durable } else { written };
            self.add_gap(file.path(), format!("offsets {end} to {until} are damaged"));
        }
        self.has_torn_tail = written > end && is_end(end);
        self.has_wrong_files |= linked_end.is_some_and(|linked| linked < end);
        linked_end == Some(end)
    }

    fn add_gap(&mut self, path: String, cause: String) {
        self.damage.push((path, cause));
        self.marks.clear();
        (self.ends_in_gap, self.lacks_hard_state) = (true, true);
    }

    fn add_mark(&mut self, mark: SnapshotMark) {
        if let SnapshotMark::Installed(id) = mark {
            self.move_to(id, self.commit);
            self.marks.clear();
        }
        self.marks.retain(|id| *id != mark.id());
        self.marks.push(mark.id());
    }

    fn add_hard_state(&mut self, state: HardState) {
        (self.hard_state, self.lacks_hard_state) = (state, false);
        // After a gap, the commit index may refer to entries that have replaced those before it.
        if !self.ends_in_gap {
            self.commit = self.commit.max(state.commit);
        }
    }

    fn add_entry(&mut self, entry: StoredEntry<'_>, term_step: u64, file: &Bytes) {
        let LogId { term, index } = entry.id;
        let before = index.saturating_sub(1);
        if term_step > 0 {
            self.move_to(LogId { term: term.saturating_sub(term_step), index: before }, before);
        }
        let last = (!self.ends_in_gap).then_some(self.last);
        self.move_to(entry.id, before);
        match self.retention {
            Retention::EntriesFrom(first) if index < first => {}
            Retention::EntriesFrom(_) => {
                self.entries.push_back(entry.with_data(file.slice_ref(entry.data)));
            }
            Retention::Copies { needed_from, offered_bytes, max_bytes } => {
                let mut known = last.into_iter().chain(self.entries.back().map(Entry::id));
                let previous = known.find(|id| id.index == before);
                self.copies.insert(copy_of(&entry.to_entry(), previous.map(|id| id.term)));
                self.copies.trim(offered_bytes, needed_from);
                self.lacks_memory |= self.copies.trim(max_bytes, u64::MAX);
                // The entries only supply that previous term, and committed ones are not overwritten.
                while self.entries.pop_front_if(|it| it.index < self.commit).is_some() {}
                self.entries.push_back(entry.with_data(Bytes::new()));
            }
        }
    }

    /// Makes `last` the end of the log, and drops the entries after the index `keep`.
    fn move_to(&mut self, last: LogId, mut keep: u64) {
        // A new leader may have overwritten uncommitted entries in the gap.
        if core::mem::take(&mut self.ends_in_gap) && last.term != self.last.term {
            keep = keep.min(self.commit);
        }
        while self.entries.pop_back_if(|entry| entry.index > keep).is_some() {}
        self.last = last;
    }
}

pub(crate) fn copy_of(entry: &Entry, previous_term: Option<u64>) -> EntryCopy {
    let Entry { term, index, kind, data } = entry.clone();
    EntryCopy { index, term, previous_term, is_conf_change: kind == EntryKind::ConfChange, data }
}
