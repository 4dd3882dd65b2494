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

use super::quota::grows;
use super::reads::What;
use super::{Replica, request_timeout};
use crate::base::id::{ClientId, MemberId};
use crate::base::time::{Duration, Instant, Now, Wall};
use crate::cluster::identity::Introduction;
use crate::config::Resources;
use crate::interface::v3::{Ask, Outcome, Refused, Tally, Told, Write};
use crate::interface::{Effects, Failure, Response};
use crate::keyspace::{Error, Lease, Written};
use crate::messages::kv::Operation;
use crate::messages::log::{Proposal, RaftRequest, RequestHeader, SessionsRequest};
use crate::messages::maintenance::AlarmType;
use crate::raft::{EntryKind, Proposed};
use crate::store::{Command, Verb};
use crate::users::header_of_member;

/// The path of the request by which the cluster switches to the v3 API. It is not a key in the store.
const SWITCH: &str = "v3";

/// How long a write waits for the switch. It comes soon after the start of a new cluster.
const PATIENCE: Duration = Duration::from_secs(3);

/// How much of the history that a compaction has ended is swept in one turn.
const SWEEP: usize = 1000;

/// How long watches may still read that history, so that those that are only a little behind miss
/// nothing.
const SWEEP_DELAY: Duration = Duration::from_secs(1);

/// Bytes of a response that fits any budget.
const SMALL_RESPONSE: usize = 4 << 20;

/// What the v3 API needs besides the replicated state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Api {
    /// The other members that were heard, and whether they know the API.
    know_it: BTreeMap<MemberId, bool>,
    /// Whether this member has led the cluster before that had a version, which takes only moments.
    is_founder: bool,
    /// The term in which this member, as the leader, has proposed the switch.
    proposed: Option<u64>,
    /// Writes that wait for the switch.
    early: VecDeque<(Instant, ClientId, Write)>,
    /// Clients that wait until a member leads.
    moving: Vec<(Instant, ClientId, MemberId)>,
    /// From when on the history is swept, and before which revision. `None` if that is done.
    sweep: Option<(Instant, i64)>,
    tally: Tally,
}

impl Api {
    /// What this member has applied.
    pub(super) const fn tally(&self) -> Tally {
        self.tally
    }

    /// Whether writes wait for the switch.
    pub(super) fn has_early_writes(&self) -> bool {
        !self.early.is_empty()
    }

    /// When a client has waited too long, or history is swept.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let early = self.early.front().map(|(until, ..)| *until);
        let moving = self.moving.first().map(|(until, ..)| *until);
        early.into_iter().chain(moving).chain(self.sweep.map(|(at, _)| at)).min()
    }
}

impl Replica {
    /// Handles a request of the v3 API.
    pub(super) fn take_v3(&mut self, now: Now, client: ClientId, ask: Ask) {
        let bounds = &self.config.bounds;
        let waiting = self.reads.len() + self.api.early.len() + self.leases.waiting();
        if self.stop.is_stopping() {
            return self.reply(client, Response::Failed(Failure::Stopping), true);
        }
        if !self.clients.has_room(bounds) || waiting >= bounds.requests {
            return self.refuse_one_more(client);
        }
        match ask {
            Ask::Write(write) if self.state.has_v3 => self.write(now.mono, client, write),
            Ask::Write(write) => self.api.early.push_back((now.mono + PATIENCE, client, write)),
            Ask::Latest => self.reads.add(now.mono, client, What::View),
            Ask::KeepAlive(_) | Ask::TimeToLive(_) | Ask::Forwarded(_) => {
                self.take_lease_request(now.mono, client, &ask);
            }
            Ask::MoveLeader(to) => self.move_leader(now.mono, client, to),
        }
    }

    fn write(&mut self, now: Instant, client: ClientId, write: Write) {
        let Write { proposal, user, auth_revision } = write;
        let keys = self.state.keys.as_image();
        let kept_bytes = keys.kept_bytes(&proposal);
        let bytes = self.bytes() + self.clients.kept_bytes() + kept_bytes;
        if !self.quota.admits_v3(bytes, &proposal)
            || !self.quota.admits_compaction_key(bytes, &proposal, keys.compacted())
        {
            self.lacks_space();
            return self.reply(client, Response::V3(Told::Refused(Refused::NoSpace)), true);
        }
        let header = RequestHeader { id: 0, username: user, auth_revision };
        let id = self.submit(now, client, proposal, header);
        self.clients.keeps(id, kept_bytes);
    }

    /// Returns the ID of the request.
    fn submit(
        &mut self,
        now: Instant,
        client: ClientId,
        proposal: Proposal,
        header: RequestHeader,
    ) -> u64 {
        let id = self.clients.fresh_id();
        let header = Some(RequestHeader { id, ..header });
        let request = RaftRequest { id: 0, proposal: Some(proposal), header };
        let timeout = request_timeout(&self.config);
        let data = Bytes::from(request.encode_to_vec());
        self.clients.add(id, client, data, now, timeout);
        id
    }

