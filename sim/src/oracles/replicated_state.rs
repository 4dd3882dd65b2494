//! The `replicated_state` oracle: members that have applied the same index have the same state in
//! every part, however they got it: from the log, from their own snapshot, or from a leader's.
//!
//! It compares states in memory, so it trusts no encoder. The small parts are compared in every view.
//! The rest is compared after each start and each installed snapshot, at intervals, and at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use quorate_core::base::member::Member;
use quorate_core::interface::View;
use quorate_core::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use quorate_core::state::v2::store::{StoreDiff, StoreImage};
use quorate_core::state::v3::keyspace::{Keyspace, KeyspaceImage, Lease};

use super::Violation;
use super::v3::all_keys;
use crate::environment::machine::Machine;

const NAME: &str = "replicated_state";

/// For how many recent indexes a view is retained, and for how many snapshots.
const RECENT_VIEWS: usize = 128;
const SNAPSHOT_VIEWS: usize = 64;

/// The entries between two full comparisons of a member that keeps running.
const FULL_INTERVAL: u64 = 256;

/// One index in this many has its stores audited, and one revision in this many is hashed.
const AUDIT_INTERVAL: u64 = 64;

#[derive(Debug, Default)]
pub(super) struct ReplicatedState {
    pub(super) is_off: bool,
    /// Comparisons in which only one view had the name of a member that has not started.
    pub(super) excused: u64,
    /// The first view that was published at each retained index.
    views: BTreeMap<u64, FirstView>,
    /// The indexes of the latest snapshots, at which restarted members begin.
    snapshots: BTreeSet<u64>,
    /// For each host, the number of its current state, which changes whenever a state is loaded.
    loads: Vec<usize>,
    /// For each such number, the index from which a full comparison is due.
    due: Vec<u64>,
    /// For each such number, the last index of a snapshot at which its v2 store was compared.
    compared: BTreeMap<usize, u64>,
    /// The v2 store index of each process; `None` until it has applied an entry.
    reached: Vec<Option<u64>>,
    /// By index: the v2 store index.
    store_indexes: FirstSeen<u64, u64>,
    /// By index: the current and the compacted revision.
    revisions: FirstSeen<u64, (i64, i64)>,
    /// By audited index: digests of the v2 store and of the leases. They outlast the views.
    digests: FirstSeen<u64, (u64, u64)>,
    /// By revision and compacted revision, as etcd's members compare them.
    hashes: FirstSeen<(i64, i64), u32>,
    is_size_checked: bool,
}

#[derive(Debug)]
struct FirstView {
    node: usize,
    load: usize,
    view: View,
}

/// The first value for each key in the whole run, and the member that had it.
#[derive(Debug, Default)]
struct FirstSeen<K, T>(BTreeMap<K, (usize, T)>);

impl<K: Ord, T: Copy + PartialEq + Debug> FirstSeen<K, T> {
    fn check(&mut self, part: &str, key: K, node: usize, value: T) -> Result<(), String> {
        let (other, first) = *self.0.entry(key).or_insert((node, value));
        same(part, value, first).map_err(at_node(other))
    }
}

impl ReplicatedState {
    pub(super) fn new(members: usize) -> Self {
        let (loads, due, reached) = ((0..members).collect(), vec![0; members], vec![None; members]);
        Self { loads, due, reached, ..Self::default() }
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.reached[node] = None;
        self.on_load(node);
    }

    /// Records that a member starts, or has installed a snapshot.
    pub(super) fn on_load(&mut self, node: usize) {
        self.loads[node] = self.due.len();
        self.due.push(0);
    }

    /// The first view that was published at an index, if it is still retained.
    pub(super) fn view_at(&self, index: u64) -> Option<&View> {
        self.views.get(&index).map(|first| &first.view)
    }

    /// Records that a member begins to encode a snapshot at this index.
    pub(super) fn on_snapshot(&mut self, index: u64) {
        self.snapshots.insert(index);
        if self.snapshots.len() > SNAPSHOT_VIEWS {
            self.snapshots.pop_first();
        }
    }

