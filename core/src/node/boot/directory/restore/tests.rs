//! Tests loading a member, from its first start and from logs that reach back beyond a checkpoint.

use alloc::string::String;
use alloc::vec;

use super::*;
use crate::base::disk::Op;
use crate::base::disk::mock::MockDisk;
use crate::base::id::{ClusterId, MemberId};
use crate::base::thresholds::Threshold;
use crate::base::url::Url;
use crate::config::Settings;
use crate::raft::{ConfState, Entry, EntryKind};
use crate::state::v2::store::{Command, Expiry, Store, Verb};
use crate::storage::dump::StateSnapshot;

const OWNER: LogOwner = LogOwner { member: MemberId(1), cluster: ClusterId(9) };

/// The entries that fit into the log in memory, in the tests with a [`Directory`].
const RECENT: u64 = 10;
const VALUE_BYTES: usize = 500;

/// Executes disk operations until their results cause no further ones.
fn run_to_idle(
    disk: &mut MockDisk,
    ops: &mut DiskOps,
    mut handle: impl FnMut(&OpResult, &mut DiskOps),
) {
    loop {
        disk.submit(ops);
        if !disk.is_busy() {
            return;
        }
        for done in disk.run_all() {
            handle(&done, ops);
        }
    }
}

/// Runs a loader. `alter` may change the content of each file that it reads.
fn run_loader(
    config: &Config,
    disk: &MockDisk,
    rebuilt: RebuiltSegments,
    mut alter: impl FnMut(&str, &mut Vec<u8>),
) -> Result<Box<LoadedMember>, Failure> {
    let mut ops = DiskOps::default();
    let mut loader =
        MemberLoader { rebuilt, ..MemberLoader::begin(&Arc::new(config.clone()), &mut ops) };
    loop {
        for op in ops.drain().collect::<Vec<Op>>() {
            let (ticket, found) = match op {
                Op::List { path, ticket } => (ticket, OpOutput::Entries(disk.list(&path))),
                Op::Read { path, ticket } => {
                    let mut content = Vec::from(disk.read(&path));
                    alter(&path, &mut content);
                    (ticket, OpOutput::Bytes(content.into()))
                }
                op => panic!("loading must not write: {op:?}"),
            };
            let done = OpResult { ticket, result: Ok(found) };
            let mut calls = 0;
            let mut out = Vec::new();
            let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
            match loader.handle(Completion::Disk(&done), &mut fx)? {
                Some(LoadResult::Member(member)) => return Ok(member),
                Some(LoadResult::Blank(_)) => panic!("the log is not blank"),
                None => {}
            }
        }
    }
}

/// The files of a member whose entry `N` writes the key `/1/N`.
struct Directory {
    config: Config,
    disk: MockDisk,
    ops: DiskOps,
    wal: Wal,
    commands: Vec<Command>,
}

fn put(index: u64, fill: u8) -> Command {
    let value = vec![fill; VALUE_BYTES].into();
    Command { value, ..Command::new(Verb::Put, format!("/1/{index:04}")) }
}

fn entry(index: u64, command: &Command) -> Entry {
    Entry { term: 1, index, kind: EntryKind::Normal, data: command.encode() }
}

impl Directory {
    fn new() -> Self {
        let mut config = Config::validate(Settings::new(), [7; 32]).unwrap();
        config.storage.wal_segment_bytes = wal::MIN_SEGMENT_BYTES;
        config.thresholds.set(
            Threshold::CatchUpBytes,
            (RECENT * wal::weight_of(&entry(1, &put(1, 0)))) as usize,
        );
        let (mut disk, mut ops) = (MockDisk::default(), DiskOps::default());
        disk.add_durable(JOIN_MEMBERS, b"");
        let (hard, base) = Default::default();
        let wal = Wal::create(OWNER, 1, wal::MIN_SEGMENT_BYTES, hard, base, &mut ops);
        Self { config, disk, ops, wal, commands: Vec::new() }
    }

    /// With snapshots at the entries 100 and 200, and a log from the first entry to entry 300.
    fn after_checkpoints() -> Self {
        let mut directory = Self::new();
        for last in [100, 200, 300] {
            directory.fill_to(last);
            if last < 300 {
                directory.checkpoint();
            }
        }
        directory
    }

