//! Reads what a member left when it ended: its log, then the snapshot to begin from.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{Restored, refusals};
use crate::base::disk::{DirEntry, DiskError, DiskErrorKind, Done, Found, Op, Script, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{LogId, Owner};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::config::{Config, Storage};
use crate::entry::command::ClockNews;
use crate::keyspace::segment::SegmentId;
use crate::raft::{Entry, EntryKind, HardState, Log, Snapshot};
use crate::storage::checkpoint::{self, Completion, Io, SegmentError, SegmentFiles, Verifier};
use crate::storage::disk_state::TOLD;
use crate::storage::snap::{self, Candidate, Shelf};
use crate::storage::told;
use crate::storage::wal::{self, Recovered, Replay, Wal};
use crate::store::{Command, LeaderClock};

/// A member that is being read from disk, one file at a time.
#[derive(Debug)]
pub(super) struct Restore {
    data_dir: String,
    entropy: u64,
    segment_bytes: u64,
    kept: Storage,
    /// The directories of the log, the snapshots and the segments.
    listings: [(Ticket, Option<Vec<DirEntry>>); 3],
    /// The file with the members of the cluster that this one joined; empty if there is none.
    told: (Ticket, Option<Bytes>),
    reading: Option<Reading>,
}

#[derive(Debug)]
enum Reading {
    Log(Ticket, Replay),
    Snapshots {
        ticket: Ticket,
        asked: Candidate,
        found: Material,
    },
    /// The snapshot before the chosen one, which tells which segments it needs.
    Fallback(Ticket, Material),
    /// The segments of a sound snapshot file.
    Segments {
        verifier: Verifier,
        snapshot: Snapshot,
        found: Material,
    },
}

/// The log, and the snapshots that may go with it.
#[derive(Debug)]
struct Material {
    recovered: Recovered,
    waiting: VecDeque<Candidate>,
    /// The newest snapshot that is sound, and its verified segments.
    readable: Option<Snapshot>,
    segments: BTreeMap<SegmentId, Bytes>,
    /// The segments that have made a newer snapshot useless.
    damaged: BTreeSet<SegmentId>,
    /// The segments of the snapshot before the sound one. `None` if that cannot be read.
    fallback: Option<Vec<SegmentId>>,
}

/// What was read from disk.
#[derive(Debug)]
pub(super) enum Loaded {
    /// A member.
    Member(Box<LoadedMember>),
    /// The segments of a log without entries. An earlier start ended before its first entries were
    /// durable, so it has told nobody that it took part.
    Blank(Vec<Arc<str>>),
}

/// A member that was read from disk.
#[derive(Debug)]
pub(super) struct LoadedMember {
    pub(super) owner: Owner,
    pub(super) wal: Wal,
    pub(super) shelf: Shelf,
    pub(super) segments: SegmentFiles,
    pub(super) hard: HardState,
    pub(super) log: Log,
    pub(super) snapshot: Option<Restored>,
    /// The members of the cluster that it joined, if its log does not have them yet.
    pub(super) told: Vec<Member>,
    pub(super) notes: Vec<Note>,
}

impl Restore {
    pub(super) fn begin(config: &Config, script: &mut Script) -> Self {
        let listings = [wal::DIR, snap::DIR, checkpoint::SEGMENT_DIR].map(|path| {
            let ticket = script.ticket();
            script.push(Op::List { path: path.into(), ticket });
            (ticket, None)
        });
        let (entropy, segment_bytes) = (config.wal_entropy(), config.wal_segment_bytes);
        let told = (read(TOLD.into(), script), None);
        let kept = config.storage.clone();
        let data_dir = config.data_dir.clone();
        Self { data_dir, entropy, segment_bytes, kept, listings, told, reading: None }
    }

    /// A disk operation or a computation has ended.
    ///
    /// # Errors
    /// A file could not be read, or is damaged.
    pub(super) fn handle(
        &mut self,
        completion: Completion<'_>,
        io: &mut impl Io,
    ) -> Result<Option<Loaded>, Refusal> {
        match (self.reading.take(), completion) {
            (Some(Reading::Segments { mut verifier, snapshot, mut found }), _) => {
                match verifier.handle(completion, io) {
                    Ok(()) => self.verify(verifier, snapshot, found, io.script()),
                    Err(SegmentError::Disk(error)) => Err(self.unreadable(&error)),
                    Err(SegmentError::Damaged(id)) => {
                        found.damaged.insert(id);
                        self.read_snapshot(found, io.script())
                    }
                }
            }
            (reading, Completion::Disk(done)) => {
                self.reading = reading;
                self.disk(done, io)
            }
            (reading, Completion::Work(..)) => {
                self.reading = reading;
                Ok(None)
            }
        }
    }

    fn unreadable(&self, error: &DiskError) -> Refusal {
        if error.kind.is_lack() {
            return refusals::disk(&self.data_dir, error);
        }
        Refusal::new(format!("cannot read the data directory: {}", error.message)).of_data()
    }

    fn disk(&mut self, done: &Done, io: &mut impl Io) -> Result<Option<Loaded>, Refusal> {
        let script = io.script();
        if self.told == (done.ticket, None) && is_absent(done) {
            self.told.1 = Some(Bytes::new());
            self.begin_to_read(script)?;
            return Ok(None);
        }
        // The verifier of a snapshot that was given up may have asked for more missing segments.
        if let Some(Reading::Snapshots { ticket, .. }) = &self.reading
            && *ticket != done.ticket
            && is_absent(done)
        {
            return Ok(None);
        }
        let found = done.result.clone().map_err(|error| self.unreadable(&error))?;
        match (self.reading.take(), found) {
            (None, Found::Entries(entries)) => {
                if let Some(slot) = self.listings.iter_mut().find(|(t, _)| *t == done.ticket) {
                    slot.1 = Some(entries);
                }
                self.begin_to_read(script)?;
                Ok(None)
            }
            (None, Found::Bytes(file)) if self.told.0 == done.ticket => {
                self.told.1 = Some(file);
                self.begin_to_read(script)?;
                Ok(None)
            }
            (Some(Reading::Log(ticket, mut replay)), Found::Bytes(bytes))
                if ticket == done.ticket =>
            {
                replay.feed(&bytes)?;
                self.read_log(replay, script)
            }
            (Some(Reading::Snapshots { ticket, asked, found }), Found::Bytes(bytes))
                if ticket == done.ticket =>
            {
                let Some(snapshot) = found.decode(&asked, &bytes)? else {
                    return self.read_snapshot(found, script);
                };
                let mut verifier = Verifier::default();
                verifier.add(checkpoint::listed_segments(&snapshot.data), io);
                self.verify(verifier, snapshot, found, io.script())
            }
            (Some(Reading::Fallback(ticket, found)), Found::Bytes(bytes))
                if ticket == done.ticket =>
            {
                let older = snap::decode(&bytes).ok();
                let fallback = older.map(|(_, older)| checkpoint::listed_segments(&older.data));
                self.finish(Material { fallback, ..found }, script).map(Some)
            }
            (reading, _) => {
                self.reading = reading;
                Ok(None)
            }
        }
    }

    /// Begins to read the log, once all listings are there.
    fn begin_to_read(&mut self, script: &mut Script) -> Result<(), Refusal> {
        if let [(_, Some(segments)), (_, Some(snapshots)), (_, Some(_))] = &self.listings
            && self.told.1.is_some()
        {
            // Unless `-max-wals` keeps more of the log, there is hardly anything that is not
            // needed.
            let from = snap::oldest_needed(snapshots).filter(|_| self.kept.segments > 0);
            let replay = Replay::new(segments)?.skip_to(from.unwrap_or_default());
            // A member has at least one segment: without any, this would not be a restart.
            let ended = self.read_log(replay, script)?;
            assert!(ended.is_none(), "a log is read before its member is restored");
        }
        Ok(())
    }

    fn read_log(&mut self, replay: Replay, script: &mut Script) -> Result<Option<Loaded>, Refusal> {
        if let Some(path) = replay.next_file() {
            self.reading = Some(Reading::Log(read(path, script), replay));
            return Ok(None);
        }
        let recovered = replay.finish()?.ok_or_else(|| {
            Refusal::new(format!("{}: the log disappeared while it was being read", wal::DIR))
                .of_data()
        })?;
        let snapshots = self.listings[1].1.as_deref().unwrap_or_default();
        let known = |candidate: &Candidate| recovered.marks.contains(&candidate.id);
        let waiting = snap::candidates(snapshots).into_iter().filter(known).collect();
        let (segments, damaged) = Default::default();
        let fallback = Some(Vec::new());
        self.read_snapshot(
            Material { recovered, waiting, readable: None, segments, damaged, fallback },
            script,
        )
    }

    /// Ends with `snapshot` once its segments are verified.
    fn verify(
        &mut self,
        mut verifier: Verifier,
        snapshot: Snapshot,
        found: Material,
        script: &mut Script,
    ) -> Result<Option<Loaded>, Refusal> {
        if verifier.is_done() {
            let mut found =
                Material { readable: Some(snapshot), segments: verifier.take(), ..found };
            let has_segments = self.listings[2].1.as_ref().is_some_and(|files| !files.is_empty());
            let Some(older) = found.waiting.pop_front().filter(|_| has_segments) else {
                return self.finish(found, script).map(Some);
            };
            self.reading = Some(Reading::Fallback(read(older.path, script), found));
            return Ok(None);
        }
        self.reading = Some(Reading::Segments { verifier, snapshot, found });
        Ok(None)
    }

    /// Reads snapshots, newest first, until one is sound.
    fn read_snapshot(
        &mut self,
        mut found: Material,
        script: &mut Script,
    ) -> Result<Option<Loaded>, Refusal> {
        if let Some(asked) = found.waiting.pop_front() {
            let ticket = read(asked.path.clone(), script);
            self.reading = Some(Reading::Snapshots { ticket, asked, found });
            return Ok(None);
        }
        self.finish(found, script).map(Some)
    }

    fn finish(&self, found: Material, script: &mut Script) -> Result<Loaded, Refusal> {
        let Material { mut recovered, readable, segments, damaged, fallback, .. } = found;
        if is_blank(&recovered) {
            let segments = self.listings[0].1.iter().flatten();
            let path = |entry: &DirEntry| Arc::from(format!("{}/{}", wal::DIR, entry.name));
            return Ok(Loaded::Blank(segments.map(path).collect()));
        }
        let choice = snap::choose(recovered.base, &recovered.marks, Vec::from_iter(readable));
        let choice = choice.map_err(|refusal| name_damaged(refusal, &damaged))?;
        let skipped = choice.skipped.iter().map(|id| Note::SnapshotSkipped { last: *id });
        let causes = damaged.iter().map(|id| Note::SegmentDamaged { path: id.path() });
        let mut notes: Vec<Note> = causes.chain(skipped).collect();
        let base = choice.snapshot.as_ref().map(|snapshot| snapshot.last).unwrap_or_default();
        let mut snapshot =
            choice.snapshot.map(|file| restore_state(file, &segments)).transpose()?;
        let lacks_clock = |restored: &&mut Restored| {
            let store = &restored.content.dump.store;
            store.has_ttl() && store.leader_clock() == LeaderClock::default()
        };
        if let Some(restored) = snapshot.as_mut().filter(lacks_clock) {
            restored.clock = clock_at(&recovered.entries, base.index);
        }
        let mut entries = recovered.log_after(base)?;
        if planted!(LoseTailBehindSnapshot) && base.index > 0 {
            entries.clear();
        }
        if let Some(wal::TornTail { file, at, cut }) = recovered.tail.clone() {
            notes.push(Note::TornTail { file, at, cut });
        }
        let (owner, hard) = (recovered.owner, recovered.hard_state);
        let marks = recovered.marks.clone();
        let wal = recovered.into_wal(self.entropy, self.segment_bytes, script);
        let listing = self.listings[1].1.as_deref().unwrap_or_default();
        let shelf = Shelf::keeping(self.kept.snapshots, listing, &marks, script);
        let listing = self.listings[2].1.as_deref().unwrap_or_default();
        let catalog = snapshot.as_ref().and_then(|restored| restored.content.catalog.as_ref());
        let mut segments = SegmentFiles::new(listing, catalog, script);
        segments.set_previous(fallback);
        if !choice.skipped.is_empty() {
            segments.keep_all();
        }
        let log = Log::new(base, entries);
        let told = self.told(log.last())?;
        let ended = LoadedMember { owner, wal, shelf, segments, hard, log, snapshot, told, notes };
        Ok(Loaded::Member(Box::new(ended)))
    }
}

impl Restore {
    /// The members of the cluster that this one joined, if its log does not have them yet.
    fn told(&self, last: LogId) -> Result<Vec<Member>, Refusal> {
        match &self.told.1 {
            Some(file) if last.index == 0 && !file.is_empty() => told::decode(file),
            _ => Ok(Vec::new()),
        }
    }
}

/// Whether the file does not exist.
fn is_absent(done: &Done) -> bool {
    matches!(&done.result, Err(error) if error.kind == DiskErrorKind::NotFound)
}

impl Material {
    /// Reads a snapshot file. `None` if it is damaged.
    fn decode(&self, asked: &Candidate, bytes: &Bytes) -> Result<Option<Snapshot>, Refusal> {
        match snap::decode(bytes) {
            Ok((owner, snapshot)) if owner == self.recovered.owner && snapshot.last == asked.id => {
                Ok(Some(snapshot))
            }
            Err(error @ snap::SnapError::Version(_)) => {
                Err(Refusal::new(format!("{}: {error}", asked.path))
                    .hint("it was written by a later release of quorate: use that release"))
            }
            _ => Ok(None),
        }
    }
}

fn is_blank(recovered: &Recovered) -> bool {
    recovered.hard_state == HardState::default()
        && recovered.base == LogId::default()
        && recovered.entries.is_empty()
        && recovered.marks.is_empty()
}

/// Adds the segments that are the reason why no snapshot can be read.
fn name_damaged(mut refusal: Refusal, damaged: &BTreeSet<SegmentId>) -> Refusal {
    for id in damaged {
        refusal.message += &format!(": {} is missing or damaged", id.path());
    }
    refusal
}

fn restore_state(
    snapshot: Snapshot,
    segments: &BTreeMap<SegmentId, Bytes>,
) -> Result<Restored, Refusal> {
    let content = checkpoint::load(&snapshot.data, segments).map_err(|cause| {
        Refusal::new(format!(
            "the snapshot at entry {} cannot be read: {cause}",
            snapshot.last.index
        ))
        .of_data()
    })?;
    Ok(Restored { last: snapshot.last, conf: snapshot.conf, content, clock: Vec::new() })
}

/// The last entry of each kind about the leader's clock, up to `index`.
fn clock_at(entries: &[Entry], index: u64) -> Vec<ClockNews> {
    let until = entries.partition_point(|entry| entry.index <= index);
    let (mut time, mut distance) = (None, None);
    for entry in entries[..until].iter().rev().filter(|entry| entry.kind == EntryKind::Normal) {
        match Command::decode(&entry.data).ok().and_then(|request| request.clock_news()) {
            Some(news @ ClockNews::Time(_)) => time = time.or(Some(news)),
            Some(news @ ClockNews::Distance(_)) => distance = distance.or(Some(news)),
            None => {}
        }
        if time.is_some() && distance.is_some() {
            break;
        }
    }
    time.into_iter().chain(distance).collect()
}

fn read(path: Arc<str>, script: &mut Script) -> Ticket {
    let ticket = script.ticket();
    script.push(Op::Read { path, ticket });
    ticket
}

#[cfg(test)]
mod tests;
