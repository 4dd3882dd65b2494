//! Reads segments and verifies their checksums, several at a time.

use alloc::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::{CheckpointIo, Completion, ResultKind, SegmentError, TaskKind};
use crate::base::disk::{DiskErrorKind, Op, OpOutput, Ticket};
use crate::base::id::CallId;
use crate::state::v3::keyspace;
use crate::state::v3::keyspace::segment::SegmentId;

/// How many segments are verified at a time, while the member cannot serve anyway.
const MAX_PARALLEL: usize = 4;

/// Reads and verifies segments.
#[derive(Clone, Debug, Default)]
pub(crate) struct SegmentVerifier {
    /// The keyspace whose values move into the verified segments.
    relocates: Option<keyspace::KeyspaceImage>,
    queue: VecDeque<SegmentId>,
    reading: BTreeMap<Ticket, SegmentId>,
    verifying: BTreeMap<CallId, SegmentId>,
    segments: BTreeMap<SegmentId, Bytes>,
}

impl SegmentVerifier {
    /// A verifier that also moves the values of `keys` into the segments. It takes one at a time, so
    /// that clients keep the other processors.
    pub(crate) fn relocating(keys: keyspace::KeyspaceImage) -> Self {
        Self { relocates: Some(keys), ..Self::default() }
    }

    /// Adds segments to verify.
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
            let ticket = io.disk_ops().ticket();
            io.disk_ops().push(Op::Read { path: id.path().into(), ticket });
            self.reading.insert(ticket, id);
        }
    }

    /// Whether all segments so far are verified.
    pub(crate) fn is_done(&self) -> bool {
        self.reading.is_empty() && self.verifying.is_empty()
    }

    /// Takes the content of the segments, once it [is done](Self::is_done).
    pub(crate) fn take_segments(&mut self) -> BTreeMap<SegmentId, Bytes> {
        assert!(self.is_done(), "only verified segments are used");
        core::mem::take(&mut self.segments)
    }

    /// Handles a completion.
    ///
    /// # Errors
    /// A segment cannot be read, or is damaged. The verifier is of no use after that.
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
                if !matches!(outcome, ResultKind::Intact(true)) && !planted!(UseDamagedSegment) {
                    return Err(SegmentError::Damaged(id));
                }
                self.add([], io);
            }
        }
        Ok(())
    }
}
