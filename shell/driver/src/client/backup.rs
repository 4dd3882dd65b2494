//! Streams a backup of this member.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use quorate_core::api::budget::Account;
use quorate_core::api::v2::read::admit;
use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::interface::{self, Request};
use quorate_core::state::cluster::record::MEMBERS_DIR;
use quorate_core::state::v2::store::{Command, Verb};
use quorate_core::tools::backup::{self, BackupHeader as Label, BackupWriter};
use tokio::sync::OwnedSemaphorePermit;
use tracing::info;

use super::pinned::HistoryPin;
use super::port::ClientPort;
use super::read_ahead::ReadAhead;
use crate::http::{BodyError, BodyStream, ServerResponse, StreamedBody};
use crate::platform::{ConnectInfo, Platform};

/// How many backups may run at a time. Each keeps the keys as they were when it began.
pub(super) const MAX_BACKUPS: usize = 1;

/// A backup as parts of a body.
struct BackupBody<P> {
    chunks: ReadAhead<P, BackupWriter>,
    pinned: HistoryPin,
    _permit: OwnedSemaphorePermit,
}

impl<P: Platform> BodyStream for BackupBody<P> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, BodyError>>> {
        self.chunks.poll_next(cx).map(|chunk| chunk.map(Ok))
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        Ok(self.pinned.check_budget()?)
    }
}

impl<P: Platform> ClientPort<P> {
    /// `/quorate/backup`: what this member has applied. Unless the request is local, this includes
    /// everything that was acknowledged before it.
    pub(super) async fn handle_backup(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        account: &Account,
    ) -> Result<ServerResponse, Reply> {
        self.require_root(head, caller, admit).await?;
        let permit =
            Arc::clone(&self.backups).try_acquire_owned().map_err(|_| backup::busy_response())?;
        if !backup::is_local(head) {
            let quorum_read = Command::new(Verb::Get, MEMBERS_DIR);
            let response = self.send_to_node(Request::Keys(quorum_read)).await;
            if matches!(response, interface::Response::Failed(_)) {
                return Err(self.render_reply(&response, self.cluster_id(), false));
            }
        }
        let view = self.wait_for_view(admit).await?;
        // It has the keys of both APIs.
        if !self.is_v3_root(head, caller, &view).await? {
            return Err(backup::both_roots_response());
        }
        let pinned =
            HistoryPin::new(&self.shared.published, PinnedHistory::of(&view.keys), account);
        let (state, taken_at) = (backup::state(&view), self.platform.wall());
        let label = Label::of(&view, 0, self.platform.entropy(), taken_at);
        let label = label.ok_or_else(backup::no_id_response)?;
        let to = caller.address.map(|address| address.to_string()).unwrap_or_default();
        info!(to, "sending {label}");
        let chunks =
            self.platform.run_blocking(move || BackupWriter::streaming(label, state)).await;
        let chunks = ReadAhead::new(self.platform.clone(), chunks);
        let streamed = StreamedBody {
            chunks: Box::new(BackupBody { chunks, pinned, _permit: permit }),
            length: None,
            long_poll: false,
        };
        let head = Reply { status: 200, headers: backup::headers(), body: Bytes::new() };
        Ok(ServerResponse { streamed: Some(streamed), ..head.into() })
    }
}
