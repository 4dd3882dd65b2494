//! Tests that a keyspace survives a series of checkpoints and restarts.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec;

use super::*;
use crate::base::disk::mock::MockDisk;
use crate::base::disk::{DiskOps, Op, OpOutput, OpResult};
use crate::base::id::{CallId, ClusterId, LogId, LogOwner, MemberId};
use crate::raft::ConfState;
use crate::state::v2::store::Store;
use crate::state::v3::alarms::Alarms;
use crate::state::v3::auth::Users;
use crate::storage::checkpoint::{
    self, Catalog, CheckpointIo, CheckpointLimits, CheckpointWriter, Completion, LoadedSnapshot,
    SegmentFiles, StorageTask, TaskKind,
};
use crate::storage::dump::{StateSnapshot, V3State};
use crate::storage::snap::{self, SaveEvent, SnapshotEncoder, SnapshotWriter};

pub(crate) const OWNER: LogOwner = LogOwner { member: MemberId(1), cluster: ClusterId(2) };

/// A member's keyspace and its disk.
#[derive(Default)]
pub(crate) struct Member {
    pub(crate) keys: Keyspace,
    dropped: DroppedRecords,
    catalog: Catalog,
    files: SegmentFiles,
    pub(crate) io: FakeIo,
}

#[derive(Default)]
pub(crate) struct FakeIo {
    pub(crate) disk: MockDisk,
    pub(crate) ops: DiskOps,
    work: VecDeque<TaskKind>,
}

impl CheckpointIo for FakeIo {
    fn disk_ops(&mut self) -> &mut DiskOps {
        &mut self.ops
    }

    fn compute(&mut self, work: TaskKind) -> CallId {
        self.work.push_back(work);
        CallId(self.work.len() as u64)
    }
}

impl FakeIo {
    pub(crate) fn finish_disk(&mut self) -> Vec<OpResult> {
        let mut results = Vec::new();
        for op in self.ops.drain().collect::<Vec<_>>() {
            if let Op::Read { path, ticket } = op {
                results
                    .push(OpResult { ticket, result: Ok(OpOutput::Bytes(self.disk.read(&path))) });
            } else {
                self.ops.push(op);
                self.disk.submit(&mut self.ops);
                results.extend(self.disk.run_all());
            }
        }
        results
    }
}

impl Member {
    /// Writes the segments of a checkpoint, relocates the values, and returns the bytes written.
    pub(crate) fn write_segments(&mut self, sizes: CheckpointLimits) -> u64 {
        let Self { keys, dropped, catalog, files, io } = self;
        let dropped = core::mem::take(dropped);
        let mut writer = CheckpointWriter::begin(keys.image(), catalog.clone(), dropped, sizes, io);
        let mut is_done = false;
        while !is_done {
            for done in io.finish_disk() {
                is_done |= writer.handle(Completion::Disk(&done), 50_000, files, io).unwrap();
            }
            for (call, work) in (1..).zip(core::mem::take(&mut io.work)) {
                let outcome = StorageTask(work.into()).run();
                let completion = Completion::Work(CallId(call), &outcome.0);
                is_done |= writer.handle(completion, 50_000, files, io).unwrap();
            }
        }
        let written = writer.written();
        let (new_catalog, new_segments) = writer.finish();
        *catalog = new_catalog;
        files.on_mark_durable(Some(catalog), &mut io.ops);
        io.finish_disk();
        for id in new_segments {
            keys.as_image().relocate(id, &io.disk.read(&id.path()));
        }
        written
    }

    /// Writes the snapshot file, and reads the whole checkpoint.
    fn save_and_load(&mut self) -> LoadedSnapshot {
        let users = Users::new().image();
        let v3 = Some(V3State { keys: self.keys.image(), users, alarms: Alarms::default() });
        let dump = StateSnapshot { store: Store::new().image(), v3 };
        let last = LogId::default();
        self.save(last, dump);
        let io = &self.io;
        let (_, file) = snap::decode(&io.disk.read(&snap::path(last, "snap"))).unwrap();
        let read = |id: segment::SegmentId| (id, io.disk.read(&id.path()));
        let segments: BTreeMap<_, _> =
            checkpoint::listed_segments(&file.data).into_iter().map(read).collect();
        assert!(segments.iter().all(|(id, file)| segment::verify(*id, file)));
        checkpoint::load(&file.data, &segments).unwrap()
    }

    pub(crate) fn save(&mut self, last: LogId, dump: StateSnapshot) {
        let catalog = Some(Arc::new(self.catalog.clone()));
        let mut rest = Some(SnapshotEncoder::new(OWNER, last, ConfState::default(), dump, catalog));
        let io = &mut self.io;
        io.ops.push(Op::MakeDir { path: snap::DIR.into() });
        let mut saver = SnapshotWriter::create(last, &mut io.ops);
        let mut event = SaveEvent::Progress;
        while event == SaveEvent::Progress {
            if let Some(chunk) = rest.take().map(|rest| rest.encode(usize::MAX)) {
                saver.write(&chunk, &mut io.ops);
                rest = chunk.rest;
            }
            let done = io.finish_disk().remove(0);
            event = saver.handle(&done, &mut io.ops);
        }
    }

