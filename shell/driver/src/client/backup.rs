//! Streams a backup of this member's state to a client, and serves the changes after one.

use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::budget::Account;
use quorate_core::api::readiness::CallNeeds;
use quorate_core::api::v2::auth;
use quorate_core::api::v2::read::admit;
use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::interface::v3::{NodeRequest, NodeResponse};
use quorate_core::interface::{self, Request, View};
use quorate_core::state::cluster::record::MEMBERS_DIR;
use quorate_core::state::v2::auth::Access;
use quorate_core::state::v2::store::{Command, Verb};
use quorate_core::tools::backup::continuous::ChangesRequest;
use quorate_core::tools::backup::{self, BackupHeader, BackupWriter};
use tokio::sync::OwnedSemaphorePermit;
use tracing::info;

use super::ClientPort;
use super::pinned::HistoryPin;
use crate::channels::read_ahead::ReadAhead;
use crate::concurrency::sync::lock;
use crate::concurrency::timer::with_timeout;
use crate::http::{BodyError, BodyStream, ServerResponse};
use crate::metrics::NodeMetrics;
use crate::platform::{ConnectInfo, Platform};

/// A member that cannot confirm its state within this time sends the changes that it has.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of concurrent backups. Each pins the version of the keys that it started with.
pub(super) const MAX_BACKUPS: usize = 1;

struct BackupBody<P> {
    chunks: ReadAhead<P, BackupWriter>,
    pinned: HistoryPin,
    /// Set if the client will not confirm that it has stored the backup.
    metrics: Option<Arc<NodeMetrics>>,
    _permit: OwnedSemaphorePermit,
}

impl<P: Platform> BodyStream for BackupBody<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        _room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        let chunk = ready!(self.chunks.poll_next(cx));
        if let (None, Some(metrics)) = (&chunk, &self.metrics) {
            metrics.registry.record_backup(self.chunks.platform().wall());
        }
        Poll::Ready(chunk.map(Ok))
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        Ok(self.pinned.check_budget()?)
    }
}

impl<P: Platform> ClientPort<P> {
    /// Returns the first view that satisfies `predicate`, if the caller may take a backup by that.
    async fn authorize_backup(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        predicate: fn(&View) -> bool,
    ) -> Result<Arc<View>, Reply> {
        let view = self.wait_for_view(predicate).await?;
        if !self.has_access(head, caller, &view, Access::Backup).await? {
            return Err(auth::unauthorized());
        }
        // A backup contains the keys of both APIs.
        if !self.has_v3_access(head, caller, &view, Access::Backup).await? {
            return Err(backup::both_apis_response());
        }
        Ok(view)
    }

    /// Handles `/quorate/backup/stored`.
    pub(super) async fn handle_backup_confirmation(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        self.authorize_backup(head, caller, View::serves_local_backup).await?;
        self.shared.metrics.registry.record_backup(self.platform.wall());
        Ok(Reply { status: 200, headers: Vec::new(), body: Bytes::new() })
    }

    /// Handles `/quorate/backup/changes`.
    pub(super) async fn handle_changes(
        &self,
        request: ChangesRequest,
        head: &RequestHead,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        self.await_v2(CallNeeds::V2_STATE, head).await?;
        self.authorize_backup(head, caller, admit).await?;
        let started = self.platform.wall();
        let is_confirmed = self.confirm_state().await;
        let view = self.authorize_backup(head, caller, admit).await?;
        if let Some(stored) = request.stored {
            self.shared.metrics.registry.continuous_backup.set(stored);
        }
        let (confirmed, now) = (is_confirmed.then_some(started), self.platform.mono());
        let batch = lock(&self.shared.changes).read(request, &view, confirmed, now);
        let body = self.platform.run_blocking(move || batch.encode()).await;
        Ok(Reply { status: 200, headers: backup::headers(), body })
    }

    /// Whether the view now has every write that was acknowledged before this call.
    pub(super) async fn confirm_state(&self) -> bool {
        // A quorum read of v2 takes an entry in the log.
        let read = match self.shared.published.with_view(|view| view.has_v3) {
            Some(true) => Request::V3(Box::new(NodeRequest::Latest)),
            _ => Request::Keys(Command::new(Verb::Get, MEMBERS_DIR)),
        };
        matches!(
            with_timeout(&self.platform, CONFIRM_TIMEOUT, self.node.request(None, read)).await,
            Some(interface::Response::V3(NodeResponse::Latest) | interface::Response::Keys { .. })
        )
    }

    /// Handles `/quorate/backup`. The backup holds this member's applied state. Unless the request
    /// has `local=true`, that includes every write acknowledged before the request.
    pub(super) async fn handle_backup(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        account: &Account,
    ) -> Result<ServerResponse, Reply> {
        let is_local = backup::requests_local_state(head);
        let admit = if is_local { View::serves_local_backup } else { admit };
        self.authorize_backup(head, caller, admit).await?;
        let permit =
            Arc::clone(&self.backups).try_acquire_owned().map_err(|_| backup::busy_response())?;
        if !is_local {
            let quorum_read = Command::new(Verb::Get, MEMBERS_DIR);
            let response = self.send_to_node(Request::Keys(quorum_read)).await;
            if matches!(response, interface::Response::Failed(_)) {
                return Err(self.render_reply(&response));
            }
        }
        // The entries that were applied meanwhile may have revoked the role.
        let view = self.authorize_backup(head, caller, admit).await?;
        let history = PinnedHistory::of_both(&view.keys, &view.store);
        let pinned = HistoryPin::new(&self.shared.published, history, account);
        let state = backup::state(&view);
        let taken_at = self.platform.wall();
        let header = BackupHeader::of(&view, 0, self.platform.entropy(), taken_at);
        let header = header.ok_or_else(backup::no_id_response)?;
        let to = caller.address.map(|address| address.to_string()).unwrap_or_default();
        info!(event = "backup_started", to, "sending {header}");
        let mut headers = backup::headers();
        headers.push((backup::KEYS_HEADER, backup::describe_keys(&state)));
        headers.push((backup::BACKUP_REVISION_HEADER, view.keys.revision().to_string()));
        let chunks =
            self.platform.run_blocking(move || BackupWriter::streaming(header, state)).await;
        let chunks = ReadAhead::new(self.platform.clone(), chunks)
            .yielding_to_writes(Arc::clone(&self.shared.published));
        let metrics =
            (!backup::announces_confirmation(head)).then(|| Arc::clone(&self.shared.metrics));
        let head = Reply { status: 200, headers, body: Bytes::new() };
        Ok(ServerResponse::streaming(head, BackupBody { chunks, pinned, metrics, _permit: permit }))
    }
}
