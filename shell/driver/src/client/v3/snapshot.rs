//! The `Snapshot` stream, which sends this member's state as an etcd database file.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::api::v3::{GrpcCode, RpcError, RpcRequest, RpcResponse, Status, snapshot};
use quorate_core::interface::{Task, TaskResult};
use tokio::sync::OwnedSemaphorePermit;
use tracing::info;

use super::{CallMetadata, ResponseStream, StreamCloser};
use crate::channels::read_ahead::ReadAhead;
use crate::client::ClientPort;
use crate::metrics::NodeMetrics;
use crate::platform::Platform;

/// Maximum number of concurrent snapshots. Each pins the version of the keys that it started with.
pub(in crate::client) const MAX_SNAPSHOTS: usize = 4;

/// How often a member that has a leader tries to catch up, for two seconds each. `etcdctl` would
/// wait for ever.
const MAX_CONFIRM_ATTEMPTS: usize = 15;

pub(super) struct SnapshotStream<P> {
    responses: ReadAhead<P, snapshot::SnapshotStream>,
    history: PinnedHistory,
    closer: StreamCloser,
    metrics: Arc<NodeMetrics>,
    _permit: OwnedSemaphorePermit,
}

impl<P: Platform> ClientPort<P> {
    /// Waits until the view has every acknowledged write, or may be sent without some.
    async fn await_snapshot_state(&self, needs_leader: bool) -> Result<(), Status> {
        for _ in 0..MAX_CONFIRM_ATTEMPTS {
            if self.confirm_state().await {
                return Ok(());
            }
            match self.with_view(|view| snapshot::admit_unconfirmed(view, needs_leader))? {
                Err(RpcError::TimedOut) => {}
                verdict => return Ok(verdict?),
            }
        }
        Err(RpcError::TimedOut.into())
    }

    /// Starts a snapshot of this member's applied state.
    pub(super) async fn start_snapshot(
        &self,
        request: RpcRequest,
        metadata: &CallMetadata,
        closer: StreamCloser,
    ) -> Result<SnapshotStream<P>, Status> {
        self.unary(request.clone(), metadata).await?;
        self.await_snapshot_state(metadata.needs_leader).await?;
        // The entries that were applied meanwhile may have revoked the permission.
        self.unary(request, metadata).await?;
        let permit = Arc::clone(&self.snapshots).try_acquire_owned().map_err(|_| {
            let text = format!("{MAX_SNAPSHOTS} snapshots are being taken from this member");
            Status::new(GrpcCode::ResourceExhausted, text)
        })?;
        let (database, store) = self.with_view(|view| (view.database(), view.store.clone()))?;
        let revision = database.keys.revision();
        let history = PinnedHistory::of_both(&database.keys, &store);
        // `LayOut` computes the page layout of the bbolt file.
        let Some(TaskResult::LaidOut(file)) =
            self.compute_with_permit(Task::LayOut(database, store)).await
        else {
            return Err(Status::new(GrpcCode::Internal, "cannot encode the snapshot"));
        };
        let to = metadata.address.map(|address| address.to_string()).unwrap_or_default();
        info!(
            event = "backup_started",
            to,
            "sending a snapshot for etcd: revision {revision}, {} bytes",
            file.size()
        );
        let responses = snapshot::SnapshotStream::new(file, P::sha256());
        let responses = ReadAhead::new(self.platform.clone(), responses)
            .yielding_to_writes(Arc::clone(&self.shared.published));
        let metrics = Arc::clone(&self.shared.metrics);
        Ok(SnapshotStream { responses, history, closer, metrics, _permit: permit })
    }
}

impl<P: Platform> ResponseStream for SnapshotStream<P> {
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>> {
        if let Poll::Ready(status) = self.closer.poll(cx) {
            return Poll::Ready(Some(Err(status)));
        }
        let response = ready!(self.responses.poll_next(cx));
        if response.is_none() {
            self.metrics.registry.record_backup(self.responses.platform().wall());
        }
        Poll::Ready(response.map(Ok))
    }

    fn pinned_history(&self) -> Option<PinnedHistory> {
        Some(self.history.clone())
    }
}
