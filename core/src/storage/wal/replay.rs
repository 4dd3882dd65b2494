//! Reads the WAL at a start. Refuses a log with damage that no crash can cause.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::batch::{self, StoredEntry, VerifiedBatch, WalRecord};
use super::header::{HeaderError, PrevSegment, SegmentHeader, has_damaged_version};
use super::index::{BatchPosition, LogIndex};
use super::log_state::LogState;
use super::segment::{self, SegmentScan};
use super::tail_marker::TailMarker;
use super::writer::{AppendPosition, WalSegment};
use super::{DIR, RecoveredWal, SnapshotMark, TornTail, name};
use crate::base::disk::DirEntry;
use crate::base::failure::{Defect, Failure, FailureKind, Text};
use crate::base::id::{LogId, LogOwner};
use crate::raft::Entry;

/// Reads a log. It requests the segments one by one, so that only one is in memory at a time.
///
/// ```text
/// let mut reader = WalReader::open(&listing, false)?;
/// while let Some(path) = reader.next_file() { reader.feed(&read(path))?; }
/// let recovered = reader.finish()?;
/// ```
#[derive(Debug)]
pub struct WalReader {
    unread: VecDeque<SegmentName>,
    /// Segments that stay on disk but are not read.
    skipped: VecDeque<WalSegment>,
    temp_files: Vec<Arc<str>>,
    tail_markers: Vec<TailMarker>,
    log: Option<ReplayedLog>,
    /// Whether the log may begin after damage.
    skips_damage: bool,
    keeps_entries: bool,
    damage: Vec<(Arc<str>, Failure)>,
}

#[derive(Clone, Debug)]
struct SegmentName {
    path: Arc<str>,
    sequence: u64,
    first: u64,
}

/// The log as far as it has been read.
#[derive(Debug)]
struct ReplayedLog {
    owner: LogOwner,
    state: LogState,
    index: LogIndex,
    /// `None` if they are read again through the index.
    entries: Option<Vec<Entry>>,
    segments: VecDeque<WalSegment>,
    latest: LastSegment,
    gap: Option<SkippedDamage>,
}

/// Skipped damage in the latest segment, and what the records since have not made up for.
#[derive(Clone, Copy, Debug)]
struct SkippedDamage {
    lacks_position: bool,
    lacks_hard_state: bool,
}

/// The most recently read segment.
#[derive(Debug, Default)]
struct LastSegment {
    path: Arc<str>,
    sequence: u64,
    salt: u64,
    scan: SegmentScan,
    /// Whether a crash explains all that follows its last intact batch.
    is_torn: bool,
    /// The length of the file.
    len: u64,
    /// The batches that no durable offset covers. They are copied, so the file's buffer can be
    /// reused.
    unsynced: Bytes,
}

impl WalReader {
    /// Finds the segments in the listing of [`DIR`], and ignores unrelated files.
    /// With `skips_damage`, the log begins after the last damage. It then needs a later snapshot.
    ///
    /// # Errors
    /// A segment number is missing or duplicated.
    pub fn open(listing: &[DirEntry], skips_damage: bool) -> Result<Self, Failure> {
        let mut damage = Vec::new();
        let files = || listing.iter().filter(|entry| !entry.is_dir);
        let path = |name: &str| Arc::from(format!("{DIR}/{name}"));
        let mut unread: Vec<SegmentName> = files()
            .filter_map(|entry| {
                let (sequence, first) = name::parse(&entry.name, "wal")?;
                Some(SegmentName { path: path(&entry.name), sequence, first })
            })
            .collect();
        unread.sort_by_key(|listed| (listed.sequence, listed.first));
        for (before, after) in unread.iter().zip(unread.iter().skip(1)) {
            if before.sequence == after.sequence {
                let message = about(&after.path, "there is a second segment with this number");
                let hint = Text::from("the other one is ").then_file(&before.path);
                return Err(inconsistent(message).hint(hint));
            }
            let next = before.sequence + 1;
            if next != after.sequence {
                let message = about(DIR, format!("segment {next:016x} of the log is missing"));
                let hint = Text::from("its neighbors are ").then_file(&before.path);
                let failure = Failure::damaged(message)
                    .hint(hint.then(" and ").then_file(&after.path))
                    .with_kind(FailureKind::MissingLogSegment);
                if !skips_damage {
                    return Err(failure);
                }
                damage.push((before.path.clone(), failure));
            }
        }
        let temp_files =
            files().filter(|e| e.name == super::SPARE_NAME).map(|e| path(&e.name)).collect();
        Ok(Self {
            unread: unread.into(),
            skipped: VecDeque::new(),
            temp_files,
            tail_markers: files().filter_map(|entry| TailMarker::parse(&entry.name)).collect(),
            log: None,
            skips_damage,
            keeps_entries: true,
            damage,
        })
    }

