//! Tests directories of etcd 3.5 and 3.6, and those of 3.7 as derived from its source.
//!
//! Each recorded member has a lease, a compaction, a learner, a removed member and auth. It was
//! restarted, served `auth status` and a put, and was killed before its database had those entries.

use super::*;
use crate::base::id::MemberId;
use crate::base::sha256::portable;
use crate::peer::state::{decode_entry, encode_entry};
use crate::state::cluster::Cluster;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::machine::State;
use crate::state::v2::store::Store;
use crate::state::v3::auth::Users;
use crate::storage::etcd_dir::frames::{FrameResult, next_frame};
use crate::tools::backup::{decode_etcd, decode_etcd_unverified};

const LOCAL: MemberId = MemberId(0x8e9e_05c5_2164_694d);

/// What `etcdctl endpoint hashkv` printed after etcd had restarted on each directory.
const HASH_3_5: u32 = 388_396_491;
const HASH_3_6: u32 = 172_937_059;

fn killed_3_5() -> Files {
    vec![
        (FIRST_WAL.into(), recorded!("3.5.30", "killed/0000000000000000-0000000000000000.wal")),
        ("db".into(), recorded!("3.5.30", "killed/db")),
    ]
}

fn killed_3_6() -> Files {
    let snapshot = recorded!("3.6.6", "killed/0000000000000002-0000000000000011.snap");
    vec![
        (FIRST_WAL.into(), recorded!("3.6.6", "killed/0000000000000000-0000000000000000.wal")),
        ("db".into(), recorded!("3.6.6", "killed/db")),
        ("0000000000000002-0000000000000011.snap".into(), snapshot),
    ]
}

/// One of three members, as `etcdutl snapshot restore --bump-revision 1000` left it.
fn restored() -> Files {
    vec![
        (FIRST_WAL.into(), recorded!("3.5.30", "restored/0000000000000000-0000000000000000.wal")),
        ("db".into(), recorded!("3.5.30", "restored/db")),
    ]
}

/// The state of an imported member after it has applied its whole log.
fn apply_log(member: &ImportedMember) -> State {
    let StateSnapshot { store, v3 } =
        StateSnapshot::decode(&member.snapshot.as_ref().unwrap().data).unwrap();
    let v3 = v3.unwrap();
    let mut state = State::new(Store::from_image(store), 1);
    (state.keys, state.users) = (Keyspace::from_image(v3.keys), Users::from_image(v3.users));
    state.enable_v3();
    for entry in &member.entries {
        state.apply(entry.clone(), |_, _, _| false).unwrap();
    }
    state
}

fn assert_matches_etcd(files: &Files, hash: u32) {
    let member = import(files).unwrap();
    assert_eq!(member.v3.unwrap().revision, 9, "the last put is only in the log");
    let state = apply_log(&member);
    let keys = state.keys.as_image();
    assert_eq!((keys.revision(), keys.compacted(), keys.leases().count()), (10, 5, 1));
    assert_eq!(keys.hash_kv(0).unwrap().hash, hash);
    assert!(state.users.as_image().enabled());
    let Cluster { members, removed, .. } = &*state.cluster;
    assert_eq!((members.len(), removed.len(), &*members[&LOCAL].name), (2, 1, "a"));
    let conf = member.snapshot.unwrap().conf;
    assert_eq!(conf.voters, [LOCAL]);
    assert!(conf.learners.len() == 1 && members[&conf.learners[0]].learner);
}

/// Rewrites the records of the log, and appends entries with this kind and data.
fn rewrite_log(files: &mut Files, rewrite: impl Fn(Bytes) -> Bytes, more: &[(EntryKind, &[u8])]) {
    let mut segment = SegmentBuilder::empty();
    let mut last = normal(0, 0);
    let mut at = 0;
    while let FrameResult::Record(record, _, next) = next_frame(&files[0].1, at) {
        let data = record.data.unwrap_or_default();
        if record.kind == 2 {
            last = decode_entry(data.clone()).unwrap();
        }
        segment.record(record.kind, rewrite(data));
        at = next;
    }
    for ((kind, data), index) in more.iter().zip(last.index + 1..) {
        let entry = Entry { index, kind: *kind, data: Bytes::copy_from_slice(data), ..last };
        segment.record(2, rewrite(encode_entry(&entry)));
    }
    files[0] = segment.file();
}

