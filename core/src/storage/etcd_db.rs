//! Writes a member's state as an etcd 3.4 database.
//!
//! The result is a [`bbolt`](crate::proto::bbolt) file that etcd can start from or receive with a
//! snapshot. Numbers are 8 bytes, big-endian.
//!
//! The later fields `term`, `confState`, `downgrade` and `storageVersion` are written only for a
//! follower. A restore adds them, and without a storage version no release refuses the file.
//!
//! | bucket | key | value |
//! |---|---|---|
//! | `alarm` | the alarm, in protobuf | |
//! | `auth` | `authEnabled` | 1 or 0, as a byte |
//! | | `authRevision` | a number |
//! | `authRoles`, `authUsers` | the name | the role or user, in protobuf |
//! | `cluster` | `clusterVersion` | as text |
//! | `key` | [the revision](keyspace::KeyRow::key) | the key-value pair, in protobuf |
//! | `lease` | the ID | the lease, in protobuf |
//! | `members` | the ID, as text | the member, in JSON |
//! | `members_removed` | the ID, as text | `removed` |
//! | `meta` | `consistent_index` | the index of the last applied entry |
//! | | `finishedCompactRev`, `scheduledCompactRev` | the revision of the last compaction |
//! | `quorate_v2` | only in the snapshot for a client: see `v2_bucket.rs` | |

mod v2_bucket;

use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use crate::proto::bbolt::write::{self, BucketSource};
use crate::state::cluster::Cluster;
use crate::state::cluster::json::encode_member;
use crate::state::v2::store::StoreImage;
use crate::state::v3::alarms::Alarms;
use crate::state::v3::auth;
use crate::state::v3::keyspace::{self, Lease};
use v2_bucket::V2Rows;
pub(crate) use v2_bucket::{has_v2_data, read_v2_store};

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

/// The page layout of the database, before any byte is written.
pub(crate) type DatabaseFile = write::FileLayout<BucketRows>;
/// The bytes of the database.
pub(crate) type DatabaseChunks = write::FileChunks<BucketRows>;

/// The state to write to the database.
#[derive(Clone, Debug)]
pub struct DatabaseContents {
    /// The keys and leases.
    pub keys: keyspace::KeyspaceImage,
    /// The users and roles.
    pub users: auth::UsersImage,
    /// The alarms.
    pub alarms: Arc<Alarms>,
    /// The members.
    pub cluster: Arc<Cluster>,
    /// The index of the last applied entry.
    pub index: u64,
}

impl DatabaseContents {
    /// Computes the file layout. Takes time linear in the number of keys and revisions.
    pub fn compute_layout(&self) -> DatabaseFile {
        build_file(|bucket| self.rows(bucket))
    }

    /// Computes the layout of the snapshot for a client, which also has the v2 data in `store`.
    /// Without such data, the file has only etcd's buckets.
    pub(crate) fn compute_snapshot_layout(&self, store: StoreImage) -> DatabaseFile {
        let v2 = has_v2_data(&store).then(|| BucketSource {
            name: v2_bucket::NAME,
            rows: BucketRows::V2(V2Rows::new(store, self.keys.revision())),
        });
        let of_etcd = BUCKETS.map(|name| BucketSource { name, rows: self.rows(name) });
        DatabaseFile::new(of_etcd.into_iter().chain(v2).collect())
    }

    /// Computes the layout for a follower of etcd 3.5 or later. `later_rows` returns the rows that
    /// those releases add to a small bucket.
    pub(super) fn compute_follower_layout(
        &self,
        later_rows: impl Fn(&str) -> Vec<(Vec<u8>, Vec<u8>)>,
    ) -> DatabaseFile {
        build_file(|bucket| {
            if bucket == "key" {
                plant!(SendEmptyDatabase, return sorted_rows([]));
                return BucketRows::Keys(self.keys.rows_for_watches());
            }
            match self.rows(bucket) {
                BucketRows::Few(rows) => sorted_rows(rows.chain(later_rows(bucket))),
                rows => rows,
            }
        })
    }