    /// Leaves [`RecoveredWal::entries`] empty, so that the length of the log costs no memory.
    #[must_use]
    pub(crate) fn without_entries(self) -> Self {
        Self { keeps_entries: false, ..self }
    }

    /// Skips the segments that hold nothing after the entry `index`.
    #[must_use]
    pub(crate) fn skip_to(mut self, index: u64) -> Self {
        while self.unread.get(1).is_some_and(|next| next.first <= index)
            && let Some(SegmentName { path, first, .. }) = self.unread.pop_front()
        {
            self.skipped.push_back(WalSegment { path, base: first.saturating_sub(1), end: 0 });
        }
        self
    }

    /// Whether there is no log.
    pub fn is_empty(&self) -> bool {
        self.unread.is_empty() && self.log.is_none()
    }

    /// Returns the next file to read and feed, relative to the data directory.
    pub fn next_file(&self) -> Option<Arc<str>> {
        self.unread.front().map(|listed| listed.path.clone())
    }

    /// Processes the content of the [next file](Self::next_file).
    ///
    /// # Errors
    /// The file has damage that no crash can cause, was written by a later release, or does not
    /// match its name or the previous segments.
    ///
    /// # Panics
    /// If no file was requested.
    pub fn feed(&mut self, bytes: &Bytes) -> Result<(), Failure> {
        let listed = self.unread.pop_front().expect("a file is fed only when it was requested");
        let path = &listed.path;
        let header = match self.read_header(&listed, bytes) {
            Err(cause) if self.skips_damage && !self.unread.is_empty() && cause.is_damage() => {
                self.discard_log();
                let base = listed.first.saturating_sub(1);
                self.skipped.push_back(WalSegment { path: path.clone(), base, end: 0 });
                self.damage.push((path.clone(), cause));
                return Ok(());
            }
            header => header?,
        };
        let SegmentHeader { sequence, salt, .. } = header;
        if self.skips_damage {
            self.skip_damaged_end(&header);
        }
        if let Some(log) = &self.log {
            log.check_continuity(path, &header)?;
        }
        let mut log =
            self.log.take().unwrap_or_else(|| ReplayedLog::new(&header, self.keeps_entries));
        let mut scan = segment::read(bytes, salt, |at, it| log.apply_batch(path, salt, at, it))?;
        while self.skips_damage
            && scan.is_corrupt()
            && let Some(next) = segment::skip_damage(bytes, salt, scan)
        {
            self.damage.push((path.clone(), corrupt(path, scan.end, scan.durable)));
            log.gap = Some(SkippedDamage { lacks_position: true, lacks_hard_state: true });
            scan =
                segment::resume(bytes, salt, next, |at, it| log.apply_batch(path, salt, at, it))?;
        }
        log.segments.push_back(WalSegment {
            path: path.clone(),
            base: header.state.last.index,
            end: scan.end,
        });
        let offset = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
        // The range is invalid in a corrupt segment, which is refused later.
        let unsynced = bytes.get(offset(scan.durable)..offset(scan.end)).unwrap_or_default();
        let unsynced = Bytes::copy_from_slice(unsynced);
        let len = bytes.len() as u64;
        let is_torn = batch::is_torn(bytes, scan.end, salt);
        log.latest =
            LastSegment { path: path.clone(), sequence, salt, scan, is_torn, len, unsynced };
        self.log = Some(log);
        Ok(())
    }

    fn read_header(&self, listed: &SegmentName, file: &[u8]) -> Result<SegmentHeader, Failure> {
        let path = &listed.path;
        let header = SegmentHeader::decode(file).map_err(|error| match error {
            // Only etcd names a file for the entry 0.
            HeaderError::Magic if self.skips_damage && listed.first > 0 => {
                header_error(path, error).with_defect(Defect::Damaged)
            }
            HeaderError::Version(_) if self.skips_damage && has_damaged_version(file) => {
                header_error(path, error).with_defect(Defect::Damaged)
            }
            _ => header_error(path, error),
        })?;
        let (sequence, first) = (header.sequence, header.first_index());
        if (sequence, first) != (listed.sequence, listed.first) {
            return Err(inconsistent(about(path, "the header does not match the file name")).hint(
                format!("the header has segment {sequence:016x}, first entry {first:016x}"),
            ));
        }
        Ok(header)
    }

