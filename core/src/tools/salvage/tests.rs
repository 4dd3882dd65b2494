//! Damages the files of random histories, and compares the salvaged backup with the true state.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use bytes::Bytes;
use prost::Message as _;

use super::*;
use crate::base::disk::mock::TestRng;
use crate::base::id::LogId;
use crate::proto::kv::{
    CompactionRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue,
    Operand, Operation, PutRequest, RangeRequest, TxnRequest,
};
use crate::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use crate::proto::log::{Proposal, RaftRequest};
use crate::raft::{Entry, EntryKind, HardState};
use crate::state::cluster::identity::Identity;
use crate::state::machine::State;
use crate::state::machine::fixture::{TestState, txn};
use crate::state::v2::store::{Command, Verb};
use crate::state::v3::keyspace::tests::checkpoints::{Member, OWNER};
use crate::storage::checkpoint::CheckpointLimits;
use crate::storage::disk_state::IDENTITY;
use crate::storage::dump::StateSnapshot;
use crate::storage::layout::DirLayout;
use crate::storage::wal::{MIN_SEGMENT_BYTES, SnapshotMark, Wal, WalBatch};
use crate::tools::backup::BackupReader;

type Files = BTreeMap<String, Vec<u8>>;

/// A member that writes real files, and remembers its state after each entry.
struct History {
    member: Member,
    wal: Wal,
    state: State,
    last: LogId,
    states: BTreeMap<(u64, u64), StateSnapshot>,
}

impl History {
    fn new() -> Self {
        let mut member = Member::default();
        let ops = &mut member.io.ops;
        let (hard_state, base) = Default::default();
        let wal =
            Wal::create(OWNER, 7, MIN_SEGMENT_BYTES, hard_state, base, ops).with_end_markers();
        let last = LogId { term: 1, index: 0 };
        let state = TestState::empty().state;
        let mut history = Self { member, wal, state, last, states: BTreeMap::new() };
        history.append(&[], None);
        let io = &mut history.member.io;
        let mut write = Identity::next(None, &[1; 32]).unwrap().write(&mut io.ops);
        while !io.finish_disk().iter().any(|done| write.done(done.ticket, &mut io.ops)) {}
        history.commit(v3(Proposal::Put(put("first", "value"))));
        history
    }

    fn append(&mut self, entries: &[Entry], mark: Option<SnapshotMark>) {
        let io = &mut self.member.io;
        let LogId { term, index: commit } = self.last;
        let hard_state = Some(HardState { term, vote: None, commit });
        self.wal.append(&WalBatch { hard_state, entries, mark }, &mut io.ops);
        while let results @ [_, ..] = &io.finish_disk()[..] {
            for done in results {
                self.wal.handle(done, &mut io.ops);
            }
        }
    }

    /// Logs the next entry, and returns the state after it.
    fn propose(&mut self, data: Bytes) -> State {
        let (term, index) = (self.last.term, self.last.index + 1);
        let entry = Entry { term, index, kind: EntryKind::Normal, data };
        self.append(core::slice::from_ref(&entry), None);
        let mut state = self.state.clone();
        state.apply(entry, |_, _, _| false).unwrap();
        self.states.insert((index, term), StateSnapshot::of(&state));
        state
    }

    fn commit(&mut self, data: Bytes) {
        self.state = self.propose(data);
        self.last.index += 1;
    }

    fn checkpoint(&mut self, sweep_steps: usize) {
        self.member.keys = self.state.keys.clone();
        self.member.sweep(sweep_steps);
        self.state.keys = self.member.keys.clone();
        self.member.write_segments(CheckpointLimits { segment: 1500, rewrite: 3000 });
        self.member.save(self.last, StateSnapshot::of(&self.state));
        let previous = self.wal.marks().last().map_or(0, |mark| mark.index);
        self.append(&[], Some(SnapshotMark::Saved(self.last)));
        self.wal.release(previous + 1, &mut self.member.io.ops);
    }

    /// Makes the segments the only copy of all records so far.
    fn outlive_log(&mut self) {
        for _ in 0..3 {
            let value = vec![b'.'; MIN_SEGMENT_BYTES as usize / 2].into();
            let filler = Command { value, ..Command::new(Verb::Put, "/1/filler") }.encode();
            self.commit(filler.clone());
            self.commit(filler);
            self.checkpoint(usize::MAX);
        }
    }

