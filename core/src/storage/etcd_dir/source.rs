//! Reads an etcd data directory: picks the files to read, and combines them into one member.

mod migration;

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::log::EtcdLog;
use super::translate::{lower_versions, translate};
use super::{ImportedMember, membership, refusals, restored, snap, v3};
use crate::base::disk::DirEntry;
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::{ClusterId, LogId, MemberId};
use crate::raft::{Entry, EntryKind, Snapshot};
use crate::state::cluster::Cluster;
use crate::state::cluster::version::Version;
use crate::state::entry::conf_change::ConfChange;
use crate::state::entry::request::EntryRequest;
use crate::state::v2::store::StoreImage;
use crate::storage::dump::StateSnapshot;
use crate::storage::etcd::{self, EtcdDatabaseState};
use crate::storage::etcd_db::read_v2_store;

/// The directories of an etcd release, relative to the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EtcdLayout {
    /// The directory of the WAL segments.
    pub wal: &'static str,
    /// The directory of the snapshots.
    pub snap: &'static str,
}

/// The layouts, newest first. Since 2.0.1 the files are below `member`, before that at the top.
pub const LAYOUTS: [EtcdLayout; 2] = [
    EtcdLayout { wal: "member/wal", snap: "member/snap" },
    EtcdLayout { wal: "wal", snap: "snap" },
];

/// The bbolt database of the v3 API, in the snapshot directory.
pub(crate) const DATABASE_FILE: &str = "db";

/// The suffix, after the snapshot index, of a database that was received from the leader.
const SNAP_DB_SUFFIX: &str = ".snap.db";

/// The first storage version without a v2 store.
const FIRST_WITHOUT_V2: Version = Version::new(3, 6, 0);

/// A subdirectory of etcd's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EtcdSubdir {
    /// The WAL segments.
    Wal,
    /// The snapshots.
    Snap,
}

/// A file to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdFile {
    /// The directory of the file.
    pub folder: EtcdSubdir,
    /// The file name.
    pub name: String,
    /// The size in bytes, from the listing.
    pub len: u64,
}

/// A sans-I/O reader of an etcd data directory: it names the next file, and is fed its content.
#[derive(Debug)]
pub struct EtcdDirReader {
    segments: VecDeque<EtcdFile>,
    snapshots: VecDeque<(LogId, EtcdFile)>,
    log: EtcdLog,
    snapshot: Option<Snapshot>,
    unreadable: Vec<String>,
    databases: Vec<EtcdFile>,
    database: Option<Database>,
    /// Set for a migration: the bytes that the keys may take on the heap.
    heap_limit: Option<u64>,
    /// Whether a restored directory is read as etcd would read it.
    migrates_restore: bool,
}

#[derive(Debug)]
struct Database {
    name: String,
    file: Bytes,
    state: EtcdDatabaseState,
}

impl Database {
    fn read(name: String, file: &Bytes, heap_limit: Option<u64>) -> Result<Self, Failure> {
        let state = match heap_limit {
            Some(limit) => migration::read_database(&name, file, limit)?,
            None => {
                etcd::read(file).map_err(|cause| refusals::unreadable_database(&name, &cause))?
            }
        };
        Ok(Self { name, file: file.clone(), state })
    }

    fn is_from_3_6(&self) -> bool {
        etcd::storage_version(&self.file).is_some_and(|version| version >= FIRST_WITHOUT_V2)
    }

    fn v2_store(&self) -> Result<Option<StoreImage>, Refusal> {
        read_v2_store(&self.file)
            .map_err(|cause| refusals::unreadable_database(&self.name, &cause).into_refusal())
    }

    fn members(&self) -> Result<Cluster, Refusal> {
        etcd::read_members(&self.file)
            .map_err(|cause| refusals::unreadable_database(&self.name, &cause).into_refusal())
    }
}

impl EtcdDirReader {
    /// Starts reading, given the listings of the WAL and snapshot directories.
    ///
    /// # Errors
    /// There is no WAL segment, or one is missing.
    pub fn new(wal: &[DirEntry], snap: &[DirEntry]) -> Result<Self, Refusal> {
        let mut numbered: Vec<((u64, u64), EtcdFile)> =
            files(wal, EtcdSubdir::Wal, ".wal").collect();
        numbered.sort_by_key(|(number, _)| *number);
        if numbered.is_empty() {
            return Err(refusals::no_log());
        }
        for (((sequence, _), before), ((next, _), after)) in numbered.iter().zip(&numbered[1..]) {
            if sequence.checked_add(1) != Some(*next) {
                return Err(refusals::missing_segment(&before.name, &after.name));
            }
        }
        let mut snapshots: Vec<(LogId, EtcdFile)> = files(snap, EtcdSubdir::Snap, ".snap")
            .map(|((term, index), file)| (LogId { term, index }, file))
            .collect();
        let is_database = |entry: &&DirEntry| {
            !entry.is_dir && (entry.name == DATABASE_FILE || entry.name.ends_with(SNAP_DB_SUFFIX))
        };
        let databases = snap.iter().filter(is_database).map(|entry| EtcdFile {
            folder: EtcdSubdir::Snap,
            name: entry.name.clone(),
            len: entry.len,
        });
        snapshots.sort_by_key(|(id, _)| core::cmp::Reverse((id.index, id.term)));
        Ok(Self {
            segments: numbered.into_iter().map(|(_, file)| file).collect(),
            snapshots: snapshots.into(),
            log: EtcdLog::default(),
            snapshot: None,
            unreadable: Vec::new(),
            databases: databases.collect(),
            database: None,
            heap_limit: None,
            migrates_restore: false,
        })
    }

