//! Tests the import of recorded, synthetic and corrupt etcd data directories.

mod etcd_wal;

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost::Message as _;

use super::{EtcdDirReader, EtcdSubdir, ImportedMember};
use crate::base::disk::mock::MockDisk;
use crate::base::disk::{DirEntry, DiskOps};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::{ClusterId, LogOwner};
use crate::proto::auth::UserAddRequest;
use crate::proto::log::{Proposal, RaftRequest};
use crate::raft::{Entry, EntryKind, Snapshot};
use crate::state::entry::request::EntryRequest;
use crate::state::v2::store::{Command, StoreImage, Verb};
use crate::state::v3::keyspace::Keyspace;
use crate::storage::directory::DataDirWriter;
use crate::storage::dump::StateSnapshot;
use crate::storage::snap;
use crate::storage::wal::{self, RecoveredWal, WalReader};
use crate::tools::import::{ImportComparison, compare};
use etcd_wal::{SegmentBuilder, normal};

type Files = Vec<(String, Bytes)>;

const ETCD2_OWNER: &str = "667880157b8812c8 dc50b8daae93b3e0";

const FIRST_WAL: &str = "0000000000000000-0000000000000000.wal";
const NEWEST_SNAP: &str = "0000000000000002-0000000000000012.snap";
const OLDER_SNAP: &str = "0000000000000002-000000000000000c.snap";

macro_rules! recorded {
    ($name:literal) => {
        recorded!("3.4.23", $name)
    };
    ($release:literal, $name:literal) => {
        Bytes::from_static(include_bytes!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/data/etcd-",
            $release,
            "/",
            $name
        )))
    };
}

// After the macro, which it uses.
mod since_3_5;

/// A member that never made a snapshot, as etcd 3.4.23 left it when it was killed.
fn without_snapshots() -> Files {
    vec![(FIRST_WAL.into(), recorded!("plain/0000000000000000-0000000000000000.wal"))]
}

/// The same requests, with a snapshot every few entries.
fn with_snapshots() -> Files {
    vec![
        (FIRST_WAL.into(), recorded!("snapped/0000000000000000-0000000000000000.wal")),
        (NEWEST_SNAP.into(), recorded!("snapped/0000000000000002-0000000000000012.snap")),
        (OLDER_SNAP.into(), recorded!("snapped/0000000000000002-000000000000000c.snap")),
    ]
}

/// The same requests on etcd 2.3.8, whose leader proposes a SYNC twice a second even if no key has
/// a TTL.
fn etcd2_plain() -> Files {
    vec![(FIRST_WAL.into(), recorded!("2.3.8", "plain/0000000000000000-0000000000000000.wal"))]
}

fn etcd2_snapshots() -> Files {
    vec![
        (FIRST_WAL.into(), recorded!("2.3.8", "snapped/0000000000000000-0000000000000000.wal")),
        (NEWEST_SNAP.into(), recorded!("2.3.8", "snapped/0000000000000002-0000000000000012.snap")),
        (OLDER_SNAP.into(), recorded!("2.3.8", "snapped/0000000000000002-000000000000000c.snap")),
    ]
}

/// A member whose clients used both APIs.
fn both_apis() -> Files {
    vec![
        (FIRST_WAL.into(), recorded!("both/0000000000000000-0000000000000000.wal")),
        ("db".into(), recorded!("both/db")),
    ]
}

fn import(files: &Files) -> Result<ImportedMember, Refusal> {
    read(files, |_| {})?.finish()
}

/// Feeds all files to a reader, after `prepare`.
fn read(files: &Files, prepare: impl Fn(&mut EtcdDirReader)) -> Result<EtcdDirReader, Refusal> {
    let listing = |extension: &str| -> Vec<DirEntry> {
        let belongs = |name: &str| name.ends_with(".wal") == (extension == ".wal");
        let named = files.iter().filter(|(name, _)| belongs(name));
        let entry = |(name, bytes): &(String, Bytes)| DirEntry {
            name: name.clone(),
            is_dir: false,
            len: bytes.len() as u64,
        };
        named.map(entry).collect()
    };
    let mut source = EtcdDirReader::new(&listing(".wal"), &listing(".snap"))?;
    prepare(&mut source);
    while let Some(file) = source.next_file() {
        assert_eq!(file.folder == EtcdSubdir::Wal, file.name.ends_with(".wal"));
        let content = files.iter().find(|(name, _)| *name == file.name).map(|(_, bytes)| bytes);
        source.feed(&content.unwrap().clone()).map_err(Failure::into_refusal)?;
    }
    Ok(source)
}

