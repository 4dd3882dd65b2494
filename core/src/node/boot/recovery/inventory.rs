//! Finds what is still intact in a data directory that cannot be loaded.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::base::disk::{DirEntry, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{CallId, LogId, LogOwner};
use crate::base::repair::StoredRecords;
use crate::config::Config;
use crate::internal::Effects;
use crate::node::boot::{list_dir, read_file, refusals};
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::{
    self, CheckpointIo as _, Completion, ResultKind, SEGMENT_DIR, TaskKind,
};
use crate::storage::disk_state::{ROOT, SNAP, WAL};
use crate::storage::snap;

#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// The snapshot that the log continues, and the member that owns the files, if they are known.
    wanted: Option<LogId>,
    owner: Option<LogOwner>,
    pending: BTreeMap<Ticket, PendingRead>,
    unverified: Vec<SegmentId>,
    verifying: Option<(CallId, SegmentId)>,
    pub(super) listings: BTreeMap<&'static str, Vec<DirEntry>>,
    /// The wanted snapshot, or else the newest one whose own file is intact.
    pub(super) snapshot: Option<LogId>,
    /// Its segments that are missing or damaged.
    pub(super) damaged: Vec<SegmentId>,
    pub(super) records: StoredRecords,
}

#[derive(Debug)]
enum PendingRead {
    Listing(&'static str),
    Snapshot(LogId),
    Segment(SegmentId),
}

impl Inventory {
    pub(super) fn begin(
        wanted: Option<LogId>,
        owner: Option<LogOwner>,
        fx: &mut Effects<'_>,
    ) -> Box<Self> {
        let list = |dir| (list_dir(dir, fx.ops).0, PendingRead::Listing(dir));
        let pending = [ROOT, WAL, SNAP, SEGMENT_DIR].map(list).into();
        Box::new(Self { wanted, owner, pending, ..Self::default() })
    }

    /// Handles a completion. Returns true once the inventory is complete.
    pub(super) fn handle(
        &mut self,
        config: &Config,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) -> Result<bool, Refusal> {
        match completion {
            Completion::Disk(done) => self.handle_disk(config, done, fx)?,
            Completion::Work(call, outcome) => {
                if let Some((_, id)) = self.verifying.take_if(|(pending, _)| *pending == call)
                    && !matches!(outcome, ResultKind::Intact(true))
                {
                    self.damaged.push(id);
                }
            }
        }
        if !self.pending.is_empty() || self.verifying.is_some() {
            return Ok(false);
        }
        let Some(id) = self.unverified.pop() else { return Ok(true) };
        let segment = self.records.segments.get(&id.0).cloned().unwrap_or_default();
        self.verifying = Some((fx.compute(TaskKind::Verify { id, segment, relocates: None }), id));
        Ok(false)
    }

    fn handle_disk(
        &mut self,
        config: &Config,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        let Some(read) = self.pending.remove(&done.ticket) else { return Ok(()) };
        let output = done.result.clone().map_err(|it| refusals::disk(&config.data_dir, &it))?;
        match (read, output) {
            (PendingRead::Listing(dir), OpOutput::Entries(entries)) => {
                if dir == SNAP {
                    for snapshot in snap::candidates(&entries) {
                        let ticket = read_file(snapshot.path, fx.ops);
                        self.pending.insert(ticket, PendingRead::Snapshot(snapshot.id));
                    }
                } else if dir == SEGMENT_DIR {
                    for id in entries.iter().filter_map(|entry| SegmentId::parse(&entry.name)) {
                        let ticket = read_file(id.path().into(), fx.ops);
                        self.pending.insert(ticket, PendingRead::Segment(id));
                    }
                }
                self.listings.insert(dir, entries);
            }
            // The newest arrives first.
            (PendingRead::Snapshot(id), OpOutput::Bytes(file)) if self.snapshot.is_none() => {
                if let Ok((owner, snapshot)) = snap::decode(&file)
                    && snapshot.last == id
                    && self.wanted.map_or_else(|| self.owner == Some(owner), |wanted| wanted == id)
                {
                    self.unverified = checkpoint::listed_segments(&snapshot.data);
                    self.records.snapshot = snapshot.data;
                    self.snapshot = Some(id);
                }
            }
            (PendingRead::Segment(id), OpOutput::Bytes(file)) => {
                self.records.segments.insert(id.0, file);
            }
            _ => {}
        }
        Ok(())
    }
}
