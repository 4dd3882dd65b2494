//! A keyspace that is written as a series of checkpoints is read again as it was.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec;

use super::*;
use crate::alarms::Alarms;
use crate::base::disk::double::Disk;
use crate::base::disk::{Done, Found, Op, Script};
use crate::base::id::{CallId, ClusterId, LogId, MemberId, Owner};
use crate::raft::ConfState;
use crate::storage::checkpoint::{
    self, Catalog, Completion, Io, Loaded, SegmentFiles, Sizes, Work, WorkKind, Writer,
};
use crate::storage::dump::{Dump, V3};
use crate::storage::snap::{self, Pieces, SaveEvent, Saver};
use crate::store::Store;
use crate::users::Users;

/// A member's keyspace and its disk.
#[derive(Default)]
struct Member {
    keys: Keyspace,
    dropped: Vec<Dropped>,
    catalog: Catalog,
    files: SegmentFiles,
    machine: Machine,
}

#[derive(Default)]
struct Machine {
    disk: Disk,
    script: Script,
    work: VecDeque<WorkKind>,
}

impl Io for Machine {
    fn script(&mut self) -> &mut Script {
        &mut self.script
    }

    fn compute(&mut self, work: WorkKind) -> CallId {
        self.work.push_back(work);
        CallId(self.work.len() as u64)
    }
}

impl Machine {
    fn finish_disk(&mut self) -> Vec<Done> {
        let mut dones = Vec::new();
        for op in self.script.drain().collect::<Vec<_>>() {
            if let Op::Read { path, ticket } = op {
                dones.push(Done { ticket, result: Ok(Found::Bytes(self.disk.read(&path))) });
            } else {
                self.script.push(op);
                self.disk.take(&mut self.script);
                dones.extend(self.disk.finish());
            }
        }
        dones
    }
}

impl Member {
    /// Writes the segments of a checkpoint, and moves the values into them. Returns the bytes written.
    fn write_segments(&mut self, sizes: Sizes) -> u64 {
        let Self { keys, dropped, catalog, files, machine } = self;
        let dropped = core::mem::take(dropped);
        let mut writer = Writer::begin(keys.image(), catalog.clone(), dropped, sizes, machine);
        let mut is_done = false;
        while !is_done {
            for done in machine.finish_disk() {
                is_done |= writer.handle(Completion::Disk(&done), 50_000, files, machine).unwrap();
            }
            for (call, work) in (1..).zip(core::mem::take(&mut machine.work)) {
                let outcome = Work(work.into()).run();
                let completion = Completion::Work(CallId(call), &outcome.0);
                is_done |= writer.handle(completion, 50_000, files, machine).unwrap();
            }
        }
        let written = writer.written();
        let (new_catalog, new_segments) = writer.finish();
        *catalog = new_catalog;
        files.marked(Some(catalog), &mut machine.script);
        machine.finish_disk();
        for id in new_segments {
            keys.as_image().relocate(id, &machine.disk.read(&id.path()));
        }
        written
    }

    /// Writes the snapshot file, and reads the whole checkpoint.
    fn save_and_load(&mut self) -> Loaded {
        let (users, alarms) = (Users::new().image(), Alarms::default());
        let v3 = Some(V3 { keys: self.keys.image(), users, alarms });
        let dump = Dump { store: Store::new().image(), v3 };
        let (owner, last) =
            (Owner { member: MemberId(1), cluster: ClusterId(2) }, LogId::default());
        let catalog = Some(Arc::new(self.catalog.clone()));
        let mut rest = Some(Pieces::new(owner, last, ConfState::default(), dump, catalog));
        let machine = &mut self.machine;
        machine.script.push(Op::MakeDir { path: snap::DIR.into() });
        let mut saver = Saver::create(last, &mut machine.script);
        let mut event = SaveEvent::Progress;
        while event == SaveEvent::Progress {
            if let Some(piece) = rest.take().map(|rest| rest.encode(usize::MAX)) {
                saver.write(&piece, &mut machine.script);
                rest = piece.rest;
            }
            let done = machine.finish_disk().remove(0);
            event = saver.handle(&done, &mut machine.script);
        }
        let (_, file) = snap::decode(&machine.disk.read(&snap::path(last, "snap"))).unwrap();
        let read = |id: segment::SegmentId| (id, machine.disk.read(&id.path()));
        let segments: BTreeMap<_, _> =
            checkpoint::listed_segments(&file.data).into_iter().map(read).collect();
        assert!(segments.iter().all(|(id, file)| segment::verify(*id, file)));
        checkpoint::load(&file.data, &segments).unwrap()
    }

    fn sweep(&mut self, steps: usize) {
        self.keys.sweep_before(i64::MAX, steps, |record| self.dropped.push(record));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 64, ..Default::default() })]

    /// Each round ends with a checkpoint, after which the member may be restarted.
    #[test]
    fn checkpoint_is_loaded_as_the_keyspace_was(
        rounds in many((many(any_step(), 0..30), any::<bool>()), 1..8),
        segment in prop_oneof![Just(1_u64), 20..400_u64, Just(200_000)],
    ) {
        let mut member = Member::default();
        // It has never seen a segment.
        let mut plain = Keyspace::new();
        for (steps, restarts) in rounds {
            for step in &steps {
                plain.take(step);
                match step {
                    Step::Sweep(steps) => member.sweep(*steps),
                    step => drop(member.keys.take(step)),
                }
            }
            member.write_segments(Sizes { segment, rewrite: segment * 4 });
            let Loaded { dump, catalog, dropped, .. } = member.save_and_load();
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
}

#[test]
fn disk_use_and_writes_stay_bounded_under_overwrites() {
    const KEYS: u64 = 1000;
    const VALUE: u64 = 1000;
    let sizes = Sizes { segment: 20_000, rewrite: 200_000 };
    let (mut member, mut dice) = (Member::default(), crate::base::disk::double::Dice(1));
    let mut written = 0;
    for round in 0..110 {
        for n in 0..KEYS / 10 {
            let key =
                if round < 10 { round * KEYS / 10 + n } else { dice.below(KEYS as usize) as u64 };
            let (key, value) = (key.to_string().into(), vec![7; VALUE as usize].into());
            member.keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        member.keys.take(&Step::Compact(0));
        member.sweep(usize::MAX);
        let now = member.write_segments(sizes);
        assert!(round >= 10 || now < KEYS / 10 * VALUE * 11 / 10, "old records were written again");
        written += now;
        let files = member.machine.disk.list(checkpoint::SEGMENT_DIR);
        let on_disk: u64 = files.iter().map(|file| file.len).sum();
        assert!(on_disk < 2 * KEYS * VALUE, "{on_disk} bytes in round {round}");
        assert!(files.len() < 200, "{} segments in round {round}", files.len());
    }
    assert!(written < 11 * KEYS * VALUE * 5 / 2, "{written} bytes were written");
}
