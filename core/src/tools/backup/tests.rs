//! Tests intact, truncated and corrupt backups, and what is restored from them.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use proptest::prelude::*;
use sha2::{Digest as _, Sha256};

use super::{
    BackupError, BackupHeader, BackupReader, BackupWriter, CHUNK_BYTES, RestoredMember,
    RevisionBump, decode, decode_etcd,
};
use crate::base::error::Refusal;
use crate::base::id::{ClusterId, LogId, MemberId};
use crate::base::sha256::portable;
use crate::base::time::WallTime;
use crate::config::{Config, Settings};
use crate::proto::auth::RoleRequest;
use crate::proto::kv::PutRequest;
use crate::state::cluster::Cluster;
use crate::state::cluster::list::InitialCluster;
use crate::state::entry::conf_change::ConfChange;
use crate::state::machine::fixture::{READ, READWRITE, TestState, WRITE, permit};
use crate::state::v2::store::{Store, StoreImage, Ttl};
use crate::state::v3::keyspace::Keyspace;
use crate::storage::dump::StateSnapshot;

const INITIAL_CLUSTER: &str = "a=http://a:1,b=http://b:1,c=http://c:1";

fn header(index: u64) -> BackupHeader {
    BackupHeader {
        id: [0xb5; 16],
        member: MemberId(7),
        cluster: ClusterId(9),
        last: LogId { term: 3, index: 40 },
        store_index: index,
        taken: WallTime::from_unix_nanos(1_400_000_000_500_000_000),
        len: 0,
    }
}

fn file(dump: &[u8]) -> Vec<u8> {
    BackupWriter::new(header(1), Bytes::copy_from_slice(dump)).flatten().collect()
}

fn read(file: &[u8]) -> Result<(BackupHeader, Bytes), BackupError> {
    let mut reader = BackupReader::keeping();
    reader.push(file)?;
    reader.finish()
}

proptest! {
    #[test]
    fn backup_round_trips_in_any_chunking(
        len in 0..3 * CHUNK_BYTES,
        cuts in prop::collection::vec(any::<prop::sample::Index>(), 0..8),
    ) {
        let dump: Vec<u8> = (0..len).map(|at| at as u8).collect();
        let file = file(&dump);
        let mut cuts: Vec<usize> = cuts.iter().map(|cut| cut.index(file.len())).collect();
        cuts.push(file.len());
        cuts.sort_unstable();
        let mut reader = BackupReader::keeping();
        let mut from = 0;
        for to in cuts {
            reader.push(&file[from..to]).unwrap();
            from = to;
        }
        let (found, decoded) = reader.finish().unwrap();
        prop_assert_eq!(found, BackupHeader { len: len as u64, ..header(1) });
        prop_assert_eq!(&decoded[..], &dump[..]);
    }

    #[test]
    fn corruption_is_reported_with_its_offset(
        len in 1..3 * CHUNK_BYTES,
        position in any::<prop::sample::Index>(),
        bit in 0..8,
    ) {
        let mut file = file(&Vec::from_iter((0..len).map(|at| at as u8)));
        let at = position.index(file.len());
        file[at] ^= 1_u8 << bit;
        let damage = read(&file).unwrap_err();
        match damage {
            BackupError::Foreign => prop_assert!(at < 8),
            BackupError::Version(_) => prop_assert!((8..12).contains(&at)),
            BackupError::Checksum { at: from, len } => {
                prop_assert!((from..from + len).contains(&(at as u64)), "{damage}");
            }
            _ => prop_assert!(false, "{damage}"),
        }
    }

    #[test]
    fn truncation_is_reported_with_missing_length(
        len in 1..3 * CHUNK_BYTES,
        position in any::<prop::sample::Index>(),
    ) {
        let file = file(&Vec::from_iter((0..len).map(|at| at as u8)));
        let at = position.index(file.len());
        let missing = match at {
            // Until the header has been read, the length of the rest is unknown.
            0..92 => 92 - at,
            _ => file.len() - at,
        };
        let expected = BackupError::Short { at: at as u64, missing: missing as u64 };
        prop_assert_eq!(read(&file[..at]), Err(expected));
    }
}

