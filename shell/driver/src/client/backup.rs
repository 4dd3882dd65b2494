//! Streams a backup of this member.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use quorate_core::api::budget::Account;
use quorate_core::api::v2::read::admit;
use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::backup::{self, Head as Label, Pieces};
use quorate_core::base::http::{Head, Reply};
use quorate_core::cluster::record::MEMBERS;
use quorate_core::interface::{self, Request};
use quorate_core::store::{Command, Verb};
use tokio::sync::OwnedSemaphorePermit;
use tracing::info;

use super::pinned::Pinned;
use super::port::Port;
use super::read_ahead::ReadAhead;
use crate::http::{Answer, Broken, Parts, Streamed};
use crate::platform::{Caller, Platform};

/// How many backups may run at a time. Each keeps the keys as they were when it began.
pub(super) const AT_A_TIME: usize = 1;

/// A backup as parts of a body.
struct BackupBody<P> {
    pieces: ReadAhead<P, Pieces>,
    pinned: Pinned,
    _room: OwnedSemaphorePermit,
}

impl<P: Platform> Parts for BackupBody<P> {
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        self.pieces.poll_next(cx).map(|piece| piece.map(Ok))
    }

    fn review(&mut self) -> Result<(), Broken> {
        Ok(self.pinned.review()?)
    }
}

impl<P: Platform> Port<P> {
    /// `/quorate/backup`: what this member has applied. Unless the request is local, this includes
    /// everything that was acknowledged before it.
    pub(super) async fn backup(
        &self,
        head: &Head,
        caller: &Caller,
        account: &Account,
    ) -> Result<Answer, Reply> {
        self.only_root(head, caller, admit).await?;
        let room = Arc::clone(&self.backups).try_acquire_owned().map_err(|_| backup::busy())?;
        if !backup::is_local(head) {
            let through_the_log = Command::new(Verb::Get, MEMBERS);
            let answered = self.ask(Request::Keys(through_the_log)).await;
            if matches!(answered, interface::Response::Failed(_)) {
                return Err(self.whole(&answered, self.cluster(), false));
            }
        }
        let view = self.view(admit).await?;
        // It has the keys of both APIs.
        if !self.is_v3_root(head, caller, &view).await? {
            return Err(backup::needs_both_roots());
        }
        let pinned = Pinned::new(&self.shared.published, PinnedHistory::of(&view.keys), account);
        let (state, taken) = (backup::state(&view), self.platform.wall());
        let label = Label::of(&view, 0, self.platform.entropy(), taken);
        let label = label.ok_or_else(backup::no_id)?;
        let to = caller.address.map(|address| address.to_string()).unwrap_or_default();
        info!(to, "sending {label}");
        let pieces = self.platform.run_blocking(move || Pieces::streaming(label, state)).await;
        let pieces = ReadAhead::new(self.platform.clone(), pieces);
        let streamed = Streamed {
            parts: Box::new(BackupBody { pieces, pinned, _room: room }),
            length: None,
            waits: false,
        };
        let head = Reply { status: 200, headers: backup::headers(), body: Bytes::new() };
        Ok(Answer { streamed: Some(streamed), ..head.into() })
    }
}
