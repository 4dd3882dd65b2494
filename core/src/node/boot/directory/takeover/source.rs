//! Finds etcd's files in a data directory, and reads them. That changes nothing.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::disk::{DirEntry, DiskErrorKind, DiskOps, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::ClusterId;
use crate::config::Config;
use crate::node::boot::{read_file, refusals};
use crate::storage::directory::DataDirContent;
use crate::storage::disk_state::{DiskState, WAL};
use crate::storage::dump::StateSnapshot;
use crate::storage::etcd_dir::{DATABASE_FILE, EtcdDirReader, EtcdSubdir};
use crate::storage::etcd_files::{
    self, FIRST_SEGMENT, GUARD, IMPORTED_SUFFIX, IMPORTING, INTERIM_GUARD, Listings, MEMBER, has,
};
use crate::storage::layout::DirLayout;

/// The files of a member of etcd 3.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EtcdSource {
    /// [`MEMBER`] or [`IMPORTING`].
    pub(super) dir: &'static str,
    /// The directory of etcd's log.
    wal_dir: String,
    /// Its segments. An interrupted takeover may have renamed some.
    segments: Vec<DirEntry>,
    /// The snapshots and the database.
    snap: Vec<DirEntry>,
    /// Whether any segment in [`WAL`] is left from an interrupted takeover, and so is not etcd's.
    pub(super) owns_wal: bool,
    /// Whether an interrupted takeover already keeps etcd from starting.
    pub(super) has_begun: bool,
    pub(super) imported_name: String,
    /// The entries of the data directory that are etcd's.
    entries: Vec<String>,
}

impl EtcdSource {
    /// Returns the files that a start may be able to take over. `entries` hold all of etcd's data.
    ///
    /// # Errors
    /// It is not clear which files are the log of the member that is to be migrated.
    pub(crate) fn find(
        config: &Config,
        entries: &[String],
        listings: &Listings,
        owns_wal: bool,
    ) -> Result<Option<Self>, Refusal> {
        let is_listed = |dir: &&str| entries.iter().any(|entry| entry == dir);
        let Some(dir) = [MEMBER, IMPORTING].into_iter().find(is_listed) else { return Ok(None) };
        let listing = |path: &str| listings.get(path).map_or(&[][..], Vec::as_slice);
        let files = |path: &str, is_wanted: &dyn Fn(&str) -> bool| -> Vec<DirEntry> {
            listing(path).iter().filter(|file| is_wanted(&file.name)).cloned().collect()
        };
        let inner_dir = etcd_files::wal_dir(dir);
        let inner = files(&inner_dir, &etcd_files::is_segment);
        let outer = files(WAL, &|name| match name.strip_suffix(IMPORTED_SUFFIX) {
            Some(name) => dir == IMPORTING && etcd_files::is_segment(name),
            None => !owns_wal && etcd_files::is_segment(name),
        });
        if dir == MEMBER && config.role.migrates_from_etcd {
            if listing(WAL).iter().any(|file| file.name.ends_with(IMPORTED_SUFFIX)) {
                return Err(refusals::earlier_takeover(config));
            }
            if !inner.is_empty() && !outer.is_empty() && !config.has_wal_dir_below(MEMBER) {
                return Err(refusals::two_etcd_logs(config));
            }
        }
        let (wal_dir, segments) =
            if inner.is_empty() { (WAL.into(), outer) } else { (inner_dir, inner) };
        let is_guard = |it: &DirEntry| it.name == if it.is_dir { INTERIM_GUARD } else { GUARD };
        let source = Self {
            dir,
            wal_dir,
            segments,
            snap: listing(&etcd_files::snap_dir(dir)).into(),
            owns_wal,
            has_begun: dir == IMPORTING || listing("").iter().any(is_guard),
            imported_name: if config.layout() == DirLayout::Member {
                etcd_files::IMPORTED_BELOW_MEMBER.into()
            } else {
                etcd_files::imported_name(listing(""))
            },
            entries: entries.into(),
        };
        let may_be_restore = matches!(&*source.segments, [only] if only.name == FIRST_SEGMENT);
        let is_candidate = has(&source.snap, DATABASE_FILE)
            && !source.segments.is_empty()
            && (may_be_restore || source.may_migrate(config));
        Ok(is_candidate.then_some(source))
    }

    /// Only the flag can have begun a takeover of anything but a restore, so it need not be repeated.
    fn may_migrate(&self, config: &Config) -> bool {
        self.dir == IMPORTING || config.role.migrates_from_etcd
    }

    fn path(&self, folder: EtcdSubdir, name: &str) -> String {
        match folder {
            EtcdSubdir::Wal if has(&self.segments, name) => format!("{}/{name}", self.wal_dir),
            EtcdSubdir::Wal => format!("{}/{name}{IMPORTED_SUFFIX}", self.wal_dir),
            EtcdSubdir::Snap => format!("{}/{name}", etcd_files::snap_dir(self.dir)),
        }
    }
}

