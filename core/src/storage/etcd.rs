//! Reads the v3 state and the members from etcd's bbolt database, for imports and restores.

mod header;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use bytes::Bytes;
use prost::Message as _;

use super::dump::V3State;
use super::error::{DecodeError, corrupt};
use crate::base::id::MemberId;
use crate::proto::bbolt::read::{BoltError, Bucket, Database};
use crate::proto::kv::KeyValue;
use crate::proto::maintenance::{AlarmAction, AlarmMember, AlarmRequest};
use crate::state::cluster::Cluster;
use crate::state::cluster::json::ConfChangeContext;
use crate::state::cluster::version::Version;
use crate::state::v3::alarms::Alarms;
use crate::state::v3::auth;
use crate::state::v3::keyspace::RecordImporter;
use crate::storage::etcd_db::{DowngradeRecord, LeaseRecord};
pub(crate) use header::DatabaseHeader;
pub use header::consistent_index;

/// The latest storage version whose format this release knows.
const LATEST_FORMAT: Version = Version::new(3, 7, 0);

/// The content of an etcd database.
#[derive(Clone, Debug)]
pub struct EtcdDatabaseState {
    /// The consistent index: the database reflects all log entries up to it.
    pub index: u64,
    /// The keys, leases, users and alarms.
    pub v3: V3State,
    /// The number of missing leases that keys refer to. See [`RecordImporter::finish`].
    pub missing_leases: usize,
    /// Whether the last revision is that of `etcdutl snapshot restore --bump-revision`.
    pub(crate) is_bumped: bool,
}

impl EtcdDatabaseState {
    /// Whether clients have ever written with the v3 API.
    pub fn has_v3_data(&self) -> bool {
        let V3State { keys, users, alarms } = &self.v3;
        let has_leases = keys.leases().next().is_some();
        keys.revision() > 1 || has_leases || users.revision() > 1 || alarms.iter().next().is_some()
    }
}

/// Reads an etcd database.
///
/// # Errors
/// The database is damaged, or has the format of a later etcd than 3.7.
pub fn read(file: &Bytes) -> Result<EtcdDatabaseState, DecodeError> {
    read_with(file, RecordImporter::new, |_| Ok(()))
}

/// Like [`read`], for a member that must stay equal to etcd members: see [`RecordImporter::exact`].
/// `check_heap` gets the bytes that the keys take on the heap so far, and can end the reading.
pub(crate) fn read_exact<E: From<DecodeError>>(
    file: &Bytes,
    check_heap: impl Fn(u64) -> Result<(), E>,
) -> Result<EtcdDatabaseState, E> {
    read_with(file, RecordImporter::exact, check_heap)
}

fn read_with<E: From<DecodeError>>(
    file: &Bytes,
    importer: fn(i64) -> RecordImporter,
    check_heap: impl Fn(u64) -> Result<(), E>,
) -> Result<EtcdDatabaseState, E> {
    // The records of a later etcd may mean something else.
    if let Some(version) = storage_version(file).filter(|it| it.without_patch() > LATEST_FORMAT) {
        let message = format!(
            "its storageVersion is {version}, but this release reads only up to {LATEST_FORMAT}"
        );
        return Err(DecodeError::LaterFormat(message).into());
    }
    let database = Database::open(file).map_err(corrupt)?;
    let meta = read_bucket(&database, "meta")?;
    let meta = |name: &str| meta.get(name.as_bytes()).copied();
    let number = |bytes: &[u8]| bytes.first_chunk().copied().map(u64::from_be_bytes);
    // etcd would complete an interrupted compaction at its next start.
    let compactions = ["finishedCompactRev", "scheduledCompactRev"].into_iter().filter_map(meta);
    let compacted = compactions.filter_map(|id| Some(number(id)?.cast_signed())).max();

    let (mut records, mut bump) = (importer(compacted.unwrap_or(-1)), None);
    for pair in open_bucket(&database, "key")?.into_iter().flat_map(|bucket| bucket.pairs()) {
        let (id, record) = pair.map_err(corrupt)?;
        let (id, is_tombstone) =
            parse_revision_key(id).ok_or_else(|| corrupt("a key has an impossible revision"))?;
        if record.is_empty() && compacted.is_some_and(|compacted| id.0 <= compacted) {
            records.add_bump(id).map_err(corrupt)?;
            bump = Some(id.0);
            continue;
        }
        let kv = KeyValue::decode(file.slice_ref(record));
        let kv =
            kv.map_err(|error| corrupt(format!("the record of revision {}: {error}", id.0)))?;
        records.add(id, is_tombstone, kv).map_err(corrupt)?;
        check_heap(records.index_bytes())?;
    }
    for lease in read_bucket(&database, "lease")?.into_values() {
        let lease =
            LeaseRecord::decode(lease).map_err(|error| corrupt(format!("a lease: {error}")))?;
        records.lease(lease.id, lease.ttl, lease.remaining_ttl);
    }
    let (keys, missing_leases) = records.finish().map_err(corrupt)?;
    check_heap(keys.memory_bytes() - keys.lease_bytes())?;

    let auth = read_bucket(&database, "auth")?;
    let enabled = auth.get(&b"authEnabled"[..]).is_some_and(|on| *on == [1]);
    let revision = auth.get(&b"authRevision"[..]).and_then(|revision| number(revision));
    let users = read_bucket(&database, "authUsers")?.into_values();
    let roles = read_bucket(&database, "authRoles")?.into_values();
    let users =
        auth::UsersImage::from_etcd_records(enabled, revision.unwrap_or(0).max(1), users, roles);
    let users = users.map_err(corrupt)?;

    let mut alarms = Alarms::default();
    for raised in read_bucket(&database, "alarm")?.into_keys() {
        let raised =
            AlarmMember::decode(raised).map_err(|error| corrupt(format!("an alarm: {error}")))?;
        let AlarmMember { member_id, alarm } = raised;
        alarms.apply(&AlarmRequest { action: AlarmAction::Activate.into(), member_id, alarm });
    }
    let index = meta("consistent_index").and_then(number).unwrap_or_default();
    let is_bumped = bump == Some(keys.revision());
    Ok(EtcdDatabaseState { index, v3: V3State { keys, users, alarms }, missing_leases, is_bumped })
}