/// Drops the fields of a protobuf whose value is zero, as etcd 3.7 may.
fn without_zeros(mut data: Bytes) -> Bytes {
    use prost::encoding::{DecodeContext, decode_key, skip_field};
    let mut kept = Vec::new();
    while !data.is_empty() {
        let start = data.clone();
        let (tag, kind) = decode_key(&mut data).unwrap();
        skip_field(kind, tag, &mut data, DecodeContext::default()).unwrap();
        let field = &start[..start.len() - data.len()];
        if !matches!(field, [_, 0]) {
            kept.extend_from_slice(field);
        }
    }
    kept.into()
}

fn with_storage_version(database: &[u8], version: &str) -> Bytes {
    let old = b"storageVersion3.6.0";
    let mut file = database.to_vec();
    for at in (0..database.len()).filter(|at| database[*at..].starts_with(old)) {
        file[at..at + old.len()].copy_from_slice(format!("storageVersion{version}").as_bytes());
    }
    assert!(file != database);
    file.into()
}

#[test]
fn killed_members_of_3_5_and_3_6_match_etcd_after_an_import() {
    assert_matches_etcd(&killed_3_5(), HASH_3_5);
    assert_matches_etcd(&killed_3_6(), HASH_3_6);
}

#[test]
fn member_of_3_7_needs_no_snapshot_file_and_no_zero_field() {
    let mut files = killed_3_6();
    files[1].1 = with_storage_version(&files[1].1, "3.7.0");
    rewrite_log(&mut files, without_zeros, &[]);
    files[2].1 = Bytes::from_static(b"not read");
    assert_matches_etcd(&files, HASH_3_6);

    // A follower without a vote, whose log was replaced by the leader's snapshot.
    let last = import(&files).unwrap().snapshot.unwrap().last;
    let [term, index] = [last.term, last.index].map(|number| u8::try_from(number).unwrap());
    let mut segment = SegmentBuilder::first();
    segment.snapshot(term, index).record(3, vec![0x08, term, 0x18, index].into());
    let received = (format!("{index:016x}.snap.db"), files[1].1.clone());
    let outdated = ("db".into(), crate::storage::etcd_db::minimal(1));
    let member = import(&vec![segment.file(), outdated, received]).unwrap();
    assert_eq!((member.snapshot.unwrap().last, member.v3.unwrap().revision), (last, 9));
}

/// A deposed leader had uncommitted entries when it got a snapshot. etcd's WAL keeps them.
#[test]
fn takeover_drops_the_entries_that_a_snapshot_of_a_later_term_has_replaced() {
    for recorded in [killed_3_5(), killed_3_6()] {
        let mut snapshot = import(&recorded).unwrap().snapshot.unwrap();
        snapshot.data = StateSnapshot::decode(&snapshot.data).unwrap().store.encode();
        snapshot.last.term = 9;
        let index = snapshot.last.index;
        let name = format!("{:016x}-{index:016x}.snap", snapshot.last.term);
        let snapshot_file = (name, crate::storage::etcd_dir::snap::encode(&snapshot));
        let mut segment = SegmentBuilder::first();
        for index in 1..=index + 2 {
            segment.entry(&normal(1, index));
        }
        segment.state(1, 0).snapshot(9, u8::try_from(index).unwrap()).state(9, index);
        let take_over = |segment: &SegmentBuilder| {
            let files = vec![segment.file(), recorded[1].clone(), snapshot_file.clone()];
            let reader = read(&files, |reader| reader.begin_migration(&recorded[1].1, None, false));
            let (member, _) = reader.unwrap().finish_migration().unwrap();
            assert_eq!(member.snapshot.unwrap().last, snapshot.last);
            member.entries
        };
        assert_eq!(take_over(&segment), []);
        let next = Entry { data: Bytes::new(), ..normal(9, index + 1) };
        assert_eq!(take_over(segment.entry(&next)), [next]);
    }
}