/// The new content of a directory. Long values borrow from etcd's database.
#[derive(Debug)]
pub(crate) struct TakeoverPlan {
    pub(crate) source: EtcdSource,
    pub(super) content: DataDirContent,
    pub(super) state: Option<StateSnapshot>,
    /// Whether the member keeps etcd's cluster ID, and can run beside etcd.
    pub(super) is_migration: bool,
    /// etcd's cluster ID, if the directory is fresh from a restore.
    pub(super) restored_as: Option<ClusterId>,
    /// The daemon keeps etcd from opening its database while this exists.
    _database: Option<Bytes>,
}

/// Reads an [`EtcdSource`], one file at a time.
#[derive(Debug)]
pub(crate) struct SourceReader {
    source: EtcdSource,
    /// An error only matters if this start migrates.
    reader: Result<EtcdDirReader, Refusal>,
    database: Option<Bytes>,
    /// The read in flight, and whether it is that of the database.
    pending: (Ticket, bool),
}

/// The state of a [`SourceReader`] after a file.
pub(crate) enum SourceProgress {
    Reading(Box<SourceReader>),
    /// etcd has run on the directory, and this start does not migrate it.
    Declined(DiskState),
    Done(Box<TakeoverPlan>),
}

impl SourceReader {
    pub(crate) fn begin(config: &Config, source: EtcdSource, ops: &mut DiskOps) -> Box<Self> {
        let original = |file: &DirEntry| {
            let name = file.name.strip_suffix(IMPORTED_SUFFIX).unwrap_or(&file.name).into();
            DirEntry { name, ..*file }
        };
        let segments: Vec<DirEntry> = source.segments.iter().map(original).collect();
        let reader = EtcdDirReader::new(&segments, &source.snap);
        // The database comes first, because reading it fails while etcd runs.
        let reads_database = source.may_migrate(config);
        let path = match reads_database {
            true => source.path(EtcdSubdir::Snap, DATABASE_FILE),
            false => source.path(EtcdSubdir::Wal, FIRST_SEGMENT),
        };
        let pending = (read_file(path.into(), ops), reads_database);
        Box::new(Self { source, reader, database: None, pending })
    }

    /// Handles the result of a disk operation.
    ///
    /// # Errors
    /// etcd still runs, its files are unusable, or Quorate cannot take its place.
    pub(crate) fn handle_disk(
        self: Box<Self>,
        config: &Config,
        done: OpResult,
        ops: &mut DiskOps,
    ) -> Result<SourceProgress, Failure> {
        let (ticket, is_database) = self.pending;
        let may_migrate = self.source.may_migrate(config);
        let file = match done.result {
            Ok(OpOutput::Bytes(file)) if done.ticket == ticket => file,
            Ok(_) => return Ok(SourceProgress::Reading(self)),
            Err(error) if error.kind == DiskErrorKind::Locked && may_migrate => {
                return Err(refusals::etcd_is_running(&config.data_dir, &error));
            }
            Err(error) => return Err(refusals::disk(&config.data_dir, &error).into()),
        };
        let Self { source, reader, mut database, .. } = *self;
        let mut reader = reader?;
        if is_database {
            let heap_limit = config.host.heap_limit();
            reader.begin_migration(&file, heap_limit, config.role.migrates_from_etcd);
            database = Some(file);
        } else {
            let fed = reader.feed(&file);
            if !may_migrate && !reader.is_fresh_from_restore() {
                return Ok(SourceProgress::Declined(DiskState::Etcd(source.entries)));
            }
            fed?;
        }
        let (is_migration, restored_as) = (!reader.is_new_cluster(), reader.restored_as());
        let explain = |cause| match is_migration {
            true => cause,
            false => refusals::unusable_restore(&config.data_dir, cause),
        };
        while let Some(next) = reader.next_file() {
            let is_database = next.name == DATABASE_FILE;
            match &database {
                Some(database) if is_database => reader.feed(database).map_err(explain)?,
                _ => {
                    let ticket = read_file(source.path(next.folder, &next.name).into(), ops);
                    let (reader, pending) = (Ok(reader), (ticket, is_database));
                    let reading = Self { source, reader, database, pending };
                    return Ok(SourceProgress::Reading(Box::new(reading)));
                }
            }
        }
        let read =
            if is_migration { reader.finish_migration() } else { reader.finish_with_state() };
        let (member, state) = read.map_err(|refusal| explain(refusal.into()))?;
        let content = member.into();
        let plan =
            TakeoverPlan { source, content, state, is_migration, restored_as, _database: database };
        Ok(SourceProgress::Done(Box::new(plan)))
    }
}
