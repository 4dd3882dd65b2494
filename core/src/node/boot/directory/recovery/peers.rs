//! Asks the peers for damaged records and log entries, for their states, and for their quorum.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::decision::{Evidence, Stall};
use super::inventory::Inventory;
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, LogId, LogOwner, MemberId};
use crate::base::log_summary::LogSummary;
use crate::base::member::Member;
use crate::base::repair::RepairEvent;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::interface::Effects;
use crate::node::boot::directory::restore::RebuiltSegments;
use crate::node::repair_calls::{QuorumPoll, RETRY_INTERVAL, RecordFetch, copy_request};
use crate::peer::members::report::{ClusterInfo, ConfirmedBy};
use crate::peer::records::{STATE_QUERY, entries_query};
use crate::raft::Snapshot;
use crate::state::cluster::identity::{Identity, Incarnation};
use crate::state::v3::keyspace::segment::rebuild::SegmentRebuilder;
use crate::storage::checkpoint::records::{CopyPage, decode_page};
use crate::storage::{checkpoint, snap};

/// How long an exact repair may make no progress before the log of one peer is enough for a reset.
const EXACT_REPAIR_TIMEOUT: Duration = Duration::from_secs(5);

/// The wait for the records of the peers, or for their quorum.
#[derive(Debug)]
pub(super) struct PeerRepair {
    pub(super) inventory: Inventory,
    /// The last entry of the state that the log must continue: the snapshot's, or that of a peer.
    pub(super) base: LogId,
    /// The requests for entries, each with the number of its peer, and the pause between two rounds.
    entry_calls: BTreeMap<CallId, usize>,
    entry_retry: Retry,
    pub(super) rebuilder: Option<SegmentRebuilder>,
    fetch: Option<RecordFetch>,
    /// The number of the peer that is asked, and how many fetches in a row have not been enough.
    peer: usize,
    pub(super) failures: usize,
    /// The requests for the state of a peer, each with its number.
    state_calls: BTreeMap<CallId, usize>,
    /// The pause after all peers have been asked in vain.
    fetch_retry: Retry,
    pub(super) poll: Option<QuorumPoll>,
    /// The best response since the last decision, and the members in it.
    pub(super) evidence: (Evidence, Vec<Member>),
    progress_at: Instant,
    pub(super) report_at: Instant,
    /// The time that distant peers add to a call.
    slack: Duration,
}

impl PeerRepair {
    pub(super) fn new(
        now: Instant,
        slack: Duration,
        inventory: Inventory,
        poll: Option<QuorumPoll>,
    ) -> Self {
        Self {
            base: inventory.snapshot.unwrap_or_default(),
            entry_calls: BTreeMap::new(),
            entry_retry: Retry::fixed(RETRY_INTERVAL / 2),
            inventory,
            rebuilder: None,
            fetch: None,
            peer: 0,
            failures: 0,
            state_calls: BTreeMap::new(),
            fetch_retry: Retry::fixed(RETRY_INTERVAL / 2),
            poll,
            evidence: (Evidence::None, Vec::new()),
            progress_at: now,
            report_at: now + RETRY_INTERVAL,
            slack,
        }
    }

    /// Returns the number and the state of a peer, if the result of a call has one that the log continues.
    pub(super) fn take_state(
        &mut self,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) -> Option<(usize, Snapshot)> {
        let peer = self.state_calls.remove(&call)?;
        let body = self.body_of(result)?;
        if self.rebuilder.is_none() && self.missing_entry().is_none() {
            return None;
        }
        let (_, state) = snap::decode(body).ok()?;
        (self.inventory.log.as_ref()?.id_at(state.last.index)? == state.last)
            .then_some((peer, state))
    }

