//! Takes over etcd's data directory in place: one that is fresh from `etcdutl snapshot restore`, or
//! with `-migrate-from-etcd` that of a member whose cluster keeps running.
//!
//! A start first reads all of etcd's data and checks the cluster, which changes nothing. Each later
//! step is durable before the next one begins:
//!
//! 1. Create the *interim guard*, a directory called `.touch`.
//! 2. Rename `member` to `member.importing`.
//! 3. Lock a new `member`. Rename etcd's segments, if they are in `-wal-dir`, and remove those of an
//!    interrupted takeover.
//! 4. Write Quorate's files, with the [guard](DirLayout::guard). Remove the interim guard.
//! 5. Rename `member.importing` to `member/imported`.
//!
//! The member runs only after step 5. So a start that finds `member.importing` can begin again, and
//! a member that loses its log never falls back to etcd's data. Without a guard, etcd would find no
//! data, and could form a new cluster.
//!
//! In the legacy layout, only a migration has a guard: a file called `proxy` from step 1, and
//! `member` from step 3. etcd's files end in `member.imported`.

mod preflight;
mod source;
#[cfg(test)]
mod tests;

use alloc::boxed::Box;
use alloc::format;

use bytes::Bytes;

use crate::base::disk::{AtomicWrite, DirEntry, DiskOps, Op, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::note::Note;
use crate::config::Config;
use crate::interface::Effects;
use crate::node::boot::{list_dir, refusals};
use crate::state::cluster::Cluster;
use crate::storage::directory::DataDirWriter;
use crate::storage::disk_state::{PEERS, SNAP, WAL};
use crate::storage::etcd_files::{self, GUARD, IMPORTED_SUFFIX, IMPORTING, INTERIM_GUARD, MEMBER};
use crate::storage::layout::DirLayout;
use crate::storage::sync_dir;
pub(crate) use preflight::{Preflight, refuse_to_form};
pub(crate) use source::{EtcdSource, SourceProgress, SourceReader, TakeoverPlan};

const GUARD_TEXT: &str = "Quorate has taken over this member of etcd (-migrate-from-etcd).\n\
    This file keeps etcd from starting here, where it would forget its votes or form a new cluster.\n\
    To go back to etcd, remove this member from the cluster, and add a new one.\n";

/// A takeover in progress, in a locked data directory.
#[derive(Debug)]
pub(crate) struct Takeover {
    step: TakeoverStep,
    plan: Box<TakeoverPlan>,
}

#[derive(Debug)]
enum TakeoverStep {
    WritingGuard(AtomicWrite),
    CreatingInterimGuard(Ticket),
    RenamingMember(Ticket),
    Locking(Ticket),
    /// `-wal-dir` may have been below `member`, so its earlier listing is outdated.
    ListingWal(Ticket),
    Writing(Box<DataDirWriter>),
    Finishing(Ticket),
}

impl Takeover {
    pub(crate) fn begin(config: &Config, plan: Box<TakeoverPlan>, fx: &mut Effects<'_>) -> Self {
        fx.log(plan.note());
        let step = if config.layout() == DirLayout::Member {
            if plan.source.dir == MEMBER {
                // A killed etcd may have left its file.
                fx.ops.push(Op::Remove { path: INTERIM_GUARD.into() });
            }
            fx.ops.push(Op::MakeDir { path: INTERIM_GUARD.into() });
            TakeoverStep::CreatingInterimGuard(sync_dir("", fx.ops))
        } else if plan.is_migration {
            let text = Bytes::from_static(GUARD_TEXT.as_bytes());
            TakeoverStep::WritingGuard(AtomicWrite::begin(GUARD, text, fx.ops))
        } else {
            plan.rename_member(fx.ops)
        };
        Self { step, plan }
    }

    /// Handles the result of a disk operation. Returns `None` once the directory holds a member.
    ///
    /// # Errors
    /// The disk failed. The next start begins again.
    pub(crate) fn handle_disk(
        self,
        config: &Config,
        done: &OpResult,
        ops: &mut DiskOps,
    ) -> Result<Option<Self>, Refusal> {
        let Self { step, mut plan } = self;
        let dir = &config.data_dir;
        let is_legacy = config.layout() == DirLayout::Legacy;
        let output = match (&step, &done.result) {
            // The writer tolerates some errors.
            (TakeoverStep::Writing(_), _) => &OpOutput::Nothing,
            (_, result) => result.as_ref().map_err(|error| refusals::disk(dir, error))?,
        };
        let step = match (step, output) {
            (TakeoverStep::WritingGuard(mut file), _) => match file.done(done.ticket, ops) {
                true => plan.rename_member(ops),
                false => TakeoverStep::WritingGuard(file),
            },
            (TakeoverStep::CreatingInterimGuard(ticket), _) if ticket == done.ticket => {
                plan.rename_member(ops)
            }
            // The lock has moved with etcd's files.
            (TakeoverStep::RenamingMember(ticket), _) if ticket == done.ticket && !is_legacy => {
                let ticket = ops.ticket();
                ops.push(Op::Lock { ticket });
                TakeoverStep::Locking(ticket)
            }
            (TakeoverStep::Locking(ticket), _) if ticket == done.ticket => {
                TakeoverStep::ListingWal(list_dir(WAL, ops).0)
            }
            (TakeoverStep::RenamingMember(ticket), _) if ticket == done.ticket => {
                // Otherwise Quorate's log needs that name, and the guard keeps its first.
                if plan.is_migration && !config.has_wal_dir_below(MEMBER) {
                    ops.push(Op::Rename { from: GUARD.into(), to: MEMBER.into() });
                    sync_dir("", ops);
                }
                TakeoverStep::ListingWal(list_dir(WAL, ops).0)
            }
            (TakeoverStep::ListingWal(ticket), OpOutput::Entries(wal)) if ticket == done.ticket => {
                TakeoverStep::Writing(Box::new(plan.write(config, wal, ops)))
            }
            (TakeoverStep::Writing(mut writer), _) => match writer.handle(done, ops) {
                Ok(false) => TakeoverStep::Writing(writer),
                Ok(true) => {
                    if !is_legacy {
                        ops.push(Op::Remove { path: INTERIM_GUARD.into() });
                        sync_dir("", ops);
                    }
                    let to = plan.source.imported_name.as_str().into();
                    ops.push(Op::Rename { from: IMPORTING.into(), to });
                    TakeoverStep::Finishing(sync_dir("", ops))
                }
                Err(cause) => return Err(refusals::interrupted_takeover(dir, cause)),
            },
            (TakeoverStep::Finishing(ticket), _) if ticket == done.ticket => return Ok(None),
            (step, _) => step,
        };
        Ok(Some(Self { step, plan }))
    }
}

impl TakeoverPlan {
    fn note(&self) -> Note {
        let cluster = self.state.as_ref().map(|state| Cluster::from_image(&state.store));
        let v3 = self.state.as_ref().and_then(|state| state.v3.as_ref());
        Note::TakingOver {
            member: self.content.owner.member,
            cluster: self.content.owner.cluster,
            members: cluster.unwrap_or_default().members.into_values().collect(),
            revision: v3.map_or(1, |v3| v3.keys.revision()),
            kept_as: self.source.imported_name.clone(),
        }
    }

    fn rename_member(&self, ops: &mut DiskOps) -> TakeoverStep {
        if self.source.dir != IMPORTING {
            ops.push(Op::Rename { from: self.source.dir.into(), to: IMPORTING.into() });
        }
        TakeoverStep::RenamingMember(sync_dir("", ops))
    }

    /// Clears the directory of Quorate's log, which `wal` lists, and starts writing.
    fn write(&mut self, config: &Config, wal: &[DirEntry], ops: &mut DiskOps) -> DataDirWriter {
        ops.push(Op::MakeDir { path: WAL.into() });
        for file in wal.iter().filter(|file| etcd_files::is_segment(&file.name)) {
            let path = format!("{WAL}/{}", file.name);
            ops.push(match self.source.owns_wal {
                true => Op::Remove { path: path.into() },
                false => {
                    Op::Rename { to: format!("{path}{IMPORTED_SUFFIX}").into(), from: path.into() }
                }
            });
        }
        ops.push(Op::MakeDir { path: SNAP.into() });
        // A member that lost its log may have left this. The restored peers have new directories.
        ops.push(Op::Remove { path: PEERS.into() });
        let ticket = sync_dir(WAL, ops);
        let content = self.content.clone();
        DataDirWriter::begin_after(
            ticket,
            content,
            config.entropy,
            config.storage.wal_segment_bytes,
        )
        .with_log_in(config.storage.wal_dir.as_deref())
        .with_state(self.state.take())
    }
}
