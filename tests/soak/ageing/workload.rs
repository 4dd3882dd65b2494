//! The steps of a phase: it writes its load, compares the members with the model, and cleans up.

mod loads;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_core::proto::auth::{RoleRequest, UserRequest};
use quorate_core::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use quorate_core::proto::lease::LeaseRevokeRequest;
use quorate_core::proto::maintenance::AlarmRequest;

use super::client::{Outcome, RetryingClient, encode, read};
use super::model::{FIRST_EXPIRING_LEASE, Model, SURVIVING, TEMPORARY};
use super::plan::Phase;
use crate::network::client_memory::{grant, put};
use crate::support::client::Client;
use crate::support::wait::wait_until;

/// How many small requests are in flight.
const PIPELINE_DEPTH: usize = 1000;
/// Leases that expire after the last compaction leave less history than this.
const EXPIRED_HISTORY_BYTES: f64 = 1e6;

/// The clients of the cluster, and what they know.
pub(super) struct Workload {
    pub(super) phase: Phase,
    client: RetryingClient,
    model: Model,
    progress: Progress,
    /// The leases that the next cleanup revokes, in ascending order.
    temporary_leases: Vec<i64>,
    /// The users that the next cleanup deletes, in ascending order. Each has a role of its name.
    temporary_users: Vec<String>,
    /// The phases whose surviving keys still exist.
    phases_with_survivors: Vec<Phase>,
}

/// How far a step has come. Clones share the value.
#[derive(Clone, Default)]
pub(super) struct Progress(Arc<AtomicUsize>);

/// The store has refused a write.
struct StoreFull;

/// An encoded put or transaction, and the surviving key that it writes.
#[derive(Clone)]
struct Write {
    request: Bytes,
    survivor: Option<(Bytes, Bytes)>,
    new_temporary_keys: usize,
}

impl Progress {
    pub(super) fn percent(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Stays below 100, because a load that fills the store can exceed its estimated total.
    fn set(&self, done: usize, total: usize) {
        self.0.store((100 * done / total).min(99), Ordering::Relaxed);
    }

    fn finish(&self) {
        self.0.store(100, Ordering::Relaxed);
    }
}

impl Workload {
    /// Writes a first key, because enabling v3 needs all members.
    pub(super) fn new(urls: Vec<String>, phase: Phase) -> Self {
        let mut workload = Self {
            phase,
            client: RetryingClient::new(urls),
            model: Model::default(),
            progress: Progress::default(),
            temporary_leases: Vec::new(),
            temporary_users: Vec::new(),
            phases_with_survivors: Vec::new(),
        };
        workload.await_writable();
        workload
    }

    pub(super) fn reset_progress(&mut self) -> Progress {
        self.progress = Progress::default();
        self.progress.clone()
    }

    pub(super) fn write(&mut self) {
        self.client.move_to_next_member();
        self.phases_with_survivors.push(self.phase);
        self.grant_expiring_leases();
        // Fill levels are estimates and survivors add to them, so any phase may fill the store.
        match self.write_load() {
            Err(StoreFull) => println!("    the store is full at {} %", self.progress.percent()),
            Ok(()) => assert!(!self.phase.fills_the_store(), "the store has exceeded its limit"),
        }
    }

    /// Logs three times as much as a leader keeps for its followers, and leaves the store as it is.
    pub(super) fn lengthen_log(&mut self) {
        let absent =
            DeleteRangeRequest { key: vec![0; 10_000].into(), ..DeleteRangeRequest::default() };
        let count = 3 * (self.phase.memory_bytes / 16) / absent.key.len();
        self.send_all((0..count).map(|_| RpcRequest::DeleteRange(absent.clone())));
    }

    pub(super) fn compare(&mut self) {
        for url in self.client.urls() {
            self.model.assert_matches(url);
        }
    }

    /// Follows the runbook for a full store: deletes, compacts, and waits for the alarm to clear.
    pub(super) fn clean_up(&mut self) {
        self.delete_keys(&format!("{TEMPORARY}/"));
        self.model.temporary_v3_keys = 0;
        self.progress.set(1, 4);
        self.delete_old_survivors();
        self.delete_temporary_leases_and_users();
        self.progress.set(2, 4);
        self.compact();
        self.progress.set(3, 4);
        self.await_writable();
        // The first compaction has kept a tombstone for each key of the last deletion.
        self.compact();
        // All members must be back for the sweep.
        self.progress.finish();
        self.await_sweep();
    }

    fn grant_expiring_leases(&mut self) {
        let first = FIRST_EXPIRING_LEASE + self.first_lease();
        let ids = (first..).take(self.phase.expiring_leases);
        self.send_all(ids.clone().map(|id| grant(id, 2 + id % 10)));
        let attach = |lease| PutRequest { lease, ..put(format!("expiring/{lease}"), 200) };
        self.send_all(ids.map(attach).map(RpcRequest::Put));
    }

    fn delete_old_survivors(&mut self) {
        let now = self.phase.number;
        let old = self.phases_with_survivors.extract_if(.., |it| it.survivors_until <= now);
        for prefix in old.map(|phase| prefix(SURVIVING, &phase)).collect::<Vec<_>>() {
            self.delete_keys(&prefix);
            self.model.v3_keys.remove_if(|key| key.starts_with(prefix.as_bytes()));
            self.model.v2_keys.remove_if(|key| key[1..].starts_with(&prefix));
        }
    }

