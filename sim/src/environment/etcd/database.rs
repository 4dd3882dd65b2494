//! etcd's snapshots: the v2 store as JSON in the Raft message, and the bbolt database after it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use quorate_core::base::id::MemberId;
use quorate_core::proto::bbolt::read::Database;
use quorate_core::proto::bbolt::write::{BucketRow, BucketSource, FileLayout};
use quorate_core::proto::kv::KeyValue;
use quorate_core::proto::maintenance::AlarmMember;
use quorate_core::raft::{ConfState, Snapshot};
use quorate_core::state::cluster::Cluster;
use quorate_core::state::cluster::json::{ConfChangeContext, encode_member};
use quorate_core::state::v2::store::{LeaderClock, Store, StoreImage};
use quorate_core::state::v3::keyspace::{Keyspace, RecordImporter};
use serde_json::json;

use super::membership::Membership;
use super::users::{AuthStore, Role, User};
use super::{EtcdState, Fatal, Release};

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

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// The rows of each bucket.
type Buckets = BTreeMap<&'static str, Rows>;

#[derive(Clone)]
struct Row((Vec<u8>, Vec<u8>));

impl BucketRow for Row {
    fn key(&self) -> &[u8] {
        &self.0.0
    }

    fn value_len(&self) -> usize {
        self.0.1.len()
    }

    fn write_value(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.1);
    }
}

/// `leasepb.Lease`
#[derive(Clone, Copy, PartialEq, prost::Message)]
struct LeaseRecord {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
    #[prost(int64, tag = "3")]
    remaining_ttl: i64,
}

impl EtcdState {
    /// The snapshot of this state, without the database.
    pub(super) fn snapshot(&self, conf: ConfState) -> Snapshot {
        let data = match self.release {
            Release::V3_5 => self.membership.store.as_image().encode(),
            Release::V3_6 | Release::V3_7 => {
                Membership::new(&self.cluster().clone()).store.as_image().encode()
            }
        };
        Snapshot { last: self.applied, conf, data }
    }

    /// The database file of this state.
    pub(super) fn database(&self, conf: &ConfState) -> Bytes {
        let sources = self.buckets(conf).into_iter().map(|(name, rows)| BucketSource {
            name,
            rows: rows.into_iter().map(Row).collect::<Vec<_>>().into_iter(),
        });
        let chunks: Vec<Bytes> = FileLayout::new(sources.collect()).write().collect();
        chunks.concat().into()
    }

    fn buckets(&self, conf: &ConfState) -> Buckets {
        let mut buckets: Buckets = BUCKETS.into_iter().map(|name| (name, Rows::new())).collect();
        let mut put = |bucket: &'static str, key: &[u8], value: &[u8]| {
            buckets.entry(bucket).or_default().insert(key.to_vec(), value.to_vec());
        };
        for &(member_id, alarm) in &self.alarms {
            put("alarm", &AlarmMember { member_id, alarm }.encode_to_vec(), b"");
        }
        // The flag is absent until auth is first enabled.
        if self.auth.enabled {
            put("auth", b"authEnabled", &[1]);
        }
        put("auth", b"authRevision", &self.auth.revision.to_be_bytes());
        for (name, role) in &self.auth.roles {
            put("authRoles", name.as_bytes(), &role.encode_to_vec());
        }
        for (name, user) in &self.auth.users {
            put("authUsers", name.as_bytes(), &user.encode_to_vec());
        }
        let keys = self.keys.as_image();
        for row in keys.rows() {
            put("key", row.key(), &row.value().encode_to_vec());
        }
        for lease in keys.leases() {
            let record = LeaseRecord { id: lease.id(), ttl: lease.granted_ttl(), remaining_ttl: 0 };
            put("lease", &record.id.to_be_bytes(), &record.encode_to_vec());
        }
        let cluster = self.cluster();
        if let Some(version) = &cluster.version {
            put("cluster", b"clusterVersion", version.as_bytes());
        }
        for member in cluster.iter() {
            put("members", member.id.to_string().as_bytes(), encode_member(member).as_bytes());
        }
        for id in &cluster.removed {
            put("members_removed", id.to_string().as_bytes(), b"removed");
        }
        let ids = |members: &[MemberId]| members.iter().map(|id| id.0).collect::<Vec<_>>();
        let conf = json!({"voters": ids(&conf.voters), "learners": ids(&conf.learners)});
        put("meta", b"confState", conf.to_string().as_bytes());
        put("meta", b"consistent_index", &self.applied.index.to_be_bytes());
        put("meta", b"term", &self.applied.term.to_be_bytes());
        if keys.compacted() >= 0 {
            let revision = [&keys.compacted().to_be_bytes()[..], b"_", &[0; 8]].concat();
            put("meta", b"finishedCompactRev", &revision);
            put("meta", b"scheduledCompactRev", &revision);
        }
        if self.release >= Release::V3_6 {
            put("meta", b"storageVersion", self.release.cluster().to_string().as_bytes());
        }
        buckets
    }

    /// Replaces the state by a snapshot. Like etcd, this believes whatever it can parse.
    ///
    /// # Errors
    /// etcd panics at this snapshot, or cannot restart with it.
    pub(super) fn install(&mut self, snapshot: &Snapshot, database: &[u8]) -> Result<(), Fatal> {
        let buckets = read_buckets(database)?;
        self.check_meta(&buckets["meta"], snapshot)?;
        self.membership = Arc::new(self.read_membership(&snapshot.data, &buckets)?);
        if let Some(version) = &self.cluster().version {
            self.release.check_cluster_version(version)?;
        }
        self.keys = read_keys(&buckets)?;
        self.auth = Arc::new(AuthStore::from_records(
            buckets["auth"].get(&b"authEnabled"[..]).is_some_and(|flag| flag == &[1]),
            number(&buckets["auth"], "authRevision").unwrap_or(1),
            buckets["authUsers"].values(),
            buckets["authRoles"].values(),
        )?);
        self.alarms.clear();
        for key in buckets["alarm"].keys() {
            let alarm = AlarmMember::decode(&key[..]).map_err(Fatal::new)?;
            self.alarms.insert((alarm.member_id, alarm.alarm));
        }
        self.applied = snapshot.last;
        Ok(())
    }

    fn check_meta(&self, meta: &Rows, snapshot: &Snapshot) -> Result<(), Fatal> {
        // A lower index stops the next restart. A higher one makes the member skip entries.
        let (index, expected) = (number(meta, "consistent_index"), snapshot.last.index);
        if index != Some(expected) {
            return Err(Fatal(format!("snapshot {expected} has the consistent index {index:?}")));
        }
        let has = |key: &str| meta.contains_key(key.as_bytes());
        match meta.get(&b"storageVersion"[..]) {
            Some(version) => {
                self.release.check_cluster_version(&String::from_utf8_lossy(version)).map(drop)
            }
            None if self.release >= Release::V3_6 && !(has("confState") && has("term")) => {
                Err(Fatal::new("the database has neither a storage version nor the fields of 3.5"))
            }
            None => Ok(()),
        }
    }

    fn read_membership(&self, dump: &[u8], buckets: &Buckets) -> Result<Membership, Fatal> {
        serde_json::from_slice::<serde::de::IgnoredAny>(dump)
            .map_err(|error| Fatal(format!("the snapshot's v2 store is not JSON: {error}")))?;
        let mut store = Store::from_image(StoreImage::decode(dump).map_err(Fatal)?);
        // etcd drops the fields that it does not know.
        store.set_identity(Bytes::new());
        store.set_leader_clock(LeaderClock::default());
        if self.release == Release::V3_5 {
            return Ok(Membership { cluster: Cluster::from_image(store.as_image()), store });
        }
        let recursive = false;
        let keys = store.as_image().read("/1", recursive);
        if keys.is_ok_and(|event| !event.node.nodes.is_empty()) {
            return Err(Fatal::new("the snapshot's v2 store has keys"));
        }
        let decode = |json: &Vec<u8>| ConfChangeContext::decode(json).map(|record| record.member);
        let members: Result<Cluster, _> = buckets["members"].values().map(decode).collect();
        let mut cluster = members.map_err(Fatal::new)?;
        for id in buckets["members_removed"].keys() {
            let id = MemberId::parse_hex(&String::from_utf8_lossy(id));
            cluster.removed.insert(id.ok_or_else(|| Fatal::new("a removed ID is malformed"))?);
        }
        let version = buckets["cluster"].get(&b"clusterVersion"[..]);
        cluster.version = version.map(|version| String::from_utf8_lossy(version).into_owned());
        Ok(Membership::new(&cluster))
    }
}