#[test]
fn trailing_data_is_refused() {
    let mut file = file(b"{}");
    let at = file.len() as u64;
    file.push(0);
    assert_eq!(read(&file), Err(BackupError::Long { at }));
    let refusal = BackupError::Long { at }.to_refusal("b");
    assert!(refusal.message.contains(&format!("offset {at}")) && refusal.hints.len() == 2);
}

/// The store of a cluster with the same `-initial-cluster`, which has run for a while.
fn old_cluster() -> (BackupHeader, Bytes, Store, Cluster) {
    let list = InitialCluster::parse(INITIAL_CLUSTER).unwrap();
    let mut store = Store::new();
    let mut cluster = Cluster::default();
    for entry in list.bootstrap_entries("etcd-cluster") {
        let change = ConfChange::decode(entry.data).unwrap();
        cluster.apply_change(&change, &mut store).unwrap();
    }
    store.set_identity(Bytes::from_static(b"0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f"));
    store.create("/0/removed_members/5", Some(b""), None).unwrap();
    store.create("/0/version", Some(b"3.4.0"), None).unwrap();
    store.create("/1/key", Some(b"value"), None).unwrap();
    store.create("/2/users/root", Some(b"{}"), None).unwrap();
    store
        .set(
            "/1/late",
            Some(b"x"),
            Ttl { expires: Some(1_500_000_000_000_000_000), ..Ttl::default() },
        )
        .unwrap();
    let image = store.image();
    let cluster_id = list.cluster_id("etcd-cluster");
    let header = BackupHeader { cluster: cluster_id, ..header(image.index()) };
    (header, image.encode(), store, cluster)
}

fn config(name: &str, more: &[(&str, &str)]) -> Config {
    let settings = Settings::new().flag("name", name).flag("initial-cluster", INITIAL_CLUSTER);
    let settings =
        more.iter().fold(settings, |settings, (flag, value)| settings.flag(flag, *value));
    Config::validate(settings, [1; 32]).unwrap()
}

/// Restores a backup with default flags. The returned snapshot has its data.
fn restore(header: &BackupHeader, dump: &[u8], config: &Config) -> Result<RestoredMember, Refusal> {
    let state = decode(header, &Bytes::copy_from_slice(dump))?;
    let (mut restored, state) = super::restore(header, state, config, RevisionBump::ByClock)?;
    restored.content.snapshot.as_mut().unwrap().data = state.encode();
    Ok(restored)
}

fn restore_member(name: &str) -> RestoredMember {
    let (header, dump, ..) = old_cluster();
    restore(&header, &dump, &config(name, &[])).unwrap()
}

fn restore_error(name: &str, more: &[(&str, &str)]) -> Refusal {
    let (header, dump, ..) = old_cluster();
    restore(&header, &dump, &config(name, more)).unwrap_err()
}

/// The error for a state that has a value in place of the members' directory.
fn without_members() -> Refusal {
    let dump = String::from_utf8(Store::new().image().encode().to_vec()).unwrap();
    let dump = dump.replacen("\"Children\":{}", "\"Children\":null", 1);
    restore(&header(0), dump.as_bytes(), &config("a", &[])).unwrap_err()
}

#[test]
fn restored_members_get_the_same_snapshot() {
    let a = restore_member("a").content;
    let b = restore_member("b").content;
    assert_eq!((a.snapshot.clone(), a.hard_state), (b.snapshot, b.hard_state));
    assert_eq!(a.owner.cluster, b.owner.cluster);
    assert_ne!(a.owner.member, b.owner.member);
    let snapshot = a.snapshot.unwrap();
    assert_eq!((snapshot.last, a.hard_state.commit), (LogId { term: 3, index: 40 }, 40));
    assert_eq!(snapshot.conf.voters.len(), 3);
    assert!(snapshot.conf.voters.contains(&a.owner.member));
    assert!(a.entries.is_empty());
}