    /// Begins the log again at `next`, if the records just before it are lost.
    fn skip_damaged_end(&mut self, next: &SegmentHeader) {
        let Some(log) = self.log.as_mut().filter(|log| log.owner == next.owner) else { return };
        let LastSegment { path, sequence, salt, scan, .. } = &log.latest;
        let lost_end = next.previous.filter(|it| it.salt == *salt && it.end > scan.end);
        self.damage.extend(lost_end.map(|it| (path.clone(), corrupt(path, scan.end, it.end))));
        let gap = log.gap.take();
        if lost_end.is_some()
            || sequence + 1 != next.sequence
            || gap.is_some_and(|it| it.lacks_position)
        {
            self.discard_log();
        } else if gap.is_some() {
            log.state = LogState { last: log.state.last, ..next.state.clone() };
        } else {
            // The writer may have skipped a mark, after a read that failed only once.
            log.state.marks.clone_from(&next.state.marks);
        }
    }

    fn discard_log(&mut self) {
        self.skipped.extend(self.log.take().into_iter().flat_map(|log| log.segments));
    }

    /// Returns the recovered log, or `None` if there is no log.
    ///
    /// # Errors
    /// The last segment has damage that no crash can cause.
    ///
    /// # Panics
    /// If a requested file was not fed.
    pub fn finish(mut self) -> Result<Option<RecoveredWal>, Failure> {
        assert!(self.unread.is_empty(), "all files of the log are fed before the end");
        let Some(mut log) = self.log else { return Ok(None) };
        self.skipped.append(&mut log.segments);
        log.segments = self.skipped;
        log.finish(self.temp_files, self.tail_markers, self.damage).map(Some)
    }
}

impl ReplayedLog {
    fn new(header: &SegmentHeader, keeps_entries: bool) -> Self {
        Self {
            owner: header.owner,
            state: header.state.clone(),
            index: LogIndex::new(header.state.last),
            entries: keeps_entries.then(Vec::new),
            segments: VecDeque::new(),
            latest: LastSegment::default(),
            gap: None,
        }
    }

    /// Checks that the segment with this header continues the log.
    fn check_continuity(&self, path: &str, header: &SegmentHeader) -> Result<(), Failure> {
        if header.owner != self.owner {
            let LogOwner { member, cluster } = header.owner;
            return Err(inconsistent(about(path, "the segment belongs to another log")).hint(
                format!(
                    "it belongs to member {member} in cluster {cluster}, but the earlier segments \
                     belong to member {} in cluster {}",
                    self.owner.member, self.owner.cluster
                ),
            ));
        }
        let LastSegment { path: before, salt, scan, .. } = &self.latest;
        // Only segment 0 lacks a predecessor, and it is always read first.
        let previous = header.previous.unwrap_or(PrevSegment { salt: 0, end: 0 });
        if previous.salt != *salt {
            return Err(inconsistent(
                about(path, "the segment does not follow ").then_file(before),
            )
            .hint("the two come from different copies of the data directory"));
        }
        if scan.end < previous.end {
            return Err(corrupt(before, scan.end, previous.end));
        }
        if scan.end > previous.end || header.state != self.state {
            let message = about(path, "the segment does not continue ").then_file(before);
            return Err(inconsistent(message.then(format!(", which ends at offset {}", scan.end))));
        }
        Ok(())
    }

    fn apply_batch(
        &mut self,
        path: &Arc<str>,
        salt: u64,
        offset: u64,
        batch: &VerifiedBatch<'_>,
    ) -> Result<(), Failure> {
        let position = BatchPosition { salt, offset, prev_crc: batch.prev_crc };
        for record in batch.records() {
            self.apply_record(record, path, position).map_err(|cause| {
                inconsistent(about(path, format!("the batch at offset {offset} {cause}")))
            })?;
        }
        Ok(())
    }

