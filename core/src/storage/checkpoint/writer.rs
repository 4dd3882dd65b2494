//! Writes the segments of a checkpoint: first the new records, then those that are rewritten.
//!
//! One segment is in memory at a time. It is synced in chunks, and the log has the disk in between.

use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use bytes::Bytes;

use super::catalog::{Catalog, Segment};
use super::work::Unwritten;
use super::{
    Completion, Io, OutcomeKind, SegmentError, SegmentFiles, SegmentWriter, Verifier, WorkKind,
    WriteEvent,
};
use crate::base::disk::Script;
use crate::base::id::CallId;
use crate::keyspace::segment::{Encoded, SegmentId};
use crate::keyspace::{self, Dropped};

/// The sizes of a checkpoint, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    /// A segment ends with the record that brings it to this size.
    pub(crate) segment: u64,
    /// The most that is copied from old segments. New values stay on the heap meanwhile.
    pub(crate) rewrite: u64,
}

/// Writes the segments of one checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct Writer {
    segment_bytes: u64,
    stage: Stage,
    disk: SegmentWriter,
    catalog: Catalog,
    /// `None` once all new records are encoded.
    rows: Option<Unwritten>,
    /// The runs that are still to be rewritten. The last comes first, so the others keep their places.
    rewrites: Vec<Range<usize>>,
    /// The segments that this checkpoint is the first to list.
    new_segments: Vec<SegmentId>,
    /// Those of them that were not on the disk before.
    created: Vec<SegmentId>,
    written: u64,
}

#[derive(Clone, Debug)]
enum Stage {
    Planning(CallId),
    Encoding(CallId),
    Verifying(Range<usize>, Verifier),
    Merging(Range<usize>, CallId),
    Writing { id: SegmentId, len: u64, rest: Bytes },
    SyncingNames,
}

impl Writer {
    /// Begins a checkpoint of `keys`. `catalog` is that of the last one, and `dropped` are the records
    /// that were swept since.
    pub(crate) fn begin(
        keys: keyspace::Image,
        catalog: Catalog,
        dropped: Vec<Dropped>,
        sizes: Sizes,
        io: &mut impl Io,
    ) -> Self {
        Self {
            segment_bytes: sizes.segment,
            stage: Stage::Planning(io.compute(WorkKind::Plan { keys, catalog, dropped, sizes })),
            disk: SegmentWriter::begin(io.script()),
            catalog: Catalog::default(),
            rows: None,
            rewrites: Vec::new(),
            new_segments: Vec::new(),
            created: Vec::new(),
            written: 0,
        }
    }

    /// Bytes that were written so far.
    pub(crate) const fn written(&self) -> u64 {
        self.written
    }

    /// Handles a completion, and writes at most `chunk` bytes. Returns true once all segments are durable.
    ///
    /// # Errors
    /// The disk failed, or an old segment is damaged. The caller must [abandon](Self::abandon) the writer.
    pub(crate) fn handle(
        &mut self,
        completion: Completion<'_>,
        chunk: u64,
        files: &mut SegmentFiles,
        io: &mut impl Io,
    ) -> Result<bool, SegmentError> {
        match (&mut self.stage, completion) {
            (Stage::Verifying(run, verifier), _) => {
                verifier.handle(completion, io)?;
                if verifier.is_done() {
                    let verified = verifier.take();
                    let part = |old: &Segment| (old.clone(), verified[&old.id].clone());
                    let parts = self.catalog.segments[run.clone()].iter().map(part).collect();
                    self.stage = Stage::Merging(run.clone(), io.compute(WorkKind::Merge(parts)));
                }
            }
            (Stage::Writing { .. } | Stage::SyncingNames, Completion::Disk(done)) => {
                match self.disk.handle(done, files, io.script()) {
                    WriteEvent::Failed(error) => return Err(SegmentError::Disk(error)),
                    WriteEvent::Added(_) => self.next_segment(io),
                    WriteEvent::Nothing => {}
                }
            }
            (
                Stage::Planning(asked) | Stage::Encoding(asked) | Stage::Merging(_, asked),
                Completion::Work(call, outcome),
            ) if *asked == call => self.computed(outcome, files, io),
            _ => {}
        }
        if let Stage::Writing { id, len, rest } = &mut self.stage
            && self.disk.is_idle()
        {
            let bytes = rest.split_to(usize::try_from(chunk).unwrap_or(usize::MAX).min(rest.len()));
            self.written += bytes.len() as u64;
            self.disk.write(*id, *len, bytes, io.script());
        }
        Ok(matches!(self.stage, Stage::SyncingNames) && self.disk.is_idle())
    }

    /// The catalog of the checkpoint, and the segments that it is the first to list.
    pub(crate) fn finish(self) -> (Catalog, Vec<SegmentId>) {
        (self.catalog, self.new_segments)
    }

    /// Removes what was written.
    pub(crate) fn abandon(mut self, files: &mut SegmentFiles, script: &mut Script) {
        self.disk.abandon(script);
        for id in self.created {
            files.remove(id, script);
        }
    }

    fn computed(&mut self, outcome: &OutcomeKind, files: &SegmentFiles, io: &mut impl Io) {
        match outcome {
            OutcomeKind::Planned { catalog, rewrites, rows } => {
                self.catalog.clone_from(catalog);
                self.rewrites.clone_from(rewrites);
                self.rows = Some(rows.clone());
            }
            OutcomeKind::Encoded { segment, rest } => {
                let listed = segment.as_ref().map(Segment::new);
                if let Stage::Merging(run, _) = &self.stage {
                    self.catalog.segments.splice(run.clone(), listed);
                } else if let Some(listed) = listed {
                    self.catalog.segments.push(listed);
                    self.rows = Some(rest.clone());
                }
                if let Some(Encoded { id, bytes, .. }) = segment {
                    self.new_segments.push(*id);
                    self.created.extend((!files.contains(*id)).then_some(*id));
                    let len = bytes.len() as u64;
                    self.stage = Stage::Writing { id: *id, len, rest: bytes.clone() };
                    return;
                }
            }
            OutcomeKind::Intact(_) | OutcomeKind::Loaded(_) => return,
        }
        self.next_segment(io);
    }

    fn next_segment(&mut self, io: &mut impl Io) {
        self.stage = if let Some(rows) = mem::take(&mut self.rows) {
            Stage::Encoding(io.compute(WorkKind::Encode { rows, bytes: self.segment_bytes }))
        } else if let Some(run) = self.rewrites.pop() {
            let mut verifier = Verifier::default();
            verifier.add(self.catalog.segments[run.clone()].iter().map(|old| old.id), io);
            Stage::Verifying(run, verifier)
        } else {
            self.disk.sync_names(io.script());
            Stage::SyncingNames
        };
    }
}
