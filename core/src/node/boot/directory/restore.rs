//! Loads a restarting member from disk: it verifies the WAL, chooses the snapshot to start from, and
//! then [replays](super::replay) the entries after that snapshot.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::lost_files;
use super::replay::LogReplay;
use crate::base::disk::{DirEntry, DiskError, DiskErrorKind, DiskOps, OpOutput, OpResult, Ticket};
use crate::base::failure::{Defect, Failure, FailureKind, Text};
use crate::base::id::{LogId, LogOwner};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::config::Config;
use crate::interface::{Effects, Output};
use crate::node::boot::{
    BootOutcome, BootRepairs, Listing, RestoredSnapshot, RestoredState, list_dir, read_file,
    refusals,
};
use crate::raft::{HardState, Log, Snapshot};
use crate::state::cluster::identity::Identity;
use crate::state::cluster::version::Version;
use crate::state::v3::keyspace::segment::{EncodedSegment, SegmentId};
use crate::storage::checkpoint::{
    self, Completion, LoadedSnapshot, SegmentError, SegmentFiles, SegmentVerifier, StoredFile,
};
use crate::storage::disk_state::{JOIN_MEMBERS, ROOT};
use crate::storage::join_members;
use crate::storage::origin::ClusterOrigin;
use crate::storage::snap::{self, SnapshotCandidate, SnapshotDir};
use crate::storage::wal::end_marker::EndMarker;
use crate::storage::wal::{self, LogExtent, RecoveredWal, Wal, WalReader};

/// Loads a member from disk, one file at a time.
#[derive(Debug)]
pub(crate) struct MemberLoader {
    config: Arc<Config>,
    /// The directories of the WAL, the snapshots, the checkpoint segments and the small files.
    listings: [Listing; 4],
    /// The member list that was saved when this member joined. Empty if there is no such file.
    join_file: (Ticket, Option<Bytes>),
    step: Option<LoadStep>,
    /// The last file of the log, if the replay is likely to need no other.
    last_file: Option<(Arc<str>, Bytes)>,
    pub(crate) rebuilt: RebuiltSegments,
    /// The newest intact snapshot file that lists a damaged segment.
    pub(crate) incomplete: Option<LogId>,
}

/// The segments that stand in for the damaged ones of a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct RebuiltSegments {
    pub(crate) snapshot: Option<LogId>,
    pub(crate) segments: BTreeMap<SegmentId, EncodedSegment>,
    /// That snapshot, if it is a peer's state and has no file here.
    pub(crate) adopted: Option<Snapshot>,
}

impl RebuiltSegments {
    /// The state of a peer, if this log continues it.
    fn adopted_for(&self, log: &RecoveredWal) -> Option<&Snapshot> {
        self.adopted.as_ref().filter(|it| log.index().term_at(it.last.index) == Some(it.last.term))
    }

    fn get(&self, snapshot: LogId, id: SegmentId) -> Option<&EncodedSegment> {
        if self.snapshot == Some(snapshot) { self.segments.get(&id) } else { None }
    }
}

#[derive(Debug)]
enum LoadStep {
    Log(Ticket, WalReader),
    Snapshots {
        ticket: Ticket,
        candidate: SnapshotCandidate,
        found: RecoveryState,
    },
    /// Reads the next older snapshot, to learn which segments must be kept for it.
    Fallback(Ticket, RecoveryState),
    /// Verifies the segments of an intact snapshot file.
    Segments {
        verifier: SegmentVerifier,
        snapshot: Snapshot,
        found: RecoveryState,
    },
    /// Reads the entries after the chosen snapshot.
    Entries(Ticket, Box<LogReplay>, Box<StartPlan>),
}

/// All that a start has found, except for the state and the entries. No file has changed yet.
#[derive(Debug)]
struct StartPlan {
    recovered: RecoveredWal,
    snapshot: Option<RestoredSnapshot>,
    /// See [`RecoveryState::fallback`].
    fallback: Option<Vec<SegmentId>>,
    /// The damaged segments, if a newer snapshot may still need any of the others.
    keeps_all_but: Option<BTreeSet<SegmentId>>,
    notes: Vec<Note>,
    repairs: BootRepairs,
}