fn assert_refused(files: &Files, expected: &str) {
    let refusal = import(files).unwrap_err();
    assert!(refusal.message.contains(expected), "{expected}: {refusal:?}");
    assert!(refusal.hints.len() >= 2, "{refusal:?}");
}

#[test]
fn log_without_snapshot_is_imported() {
    let member = import(&without_snapshots()).unwrap();
    assert_eq!(format!("{}", member.owner.cluster), "e267452e28e7a40e");
    assert_eq!((member.snapshot.as_ref(), member.cut.as_ref()), (None, None));
    let indexes: Vec<u64> = member.entries.iter().map(|entry| entry.index).collect();
    assert_eq!(indexes, (1..=23).collect::<Vec<u64>>());
    assert_eq!(member.entries[0].kind, EntryKind::ConfChange);
    assert_eq!((member.hard_state.term, member.hard_state.vote), (2, Some(member.owner.member)));
    assert!((22..=23).contains(&member.hard_state.commit));
    let last = Command::decode(&member.entries[22].data).unwrap();
    assert_eq!((last.path.as_str(), &last.value[..]), ("/1/count", &b"12"[..]));
}

#[test]
fn snapshot_and_later_entries_are_imported() {
    let member = import(&with_snapshots()).unwrap();
    let snapshot = member.snapshot.as_ref().unwrap();
    assert_eq!((snapshot.last.term, snapshot.last.index), (2, 18));
    assert_eq!(snapshot.conf.voters, [member.owner.member]);
    assert_eq!(StoreImage::decode(&snapshot.data).unwrap().index(), 17);
    assert_eq!(member.entries.first().map(|entry| entry.index), Some(19));
    assert_eq!(member.last_index(), 23);
}

#[test]
fn etcd_2_3_member_is_imported() {
    let member = import(&etcd2_plain()).unwrap();
    assert_eq!(format!("{} {}", member.owner.member, member.owner.cluster), ETCD2_OWNER);
    assert_eq!((member.hard_state.term, member.last_index()), (2, 25));
    let requests = member.entries.iter().filter(|entry| entry.kind == EntryKind::Normal);
    let requests = requests.filter(|entry| !entry.data.is_empty());
    let verbs: Vec<Verb> =
        requests.map(|entry| Command::decode(&entry.data).unwrap().verb).collect();
    let syncs = verbs.iter().filter(|verb| **verb == Verb::Sync).count();
    assert!(syncs > 0 && verbs.len() - syncs == 22, "{verbs:?}");

    let member = import(&etcd2_snapshots()).unwrap();
    let snapshot = member.snapshot.as_ref().unwrap();
    assert_eq!((snapshot.last.term, snapshot.last.index, member.last_index()), (2, 18, 25));
    assert_eq!(snapshot.conf.voters, [member.owner.member]);
    let image = StoreImage::decode(&snapshot.data).unwrap();
    assert!(image.get("/1/ttl", false).is_ok() && image.get("/1/plain1", false).is_err());
}