    fn rows(&self, bucket: &str) -> BucketRows {
        let Self { keys, users, alarms, cluster, index } = self;
        match bucket {
            "alarm" => sorted_rows(alarms.iter().map(|alarm| (alarm.encode_to_vec(), Vec::new()))),
            "auth" => sorted_rows([
                (b"authEnabled".to_vec(), vec![u8::from(users.enabled())]),
                (b"authRevision".to_vec(), users.revision().to_be_bytes().to_vec()),
            ]),
            "authRoles" => sorted_rows(users.role_records()),
            "authUsers" => sorted_rows(users.user_records()),
            "cluster" => {
                let version = cluster.version.clone();
                sorted_rows(version.map(|version| (b"clusterVersion".to_vec(), version.into())))
            }
            "key" => BucketRows::Keys(keys.rows()),
            "lease" => {
                let mut leases: Vec<LeaseRow> =
                    keys.leases().map(|lease| LeaseRow::of(lease, keys)).collect();
                leases.sort_unstable_by_key(|lease| lease.key);
                BucketRows::Leases(leases.into_iter())
            }
            "members" => {
                sorted_rows(cluster.iter().map(|member| {
                    (member.id.to_string().into(), encode_member(member).into_bytes())
                }))
            }
            "members_removed" => sorted_rows(
                cluster.removed.iter().map(|id| (id.to_string().into(), b"removed".to_vec())),
            ),
            _ => meta_rows(*index, keys.compacted()),
        }
    }
}

/// Returns the smallest database that etcd accepts with a snapshot at `index`. Without the database
/// or its index, an etcd member crashes or cannot restart.
pub fn minimal(index: u64) -> Bytes {
    let file =
        build_file(|bucket| if bucket == "meta" { meta_rows(index, -1) } else { sorted_rows([]) });
    file.write().collect::<Vec<_>>().concat().into()
}

fn build_file(rows: impl Fn(&str) -> BucketRows) -> DatabaseFile {
    DatabaseFile::new(BUCKETS.map(|name| BucketSource { name, rows: rows(name) }).into())
}

fn meta_rows(index: u64, compacted: i64) -> BucketRows {
    let mut rows = vec![(b"consistent_index".to_vec(), index.to_be_bytes().to_vec())];
    if compacted >= 0 {
        let revision = [&compacted.to_be_bytes()[..], b"_", &[0; 8]].concat();
        rows.push((b"finishedCompactRev".to_vec(), revision.clone()));
        rows.push((b"scheduledCompactRev".to_vec(), revision));
    }
    sorted_rows(rows)
}

fn sorted_rows(rows: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> BucketRows {
    let mut rows: Vec<_> = rows.into_iter().collect();
    rows.sort_unstable();
    BucketRows::Few(rows.into_iter())
}

/// The rows of a bucket.
#[derive(Clone, Debug)]
pub enum BucketRows {
    /// The `key` bucket.
    Keys(keyspace::KeyRows),
    /// The `lease` bucket.
    Leases(vec::IntoIter<LeaseRow>),
    /// The bucket of the v2 store.
    V2(V2Rows),
    /// Any other bucket, which is small enough to be built in memory.
    Few(vec::IntoIter<(Vec<u8>, Vec<u8>)>),
}

impl Iterator for BucketRows {
    type Item = DatabaseRow;

    fn next(&mut self) -> Option<DatabaseRow> {
        match self {
            Self::Keys(rows) => rows.next().map(DatabaseRow::Key),
            Self::Leases(rows) => rows.next().map(DatabaseRow::Lease),
            Self::V2(rows) => rows.next().map(|(key, value)| DatabaseRow::Other(key, value)),
            Self::Few(rows) => rows.next().map(|(key, value)| DatabaseRow::Other(key, value)),
        }
    }
}

/// A row of any bucket.
#[derive(Clone)]
pub enum DatabaseRow {
    /// A change of a key.
    Key(keyspace::KeyRow),
    /// A lease.
    Lease(LeaseRow),
    /// The key and value of a row in any other bucket.
    Other(Vec<u8>, Vec<u8>),
}

impl write::BucketRow for DatabaseRow {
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
            Self::Key(row) => row.write_value(out),
            Self::Lease(lease) => lease.record.encode_raw(out),
            Self::Other(_, value) => out.extend_from_slice(value),
        }
    }
}

/// A row of the `lease` bucket. It lists no keys, because each key stores its lease ID.
#[derive(Clone, Copy, Debug)]
pub struct LeaseRow {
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

/// The row `downgrade` of the `cluster` bucket, in JSON.
#[derive(Serialize, Deserialize)]
pub(super) struct DowngradeRecord {
    #[serde(rename = "target-version")]
    pub(super) target: String,
    pub(super) enabled: bool,
}

impl LeaseRow {
    fn of(lease: &Lease, keys: &keyspace::KeyspaceImage) -> Self {
        let id = lease.id();
        let remaining_ttl = keys.remaining_ttl(lease);
        let record = LeaseRecord { id, ttl: lease.granted_ttl(), remaining_ttl };
        Self { key: id.to_be_bytes(), record }
    }
}

#[cfg(test)]
mod tests;
