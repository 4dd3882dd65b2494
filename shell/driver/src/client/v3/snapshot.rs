//! Sends snapshots.

use std::sync::Arc;
use std::task::{Context, Poll};

use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::api::v3::{Answer, Code, Request, Status, snapshot};
use quorate_core::interface::{Computed, Task, View};
use tokio::sync::OwnedSemaphorePermit;
use tracing::info;

use super::{Answers, Ending, Terms};
use crate::client::port::Port;
use crate::client::read_ahead::ReadAhead;
use crate::platform::Platform;

/// How many snapshots may be sent at a time. Each keeps the keys as they were when it began.
pub(in crate::client) const AT_A_TIME: usize = 4;

/// The answers to a client that takes a snapshot.
pub(super) struct Snapshot<P> {
    answers: ReadAhead<P, snapshot::Snapshot>,
    history: PinnedHistory,
    ending: Ending,
    _room: OwnedSemaphorePermit,
}

impl<P: Platform> Port<P> {
    /// Begins a snapshot of what this member has applied. As in etcd, it does not ask the others
    /// whether that is all, so that a member without a quorum can be saved too.
    pub(super) async fn snapshot(
        &self,
        request: Request,
        terms: &Terms,
        ending: Ending,
    ) -> Result<Snapshot<P>, Status> {
        self.unary(request, terms).await?;
        let room = Arc::clone(&self.snapshots).try_acquire_owned().map_err(|_| {
            let text = format!("{AT_A_TIME} snapshots are being taken from this member");
            Status::new(Code::ResourceExhausted, text)
        })?;
        let database = self.look(View::database)?;
        let (revision, history) = (database.keys.revision(), PinnedHistory::of(&database.keys));
        let Some(Computed::LaidOut(file)) = self.compute_in_turn(Task::LayOut(database)).await
        else {
            return Err(Status::new(Code::Internal, "the snapshot could not be laid out"));
        };
        let to = terms.address.map(|address| address.to_string()).unwrap_or_default();
        info!(to, "sending a snapshot for etcd: revision {revision}, {} bytes", file.size());
        let answers = ReadAhead::new(self.platform.clone(), snapshot::Snapshot::new(file));
        Ok(Snapshot { answers, history, ending, _room: room })
    }
}

impl<P: Platform> Answers for Snapshot<P> {
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Answer, Status>>> {
        if let Poll::Ready(status) = self.ending.poll(cx) {
            return Poll::Ready(Some(Err(status)));
        }
        self.answers.poll_next(cx).map(|answer| answer.map(Ok))
    }

    fn pinned(&self) -> Option<PinnedHistory> {
        Some(self.history)
    }
}
