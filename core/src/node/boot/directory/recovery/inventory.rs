//! Finds what is still intact in a data directory that cannot be loaded.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::vec::Vec;

use crate::base::disk::{DirEntry, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::id::{CallId, LogId, LogOwner};
use crate::base::repair::{EntryCopies, StoredRecords};
use crate::config::Config;
use crate::interface::Effects;
use crate::node::boot::{list_dir, read_file, refusals};
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::{
    self, CheckpointIo as _, Completion, ResultKind, SEGMENT_DIR, TaskKind,
};
use crate::storage::disk_state::{ROOT, SNAP, WAL};
use crate::storage::snap;
use crate::storage::wal::name;
use crate::storage::wal::rebuild::LogRebuilder;
use crate::storage::wal::salvage::{LogFile, Retention, SalvagedLog};

#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// The snapshot that the log continues, and the member that owns the files, if they are known.
    wanted: Option<LogId>,
    owner: Option<LogOwner>,
    has_peers: bool,
    pending: BTreeMap<Ticket, InventoryRead>,
    unverified: Vec<SegmentId>,
    verifying: Option<(CallId, SegmentId)>,
    pub(super) listings: BTreeMap<&'static str, Vec<DirEntry>>,
    /// The wanted snapshot, or else the newest one whose own file is intact.
    pub(super) snapshot: Option<LogId>,
    /// Its segments that are missing or damaged.
    pub(super) damaged: Vec<SegmentId>,
    pub(super) records: StoredRecords,
    /// The log, from the moment at which its first file is requested.
    log_scan: Option<LogScan>,
    /// Its intact entries, and the last entry that a repair would give it.
    pub(super) entries: EntryCopies,
    pub(super) last: LogId,
    /// Whether the memory cannot hold the entries after the snapshot.
    pub(super) lacks_memory: bool,
    /// `None` if the log can only be discarded.
    pub(super) log: Option<LogRebuilder>,
}

/// Reads the files of the log one by one, because the memory may not hold them all.
#[derive(Debug, Default)]
struct LogScan {
    log: SalvagedLog,
    /// The file that waits for the header of the next one.
    latest: Option<LogFile>,
    /// The numbers in the names of the remaining files.
    unread: VecDeque<(u64, u64)>,
}

#[derive(Debug)]
enum InventoryRead {
    Listing(&'static str),
    Snapshot(LogId),
    Segment(SegmentId),
    Log { sequence: u64, first: u64 },
}

impl Inventory {
    pub(super) fn begin(
        wanted: Option<LogId>,
        owner: Option<LogOwner>,
        has_peers: bool,
        fx: &mut Effects<'_>,
    ) -> Box<Self> {
        let list = |dir| (list_dir(dir, fx.ops).0, InventoryRead::Listing(dir));
        let pending = [ROOT, WAL, SNAP, SEGMENT_DIR].map(list).into();
        Box::new(Self { wanted, owner, has_peers, pending, ..Self::default() })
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
        if self.pending.is_empty() {
            self.read_log(config, fx);
        }
        if !self.pending.is_empty() || self.verifying.is_some() {
            return Ok(false);
        }
        let Some(id) = self.unverified.pop() else {
            self.salvage_log();
            return Ok(true);
        };
        let segment = self.records.segments.get(&id.0).cloned().unwrap_or_default();
        self.verifying = Some((fx.compute(TaskKind::Verify { id, segment, relocates: None }), id));
        Ok(false)
    }

    /// Requests the next file of the log, if there is one.
    fn read_log(&mut self, config: &Config, fx: &mut Effects<'_>) {
        let mut scan = self.log_scan.take().unwrap_or_else(|| self.plan_scan(config));
        if let Some((sequence, first)) = scan.unread.pop_front() {
            let path = format!("{WAL}/{}", name::format(sequence, first, "wal"));
            self.pending
                .insert(read_file(path.into(), fx.ops), InventoryRead::Log { sequence, first });
        }
        self.log_scan = Some(scan);
    }

