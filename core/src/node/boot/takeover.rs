//! Takes over a data directory that is fresh from `etcdutl snapshot restore`.
//!
//! No member has run on such a directory, so a start can import it in place. It first reads all of
//! etcd's data, which changes nothing. Each later step is durable before the next one begins:
//!
//! | step | a start that finds this |
//! |---|---|
//! | 1. rename `member` to `member.importing` | reads from there, and continues with step 2 |
//! | 2. rename etcd's segment, if it is in `-wal-dir` | the same |
//! | 3. write Quorate's files; the log appears last, atomically | with a log, continues with step 4 |
//! | 4. rename `member.importing` to `member.imported` | is an ordinary restart |
//!
//! Step 1 distinguishes an interrupted takeover from a restore that was copied beside a member's
//! data. Step 4 ensures that a member which loses its log never falls back to the restored data.

#[cfg(test)]
mod tests;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{list_dir, read_file, refusals};
use crate::base::disk::{DirEntry, DiskOps, Op, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::note::Note;
use crate::config::Config;
use crate::interface::Effects;
use crate::state::cluster::Cluster;
use crate::storage::directory::{DataDirContent, DataDirWriter};
use crate::storage::disk_state::{PEERS, ROOT, SNAP, WAL};
use crate::storage::dump::StateSnapshot;
use crate::storage::etcd_dir::{DATABASE_FILE, EtcdDirReader};
use crate::storage::etcd_files::{
    self, FIRST_SEGMENT, IMPORTED_SEGMENT, IMPORTING, Listings, MEMBER, has,
};
use crate::storage::provenance::Provenance;
use crate::storage::sync_dir;

/// A directory with the files of a restore. Its log shows whether etcd has run on it since.
#[derive(Debug)]
pub(super) struct RestoreCandidate {
    /// [`MEMBER`] or [`IMPORTING`].
    dir: &'static str,
    log_path: Arc<str>,
    imported_name: String,
}

impl RestoreCandidate {
    /// Looks for a database and a log of one segment. `entries` hold all of etcd's data.
    pub(super) fn find(entries: &[String], listings: &Listings) -> Option<Self> {
        let dir = [MEMBER, IMPORTING].into_iter().find(|dir| entries.iter().any(|it| it == dir))?;
        let listing = |path: &str| listings.get(path).map_or(&[][..], Vec::as_slice);
        let inner_wal = etcd_files::wal_dir(dir);
        let has_later_segment = [&*inner_wal, WAL]
            .into_iter()
            .flat_map(listing)
            .any(|file| file.name.ends_with(".wal") && file.name != FIRST_SEGMENT);
        if has_later_segment || !has(listing(&etcd_files::snap_dir(dir)), DATABASE_FILE) {
            return None;
        }
        let renamed = (dir == IMPORTING).then_some((WAL, IMPORTED_SEGMENT));
        let places = [(&*inner_wal, FIRST_SEGMENT), (WAL, FIRST_SEGMENT)];
        let (wal, name) =
            places.into_iter().chain(renamed).find(|(wal, name)| has(listing(wal), name))?;
        let imported_name = etcd_files::imported_name(listing(""));
        Some(Self { dir, log_path: format!("{wal}/{name}").into(), imported_name })
    }

    pub(super) fn log_path(&self) -> Arc<str> {
        self.log_path.clone()
    }

    /// Returns the plan if `log` is that of a fresh restore. `quorate import` explains any other.
    pub(super) fn into_plan(self, log: &Bytes) -> Option<Box<TakeoverPlan>> {
        let listing = |name: &str| [DirEntry { name: name.into(), is_dir: false, len: 0 }];
        let mut reader =
            EtcdDirReader::new(&listing(FIRST_SEGMENT), &listing(DATABASE_FILE)).ok()?;
        reader.feed(log).ok()?;
        let Self { dir, imported_name, .. } = self;
        let is_fresh = reader.is_fresh_from_restore();
        is_fresh.then(|| Box::new(TakeoverPlan { source: Some((dir, reader)), imported_name }))
    }
}

/// What a takeover has to do.
#[derive(Debug)]
pub(super) struct TakeoverPlan {
    /// etcd's directory, and a reader that lacks only the database. `None` if only step 4 is left.
    source: Option<(&'static str, EtcdDirReader)>,
    imported_name: String,
}

impl TakeoverPlan {
    /// The plan if an earlier start has written the log. `root` lists the data directory.
    pub(super) fn finishing(root: &[DirEntry]) -> Self {
        Self { source: None, imported_name: etcd_files::imported_name(root) }
    }
}

/// A takeover in progress, in a locked data directory.
#[derive(Debug)]
pub(super) struct Takeover {
    step: Step,
    imported_name: String,
}

#[derive(Debug)]
enum Step {
    ReadingDatabase(Ticket, &'static str, Box<EtcdDirReader>),
    RenamingMember(Ticket, Box<RestoredData>),
    /// `-wal-dir` may have been below `member`, so its earlier listing is outdated.
    ListingWal(Ticket, Box<RestoredData>),
    Writing(Box<DataDirWriter>),
    /// The start that wrote the log may have been killed before it synced these directories.
    Syncing(Ticket),
    Finishing(Ticket),
}

/// The new content of the directory. Long values borrow from etcd's database.
#[derive(Debug)]
struct RestoredData {
    content: DataDirContent,
    state: Option<StateSnapshot>,
}

impl Takeover {
    pub(super) fn begin(plan: TakeoverPlan, ops: &mut DiskOps) -> Self {
        let step = match plan.source {
            Some((dir, reader)) => {
                let path = format!("{}/{DATABASE_FILE}", etcd_files::snap_dir(dir));
                Step::ReadingDatabase(read_file(path.into(), ops), dir, Box::new(reader))
            }
            None => {
                sync_dir(WAL, ops);
                Step::Syncing(sync_dir(ROOT, ops))
            }
        };
        Self { step, imported_name: plan.imported_name }
    }

    /// Handles the result of a disk operation. Returns `None` once the directory holds a member.
    ///
    /// # Errors
    /// etcd's database is unusable, or the disk failed. The next start continues the takeover.
    pub(super) fn handle_disk(
        self,
        config: &Config,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<Option<Self>, Refusal> {
        let Self { step, imported_name } = self;
        let dir = &config.data_dir;
        let output = match (&step, &done.result) {
            // The writer tolerates some errors.
            (Step::Writing(_), _) => &OpOutput::Nothing,
            (_, result) => result.as_ref().map_err(|error| refusals::disk(dir, error))?,
        };
        let step = match (step, output) {
            (Step::ReadingDatabase(ticket, from, reader), OpOutput::Bytes(database))
                if ticket == done.ticket =>
            {
                let data = RestoredData::read(*reader, database)
                    .map_err(|cause| refusals::unusable_restore(dir, cause))?;
                fx.log(data.note(&imported_name));
                if from != IMPORTING {
                    fx.ops.push(Op::Rename { from: from.into(), to: IMPORTING.into() });
                }
                Step::RenamingMember(sync_dir("", fx.ops), Box::new(data))
            }
            (Step::RenamingMember(ticket, data), _) if ticket == done.ticket => {
                Step::ListingWal(list_dir(WAL, fx.ops).0, data)
            }
            (Step::ListingWal(ticket, data), OpOutput::Entries(wal)) if ticket == done.ticket => {
                Step::Writing(Box::new(data.write(config, wal, fx.ops)))
            }
            (Step::Writing(mut writer), _) => match writer.handle(done, fx.ops) {
                Ok(false) => Step::Writing(writer),
                Ok(true) => finish(&imported_name, fx.ops),
                Err(cause) => return Err(refusals::interrupted_takeover(dir, cause)),
            },
            (Step::Syncing(ticket), _) if ticket == done.ticket => finish(&imported_name, fx.ops),
            (Step::Finishing(ticket), _) if ticket == done.ticket => return Ok(None),
            (step, _) => step,
        };
        Ok(Some(Self { step, imported_name }))
    }
}

fn finish(imported_name: &str, ops: &mut DiskOps) -> Step {
    ops.push(Op::Rename { from: IMPORTING.into(), to: imported_name.into() });
    Step::Finishing(sync_dir("", ops))
}

impl RestoredData {
    fn read(mut reader: EtcdDirReader, database: &Bytes) -> Result<Self, Refusal> {
        reader.feed(database)?;
        let (member, state) = reader.finish_with_state()?;
        Ok(Self { content: member.into(), state })
    }

    fn note(&self, imported_name: &str) -> Note {
        let cluster = self.state.as_ref().map(|state| Cluster::from_image(&state.store));
        let v3 = self.state.as_ref().and_then(|state| state.v3.as_ref());
        Note::TakingOver {
            member: self.content.owner.member,
            cluster: self.content.owner.cluster,
            members: cluster.unwrap_or_default().members.into_values().collect(),
            revision: v3.map_or(1, |v3| v3.keys.revision()),
            kept_as: imported_name.into(),
        }
    }

    /// Starts steps 2 and 3. `wal` lists the directory of Quorate's log.
    fn write(self, config: &Config, wal: &[DirEntry], ops: &mut DiskOps) -> DataDirWriter {
        ops.extend([SNAP, WAL].map(|path| Op::MakeDir { path: path.into() }));
        // A member that lost its log may have left this. The restored peers have new directories.
        ops.push(Op::Remove { path: PEERS.into() });
        if has(wal, FIRST_SEGMENT) {
            let [from, to] = [FIRST_SEGMENT, IMPORTED_SEGMENT].map(|name| format!("{WAL}/{name}"));
            ops.push(Op::Rename { from: from.into(), to: to.into() });
        }
        let ticket = sync_dir(WAL, ops);
        DataDirWriter::begin_after(ticket, self.content, config.entropy, config.wal_segment_bytes)
            .with_log_in(config.storage.wal_dir.as_deref())
            .with_provenance(Provenance::Etcd3)
            .with_state(self.state)
    }
}