    /// Checks a member that has applied up to `index`, however far it lags.
    ///
    /// # Errors
    /// If its store index went back, or its stores are not as far as another member's were.
    pub(super) fn on_apply(
        &mut self,
        node: usize,
        index: u64,
        store_index: u64,
        machine: &impl Machine,
    ) -> Result<(), Violation> {
        let mut check = || {
            let before = self.reached[node].replace(store_index);
            if let Some(before) = before.filter(|before| store_index < *before) {
                return Err(format!("the store index went back from {before} to {store_index}"));
            }
            self.store_indexes.check("store index", index, node, store_index)?;
            // A member may have applied more by now, in the same loop iteration.
            let is_at_index = machine.raft_status().is_some_and(|raft| raft.applied == index);
            let stores = machine.image().zip(machine.keys()).filter(|_| is_at_index);
            let Some((store, keys)) = stores else { return Ok(()) };
            self.revisions.check("revisions", index, node, (keys.revision(), keys.compacted()))?;
            let is_due = before.is_none()
                || index.is_multiple_of(AUDIT_INTERVAL)
                || self.digests.0.contains_key(&index);
            if is_due { self.audit(node, index, store, keys) } else { Ok(()) }
        };
        let verdict = check();
        self.report(node, index, verdict)
    }

    /// Checks a view that a member publishes.
    ///
    /// # Errors
    /// If it differs from an earlier view at the same index.
    pub(super) fn on_publish(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        let (index, load) = (view.applied, self.loads[node]);
        if index == 0 {
            return Ok(());
        }
        let Some(first) = self.views.get(&index) else {
            self.views.insert(index, FirstView { node, load, view: view.clone() });
            if self.views.len() > RECENT_VIEWS + self.snapshots.len() {
                let oldest = self.views.keys().find(|index| !self.snapshots.contains(index));
                self.views.remove(&oldest.copied().unwrap_or(index));
            }
            return Ok(());
        };
        if first.load == load {
            return Ok(());
        }
        let is_due = index >= self.due[load].min(self.due[first.load]);
        if is_due {
            self.due[load] = index + FULL_INTERVAL;
            self.due[first.load] = index + FULL_INTERVAL;
        }
        let mut members = view.cluster.iter().zip(first.view.cluster.iter());
        let are_ready = view.ready && first.view.ready;
        self.excused += u64::from(are_ready && members.any(|(one, other)| one.name != other.name));
        let mut verdict = compare_views(view, &first.view, is_due);
        // An idle member publishes many views at one index.
        if self.snapshots.contains(&index) && self.compared.insert(load, index) != Some(index) {
            verdict = verdict.and_then(|()| compare_v2(&view.store, &first.view.store));
        }
        self.report(node, index, verdict.map_err(at_node(first.node)))
    }

    /// Checks a member that has nothing to apply after `index`.
    ///
    /// # Errors
    /// If its stores differ from another member's, or contradict themselves.
    pub(super) fn on_converged(
        &mut self,
        node: usize,
        index: u64,
        machine: &impl Machine,
    ) -> Result<(), Violation> {
        let (Some(store), Some(keys)) = (machine.image(), machine.keys()) else { return Ok(()) };
        let mut verdict = self.audit(node, index, store, keys);
        if let Some(FirstView { node: other, view, .. }) = self.views.get(&index) {
            let compared = compare_stores([store, &view.store], [keys, &view.keys]);
            verdict = compared.map_err(at_node(*other)).and(verdict);
        }
        if !std::mem::replace(&mut self.is_size_checked, true) {
            verdict = verdict.and_then(|()| check_size_accounting(keys));
        }
        self.report(node, index, verdict)
    }

    /// Checks that each key is attached to its lease, that an index has only one pair of digests, and
    /// that a revision has only one hash.
    fn audit(
        &mut self,
        node: usize,
        index: u64,
        store: &StoreImage,
        keys: &KeyspaceImage,
    ) -> Result<(), String> {
        let leases: Vec<_> = keys.leases().map(|lease| lease_fields(keys, lease, None)).collect();
        let digests = (store.digest(), BuildHasherDefault::<DefaultHasher>::new().hash_one(leases));
        self.digests.check("digests of the v2 store and the leases", index, node, digests)?;
        let attached = keys.leases().flat_map(|it| it.raw_keys().map(move |key| (it.id(), key)));
        let attached: BTreeSet<_> = attached.collect();
        let mut leased = all_keys(keys, 0).into_iter().filter(|kv| kv.lease != 0);
        if let Some(kv) = leased.find(|kv| !attached.contains(&(kv.lease, &kv.key))) {
            return Err(format!("{:?} names lease {}, which does not have it", kv.key, kv.lease));
        }
        let current = keys.revision();
        // Revision 0 means the current one, which has a hash even right after a compaction.
        for revision in [0, current - current % AUDIT_INTERVAL.cast_signed()] {
            let Ok(it) = keys.hash_kv(revision) else { continue };
            let part = format!("hash of revision {}", it.revision);
            self.hashes.check(&part, (it.revision, it.compacted), node, it.hash)?;
        }
        Ok(())
    }

