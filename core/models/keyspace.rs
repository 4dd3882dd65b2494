//! A model of the v3 keyspace that keeps every version of every key, and never frees any.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::vec::Vec;

use bytes::Bytes;
use quorate_core::interface::v3::WriteOutcome;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::kv::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, Event, KeyValue, OpResponse, Operand,
    Operation, PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp, ResponseOp,
    SortOrder, SortTarget, TxnRequest, TxnResponse,
};
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseGrantResponse};
use quorate_core::proto::log::Proposal;
use quorate_core::state::v3::keyspace::{KeyspaceError, KeyspaceImage};

/// The maximum TTL of a lease, in seconds.
pub(crate) const MAX_TTL: i64 = 9_000_000_000;

#[derive(Debug)]
pub(crate) struct KeyspaceModel {
    /// All changes in order, each with its `prev_kv`.
    events: Vec<Event>,
    /// The versions of each key. A tombstone has version 0.
    versions: BTreeMap<Bytes, Vec<KeyValue>>,
    now: Moment,
    /// Whether the deletions of the compacted revision may have lost their `prev_kv`.
    pub(crate) may_purge: bool,
}

/// A state of the model. It stays readable after later writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Moment {
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
    pub(crate) leases: Arc<BTreeMap<i64, Ttls>>,
}

/// The TTLs of a lease, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ttls {
    pub(crate) granted: i64,
    /// What the checkpoints in the log have left of it; 0 without a checkpoint.
    remaining: i64,
}

/// Whether the range from `from` to `range_end`, as the API defines it, contains `key`.
pub(crate) fn covers(from: &[u8], range_end: &[u8], key: &[u8]) -> bool {
    match range_end {
        [] => key == from,
        [0] => key >= from,
        _ => key >= from && key < range_end,
    }
}

/// The revision of a change.
pub(crate) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

impl KeyspaceModel {
    pub(crate) fn new() -> Self {
        let now = Moment { revision: 1, compacted: -1, leases: Arc::default() };
        Self { events: Vec::new(), versions: BTreeMap::new(), now, may_purge: false }
    }

    pub(crate) const fn now(&self) -> &Moment {
        &self.now
    }

    /// Returns a copy of the model as it was at an earlier moment, without its events.
    pub(crate) fn rewound(&self, to: &Moment) -> Self {
        let until_then = |(key, versions): (&Bytes, &Vec<KeyValue>)| {
            (
                key.clone(),
                versions[..versions.partition_point(|kv| kv.mod_revision <= to.revision)].to_vec(),
            )
        };
        let versions = self.versions.iter().map(until_then).collect();
        Self { events: Vec::new(), versions, now: to.clone(), may_purge: self.may_purge }
    }

    /// The changes from the revision `first` to the revision `last`.
    pub(crate) fn events(&self, first: i64, last: i64) -> &[Event] {
        let rest = &self.events[self.events.partition_point(|it| revision_of(it) < first)..];
        &rest[..rest.partition_point(|it| revision_of(it) <= last)]
    }

    /// The keys of a range at a revision, in order.
    fn keys(&self, key: &[u8], range_end: &[u8], revision: i64) -> Vec<&KeyValue> {
        let bounds = (std::ops::Bound::Included(key), std::ops::Bound::Unbounded);
        let all = self.versions.range::<[u8], _>(bounds);
        let covered = all.take_while(|(other, _)| covers(key, range_end, other));
        let visible = covered.filter_map(|(_, versions)| {
            versions[..versions.partition_point(|kv| kv.mod_revision <= revision)].last()
        });
        visible.filter(|kv| kv.version > 0).collect()
    }

    /// The keys that are attached to a lease, in order.
    pub(crate) fn attached(&self, lease: i64, revision: i64) -> Vec<Bytes> {
        let attached = self.keys(b"", b"\0", revision).into_iter().filter(|kv| kv.lease == lease);
        attached.map(|kv| kv.key.clone()).collect()
    }

    /// Applies a request from the log. Returns `None` unless it is a client's write of keys or leases.
    pub(crate) fn apply(
        &mut self,
        proposal: &Proposal,
    ) -> Option<Result<WriteOutcome, KeyspaceError>> {
        let before = self.now.revision;
        Some(match proposal {
            Proposal::Put(put) => (self.check_lease(put))
                .and_then(|()| self.check_key(put))
                .map(|()| WriteOutcome::Put(self.put(put, before + 1))),
            Proposal::DeleteRange(delete) => {
                Ok(WriteOutcome::DeleteRange(self.delete(delete, before + 1)))
            }
            Proposal::Txn(txn) => self
                .check_txn(&self.now, txn)
                .map(|()| WriteOutcome::Txn(self.execute(txn, before))),
            Proposal::Compaction(request) => self.compact(request.revision),
            Proposal::LeaseGrant(request) => self.grant(*request),
            Proposal::LeaseRevoke(request) => self.revoke(request.id),
            Proposal::LeaseCheckpoint(request) => {
                request.checkpoints.iter().for_each(|it| self.checkpoint(it.id, it.remaining_ttl));
                return None;
            }
            _ => return None,
        })
    }