    fn files(&mut self) -> Files {
        // This batch shows that all entries were durable, so no damage looks like a torn tail.
        self.append(&[], None);
        let disk = &self.member.io.disk;
        let paths = DIRS.iter().flat_map(|dir| {
            disk.list(dir).into_iter().map(move |entry| format!("{dir}/{}", entry.name))
        });
        let paths = paths.filter(|path| MemberFiles::wants(path));
        paths.map(|path| (path.clone(), disk.read(&path).into())).collect()
    }

    fn random(rng: &mut TestRng) -> Self {
        let mut history = Self::new();
        for _ in 0..rng.below(6) {
            (0..40).for_each(|_| history.add_random(rng));
            history.checkpoint(rng.below(100));
        }
        (0..rng.below(30)).for_each(|_| history.add_random(rng));
        history
    }

    fn add_random(&mut self, rng: &mut TestRng) {
        let revision = self.state.keys.as_image().revision();
        if rng.below(8) == 0 {
            // The next leader overwrites this entry.
            self.propose(random_request(rng, revision));
            self.last.term += 1;
        }
        self.commit(random_request(rng, revision));
    }
}

fn v3(proposal: Proposal) -> Bytes {
    RaftRequest { proposal: Some(proposal), ..RaftRequest::default() }.encode_to_vec().into()
}

fn put(key: &str, value: &str) -> PutRequest {
    let [key, value] = [key, value].map(|text| String::from(text).into());
    PutRequest { key, value, ..PutRequest::default() }
}

fn random_request(rng: &mut TestRng, revision: i64) -> Bytes {
    let [key, other] = [(); 2].map(|()| format!("k{:02}", rng.below(24)));
    // Values of one size let a misdirected write bring correct CRCs.
    let value = format!("{:04}", rng.below(10_000)).repeat([1, 50, 50][rng.below(3)]);
    let lease = 1 + rng.below(2) as i64;
    let past = revision - rng.below(20) as i64;
    let write = put(&key, &value);
    let delete = DeleteRangeRequest { key: write.key.clone(), ..Default::default() };
    let branch = |target: CompareTarget, operand| {
        let compare = Compare {
            result: CompareResult::Greater.into(),
            target: target.into(),
            key: other.clone().into(),
            target_union: Some(operand),
            range_end: Bytes::new(),
        };
        let failure = txn([Operation::DeleteRange(delete.clone())]).success;
        let success = txn([write.clone(), put("both", &value)].map(Operation::Put)).success;
        Proposal::Txn(TxnRequest { compare: vec![compare], success, failure })
    };
    v3(match rng.below(36) {
        0 => Proposal::Compaction(CompactionRequest { revision: past, ..Default::default() }),
        1 => Proposal::LeaseRevoke(LeaseRevokeRequest { id: lease }),
        2 | 3 => Proposal::LeaseGrant(LeaseGrantRequest { id: lease, ttl: 60 }),
        4 => Proposal::DeleteRange(DeleteRangeRequest { range_end: other.into(), ..delete }),
        5..8 => Proposal::DeleteRange(delete),
        8 | 9 => branch(CompareTarget::Value, Operand::Value("5".into())),
        10 => branch(CompareTarget::Mod, Operand::ModRevision(past)),
        11 | 12 => Proposal::Put(PutRequest { ignore_value: true, ..put(&key, "") }),
        13..17 => Proposal::Put(PutRequest { lease, ..write }),
        17 => return Command { value: write.value, ..Command::new(Verb::Put, "/1/a") }.encode(),
        _ => Proposal::Put(write),
    })
}

fn damage_randomly(files: &mut Files, rng: &mut TestRng) {
    let kind = [".seg", ".seg", ".seg", ".wal", ".wal", ".snap"][rng.below(6)];
    let paths = Vec::from_iter(files.keys().filter(|path| path.ends_with(kind)).cloned());
    if paths.is_empty() {
        return;
    }
    let [path, other] = [(); 2].map(|()| &paths[rng.below(paths.len())]);
    let source = files[other].clone();
    let file = files.get_mut(path).unwrap();
    let written = file.iter().rposition(|byte| *byte != 0).unwrap_or(0);
    // No reader can tell the loss of a log's last batch from a crash.
    let end = if kind == ".wal" { written.saturating_sub(72) } else { file.len() };
    if end == 0 {
        return;
    }
    let at = if rng.below(8) == 0 { 0 } else { rng.below(end) };
    let block = at..end.min(at + 1 + rng.below(600));
    match rng.below(8) {
        0 => drop(files.remove(path)),
        1 => file.truncate(at),
        2 => file[block].fill(0),
        3 => block.for_each(|at| file[at] = source.get(at).copied().unwrap_or(1)),
        _ => file[at] ^= 1 << rng.below(8),
    }
}