/// 2.0.0 began a new segment with every snapshot.
#[test]
fn etcd_2_0_member_is_imported() {
    let segments: [Bytes; 7] = [
        recorded!("2.0.0", "snapped/0000000000000000-0000000000000000.wal"),
        recorded!("2.0.0", "snapped/0000000000000001-0000000000000007.wal"),
        recorded!("2.0.0", "snapped/0000000000000002-000000000000000d.wal"),
        recorded!("2.0.0", "snapped/0000000000000003-0000000000000013.wal"),
        recorded!("2.0.0", "snapped/0000000000000004-0000000000000019.wal"),
        recorded!("2.0.0", "snapped/0000000000000005-000000000000001f.wal"),
        recorded!("2.0.0", "snapped/0000000000000006-0000000000000025.wal"),
    ];
    let named = segments.into_iter().zip((0_u64..).map(|number| (number, number * 6 + 1)));
    let mut files: Files = named
        .map(|(segment, (number, first))| {
            let first = if number == 0 { 0 } else { first };
            (format!("{number:016x}-{first:016x}.wal"), segment)
        })
        .collect();
    let newest = "0000000000000002-0000000000000024.snap";
    let older = "0000000000000002-000000000000001e.snap";
    files.push((
        newest.into(),
        recorded!("2.0.0", "snapped/0000000000000002-0000000000000024.snap"),
    ));
    files
        .push((older.into(), recorded!("2.0.0", "snapped/0000000000000002-000000000000001e.snap")));
    let member = import(&files).unwrap();
    assert_eq!(format!("{} {}", member.owner.member, member.owner.cluster), ETCD2_OWNER);
    let snapshot = member.snapshot.as_ref().unwrap();
    assert_eq!((snapshot.last.index, member.last_index()), (36, 41));
    assert_eq!(StoreImage::decode(&snapshot.data).unwrap().index(), 16);
    // Without its snapshots, the log has the same entries from its beginning.
    files.truncate(7);
    let all = import(&files).unwrap();
    assert_eq!((all.snapshot.as_ref(), all.entries.len()), (None, 41));
    assert_eq!(all.entries[36..], member.entries[..]);
    // The segment in the middle is missing.
    files.remove(3);
    assert_refused(&files, "is missing between");
}

#[test]
fn keys_of_both_apis_are_imported() {
    let member = import(&both_apis()).unwrap();
    let data = member.v3.unwrap();
    assert_eq!((data.revision, data.leases, data.missing_leases), (198, 2, 0));
    let snapshot = member.snapshot.as_ref().unwrap();
    assert_eq!(snapshot.conf.voters, [member.owner.member]);
    assert!(member.entries.iter().zip(1..).all(|(e, n)| e.index == snapshot.last.index + n));
    assert!(member.hard_state.commit >= snapshot.last.index);
    let dump = StateSnapshot::decode(&snapshot.data).unwrap();
    assert_eq!(dump.store.get("/1/two", false).unwrap().node.value.as_deref(), Some(&b"2"[..]));
    assert_eq!(dump.v3.unwrap().keys.hash_kv(0).unwrap().hash, 2_913_221_171);

    let (log, snapshots) = write_and_recover(&member);
    assert!(compare(&member, &log, &snapshots).differences.is_empty());
    let mut other = import(&both_apis()).unwrap();
    let mut dump = StateSnapshot::decode(&snapshot.data).unwrap();
    dump.v3.as_mut().unwrap().keys = Keyspace::new().image();
    other.snapshot.as_mut().unwrap().data = dump.encode();
    assert_eq!(compare(&other, &log, &snapshots).differences.len(), 1, "keys are compared");
}

#[test]
fn missing_or_mismatched_database_is_refused() {
    assert_refused(&both_apis()[..1].to_vec(), "its v3 database is missing");
    let mut files = both_apis();
    files[1].1 = files[1].1.slice(..9000);
    assert_refused(&files, "etcd's database db is damaged: page");
    files = both_apis();
    let mut segment = SegmentBuilder::first();
    segment.entry(&normal(1, 1)).entry(&normal(1, 2)).state(1, 2);
    files[0] = segment.file();
    assert_refused(&files, "up to 2");
    // A member that has never been used with the v3 API has a database too.
    let mut unused = without_snapshots();
    unused.push(("0000000000000001.snap.db".into(), Bytes::from_static(b"junk")));
    assert_eq!(import(&unused).unwrap().v3, None);
}

/// etcd 3.4 writes passwords to the log.
#[test]
fn logged_password_is_hashed_deterministically() {
    let name = "ann".to_string();
    let password = "secret".to_string();
    let add = Proposal::UserAdd(UserAddRequest { name, password, ..UserAddRequest::default() });
    let request = RaftRequest { proposal: Some(add), ..RaftRequest::default() };
    let before = Entry { data: request.encode_to_vec().into(), ..normal(1, 7) };
    let [mut one, mut other] = [before.clone(), before];
    super::v3::hash_password(ClusterId(1), &mut one);
    super::v3::hash_password(ClusterId(1), &mut other);
    assert_eq!(one, other);
    let Ok(EntryRequest::V3(request)) = EntryRequest::decode(&one.data) else { panic!("{one:?}") };
    let Some(Proposal::UserAdd(add)) = request.proposal else { panic!("{one:?}") };
    let hash = STANDARD.decode(add.hashed_password).unwrap();
    assert!(add.password.is_empty());
    assert!(crate::state::v2::auth::password::verify("secret", str::from_utf8(&hash).unwrap()));
}

