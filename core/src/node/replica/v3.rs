//! Requests of the v3 API, from the client through the log to the keyspace.
//!
//! Earlier releases cannot apply them. So the cluster switches to the v3 API by an entry in the log,
//! once the leader has heard from every member that it knows the API. Until then, writes wait. The first
//! leader of a new cluster does not wait for silent members.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::quota::may_grow;
use super::reads::ReadKind;
use super::{Replica, request_timeout};
use crate::base::id::{ClientId, MemberId};
use crate::base::time::{Duration, Instant, Now, WallTime};
use crate::config::Resources;
use crate::interface::v3::{
    ApplyCounters, NodeError, NodeRequest, NodeResponse, WriteOutcome, WriteRequest,
};
use crate::interface::{Effects, RequestFailure, Response};
use crate::proto::kv::Operation;
use crate::proto::log::{Proposal, RaftRequest, RequestHeader, SessionsRequest};
use crate::proto::maintenance::AlarmType;
use crate::raft::{EntryKind, ProposeResult};
use crate::state::cluster::identity::Introduction;
use crate::state::v2::store::{Command, Verb};
use crate::state::v3::auth::internal_header;
use crate::state::v3::keyspace::{KeyspaceError, Lease, WriteResult};

/// The path of the request by which the cluster switches to the v3 API. It is not a key in the store.
const ENABLE_PATH: &str = "v3";

/// How long a write waits for the switch. It comes soon after the start of a new cluster.
const V3_ENABLE_TIMEOUT: Duration = Duration::from_secs(3);

/// How much of the history that a compaction has ended is swept in one turn.
const SWEEP_BATCH: usize = 1000;

/// How long watches may still read that history, so that those that are only a little behind miss
/// nothing.
const SWEEP_DELAY: Duration = Duration::from_secs(1);

/// Bytes of a response that fits any budget.
const SMALL_RESPONSE_BYTES: usize = 4 << 20;

/// What the v3 API needs besides the replicated state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct V3State {
    /// The other members that were heard, and whether they know the API.
    peer_support: BTreeMap<MemberId, bool>,
    /// Whether this member has led the cluster before that had a version, which takes only moments.
    is_founder: bool,
    /// The term in which this member, as the leader, has proposed the switch.
    proposed_term: Option<u64>,
    /// Writes that wait for the switch.
    deferred: VecDeque<(Instant, ClientId, WriteRequest)>,
    /// Clients that wait until a member leads.
    transfers: Vec<(Instant, ClientId, MemberId)>,
    /// From when on the history is swept, and before which revision. `None` if that is done.
    sweep: Option<(Instant, i64)>,
    counters: ApplyCounters,
}

impl V3State {
    /// What this member has applied.
    pub(super) const fn counters(&self) -> ApplyCounters {
        self.counters
    }

    /// Whether writes wait for the switch.
    pub(super) fn has_deferred_writes(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// When a client has waited too long, or history is swept.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let deferred = self.deferred.front().map(|(deadline, ..)| *deadline);
        let transfers = self.transfers.first().map(|(deadline, ..)| *deadline);
        deferred.into_iter().chain(transfers).chain(self.sweep.map(|(at, _)| at)).min()
    }
}

impl Replica {
    /// Handles a request of the v3 API.
    pub(super) fn handle_v3(&mut self, now: Now, client: ClientId, request: NodeRequest) {
        let bounds = &self.config.bounds;
        let waiting = self.reads.len() + self.v3.deferred.len() + self.leases.request_count();
        if self.stop.is_stopping() {
            return self.reply(client, Response::Failed(RequestFailure::Stopping), true);
        }
        if !self.clients.has_capacity(bounds) || waiting >= bounds.requests {
            return self.reject_overload(client);
        }
        match request {
            NodeRequest::Write(write) if self.state.has_v3 => {
                self.handle_write(now.mono, client, write)
            }
            NodeRequest::Write(write) => {
                self.v3.deferred.push_back((now.mono + V3_ENABLE_TIMEOUT, client, write))
            }
            NodeRequest::Latest => self.reads.add(now.mono, client, ReadKind::View),
            NodeRequest::KeepAlive(_) | NodeRequest::TimeToLive(_) | NodeRequest::Forwarded(_) => {
                self.handle_lease_request(now.mono, client, &request);
            }
            NodeRequest::MoveLeader(to) => self.move_leader(now.mono, client, to),
        }
    }

