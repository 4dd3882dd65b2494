//! Converts a [spooled](super::spool) snapshot from etcd into a checkpoint, and installs it.
//!
//! A task builds the index from the mapped database, in which the long values stay. The checkpoint
//! is then [saved](super::save) like this member's own, one segment at a time. After the
//! installation, the values move into the segments, which releases the database.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;

use bytes::Bytes;

use super::install::{abort_install, refuse_etcd_v3};
use super::save::SnapshotDraft;
use super::{Installed, SavedSnapshot, SnapshotJob, Snapshots};
use crate::base::disk::{DiskError, Op, OpOutput, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{CallId, LogId};
use crate::interface::{Effects, Exit};
use crate::node::replica::context::Context;
use crate::node::replica::disk::durable_log::DurableLog;
use crate::raft::Snapshot;
use crate::state::cluster::version::DEFAULT_VERSION;
use crate::storage::checkpoint::{
    CheckpointIo as _, Completion, LoadedSnapshot, ResultKind, TaskKind,
};
use crate::storage::dump::StateSnapshot;
use crate::storage::etcd_snapshot::{ConversionError, ReceivedSnapshot};
use crate::storage::snap::SPOOL;

/// What a conversion waits for before it can save the state.
#[derive(Clone, Copy, Debug)]
pub(super) enum ConversionStage {
    Mapping(Ticket),
    Reading(CallId),
}

impl Snapshots {
    /// Starts to convert the snapshot that Raft has accepted.
    pub(super) fn begin_conversion(&mut self, cx: &mut Context, last: LogId, fx: &mut Effects<'_>) {
        match &mut self.spool {
            Some(it) if it.is_complete() && it.snapshot.last == last => it.is_converting = true,
            _ => return abort_install(cx, "the database of etcd's snapshot is gone".into(), fx),
        }
        let ticket = fx.ops.ticket();
        fx.ops.push(Op::Read { path: SPOOL.into(), ticket });
        // The mapping keeps the content. Without a name, the file cannot outlive this process.
        fx.ops.push(Op::Remove { path: SPOOL.into() });
        self.job = SnapshotJob::Converting(ConversionStage::Mapping(ticket));
    }

    pub(super) fn handle_converted(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) {
        let (SnapshotJob::Converting(stage), Some(spool)) = (&self.job, &self.spool) else {
            return;
        };
        let Snapshot { last, conf, data } = spool.snapshot.clone();
        match (*stage, completion) {
            (ConversionStage::Mapping(ticket), Completion::Disk(done)) if ticket == done.ticket => {
                let database = match &done.result {
                    Ok(OpOutput::Bytes(file)) => file.clone(),
                    Ok(OpOutput::Nothing | OpOutput::Entries(_)) => Bytes::new(),
                    Err(error) => return self.fail_spool_on_disk(cx, log, error, fx),
                };
                let snapshot = ReceivedSnapshot {
                    index: last.index,
                    dump: data,
                    sender: spool.intro.server.unwrap_or(DEFAULT_VERSION),
                    quota: cx.config.extended_quota().or(cx.config.storage.quota),
                    heap_limit: cx.config.host.heap_limit(),
                };
                let call = fx.compute(TaskKind::Convert { snapshot, database });
                self.job = SnapshotJob::Converting(ConversionStage::Reading(call));
            }
            (
                ConversionStage::Reading(expected),
                Completion::Work(call, ResultKind::Converted(state)),
            ) if expected == call => match state {
                Ok(state) => {
                    let saved = SavedSnapshot { last, conf, catalog: None };
                    self.save_received(cx, saved, state.clone(), fx);
                }
                Err(error) => {
                    cx.exit = exit_for(last, error).or_else(|| cx.exit.take());
                    self.fail_spool(cx, error.to_string(), fx);
                }
            },
            _ => {}
        }
    }

    /// Installs the `state` of a conversion, whose checkpoint `draft` is durable.
    pub(super) fn install_converted(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        draft: SnapshotDraft,
        state: StateSnapshot,
        fx: &mut Effects<'_>,
    ) -> Installed {
        let SavedSnapshot { last, conf, catalog } = draft.saved;
        let catalog = catalog.map(Arc::unwrap_or_clone);
        let content =
            LoadedSnapshot { state, catalog, dropped: Default::default(), len: draft.size };
        let snapshot = Snapshot { last, conf, data: Bytes::new() };
        let installed = self.install(cx, log, &snapshot, content, fx);
        self.unmapped = draft.new_segments;
        self.close_spool(cx, Ok(()), fx);
        installed
    }

    pub(super) fn fail_spool_on_disk(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        error: &DiskError,
        fx: &mut Effects<'_>,
    ) {
        if self.handle_snapshot_error(cx, log, error, fx) {
            log.stall(cx, error.kind);
        }
        self.fail_spool(cx, format!("the follower cannot store it: {}", error.message), fx);
    }

    /// Ends the transfer at any stage, and removes its files. The leader will send another snapshot.
    fn fail_spool(&mut self, cx: &mut Context, cause: String, fx: &mut Effects<'_>) {
        if let Some(spool) = self.spool.as_ref().filter(|spool| spool.is_complete()) {
            if spool.is_converting {
                self.job = SnapshotJob::Idle;
                self.files.remove_unlisted(&Default::default(), fx.ops);
            }
            // Raft still has the snapshot if another job has delayed the conversion.
            cx.raft.take_incoming_snapshot();
            cx.raft.not_installed(cx.now);
        }
        self.close_spool(cx, Err(cause), fx);
    }
}

/// The exit for a snapshot that this member can never install. A member that stayed would get it
/// again and again.
fn exit_for(last: LogId, error: &ConversionError) -> Option<Exit> {
    let remedy = match error {
        ConversionError::Unusable(_) => return None,
        ConversionError::UnsupportedVersion(_) => {
            return Some(refuse_etcd_v3(last, &error.to_string()));
        }
        ConversionError::ExceedsQuota { .. } => "raise -quota-backend-bytes on this member",
        ConversionError::ExceedsHeap { .. } => "give this member more memory",
    };
    let index = last.index;
    let refusal = Refusal::new(format!("cannot install the snapshot at index {index}: {error}"))
        .hint(format!("{remedy}, or compact the history of the cluster; then start again"))
        .hint("nothing was installed");
    Some(Exit::refused(refusal))
}