#[test]
fn corrupt_snapshot_is_skipped() {
    let mut files = with_snapshots();
    let mut broken = files[1].1.to_vec();
    broken[100] ^= 1;
    files[1].1 = broken.clone().into();
    assert_eq!(import(&files).unwrap().snapshot.unwrap().last.index, 12);
    files[2].1 = broken.into();
    // The log reaches back to its first entry, so no snapshot is needed.
    let member = import(&files).unwrap();
    assert_eq!((member.snapshot, member.entries.len()), (None, 23));
    // A file that the log does not mention is ignored.
    files[2] = ("0000000000000002-0000000000000013.snap".into(), Bytes::from_static(b"junk"));
    assert_eq!(import(&files).unwrap().entries.len(), 23);
}

/// Corruption of any byte leads to a refusal, or to an import that equals etcd's log up to a
/// reported torn tail.
#[test]
#[ignore = "slow"]
fn corruption_of_any_byte_is_detected() {
    damage_each_byte(&without_snapshots());
    damage_each_byte(&etcd2_plain());
}

fn damage_each_byte(files: &Files) {
    let intact = import(files).unwrap();
    let file = files[0].1.clone();
    let mut refusals = 0;
    for at in 0..file.len() {
        for bit in [0, 3, 7] {
            let mut broken = file.to_vec();
            broken[at] ^= 1 << bit;
            match import(&vec![(FIRST_WAL.into(), broken.into())]) {
                Err(refusal) => {
                    refusals += 1;
                    assert!(!refusal.hints.is_empty(), "{refusal:?}");
                }
                Ok(member) => {
                    let len = member.entries.len();
                    assert_eq!(member.entries[..], intact.entries[..len], "{at} {bit}");
                    assert!(member.cut.is_some() || len == intact.entries.len(), "{at} {bit}");
                }
            }
        }
    }
    assert!(refusals > file.len(), "{refusals} of {}", file.len() * 3);
}

#[test]
#[ignore = "slow"]
fn truncated_log_is_imported_up_to_torn_tail() {
    let file = without_snapshots().remove(0).1;
    let end = file.len() - 16;
    let mut seen = 0;
    for len in (0..end).rev() {
        let Ok(member) = import(&vec![(FIRST_WAL.into(), file.slice(..len))]) else { continue };
        assert!(member.hard_state.commit <= member.last_index());
        seen += u64::from(member.cut.is_some());
    }
    assert!(seen > 20, "{seen}");
}

#[test]
fn term_is_raised_if_only_its_entries_were_written() {
    let mut log = SegmentBuilder::first();
    log.entry(&normal(1, 1)).state(1, 1).entry(&normal(2, 2));
    let hard = super::DataDirContent::from(import(&vec![log.file()]).unwrap()).hard_state;
    assert_eq!((hard.term, hard.vote, hard.commit), (2, None, 1));
}

#[test]
fn overwritten_entries_are_dropped_and_segments_must_chain() {
    let mut first = SegmentBuilder::first();
    first.entry(&normal(1, 1)).entry(&normal(1, 2)).entry(&normal(1, 3)).state(1, 1);
    let mut second = first.next(1, 4);
    second.entry(&normal(2, 2)).entry(&normal(2, 3)).state(2, 3);
    let files = vec![first.file(), second.file()];
    let member = import(&files).unwrap();
    let ids: Vec<(u64, u64)> = member.entries.iter().map(|e| (e.term, e.index)).collect();
    assert_eq!(ids, [(1, 1), (2, 2), (2, 3)]);

    assert_refused(&vec![second.file()], "begins with entry 2");
    let third = second.next(2, 4);
    assert_refused(&vec![first.file(), third.file()], "is missing between");
    let other_log = SegmentBuilder::first();
    assert_refused(&vec![first.file(), other_log.next(1, 4).file()], "the checksum is wrong");
    let mut torn = first.file();
    torn.1 = torn.1.slice(..torn.1.len() - 20);
    assert_refused(&vec![torn, second.file()], "a record is truncated");
}