    fn handle_write(&mut self, now: Instant, client: ClientId, handle_write: WriteRequest) {
        let WriteRequest { proposal, user, auth_revision } = handle_write;
        let keys = self.state.keys.as_image();
        let reused_bytes = keys.retained_value_bytes(&proposal);
        let bytes = self.quota_bytes() + self.clients.reused_bytes() + reused_bytes;
        if !self.quota.admits_v3(bytes, &proposal)
            || !self.quota.admits_compaction_key(bytes, &proposal, keys.compacted())
        {
            self.raise_nospace();
            return self.reply(
                client,
                Response::V3(NodeResponse::Refused(NodeError::NoSpace)),
                true,
            );
        }
        let header = RequestHeader { id: 0, username: user, auth_revision };
        let id = self.submit(now, client, proposal, header);
        self.clients.set_reused_bytes(id, reused_bytes);
    }

    /// Returns the ID of the request.
    fn submit(
        &mut self,
        now: Instant,
        client: ClientId,
        proposal: Proposal,
        header: RequestHeader,
    ) -> u64 {
        let id = self.clients.next_request_id();
        let header = Some(RequestHeader { id, ..header });
        let request = RaftRequest { id: 0, proposal: Some(proposal), header };
        let timeout = request_timeout(&self.config);
        let data = Bytes::from(request.encode_to_vec());
        self.clients.add(id, client, data, now, timeout);
        id
    }

    /// Proposes a request that no client waits for. Returns its ID, or nothing if no leader took it.
    pub(super) fn propose_v3(&mut self, proposal: Proposal) -> Option<u64> {
        let id = self.clients.next_request_id();
        let header = Some(RequestHeader { id, ..internal_header() });
        let request = RaftRequest { id: 0, proposal: Some(proposal), header };
        let proposed = self.raft.propose(EntryKind::Normal, request.encode_to_vec().into());
        matches!(proposed, ProposeResult::Appended | ProposeResult::Forwarded).then_some(id)
    }

    /// Does what the v3 API needs in each turn.
    pub(super) fn serve_v3(&mut self, now: Instant, fx: &mut Effects<'_>) {
        self.propose_enable_v3();
        while self.state.has_v3
            && let Some((_, client, write)) = self.v3.deferred.pop_front()
        {
            self.handle_write(now, client, write);
        }
        while let Some((_, client, _)) =
            self.v3.deferred.pop_front_if(|(deadline, ..)| now >= *deadline)
        {
            self.reply(client, Response::V3(NodeResponse::Refused(NodeError::NotCapable)), true);
        }
        self.serve_leases(now, fx);
        self.auto_compact(now);
        self.finish_transfers(now);
        self.sweep(now);
    }

    /// Frees a part of the compacted history.
    fn sweep(&mut self, now: Instant) {
        let Some((_, revision)) = self.v3.sweep.filter(|(at, _)| now >= *at) else { return };
        let keys = &mut self.state.keys;
        if !keys.sweep_before(revision, SWEEP_BATCH, |record| self.snapshots.record_dropped(record))
        {
            // A later compaction waits for its own delay.
            let keys = keys.as_image();
            self.v3.sweep = keys.needs_sweep().then(|| (now + SWEEP_DELAY, keys.compacted()));
        }
    }

    /// Answers all clients that wait here, because the member stops.
    pub(super) fn reject_v3(&mut self) {
        let deferred =
            core::mem::take(&mut self.v3.deferred).into_iter().map(|(_, client, _)| client);
        let transfers =
            core::mem::take(&mut self.v3.transfers).into_iter().map(|(_, client, _)| client);
        self.reject_lease_requests();
        for client in deferred.chain(transfers) {
            self.reply(client, Response::Failed(RequestFailure::Stopping), true);
        }
    }

    /// Records whether a peer knows the v3 API.
    pub(crate) fn record_v3_support(&mut self, peer: MemberId, intro: Introduction) {
        *self.v3.peer_support.entry(peer).or_default() |= intro.knows_v3;
    }