    /// Selects the log that follows the snapshots. `-max-wals` may retain much more.
    fn plan_scan(&self, config: &Config) -> LogScan {
        let base = self.snapshot.unwrap_or_default().index;
        let from = snap::oldest_needed(&self.listings[SNAP]).unwrap_or(0).min(base);
        let files = self.listings[WAL].iter().filter(|entry| !entry.is_dir);
        let mut files: VecDeque<_> = files.filter_map(|it| name::parse(&it.name, "wal")).collect();
        let skipped = files.iter().skip(1).take_while(|(_, first)| *first <= from).count();
        let share = config.offered_entry_bytes();
        let log = SalvagedLog::new(Retention::Copies {
            needed_from: base,
            offered_bytes: if self.has_peers { share } else { 0 },
            // No state is loaded during a repair, so the log can have its memory too.
            max_bytes: share.saturating_mul(2),
        });
        LogScan { log, latest: None, unread: files.split_off(skipped) }
    }

    fn add_log_file(&mut self, file: LogFile) {
        let LogScan { log, latest, .. } = self.log_scan.get_or_insert_default();
        if let Some(earlier) = latest.replace(file) {
            log.add_file(&earlier, latest.as_ref(), &self.listings[ROOT]);
        }
    }

    fn salvage_log(&mut self) {
        let scan = self.log_scan.replace(LogScan::default()).unwrap_or_default();
        let LogScan { mut log, latest: Some(last), .. } = scan else { return };
        log.add_file(&last, None, &self.listings[ROOT]);
        log.finish(Some(&last), &self.listings[ROOT]);
        let owner =
            self.owner.or(log.owner).filter(|owner| log.owner.is_none_or(|it| it == *owner));
        if let Some(owner) = owner {
            (self.entries, self.lacks_memory) = (log.copies.clone(), log.lacks_memory);
            // Even without a repair, the other members must not elect a leader that lacks these entries.
            let unrepaired = if log.lacks_memory { log.last } else { LogId::default() };
            self.log = LogRebuilder::new(log, owner, last.sequence);
            self.last = self.log.as_ref().map_or(unrepaired, |log| log.last);
        }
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
            (InventoryRead::Listing(dir), OpOutput::Entries(entries)) => {
                if dir == SNAP {
                    for snapshot in snap::candidates(&entries) {
                        let ticket = read_file(snapshot.path, fx.ops);
                        self.pending.insert(ticket, InventoryRead::Snapshot(snapshot.id));
                    }
                } else if dir == SEGMENT_DIR {
                    for id in entries.iter().filter_map(|entry| SegmentId::parse(&entry.name)) {
                        let ticket = read_file(id.path().into(), fx.ops);
                        self.pending.insert(ticket, InventoryRead::Segment(id));
                    }
                }
                self.listings.insert(dir, entries);
            }
            // The newest arrives first.
            (InventoryRead::Snapshot(id), OpOutput::Bytes(file)) if self.snapshot.is_none() => {
                if let Ok((owner, snapshot)) = snap::decode(&file)
                    && snapshot.last == id
                    && self.wanted.map_or_else(
                        || self.owner.is_none_or(|it| it == owner),
                        |wanted| wanted == id,
                    )
                {
                    self.owner = Some(owner);
                    self.unverified = checkpoint::listed_segments(&snapshot.data);
                    self.records.snapshot = snapshot.data;
                    self.snapshot = Some(id);
                }
            }
            (InventoryRead::Log { sequence, first }, OpOutput::Bytes(content)) => {
                self.add_log_file(LogFile { sequence, first, content, has_read_errors: false });
            }
            (InventoryRead::Segment(id), OpOutput::Bytes(file)) => {
                self.records.segments.insert(id.0, file);
            }
            _ => {}
        }
        Ok(())
    }
}