    fn append(&mut self, batch: &wal::WalBatch<'_>) {
        self.wal.append(batch, &mut self.ops);
        run_to_idle(&mut self.disk, &mut self.ops, |done, ops| {
            self.wal.handle(done, ops);
        });
    }

    fn write(&mut self, index: u64, command: Command, commit: u64) {
        let hard_state = Some(HardState { term: 1, vote: None, commit });
        self.append(&wal::WalBatch { hard_state, entries: &[entry(index, &command)], mark: None });
        self.commands.truncate(index as usize - 1);
        self.commands.push(command);
    }

    fn fill_to(&mut self, last: u64) {
        for index in self.commands.len() as u64 + 1..=last {
            self.write(index, put(index, b'a'), index);
        }
    }

    /// The store after the entry `index`. Like that of the first release, it lacks the leader's clock.
    fn store_at(&self, index: u64) -> Store {
        let mut store = Store::new();
        self.commands[..index as usize].iter().for_each(|command| drop(store.apply(command)));
        store
    }

    fn snapshot_at(&self, index: u64) -> Snapshot {
        let data = StateSnapshot { store: self.store_at(index).image(), v3: None }.encode();
        Snapshot { last: LogId { term: 1, index }, conf: ConfState::default(), data }
    }

    fn checkpoint(&mut self) {
        let snapshot = self.snapshot_at(self.commands.len() as u64);
        self.disk.add_durable(&snap::path(snapshot.last, "snap"), &snap::encode(OWNER, &snapshot));
        let mark = Some(wal::SnapshotMark::Saved(snapshot.last));
        self.append(&wal::WalBatch { mark, ..wal::WalBatch::default() });
    }

    fn load(&self, alter: impl FnMut(&str, &mut Vec<u8>)) -> Result<Box<LoadedMember>, Failure> {
        run_loader(&self.config, &self.disk, RebuiltSegments::default(), alter)
    }

    /// Asserts that the member has the state at the entry `applied`, and exactly the entries after it.
    fn assert_loaded(&self, member: &LoadedMember, applied: u64) {
        assert_eq!(member.log.base(), LogId { term: 1, index: applied });
        let (found, expected) = (&member.restored.state.store, self.store_at(applied));
        assert_eq!(found.as_image().digest(), expected.as_image().digest());
        let later = (1..).zip(&self.commands).skip(applied as usize);
        let later = Vec::from_iter(later.map(|(index, command)| entry(index, command)));
        assert_eq!(member.log.slice(applied + 1, u64::MAX - 1, usize::MAX), later);
    }
}

/// Flips a bit in the entry `index`. Returns whether the file has that entry.
fn damage_entry(file: &mut [u8], index: u64) -> bool {
    let data = put(index, b'a').encode();
    file.windows(data.len()).position(|it| it == data).map(|at| file[at + 100] ^= 1).is_some()
}

#[test]
fn start_keeps_only_the_recent_entries_of_a_long_log() {
    let mut without_snapshot = Directory::new();
    without_snapshot.fill_to(300);
    for (directory, saved) in [(Directory::after_checkpoints(), 200), (without_snapshot, 0)] {
        let member = directory.load(|_, _| {}).unwrap();
        directory.assert_loaded(&member, 300 - RECENT);
        assert_eq!(member.snapshot.as_ref().map_or(0, |it| it.last.index), saved);
        let weight = wal::weight_of(&entry(1, &put(1, 0)));
        assert_eq!(member.restored.replayed_bytes, (300 - RECENT - saved) * weight);
    }
}

#[test]
fn start_applies_neither_overwritten_nor_uncommitted_entries() {
    let mut directory = Directory::after_checkpoints();
    (301..=400).for_each(|index| directory.write(index, put(index, b'x'), 300));
    // A forced start overwrites entries without changing their term.
    (320..=380).for_each(|index| directory.write(index, put(index, b'b'), index.min(340)));
    directory.assert_loaded(&directory.load(|_, _| {}).unwrap(), 339);
}