    /// Proposes the switch once the leader knows that every member knows the API.
    fn propose_enable_v3(&mut self) {
        let term = self.raft.term();
        let is_leader = self.raft.leads() && term == self.state.term;
        let done = self.state.has_v3 || self.v3.proposed_term == Some(term);
        self.v3.is_founder |= is_leader && self.state.cluster.version.is_none();
        if !is_leader || done || self.state.cluster.nonce.is_none() {
            return;
        }
        let local = self.owner.member;
        let presumed = self.v3.is_founder && !planted!(V3WaitsForAll);
        let supports =
            |id| id == local || self.v3.peer_support.get(&id).copied().unwrap_or(presumed);
        if self.state.cluster.iter().all(|member| supports(member.id))
            && self.propose_internal(Command::new(Verb::Quorate, ENABLE_PATH)).is_some()
        {
            self.v3.proposed_term = Some(term);
        }
    }

    /// Applies a request that only members of Quorate write, if it is the switch.
    pub(super) fn apply_enable_v3(&mut self, command: &Command) {
        self.state.has_v3 |= command.path == ENABLE_PATH;
    }

    fn move_leader(&mut self, now: Instant, client: ClientId, to: MemberId) {
        let refused = if !self.raft.leads() {
            NodeError::NotLeader
        } else if to == self.owner.member {
            return self.reply(client, Response::V3(NodeResponse::Moved), true);
        } else if !self.raft.hand_to(now, to) {
            NodeError::BadTransferee
        } else {
            let deadline = now + self.config.election_timeout * 2;
            return self.v3.transfers.push((deadline, client, to));
        };
        self.reply(client, Response::V3(NodeResponse::Refused(refused)), true);
    }

    fn finish_transfers(&mut self, now: Instant) {
        let leader = self.raft.leader();
        let finished = |(deadline, _, to): &mut (Instant, ClientId, MemberId)| {
            leader == Some(*to) || now >= *deadline
        };
        let finished: Vec<_> = self.v3.transfers.extract_if(.., finished).collect();
        for (_, client, to) in finished {
            let moved = leader == Some(to);
            let timeout = Response::Failed(RequestFailure::TimedOut);
            self.reply(
                client,
                if moved { Response::V3(NodeResponse::Moved) } else { timeout },
                true,
            );
        }
    }

    /// Applies a request from the log.
    pub(super) fn apply_v3(&mut self, now: Instant, request: RaftRequest) {
        let Some(proposal) = request.proposal else { return };
        let header = request.header.unwrap_or_default();
        let id = header.id;
        if let Proposal::LeaseCheckpoint(request) = &proposal {
            self.state.keys.checkpoint(request);
            return self.lease_checkpoints_applied(id);
        }
        let result = self.execute_v3(now, &header, proposal);
        let revision = self.state.keys.as_image().revision();
        let response = match result {
            Ok(outcome) => NodeResponse::Written { outcome, revision },
            Err(refused) => NodeResponse::Refused(refused),
        };
        self.complete_request(id, Response::V3(response));
    }

    fn execute_v3(
        &mut self,
        now: Instant,
        header: &RequestHeader,
        mut proposal: Proposal,
    ) -> Result<WriteOutcome, NodeError> {
        let leases = self.state.keys.as_image();
        let keys_of = |id| leases.lease(id).into_iter().flat_map(Lease::keys);
        self.state.users.as_image().authorize(header, &proposal, keys_of)?;
        self.check_alarms(&proposal)?;
        if let Some(changed) = self.state.users.change(&proposal) {
            changed?;
            return Ok(WriteOutcome::Done);
        }
        let is_awaited = self.clients.contains(header.id);
        let responds = is_awaited && self.response_fits(&proposal);
        if !responds {
            omit_values(&mut proposal);
        }
        let outcome = self.execute_proposal(now, header, proposal)?;
        Ok(if responds { outcome } else { WriteOutcome::Done })
    }

    /// Whether the response to a write may be built. The driver has reserved memory for it, but by a
    /// view that may have lagged far behind.
    fn response_fits(&self, proposal: &Proposal) -> bool {
        let fits = |limit| self.state.keys.as_image().write_cost(proposal, limit) <= limit;
        fits(SMALL_RESPONSE_BYTES) || fits(Resources::of(&self.config).connection_bytes())
    }

