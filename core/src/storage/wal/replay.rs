//! Reads a log from its files, in order. Refuses damage that no crash can cause.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::batch::{VerifiedBatch, WalRecord};
use super::header::{HeaderError, PrevSegment, SegmentHeader};
use super::log_state::LogState;
use super::recovered::AppendPosition;
use super::segment::{self, SegmentScan};
use super::writer::WalSegment;
use super::{DIR, RecoveredWal, SnapshotMark, TornTail, name};
use crate::base::disk::DirEntry;
use crate::base::error::Refusal;
use crate::base::id::{LogId, LogOwner};
use crate::raft::Entry;

/// Reads a log. It requests the segments one by one, so that only one is in memory besides the
/// entries.
///
/// ```text
/// let mut replay = Replay::new(&listing)?;
/// while let Some(path) = replay.next_file() { replay.feed(&read(path))?; }
/// let recovered = replay.finish()?;
/// ```
#[derive(Debug)]
pub struct WalReader {
    unread: VecDeque<SegmentName>,
    /// Segments that stay on disk but are not read.
    skipped: VecDeque<WalSegment>,
    temp_files: Vec<Arc<str>>,
    log: Option<ReplayedLog>,
}

/// A segment as its name describes it.
#[derive(Clone, Debug)]
struct SegmentName {
    path: Arc<str>,
    sequence: u64,
    first: u64,
}

/// What has been read so far.
#[derive(Debug)]
struct ReplayedLog {
    owner: LogOwner,
    state: LogState,
    base: LogId,
    entries: Vec<Entry>,
    segments: VecDeque<WalSegment>,
    latest: LastSegment,
}

/// The segment read last.
#[derive(Debug)]
struct LastSegment {
    path: Arc<str>,
    sequence: u64,
    salt: u64,
    scan: SegmentScan,
    /// The length of the file.
    len: u64,
    /// The batches that no durable mark covers. They are a copy, so that the next file can be read
    /// into the memory of this one.
    unsynced: Bytes,
}

impl WalReader {
    /// Finds the segments in the listing of [`DIR`]. Files with names that are not the log's are
    /// left alone.
    ///
    /// # Errors
    /// If a segment is missing between others, or exists twice.
    pub fn new(listing: &[DirEntry]) -> Result<Self, Refusal> {
        let files = || listing.iter().filter(|entry| !entry.is_dir);
        let path = |name: &str| Arc::from(format!("{DIR}/{name}"));
        let mut unread: Vec<SegmentName> = files()
            .filter_map(|entry| {
                let (sequence, first) = name::parse(&entry.name, "wal")?;
                Some(SegmentName { path: path(&entry.name), sequence, first })
            })
            .collect();
        unread.sort_by_key(|listed| (listed.sequence, listed.first));
        for pair in unread.windows(2) {
            let [before, after] = pair else { continue };
            if before.sequence == after.sequence {
                return Err(Refusal::new(format!(
                    "{}: there is a second segment with this number",
                    after.path
                ))
                .hint(format!("the other one is {}", before.path))
                .of_data());
            }
            if before.sequence.checked_add(1) != Some(after.sequence) {
                return Err(Refusal::new(format!(
                    "{DIR}: segment {:016x} of the log is missing",
                    before.sequence.saturating_add(1)
                ))
                .hint(format!("its neighbors are {} and {}", before.path, after.path))
                .of_data());
            }
        }
        let temp_files =
            files().filter(|e| e.name.ends_with(".tmp")).map(|e| path(&e.name)).collect();
        Ok(Self { unread: unread.into(), skipped: VecDeque::new(), temp_files, log: None })
    }

    /// Skips the segments that hold nothing after the entry `index`.
    #[must_use]
    pub fn skip_to(mut self, index: u64) -> Self {
        while self.unread.get(1).is_some_and(|next| next.first <= index) {
            let skipped = self.unread.pop_front().into_iter();
            self.skipped.extend(
                skipped.map(|old| WalSegment { path: old.path, base: old.first.saturating_sub(1) }),
            );
        }
        self
    }

    /// Whether there is no log.
    pub fn is_empty(&self) -> bool {
        self.unread.is_empty() && self.log.is_none()
    }

