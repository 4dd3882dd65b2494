//! Client requests on their way through the log.
//!
//! A request gets an ID that is unique in the cluster, and is answered when its entry is applied
//! here. It waits until a leader is known. No request is proposed twice, because the first proposal
//! may have succeeded without an answer.

use alloc::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::id::{ClientId, MemberId};
use crate::base::time::{Duration, Instant, WallTime};
use crate::config::Bounds;

/// The client requests of one member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PendingRequests {
    next_id: u64,
    by_id: BTreeMap<u64, PendingRequest>,
    by_client: BTreeMap<ClientId, u64>,
    /// When requests run out of time, in order. Those that were answered leave it once they are
    /// first.
    deadlines: VecDeque<(Instant, u64)>,
    unproposed: VecDeque<(u64, EntryDraft)>,
    unproposed_bytes: usize,
    /// The sum of [`PendingRequest::reused_bytes`].
    reused_bytes: u64,
}

/// The data of an entry that is to be proposed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct EntryDraft {
    pub(super) data: Bytes,
    /// Whether it has a time to live that a leader may have to count anew.
    pub(super) has_ttl: bool,
}

impl From<Bytes> for EntryDraft {
    fn from(data: Bytes) -> Self {
        Self { data, has_ttl: false }
    }
}

/// A request that waits for its answer.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct PendingRequest {
    /// The client that waits.
    pub(super) client: ClientId,
    /// When the request came in.
    pub(super) since: Instant,
    /// Whether the result of the entry does not matter, only that it came through the log.
    pub(super) is_barrier: bool,
    /// Bytes of the values that the request writes again without carrying them.
    reused_bytes: u64,
}

impl PendingRequests {
    /// Starts without requests. As in etcd, the IDs begin with 16 bits of the member's ID, then 40
    /// bits of the start time in milliseconds. So no two members, and no two starts of one member,
    /// use the same ID.
    pub(super) fn new(member: MemberId, wall: WallTime) -> Self {
        let millis = wall.unix_nanos().unsigned_abs() / 1_000_000;
        let millis = if planted!(ReuseRequestIds) { 0 } else { millis };
        let next_id = member.0 << 48 | (millis & 0xff_ffff_ffff) << 8;
        Self {
            next_id,
            by_id: BTreeMap::new(),
            by_client: BTreeMap::new(),
            deadlines: VecDeque::new(),
            unproposed: VecDeque::new(),
            unproposed_bytes: 0,
            reused_bytes: 0,
        }
    }

    /// An ID that no other request in the cluster has.
    pub(super) fn next_request_id(&mut self) -> u64 {
        self.next_id = self.next_id.wrapping_add(1);
        self.next_id
    }

    /// Whether another request can be taken.
    pub(super) fn has_capacity(&self, bounds: &Bounds) -> bool {
        self.by_id.len() < bounds.requests && self.unproposed_bytes < bounds.request_bytes
    }

    /// Adds a request with an ID from [`PendingRequests::next_request_id`]. `draft` is its entry.
    pub(super) fn add(
        &mut self,
        id: u64,
        client: ClientId,
        draft: impl Into<EntryDraft>,
        now: Instant,
        timeout: Duration,
    ) {
        let draft = draft.into();
        let (deadline, is_barrier) = (now + timeout, false);
        self.by_id.insert(id, PendingRequest { client, since: now, is_barrier, reused_bytes: 0 });
        self.by_client.insert(client, id);
        // Mostly, the last request has the most time left.
        let after = self.deadlines.iter().rev().take_while(|(other, _)| *other > deadline).count();
        self.deadlines.insert(self.deadlines.len() - after, (deadline, id));
        self.unproposed_bytes += draft.data.len();
        self.unproposed.push_back((id, draft));
    }

    /// Marks a request that only has to come through the log. Its result does not matter.
    pub(super) fn mark_barrier(&mut self, id: u64) {
        if let Some(request) = self.by_id.get_mut(&id) {
            request.is_barrier = true;
        }
    }

    /// Records that a request makes the store larger by `bytes` more than its length.
    pub(super) fn set_reused_bytes(&mut self, id: u64, bytes: u64) {
        if bytes > 0
            && let Some(request) = self.by_id.get_mut(&id)
        {
            request.reused_bytes = bytes;
            self.reused_bytes += bytes;
        }
    }

    /// The sum of those bytes, for all requests that are not applied yet.
    pub(super) const fn reused_bytes(&self) -> u64 {
        self.reused_bytes
    }

    /// Shows the data of each request that was not proposed to `visit`, which must keep its length.
    pub(super) fn for_each_data(&mut self, visit: &mut dyn FnMut(&mut Bytes)) {
        self.unproposed.iter_mut().for_each(|(_, draft)| visit(&mut draft.data));
    }

    /// The next request that was not proposed.
    pub(super) fn peek_unproposed(&self) -> Option<EntryDraft> {
        self.unproposed.front().map(|(_, draft)| draft.clone())
    }

    /// Removes that request from the queue, because it was proposed or never will be. Returns its
    /// ID.
    pub(super) fn pop_unproposed(&mut self) -> Option<u64> {
        let (id, draft) = self.unproposed.pop_front()?;
        self.unproposed_bytes -= draft.data.len();
        Some(id)
    }

    /// Whether a client waits here for the request.
    pub(super) fn contains(&self, id: u64) -> bool {
        self.by_id.contains_key(&id)
    }

    /// Removes a request to answer it. Returns the waiting client, if there is one here.
    pub(super) fn take(&mut self, id: u64) -> Option<PendingRequest> {
        let request = self.by_id.remove(&id)?;
        self.by_client.remove(&request.client);
        self.reused_bytes -= request.reused_bytes;
        while self.deadlines.front().is_some_and(|(_, id)| !self.by_id.contains_key(id)) {
            self.deadlines.pop_front();
        }
        Some(request)
    }

    /// Drops the request of a client that is gone. If it was proposed, it is still carried out.
    pub(super) fn cancel(&mut self, client: ClientId) {
        if let Some(id) = self.by_client.get(&client).copied() {
            self.take(id);
            self.remove_unproposed(id);
        }
    }

    /// Removes the next request whose time has run out.
    pub(super) fn take_expired(&mut self, now: Instant) -> Option<PendingRequest> {
        let (_, id) = *self.deadlines.front().filter(|(deadline, _)| *deadline <= now)?;
        self.remove_unproposed(id);
        self.take(id)
    }

    /// Removes any request, when the member stops.
    pub(super) fn take_any(&mut self) -> Option<PendingRequest> {
        let id = *self.by_id.keys().next()?;
        self.remove_unproposed(id);
        self.take(id)
    }

    fn remove_unproposed(&mut self, id: u64) {
        if let Some(at) = self.unproposed.iter().position(|(unproposed, _)| *unproposed == id)
            && let Some((_, draft)) = self.unproposed.remove(at)
        {
            self.unproposed_bytes -= draft.data.len();
        }
    }

    /// When the next request runs out of time.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadlines.front().map(|(deadline, _)| *deadline)
    }
}
