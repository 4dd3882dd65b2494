//! Backups that are whole, cut or damaged, and what is restored from them.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use proptest::prelude::*;
use sha2::{Digest as _, Sha256};

use super::{Damage, Head, PIECE, Pieces, Reader, Restored, read_etcd, restore};
use crate::base::error::Refusal;
use crate::base::id::{ClusterId, LogId, MemberId};
use crate::base::time::Wall;
use crate::cluster::Cluster;
use crate::cluster::list::InitialCluster;
use crate::config::{Config, Settings};
use crate::entry::conf_change::ConfChange;
use crate::keyspace::Keyspace;
use crate::messages::kv::PutRequest;
use crate::storage::dump::Dump;
use crate::store::{Image, Store, Ttl};

const LIST: &str = "a=http://a:1,b=http://b:1,c=http://c:1";

fn head(index: u64) -> Head {
    Head {
        id: [0xb5; 16],
        member: MemberId(7),
        cluster: ClusterId(9),
        last: LogId { term: 3, index: 40 },
        store_index: index,
        taken: Wall::from_unix_nanos(1_400_000_000_500_000_000),
        len: 0,
    }
}

fn file(dump: &[u8]) -> Vec<u8> {
    Pieces::new(head(1), Bytes::copy_from_slice(dump)).flatten().collect()
}

fn read(file: &[u8]) -> Result<(Head, Bytes), Damage> {
    let mut reader = Reader::keeping();
    reader.push(file)?;
    reader.finish()
}

proptest! {
    #[test]
    fn what_is_written_is_read_again_however_it_comes(
        len in 0..3 * PIECE,
        cuts in prop::collection::vec(any::<prop::sample::Index>(), 0..8),
    ) {
        let dump: Vec<u8> = (0..len).map(|at| at as u8).collect();
        let file = file(&dump);
        let mut cuts: Vec<usize> = cuts.iter().map(|cut| cut.index(file.len())).collect();
        cuts.push(file.len());
        cuts.sort_unstable();
        let mut reader = Reader::keeping();
        let mut from = 0;
        for to in cuts {
            reader.push(&file[from..to]).unwrap();
            from = to;
        }
        let (found, kept) = reader.finish().unwrap();
        prop_assert_eq!(found, Head { len: len as u64, ..head(1) });
        prop_assert_eq!(&kept[..], &dump[..]);
    }

    #[test]
    fn damage_is_told_with_its_place(
        len in 1..3 * PIECE,
        place in any::<prop::sample::Index>(),
        bit in 0..8,
    ) {
        let mut file = file(&Vec::from_iter((0..len).map(|at| at as u8)));
        let at = place.index(file.len());
        file[at] ^= 1_u8 << bit;
        let damage = read(&file).unwrap_err();
        match damage {
            Damage::Foreign => prop_assert!(at < 8),
            Damage::Version(_) => prop_assert!((8..12).contains(&at)),
            Damage::Checksum { at: from, len } => {
                prop_assert!((from..from + len).contains(&(at as u64)), "{damage}");
            }
            _ => prop_assert!(false, "{damage}"),
        }
    }

    #[test]
    fn what_ends_early_is_told_with_what_is_missing(
        len in 1..3 * PIECE,
        place in any::<prop::sample::Index>(),
    ) {
        let file = file(&Vec::from_iter((0..len).map(|at| at as u8)));
        let at = place.index(file.len());
        let missing = match at {
            // Until the head has been read, the length of the rest is unknown.
            0..92 => 92 - at,
            _ => file.len() - at,
        };
        let expected = Damage::Short { at: at as u64, missing: missing as u64 };
        prop_assert_eq!(read(&file[..at]), Err(expected));
    }
}

#[test]
fn nothing_follows_a_backup() {
    let mut file = file(b"{}");
    let at = file.len() as u64;
    file.push(0);
    assert_eq!(read(&file), Err(Damage::Long { at }));
    let refusal = Damage::Long { at }.of("b");
    assert!(refusal.message.contains(&format!("offset {at}")) && refusal.hints.len() == 2);
}

