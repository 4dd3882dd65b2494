//! Asks the peers for the records of damaged segments, for their states, and for their quorum.

use alloc::collections::BTreeMap;
use alloc::string::String;

use super::inventory::Inventory;
use crate::base::http::CallResponse;
use crate::base::id::{CallId, LogOwner};
use crate::base::time::Instant;
use crate::internal::Effects;
use crate::node::boot::members_response::ClusterInfo;
use crate::node::boot::repair_calls::{QuorumPoll, RETRY_INTERVAL, RecordFetch, state_request};
use crate::node::boot::restore::RebuiltSegments;
use crate::raft::Snapshot;
use crate::state::cluster::identity::Identity;
use crate::state::v3::keyspace::segment::rebuild::SegmentRebuilder;
use crate::storage::checkpoint::records::decode_page;
use crate::storage::{checkpoint, snap};

/// The wait for the records of the peers, or for their quorum.
#[derive(Debug)]
pub(super) struct PeerRepair {
    pub(super) inventory: Inventory,
    pub(super) rebuilder: Option<SegmentRebuilder>,
    fetch: Option<RecordFetch>,
    /// The number of the peer that is asked, and how many fetches in a row have not been enough.
    peer: usize,
    pub(super) failures: usize,
    /// The requests for the state of a peer, each with its number.
    state_calls: BTreeMap<CallId, usize>,
    fetch_at: Instant,
    pub(super) poll: Option<QuorumPoll>,
    pub(super) progress_at: Instant,
    pub(super) report_at: Instant,
}

impl PeerRepair {
    pub(super) fn new(now: Instant, inventory: Inventory, poll: Option<QuorumPoll>) -> Self {
        Self {
            inventory,
            rebuilder: None,
            fetch: None,
            peer: 0,
            failures: 0,
            state_calls: BTreeMap::new(),
            fetch_at: now,
            poll,
            progress_at: now,
            report_at: now + RETRY_INTERVAL,
        }
    }

    /// Returns the number and the state of a peer, if the result of a call has one.
    pub(super) fn take_state(
        &mut self,
        call: CallId,
        result: &Result<CallResponse, String>,
    ) -> Option<(usize, Snapshot)> {
        let peer = self.state_calls.remove(&call).filter(|_| self.rebuilder.is_some())?;
        Some((peer, snap::decode(&result.as_ref().ok()?.body).ok()?.1))
    }

    /// Rebuilds the state of a peer instead of this member's snapshot.
    pub(super) fn adopt(&mut self, now: Instant, peer: usize, state: &Snapshot) {
        let mut inventory = core::mem::take(&mut self.inventory);
        inventory.damaged = checkpoint::listed_segments(&state.data);
        inventory.records.snapshot = state.data.clone();
        *self = Self { peer, ..Self::new(now, inventory, self.poll.take()) };
    }

    /// Asks the peers for their states. Those that have responded have had the time for an election.
    fn request_states(&mut self, sender: Option<(LogOwner, Identity)>, fx: &mut Effects<'_>) {
        let (Some(poll), Some((owner, identity))) = (&self.poll, sender) else { return };
        for (number, (url, peer)) in poll.peers.iter().enumerate() {
            if poll.responded.contains(peer) && !self.state_calls.values().any(|it| *it == number) {
                let call = fx.http(state_request(url, owner, identity.incarnation));
                self.state_calls.insert(call, number);
            }
        }
    }

    /// Whether only other peers have responded. A call to this one would probably time out.
    fn is_peer_silent(&self) -> bool {
        let Some(QuorumPoll { peers, responded, .. }) = &self.poll else { return false };
        !responded.is_empty()
            && peers.values().nth(self.peer).is_some_and(|it| !responded.contains(it))
    }

    fn peer_count(&self) -> usize {
        self.poll.as_ref().map_or(0, |poll| poll.peers.len())
    }

    /// Rebuilds one segment after the other, and asks the peers in turn. Returns whether any segment
    /// has been completed.
    pub(super) fn rebuild(
        &mut self,
        now: Instant,
        rebuilt: &mut RebuiltSegments,
        sender: Option<(LogOwner, Identity)>,
        fx: &mut Effects<'_>,
    ) -> bool {
        let mut advance = |fetch: &mut RecordFetch| {
            sender.is_some_and(|(owner, identity)| fetch.advance(owner, identity.incarnation, fx))
        };
        if self.fetch.as_mut().is_some_and(&mut advance) || now < self.fetch_at {
            return false;
        }
        let has_fetched = self.fetch.take().is_some();
        let before = rebuilt.segments.len();
        while let Some(&id) = self.inventory.damaged.last() {
            self.rebuilder = self.rebuilder.take().or_else(|| self.inventory.records.rebuilder(id));
            let Some(segment) = self.rebuilder.as_ref().and_then(|it| it.finish()) else { break };
            rebuilt.segments.insert(id, segment);
            self.inventory.damaged.pop();
            (self.rebuilder, self.failures, self.progress_at) = (None, 0, now);
        }
        let has_progressed = rebuilt.segments.len() > before;
        let mut has_failed = has_fetched && !has_progressed;
        while core::mem::take(&mut has_failed) || self.rebuilder.is_some() && self.is_peer_silent()
        {
            self.failures += 1;
            self.peer = (self.peer + 1) % self.peer_count();
            if self.failures.is_multiple_of(self.peer_count()) {
                self.request_states(sender, fx);
                // The poll wakes the node.
                self.fetch_at = now + RETRY_INTERVAL / 2;
                return has_progressed;
            }
        }
        let url = self.poll.as_ref().and_then(|poll| poll.peers.keys().nth(self.peer));
        if let (Some(url), Some(rebuilder)) = (url, &self.rebuilder) {
            advance(self.fetch.insert(RecordFetch::new(url.clone(), [rebuilder.query()].into())));
        }
        has_progressed
    }

    /// Returns the response of a quorum, unless fetching may still succeed.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Option<ClusterInfo> {
        if let (Some(fetch), Some(rebuilder)) = (&mut self.fetch, &mut self.rebuilder)
            && let Some(page) = fetch.handle_response(call, result, fx)
        {
            decode_page(&page).into_iter().for_each(|copy| rebuilder.add(copy, self.peer));
        }
        let may_fetch = self.rebuilder.is_some() && self.failures < 2 * self.peer_count();
        let poll = self.poll.as_mut()?;
        let responded = poll.responded.len();
        let info = poll.handle_response(call, result);
        if poll.responded.len() > responded {
            // A peer that has just started may have the records.
            (self.progress_at, self.failures) = (now, 0);
            return info.filter(|_| self.rebuilder.is_none());
        }
        info.filter(|_| !may_fetch)
    }
}