#[test]
fn later_storage_version_is_refused_by_name() {
    let mut files = killed_3_6();
    files[1].1 = with_storage_version(&files[1].1, "3.8.0");
    assert_refused(&files, "its storageVersion is 3.8.0");
    let refusal = decode_etcd_unverified("db", &files[1].1, portable()).unwrap_err();
    assert!(refusal.message.contains("its storageVersion is 3.8.0"), "{refusal:?}");
}

// The keys of the fields 1300, 1301 and 1302, each with its message.
const SET_VERSION: &[u8] = b"\xa2\x51\x07\x0a\x053.6.0";
const SET_NAME: &[u8] =
    b"\xaa\x51\x10\x08\xcd\xd2\x91\x8b\xd2\xb8\x81\xcf\x8e\x01\x12\x03\x0a\x01b";
const ENABLE_DOWNGRADE: &[u8] = b"\xb2\x51\x09\x08\x01\x12\x053.5.0";

/// The databases of one cluster end at different entries, but the v2 index must be the same.
#[test]
fn log_of_3_6_does_not_change_the_v2_store() {
    let mut files = killed_3_6();
    let before = StateSnapshot::decode(&import(&files).unwrap().snapshot.unwrap().data).unwrap();
    let more = [SET_VERSION, SET_NAME, ENABLE_DOWNGRADE].map(|data| (EntryKind::Normal, data));
    rewrite_log(&mut files, |data| data, &more);
    assert_eq!(apply_log(&import(&files).unwrap()).store.image().digest(), before.store.digest());

    let context = Bytes::new();
    let removal = ConfChange { id: 1, kind: ConfChangeKind::RemoveNode, node: LOCAL, context };
    rewrite_log(&mut files, |data| data, &[(EntryKind::ConfChange, &removal.encode())]);
    assert_refused(&files, "changes the members, but its database ends");
}

#[test]
fn v2_keys_are_kept_beside_entries_of_3_6() {
    let mut files = killed_3_5();
    let put = Command { value: "v".into(), ..Command::new(Verb::Put, "/1/two") }.encode();
    let more = [SET_VERSION, SET_NAME, ENABLE_DOWNGRADE, &put];
    rewrite_log(&mut files, |data| data, &more.map(|data| (EntryKind::Normal, data)));
    let state = apply_log(&import(&files).unwrap());
    assert!(state.store.as_image().get("/1/two", false).is_ok());
    assert_eq!(state.cluster.version.as_deref(), Some("3.6.0"));
    assert_eq!(state.cluster.members[&LOCAL].name, "b");
}

#[test]
fn restored_cluster_id_depends_on_the_data() {
    let etcd_id = ClusterId(0xde36_8b0e_4577_b2d6);
    let mut files = restored();
    let member = import(&files).unwrap();
    assert_eq!((member.owner.member, member.last_index()), (LOCAL, 3));
    assert_ne!(member.owner.cluster, etcd_id);
    files[1].1 = crate::storage::etcd_db::minimal(3);
    assert_ne!(import(&files).unwrap().owner.cluster, member.owner.cluster);

    // Once etcd has elected a leader, the cluster has that ID for good.
    let mut files = restored();
    rewrite_log(&mut files, |data| data, &[(EntryKind::Normal, b"")]);
    assert_eq!(import(&files).unwrap().owner.cluster, etcd_id);
}

#[test]
fn database_with_a_bumped_revision_and_no_checksum_is_restored_only_if_asked() {
    let database = &restored()[1].1;
    let refusal = decode_etcd("db", database, portable()).unwrap_err();
    assert!(refusal.hints.iter().any(|hint| hint.contains("-skip-hash-check")), "{refusal:?}");
    let (header, state) = decode_etcd_unverified("db", database, portable()).unwrap();
    let keys = state.v3.unwrap().keys;
    assert_eq!((keys.revision(), keys.compacted(), keys.len()), (1009, 1009, 5));

    let wrong_checksum = Bytes::from([&database[..], &[0; 32]].concat());
    assert!(decode_etcd("db", &wrong_checksum, portable()).is_err());
    assert_eq!(decode_etcd_unverified("db", &wrong_checksum, portable()).unwrap().0, header);
}