    fn delete_temporary_leases_and_users(&mut self) {
        let leases = std::mem::take(&mut self.temporary_leases);
        self.send_all(leases.iter().map(|&id| RpcRequest::LeaseRevoke(LeaseRevokeRequest { id })));
        self.model.leases.remove_if(|id| leases.binary_search(id).is_ok());

        let names = std::mem::take(&mut self.temporary_users);
        let each = || names.iter().cloned();
        self.send_all(each().map(|name| RpcRequest::UserDelete(UserRequest { name })));
        self.send_all(each().map(|role| RpcRequest::RoleDelete(RoleRequest { role })));
        self.model.users.remove_if(|name| names.binary_search(name).is_ok());
        self.model.roles.remove_if(|name| names.binary_search(name).is_ok());
    }

    /// Deletes the v2 and v3 keys below a prefix that ends with a slash.
    fn delete_keys(&mut self, prefix: &str) {
        let dir = prefix.trim_end_matches('/');
        self.client.delete_v2(&format!("/{dir}"));
        let (key, range_end) = (prefix.to_owned().into(), format!("{dir}0").into());
        let request = DeleteRangeRequest { key, range_end, prev_kv: false };
        let outcomes = self.send_all([RpcRequest::DeleteRange(request)]);
        assert_ne!(outcomes, [Outcome::Refused], "a full store must allow deletions");
    }

    fn compact(&mut self) {
        let request = CompactionRequest { revision: self.model.revision, physical: false };
        let outcomes = self.send_all([RpcRequest::Compact(request)]);
        assert_ne!(outcomes, [Outcome::Refused], "a full store must allow compactions");
    }

    fn await_writable(&mut self) {
        wait_until("the alarm clears, and the store accepts a write", || {
            let alarms = read(&self.client.urls()[0], &RpcRequest::Alarm(AlarmRequest::default()));
            matches!(alarms, RpcResponse::Alarm(it) if it.alarms.is_empty())
                && self.send_all([RpcRequest::Put(put("probe", 1))]) != [Outcome::Refused]
        });
    }

    /// Members free compacted history with a delay. Until then, it would fill the next phase's store.
    fn await_sweep(&self) {
        let history_bytes = |url: &String| -> Option<f64> {
            let metrics = Client::new().get(&format!("{url}/metrics")).ok()?.body;
            let mut lines = metrics.lines();
            lines.find_map(|line| line.strip_prefix("quorate_store_history_bytes "))?.parse().ok()
        };
        for url in self.client.urls() {
            wait_until("the member frees the compacted history", || {
                history_bytes(url).is_some_and(|bytes| bytes < EXPIRED_HISTORY_BYTES)
            });
        }
    }

    /// Sends requests of one method, and leaves it to the caller to record them in the model.
    fn send_all(&mut self, requests: impl IntoIterator<Item = RpcRequest>) -> Vec<Outcome> {
        let requests: Vec<RpcRequest> = requests.into_iter().collect();
        let mut outcomes = Vec::new();
        for batch in requests.chunks(PIPELINE_DEPTH) {
            let encoded: Vec<Bytes> = batch.iter().map(encode).collect();
            outcomes.extend(self.client.write_all(batch[0].method(), &encoded));
        }
        for outcome in &outcomes {
            if let Outcome::Applied(revision) | Outcome::Retried(revision) = *outcome {
                self.model.revision = revision.max(self.model.revision);
            }
        }
        outcomes
    }

    /// Sends the writes at once, and records them in the model.
    fn write_keys(&mut self, method: RpcMethod, writes: Vec<Write>) -> Result<(), StoreFull> {
        let requests: Vec<Bytes> = writes.iter().map(|write| write.request.clone()).collect();
        let outcomes = self.client.write_all(method, &requests);
        let earlier_revision = self.model.revision;
        for (write, outcome) in writes.into_iter().zip(&outcomes) {
            if let Some((key, _)) = &write.survivor
                && !matches!(outcome, Outcome::Applied(_))
            {
                self.model.v3_keys.doubt(key.clone());
            }
            if let Outcome::Applied(revision) | Outcome::Retried(revision) = *outcome {
                // This also finds a lost write whose key has been overwritten since.
                assert!(revision > earlier_revision, "revision {revision} is acknowledged again");
                self.model.revision = revision.max(self.model.revision);
                self.model.temporary_v3_keys += write.new_temporary_keys;
                if let Some((key, value)) = write.survivor {
                    self.model.v3_keys.acknowledge(key, (revision, value));
                }
            }
        }
        check_space(&outcomes)
    }

    /// Each phase has its own range of lease IDs.
    const fn first_lease(&self) -> i64 {
        (self.phase.number as i64 + 1) << 32
    }
}

fn check_space(outcomes: &[Outcome]) -> Result<(), StoreFull> {
    if outcomes.contains(&Outcome::Refused) { Err(StoreFull) } else { Ok(()) }
}

/// The prefix of a phase's [`SURVIVING`] or [`TEMPORARY`] keys.
fn prefix(lifetime: char, phase: &Phase) -> String {
    format!("{lifetime}/{:02}/", phase.number)
}