    /// Continues from a higher revision, without any history.
    #[cfg_attr(test, allow(dead_code))]
    pub(crate) const fn raise_to(&mut self, revision: i64) {
        (self.now.revision, self.now.compacted) = (revision, revision);
    }

    /// Sets the remaining TTL of a lease. The ID 0 counts down all that have one, to at least 1.
    fn checkpoint(&mut self, id: i64, seconds: i64) {
        for (lease, ttls) in Arc::make_mut(&mut self.now.leases) {
            if id == *lease {
                ttls.remaining = seconds;
            } else if id == 0 && ttls.remaining > 0 {
                ttls.remaining = (ttls.remaining - seconds).max(1);
            }
        }
    }

    fn compact(&mut self, revision: i64) -> Result<WriteOutcome, KeyspaceError> {
        self.now.check_revision(revision)?;
        if revision == self.now.compacted {
            return Err(KeyspaceError::Compacted);
        }
        self.now.compacted = revision;
        Ok(WriteOutcome::Done)
    }

    fn grant(&mut self, request: LeaseGrantRequest) -> Result<WriteOutcome, KeyspaceError> {
        let LeaseGrantRequest { id, ttl } = request;
        if id == 0 {
            return Err(KeyspaceError::LeaseNotFound);
        } else if ttl > MAX_TTL {
            return Err(KeyspaceError::LeaseTtlTooLarge);
        } else if self.now.leases.contains_key(&id) {
            return Err(KeyspaceError::LeaseExists);
        }
        Arc::make_mut(&mut self.now.leases).insert(id, Ttls { granted: ttl, remaining: 0 });
        Ok(WriteOutcome::LeaseGrant(LeaseGrantResponse { id, ttl, ..Default::default() }))
    }

    fn revoke(&mut self, id: i64) -> Result<WriteOutcome, KeyspaceError> {
        Arc::make_mut(&mut self.now.leases).remove(&id).ok_or(KeyspaceError::LeaseNotFound)?;
        let before = self.now.revision;
        for key in self.attached(id, before) {
            self.delete(&DeleteRangeRequest { key, ..Default::default() }, before + 1);
        }
        Ok(WriteOutcome::Done)
    }

    fn check_lease(&self, put: &PutRequest) -> Result<(), KeyspaceError> {
        let exists = put.lease == 0 || self.now.leases.contains_key(&put.lease);
        exists.then_some(()).ok_or(KeyspaceError::LeaseNotFound)
    }

    fn check_key(&self, put: &PutRequest) -> Result<(), KeyspaceError> {
        let is_needed = put.ignore_value || put.ignore_lease;
        let is_missing = is_needed && self.keys(&put.key, b"", self.now.revision).is_empty();
        (!is_missing).then_some(()).ok_or(KeyspaceError::KeyNotFound)
    }

    fn put(&mut self, put: &PutRequest, revision: i64) -> PutResponse {
        let prev = self.keys(&put.key, b"", revision).pop().cloned();
        let old = prev.as_ref();
        let kv = KeyValue {
            key: put.key.clone(),
            create_revision: old.map_or(revision, |kv| kv.create_revision),
            mod_revision: revision,
            version: old.map_or(1, |kv| kv.version + 1),
            value: old.filter(|_| put.ignore_value).map_or(&put.value, |kv| &kv.value).clone(),
            lease: old.filter(|_| put.ignore_lease).map_or(put.lease, |kv| kv.lease),
        };
        self.record(kv, prev.clone());
        PutResponse { header: None, prev_kv: prev.filter(|_| put.prev_kv) }
    }

    fn delete(&mut self, delete: &DeleteRangeRequest, revision: i64) -> DeleteRangeResponse {
        let found = self.keys(&delete.key, &delete.range_end, revision);
        let found: Vec<KeyValue> = found.into_iter().cloned().collect();
        for prev in &found {
            let key = prev.key.clone();
            let tombstone = KeyValue { key, mod_revision: revision, ..KeyValue::default() };
            self.record(tombstone, Some(prev.clone()));
        }
        let deleted = found.len() as i64;
        let prev_kvs = if delete.prev_kv { found } else { Vec::new() };
        DeleteRangeResponse { header: None, deleted, prev_kvs }
    }