    pub(crate) fn sweep(&mut self, steps: usize) {
        self.keys.sweep_before(i64::MAX, steps, |record| self.dropped.push(record));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 64, ..Default::default() })]

    /// Each round ends with a checkpoint, after which the member may be restarted.
    #[test]
    #[ignore = "slow"]
    fn checkpoint_round_trips(
        rounds in many((many(any_op(), 0..30), any::<bool>()), 1..8),
        segment in prop_oneof![Just(1_u64), 20..400_u64, Just(200_000)],
    ) {
        let mut member = Member::default();
        // The reference keyspace, which is never checkpointed.
        let mut plain = Keyspace::new();
        for (steps, restarts) in rounds {
            for step in &steps {
                plain.apply_op(step);
                match step {
                    KeyspaceOp::Sweep(steps) => member.sweep(*steps),
                    step => drop(member.keys.apply_op(step)),
                }
            }
            member.write_segments(CheckpointLimits { segment, rewrite: segment * 4 });
            let LoadedSnapshot { state: dump, catalog, dropped, .. } = member.save_and_load();
            let loaded = dump.v3.unwrap().keys;
            for image in [&loaded, member.keys.as_image()] {
                prop_assert!(image.encode() == plain.as_image().encode());
                prop_assert_eq!(image.hash_kv(0), plain.as_image().hash_kv(0));
            }
            if restarts {
                member.keys = Keyspace::from_image(loaded);
                member.catalog = catalog.unwrap();
                member.dropped = dropped;
            }
        }
    }

    /// Each round ends with a deletion, its compaction, a part of the purge, and a checkpoint.
    #[test]
    #[ignore = "slow"]
    fn purge_changes_no_hash_or_event(
        rounds in many((many(any_op(), 0..20), 0..8_usize, any::<bool>()), 1..5),
    ) {
        let (mut member, mut plain) = (Member::default(), Keyspace::new());
        let sizes = CheckpointLimits { segment: 100, rewrite: 400 };
        let (key, range_end) = ("b".into(), "\0".into());
        let delete = Operation::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false });
        let last = [KeyspaceOp::Write(vec![delete]), KeyspaceOp::Compact(0)];
        let observe = |image: &KeyspaceImage| {
            let events = image.changes(image.compacted()).map(|change| change.event(false));
            let rows: Vec<_> = image.rows_for_watches().map(|row| row.value()).collect();
            let mut written = Vec::new();
            image.rows_for_watches().for_each(|row| row.write_value(&mut written));
            assert_eq!(written, Vec::from_iter(rows.iter().flat_map(prost::Message::encode_to_vec)));
            (image.hash_kv(0), image.quota_bytes(), rows, events.collect::<Vec<_>>())
        };
        for (steps, purge_steps, restarts) in rounds {
            for step in steps.iter().chain(&last).filter(|it| !matches!(it, KeyspaceOp::Sweep(_))) {
                plain.apply_op(step);
                member.keys.apply_op(step);
            }
            plain.sweep(usize::MAX);
            member.sweep(usize::MAX);
            member.keys.purge_deleted(purge_steps, |record| member.dropped.push(record));
            member.write_segments(sizes);
            let LoadedSnapshot { state, catalog, dropped, .. } = member.save_and_load();
            let loaded = state.v3.unwrap().keys;
            let decoded = KeyspaceImage::decode(&member.keys.as_image().encode()).unwrap();
            for image in [&loaded, &decoded, member.keys.as_image()] {
                prop_assert_eq!(observe(image), observe(plain.as_image()));
            }
            if restarts {
                member.keys = Keyspace::from_image(loaded);
                (member.catalog, member.dropped) = (catalog.unwrap(), dropped);
            }
        }
    }
}

#[test]
fn purge_frees_the_segments_of_a_compacted_deletion() {
    let sizes = CheckpointLimits { segment: 20_000, rewrite: 0 };
    let mut member = Member::default();
    for key in 1..=100 {
        let (key, value) = (vec![key].into(), vec![7; 1000].into());
        member.keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    }
    member.write_segments(sizes);
    let (key, range_end) = ("\0".into(), "\0".into());
    member.keys.delete_range(&DeleteRangeRequest { key, range_end, prev_kv: false });
    member.keys.apply_op(&KeyspaceOp::Compact(0));
    member.sweep(usize::MAX);
    assert!(member.keys.as_image().before_compaction(101).is_some());
    while member.keys.purge_deleted(7, |record| member.dropped.push(record)) {}
    assert!(member.keys.as_image().before_compaction(101).is_none());
    member.write_segments(sizes);
    assert!(member.catalog.len() < 1000, "only the tombstones are left");
}

#[test]
#[ignore = "slow"]
fn disk_use_and_writes_stay_bounded_under_overwrites() {
    const KEYS: u64 = 1000;
    const VALUE: u64 = 1000;
    let sizes = CheckpointLimits { segment: 20_000, rewrite: 200_000 };
    let mut member = Member::default();
    let mut rng = crate::base::disk::mock::TestRng(1);
    let mut written = 0;
    for round in 0..110 {
        for n in 0..KEYS / 10 {
            let key =
                if round < 10 { round * KEYS / 10 + n } else { rng.below(KEYS as usize) as u64 };
            let key = key.to_string().into();
            let value = vec![7; VALUE as usize].into();
            member.keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        member.keys.apply_op(&KeyspaceOp::Compact(0));
        member.sweep(usize::MAX);
        let now = member.write_segments(sizes);
        assert!(round >= 10 || now < KEYS / 10 * VALUE * 11 / 10, "old records were written again");
        written += now;
        let files = member.io.disk.list(checkpoint::SEGMENT_DIR);
        let on_disk: u64 = files.iter().map(|file| file.len).sum();
        assert!(on_disk < 2 * KEYS * VALUE, "{on_disk} bytes in round {round}");
        assert!(files.len() < 200, "{} segments in round {round}", files.len());
    }
    assert!(written < 11 * KEYS * VALUE * 5 / 2, "{written} bytes were written");
}