    fn apply_record(
        &mut self,
        record: Option<WalRecord<'_>>,
        path: &Arc<str>,
        position: BatchPosition,
    ) -> Result<(), &'static str> {
        let record = record.ok_or("holds a record that this release cannot read")?;
        match (&mut self.gap, &record) {
            (Some(gap), WalRecord::HardState(_)) => gap.lacks_hard_state = false,
            (Some(gap), WalRecord::Mark(SnapshotMark::Installed(_))) => gap.lacks_position = false,
            (Some(gap), WalRecord::Entry(entry)) if gap.lacks_position => {
                gap.lacks_position = false;
                self.state.last = LogId { term: 0, index: entry.id.index.saturating_sub(1) };
                self.restart_at(self.state.last);
            }
            _ => {}
        }
        match record {
            WalRecord::HardState(hard_state) => self.state.hard_state = hard_state,
            WalRecord::Mark(mark) => {
                self.state.add_mark(mark);
                if let SnapshotMark::Installed(id) = mark {
                    self.restart_at(id);
                }
            }
            WalRecord::Entry(entry) => self.append_entry(entry, path, position)?,
        }
        Ok(())
    }

    /// Forgets all entries. The next one follows `base`.
    fn restart_at(&mut self, base: LogId) {
        self.index = LogIndex::new(base);
        self.entries.iter_mut().for_each(Vec::clear);
    }

    fn append_entry(
        &mut self,
        entry: StoredEntry<'_>,
        path: &Arc<str>,
        position: BatchPosition,
    ) -> Result<(), &'static str> {
        let before = entry.id.index.checked_sub(1).ok_or("holds an entry with index 0")?;
        if before > self.state.last.index {
            return Err("holds an entry that does not follow the one before");
        }
        plant!(KeepOverwritten if before < self.state.last.index, return Ok(()));
        if before < self.index.base().index {
            // The overwritten entries were in a removed segment, so a snapshot covers all
            // entries before this one.
            self.restart_at(LogId { term: 0, index: before });
        }
        if Some(entry.id.term) < self.index.term_at(before) {
            return Err("holds an entry with a lower term than the one before");
        }
        self.state.last = entry.id;
        self.index.push(&entry, path, position);
        if let Some(entries) = &mut self.entries {
            while entries.pop_if(|overwritten| overwritten.index > before).is_some() {}
            entries.push(entry.to_entry());
        }
        Ok(())
    }

    fn finish(
        self,
        temp_files: Vec<Arc<str>>,
        tail_markers: Vec<TailMarker>,
        damage: Vec<(Arc<str>, Failure)>,
    ) -> Result<RecoveredWal, Failure> {
        if self.gap.is_some_and(|gap| gap.lacks_position || gap.lacks_hard_state)
            && let Some((_, cause)) = damage.last()
        {
            return Err(cause.clone());
        }
        let LastSegment { path, sequence, salt, scan, len, is_torn, unsynced } = self.latest;
        if scan.is_corrupt() {
            return Err(corrupt(&path, scan.end, scan.durable));
        }
        if !is_torn {
            let message = about(&path, format!("the log is damaged at offset {}", scan.end));
            return Err(Failure::damaged(message)
                .hint("this write has reached the disk: a crash cannot do this")
                .with_kind(FailureKind::DamagedLog));
        }
        let file = String::from(path.rsplit('/').next().unwrap_or(&path));
        let SegmentScan { end, written, prev_crc, .. } = scan;
        let tail = (written > end).then(|| TornTail { file, at: end, cut: written - end });
        let position = AppendPosition {
            state: self.state.clone(),
            segments: self.segments,
            temp_files,
            tail_markers,
            sequence,
            salt,
            end,
            prev_crc,
            written,
            len,
            unsynced,
            damage,
        };
        let Self { owner, state: LogState { hard_state, marks, .. }, index, entries, .. } = self;
        let (base, entries) = (index.base(), entries.unwrap_or_default());
        Ok(RecoveredWal { owner, hard_state, marks, base, entries, tail, index, position })
    }
}

/// A message about the file or directory `path`.
fn about(path: &str, problem: impl Into<Text>) -> Text {
    Text::file(path).then(": ").then(problem)
}

fn inconsistent(message: Text) -> Failure {
    Failure::damaged(message).with_kind(FailureKind::InconsistentLog)
}

fn header_error(path: &str, error: HeaderError) -> Failure {
    match error {
        HeaderError::Version(version) => Failure::new(about(
            path,
            format!("the segment has format version {version}, which this release cannot read"),
        ))
        .hint("it was written by a later release of quorate: use that release")
        .with_kind(FailureKind::LaterFormat),
        HeaderError::Magic => Failure::new(about(path, "the file is not a segment of the log"))
            .hint("it has the name of a segment: find out where it came from; nothing was changed")
            .with_kind(FailureKind::DamagedLogHeader),
        HeaderError::Short | HeaderError::Damaged => {
            Failure::damaged(about(path, "the header of the segment is damaged"))
                .hint("a segment gets its name when its header is durable: a crash cannot do this")
                .with_kind(FailureKind::DamagedLogHeader)
        }
    }
}

fn corrupt(path: &str, at: u64, durable: u64) -> Failure {
    Failure::damaged(about(path, format!("the log is damaged at offset {at}")))
        .hint(format!("it was durable up to offset {durable}: a crash cannot do this"))
        .with_kind(FailureKind::DamagedLog)
}