#[test]
fn start_reads_covered_entries_if_the_newest_snapshot_is_damaged() {
    let directory = Directory::after_checkpoints();
    let newest = snap::path(LogId { term: 1, index: 200 }, "snap");
    let member =
        directory.load(|path, file| file.truncate(if path == newest { 100 } else { usize::MAX }));
    let member = member.unwrap();
    assert_eq!(member.snapshot.as_ref().unwrap().last.index, 100);
    directory.assert_loaded(&member, 300 - RECENT);
}

#[test]
fn state_of_a_peer_is_adopted_only_if_it_ends_with_a_covered_entry_of_this_log() {
    let directory = Directory::after_checkpoints();
    for (term, base) in [(1, 150), (2, 200)] {
        let state = Snapshot { last: LogId { term, index: 150 }, ..directory.snapshot_at(150) };
        let rebuilt = RebuiltSegments {
            snapshot: Some(state.last),
            adopted: Some(state),
            ..Default::default()
        };
        let member = run_loader(&directory.config, &directory.disk, rebuilt, |_, _| {}).unwrap();
        assert_eq!(member.repairs.is_adopted, term == 1);
        assert_eq!(member.snapshot.as_ref().unwrap().last.index, base);
        directory.assert_loaded(&member, 300 - RECENT);
    }
}

#[test]
fn snapshot_of_the_first_release_gets_its_clock_from_covered_entries() {
    let mut directory = Directory::new();
    directory.write(1, Command { expiry: Expiry::At(1 << 62), ..put(1, b'a') }, 1);
    for (index, time) in [(2, 7), (3, 8)] {
        directory.write(index, Command { time, ..Command::new(Verb::Sync, "") }, index);
    }
    directory.fill_to(100);
    directory.checkpoint();
    directory.fill_to(200);
    let member = directory.load(|_, _| {}).unwrap();
    assert_eq!(member.restored.state.store.as_image().leader_clock().time, 8);
}

#[test]
fn start_reports_damage_in_covered_entries() {
    let directory = Directory::after_checkpoints();
    let mut damaged = Vec::new();
    let member = directory.load(|path, file| {
        damaged.extend(damage_entry(file, 150).then(|| StoredFile::Log(path.into())));
    });
    let member = member.unwrap();
    assert!(damaged.len() == 1 && member.repairs.damaged == damaged, "{damaged:?}");
    directory.assert_loaded(&member, 300 - RECENT);
}

#[test]
fn start_fails_if_an_entry_changes_after_its_verification() {
    let mut reads = BTreeSet::new();
    let result = Directory::after_checkpoints().load(|path, file| {
        if !reads.insert(String::from(path)) {
            damage_entry(file, 250);
        }
    });
    assert!(result.is_err_and(|failure| failure.is_damage()));
}

#[test]
fn joined_member_with_empty_log_restores_member_list() {
    let mut config = Config::validate(Settings::new(), [7; 32]).unwrap();
    config.storage.wal_segment_bytes = wal::MIN_SEGMENT_BYTES;
    let member = |id, learner| Member {
        id: MemberId(id),
        name: String::new(),
        peer_urls: vec![Url::parse("http://h:1").unwrap()],
        client_urls: Vec::new(),
        learner,
    };
    let members = vec![member(1, true), member(2, false)];
    let mut disk = MockDisk::default();
    let mut ops = DiskOps::default();
    let mut file = join_members::write(&members, Some(Version::new(3, 5, 0)), &mut ops);
    run_to_idle(&mut disk, &mut ops, |done, ops| {
        file.done(done.ticket, ops);
    });
    let start = HardState::default();
    let base = LogId::default();
    let mut log = Wal::create(OWNER, 1, wal::MIN_SEGMENT_BYTES, start, base, &mut ops);
    // The member has seen a term, but no entry.
    let hard_state = Some(HardState { term: 3, ..start });
    log.append(&wal::WalBatch { hard_state, ..wal::WalBatch::default() }, &mut ops);
    run_to_idle(&mut disk, &mut ops, |done, ops| {
        log.handle(done, ops);
    });
    let found = run_loader(&config, &disk, RebuiltSegments::default(), |_, _| {}).unwrap();
    assert_eq!(found.join_version, Some(Version::new(3, 5, 0)));
    assert_eq!((found.hard.term, found.join_members), (3, members));
}
