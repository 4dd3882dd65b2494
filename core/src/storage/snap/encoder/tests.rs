use alloc::string::String;
use alloc::{format, vec};

use proptest::prelude::*;

use super::*;
use crate::base::disk::DiskOps;
use crate::base::disk::mock::{MockDisk, TestRng};
use crate::base::id::{ClusterId, MemberId};
use crate::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use crate::raft::Snapshot;
use crate::state::v2::store::{Store, Ttl};
use crate::state::v3::alarms::Alarms;
use crate::state::v3::auth::Users;
use crate::state::v3::keyspace::Keyspace;
use crate::storage::dump::V3State;
use crate::storage::snap::{self, SaveEvent, SnapshotWriter};

const OWNER: LogOwner = LogOwner { member: MemberId(0xa1), cluster: ClusterId(0xc1) };
const LAST: LogId = LogId { term: 2, index: 9 };

/// Applies writes to both APIs. Without a value, v2 creates a directory and v3 deletes the key.
fn dump(writes: &[(String, Option<Vec<u8>>)], has_v3: bool) -> StateSnapshot {
    let mut store = Store::new();
    let mut keys = Keyspace::new();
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
    let v3 = V3State { keys: keys.image(), users: Users::new().image(), alarms: Alarms::default() };
    StateSnapshot { store: store.image(), v3: has_v3.then_some(v3) }
}

fn many_keys(count: usize) -> StateSnapshot {
    let writes: Vec<_> = (0..count).map(|n| (format!("{n}"), Some(vec![b'v'; 100]))).collect();
    dump(&writes, true)
}

fn conf() -> ConfState {
    ConfState { voters: vec![OWNER.member], learners: vec![MemberId(0xd4)] }
}

fn encode_whole(dump: &StateSnapshot) -> Bytes {
    snap::encode(OWNER, &Snapshot { last: LAST, conf: conf(), data: dump.encode() })
}

fn chunks(dump: &StateSnapshot, limit: usize) -> impl Iterator<Item = SnapshotChunk> {
    let first = SnapshotEncoder::new(OWNER, LAST, conf(), dump.clone(), None).encode(limit);
    core::iter::successors(Some(first), move |chunk| Some(chunk.rest.clone()?.encode(limit)))
}

/// Saves a state in chunks, for at most `steps` disk steps. Returns the writer's final event.
fn save(
    dump: &StateSnapshot,
    limit: usize,
    disk: &mut MockDisk,
    steps: usize,
) -> Option<SaveEvent> {
    let mut ops = DiskOps::default();
    let mut chunks = chunks(dump, limit);
    let mut saver = SnapshotWriter::create(LAST, &mut ops);
    for _ in 0..steps {
        if saver.wants_chunk() {
            saver.write(&chunks.next().unwrap(), &mut ops);
        }
        disk.submit(&mut ops);
        for done in disk.step(false) {
            let event = saver.handle(&done, &mut ops);
            if event != SaveEvent::Progress {
                disk.submit(&mut ops);
                return Some(event);
            }
        }
    }
    None
}

#[test]
fn chunk_size_stays_near_the_limit() {
    let largest = chunks(&many_keys(2000), 10_000).map(|chunk| chunk.len()).max().unwrap();
    assert!((10_000..11_000).contains(&largest), "{largest}");
}

#[test]
#[ignore = "slow"]
fn crash_between_chunks_leaves_complete_file_or_none() {
    let dump = many_keys(20);
    let mut saved = 0;
    for (steps, seed) in (0..60).flat_map(|steps| (1..10).map(move |seed| (steps, seed))) {
        let mut disk = MockDisk::default();
        let is_saved = save(&dump, 2000, &mut disk, steps) == Some(SaveEvent::Saved(LAST));
        saved += usize::from(is_saved);
        disk.lose_power(&mut TestRng(seed));
        match &snap::candidates(&disk.list(snap::DIR))[..] {
            [] => assert!(!is_saved),
            [file, ..] => assert!(disk.read(&file.path) == encode_whole(&dump)),
        }
    }
    assert!(saved > 0);
}

#[test]
fn failed_chunk_removes_the_file() {
    let mut disk = MockDisk::default();
    disk.fail_next_sync = true;
    assert!(matches!(save(&many_keys(20), 2000, &mut disk, 100), Some(SaveEvent::Failed(_))));
    disk.run_all();
    assert_eq!(disk.list(snap::DIR), []);
}

#[test]
fn zeroed_chunk_is_serialized_as_lengths_only() {
    let chunk = chunks(&many_keys(20), 2000).next().unwrap();
    let written = postcard::to_vec(&chunk.zeroed()).unwrap();
    assert!(written.len() < 10, "{written:?}");
    let read: SnapshotChunk = postcard::from_bytes(&written).unwrap();
    assert_eq!((read.len(), read.rest.is_some()), (chunk.len(), true));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 64, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn chunked_file_equals_file_encoded_at_once(
        writes in prop::collection::vec(("[a-f]{1,2}(/[a-c]){0,2}", any::<Option<Vec<u8>>>()), 0..150),
        has_v3: bool,
        limit in prop_oneof![0..300_usize, 0..30_000_usize, Just(usize::MAX)],
    ) {
        let dump = dump(&writes, has_v3);
        let mut disk = MockDisk::default();
        prop_assert_eq!(save(&dump, limit, &mut disk, 10_000), Some(SaveEvent::Saved(LAST)));
        prop_assert!(disk.read(&snap::path(LAST, "snap")) == encode_whole(&dump));
    }
}

#[test]
fn small_sections_reserve_no_memory_for_v3_values() {
    let state = StateSnapshot { store: Store::new().image(), ..many_keys(1000) };
    for FileWrite { bytes, .. } in chunks(&state, 32 << 20).flat_map(|chunk| chunk.writes) {
        let buffer = Vec::from(bytes);
        assert!(buffer.len() > 100_000 || buffer.capacity() < 10_000, "{}", buffer.capacity());
    }
}
