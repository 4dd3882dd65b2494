//! Reads the directory of one member that moves to Quorate while the others keep running etcd.
//!
//! Unlike an import, this changes no entry after the database's last one. The other members have
//! the same entries, and this member may have to send them.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{Database, EtcdDirReader, check_entry};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::LogId;
use crate::base::units::format_bytes;
use crate::raft::Snapshot;
use crate::state::cluster::record::VERSION_KEY;
use crate::state::cluster::version::{FIRST_UNSUPPORTED, Version};
use crate::state::v2::store::{Command, Store, Verb};
use crate::storage::dump::StateSnapshot;
use crate::storage::error::DecodeError;
use crate::storage::etcd::{self, DatabaseHeader, EtcdDatabaseState};
use crate::storage::etcd_dir::log::EtcdLog;
use crate::storage::etcd_dir::translate::translate;
use crate::storage::etcd_dir::{ImportedMember, membership, refusals, v3};

/// The lowest cluster version with which Quorate shares v3 data.
const OLDEST_VERSION: Version = Version::new(3, 5, 0);

/// The version of a new cluster until all its members have started.
const PROVISIONAL_VERSION: Version = Version::new(3, 0, 0);

const IMPORT_HINT: &str = "or stop all members, and move each with 'quorate import'";

impl EtcdDirReader {
    /// Prepares for [`finish_migration`](Self::finish_migration), before any file is fed. The reader
    /// then drops the v3 requests that `database` reflects, so that a large log takes little memory.
    ///
    /// With `includes_restore`, a restore migrates too. The snapshot of a cluster that has finished
    /// its migration does not: it has version 3.4.
    pub(crate) fn begin_migration(
        &mut self,
        database: &[u8],
        heap_limit: Option<u64>,
        includes_restore: bool,
    ) {
        if let Ok(header) = DatabaseHeader::read(database) {
            self.log.applied = header.index;
            self.migrates_restore =
                includes_restore && header.cluster_version >= Some(OLDEST_VERSION);
        }
        self.heap_limit = Some(heap_limit.unwrap_or(u64::MAX));
    }

    /// Returns the member with a [migrating](Store::begin_migration) state. A member of etcd 3.4 or
    /// earlier without v3 data is returned as by [`finish_with_state`](Self::finish_with_state).
    ///
    /// # Errors
    /// Quorate cannot be a member of this cluster, or the files are inconsistent.
    pub(crate) fn finish_migration(
        mut self,
    ) -> Result<(ImportedMember, Option<StateSnapshot>), Refusal> {
        let database = self.database.as_ref().ok_or_else(refusals::no_database)?;
        let header = DatabaseHeader::read(&database.file).map_err(|cause| {
            refusals::unreadable_database(&database.name, &cause).into_refusal()
        })?;
        let version = check_cluster(&header)?;
        if version < OLDEST_VERSION {
            let (member, state) = self.finish_with_state()?;
            return if state.is_some() { Err(too_old(version)) } else { Ok((member, None)) };
        }
        let database = self.database.take().ok_or_else(refusals::no_database)?;
        // Restored members of etcd 3.5 decide the version anew, and the v2 store must equal theirs.
        let awaits_version = self.is_fresh_from_restore() && version == OLDEST_VERSION;
        let base = self.base_snapshot(&database, &header)?;
        let EtcdLog { owner, mut hard_state, mut entries, torn_tail: cut, .. } = self.log;
        let owner = owner.ok_or_else(refusals::no_owner)?;
        let base_index = base.as_ref().map_or(0, |base| base.last.index);
        // The WAL keeps the uncommitted entries that a snapshot of a later term has replaced.
        let base_term = base.as_ref().map_or(0, |base| base.last.term);
        entries.retain(|entry| entry.index > base_index && entry.term >= base_term);
        if let Some(first) = entries.first().filter(|first| first.index != base_index + 1) {
            return Err(refusals::missing_entries(base_index, first.index, &self.unreadable));
        }
        let last = entries.last().map_or(base_index, |entry| entry.index);
        if hard_state.commit > last {
            return Err(refusals::truncated_log(hard_state.commit, last));
        }
        let applied = entries.partition_point(|entry| entry.index <= header.index);
        translate(&mut entries[..applied]);
        entries[..applied].iter().try_for_each(|entry| check_entry(entry, true))?;
        let (snapshot, mut state, summary) =
            v3::merge_snapshot(base.as_ref(), &mut entries, database.state)?;
        let mut store = Store::from_image(state.store);
        if store.as_image().file(VERSION_KEY).is_none() && !awaits_version {
            let value = Bytes::from(format!("{version}"));
            store.apply(&Command { value, ..Command::new(Verb::Put, VERSION_KEY) });
        }
        store.begin_migration();
        state.store = store.image();
        // Everything in the database was committed, even if the WAL does not say so yet.
        hard_state.commit = hard_state.commit.max(snapshot.last.index);
        let (snapshot, v3) = (Some(snapshot), Some(summary));
        Ok((ImportedMember { owner, hard_state, snapshot, entries, cut, v3 }, Some(state)))
    }