    fn report(
        &self,
        node: usize,
        index: u64,
        verdict: Result<(), String>,
    ) -> Result<(), Violation> {
        match verdict {
            Err(detail) if !self.is_off => Err(Violation::safety(NAME, node, detail).at(index)),
            _ => Ok(()),
        }
    }
}

fn at_node(node: usize) -> impl Fn(String) -> String {
    move |difference| format!("{difference} at node {node}")
}

#[allow(clippy::needless_pass_by_value, reason = "most parts are numbers or references")]
fn same<T: PartialEq + Debug>(part: &str, here: T, there: T) -> Result<(), String> {
    if here == there { Ok(()) } else { Err(format!("{part}: {here:?} here, and {there:?}")) }
}

/// Compares two sequences, and describes the first elements that differ.
fn same_elements<T: PartialEq + Debug, I: Iterator<Item = T>>(
    part: &str,
    [mut here, mut there]: [I; 2],
) -> Result<(), String> {
    loop {
        match (here.next(), there.next()) {
            (None, None) => return Ok(()),
            (one, other) => same(part, one, other)?,
        }
    }
}

fn compare_views(here: &View, there: &View, is_full: bool) -> Result<(), String> {
    if is_full {
        compare_stores([&here.store, &there.store], [&here.keys, &there.keys])?;
    }
    // Among etcd, each member times its sessions and leases by itself.
    if here.store.is_migrating() {
        return Ok(());
    }
    if is_full {
        same("v3 users, roles or sessions", &here.users, &there.users)?;
    }
    if here.keys.compacted() < 0 {
        same("bytes with history and leases", here.bytes(), there.bytes())?;
    }
    same("whether v3 is enabled", here.has_v3, there.has_v3)?;
    same("alarms", &here.alarms, &there.alarms)?;
    same("v2 users", &here.auth, &there.auth)?;
    same("auth revision", here.users.version(), there.users.version())?;
    same("leader's clock", here.store.leader_clock(), there.store.leader_clock())?;
    same("v2 bytes", here.store.bytes(), there.store.bytes())?;
    same("whether v2 keys expire", here.store.has_ttl(), there.store.has_ttl())?;
    same("v3 key count", here.keys.len(), there.keys.len())?;
    // A joining member shows the members that it was told, until it has applied its own addition.
    if here.ready && there.ready {
        let (one, other) = (&here.cluster, &there.cluster);
        same("cluster version", &one.version, &other.version)?;
        same("nonce", one.nonce, other.nonce)?;
        same("removed members", &one.removed, &other.removed)?;
        same_elements("member", [one, other].map(|it| it.iter().map(replicated_fields)))?;
    }
    Ok(())
}

/// Omits the name of a member that has not started, which snapshots lack, as in etcd.
fn replicated_fields(member: &Member) -> impl PartialEq + Debug {
    let Member { id, name, peer_urls, client_urls, learner } = member;
    (id, (!client_urls.is_empty()).then_some(name), peer_urls, client_urls, learner)
}

pub(super) fn compare_v2(here: &StoreImage, there: &StoreImage) -> Result<(), String> {
    same("digest of the v2 store", here.digest(), there.digest()).map_err(|digests| {
        let describe = |it: StoreDiff| format!("{} is {} here, and {}", it.what, it.one, it.other);
        here.difference(there).map_or(digests, describe)
    })
}

pub(super) fn compare_stores(
    stores: [&StoreImage; 2],
    both: [&KeyspaceImage; 2],
) -> Result<(), String> {
    compare_with_min_ttl(stores, both, None)
}

/// Like [`compare_stores`], but raises the granted TTL of each lease to `min_ttl` seconds first.
pub(super) fn compare_with_min_ttl(
    [here, there]: [&StoreImage; 2],
    both: [&KeyspaceImage; 2],
    min_ttl: Option<i64>,
) -> Result<(), String> {
    compare_v2(here, there)?;
    let [one, other] = both;
    same("revisions", (one.revision(), one.compacted()), (other.revision(), other.compacted()))?;
    let leases = both.map(|keys| keys.leases().map(move |it| lease_fields(keys, it, min_ttl)));
    same_elements("lease", leases)?;
    let compacted = one.compacted();
    for revision in [0, compacted.max(0)] {
        same_elements("v3 key", both.map(|keys| all_keys(keys, revision).into_iter()))?;
    }
    // The values that the compacted revision has replaced are not readable.
    let history =
        both.map(|keys| keys.changes(compacted).map(move |it| it.event(it.revision() > compacted)));
    same_elements("v3 change", history)?;
    if compacted < 0 {
        return Ok(());
    }
    same("bytes without history", compacted_size(one), compacted_size(other))
}