    fn record(&mut self, kv: KeyValue, prev_kv: Option<KeyValue>) {
        self.now.revision = kv.mod_revision;
        self.versions.entry(kv.key.clone()).or_default().push(kv.clone());
        self.events.push(Event { r#type: i32::from(kv.version == 0), kv: Some(kv), prev_kv });
    }

    /// Whether the comparisons of a transaction hold at a revision, and the branch that they select.
    fn branch<'a>(&self, txn: &'a TxnRequest, revision: i64) -> (bool, &'a [RequestOp]) {
        let succeeded = txn.compare.iter().all(|compare| {
            match &self.keys(&compare.key, &compare.range_end, revision)[..] {
                // A missing key has zeros in all fields, but no value.
                [] => compare.target != 3 && holds(compare, &KeyValue::default()),
                kvs => kvs.iter().all(|kv| holds(compare, kv)),
            }
        });
        (succeeded, if succeeded { &txn.success } else { &txn.failure })
    }

    /// The ranges, puts and deletions that a transaction selects, including nested ones.
    fn operations<'a>(&self, txn: &'a TxnRequest, revision: i64) -> Vec<&'a Operation> {
        let selected = self.branch(txn, revision).1.iter().filter_map(|op| op.request.as_ref());
        let flatten = |operation: &'a Operation| match operation {
            Operation::Txn(nested) => self.operations(nested, revision),
            other => Vec::from([other]),
        };
        selected.flat_map(flatten).collect()
    }

    /// Checks all puts, and then all ranges, against the state before the transaction.
    fn check_txn(&self, at: &Moment, txn: &TxnRequest) -> Result<(), KeyspaceError> {
        let operations = self.operations(txn, at.revision);
        operations.iter().try_for_each(|operation| match operation {
            Operation::Put(put) => self.check_key(put).and_then(|()| self.check_lease(put)),
            _ => Ok(()),
        })?;
        operations.iter().try_for_each(|operation| match operation {
            Operation::Range(range) if range.revision != 0 => at.check_revision(range.revision),
            _ => Ok(()),
        })
    }

    /// Executes a checked transaction that began at the revision `before`.
    fn execute(&mut self, txn: &TxnRequest, before: i64) -> TxnResponse {
        let (succeeded, branch) = self.branch(txn, before);
        let mut execute = |operation: &Operation| match operation {
            Operation::Range(range) => self.range_in_txn(&self.now, range),
            Operation::Put(put) => {
                let response = self.put(put, before + 1);
                OpResponse::Put(PutResponse { header: Some(header(self.now.revision)), ..response })
            }
            Operation::DeleteRange(delete) => {
                let response = self.delete(delete, before + 1);
                let header = Some(header(self.now.revision));
                OpResponse::DeleteRange(DeleteRangeResponse { header, ..response })
            }
            Operation::Txn(nested) => OpResponse::Txn(TxnResponse {
                header: Some(header(0)),
                ..self.execute(nested, before)
            }),
        };
        let responses = branch.iter().map(|op| op.request.as_ref().map(&mut execute));
        let responses = responses.map(|response| ResponseOp { response }).collect();
        TxnResponse { header: None, succeeded, responses }
    }

    /// Serves a transaction whose operations are all ranges.
    pub(crate) fn read_txn(
        &self,
        at: &Moment,
        txn: &TxnRequest,
    ) -> Result<TxnResponse, KeyspaceError> {
        self.check_txn(at, txn)?;
        let (succeeded, branch) = self.branch(txn, at.revision);
        let read = |op: &RequestOp| match &op.request {
            Some(Operation::Range(range)) => Some(self.range_in_txn(at, range)),
            _ => None,
        };
        let responses = branch.iter().map(|op| ResponseOp { response: read(op) }).collect();
        Ok(TxnResponse { header: None, succeeded, responses })
    }

    fn range_in_txn(&self, at: &Moment, request: &RangeRequest) -> OpResponse {
        let response = self.range(at, request).expect("the revision was checked");
        OpResponse::Range(RangeResponse { header: Some(header(at.revision)), ..response })
    }

    pub(crate) fn range(
        &self,
        at: &Moment,
        request: &RangeRequest,
    ) -> Result<RangeResponse, KeyspaceError> {
        let revision = if request.revision > 0 { request.revision } else { at.revision };
        at.check_revision(revision)?;
        let mut kvs = self.keys(&request.key, &request.range_end, revision);
        let count = kvs.len() as i64;
        if request.count_only {
            return Ok(RangeResponse { count, ..RangeResponse::default() });
        }
        let modified = [request.min_mod_revision, request.max_mod_revision];
        let created = [request.min_create_revision, request.max_create_revision];
        let within = |[min, max]: [i64; 2], it| it >= min && (max == 0 || it <= max);
        kvs.retain(|kv| within(modified, kv.mod_revision) && within(created, kv.create_revision));
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        let limit = limit.unwrap_or(kvs.len());
        // Without an order or a filter, etcd sorts only the first keys.
        if request.sort_order() == SortOrder::None && [modified, created] == [[0; 2]; 2] {
            kvs.truncate(limit + 1);
        }
        kvs.sort_by(|a, b| {
            let (a, b) = if request.sort_order() == SortOrder::Descend { (b, a) } else { (a, b) };
            match request.sort_target() {
                SortTarget::Key => a.key.cmp(&b.key),
                SortTarget::Version => a.version.cmp(&b.version),
                SortTarget::Create => a.create_revision.cmp(&b.create_revision),
                SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
                SortTarget::Value => a.value.cmp(&b.value),
            }
        });
        let more = kvs.len() > limit;
        let mut kvs: Vec<KeyValue> = kvs.into_iter().take(limit).cloned().collect();
        if request.keys_only {
            kvs.iter_mut().for_each(|kv| kv.value.clear());
        }
        Ok(RangeResponse { header: None, kvs, more, count })
    }

    /// Names the first part in which a keyspace differs from the model at a moment.
    pub(crate) fn difference(&self, at: &Moment, image: &KeyspaceImage) -> Option<&'static str> {
        let has_same_keys = |revision| {
            let all = Bytes::from_static(b"\0");
            let all =
                RangeRequest { key: all.clone(), range_end: all, revision, ..Default::default() };
            image.range(&all) == self.range(at, &all)
        };
        let purge = |mut event: Event| {
            let is_purgeable = |kv: &KeyValue| kv.version == 0 && kv.mod_revision == at.compacted;
            if self.may_purge && event.kv.as_ref().is_some_and(is_purgeable) {
                event.prev_kv = None;
            }
            event
        };
        let history = image.changes(at.compacted).map(|change| change.event(true));
        let leases = image.leases().map(|lease| {
            (
                lease.id(),
                Ttls { granted: lease.granted_ttl(), remaining: image.remaining_ttl(lease) },
            )
        });
        let has_same_attachments = || {
            let mut all = self.keys(b"", b"\0", at.revision);
            all.retain(|kv| kv.lease != 0);
            all.sort_by_key(|kv| kv.lease);
            let attached = image.leases().flat_map(|it| it.raw_keys().map(|key| (it.id(), key)));
            attached.eq(all.iter().map(|kv| (kv.lease, &kv.key[..])))
        };
        if (image.revision(), image.compacted()) != (at.revision, at.compacted) {
            Some("the current or the compacted revision")
        } else if !has_same_keys(0) {
            Some("the current keys")
        } else if !has_same_keys(at.compacted.max(1)) {
            Some("the oldest readable keys")
        } else if !history.map(purge).eq(self
            .events(at.compacted, at.revision)
            .iter()
            .cloned()
            .map(purge))
        {
            Some("the history")
        } else if !leases.eq(at.leases.iter().map(|(id, ttls)| (*id, *ttls))) {
            Some("the leases")
        } else if !has_same_attachments() {
            Some("the keys of the leases")
        } else {
            None
        }
    }
}