/// The storage version, which etcd records from 3.6 on. [`read`] reports a damaged database.
pub(crate) fn storage_version(file: &[u8]) -> Option<Version> {
    let meta = read_bucket(&Database::open(file).ok()?, "meta").ok()?;
    Version::parse(str::from_utf8(meta.get(&b"storageVersion"[..])?).ok()?)
}

/// The cluster version. Before etcd 3.6, the v2 store has the one that counts.
pub(crate) fn cluster_version(file: &[u8]) -> Option<String> {
    Some(str::from_utf8(cluster_row(file, "clusterVersion")?).ok()?.into())
}

/// The version to which etcd is downgrading the cluster, if it is.
pub(crate) fn downgrade_target(file: &[u8]) -> Option<String> {
    let record: DowngradeRecord = serde_json::from_slice(cluster_row(file, "downgrade")?).ok()?;
    record.enabled.then_some(record.target)
}

fn cluster_row<'a>(file: &'a [u8], key: &str) -> Option<&'a [u8]> {
    read_bucket(&Database::open(file).ok()?, "cluster").ok()?.get(key.as_bytes()).copied()
}

/// Reads the members and the removed IDs. Before etcd 3.6, these buckets are not reliable.
pub(crate) fn read_members(file: &[u8]) -> Result<Cluster, DecodeError> {
    let database = Database::open(file).map_err(corrupt)?;
    let members = read_bucket(&database, "members")?.into_values();
    let members = members.map(|json| ConfChangeContext::decode(json).map(|record| record.member));
    let cluster: Result<Cluster, _> = members.collect();
    let mut cluster = cluster.map_err(|error| corrupt(format!("a member: {error}")))?;
    for id in read_bucket(&database, "members_removed")?.into_keys() {
        let id = str::from_utf8(id).ok().and_then(MemberId::parse_hex);
        cluster.removed.insert(id.ok_or_else(|| corrupt("a removed member has an invalid ID"))?);
    }
    Ok(cluster)
}

fn open_bucket<'a>(database: &Database<'a>, name: &str) -> Result<Option<Bucket<'a>>, DecodeError> {
    database.bucket(name.as_bytes()).map_err(corrupt)
}

/// Reads a small bucket. A missing bucket is empty, because older etcd releases lack some.
fn read_bucket<'a>(
    database: &Database<'a>,
    name: &str,
) -> Result<BTreeMap<&'a [u8], &'a [u8]>, DecodeError> {
    let bucket = open_bucket(database, name)?;
    let all: Result<_, BoltError> = bucket.into_iter().flat_map(|bucket| bucket.pairs()).collect();
    all.map_err(corrupt)
}

/// Parses a key of the `key` bucket: the revision, `_`, the sub-revision, and `t` for a tombstone.
fn parse_revision_key(key: &[u8]) -> Option<((i64, i64), bool)> {
    let (revision, rest) = key.split_first_chunk()?;
    let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk()?;
    let id = (i64::from_be_bytes(*revision), i64::from_be_bytes(*sub));
    matches!(mark, b"" | b"t").then_some((id, mark == b"t"))
}

#[cfg(test)]
mod tests;