    /// An upper bound on the bytes left to read.
    pub fn len(&self) -> u64 {
        let snapshots = self.snapshots.iter().map(|(_, file)| file);
        let all = self.segments.iter().chain(snapshots).chain(&self.databases);
        all.map(|file| file.len).sum()
    }

    /// Whether there is nothing left to read.
    pub fn is_empty(&self) -> bool {
        self.next_file().is_none()
    }

    /// The next file to read.
    pub fn next_file(&self) -> Option<&EtcdFile> {
        let database = || self.databases.get(self.next_database()?);
        self.segments.front().or_else(|| self.next_snapshot()).or_else(database)
    }

    /// Whether the whole log has been read, and shows that the directory is as
    /// `etcdutl snapshot restore` left it.
    pub(crate) fn is_fresh_from_restore(&self) -> bool {
        self.segments.is_empty() && self.log.is_fresh_from_restore()
    }

    /// The cluster ID that etcd's tool has chosen, if the directory is fresh from a restore.
    pub(crate) fn restored_as(&self) -> Option<ClusterId> {
        if self.is_fresh_from_restore() { Some(self.log.owner?.cluster) } else { None }
    }

    /// Whether the directory is a restore that gets its own cluster ID, and refuses etcd.
    pub(crate) fn is_new_cluster(&self) -> bool {
        self.is_fresh_from_restore() && !self.migrates_restore
    }

    fn next_snapshot(&self) -> Option<&EtcdFile> {
        // Each release of etcd's tool writes another v2 store for the same members. Replaying the
        // restored log instead gives all members the same one.
        if self.snapshot.is_some() || self.is_new_cluster() {
            return None;
        }
        self.snapshots.iter().find(|(id, _)| self.is_committed_snapshot(*id)).map(|(_, file)| file)
    }

    /// The position of the next database to read. If etcd was interrupted while it installed a
    /// snapshot from the leader, that snapshot's database does not have its final name yet.
    fn next_database(&self) -> Option<usize> {
        let base = self.log.committed_snapshots().map(|id| id.index).max().unwrap_or_default();
        let name = match &self.database {
            None => DATABASE_FILE.into(),
            Some(found) if found.state.index < base => {
                alloc::format!("{base:016x}{SNAP_DB_SUFFIX}")
            }
            Some(_) => return None,
        };
        self.databases.iter().position(|file| file.name == name)
    }

    /// Consumes the content of [`next_file`](Self::next_file).
    ///
    /// # Errors
    /// The WAL or the database is corrupt. A corrupt snapshot is skipped in favor of an older one.
    pub fn feed(&mut self, bytes: &Bytes) -> Result<(), Failure> {
        if let Some(segment) = self.segments.pop_front() {
            let is_last = self.segments.is_empty();
            return Ok(self.log.read_segment(&segment.name, bytes, is_last)?);
        }
        if self.next_snapshot().is_none() {
            if let Some(position) = self.next_database() {
                let file = self.databases.remove(position);
                let heap_limit = if self.is_new_cluster() { None } else { self.heap_limit };
                self.database = Some(Database::read(file.name, bytes, heap_limit)?);
            }
            return Ok(());
        }
        while let Some((id, file)) = self.snapshots.pop_front() {
            if !self.is_committed_snapshot(id) {
                continue;
            }
            match snap::read(bytes) {
                Some(snapshot) if snapshot.last == id => self.snapshot = Some(snapshot),
                _ => self.unreadable.push(file.name),
            }
            break;
        }
        Ok(())
    }

    /// Whether the log mentions a snapshot, and all of its entries were committed.
    fn is_committed_snapshot(&self, id: LogId) -> bool {
        self.log.committed_snapshots().any(|committed| committed == id)
    }

    /// Like [`finish_with_state`](Self::finish_with_state), but with all data in memory: the
    /// returned snapshot includes its data.
    ///
    /// # Errors
    /// As for [`finish_with_state`](Self::finish_with_state).
    pub fn finish(self) -> Result<ImportedMember, Refusal> {
        let (mut imported, state) = self.finish_with_state()?;
        if let (Some(snapshot), Some(state)) = (&mut imported.snapshot, state) {
            snapshot.data = state.encode();
        }
        Ok(imported)
    }