/// The recovered WAL, and the snapshots that may match it.
#[derive(Debug)]
struct RecoveryState {
    recovered: RecoveredWal,
    candidates: VecDeque<SnapshotCandidate>,
    /// The newest intact snapshot, and its verified segments.
    readable: Option<Snapshot>,
    segments: BTreeMap<SegmentId, Bytes>,
    /// The corrupt segments that made a newer snapshot unusable, and those that the older one lacks.
    damaged: BTreeSet<SegmentId>,
    /// The intact snapshot files that list such a segment.
    incomplete: Vec<LogId>,
    /// The segments of the snapshot before `readable`. `None` if that snapshot is unreadable.
    fallback: Option<Vec<SegmentId>>,
}

#[derive(Debug)]
pub(crate) enum LoadResult {
    Member(Box<LoadedMember>),
    /// The segment files of a WAL without entries. An earlier start exited before its first entries
    /// were durable, so it never took part in a cluster.
    Blank(Vec<Arc<str>>),
}

/// A member that was read from disk.
#[derive(Debug)]
pub(crate) struct LoadedMember {
    pub(crate) owner: LogOwner,
    pub(crate) wal: Wal,
    pub(crate) snap_dir: SnapshotDir,
    pub(crate) segments: SegmentFiles,
    pub(crate) hard: HardState,
    pub(crate) snapshot: Option<RestoredSnapshot>,
    /// The state at the base of the `log`.
    pub(crate) restored: RestoredState,
    pub(crate) log: Log,
    /// The member list saved at the join, as long as the log is empty.
    pub(crate) join_members: Vec<Member>,
    join_version: Option<Version>,
    pub(crate) notes: Vec<Note>,
    pub(crate) repairs: BootRepairs,
}

impl LoadedMember {
    pub(crate) fn into_booted(self, identity: Identity) -> BootOutcome {
        BootOutcome {
            owner: self.owner,
            identity,
            origin: ClusterOrigin::default(),
            secret: Default::default(),
            is_marked_migrating: false,
            is_first_start: false,
            stray_flags: None,
            lone_start: None,
            wal: self.wal,
            snap_dir: self.snap_dir,
            segments: self.segments,
            hard: self.hard,
            log: self.log,
            snapshot: self.snapshot,
            restored: self.restored,
            campaign: false,
            join_members: self.join_members,
            join_version: self.join_version,
            repairs: self.repairs,
        }
    }
}

impl MemberLoader {
    pub(crate) fn begin(config: &Arc<Config>, ops: &mut DiskOps) -> Self {
        Self {
            config: config.clone(),
            listings: [wal::DIR, snap::DIR, checkpoint::SEGMENT_DIR, ROOT]
                .map(|dir| list_dir(dir, ops)),
            join_file: (read_file(JOIN_MEMBERS.into(), ops), None),
            step: None,
            last_file: None,
            rebuilt: RebuiltSegments::default(),
            incomplete: None,
        }
    }

    /// Handles the result of a disk operation or a background task.
    ///
    /// # Errors
    /// A file could not be read, or is damaged.
    pub(crate) fn handle(
        &mut self,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) -> Result<Option<LoadResult>, Failure> {
        match (self.step.take(), completion) {
            (Some(LoadStep::Segments { mut verifier, snapshot, mut found }), _) => {
                match verifier.handle(completion, fx) {
                    Ok(()) => self.verify(verifier, snapshot, found, fx.ops),
                    Err(SegmentError::Disk(error)) => Err(self.read_failure(&error)),
                    Err(SegmentError::Damaged(id)) => {
                        found.damaged.insert(id);
                        found.incomplete.push(snapshot.last);
                        self.incomplete.get_or_insert(snapshot.last);
                        self.read_snapshot(found, fx.ops)
                    }
                }
            }
            (step, Completion::Disk(done)) => {
                self.step = step;
                self.handle_disk(done, fx)
            }
            (step, Completion::Work(..)) => {
                self.step = step;
                Ok(None)
            }
        }
    }

    fn read_failure(&self, error: &DiskError) -> Failure {
        if error.kind.is_resource_exhausted() {
            return refusals::disk(&self.config.data_dir, error).into();
        }
        // A bad sector reads as zeros. An error leaves open whether the file is intact, so it must not
        // make the member discard its log.
        Failure::new(format!("cannot read the data directory: {}", error.message))
            .with_defect(Defect::Unreadable)
    }