    /// Proposes a request that no client waits for. Returns its ID, or nothing if no leader took it.
    pub(super) fn propose_v3(&mut self, proposal: Proposal) -> Option<u64> {
        let id = self.clients.fresh_id();
        let header = Some(RequestHeader { id, ..header_of_member() });
        let request = RaftRequest { id: 0, proposal: Some(proposal), header };
        let proposed = self.raft.propose(EntryKind::Normal, request.encode_to_vec().into());
        matches!(proposed, Proposed::Appended | Proposed::Forwarded).then_some(id)
    }

    /// Does what the v3 API needs in each turn.
    pub(super) fn serve_v3(&mut self, now: Instant, fx: &mut Effects<'_>) {
        self.switch_to_v3();
        while self.state.has_v3
            && let Some((_, client, write)) = self.api.early.pop_front()
        {
            self.write(now, client, write);
        }
        while let Some((_, client, _)) = self.api.early.pop_front_if(|(until, ..)| now >= *until) {
            self.reply(client, Response::V3(Told::Refused(Refused::NotCapable)), true);
        }
        self.serve_leases(now, fx);
        self.end_history(now);
        self.answer_moves(now);
        self.sweep(now);
    }

    /// Frees a part of the compacted history.
    fn sweep(&mut self, now: Instant) {
        let Some((_, revision)) = self.api.sweep.filter(|(at, _)| now >= *at) else { return };
        let keys = &mut self.state.keys;
        if !keys.sweep_before(revision, SWEEP, |record| self.snapshots.dropped(record)) {
            // A later compaction waits for its own delay.
            let keys = keys.as_image();
            self.api.sweep = keys.has_garbage().then(|| (now + SWEEP_DELAY, keys.compacted()));
        }
    }

    /// Answers all clients that wait here, because the member stops.
    pub(super) fn dismiss_v3(&mut self) {
        let early = core::mem::take(&mut self.api.early).into_iter().map(|(_, client, _)| client);
        let moving = core::mem::take(&mut self.api.moving).into_iter().map(|(_, client, _)| client);
        self.dismiss_lease_requests();
        for client in early.chain(moving) {
            self.reply(client, Response::Failed(Failure::Stopping), true);
        }
    }

    /// Records whether a peer knows the v3 API.
    pub(crate) fn hear_api(&mut self, peer: MemberId, said: Introduction) {
        *self.api.know_it.entry(peer).or_default() |= said.knows_v3;
    }

    /// Proposes the switch once the leader knows that every member knows the API.
    fn switch_to_v3(&mut self) {
        let term = self.raft.term();
        let leads = self.raft.leads() && term == self.state.term;
        let done = self.state.has_v3 || self.api.proposed == Some(term);
        self.api.is_founder |= leads && self.state.cluster.version.is_none();
        if !leads || done || self.state.cluster.nonce.is_none() {
            return;
        }
        let own = self.owner.member;
        let presumed = self.api.is_founder && !planted!(V3WaitsForAll);
        let knows = |id| id == own || self.api.know_it.get(&id).copied().unwrap_or(presumed);
        if self.state.cluster.iter().all(|member| knows(member.id))
            && self.propose_own(Command::new(Verb::Quorate, SWITCH)).is_some()
        {
            self.api.proposed = Some(term);
        }
    }

    /// Applies a request that only members of Quorate write, if it is the switch.
    pub(super) fn apply_v3_switch(&mut self, command: &Command) {
        self.state.has_v3 |= command.path == SWITCH;
    }

    fn move_leader(&mut self, now: Instant, client: ClientId, to: MemberId) {
        let refused = if !self.raft.leads() {
            Refused::NotLeader
        } else if to == self.owner.member {
            return self.reply(client, Response::V3(Told::Moved), true);
        } else if !self.raft.hand_to(now, to) {
            Refused::BadTransferee
        } else {
            let until = now + self.config.election_timeout * 2;
            return self.api.moving.push((until, client, to));
        };
        self.reply(client, Response::V3(Told::Refused(refused)), true);
    }