/// Flips a bit in every copy of `text` in the files of one kind.
fn flip(files: &mut Files, kind: &str, text: &str) {
    for (_, file) in files.iter_mut().filter(|(path, _)| path.ends_with(kind)) {
        if let Some(at) = file.windows(text.len()).position(|bytes| bytes == text.as_bytes()) {
            file[at] ^= 1;
        }
    }
}

fn open(files: &Files) -> MemberFiles {
    let mut opened = MemberFiles::default();
    for (path, content) in files {
        opened.add(path, content.clone().into(), 0).unwrap();
    }
    opened
}

fn restore(salvage: &Salvage) -> StateSnapshot {
    let mut reader = BackupReader::keeping();
    salvage.backup([1; 32], Default::default()).1.for_each(|chunk| reader.push(&chunk).unwrap());
    StateSnapshot::decode(&reader.finish().unwrap().1).unwrap()
}

fn keys_at(state: &StateSnapshot, revision: i64) -> BTreeMap<Bytes, KeyValue> {
    let all =
        RangeRequest { key: "\0".into(), range_end: "\0".into(), revision, ..Default::default() };
    let kvs = state.v3.iter().flat_map(|v3| v3.keys.range(&all).unwrap().kvs);
    kvs.map(|kv| (kv.key.clone(), kv)).collect()
}

fn assert_truthful(history: &History, salvage: &Salvage, case: &str) {
    let found = restore(salvage);
    let LogId { term, index } = salvage.last;
    if salvage.exact_index < index || salvage.has_damaged_snapshot {
        let is_declared = salvage.summary().iter().any(|line| line.starts_with("unverified"));
        return assert!(salvage.keeps_unverified && is_declared, "{case}");
    }
    let truth = &history.states[&(index, term)];
    let is_overwritten = history.states.contains_key(&(index, term + 1));
    assert!(!is_overwritten || salvage.log.ends_in_gap && salvage.log.commit < index, "{case}");
    assert_eq!(found.store.digest(), truth.store.digest(), "{case}");
    if salvage.is_complete() {
        return assert!(salvage.last == history.last && found.encode() == truth.encode(), "{case}");
    }
    let listed = |key: &Bytes| salvage.suspects.iter().find(|it| it.key() == key);
    let [keys, true_keys] = [&found, truth].map(|state| keys_at(state, 0));
    for (key, kv) in &keys {
        if salvage.keeps_unverified && listed(key).is_some_and(|it| it.is_kept) {
            continue;
        }
        let expected = true_keys.get(key).unwrap_or_else(|| panic!("{case}: {key:?} is back"));
        assert_eq!((&kv.value, kv.lease), (&expected.value, expected.lease), "{case}: {key:?}");
        assert!(kv == expected || !salvage.unverified_records.is_empty(), "{case}: {key:?}");
    }
    for (key, kv) in true_keys.iter().filter(|(key, _)| !keys.contains_key(*key)) {
        let mut lost = salvage.unverified_records.iter();
        let in_range =
            lost.any(|it| (it.after.revision..=it.last.revision).contains(&kv.mod_revision));
        assert!(listed(key).is_some() || in_range, "{case}: {key:?} is lost silently");
    }
    let oldest = found.v3.as_ref().unwrap().keys.compacted().max(1);
    if salvage.unverified_records.is_empty() && oldest <= truth.v3.as_ref().unwrap().keys.revision()
    {
        assert_eq!(keys_at(&found, oldest), keys_at(truth, oldest), "{case}");
    }
}

