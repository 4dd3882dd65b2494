//! Reads the intact entries of a damaged log, also those after a *gap* of unreadable batches.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::batch::{VerifiedBatch, WalRecord};
use super::cursor::Cursor;
use super::end_marker::EndMarker;
use super::header::{self, PrevSegment, SegmentHeader};
use super::segment::written_len;
use super::{DIR, SnapshotMark, name};
use crate::base::id::{LogId, LogOwner};
use crate::raft::Entry;

/// A segment of the log, with the numbers in its name.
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

    /// Returns the intact batches with this salt, and their offsets.
    fn batches(&self, salt: u64) -> Vec<(u64, VerifiedBatch<'_>)> {
        let written = written_len(&self.content);
        let mut found = Vec::new();
        let mut at = header::LEN;
        while at < written {
            let batch = VerifiedBatch::at(&self.content, at, salt);
            found.extend(batch.map(|batch| (at, batch)));
            at = batch.map_or(at + 8, |batch| batch.end);
        }
        found
    }
}

/// The intact part of a log.
#[derive(Default)]
pub(crate) struct SalvagedLog {
    pub(crate) owner: Option<LogOwner>,
    /// The entries from the index `from` on, in order. Some indexes may be missing.
    pub(crate) entries: Vec<Entry>,
    from: u64,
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
    /// Reads the sorted `files`, and retains the entries from the index `from` on.
    pub(crate) fn read(files: &[LogFile], marker: Option<EndMarker>, from: u64) -> Self {
        let header = |file: &LogFile| SegmentHeader::decode(&file.content).ok();
        let owner = files.iter().find_map(header).map(|header| header.owner);
        let mut log = Self { owner, from, ..Self::default() };
        for (at, file) in files.iter().enumerate() {
            let next = files.get(at + 1);
            let successor = next.filter(|next| next.sequence - file.sequence == 1);
            let link = successor.and_then(header).and_then(|header| header.previous);
            let is_linked = log.read_file(file, header(file).as_ref(), link);
            log.ends_in_gap |= !is_linked && (next.is_some() || file.has_read_errors);
            if next.is_some_and(|next| next.sequence - file.sequence > 1) {
                log.add_gap(DIR.into(), format!("{:016x}-*.wal is missing", file.sequence + 1));
            }
        }
        let end = |it: &LogFile| EndMarker { sequence: it.sequence, len: it.content.len() as u64 };
        match files.last().map(end) {
            None => log.add_gap(DIR.into(), "the log is missing".into()),
            end if end < marker => log.add_gap(DIR.into(), "the end of the log is missing".into()),
            Some(_) => {}
        }
        log
    }

    /// Reads one file. Returns whether it ends where `link`, from the next file's header, says.
    fn read_file(
        &mut self,
        file: &LogFile,
        header: Option<&SegmentHeader>,
        link: Option<PrevSegment>,
    ) -> bool {
        let expected = (self.owner, file.sequence, file.first);
        let salts = match header {
            Some(it) if (Some(it.owner), it.sequence, it.first_index()) != expected => {
                self.add_gap(file.path(), "the header belongs to another file".into());
                [link.map(|link| link.salt), None, None]
            }
            Some(header) => {
                self.move_to(header.state.last, header.state.last.index);
                self.commit = self.commit.max(header.state.hard_state.commit);
                [Some(header.salt), None, None]
            }
            None => {
                self.add_gap(file.path(), "the header is damaged".into());
                let [own, of_batch] =
                    [header::SALT_OFFSET, header::LEN].map(|at| file.number_at(at));
                [link.map(|link| link.salt), own, of_batch]
            }
        };
        let mut tried = salts.into_iter().flatten().map(|salt| (Some(salt), file.batches(salt)));
        let found = tried.find(|(_, batches)| !batches.is_empty());
        let (salt, batches) = found.unwrap_or_else(|| (salts[0], Vec::new()));
        let linked_end = link.filter(|link| Some(link.salt) == salt).map(|link| link.end);
        let offsets = batches.iter().map(|(_, batch)| batch.durable_offset);
        let durable = offsets.chain(linked_end).max().unwrap_or_default();
        let mut end = header::LEN;
        let mut prev_crc = header.map(|_| header::crc(&file.content));
        for (at, batch) in batches {
            if at != end || prev_crc.is_some_and(|crc| crc != batch.prev_crc) {
                if end >= durable {
                    break;
                }
                self.add_gap(file.path(), format!("offsets {end} to {at} are damaged"));
            }
            for record in batch.records() {
                match record {
                    Some(record) => self.add_record(record),
                    None => self.add_gap(file.path(), format!("offset {at} has an unknown record")),
                }
            }
            (end, prev_crc) = (batch.end, Some(batch.crc));
        }
        if end < durable {
            self.add_gap(file.path(), format!("offsets {end} to {durable} are damaged"));
        }
        self.has_torn_tail = written_len(&file.content) > end;
        linked_end == Some(end)
    }

    fn add_gap(&mut self, path: String, cause: String) {
        self.damage.push((path, cause));
        self.ends_in_gap = true;
    }

    fn add_record(&mut self, record: WalRecord) {
        match record {
            WalRecord::Entry(entry) => {
                self.move_to(entry.id(), entry.index.saturating_sub(1));
                self.entries.extend((entry.index >= self.from).then_some(entry));
            }
            WalRecord::Mark(SnapshotMark::Installed(id)) => self.move_to(id, self.commit),
            // After a gap, the commit index may refer to entries that have replaced those before it.
            WalRecord::HardState(state) if !self.ends_in_gap => {
                self.commit = self.commit.max(state.commit);
            }
            WalRecord::HardState(_) | WalRecord::Mark(SnapshotMark::Saved(_)) => {}
        }
    }

    /// Makes `last` the end of the log, and drops the entries after the index `keep`.
    fn move_to(&mut self, last: LogId, mut keep: u64) {
        // A new leader may have overwritten uncommitted entries in the gap.
        if core::mem::take(&mut self.ends_in_gap) && last.term != self.last.term {
            keep = keep.min(self.commit);
        }
        while self.entries.pop_if(|entry| entry.index > keep).is_some() {}
        self.last = last;
    }
}