    fn handle_disk(
        &mut self,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<Option<LoadResult>, Failure> {
        if self.join_file == (done.ticket, None) && is_not_found(done) {
            self.join_file.1 = Some(Bytes::new());
            self.open_log(fx)?;
            return Ok(None);
        }
        // The verifier of an abandoned snapshot may still have reads of missing segments in flight.
        if let Some(LoadStep::Snapshots { ticket, .. } | LoadStep::Entries(ticket, ..)) = &self.step
            && *ticket != done.ticket
            && is_not_found(done)
        {
            return Ok(None);
        }
        let found = done.result.clone().map_err(|error| self.read_failure(&error))?;
        match (self.step.take(), found) {
            (None, OpOutput::Entries(entries)) => {
                if let Some(slot) = self.listings.iter_mut().find(|(t, _)| *t == done.ticket) {
                    slot.1 = Some(entries);
                }
                self.open_log(fx)?;
                Ok(None)
            }
            (None, OpOutput::Bytes(file)) if self.join_file.0 == done.ticket => {
                self.join_file.1 = Some(file);
                self.open_log(fx)?;
                Ok(None)
            }
            (Some(LoadStep::Log(ticket, mut replay)), OpOutput::Bytes(bytes))
                if ticket == done.ticket =>
            {
                let path = replay.next_file();
                replay.feed(&bytes)?;
                self.last_file = path.filter(|_| replay.next_file().is_none()).zip(Some(bytes));
                self.read_log(replay, fx)
            }
            (Some(LoadStep::Snapshots { ticket, candidate, found }), OpOutput::Bytes(bytes))
                if ticket == done.ticket =>
            {
                let Some(snapshot) = found.decode(&candidate, &bytes)? else {
                    return self.read_snapshot(found, fx.ops);
                };
                let mut verifier = SegmentVerifier::default();
                let listed = checkpoint::listed_segments(&snapshot.data).into_iter();
                verifier
                    .add(listed.filter(|id| self.rebuilt.get(snapshot.last, *id).is_none()), fx);
                self.verify(verifier, snapshot, found, fx.ops)
            }
            (Some(LoadStep::Fallback(ticket, mut found)), OpOutput::Bytes(bytes))
                if ticket == done.ticket =>
            {
                let older = snap::decode(&bytes).ok().map(|(_, older)| older);
                let fallback = older.as_ref().map(|it| checkpoint::listed_segments(&it.data));
                // The scrubber later verifies the segments that exist, but knows no others. Only the
                // second newest snapshot keeps its segments, and only if the log continues it.
                let is_kept = |older: &Snapshot| {
                    found.recovered.marks.iter().rev().nth(1) == Some(&older.last)
                        && older.last.index >= found.recovered.base.index
                };
                if older.as_ref().is_some_and(is_kept) {
                    let files = self.listings[2].1.iter().flatten();
                    let present =
                        BTreeSet::from_iter(files.filter_map(|it| SegmentId::parse(&it.name)));
                    found
                        .damaged
                        .extend(fallback.iter().flatten().filter(|id| !present.contains(id)));
                }
                self.restore(RecoveryState { fallback, ..found }, fx.ops)
            }
            (Some(LoadStep::Entries(ticket, mut replay, plan)), OpOutput::Bytes(bytes))
                if ticket == done.ticket =>
            {
                replay.feed(&bytes)?;
                self.read_entries(replay, plan, fx.ops)
            }
            (step, _) => {
                self.step = step;
                Ok(None)
            }
        }
    }

    /// Starts reading the WAL, once all listings have arrived.
    fn open_log(&mut self, fx: &mut Effects<'_>) -> Result<(), Failure> {
        if let [(_, Some(segments)), (_, Some(snapshots)), (_, Some(others)), (_, Some(root))] =
            &self.listings
            && self.join_file.1.is_some()
        {
            // Skipping old segments pays off only if `-max-wals` retains them.
            let retains_segments = self.config.storage.segments > 0;
            let from = if retains_segments { snap::oldest_needed(snapshots) } else { None };
            let replay = WalReader::open(segments, true)?;
            let replay = replay.without_entries().skip_to(from.unwrap_or_default());
            if replay.is_empty() {
                lost_files::check_unused(&self.config, [root, snapshots, others])?;
            }
            let loaded = self.read_log(replay, fx)?;
            assert!(loaded.is_none(), "a log is read before its member is restored");
        }
        Ok(())
    }

    fn read_log(
        &mut self,
        replay: WalReader,
        fx: &mut Effects<'_>,
    ) -> Result<Option<LoadResult>, Failure> {
        if let Some(path) = replay.next_file() {
            self.step = Some(LoadStep::Log(read_file(path, fx.ops), replay));
            return Ok(None);
        }
        let recovered = replay.finish()?.ok_or_else(|| {
            Failure::damaged(
                Text::file(wal::DIR).then(": the log disappeared while it was being read"),
            )
            .with_kind(FailureKind::InconsistentLog)
        })?;
        // A start that runs out of memory cannot say why, so this comes before the state is loaded.
        let newest = recovered.marks.last().map_or(0, |mark| mark.index);
        let extents = recovered.index().extents(&(newest.saturating_add(1)..=u64::MAX));
        fx.out.push(Output::Note(Note::ReplayingLog {
            snapshot_index: newest,
            entries: extents.iter().map(LogExtent::len).sum(),
            bytes: extents.iter().map(LogExtent::bytes).sum(),
        }));
        self.last_file.take_if(|(last, _)| extents.front().is_none_or(|it| it.path != *last));

        let snapshots = self.listings[1].1.as_deref().unwrap_or_default();
        let is_marked = |candidate: &SnapshotCandidate| recovered.marks.contains(&candidate.id);
        let candidates = snap::candidates(snapshots).into_iter().filter(is_marked).collect();
        let (segments, damaged, incomplete) = Default::default();
        let fallback = Some(Vec::new());

        let readable = self.rebuilt.adopted_for(&recovered).cloned();
        let found = RecoveryState {
            recovered,
            candidates,
            readable,
            segments,
            damaged,
            incomplete,
            fallback,
        };
        if found.readable.is_some() {
            self.restore(found, fx.ops)
        } else {
            self.read_snapshot(found, fx.ops)
        }
    }

    /// Continues with `snapshot` once its segments are verified.
    fn verify(
        &mut self,
        mut verifier: SegmentVerifier,
        snapshot: Snapshot,
        found: RecoveryState,
        ops: &mut DiskOps,
    ) -> Result<Option<LoadResult>, Failure> {
        if verifier.is_done() {
            let mut found = RecoveryState {
                readable: Some(snapshot),
                segments: verifier.take_segments(),
                ..found
            };
            let has_segments = self.listings[2].1.as_ref().is_some_and(|files| !files.is_empty());
            if has_segments && let Some(older) = found.candidates.pop_front() {
                self.step = Some(LoadStep::Fallback(read_file(older.path, ops), found));
                return Ok(None);
            }
            return self.restore(found, ops);
        }
        self.step = Some(LoadStep::Segments { verifier, snapshot, found });
        Ok(None)
    }

    /// Reads the next older snapshot, or finishes if none is left.
    fn read_snapshot(
        &mut self,
        mut found: RecoveryState,
        ops: &mut DiskOps,
    ) -> Result<Option<LoadResult>, Failure> {
        if let Some(candidate) = found.candidates.pop_front() {
            let ticket = read_file(candidate.path.clone(), ops);
            self.step = Some(LoadStep::Snapshots { ticket, candidate, found });
            return Ok(None);
        }
        self.restore(found, ops)
    }

    /// The listings of the WAL, the snapshots, the checkpoint segments and the small files.
    fn files(&self) -> [&[DirEntry]; 4] {
        self.listings.each_ref().map(|(_, files)| files.as_deref().unwrap_or_default())
    }

    /// Chooses the snapshot, loads its state, and begins to replay the log after it.
    fn restore(
        &mut self,
        found: RecoveryState,
        ops: &mut DiskOps,
    ) -> Result<Option<LoadResult>, Failure> {
        let RecoveryState { recovered, readable, segments, damaged, incomplete, fallback, .. } =
            found;
        let [log_files, snapshot_files, segment_files, root] = self.files();
        if is_blank(&recovered) {
            lost_files::check_unused(&self.config, [root, snapshot_files, segment_files])?;
            let path = |entry: &DirEntry| Arc::from(format!("{}/{}", wal::DIR, entry.name));
            // `-wal-dir` also has the lock of this process, and may have files of the operator.
            let is_own =
                |name: &str| wal::name::parse(name, "wal").is_some() || name == wal::SPARE_NAME;
            let segments = log_files.iter().filter(|entry| is_own(&entry.name));
            return Ok(Some(LoadResult::Blank(segments.map(path).collect())));
        }
        let adopted = self.rebuilt.adopted_for(&recovered).map(|state| state.last);
        let usable = Vec::from_iter(recovered.marks.iter().copied().chain(adopted));
        let choice = snap::choose(recovered.base, &usable, Vec::from_iter(readable), &incomplete);
        lost_files::check_end(&self.config, root, &recovered)?;
        let choice = choice.map_err(|failure| match recovered.damage().last() {
            Some((_, cause)) if damaged.is_empty() => cause.clone(),
            _ => with_corrupt_segments(failure, &damaged),
        })?;
        let skipped = choice.skipped.iter().map(|id| Note::SnapshotSkipped { last: *id });
        let layout = self.config.layout();
        let causes =
            damaged.iter().map(|id| Note::SegmentDamaged { path: layout.path(&id.path()) });
        let notes: Vec<Note> = causes.chain(skipped).collect();
        let base = choice.snapshot.as_ref().map(|snapshot| snapshot.last).unwrap_or_default();
        let is_rebuilt = self.rebuilt.snapshot == Some(base);
        let mut rebuilt = Vec::new();
        if is_rebuilt {
            // These segments exist only in memory, so the running member must write them.
            for (old, new) in &self.rebuilt.segments {
                rebuilt.extend([if adopted.is_some() { new.id } else { *old }, new.id]);
            }
        }
        let logs = recovered.damage().iter().map(|(path, _)| StoredFile::Log((**path).into()));
        // An adopted state replaces all snapshots, and must be saved itself.
        let unreadable = if adopted.is_some() { &usable } else { &choice.skipped };
        let unreadable = unreadable.iter().filter(|id| !incomplete.contains(id));
        let keeps_all_but = (!choice.skipped.is_empty() || is_rebuilt).then(|| damaged.clone());
        let damaged: Vec<_> = (damaged.into_iter().chain(rebuilt).map(StoredFile::Segment))
            .chain(unreadable.copied().map(StoredFile::Snapshot))
            .chain(logs)
            .collect();
        let loaded = choice.snapshot.map(|file| restore_state(file, &segments, &self.rebuilt));
        let (snapshot, restored) = loaded.transpose()?.unzip();
        recovered.check_continues(base)?;
        let replay = LogReplay::new(&self.config, restored.unwrap_or_default(), base, &recovered);
        let repairs = BootRepairs {
            damaged,
            is_adopted: adopted.is_some(),
            entries: recovered.index().clone(),
            ..BootRepairs::default()
        };
        let plan = StartPlan { recovered, snapshot, fallback, keeps_all_but, notes, repairs };
        self.read_entries(Box::new(replay), Box::new(plan), ops)
    }

    /// Reads the next file of the replay, or finishes if none is left.
    fn read_entries(
        &mut self,
        mut replay: Box<LogReplay>,
        plan: Box<StartPlan>,
        ops: &mut DiskOps,
    ) -> Result<Option<LoadResult>, Failure> {
        if let Some((path, content)) = self.last_file.take()
            && replay.next_file() == Some(path)
        {
            replay.feed(&content)?;
        }
        if let Some(path) = replay.next_file() {
            self.step = Some(LoadStep::Entries(read_file(path, ops), replay, plan));
            return Ok(None);
        }
        let member = self.finish(*replay, *plan, ops)?;
        Ok(Some(LoadResult::Member(Box::new(member))))
    }

    /// Makes the log writable, and removes the files that the member does not need.
    fn finish(
        &self,
        replay: LogReplay,
        plan: StartPlan,
        ops: &mut DiskOps,
    ) -> Result<LoadedMember, Failure> {
        let StartPlan { recovered, snapshot, fallback, keeps_all_but, mut notes, repairs } = plan;
        let [_, snapshot_files, segment_files, root] = self.files();
        if let Some(wal::TornTail { file, at, cut }) = recovered.tail.clone() {
            notes.push(Note::TornTail { file, at, cut });
        }
        let owner = recovered.owner;
        let hard = recovered.hard_state;
        let marks = recovered.marks.clone();
        let mut wal = recovered.into_wal(
            self.config.wal_entropy(),
            self.config.storage.wal_segment_bytes,
            ops,
        );
        wal.set_has_marker(EndMarker::find(root).next().is_some());
        let snap_dir =
            SnapshotDir::with_max_files(self.config.storage.snapshots, snapshot_files, &marks, ops);
        let catalog = snapshot.as_ref().and_then(|snapshot| snapshot.catalog.as_ref());
        let mut segments = SegmentFiles::new(segment_files, catalog, ops);
        segments.set_previous(fallback);
        if let Some(damaged) = keeps_all_but {
            segments.keep_all(damaged);
        }
        let (restored, log) = replay.finish();
        let mut join_members = match &self.join_file.1 {
            Some(file) if log.last().index == 0 && !file.is_empty() => join_members::decode(file)?,
            _ => Vec::new(),
        };
        plant!(ForgetJoinedMembers, join_members.clear());
        Ok(LoadedMember {
            owner,
            wal,
            snap_dir,
            segments,
            hard,
            snapshot,
            restored,
            log,
            join_members,
            join_version: self.join_file.1.as_deref().and_then(join_members::version),
            notes,
            repairs,
        })
    }
}

fn is_not_found(done: &OpResult) -> bool {
    matches!(&done.result, Err(error) if error.kind == DiskErrorKind::NotFound)
}

impl RecoveryState {
    /// Decodes a snapshot file. Returns `None` if it is corrupt.
    fn decode(
        &self,
        candidate: &SnapshotCandidate,
        bytes: &Bytes,
    ) -> Result<Option<Snapshot>, Failure> {
        match snap::decode(bytes) {
            Ok((owner, snapshot))
                if owner == self.recovered.owner && snapshot.last == candidate.id =>
            {
                Ok(Some(snapshot))
            }
            Err(error @ snap::SnapError::Version(_)) => {
                Err(Failure::new(Text::file(&candidate.path).then(format!(": {error}")))
                    .hint("it was written by a later release of quorate: use that release")
                    .with_kind(FailureKind::LaterFormat))
            }
            _ => Ok(None),
        }
    }
}

fn is_blank(recovered: &RecoveredWal) -> bool {
    plant!(KeepBlankLog, return false);
    recovered.hard_state == HardState::default()
        && recovered.index().last() == LogId::default()
        && recovered.marks.is_empty()
}

/// Names the corrupt segments that made every snapshot unusable.
fn with_corrupt_segments(mut failure: Failure, damaged: &BTreeSet<SegmentId>) -> Failure {
    for id in damaged {
        let segment = Text::file(&id.path()).then(" is missing or damaged");
        failure.message = failure.message.then(": ").then(segment);
    }
    failure
}

fn restore_state(
    snapshot: Snapshot,
    segments: &BTreeMap<SegmentId, Bytes>,
    rebuilt: &RebuiltSegments,
) -> Result<(RestoredSnapshot, RestoredState), Failure> {
    let find = |id| match rebuilt.get(snapshot.last, id) {
        Some(segment) => Some((segment.id, &segment.bytes)),
        None => Some((id, segments.get(&id)?)),
    };
    let content = checkpoint::load_with(&snapshot.data, find).map_err(|cause| {
        let index = snapshot.last.index;
        let prefix = Text::from(format!("the snapshot at entry {index} cannot be read: "));
        Failure::damaged(prefix.then(cause))
    })?;
    let (Snapshot { last, conf, .. }, LoadedSnapshot { state, catalog, dropped, len }) =
        (snapshot, content);
    let restored = RestoredState::new(state.into_state(last.term), (&conf).into(), dropped);
    let state_bytes = restored.state.file_bytes();
    Ok((RestoredSnapshot { last, conf, catalog, len, state_bytes }, restored))
}

#[cfg(test)]
mod tests;
