//! Writes the segments of a checkpoint: first the new records, then the rewritten segments.
//!
//! Only one segment is in memory at a time. It is synced in chunks, so log writes can interleave.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;

use super::work::PendingRows;
use super::{
    CheckpointIo, CheckpointLimits, Completion, ResultKind, SegmentError, SegmentEvent,
    SegmentFiles, SegmentVerifier, SegmentWriter, TaskKind,
};
use crate::base::disk::{DiskError, DiskOps};
use crate::base::id::CallId;
use crate::base::thresholds::Threshold;
use crate::state::v3::keyspace::segment::{EncodedSegment, SegmentId};
use crate::state::v3::keyspace::{DroppedRecords, KeyspaceImage, RecordId};
use crate::storage::catalog::{Catalog, SegmentInfo};

/// Writes the segments of one checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct CheckpointWriter {
    segment_bytes: u64,
    stage: CheckpointStage,
    disk: SegmentWriter,
    catalog: Catalog,
    /// `None` once all new records are encoded.
    rows: Option<PendingRows>,
    /// The runs left to rewrite. They are processed from the back, so the indexes stay valid.
    rewrites: Vec<Range<usize>>,
    /// The segments that no earlier checkpoint lists.
    new_segments: Vec<SegmentId>,
    /// The new segments that were not on disk before.
    created: Vec<SegmentId>,
    written: u64,
    keys: KeyspaceImage,
    /// The segments that are known to be damaged, and whether each can be encoded from memory.
    pub(crate) damaged: BTreeMap<SegmentId, bool>,
    /// The segments that a rewrite has found damaged. They stay as they are.
    pub(crate) newly_damaged: Vec<SegmentId>,
}

#[derive(Clone, Debug)]
enum CheckpointStage {
    Planning(CallId),
    Encoding(CallId),
    Verifying(Range<usize>, SegmentVerifier),
    Merging(Range<usize>, CallId),
    Writing { id: SegmentId, len: u64, rest: Bytes },
    SyncingDirs,
}

impl CheckpointWriter {
    /// Begins a checkpoint of `keys`. `catalog` belongs to the previous checkpoint, and `dropped`
    /// lists the records swept since then.
    pub(crate) fn begin(
        keys: KeyspaceImage,
        catalog: Catalog,
        dropped: DroppedRecords,
        sizes: CheckpointLimits,
        io: &mut impl CheckpointIo,
    ) -> Self {
        let call = io.compute(TaskKind::Plan { keys: keys.clone(), catalog, dropped, sizes });
        Self {
            segment_bytes: sizes.segment,
            stage: CheckpointStage::Planning(call),
            disk: SegmentWriter::begin(io.disk_ops()),
            catalog: Catalog::default(),
            rows: None,
            rewrites: Vec::new(),
            new_segments: Vec::new(),
            created: Vec::new(),
            written: 0,
            keys,
            damaged: BTreeMap::new(),
            newly_damaged: Vec::new(),
        }
    }

    /// Returns the bytes written so far.
    pub(crate) const fn written(&self) -> u64 {
        self.written
    }

    /// Whether all new records are written, and old segments are being rewritten.
    pub(crate) const fn is_rewriting(&self) -> bool {
        match self.stage {
            CheckpointStage::Verifying(..) | CheckpointStage::Merging(..) => true,
            // New records leave `rows` behind until an attempt to encode more finds none.
            CheckpointStage::Writing { .. } => self.rows.is_none(),
            _ => false,
        }
    }

    /// Handles a completion, and writes up to `chunk` bytes. Returns true once all is durable.
    ///
    /// # Errors
    /// The disk failed. The caller must then [abort](Self::abort).
    pub(crate) fn handle(
        &mut self,
        completion: Completion<'_>,
        chunk: u64,
        files: &mut SegmentFiles,
        io: &mut impl CheckpointIo,
    ) -> Result<bool, DiskError> {
        match (&mut self.stage, completion) {
            (CheckpointStage::Verifying(run, verifier), _) => match verifier.handle(completion, io)
            {
                Err(SegmentError::Disk(error)) => return Err(error),
                Err(SegmentError::Damaged(id)) => self.skip_damaged(id, io),
                Ok(()) if !verifier.is_done() => {}
                Ok(()) => {
                    let verified = verifier.take_segments();
                    let input = |old: &SegmentInfo| (old.clone(), verified[&old.id].clone());
                    let inputs = self.catalog.segments[run.clone()].iter().map(input).collect();
                    self.stage =
                        CheckpointStage::Merging(run.clone(), io.compute(TaskKind::Merge(inputs)));
                }
            },
            (
                CheckpointStage::Writing { .. } | CheckpointStage::SyncingDirs,
                Completion::Disk(done),
            ) => match self.disk.handle(done, io.disk_ops()) {
                SegmentEvent::Failed(error) => return Err(error),
                SegmentEvent::Staged(staged) => {
                    files.add(staged, io.disk_ops());
                    self.next_segment(io);
                }
                SegmentEvent::Nothing => {}
            },
            (
                CheckpointStage::Merging(_, pending),
                Completion::Work(call, ResultKind::Damaged(id)),
            ) if *pending == call => self.skip_damaged(*id, io),
            (
                CheckpointStage::Planning(pending)
                | CheckpointStage::Encoding(pending)
                | CheckpointStage::Merging(_, pending),
                Completion::Work(call, outcome),
            ) if *pending == call => self.handle_result(outcome, files, io),
            _ => {}
        }
        if let CheckpointStage::Writing { id, len, rest } = &mut self.stage
            && self.disk.is_idle()
        {
            let bytes = rest.split_to(usize::try_from(chunk).unwrap_or(usize::MAX).min(rest.len()));
            self.written += bytes.len() as u64;
            self.disk.write(*id, *len, bytes, io.disk_ops());
        }
        Ok(matches!(self.stage, CheckpointStage::SyncingDirs) && self.disk.is_idle())
    }

