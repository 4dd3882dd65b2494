//! Reads the segments of a checkpoint and verifies their checksums in parallel.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;

use bytes::Bytes;

use super::files::{StagedSegment, temp_path};
use super::{CheckpointIo, Completion, ResultKind, SegmentError, TaskKind};
use crate::base::disk::{DiskErrorKind, Op, OpOutput, Ticket};
use crate::base::id::CallId;
use crate::state::v3::keyspace::KeyspaceImage;
use crate::state::v3::keyspace::segment::SegmentId;

/// The number of segments verified in parallel, while the member cannot serve clients anyway.
const MAX_PARALLEL: usize = 4;

#[derive(Clone, Debug, Default)]
pub(crate) struct SegmentVerifier {
    /// The keyspace whose long values move from the heap into the verified segments.
    relocates: Option<KeyspaceImage>,
    queue: VecDeque<SegmentId>,
    reading: BTreeMap<Ticket, SegmentId>,
    verifying: BTreeMap<CallId, SegmentId>,
    segments: BTreeMap<SegmentId, Bytes>,
}

impl SegmentVerifier {
    /// Creates a verifier that also relocates the values of `keys`. It verifies one segment at a
    /// time, to leave the other CPUs to clients.
    pub(crate) fn relocating(keys: KeyspaceImage) -> Self {
        Self { relocates: Some(keys), ..Self::default() }
    }

    /// Starts to verify the temporary file of a segment.
    pub(crate) fn of_staged(staged: StagedSegment, io: &mut impl CheckpointIo) -> Self {
        let mut verifier = Self::default();
        verifier.read(staged.id, temp_path(staged.id), io);
        verifier
    }

    /// Queues segments, and starts as many reads as allowed.
    pub(crate) fn add(
        &mut self,
        ids: impl IntoIterator<Item = SegmentId>,
        io: &mut impl CheckpointIo,
    ) {
        self.queue.extend(ids);
        let max_parallel = if self.relocates.is_some() { 1 } else { MAX_PARALLEL };
        while self.reading.len() + self.verifying.len() < max_parallel
            && let Some(id) = self.queue.pop_front()
        {
            self.read(id, id.path(), io);
        }
    }

    fn read(&mut self, id: SegmentId, path: String, io: &mut impl CheckpointIo) {
        let ticket = io.disk_ops().ticket();
        io.disk_ops().push(Op::Read { path: path.into(), ticket });
        self.reading.insert(ticket, id);
    }

    /// Whether all segments so far are verified.
    pub(crate) fn is_done(&self) -> bool {
        self.reading.is_empty() && self.verifying.is_empty()
    }

    /// Takes the verified segments, once the verifier [is done](Self::is_done).
    pub(crate) fn take_segments(&mut self) -> BTreeMap<SegmentId, Bytes> {
        assert!(self.is_done(), "only verified segments are used");
        core::mem::take(&mut self.segments)
    }

    /// Handles a completion. Fails if a segment is unreadable or damaged; drop the verifier then.
    pub(crate) fn handle(
        &mut self,
        completion: Completion<'_>,
        io: &mut impl CheckpointIo,
    ) -> Result<(), SegmentError> {
        match completion {
            Completion::Disk(done) => {
                let Some(id) = self.reading.remove(&done.ticket) else { return Ok(()) };
                let segment = match &done.result {
                    Ok(OpOutput::Bytes(segment)) => segment.clone(),
                    Err(error) if error.kind != DiskErrorKind::NotFound => {
                        return Err(SegmentError::Disk(error.clone()));
                    }
                    Ok(_) | Err(_) => return Err(SegmentError::Damaged(id)),
                };
                self.segments.insert(id, segment.clone());
                let relocates = self.relocates.clone();
                self.verifying.insert(io.compute(TaskKind::Verify { id, segment, relocates }), id);
            }
            Completion::Work(call, outcome) => {
                let Some(id) = self.verifying.remove(&call) else { return Ok(()) };
                plant!(UseDamagedSegment, let outcome = &ResultKind::Intact(true));
                if !matches!(outcome, ResultKind::Intact(true)) {
                    return Err(SegmentError::Damaged(id));
                }
                self.add([], io);
            }
        }
        Ok(())
    }
}