#[test]
fn restore_keeps_keys_and_replaces_membership() {
    let (header, _, store, cluster) = old_cluster();
    let RestoredMember { content, store_index } = restore_member("a");
    assert_ne!(content.owner.cluster, header.cluster, "though list and token are the same");
    let image = StoreImage::decode(&content.snapshot.unwrap().data).unwrap();
    let new = Cluster::from_image(&image);
    assert!(new.members.keys().all(|id| !cluster.members.contains_key(id)));
    assert_eq!(new.members.len(), 3);
    assert!(new.removed.is_empty() && new.nonce.is_none());
    assert_eq!(new.version.as_deref(), Some("3.4.0"));
    for namespace in ["/1", "/2"] {
        let node = |image: &StoreImage| image.get(namespace, true).unwrap().node;
        assert_eq!(node(&image), node(store.as_image()), "{namespace}");
    }
    assert!(image.index() == store_index && store_index > header.store_index, "the index grows");
}

#[test]
fn restore_merges_permissions_unless_the_cluster_is_migrating() {
    let mut migrating = TestState::with_version("3.5.0").with_auth();
    migrating.must(permit(READ, "a", ""));
    migrating.must(permit(WRITE, "a", ""));
    let restored = |backup: &StateSnapshot| {
        let restored = restore(&header(backup.store.index()), &backup.encode(), &config("a", &[]));
        let content = restored.unwrap().content;
        let state = StateSnapshot::decode(&content.snapshot.unwrap().data).unwrap();
        assert_eq!(state.store.is_migrating(), backup.store.is_migrating());
        let role = state.v3.unwrap().users.role(&RoleRequest { role: "r".into() }).unwrap();
        (content.owner.cluster, Vec::from_iter(role.perm.iter().map(|it| it.perm_type)))
    };
    let backup = StateSnapshot::of(&migrating.state);
    let kept = restored(&backup);
    let merged = restored(&StateSnapshot { store: Store::new().image(), ..backup });
    assert_eq!(merged.1, [READWRITE; 2], "the permissions for `a` alone are merged");
    assert!(kept.0 != merged.0 && kept.1 != merged.1, "{kept:?}");
}

#[test]
fn cluster_id_depends_on_backup_initial_cluster_and_token() {
    let (header, dump, ..) = old_cluster();
    let other = BackupHeader { id: [0xb6; 16], ..header };
    let cluster = |header: &BackupHeader, more: &[(&str, &str)]| {
        restore(header, &dump, &config("a", more)).unwrap().content.owner.cluster
    };
    let one = cluster(&header, &[]);
    assert_ne!(one, cluster(&other, &[]));
    assert_ne!(one, cluster(&header, &[("initial-cluster-token", "another")]));
    assert_ne!(one, cluster(&header, &[("initial-cluster", "a=http://a:1")]));
}

#[test]
fn each_way_to_raise_gives_another_cluster() {
    let (header, dump, ..) = old_cluster();
    let restored = |bump| {
        let state = decode(&header, &dump).unwrap();
        let (member, state) = super::restore(&header, state, &config("a", &[]), bump).unwrap();
        (
            member.content.owner.cluster,
            member.store_index,
            state.store.safeguards().is_raise_pending,
        )
    };
    let [by_clock, kept, exact] =
        [RevisionBump::ByClock, RevisionBump::Exact(0), RevisionBump::Exact(100)].map(restored);
    assert!(by_clock.0 != kept.0 && kept.0 != exact.0 && exact.0 != by_clock.0);
    assert_eq!((by_clock.1, exact.1), (kept.1, kept.1 + 100));
    assert_eq!((by_clock.2, kept.2, exact.2), (true, false, false));
}