/// The store of a cluster with the same list, which has run for a while.
fn old() -> (Head, Bytes, Store, Cluster) {
    let list = InitialCluster::parse(LIST).unwrap();
    let (mut store, mut cluster) = (Store::new(), Cluster::default());
    for entry in list.bootstrap_entries("etcd-cluster") {
        let change = ConfChange::decode(entry.data).unwrap();
        cluster.carry_out(&change, &mut store).unwrap();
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
    let head = Head { cluster: cluster_id, ..head(image.index()) };
    (head, image.encode(), store, cluster)
}

fn config(name: &str, more: &[(&str, &str)]) -> Config {
    let settings = Settings::new().flag("name", name).flag("initial-cluster", LIST);
    let settings =
        more.iter().fold(settings, |settings, (flag, value)| settings.flag(flag, *value));
    Config::validate(settings, [1; 32]).unwrap()
}

fn made(name: &str) -> Restored {
    let (head, dump, ..) = old();
    restore(&head, &dump, &config(name, &[])).unwrap()
}

fn refused(name: &str, more: &[(&str, &str)]) -> Refusal {
    let (head, dump, ..) = old();
    restore(&head, &dump, &config(name, more)).unwrap_err()
}

/// A dump with a value in the place of the members.
fn without_members() -> Refusal {
    let dump = String::from_utf8(Store::new().image().encode().to_vec()).unwrap();
    let dump = dump.replacen("\"Children\":{}", "\"Children\":null", 1);
    restore(&head(0), dump.as_bytes(), &config("a", &[])).unwrap_err()
}

#[test]
fn the_members_of_one_list_are_made_alike() {
    let (a, b) = (made("a").content, made("b").content);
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
fn nothing_of_the_old_cluster_is_left_but_its_keys() {
    let (head, _, store, cluster) = old();
    let Restored { content, store_index } = made("a");
    assert_ne!(content.owner.cluster, head.cluster, "though list and token are the same");
    let image = Image::decode(&content.snapshot.unwrap().data).unwrap();
    let new = Cluster::from_image(&image);
    assert!(new.members.keys().all(|id| !cluster.members.contains_key(id)));
    assert_eq!(new.members.len(), 3);
    assert!(new.removed.is_empty() && new.nonce.is_none());
    assert_eq!(new.version.as_deref(), Some("3.4.0"));
    for namespace in ["/1", "/2"] {
        let node = |image: &Image| image.get(namespace, true).unwrap().node;
        assert_eq!(node(&image), node(store.as_image()), "{namespace}");
    }
    assert!(image.index() == store_index && store_index > head.store_index, "it goes on");
}

#[test]
fn another_backup_list_or_token_makes_another_cluster() {
    let (head, dump, ..) = old();
    let other = Head { id: [0xb6; 16], ..head };
    let cluster = |head: &Head, more: &[(&str, &str)]| {
        restore(head, &dump, &config("a", more)).unwrap().content.owner.cluster
    };
    let one = cluster(&head, &[]);
    assert_ne!(one, cluster(&other, &[]));
    assert_ne!(one, cluster(&head, &[("initial-cluster-token", "another")]));
    assert_ne!(one, cluster(&head, &[("initial-cluster", "a=http://a:1")]));
}

#[test]
fn what_cannot_be_restored_is_told() {
    let (head, dump, ..) = old();
    for (refusal, words) in [
        (refused("d", &[]), "d not listed in the initial cluster config"),
        (
            refused("a", &[("initial-advertise-peer-urls", "http://b:1")]),
            "a has different advertised URLs in the cluster and advertised peer URLs list",
        ),
        (refused("a", &[("initial-cluster", "a=http://a:1,b=http://a:1")]), "duplicate url"),
        (restore(&head, b"{", &config("a", &[])).unwrap_err(), "not a dump of the store"),
        (
            restore(&Head { store_index: 1, ..head }, &dump, &config("a", &[])).unwrap_err(),
            "its store index does not match its header",
        ),
        (without_members(), "its members cannot be replaced"),
    ] {
        assert!(refusal.message.contains(words), "{refusal:?}");
        assert!(!refusal.hints.is_empty(), "{refusal:?}");
    }
    restore(&head, &dump, &config("a", &[("initial-advertise-peer-urls", "http://a:1")])).unwrap();
}

#[test]
fn a_head_is_shown_to_people() {
    let shown: String = head(12).to_string();
    assert_eq!(
        shown,
        "backup b5b5b5b5b5b5b5b5b5b5b5b5b5b5b5b5 of cluster 9, taken at 2014-05-13T16:53:20.5Z \
         from member 7: all entries up to 40, X-Etcd-Index 12"
    );
}

/// `etcdctl snapshot save` appends a SHA-256 to the database.
#[test]
fn a_snapshot_of_etcd_is_a_backup_too() {
    let database = include_bytes!("../../tests/data/etcd-3.4.23/both/db");
    let mut file = [&database[..], &Sha256::digest(database)].concat();
    let (head, dump) = read_etcd("s", &Bytes::from(file.clone())).unwrap();
    assert!(head.to_string().contains("of etcd"), "{head}");
    let config =
        Config::validate(Settings::new().flag("initial-cluster", "default=http://a:1"), [1; 32]);
    let restored = restore(&head, &dump, &config.unwrap()).unwrap();
    let snapshot = restored.content.snapshot.unwrap();
    let keys = Dump::decode(&snapshot.data).unwrap().v3.unwrap().keys;
    assert_eq!((keys.revision(), keys.compacted()), (1_000_000_198, 1_000_000_198));

    file[5000] ^= 1;
    for (len, cause) in [(file.len(), "checksum is wrong"), (database.len(), "checksum is missing")]
    {
        let refusal = read_etcd("s", &Bytes::from(file[..len].to_vec())).unwrap_err();
        assert!(refusal.message.contains(cause) && refusal.hints.len() == 2, "{refusal:?}");
    }
}

fn large_state() -> Dump {
    let database = include_bytes!("../../tests/data/etcd-3.4.23/both/db");
    let mut v3 = crate::storage::etcd::read(&Bytes::from_static(database)).unwrap().v3;
    let (mut store, mut keys) = (Store::new(), Keyspace::from_image(v3.keys));
    for number in 0..100 {
        store.set(&format!("/1/{number}"), Some(b"\"v2\""), Ttl::default()).unwrap();
        let (key, value) = ("hot".into(), alloc::vec![number; 3000].into());
        keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    }
    v3.keys = keys.image();
    Dump { store: store.image(), v3: Some(v3) }
}

#[test]
fn streamed_backup_equals_one_of_the_encoded_dump() {
    for state in [Dump::default(), Dump { v3: None, ..large_state() }, large_state()] {
        let dump = state.encode();
        assert_eq!(state.encoded_len(), dump.len() as u64);
        let streamed: Vec<u8> = Pieces::streaming(head(1), state).flatten().collect();
        assert!(streamed == file(&dump));
    }
}

#[test]
fn reader_keeps_nothing_that_was_drained() {
    let dump = large_state().encode();
    let (mut reader, mut drained) = (Reader::keeping(), Vec::new());
    for chunk in file(&dump).chunks(50_000) {
        reader.push(chunk).unwrap();
        drained.extend(reader.drain());
    }
    assert!(drained == dump && reader.finish().unwrap().1.is_empty());
}