#[test]
#[ignore = "slow"]
fn random_damage_never_yields_a_wrong_value_or_a_silent_loss() {
    let mut reached = [false; 5];
    for seed in 1..=20 {
        let rng = &mut TestRng(seed);
        let mut history = History::random(rng);
        let intact = history.files();
        assert_eq!(open(&intact).verify().unwrap().health(), DirHealth::Intact, "seed {seed}");
        for round in 0..20 {
            let case = format!("seed {seed}, round {round}");
            let mut files = intact.clone();
            (0..=rng.below(3)).for_each(|_| damage_randomly(&mut files, rng));
            let opened = open(&files);
            let health = opened.verify().unwrap().health();
            let is_changed = files.iter().any(|(path, content)| intact[path] != *content);
            assert!(!is_changed || health != DirHealth::Intact, "{case}");
            let salvage = opened.salvage(round % 4 == 3, &drop).unwrap();
            let is_complete = salvage.as_ref().is_some_and(Salvage::is_complete);
            assert!(is_complete || health == DirHealth::Unusable, "{case}");
            let Some(salvage) = salvage else { continue };
            assert_truthful(&history, &salvage, &case);
            reached[0] |= health == DirHealth::Degraded;
            reached[1] |= is_complete && health == DirHealth::Unusable;
            reached[2] |= !salvage.unverified_records.is_empty();
            reached[3] |= !salvage.missing_entries.is_empty();
            reached[4] |= salvage.missing_entries.is_empty() && !salvage.later_entries.is_empty();
        }
    }
    assert_eq!(reached, [true; 5]);
}

#[test]
fn damaged_identity_is_named_once_by_its_real_path() {
    let mut files = four_puts().files();
    *files.get_mut(IDENTITY).unwrap().last_mut().unwrap() ^= 1;
    let verification = open(&files).verify().unwrap();
    let text = String::from_iter(verification.lines(|path| DirLayout::Member.path(path)));
    assert!(text.starts_with("damaged: member/identity: "), "{text}");
    assert_eq!(text.matches("/identity").count(), 1, "{text}");
}

/// Returns the keys in the backup, and the report.
fn salvaged(files: &Files, keeps_unverified: bool) -> (Vec<Bytes>, String) {
    let salvage = open(files).salvage(keeps_unverified, &drop).unwrap().unwrap();
    let report = Vec::from_iter(salvage.key_lines().chain(salvage.summary())).join("\n");
    (keys_at(&restore(&salvage), 0).into_keys().collect(), report)
}

/// Writes the revisions 3 to 6.
fn four_puts() -> History {
    let mut history = History::new();
    for (key, value) in [("a", "old-a"), ("a", "new-a"), ("b", "new-b"), ("c", "new-c")] {
        history.commit(v3(Proposal::Put(put(key, &value.repeat(30)))));
    }
    history
}

#[test]
fn damaged_value_costs_only_its_key_or_its_history() {
    for (value, compacted, keys, report) in [
        ("new-a", 1, &["b", "c", "first"][..], "lost: key \"a\" at revision 4: its value is"),
        ("old-a", 1, &["a", "b", "c", "first"], "lost: the history of revisions 1 to 4\n"),
        ("old-a", 5, &["a", "b", "c", "first"], "recoverable"),
    ] {
        let mut history = four_puts();
        history.checkpoint(0);
        let compaction = CompactionRequest { revision: compacted, ..Default::default() };
        history.commit(v3(Proposal::Compaction(compaction)));
        history.outlive_log();
        let mut files = history.files();
        flip(&mut files, ".seg", value);
        let health =
            if report == "recoverable" { DirHealth::Degraded } else { DirHealth::Unusable };
        assert_eq!(open(&files).verify().unwrap().health(), health);
        let found = salvaged(&files, false);
        assert!(found.0 == keys && found.1.starts_with(report), "{found:?}");
    }
}

#[test]
fn entry_that_copies_a_damaged_value_is_never_applied() {
    let mut history = four_puts();
    history.outlive_log();
    history.commit(v3(Proposal::Put(PutRequest { ignore_value: true, ..put("a", "") })));
    history.commit(v3(Proposal::Put(put("later", ""))));
    let mut files = history.files();
    flip(&mut files, ".seg", "new-a");
    assert_eq!(salvaged(&files, false).0, ["b", "c", "first"]);
    assert_eq!(salvaged(&files, true).0, ["b", "c", "first", "later"]);
}

#[test]
fn damaged_snapshot_is_used_only_on_request() {
    let mut history = four_puts();
    history.outlive_log();
    let mut files = history.files();
    flip(&mut files, ".snap", "........");
    assert!(open(&files).salvage(false, &drop).unwrap().is_none());
    let (keys, report) = salvaged(&files, true);
    assert!(keys.len() == 4 && report.starts_with("unverified: all data"), "{report}");
}