#[test]
fn invalid_restore_is_refused_with_hints() {
    let (header, dump, ..) = old_cluster();
    for (refusal, expected) in [
        (restore_error("d", &[]), "d not listed in the initial cluster config"),
        (
            restore_error("a", &[("initial-advertise-peer-urls", "http://b:1")]),
            "a has different advertised URLs in the cluster and advertised peer URLs list",
        ),
        (restore_error("a", &[("initial-cluster", "a=http://a:1,b=http://a:1")]), "duplicate url"),
        (restore(&header, b"{", &config("a", &[])).unwrap_err(), "not a dump of the store"),
        (
            restore(&BackupHeader { store_index: 1, ..header }, &dump, &config("a", &[]))
                .unwrap_err(),
            "its store index does not match its header",
        ),
        (without_members(), "its members cannot be replaced"),
    ] {
        assert!(refusal.message.contains(expected), "{refusal:?}");
        assert!(!refusal.hints.is_empty(), "{refusal:?}");
    }
    restore(&header, &dump, &config("a", &[("initial-advertise-peer-urls", "http://a:1")]))
        .unwrap();
}

#[test]
fn header_is_displayed_as_one_line() {
    let text: String = header(12).to_string();
    assert_eq!(
        text,
        "backup b5b5b5b5b5b5b5b5b5b5b5b5b5b5b5b5 of cluster 9, taken at 2014-05-13T16:53:20.5Z \
         from member 7: log index 40, X-Etcd-Index 12"
    );
}

/// `etcdctl snapshot save` appends a SHA-256 to the database.
#[test]
fn etcd_snapshot_is_restored_if_checksum_matches() {
    let database = include_bytes!("../../../tests/data/etcd-3.4.23/both/db");
    let mut file = [&database[..], &Sha256::digest(database)].concat();
    let (header, state) = decode_etcd("s", &Bytes::from(file.clone()), portable()).unwrap();
    assert!(header.to_string().contains("of etcd"), "{header}");
    let config =
        Config::validate(Settings::new().flag("initial-cluster", "default=http://a:1"), [1; 32]);
    let restored = restore(&header, &state.encode(), &config.unwrap()).unwrap();
    let snapshot = restored.content.snapshot.unwrap();
    let StateSnapshot { store, v3 } = StateSnapshot::decode(&snapshot.data).unwrap();
    assert_eq!((v3.unwrap().keys.revision(), store.safeguards().is_raise_pending), (198, true));

    file[5000] ^= 1;
    for (len, cause) in [(file.len(), "checksum is wrong"), (database.len(), "checksum is missing")]
    {
        let refusal = decode_etcd("s", &Bytes::from(file[..len].to_vec()), portable()).unwrap_err();
        assert!(refusal.message.contains(cause) && refusal.hints.len() == 2, "{refusal:?}");
    }
}

fn large_state() -> StateSnapshot {
    let database = include_bytes!("../../../tests/data/etcd-3.4.23/both/db");
    let mut v3 = crate::storage::etcd::read(&Bytes::from_static(database)).unwrap().v3;
    let mut store = Store::new();
    let mut keys = Keyspace::from_image(v3.keys);
    for number in 0..100 {
        store.set(&format!("/1/{number}"), Some(b"\"v2\""), Ttl::default()).unwrap();
        let key = "hot".into();
        let value = alloc::vec![number; 3000].into();
        keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    }
    v3.keys = keys.image();
    StateSnapshot { store: store.image(), v3: Some(v3) }
}

#[test]
fn streamed_backup_equals_buffered_backup() {
    for state in
        [StateSnapshot::default(), StateSnapshot { v3: None, ..large_state() }, large_state()]
    {
        let dump = state.encode();
        assert_eq!(state.encoded_len(), dump.len() as u64);
        let streamed: Vec<u8> = BackupWriter::streaming(header(1), state).flatten().collect();
        assert!(streamed == file(&dump));
    }
}

#[test]
fn reader_releases_drained_bytes() {
    let dump = large_state().encode();
    let mut reader = BackupReader::keeping();
    let mut drained = Vec::new();
    for chunk in file(&dump).chunks(50_000) {
        reader.push(chunk).unwrap();
        drained.extend(reader.drain());
    }
    assert!(drained == dump && reader.finish().unwrap().1.is_empty());
}