    fn answer_moves(&mut self, now: Instant) {
        let leader = self.raft.leader();
        let ended = |(until, _, to): &mut (Instant, ClientId, MemberId)| {
            leader == Some(*to) || now >= *until
        };
        let ended: Vec<_> = self.api.moving.extract_if(.., ended).collect();
        for (_, client, to) in ended {
            let moved = leader == Some(to);
            let late = Response::Failed(Failure::TimedOut);
            self.reply(client, if moved { Response::V3(Told::Moved) } else { late }, true);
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
        let carried = self.carry_out_v3(now, &header, proposal);
        let revision = self.state.keys.as_image().revision();
        let told = match carried {
            Ok(outcome) => Told::Written { outcome, revision },
            Err(refused) => Told::Refused(refused),
        };
        self.answer(id, Response::V3(told));
    }

    fn carry_out_v3(
        &mut self,
        now: Instant,
        header: &RequestHeader,
        mut proposal: Proposal,
    ) -> Result<Outcome, Refused> {
        let leases = self.state.keys.as_image();
        let keys_of = |id| leases.lease(id).into_iter().flat_map(Lease::keys);
        self.state.users.as_image().authorize(header, &proposal, keys_of)?;
        self.check_alarms(&proposal)?;
        if let Some(changed) = self.state.users.change(&proposal) {
            changed?;
            return Ok(Outcome::Done);
        }
        let is_awaited = self.clients.is_waiting(header.id);
        let responds = is_awaited && self.response_fits(&proposal);
        if !responds {
            omit_values(&mut proposal);
        }
        let outcome = self.change_state(now, header, proposal)?;
        Ok(if responds { outcome } else { Outcome::Done })
    }

    /// Whether the response to a write may be built. The driver has reserved memory for it, but by a
    /// view that may have lagged far behind.
    fn response_fits(&self, proposal: &Proposal) -> bool {
        let fits = |limit| self.state.keys.as_image().write_cost(proposal, limit) <= limit;
        fits(SMALL_RESPONSE) || fits(Resources::of(&self.config).connection_bytes())
    }

    fn change_state(
        &mut self,
        now: Instant,
        header: &RequestHeader,
        proposal: Proposal,
    ) -> Result<Outcome, Refused> {
        fn outcome<T>(
            written: Result<Written<T>, Error>,
            tally: &mut Tally,
            outcome: impl FnOnce(T) -> Outcome,
        ) -> Result<Outcome, Refused> {
            let Written { response, changes } = written?;
            tally.count(&changes);
            Ok(outcome(response))
        }
        let (keys, tally) = (&mut self.state.keys, &mut self.api.tally);
        match proposal {
            Proposal::Put(request) => outcome(keys.put(&request), tally, Outcome::Put),
            Proposal::DeleteRange(request) => {
                outcome(Ok(keys.delete_range(&request)), tally, Outcome::DeleteRange)
            }
            Proposal::Txn(request) => {
                tally.txns += 1;
                outcome(keys.txn(&request), tally, Outcome::Txn)
            }
            Proposal::Compaction(request) => {
                keys.compact(&request)?;
                self.api.sweep.get_or_insert((now + SWEEP_DELAY, request.revision));
                Ok(Outcome::Done)
            }
            Proposal::LeaseGrant(request) => {
                let granted = keys.grant(&request)?;
                tally.grants += 1;
                self.lease_granted(now, request.id);
                Ok(Outcome::LeaseGrant(granted))
            }
            Proposal::LeaseRevoke(request) => {
                let revoked = outcome(keys.revoke(&request), tally, |_| Outcome::Done);
                tally.revocations += u64::from(revoked.is_ok());
                self.lease_ended(request.id);
                revoked
            }
            Proposal::Alarm(request) => {
                let alarms = Arc::make_mut(&mut self.state.alarms);
                let concerned =
                    if *header == (RequestHeader { id: header.id, ..header_of_member() }) {
                        alarms.take_own(&request)
                    } else {
                        alarms.take(&request)
                    };
                Ok(Outcome::Alarm(concerned))
            }
            Proposal::Authenticate(request) => {
                let (index, time) =
                    (self.raft.applied_index(), Wall::from_unix_nanos(request.time));
                let token = self.state.users.log_in(&request, header, index, time)?;
                Ok(Outcome::Authenticate(token))
            }
            Proposal::Sessions(SessionsRequest { time, ttl, logins }) => {
                let time = Wall::from_unix_nanos(time);
                self.state.users.renew_sessions(logins, time);
                self.state.users.end_sessions(time, Duration::from_secs(ttl));
                Ok(Outcome::Done)
            }
            // Reads are in the log of no member.
            _ => Ok(Outcome::Done),
        }
    }

    /// Refuses what the alarms forbid. All members have the same ones, and so decide alike.
    fn check_alarms(&self, proposal: &Proposal) -> Result<(), Refused> {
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
            return Err(Refused::Corrupt);
        }
        if grows(proposal) && self.state.alarms.has(AlarmType::Nospace) {
            return Err(Refused::NoSpace);
        }
        Ok(())
    }
}

/// Has a write return no keys or values. They may be on the disk, and only one member responds.
fn omit_values(proposal: &mut Proposal) {
    let mut open = match proposal {
        Proposal::Put(put) => return put.prev_kv = false,
        Proposal::DeleteRange(delete) => return delete.prev_kv = false,
        Proposal::Txn(txn) => Vec::from([txn]),
        _ => return,
    };
    while let Some(txn) = open.pop() {
        for operation in txn.success.iter_mut().chain(&mut txn.failure) {
            match &mut operation.request {
                Some(Operation::Range(range)) => range.count_only = true,
                Some(Operation::Put(put)) => put.prev_kv = false,
                Some(Operation::DeleteRange(delete)) => delete.prev_kv = false,
                Some(Operation::Txn(txn)) => open.push(txn),
                None => {}
            }
        }
    }
}