/// Checks that no bytes stay counted after all keys and their history are gone.
fn check_size_accounting(keys: &KeyspaceImage) -> Result<(), String> {
    let mut keys = Keyspace::from_image(keys.clone());
    let all = Bytes::from_static(b"\0");
    keys.delete_range(&DeleteRangeRequest { key: all.clone(), range_end: all, prev_kv: false });
    let [left, empty] = [keys, Keyspace::new()].map(|keys| compacted_size(keys.as_image()));
    same("size of an emptied keyspace and of a new one", left, empty)
}

fn lease_fields<'a>(
    keys: &KeyspaceImage,
    lease: &'a Lease,
    min_ttl: Option<i64>,
) -> (i64, i64, i64, Vec<&'a [u8]>) {
    let granted = lease.granted_ttl().max(min_ttl.unwrap_or(i64::MIN));
    (lease.id(), granted, keys.remaining_ttl(lease), lease.raw_keys().collect())
}

/// The total bytes and the index bytes after a full compaction. Before it, sizes may differ: each
/// member frees compacted records at its own pace.
fn compacted_size(keys: &KeyspaceImage) -> (u64, u64) {
    let mut keys = Keyspace::from_image(keys.clone());
    // A compaction retains what its own revision has replaced, so that revision adds a new key.
    let marker = PutRequest { key: Bytes::from_static(b"\xffmarker"), ..PutRequest::default() };
    keys.put(&marker).expect("the put names no lease");
    let revision = keys.as_image().revision();
    keys.compact(&CompactionRequest { revision, physical: false }).expect("the revision is new");
    keys.sweep(usize::MAX);
    (keys.as_image().bytes(), keys.as_image().index_bytes())
}

#[cfg(test)]
mod tests {
    use quorate_core::proto::lease::LeaseGrantRequest;
    use quorate_core::state::v2::store::{Command, Store, Verb};

    use super::*;

    fn keys(value: &'static str, ttl: i64) -> KeyspaceImage {
        let mut keys = Keyspace::new();
        keys.grant(&LeaseGrantRequest { id: 7, ttl }).expect("it is granted");
        let put =
            PutRequest { key: "a".into(), value: value.into(), lease: 7, ..Default::default() };
        keys.put(&put).expect("it is written");
        keys.image()
    }

    /// A restore keeps a requested TTL, which the members of a migrating cluster have raised.
    #[test]
    fn ttls_may_differ_only_below_the_minimum() {
        let store = Store::new().image();
        let compare =
            |min_ttl| compare_with_min_ttl([&store; 2], [&keys("x", 2), &keys("x", 3)], min_ttl);
        assert_eq!(compare(Some(3)), Ok(()));
        assert!(compare(Some(2)).is_err() && compare(None).is_err());
    }

    #[test]
    fn violation_names_first_differing_key_and_both_values() {
        let compare = |values: [&'static str; 2]| {
            let stores = values.map(|value| {
                let mut store = Store::new();
                store.apply(&Command { value: value.into(), ..Command::new(Verb::Put, "/1/a") });
                store.image()
            });
            compare_stores(stores.each_ref(), [&keys("x", 3); 2]).map_err(at_node(0))
        };
        assert_eq!(compare(["x", "x"]), Ok(()));
        let written = "(created at index 1, modified at 1, never expires)";
        let expected = format!("/1/a is \"y\" {written} here, and \"x\" {written} at node 0");
        assert_eq!(compare(["y", "x"]), Err(expected));
    }

    #[test]
    fn differing_keys_and_leases_are_detected() {
        let compare = |other| compare_stores([&Store::new().image(); 2], [&keys("x", 3), &other]);
        assert_eq!(compare(keys("x", 3)), Ok(()));
        assert!(compare(keys("y", 3)).is_err());
        assert!(compare(keys("x", 4)).is_err());
        assert!(compare(Keyspace::new().image()).is_err(), "another revision");
        let mut state = ReplicatedState::new(2);
        let mut audit = |node, index, keys| {
            let verdict = state.audit(node, index, &Store::new().image(), &keys);
            state.report(node, index, verdict).map_err(|violation| violation.to_string())
        };
        assert_eq!(audit(0, 6, keys("x", 3)), Ok(()));
        assert!(audit(1, 6, keys("x", 4)).is_err(), "the same index");
        let violation = audit(1, 7, keys("z", 3)).expect_err("the same revision");
        assert!(violation.contains("at node 1, index 7"), "{violation}");
    }
}