    fn execute_proposal(
        &mut self,
        now: Instant,
        header: &RequestHeader,
        proposal: Proposal,
    ) -> Result<WriteOutcome, NodeError> {
        fn outcome<T>(
            written: Result<WriteResult<T>, KeyspaceError>,
            counters: &mut ApplyCounters,
            outcome: impl FnOnce(T) -> WriteOutcome,
        ) -> Result<WriteOutcome, NodeError> {
            let WriteResult { response, changes } = written?;
            counters.count(&changes);
            Ok(outcome(response))
        }
        let (keys, counters) = (&mut self.state.keys, &mut self.v3.counters);
        match proposal {
            Proposal::Put(request) => outcome(keys.put(&request), counters, WriteOutcome::Put),
            Proposal::DeleteRange(request) => {
                outcome(Ok(keys.delete_range(&request)), counters, WriteOutcome::DeleteRange)
            }
            Proposal::Txn(request) => {
                counters.txns += 1;
                outcome(keys.txn(&request), counters, WriteOutcome::Txn)
            }
            Proposal::Compaction(request) => {
                keys.compact(&request)?;
                self.v3.sweep.get_or_insert((now + SWEEP_DELAY, request.revision));
                Ok(WriteOutcome::Done)
            }
            Proposal::LeaseGrant(request) => {
                let granted = keys.grant(&request)?;
                counters.grants += 1;
                self.lease_granted(now, request.id);
                Ok(WriteOutcome::LeaseGrant(granted))
            }
            Proposal::LeaseRevoke(request) => {
                let revoked = outcome(keys.revoke(&request), counters, |_| WriteOutcome::Done);
                counters.revocations += u64::from(revoked.is_ok());
                self.lease_revoked(request.id);
                revoked
            }
            Proposal::Alarm(request) => {
                let alarms = Arc::make_mut(&mut self.state.alarms);
                let affected = if *header == (RequestHeader { id: header.id, ..internal_header() })
                {
                    alarms.apply_automatic(&request)
                } else {
                    alarms.apply(&request)
                };
                Ok(WriteOutcome::Alarm(affected))
            }
            Proposal::Authenticate(request) => {
                let (index, time) =
                    (self.raft.applied_index(), WallTime::from_unix_nanos(request.time));
                let token = self.state.users.log_in(&request, header, index, time)?;
                Ok(WriteOutcome::Authenticate(token))
            }
            Proposal::Sessions(SessionsRequest { time, ttl, logins }) => {
                let time = WallTime::from_unix_nanos(time);
                self.state.users.renew_sessions(logins, time);
                self.state.users.end_sessions(time, Duration::from_secs(ttl));
                Ok(WriteOutcome::Done)
            }
            // Reads are in the log of no member.
            _ => Ok(WriteOutcome::Done),
        }
    }

    /// Refuses what the alarms forbid. All members have the same ones, and so decide alike.
    fn check_alarms(&self, proposal: &Proposal) -> Result<(), NodeError> {
        // The administrator who ends the alarms must be able to log in, if need be after
        // `quorate reset-root`.
        if matches!(
            proposal,
            Proposal::Alarm(_)
                | Proposal::Authenticate(_)
                | Proposal::Sessions(_)
                | Proposal::UserChangePassword(_)
        ) {
            return Ok(());
        }
        if self.state.alarms.has(AlarmType::Corrupt) {
            return Err(NodeError::Corrupt);
        }
        if may_grow(proposal) && self.state.alarms.has(AlarmType::Nospace) {
            return Err(NodeError::NoSpace);
        }
        Ok(())
    }
}

/// Has a write return no keys or values. They may be on the disk, and only one member responds.
fn omit_values(proposal: &mut Proposal) {
    let mut stack = match proposal {
        Proposal::Put(put) => return put.prev_kv = false,
        Proposal::DeleteRange(delete) => return delete.prev_kv = false,
        Proposal::Txn(txn) => Vec::from([txn]),
        _ => return,
    };
    while let Some(txn) = stack.pop() {
        for operation in txn.success.iter_mut().chain(&mut txn.failure) {
            match &mut operation.request {
                Some(Operation::Range(range)) => range.count_only = true,
                Some(Operation::Put(put)) => put.prev_kv = false,
                Some(Operation::DeleteRange(delete)) => delete.prev_kv = false,
                Some(Operation::Txn(txn)) => stack.push(txn),
                None => {}
            }
        }
    }
}
