//! Replaces an unusable log by its intact part, or by an empty one. The leader restores the rest.
//!
//! The loss is recorded first. So whatever a crash leaves, the member does not vote with it: the
//! next start loads that remainder, or resets again.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use super::inventory::Inventory;
use super::rewrite::LogRewrite;
use crate::base::disk::{AtomicWrite, DiskOps, Op, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::config::Config;
use crate::node::boot::refusals;
use crate::raft::HardState;
use crate::state::cluster::identity::Identity;
use crate::storage::checkpoint::SEGMENT_DIR;
use crate::storage::disk_state::{DIVERGED, JOIN_MEMBERS, RESERVE, ROOT, SNAP, WAL};
use crate::storage::roster::Roster;
use crate::storage::sync_dir;
use crate::storage::wal::end_marker::{DurableMarker, EndMarker};
use crate::storage::wal::{Wal, WalBatch, WalEvent, name};

/// The directory gets its name once it is complete, because that name prevents a second reset.
const PARTIAL_EVIDENCE: &str = "quorate/diverged.tmp";

#[derive(Debug)]
pub(super) struct LogReset {
    inventory: Inventory,
    roster: Roster,
    keeps_evidence: bool,
    /// The intact part, if it is kept.
    pub(super) rewrite: Option<LogRewrite>,
    step: ResetStep,
}

#[derive(Debug)]
enum ResetStep {
    WritingIdentity(AtomicWrite),
    WritingRoster(AtomicWrite),
    Rewriting,
    /// The ticket is that of the last sync.
    RemovingLog(Ticket),
    RemovingMarkers(Ticket),
    CreatingLog(Option<(Box<Wal>, Ticket)>),
}

impl LogReset {
    /// The new log follows the snapshot of the `inventory`, if it has one.
    pub(super) fn begin(
        inventory: Inventory,
        roster: Roster,
        (identity, is_marked_migrating): (Identity, bool),
        keeps_evidence: bool,
        ops: &mut DiskOps,
    ) -> Self {
        // The disk may be full.
        ops.push(Op::Remove { path: RESERVE.into() });
        let write =
            if is_marked_migrating { identity.write_migrating(ops) } else { identity.write(ops) };
        Self {
            inventory,
            roster,
            keeps_evidence,
            rewrite: None,
            step: ResetStep::WritingIdentity(write),
        }
    }

    /// Handles the result of a disk operation. Returns true once the new log is durable.
    pub(super) fn handle(
        &mut self,
        config: &Config,
        done: &OpResult,
        ops: &mut DiskOps,
    ) -> Result<bool, Refusal> {
        done.result.as_ref().map_err(|error| refusals::disk(&config.data_dir, error))?;
        let is_step_done = match &mut self.step {
            ResetStep::WritingIdentity(write) | ResetStep::WritingRoster(write) => {
                write.done(done.ticket, ops)
            }
            ResetStep::RemovingLog(sync) | ResetStep::RemovingMarkers(sync) => *sync == done.ticket,
            ResetStep::Rewriting => {
                self.rewrite.as_mut().is_some_and(|it| it.advance(Some(done.ticket), ops))
            }
            ResetStep::CreatingLog(log) => {
                let log = log.take_if(|(wal, it)| wal.handle(done, ops) == WalEvent::Durable(*it));
                log.map(|(wal, _)| wal.close(ops)).is_some()
            }
        };
        self.step = match self.step {
            _ if !is_step_done => return Ok(false),
            ResetStep::WritingIdentity(_) => ResetStep::WritingRoster(self.roster.write(ops)),
            ResetStep::WritingRoster(_) => match &mut self.rewrite {
                Some(rewrite) => {
                    rewrite.advance(None, ops);
                    ResetStep::Rewriting
                }
                None => ResetStep::RemovingLog(self.remove_log(config, ops)),
            },
            ResetStep::RemovingLog(_) => ResetStep::RemovingMarkers(self.remove_markers(ops)),
            ResetStep::RemovingMarkers(_) => ResetStep::CreatingLog(Some(self.create(config, ops))),
            ResetStep::Rewriting | ResetStep::CreatingLog(_) => return Ok(true),
        };
        Ok(false)
    }

    fn remove_log(&self, config: &Config, ops: &mut DiskOps) -> Ticket {
        let names = |dir| self.inventory.listings[dir].iter().map(|entry| entry.name.as_str());
        let logs = names(WAL).filter(|it| name::parse(it, "wal").is_some());
        let mut files: Vec<_> = logs.map(|name| (WAL, name)).collect();
        let mut dirs = Vec::from([WAL]);
        if self.keeps_evidence {
            for dir in [SNAP, SEGMENT_DIR] {
                files.extend(names(dir).map(|name| (dir, name)));
            }
            dirs.extend([SNAP, SEGMENT_DIR, PARTIAL_EVIDENCE]);
        }
        ops.extend(dirs.iter().map(|dir| Op::MakeDir { path: (*dir).into() }));
        for (dir, name) in files {
            let path = format!("{dir}/{name}").into();
            // A separate log is usually on another file system.
            ops.push(if self.keeps_evidence && (dir != WAL || config.storage.wal_dir.is_none()) {
                Op::Rename { from: path, to: format!("{PARTIAL_EVIDENCE}/{name}").into() }
            } else {
                Op::Remove { path }
            });
        }
        dirs.into_iter().fold(Ticket::default(), |_, dir| sync_dir(dir, ops))
    }

    fn remove_markers(&self, ops: &mut DiskOps) -> Ticket {
        let root = &self.inventory.listings[ROOT];
        let markers = EndMarker::find(root)
            .map(EndMarker::path)
            .chain(DurableMarker::find(root).map(DurableMarker::path));
        ops.extend(markers.chain([JOIN_MEMBERS.into()]).map(|path| Op::Remove { path }));
        if self.keeps_evidence {
            ops.push(Op::Rename { from: PARTIAL_EVIDENCE.into(), to: DIVERGED.into() });
        }
        sync_dir(ROOT, ops)
    }

    fn create(&self, config: &Config, ops: &mut DiskOps) -> (Box<Wal>, Ticket) {
        let base = self.inventory.snapshot.unwrap_or_default();
        // A log without a term would pass for that of an unfinished first start.
        let hard = HardState { term: base.term.max(1), vote: None, commit: base.index };
        let (owner, entropy) = (self.roster.owner, config.wal_entropy());
        let mut wal =
            Wal::create(owner, entropy, config.storage.wal_segment_bytes, hard, base, ops);
        let ticket = wal.append(&WalBatch { hard_state: Some(hard), ..WalBatch::default() }, ops);
        (Box::new(wal), ticket)
    }
}