#[test]
fn log_gap_is_refused_without_the_leader_snapshot() {
    let mut segment = SegmentBuilder::first();
    segment.entry(&normal(1, 1)).snapshot(3, 12).entry(&normal(3, 13)).state(3, 13);
    assert_refused(&vec![segment.file()], "begins with entry 13");
    let mut files = with_snapshots();
    let mut newest = files.remove(1);
    newest.0 = "0000000000000003-000000000000000c.snap".into();
    assert_refused(&vec![segment.file(), newest], "ends with entry 0");
}

#[test]
fn invalid_log_is_refused() {
    assert_refused(&Vec::new(), "the directory has no etcd log");
    let mut segment = SegmentBuilder::first();
    segment.entry(&normal(1, 1)).state(1, 2);
    assert_refused(&vec![segment.file()], "ends with entry 1, but entry 2 was committed");
    // A put of the v3 API is field 4 of an internal request.
    let mut v3 = normal(1, 1);
    v3.data = Bytes::from_static(b"\x08\x01\x22\x06\x0a\x01k\x12\x01v");
    let mut segment = SegmentBuilder::first();
    segment.entry(&v3).state(1, 1);
    assert_refused(&vec![segment.file()], "entry 1 of etcd's log cannot be applied");
    let mut segment = SegmentBuilder::first();
    segment.entry(&normal(2, 1)).entry(&normal(1, 2)).state(2, 2);
    assert_refused(&vec![segment.file()], "lower term");
    let mut segment = SegmentBuilder::first();
    segment.metadata(9, 9);
    assert_refused(&vec![segment.file()], "another member");
    let mut segment = SegmentBuilder::first();
    segment.record(9, Bytes::new());
    assert_refused(&vec![segment.file()], "unknown record type 9");
}

/// Writes an import to a disk, and reads it back.
fn write_and_recover(imported: &ImportedMember) -> (RecoveredWal, Vec<(LogOwner, Snapshot)>) {
    let mut disk = MockDisk::default();
    let mut ops = DiskOps::default();
    let mut target = DataDirWriter::begin(imported.clone().into(), [7; 32], 1 << 20, &mut ops);
    let mut is_done = false;
    disk.submit(&mut ops);
    while disk.is_busy() {
        for done in disk.step(false) {
            is_done |= target.handle(&done, &mut ops).unwrap();
            disk.submit(&mut ops);
        }
    }
    assert!(is_done);
    disk.lose_power(&mut crate::base::disk::mock::TestRng(1));
    let mut replay = WalReader::open(&disk.list(wal::DIR), false).unwrap();
    while let Some(path) = replay.next_file() {
        replay.feed(&disk.read(&path)).unwrap();
    }
    let snapshots = disk.list(snap::DIR).into_iter();
    let snapshots =
        snapshots.map(|e| snap::decode(&disk.read(&format!("{}/{}", snap::DIR, e.name))).unwrap());
    (replay.finish().unwrap().unwrap(), snapshots.collect())
}

#[test]
fn written_import_matches_source_after_crash() {
    for (files, last) in [
        (without_snapshots(), 23),
        (with_snapshots(), 23),
        (etcd2_plain(), 25),
        (etcd2_snapshots(), 25),
    ] {
        let imported = import(&files).unwrap();
        let (log, snapshots) = write_and_recover(&imported);
        assert_eq!(log.hard_state, imported.hard_state);
        let same = ImportComparison { differences: Vec::new(), common: last, last };
        assert_eq!(compare(&imported, &log, &snapshots), same);
    }
}

#[test]
fn compare_reports_every_difference() {
    let imported = import(&with_snapshots()).unwrap();
    let (log, snapshots) = write_and_recover(&imported);
    let mut other = imported.clone();
    other.owner.member.0 += 1;
    other.hard_state.term += 1;
    other.entries[2].data = Bytes::new();
    other.entries.push(normal(2, 24));
    if let Some(snapshot) = &mut other.snapshot {
        snapshot.conf.voters.clear();
    }
    let differences = compare(&other, &log, &snapshots).differences;
    let expected =
        ["of cluster", "ends with entry 24", "term is 3", "entry 21", "snapshot at index 18"];
    assert_eq!(differences.len(), expected.len(), "{differences:?}");
    for (difference, fragment) in differences.iter().zip(expected) {
        assert!(difference.contains(fragment), "{difference:?} {fragment}");
    }
    let missing = compare(&imported, &log, &[]).differences;
    assert_eq!(missing, ["the snapshot at index 18 is missing".to_string()]);
}