impl Moment {
    const fn check_revision(&self, revision: i64) -> Result<(), KeyspaceError> {
        if revision > self.revision {
            Err(KeyspaceError::FutureRevision)
        } else if revision < self.compacted {
            Err(KeyspaceError::Compacted)
        } else {
            Ok(())
        }
    }
}

/// Whether a comparison holds for a key. An operand of another target counts as zero.
fn holds(compare: &Compare, kv: &KeyValue) -> bool {
    let (number, value) = match (compare.target, &compare.target_union) {
        (0, Some(Operand::Version(number)))
        | (1, Some(Operand::CreateRevision(number)))
        | (2, Some(Operand::ModRevision(number)))
        | (4, Some(Operand::Lease(number))) => (*number, &[][..]),
        (3, Some(Operand::Value(value))) => (0, &value[..]),
        _ => (0, &[][..]),
    };
    let ordering = match compare.target {
        0 => kv.version.cmp(&number),
        1 => kv.create_revision.cmp(&number),
        2 => kv.mod_revision.cmp(&number),
        3 => kv.value[..].cmp(value),
        4 => kv.lease.cmp(&number),
        _ => std::cmp::Ordering::Equal,
    };
    match compare.result {
        0 => ordering.is_eq(),
        1 => ordering.is_gt(),
        2 => ordering.is_lt(),
        3 => ordering.is_ne(),
        _ => true,
    }
}

/// The header of an operation in a transaction.
fn header(revision: i64) -> ResponseHeader {
    ResponseHeader { revision, ..ResponseHeader::default() }
}