    /// The next file to read and feed, relative to the data directory.
    pub fn next_file(&self) -> Option<Arc<str>> {
        self.unread.front().map(|listed| listed.path.clone())
    }

    /// Takes the content of the file that [`next_file`](Self::next_file) named.
    ///
    /// # Errors
    /// If the file is damaged where a crash cannot have damaged it, was written by a later release,
    /// or does not fit its name or the segments before it.
    ///
    /// # Panics
    /// If no file was requested.
    pub fn feed(&mut self, bytes: &Bytes) -> Result<(), Refusal> {
        let listed = self.unread.pop_front().expect("a file is fed only when it was requested");
        let path = &listed.path;
        let header = SegmentHeader::decode(bytes).map_err(|error| header_error(path, error))?;
        if (header.sequence, header.first_index()) != (listed.sequence, listed.first) {
            return Err(Refusal::new(format!("{path}: the header does not match the file name"))
                .hint(format!(
                    "the header has segment {:016x}, first entry {:016x}",
                    header.sequence,
                    header.first_index()
                ))
                .of_data());
        }
        if let Some(log) = &self.log {
            log.check_continuity(path, &header)?;
        }
        let mut log = match self.log.take() {
            Some(log) => log,
            None => ReplayedLog::new(&header, path),
        };
        log.segments.push_back(WalSegment { path: path.clone(), base: header.state.last.index });
        let scan = segment::read(bytes, header.salt, |at, batch| log.apply_batch(path, at, batch))?;
        let (sequence, salt) = (header.sequence, header.salt);
        let offset = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
        // There are none in a corrupt segment, which is refused later.
        let unsynced = bytes.get(offset(scan.durable)..offset(scan.end)).unwrap_or_default();
        let (len, unsynced) = (bytes.len() as u64, Bytes::copy_from_slice(unsynced));
        log.latest = LastSegment { path: path.clone(), sequence, salt, scan, len, unsynced };
        self.log = Some(log);
        Ok(())
    }

    /// The recovered log; `None` if there is no log.
    ///
    /// # Errors
    /// If the last segment is damaged where a crash cannot have damaged it.
    ///
    /// # Panics
    /// If a requested file was not fed.
    pub fn finish(self) -> Result<Option<RecoveredWal>, Refusal> {
        assert!(self.unread.is_empty(), "all files of the log are fed before the end");
        let (temp_files, mut segments) = (self.temp_files, self.skipped);
        let Some(mut log) = self.log else { return Ok(None) };
        segments.append(&mut log.segments);
        log.segments = segments;
        log.finish(temp_files).map(Some)
    }
}

impl ReplayedLog {
    fn new(header: &SegmentHeader, path: &Arc<str>) -> Self {
        let scan = SegmentScan { end: 0, durable: 0, written: 0, prev_crc: 0 };
        let (sequence, salt) = (header.sequence, header.salt);
        Self {
            owner: header.owner,
            state: header.state.clone(),
            base: header.state.last,
            entries: Vec::new(),
            segments: VecDeque::new(),
            latest: LastSegment {
                path: path.clone(),
                sequence,
                salt,
                scan,
                len: 0,
                unsynced: Bytes::new(),
            },
        }
    }

    /// Checks that the segment with this header continues the log.
    fn check_continuity(&self, path: &str, header: &SegmentHeader) -> Result<(), Refusal> {
        if header.owner != self.owner {
            return Err(Refusal::new(format!("{path}: the segment belongs to another log"))
                .hint(format!(
                    "it belongs to member {} in cluster {}, but the earlier segments belong to \
                     member {} in cluster {}",
                    header.owner.member,
                    header.owner.cluster,
                    self.owner.member,
                    self.owner.cluster
                ))
                .of_data());
        }
        let LastSegment { path: before, salt, scan, .. } = &self.latest;
        // Only the first segment lacks a predecessor, and it is the first in the list.
        let previous = header.previous.unwrap_or(PrevSegment { salt: 0, end: 0 });
        if previous.salt != *salt {
            return Err(Refusal::new(format!("{path}: the segment does not follow {before}"))
                .hint("the two come from different copies of the data directory")
                .of_data());
        }
        if scan.end < previous.end {
            return Err(corrupt(before, scan.end, previous.end));
        }
        if scan.end > previous.end || header.state != self.state {
            return Err(Refusal::new(format!(
                "{path}: the segment does not continue {before}, which ends at offset {}",
                scan.end
            ))
            .of_data());
        }
        Ok(())
    }