    /// The snapshot with the members, from which the log is replayed up to the database's end.
    fn base_snapshot(
        &mut self,
        database: &Database,
        header: &DatabaseHeader,
    ) -> Result<Option<Snapshot>, Refusal> {
        if !database.is_from_3_6() {
            return Ok(self.snapshot.take());
        }
        let cluster = database.members()?;
        let marks: Vec<LogId> = self.log.committed_snapshots().collect();
        let snapshot =
            membership::snapshot_at(header.index, &cluster, &marks, &mut self.log.entries)?;
        // Before 3.6.12, updating a learner makes it a voter in its record, but not in Raft.
        match header.learners.iter().find(|id| snapshot.conf.voters.contains(id)) {
            Some(id) => Err(Refusal::new(format!(
                "etcd's database lists member {id} both as a voter and as a learner"
            ))
            .hint("start etcd again, and stop it with SIGTERM; nothing was changed")
            .hint("if that does not help, remove that member from the cluster and add it again")),
            None => Ok(Some(snapshot)),
        }
    }
}

/// Reads the keys exactly as the other members have them.
pub(super) fn read_database(
    name: &str,
    file: &Bytes,
    heap_limit: u64,
) -> Result<EtcdDatabaseState, Failure> {
    // The error is `None` for the limit.
    let check_heap = |bytes| if bytes > heap_limit { Err(None) } else { Ok(()) };
    etcd::read_exact(file, check_heap).map_err(|cause: Option<DecodeError>| match cause {
        Some(cause) => refusals::unreadable_database(name, &cause),
        None => Failure::new(format!(
            "-migrate-from-etcd: the keys need more than the {} of memory that the store may take",
            format_bytes(heap_limit)
        ))
        .hint(
            "nothing was changed; give this process more memory, or start etcd again and compact",
        ),
    })
}

/// Returns the cluster version, unless it rules out a migration.
fn check_cluster(header: &DatabaseHeader) -> Result<Version, Refusal> {
    let refusal = |message: String, remedy: &str| {
        Refusal::new(format!("-migrate-from-etcd: {message}"))
            .hint(format!("nothing was changed; start etcd again, and {remedy}"))
    };
    if let Some(target) = &header.downgrade_target {
        let cause = format!("a downgrade of the cluster to etcd {target} is in progress");
        if Version::parse(target) >= Some(OLDEST_VERSION) {
            return Err(refusal(cause, "complete the downgrade, or run: quorate downgrade cancel"));
        }
        return Err(Refusal::new(format!("-migrate-from-etcd: {cause}"))
            .hint(
                "nothing was changed, but etcd 3.5 cannot restart during a downgrade. Cancel it at \
                 another member, and ignore the timeout: quorate downgrade cancel",
            )
            .hint(
                "then move the data directory away, and start with etcd's settings: quorate join \
                 -replace -endpoints CLIENT_URL",
            )
            .hint(IMPORT_HINT));
    }
    match header.cluster_version.filter(|version| *version != PROVISIONAL_VERSION) {
        None => Err(refusal(
            "this member of etcd has not learned the version of its cluster yet".into(),
            "stop it once it is healthy",
        )),
        Some(version) if version >= FIRST_UNSUPPORTED => Err(refusal(
            format!(
                "the cluster has version {version}, but Quorate runs only beside etcd 3.5 to 3.7"
            ),
            "downgrade the cluster to 3.7",
        )
        .hint(IMPORT_HINT)),
        Some(version) => Ok(version),
    }
}

fn too_old(version: Version) -> Refusal {
    Refusal::new(format!(
        "-migrate-from-etcd: the cluster has version {version} and v3 data, which Quorate shares \
         only with etcd 3.5 to 3.7"
    ))
    .hint("nothing was changed; start etcd again, and upgrade all members to 3.5 first")
    .hint(IMPORT_HINT)
}