    /// Returns the member. If it has v3 data, its snapshot is empty, and the state is returned for
    /// [`DataDirWriter::with_state`](crate::storage::directory::DataDirWriter::with_state). Long
    /// values borrow from the database that was fed.
    ///
    /// # Errors
    /// The WAL, snapshots and database are inconsistent, or an entry cannot be applied.
    pub fn finish_with_state(self) -> Result<(ImportedMember, Option<StateSnapshot>), Refusal> {
        let is_restored = self.is_fresh_from_restore();
        let Self { log, mut snapshot, unreadable, database, .. } = self;
        let marks: Vec<LogId> = log.committed_snapshots().collect();
        let EtcdLog { owner, mut hard_state, mut entries, torn_tail: cut, .. } = log;
        let mut owner = owner.ok_or_else(refusals::no_owner)?;
        let is_from_3_6 =
            translate(&mut entries) || database.as_ref().is_some_and(Database::is_from_3_6);
        let mut base = snapshot.as_ref().map(|snapshot| snapshot.last).unwrap_or_default();
        entries.retain(|entry| entry.index > base.index);
        // After a downgrade to 3.5, a cluster can have v2 keys again.
        let is_v3_only =
            is_restored || is_from_3_6 && !v3::has_v2_keys(snapshot.as_ref(), &entries);
        match &database {
            Some(database) if is_restored => {
                owner.cluster = restored::cluster_id(owner.cluster, &database.state);
                if let Some(store) = database.v2_store()? {
                    owner.cluster = restored::with_v2_store(owner.cluster, &store);
                    // The restored log then adds the members to this store.
                    let (last, conf) = Default::default();
                    snapshot = Some(Snapshot { last, conf, data: store.encode() });
                }
            }
            Some(database) if is_v3_only => {
                let (index, cluster) = (database.state.index, database.members()?);
                let built = membership::snapshot_at(index, &cluster, &marks, &mut entries)?;
                membership::clear_v2_writes(index, &mut entries)?;
                base = snapshot.insert(built).last;
            }
            None if is_v3_only => return Err(refusals::no_database()),
            _ => {}
        }
        if let Some(first) = entries.first().filter(|first| first.index != base.index + 1) {
            return Err(refusals::missing_entries(base.index, first.index, &unreadable));
        }
        let last = entries.last().map_or(base.index, |entry| entry.index);
        if hard_state.commit > last {
            return Err(refusals::truncated_log(hard_state.commit, last));
        }
        let is_used = |found: &EtcdDatabaseState| {
            is_v3_only || found.has_v3_data() || entries.iter().any(v3::is_v3)
        };
        let database = database.map(|database| database.state).filter(is_used);
        entries.iter().try_for_each(|entry| check_entry(entry, database.is_some()))?;
        let Some(mut database) = database else {
            lower_versions(&mut entries);
            return Ok((
                ImportedMember { owner, hard_state, snapshot, entries, cut, v3: None },
                None,
            ));
        };
        database.v3.users = database.v3.users.with_normalized_roles();
        let is_bumped = database.is_bumped;
        let (merged, mut state, summary) =
            v3::merge_snapshot(snapshot.as_ref(), &mut entries, database)?;
        if is_restored {
            restored::mark_raise(&mut state, is_bumped);
        }
        for entry in &mut entries {
            v3::hash_password(owner.cluster, entry);
        }
        // Everything in the database was committed, even if the WAL does not say so yet.
        hard_state.commit = hard_state.commit.max(merged.last.index);
        let snapshot = Some(merged);
        let member =
            ImportedMember { owner, hard_state, snapshot, entries, cut, v3: Some(summary) };
        Ok((member, Some(state)))
    }
}

fn check_entry(entry: &Entry, has_database: bool) -> Result<(), Refusal> {
    let read = match entry.kind {
        EntryKind::Normal if entry.data.is_empty() => return Ok(()),
        EntryKind::Normal => match EntryRequest::decode(&entry.data) {
            Ok(EntryRequest::V3(_)) if !has_database => Err("its v3 database is missing".into()),
            Ok(_) => Ok(()),
            Err(error) => Err(alloc::format!("{error}")),
        },
        EntryKind::ConfChange => match ConfChange::decode(entry.data.clone()) {
            Ok(change) if change.node == MemberId(0) => Err("it names no member".into()),
            Ok(_) => Ok(()),
            Err(error) => Err(alloc::format!("{error}")),
        },
    };
    read.map_err(|cause| refusals::unsupported_entry(entry.index, &cause))
}

/// The files of one kind, with the two numbers from their names.
fn files<'a>(
    listing: &'a [DirEntry],
    folder: EtcdSubdir,
    extension: &'static str,
) -> impl Iterator<Item = ((u64, u64), EtcdFile)> + 'a {
    listing.iter().filter(|entry| !entry.is_dir).filter_map(move |entry| {
        let (first, second) = entry.name.strip_suffix(extension)?.split_once('-')?;
        let number = |hex: &str| u64::from_str_radix(hex, 16).ok().filter(|_| hex.len() == 16);
        let file = EtcdFile { folder, name: entry.name.clone(), len: entry.len };
        Some(((number(first)?, number(second)?), file))
    })
}