    /// Returns the catalog of the checkpoint, and the segments that no earlier checkpoint lists.
    pub(crate) fn finish(self) -> (Catalog, Vec<SegmentId>) {
        assert!(self.rows.is_none() && self.rewrites.is_empty(), "all segments are written");
        (self.catalog, self.new_segments)
    }

    /// Removes the files that this checkpoint has created.
    pub(crate) fn abort(mut self, files: &mut SegmentFiles, ops: &mut DiskOps) {
        self.disk.abort(ops);
        for id in self.created {
            files.remove(id, ops);
        }
    }

    fn handle_result(
        &mut self,
        outcome: &ResultKind,
        files: &SegmentFiles,
        io: &mut impl CheckpointIo,
    ) {
        match outcome {
            ResultKind::Planned { catalog, rewrites, rows } => {
                self.catalog.clone_from(catalog);
                self.rewrites = self.with_repairs(rewrites, files);
                self.rows = Some(rows.clone());
            }
            ResultKind::Encoded { segment, rest } => {
                let listed = segment.as_ref().map(SegmentInfo::new);
                if let CheckpointStage::Merging(run, _) = &self.stage {
                    self.catalog.segments.splice(run.clone(), listed);
                } else if let Some(listed) = listed {
                    assert!(listed.last.revision <= self.catalog.revision, "records are planned");
                    self.catalog.segments.push(listed);
                    self.rows = Some(rest.clone());
                }
                if let Some(EncodedSegment { id, bytes, .. }) = segment {
                    self.new_segments.push(*id);
                    self.created.extend((!files.contains(*id)).then_some(*id));
                    let len = bytes.len() as u64;
                    self.stage = CheckpointStage::Writing { id: *id, len, rest: bytes.clone() };
                    return;
                }
            }
            _ => return,
        }
        self.next_segment(io);
    }

    /// Replaces the planned runs that have a damaged segment by the repair of that segment.
    ///
    /// A repair waits until a scan has found the values intact, and their number is limited. Neither
    /// applies to segments without a file. A start has rebuilt those in memory, and this checkpoint
    /// releases the damaged files that have most of their records.
    fn with_repairs(&self, planned: &[Range<usize>], files: &SegmentFiles) -> Vec<Range<usize>> {
        let damage = |at: usize| self.damaged.get(&self.catalog.segments[at].id);
        let intact =
            planned.iter().filter(|run| (run.start..run.end).all(|at| damage(at).is_none()));
        let damaged = (0..self.catalog.segments.len()).filter(|at| damage(*at).is_some());
        let (mut stored, unsaved): (Vec<_>, Vec<_>) =
            damaged.partition(|at| files.contains(self.catalog.segments[*at].id));
        stored.retain(|at| damage(*at) == Some(&true));
        let thresholds = self.keys.thresholds();
        let max_repairs = thresholds.get(Threshold::RepairedSegments);
        thresholds.mark_if(Threshold::RepairedSegments, stored.len() > max_repairs);
        let repairs = stored.into_iter().take(max_repairs).chain(unsaved).map(|at| at..at + 1);
        let mut runs: Vec<_> = intact.cloned().chain(repairs).collect();
        runs.sort_by_key(|run| run.start);
        runs
    }

    fn skip_damaged(&mut self, id: SegmentId, io: &mut impl CheckpointIo) {
        self.newly_damaged.push(id);
        self.next_segment(io);
    }

    fn next_segment(&mut self, io: &mut impl CheckpointIo) {
        self.stage = if let Some(rows) = self.rows.take() {
            let task = TaskKind::Encode { rows, bytes: self.segment_bytes };
            CheckpointStage::Encoding(io.compute(task))
        } else if let Some(run) = self
            .rewrites
            .pop_if(|run| self.damaged.contains_key(&self.catalog.segments[run.start].id))
        {
            let SegmentInfo { id, last, .. } = self.catalog.segments[run.start];
            let before = self.catalog.segments[..run.start].last();
            let first = before.map_or_else(RecordId::default, |before| before.last.next());
            let task = TaskKind::Reencode { keys: self.keys.clone(), id, first, last };
            CheckpointStage::Merging(run, io.compute(task))
        } else if let Some(run) = self.rewrites.pop() {
            let mut verifier = SegmentVerifier::default();
            verifier.add(self.catalog.segments[run.clone()].iter().map(|old| old.id), io);
            CheckpointStage::Verifying(run, verifier)
        } else {
            self.disk.sync_dirs(io.disk_ops());
            CheckpointStage::SyncingDirs
        };
    }
}
