use alloc::string::String;
use alloc::{format, vec};

use proptest::prelude::*;

use super::*;
use crate::alarms::Alarms;
use crate::base::disk::Script;
use crate::base::disk::double::{Dice, Disk};
use crate::base::id::{ClusterId, MemberId};
use crate::keyspace::Keyspace;
use crate::messages::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use crate::raft::Snapshot;
use crate::storage::dump::V3;
use crate::storage::snap::{self, SaveEvent, Saver};
use crate::store::{Store, Ttl};
use crate::users::Users;

const OWNER: Owner = Owner { member: MemberId(0xa1), cluster: ClusterId(0xc1) };
const LAST: LogId = LogId { term: 2, index: 9 };

/// The state after writes to both APIs. Without a value, v2 makes a directory and v3 deletes the key.
fn dump(writes: &[(String, Option<Vec<u8>>)], has_v3: bool) -> Dump {
    let (mut store, mut keys) = (Store::new(), Keyspace::new());
    for (path, value) in writes {
        // Some paths lead through files.
        let _ = store.set(&format!("/1/{path}"), value.as_deref(), Ttl::default());
        let key = path.clone().into();
        if let Some(value) = value.clone().map(Bytes::from) {
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        } else {
            keys.delete_range(&DeleteRangeRequest { key, ..DeleteRangeRequest::default() });
        }
    }
    let revision = keys.as_image().revision() / 2 + 1;
    keys.compact(&CompactionRequest { revision, physical: false }).unwrap();
    let v3 = V3 { keys: keys.image(), users: Users::new().image(), alarms: Alarms::default() };
    Dump { store: store.image(), v3: has_v3.then_some(v3) }
}

fn many_keys(count: usize) -> Dump {
    let writes: Vec<_> = (0..count).map(|n| (format!("{n}"), Some(vec![b'v'; 100]))).collect();
    dump(&writes, true)
}

fn conf() -> ConfState {
    ConfState { voters: vec![OWNER.member], learners: vec![MemberId(0xd4)] }
}

fn whole(dump: &Dump) -> Bytes {
    snap::encode(OWNER, &Snapshot { last: LAST, conf: conf(), data: dump.encode() })
}

fn pieces(dump: &Dump, enough: usize) -> impl Iterator<Item = Piece> {
    let first = Pieces::new(OWNER, LAST, conf(), dump.clone(), None).encode(enough);
    core::iter::successors(Some(first), move |piece| Some(piece.rest.clone()?.encode(enough)))
}

/// Saves a state in pieces, with at most `steps` steps of the disk. Returns how the saver ended.
fn save(dump: &Dump, enough: usize, disk: &mut Disk, steps: usize) -> Option<SaveEvent> {
    let (mut script, mut pieces) = (Script::default(), pieces(dump, enough));
    let mut saver = Saver::create(LAST, &mut script);
    for _ in 0..steps {
        if saver.wants_piece() {
            saver.write(&pieces.next().unwrap(), &mut script);
        }
        disk.take(&mut script);
        for done in disk.step(false) {
            let event = saver.handle(&done, &mut script);
            if event != SaveEvent::Progress {
                disk.take(&mut script);
                return Some(event);
            }
        }
    }
    None
}

#[test]
fn no_piece_is_much_larger_than_was_asked_for() {
    let largest = pieces(&many_keys(2000), 10_000).map(|piece| piece.len()).max().unwrap();
    assert!((10_000..11_000).contains(&largest), "{largest}");
}

#[test]
fn a_crash_between_pieces_leaves_a_whole_file_or_none() {
    let (dump, mut saved) = (many_keys(20), 0);
    for (steps, seed) in (0..60).flat_map(|steps| (1..10).map(move |seed| (steps, seed))) {
        let mut disk = Disk::default();
        let is_saved = save(&dump, 2000, &mut disk, steps) == Some(SaveEvent::Saved(LAST));
        saved += usize::from(is_saved);
        disk.crash(&mut Dice(seed));
        match &snap::candidates(&disk.list(snap::DIR))[..] {
            [] => assert!(!is_saved),
            [file, ..] => assert!(disk.read(&file.path) == whole(&dump)),
        }
    }
    assert!(saved > 0);
}

#[test]
fn a_piece_that_fails_removes_the_file() {
    let mut disk = Disk::default();
    disk.broken = true;
    assert!(matches!(save(&many_keys(20), 2000, &mut disk, 100), Some(SaveEvent::Failed(_))));
    disk.finish();
    assert_eq!(disk.list(snap::DIR), []);
}

#[test]
fn a_blank_piece_is_serialized_with_its_lengths_only() {
    let piece = pieces(&many_keys(20), 2000).next().unwrap();
    let written = postcard::to_allocvec(&piece.blank()).unwrap();
    assert!(written.len() < 10, "{written:?}");
    let read: Piece = postcard::from_bytes(&written).unwrap();
    assert_eq!((read.len(), read.rest.is_some()), (piece.len(), true));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 64, ..Default::default() })]

    #[test]
    fn pieces_make_the_same_file_as_the_whole(
        writes in prop::collection::vec(("[a-f]{1,2}(/[a-c]){0,2}", any::<Option<Vec<u8>>>()), 0..150),
        has_v3: bool,
        enough in prop_oneof![0..300_usize, 0..30_000_usize, Just(usize::MAX)],
    ) {
        let (dump, mut disk) = (dump(&writes, has_v3), Disk::default());
        prop_assert_eq!(save(&dump, enough, &mut disk, 10_000), Some(SaveEvent::Saved(LAST)));
        prop_assert!(disk.read(&snap::path(LAST, "snap")) == whole(&dump));
    }
}
