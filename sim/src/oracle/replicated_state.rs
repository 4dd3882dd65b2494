//! The `replicated_state` oracle: members that have applied the same index have the same state in
//! every part, however they got it: from the log, from their own snapshot, or from a leader's.
//!
//! It compares published views in memory, so it trusts no encoder. The small parts are compared in
//! every view. The rest is compared after each start and each installed snapshot, and at intervals.

use std::collections::BTreeMap;
use std::fmt::Debug;

use bytes::Bytes;
use quorate_core::base::member::Member;
use quorate_core::interface::View;
use quorate_core::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest};
use quorate_core::state::v3::keyspace::{Keyspace, KeyspaceImage, Lease};

use super::Violation;

const NAME: &str = "replicated_state";

/// For how many indexes a view is retained.
const RETAINED_VIEWS: usize = 128;

/// The entries between two full comparisons of a member that keeps running.
const FULL_INTERVAL: u64 = 2048;

#[derive(Debug)]
pub(super) struct ReplicatedState {
    pub(super) is_off: bool,
    /// The first view that was published at each recent index.
    views: BTreeMap<u64, FirstView>,
    /// For each host, the number of its current state, which changes whenever a state is loaded.
    loads: Vec<usize>,
    /// For each such number, the index from which a full comparison is due.
    due: Vec<u64>,
}

#[derive(Debug)]
struct FirstView {
    node: usize,
    load: usize,
    view: View,
}

impl ReplicatedState {
    pub(super) fn new(members: usize) -> Self {
        Self {
            is_off: false,
            views: BTreeMap::new(),
            loads: (0..members).collect(),
            due: vec![0; members],
        }
    }

    /// Records that a member starts, or has installed a snapshot.
    pub(super) fn on_load(&mut self, node: usize) {
        self.loads[node] = self.due.len();
        self.due.push(0);
    }

    /// Checks a view that a member publishes.
    ///
    /// # Errors
    /// If it differs from an earlier view at the same index.
    pub(super) fn on_publish(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        let (index, load) = (view.applied, self.loads[node]);
        // Among etcd, each member times its sessions and leases by itself.
        if self.is_off || index == 0 || view.store.is_migrating() {
            return Ok(());
        }
        let Some(first) = self.views.get(&index) else {
            self.views.insert(index, FirstView { node, load, view: view.clone() });
            if self.views.len() > RETAINED_VIEWS {
                self.views.pop_first();
            }
            return Ok(());
        };
        if first.load == load {
            return Ok(());
        }
        let mut verdict = compare_small_parts(view, &first.view);
        if index >= self.due[load].min(self.due[first.load]) {
            self.due[load] = index + FULL_INTERVAL;
            self.due[first.load] = index + FULL_INTERVAL;
            verdict = verdict.and_then(|()| compare_large_parts(view, &first.view));
        }
        verdict.map_err(|difference| {
            Violation::safety(NAME, node, format!("{difference} at node {}", first.node)).at(index)
        })
    }

    /// Checks the size accounting of the last keyspace, once a run.
    ///
    /// # Errors
    /// If bytes stay counted after all keys and their history are gone.
    pub(super) fn on_converged(&mut self) -> Result<(), Violation> {
        let Some((index, last)) = std::mem::take(&mut self.views).pop_last() else { return Ok(()) };
        let mut keys = Keyspace::from_image(last.view.keys);
        let all = Bytes::from_static(b"\0");
        keys.delete_range(&DeleteRangeRequest { key: all.clone(), range_end: all, prev_kv: false });
        let [left, empty] = [keys, Keyspace::new()].map(|keys| compacted_size(keys.as_image()));
        if left == empty {
            return Ok(());
        }
        let detail = format!("an emptied keyspace has the size {left:?}, and a new one {empty:?}");
        Err(Violation::safety(NAME, last.node, detail).at(index))
    }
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

fn compare_small_parts(here: &View, there: &View) -> Result<(), String> {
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

fn compare_large_parts(here: &View, there: &View) -> Result<(), String> {
    same("digest of the v2 store", here.store.digest(), there.store.digest())?;
    same("v3 users, roles or sessions", &here.users, &there.users)?;
    let both = [&here.keys, &there.keys];
    let [one, other] = both;
    same("revisions", (one.revision(), one.compacted()), (other.revision(), other.compacted()))?;
    same_elements("lease", both.map(|keys| keys.leases().map(move |it| lease_fields(keys, it))))?;
    let compacted = one.compacted();
    for revision in [0, compacted.max(0)] {
        let all = Bytes::from_static(b"\0");
        let all = RangeRequest { key: all.clone(), range_end: all, revision, ..Default::default() };
        let keys = both.map(|keys| keys.range(&all).into_iter().flat_map(|read| read.kvs));
        same_elements("v3 key", keys)?;
    }
    // The values that the compacted revision has replaced are not readable.
    let history =
        both.map(|keys| keys.changes(compacted).map(move |it| it.event(it.revision() > compacted)));
    same_elements("v3 change", history)?;
    if compacted < 0 {
        same("bytes with history and leases", here.bytes(), there.bytes())
    } else {
        same("bytes without history", compacted_size(one), compacted_size(other))
    }
}

fn lease_fields<'a>(keys: &KeyspaceImage, lease: &'a Lease) -> (i64, i64, i64, Vec<&'a [u8]>) {
    (lease.id(), lease.granted_ttl(), keys.remaining_ttl(lease), lease.raw_keys().collect())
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