impl AuthStore {
    /// Reads users and roles in the form in which etcd stores them.
    ///
    /// # Errors
    /// A record is malformed.
    pub(crate) fn from_records(
        enabled: bool,
        revision: u64,
        users: impl Iterator<Item = impl AsRef<[u8]>>,
        roles: impl Iterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Self, Fatal> {
        let mut auth = Self { enabled, revision, ..Self::default() };
        for record in users {
            let mut user = User::decode(record.as_ref()).map_err(Fatal::new)?;
            user.options.get_or_insert_default();
            auth.users.insert(user.name.clone(), user);
        }
        for record in roles {
            let role = Role::decode(record.as_ref()).map_err(Fatal::new)?;
            auth.roles.insert(role.name.clone(), role);
        }
        Ok(auth)
    }
}

fn read_buckets(file: &[u8]) -> Result<Buckets, Fatal> {
    let database = Database::open(file).map_err(Fatal::new)?;
    let mut buckets = Buckets::new();
    for name in BUCKETS {
        let rows = buckets.entry(name).or_default();
        let bucket = database.bucket(name.as_bytes()).map_err(Fatal::new)?;
        for pair in bucket.into_iter().flat_map(|bucket| bucket.pairs()) {
            let (key, value) = pair.map_err(Fatal::new)?;
            rows.insert(key.to_vec(), value.to_vec());
        }
    }
    Ok(buckets)
}

fn read_keys(buckets: &Buckets) -> Result<Keyspace, Fatal> {
    let marks = ["finishedCompactRev", "scheduledCompactRev"];
    let compacted = marks.into_iter().filter_map(|mark| number(&buckets["meta"], mark)).max();
    let mut records = RecordImporter::new(compacted.map_or(-1, u64::cast_signed));
    for (key, value) in &buckets["key"] {
        let part = |at: usize| Some(i64::from_be_bytes(*key.get(at..)?.first_chunk()?));
        let id = part(0).zip(part(9)).ok_or_else(|| Fatal::new("a revision is malformed"))?;
        let kv = KeyValue::decode(&value[..]).map_err(Fatal::new)?;
        records.add(id, key.get(17) == Some(&b't'), kv).map_err(Fatal::new)?;
    }
    for record in buckets["lease"].values() {
        let lease = LeaseRecord::decode(&record[..]).map_err(Fatal::new)?;
        records.lease(lease.id, lease.ttl, lease.remaining_ttl);
    }
    Ok(Keyspace::from_image(records.finish().map_err(Fatal::new)?.0))
}

/// The big-endian number at the start of a value.
fn number(rows: &Rows, key: &str) -> Option<u64> {
    rows.get(key.as_bytes())?.first_chunk().copied().map(u64::from_be_bytes)
}
