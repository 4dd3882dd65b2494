//! Reads segments and verifies their checksums, several at a time.

use alloc::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::{Completion, Io, OutcomeKind, SegmentError, WorkKind};
use crate::base::disk::{DiskErrorKind, Found, Op, Ticket};
use crate::base::id::CallId;
use crate::keyspace;
use crate::keyspace::segment::SegmentId;

/// How many segments are verified at a time, while the member cannot serve anyway.
const PARALLEL: usize = 4;

/// Reads and verifies segments.
#[derive(Clone, Debug, Default)]
pub(crate) struct Verifier {
    /// The keyspace whose values move into the verified segments.
    relocates: Option<keyspace::Image>,
    waiting: VecDeque<SegmentId>,
    reading: BTreeMap<Ticket, SegmentId>,
    verifying: BTreeMap<CallId, SegmentId>,
    segments: BTreeMap<SegmentId, Bytes>,
}

impl Verifier {
    /// A verifier that also moves the values of `keys` into the segments. It takes one at a time, so
    /// that clients keep the other processors.
    pub(crate) fn relocating(keys: keyspace::Image) -> Self {
        Self { relocates: Some(keys), ..Self::default() }
    }

    /// Adds segments to verify.
    pub(crate) fn add(&mut self, ids: impl IntoIterator<Item = SegmentId>, io: &mut impl Io) {
        self.waiting.extend(ids);
        let most = if self.relocates.is_some() { 1 } else { PARALLEL };
        while self.reading.len() + self.verifying.len() < most
            && let Some(id) = self.waiting.pop_front()
        {
            let ticket = io.script().ticket();
            io.script().push(Op::Read { path: id.path().into(), ticket });
            self.reading.insert(ticket, id);
        }
    }

    /// Whether all segments so far are verified.
    pub(crate) fn is_done(&self) -> bool {
        self.reading.is_empty() && self.verifying.is_empty()
    }

    /// Takes the content of the segments, once it [is done](Self::is_done).
    pub(crate) fn take(&mut self) -> BTreeMap<SegmentId, Bytes> {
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
        io: &mut impl Io,
    ) -> Result<(), SegmentError> {
        match completion {
            Completion::Disk(done) => {
                let Some(id) = self.reading.remove(&done.ticket) else { return Ok(()) };
                let segment = match &done.result {
                    Ok(Found::Bytes(segment)) => segment.clone(),
                    Err(error) if error.kind != DiskErrorKind::NotFound => {
                        return Err(SegmentError::Disk(error.clone()));
                    }
                    Ok(_) | Err(_) => return Err(SegmentError::Damaged(id)),
                };
                self.segments.insert(id, segment.clone());
                let relocates = self.relocates.clone();
                self.verifying.insert(io.compute(WorkKind::Verify { id, segment, relocates }), id);
            }
            Completion::Work(call, outcome) => {
                let Some(id) = self.verifying.remove(&call) else { return Ok(()) };
                if !matches!(outcome, OutcomeKind::Intact(true)) && !planted!(UseDamagedSegment) {
                    return Err(SegmentError::Damaged(id));
                }
                self.add([], io);
            }
        }
        Ok(())
    }
}