    fn apply_batch(
        &mut self,
        path: &str,
        at: u64,
        batch: &VerifiedBatch<'_>,
    ) -> Result<(), Refusal> {
        for record in batch.records() {
            let result = match record {
                None => Err("holds a record that this release cannot read"),
                Some(WalRecord::HardState(hard_state)) => {
                    self.state.hard_state = hard_state;
                    Ok(())
                }
                Some(WalRecord::Mark(mark)) => {
                    self.state.add_mark(mark);
                    if let SnapshotMark::Installed(id) = mark {
                        self.base = id;
                        self.entries.clear();
                    }
                    Ok(())
                }
                Some(WalRecord::Entry(entry)) => self.append_entry(entry),
            };
            result.map_err(|cause| {
                Refusal::new(format!("{path}: the batch at offset {at} {cause}")).of_data()
            })?;
        }
        Ok(())
    }

    fn append_entry(&mut self, entry: Entry) -> Result<(), &'static str> {
        let Some(before) = entry.index.checked_sub(1) else {
            return Err("holds an entry with index 0");
        };
        if before > self.state.last.index {
            return Err("holds an entry that does not follow the one before");
        }
        if planted!(KeepOverwritten) && before < self.state.last.index {
            return Ok(());
        }
        match before.checked_sub(self.base.index) {
            Some(keep) => self.entries.truncate(usize::try_from(keep).unwrap_or(usize::MAX)),
            None => {
                // The replaced entries were in a segment that is gone. A snapshot covers what was
                // before them, or the segment would still be there.
                self.entries.clear();
                self.base = LogId { term: 0, index: before };
            }
        }
        let term_before = self.entries.last().map_or(self.base.term, |last| last.term);
        if entry.term < term_before {
            return Err("holds an entry with a lower term than the one before");
        }
        self.state.last = entry.id();
        self.entries.push(entry);
        Ok(())
    }

    fn finish(self, temp_files: Vec<Arc<str>>) -> Result<RecoveredWal, Refusal> {
        let LastSegment { path, sequence, salt, scan, len, unsynced } = self.latest;
        if scan.is_corrupt() {
            return Err(corrupt(&path, scan.end, scan.durable));
        }
        let file = String::from(path.rsplit('/').next().unwrap_or(&path));
        let SegmentScan { end, written, prev_crc, .. } = scan;
        let tail = (written > end).then(|| TornTail { file, at: end, cut: written - end });
        let position = AppendPosition {
            state: self.state.clone(),
            segments: self.segments,
            temp_files,
            sequence,
            salt,
            end,
            prev_crc,
            written,
            len,
            unsynced,
        };
        Ok(RecoveredWal {
            owner: self.owner,
            hard_state: self.state.hard_state,
            marks: self.state.marks,
            base: self.base,
            entries: self.entries,
            tail,
            position,
        })
    }
}

fn header_error(path: &str, error: HeaderError) -> Refusal {
    match error {
        HeaderError::Version(version) => Refusal::new(format!(
            "{path}: the segment has format version {version}, which this release cannot read"
        ))
        .hint("it was written by a later release of quorate: use that release"),
        HeaderError::Magic => Refusal::new(format!("{path}: the file is not a segment of the log"))
            .hint("it has the name of a segment: find out where it came from; nothing was changed"),
        HeaderError::Short | HeaderError::Damaged => {
            Refusal::new(format!("{path}: the header of the segment is damaged"))
                .hint("a segment gets its name when its header is durable: a crash cannot do this")
                .of_data()
        }
    }
}

fn corrupt(path: &str, at: u64, durable: u64) -> Refusal {
    Refusal::new(format!("{path}: the log is damaged at offset {at}"))
        .hint(format!("it was durable up to offset {durable}: a crash cannot do this"))
        .of_data()
}