    fn body_of<'a>(&self, result: &'a Result<CallResponse, CallError>) -> Option<&'a Bytes> {
        let response = result.as_ref().ok()?;
        (!self.poll.as_ref()?.is_foreign(response)).then_some(&response.body)
    }

    /// The index of the newest entry that the log lacks, if a peer could supply it.
    pub(super) fn missing_entry(&self) -> Option<u64> {
        let log = self.inventory.log.as_ref()?;
        log.len_after(self.base).is_none().then(|| log.missing_index())
    }

    /// Asks all peers for the missing entries. If they have compacted those, their states have them.
    pub(super) fn fetch_entries(
        &mut self,
        now: Instant,
        sender: Option<(LogOwner, Identity)>,
        fx: &mut Effects<'_>,
    ) {
        let (Some(missing), Some(poll), Some((owner, identity))) =
            (self.missing_entry(), &self.poll, sender)
        else {
            return;
        };
        plant!(FetchNoEntries, return);
        if self.entry_retry.is_pausing(now) {
            return;
        }
        // The poll wakes the node at a longer interval, so this pause needs no timer.
        self.entry_retry.schedule(now);
        let query = entries_query(&(self.base.index + 1..=missing + 1));
        for (number, (url, _)) in poll.urls().enumerate() {
            if !self.entry_calls.values().any(|it| *it == number) {
                let call = fx.http(copy_request(url, &query, owner, identity.incarnation));
                self.entry_calls.insert(call, number);
            }
        }
        if now.since(self.progress_at) >= EXACT_REPAIR_TIMEOUT / 2 + self.slack {
            self.request_states(sender, fx);
        }
    }

    fn add_entries(&mut self, now: Instant, peer: usize, page: &[u8], fx: &mut Effects<'_>) {
        if let Some(log) = &mut self.inventory.log
            && log.add(CopyPage::from_bytes(page).entries)
            && let Some((url, _)) = self.poll.as_ref().and_then(|poll| poll.urls().nth(peer))
        {
            fx.log_repair(RepairEvent::Fetched { url: url.clone(), bytes: page.len() });
            self.progress_at = now;
            self.entry_retry.cancel();
        }
    }

    /// Keeps the response of a member of this cluster, if it is the best evidence so far.
    pub(super) fn weigh(&mut self, info: &ClusterInfo, local: MemberId, incarnation: Incarnation) {
        let has_local = info.member(local).is_some()
            && info.incarnation_of(local).is_none_or(|known| known == incarnation);
        let evidence = match (info.confirmed_by == ConfirmedBy::Quorum, has_local) {
            (true, true) => Evidence::Quorum,
            (true, false) => Evidence::Replaced,
            (false, true)
                if voter_log(info, local).is_some_and(|log| self.is_superseded_by(log)) =>
            {
                Evidence::NewerLog
            }
            // Without a quorum, a list that lacks this member may be outdated.
            (false, _) => return,
        };
        if evidence >= self.evidence.0 {
            self.evidence = (evidence, info.members.clone());
        }
    }

    /// Whether a log is at least as new as all that is intact here.
    fn is_superseded_by(&self, log: &LogSummary) -> bool {
        let Some(own) = &self.inventory.log else { return false };
        let snapshot = self.inventory.snapshot.unwrap_or_default();
        let own = LogSummary {
            last: own.last.max(snapshot),
            committed: own.committed().unwrap_or_default().max(snapshot),
            ..LogSummary::default()
        };
        log.last >= own.last && log.supersedes(&own)
    }

    pub(super) fn stall(&self, now: Instant) -> Stall {
        let stalls = [
            (Stall::VeryLong, Duration::from_secs(30)),
            (Stall::Long, Duration::from_secs(20)),
            (Stall::NoCopies, EXACT_REPAIR_TIMEOUT + self.slack),
            (Stall::NoQuorum, Duration::from_secs(3)),
        ];
        let reached = stalls
            .into_iter()
            .find(|(_, after)| now.since(self.progress_at) >= *after + self.slack);
        reached.map_or(Stall::None, |(stall, _)| stall)
    }

    /// Whether a segment is being rebuilt, and not every peer has been asked for its records twice.
    pub(super) fn has_fetches_left(&self) -> bool {
        self.rebuilder.is_some() && self.failures < 2 * self.peer_count()
    }

    pub(super) fn damaged_keys(&self) -> Vec<String> {
        self.rebuilder.as_ref().map(SegmentRebuilder::damaged_keys).unwrap_or_default()
    }

    /// Rebuilds the state of a peer instead of this member's snapshot.
    pub(super) fn adopt(&mut self, now: Instant, peer: usize, state: &Snapshot) {
        let mut inventory = core::mem::take(&mut self.inventory);
        inventory.damaged = checkpoint::listed_segments(&state.data);
        inventory.records.snapshot = state.data.clone();
        *self = Self {
            peer,
            base: state.last,
            ..Self::new(now, self.slack, inventory, self.poll.take())
        };
    }

    /// Asks the peers for their states. Those that have responded have had the time for an election.
    fn request_states(&mut self, sender: Option<(LogOwner, Identity)>, fx: &mut Effects<'_>) {
        let (Some(poll), Some((owner, identity))) = (&self.poll, sender) else { return };
        for (number, (url, has_responded)) in poll.urls().enumerate() {
            if has_responded && !self.state_calls.values().any(|it| *it == number) {
                let call = fx.http(copy_request(url, STATE_QUERY, owner, identity.incarnation));
                self.state_calls.insert(call, number);
            }
        }
    }

    /// Whether only other peers have responded. A call to this one would probably time out.
    fn is_peer_silent(&self) -> bool {
        let Some(poll) = &self.poll else { return false };
        poll.responders() > 0 && matches!(poll.urls().nth(self.peer), Some((_, false)))
    }

    fn peer_count(&self) -> usize {
        self.poll.as_ref().map_or(0, |poll| poll.urls().len())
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
        if self.fetch.as_mut().is_some_and(&mut advance) || self.fetch_retry.is_pausing(now) {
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
        // A silent peer counts as a failure at once, so that it cannot delay the others.
        while has_failed || (self.rebuilder.is_some() && self.is_peer_silent()) {
            has_failed = false;
            self.failures += 1;
            self.peer = (self.peer + 1) % self.peer_count();
            if self.failures.is_multiple_of(self.peer_count()) {
                self.request_states(sender, fx);
                // The poll wakes the node at a longer interval, so this pause needs no timer.
                self.fetch_retry.schedule(now);
                return has_progressed;
            }
        }
        let url = self.poll.as_ref().and_then(|poll| poll.urls().nth(self.peer));
        if let (Some((url, _)), Some(rebuilder)) = (url, &self.rebuilder) {
            advance(self.fetch.insert(RecordFetch::new(url.clone(), [rebuilder.query()].into())));
        }
        has_progressed
    }

    /// Handles the result of a call. Returns it if it is the member list of this very cluster.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) -> Option<ClusterInfo> {
        let has_attempts_left = self.has_fetches_left();
        if let (Some(fetch), Some(rebuilder)) = (&mut self.fetch, &mut self.rebuilder)
            && let Some(page) = fetch.handle_response(call, result, fx)
        {
            decode_page(&page).into_iter().for_each(|copy| rebuilder.add(copy, self.peer));
            // On a slow link, one segment may take longer than the member waits for progress.
            if has_attempts_left {
                self.progress_at = now;
            }
        }
        if let (Some(peer), Some(page)) = (self.entry_calls.remove(&call), self.body_of(result)) {
            self.add_entries(now, peer, page, fx);
        }
        let poll = self.poll.as_mut()?;
        let responders = poll.responders();
        let info = poll.handle_response(call, result);
        if poll.responders() > responders {
            // A peer that has just started may have the records, so the attempts begin again.
            (self.progress_at, self.failures) = (now, 0);
        }
        info
    }
}

/// The log in a response, if it comes from another voter.
pub(super) fn voter_log(info: &ClusterInfo, local: MemberId) -> Option<&LogSummary> {
    let peer = info.member(info.responder?)?;
    if peer.id == local || peer.learner { None } else { info.log.as_ref() }
}
