//! The database of etcd 3.4, written from the state of a member.
//!
//! It is a file of [`bolt`](crate::bolt). etcd can start from it, and takes it with snapshots.
//!
//! | bucket | key | value |
//! |---|---|---|
//! | `alarm` | the alarm, in protobuf | |
//! | `auth` | `authEnabled` | 1 or 0, as a byte |
//! | | `authRevision` | a number |
//! | `authRoles`, `authUsers` | the name | the role or user, in protobuf |
//! | `cluster` | `clusterVersion` | as text |
//! | `key` | [the revision](keyspace::Row::key) | the key, in protobuf |
//! | `lease` | the ID | the lease, in protobuf |
//! | `members` | the ID, as text | the member, in JSON |
//! | `members_removed` | the ID, as text | `removed` |
//! | `meta` | `consistent_index` | the index of the last applied entry |
//! | | `finishedCompactRev`, `scheduledCompactRev` | the revision of the last compaction |
//!
//! Numbers have 8 bytes, the highest first.

use alloc::string::ToString as _;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use crate::alarms::Alarms;
use crate::bolt::write::{self, Bucket};
use crate::cluster::Cluster;
use crate::cluster::json::encode_member;
use crate::keyspace::{self, Lease};
use crate::users;

/// The buckets, ordered by name.
const BUCKETS: [&str; 10] = [
    "alarm",
    "auth",
    "authRoles",
    "authUsers",
    "cluster",
    "key",
    "lease",
    "members",
    "members_removed",
    "meta",
];

/// The database, laid out but not written.
pub type File = write::File<Rows>;
/// The bytes of the database.
pub type Pieces = write::Pieces<Rows>;

/// What the database has.
#[derive(Clone, Debug)]
pub struct Contents {
    /// The keys and leases.
    pub keys: keyspace::Image,
    /// The users and roles.
    pub users: users::Image,
    /// The alarms.
    pub alarms: Arc<Alarms>,
    /// The members.
    pub cluster: Arc<Cluster>,
    /// The index of the last applied entry.
    pub index: u64,
}

impl Contents {
    /// Lays the database out. This takes time in proportion to the number of keys and revisions.
    pub fn lay_out(&self) -> File {
        file(|bucket| self.rows(bucket))
    }

    fn rows(&self, bucket: &str) -> Rows {
        let Self { keys, users, alarms, cluster, index } = self;
        match bucket {
            "alarm" => few(alarms.iter().map(|alarm| (alarm.encode_to_vec(), Vec::new()))),
            "auth" => few([
                (b"authEnabled".to_vec(), vec![u8::from(users.enabled())]),
                (b"authRevision".to_vec(), users.revision().to_be_bytes().to_vec()),
            ]),
            "authRoles" => few(users.role_records()),
            "authUsers" => few(users.user_records()),
            "cluster" => {
                let version = cluster.version.as_ref();
                few(version.map(|version| (b"clusterVersion".to_vec(), version.clone().into())))
            }
            "key" => Rows::Keys(keys.rows()),
            "lease" => {
                let mut leases: Vec<Grant> =
                    keys.leases().map(|lease| Grant::of(lease, keys)).collect();
                leases.sort_unstable_by_key(|lease| lease.key);
                Rows::Leases(leases.into_iter())
            }
            "members" => {
                let record = |member| encode_member(member).into_bytes();
                few(cluster.iter().map(|member| (member.id.to_string().into(), record(member))))
            }
            "members_removed" => {
                few(cluster.removed.iter().map(|id| (id.to_string().into(), b"removed".to_vec())))
            }
            _ => meta(*index, keys.compacted()),
        }
    }
}

/// The smallest database that etcd takes with a snapshot of the entries up to `index`. Without the
/// database or its index, a member of etcd crashes, or cannot be restarted.
pub fn smallest(index: u64) -> Bytes {
    let file = file(|bucket| if bucket == "meta" { meta(index, -1) } else { few([]) });
    file.write().collect::<Vec<_>>().concat().into()
}

fn file(rows: impl Fn(&str) -> Rows) -> File {
    File::new(BUCKETS.map(|name| Bucket { name, rows: rows(name) }).into())
}

fn meta(index: u64, compacted: i64) -> Rows {
    let mut rows = vec![(b"consistent_index".to_vec(), index.to_be_bytes().to_vec())];
    if compacted >= 0 {
        let revision = [&compacted.to_be_bytes()[..], b"_", &[0; 8]].concat();
        rows.push((b"finishedCompactRev".to_vec(), revision.clone()));
        rows.push((b"scheduledCompactRev".to_vec(), revision));
    }
    few(rows)
}

fn few(rows: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> Rows {
    let mut rows: Vec<_> = rows.into_iter().collect();
    rows.sort_unstable();
    Rows::Few(rows.into_iter())
}

/// The rows of a bucket.
#[derive(Clone, Debug)]
pub enum Rows {
    /// Keys.
    Keys(keyspace::Rows),
    /// Leases.
    Leases(vec::IntoIter<Grant>),
    /// Others, of which there are few.
    Few(vec::IntoIter<(Vec<u8>, Vec<u8>)>),
}

impl Iterator for Rows {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        match self {
            Self::Keys(rows) => rows.next().map(Row::Key),
            Self::Leases(rows) => rows.next().map(Row::Lease),
            Self::Few(rows) => rows.next().map(|(key, value)| Row::Other(key, value)),
        }
    }
}

/// A row of any bucket.
#[derive(Clone)]
pub enum Row {
    /// A change of a key.
    Key(keyspace::Row),
    /// A lease.
    Lease(Grant),
    /// Another key with its value.
    Other(Vec<u8>, Vec<u8>),
}

impl write::Row for Row {
    fn key(&self) -> &[u8] {
        match self {
            Self::Key(row) => row.key(),
            Self::Lease(lease) => &lease.key,
            Self::Other(key, _) => key,
        }
    }

    fn value_len(&self) -> usize {
        match self {
            Self::Key(row) => row.encoded_len(),
            Self::Lease(lease) => lease.record.encoded_len(),
            Self::Other(_, value) => value.len(),
        }
    }

    fn write_value(&self, out: &mut Vec<u8>) {
        match self {
            Self::Key(row) => row.value().encode_raw(out),
            Self::Lease(lease) => lease.record.encode_raw(out),
            Self::Other(_, value) => out.extend_from_slice(value),
        }
    }
}

/// A lease. Its keys are not stored with it, because they name it.
#[derive(Clone, Copy, Debug)]
pub struct Grant {
    key: [u8; 8],
    record: LeaseRecord,
}

/// A lease as etcd stores it: `leasepb.Lease`.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct LeaseRecord {
    #[prost(int64, tag = "1")]
    pub(crate) id: i64,
    #[prost(int64, tag = "2")]
    pub(crate) ttl: i64,
    #[prost(int64, tag = "3")]
    pub(crate) remaining_ttl: i64,
}

impl Grant {
    fn of(lease: &Lease, keys: &keyspace::Image) -> Self {
        let (id, ttl, remaining_ttl) = (lease.id(), lease.granted_ttl(), keys.remaining_ttl(lease));
        Self { key: id.to_be_bytes(), record: LeaseRecord { id, ttl, remaining_ttl } }
    }
}

#[cfg(test)]
mod tests;
