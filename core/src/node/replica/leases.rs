//! Lease expiry.
//!
//! Only the leader counts the time of leases, and revokes expired ones through the log. It keeps
//! renewals in memory, so a new leader must assume that a lease was just renewed. Checkpoints bound
//! what that costs:
//!
//! - The leader logs the remaining TTL of a lease that was not renewed for a few seconds. The next
//!   renewal clears this checkpoint through the log, before the client gets its response.
//! - While any lease has a checkpoint, the leader logs each second that passes. One such entry counts
//!   for all leases.
//!
//! A new leader continues from the log. So no lease expires early, and time without a leader does not
//! count against clients that could not renew.

mod requests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Replica;
use crate::base::time::{Duration, Instant};
use crate::config::Bounds;
use crate::interface::Effects;
use crate::interface::v3::LeaseTtl;
use crate::proto::lease::LeaseRevokeRequest;
use crate::proto::log::{LeaseCheckpoint, LeaseCheckpointRequest, Proposal};
use crate::state::v3::keyspace::{KeyspaceImage, Lease};
pub(super) use requests::LeaseRequest;
use requests::LeaseRequests;

/// The most leases that are revoked in one round, so that many expiries do not delay other writes.
const REVOCATIONS_PER_ROUND: usize = 500;
/// The pause between two such rounds, and after a proposal that Raft has refused.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// How often the leader logs the time that has passed.
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// The most idle leases in one entry.
const CHECKPOINTS_PER_ENTRY: usize = 2000;

/// What a member keeps about leases besides the replicated state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Leases {
    /// See [`Bounds::lease_checkpoint`].
    idle_after: Duration,
    /// Present while this member leads, and has applied everything that earlier leaders have written.
    /// Before that, the revocation of a lease may still be in the log.
    timers: Option<LeaseTimers>,
    requests: LeaseRequests,
}

/// The leader's timers of all leases.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct LeaseTimers {
    term: u64,
    /// The leases whose revocation was not proposed.
    by_id: BTreeMap<i64, LeaseTimer>,
    by_expiry: BTreeSet<(Instant, i64)>,
    /// When each lease without a checkpoint gets one.
    by_checkpoint: BTreeSet<(Instant, i64)>,
    next_round: Instant,
    /// The log has the passage of time up to here. Remaining TTLs in the log count from this instant.
    logged_until: Instant,
    /// When the next entry may be proposed after Raft has refused one.
    retry_at: Instant,
    /// The entry of checkpoints that is not applied yet, by its request ID. There is one at a time, so
    /// renewals share entries, and none pile up while the log is stuck.
    in_flight: Option<u64>,
    /// The leases to which that entry gives a checkpoint.
    checkpointing: BTreeSet<i64>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct LeaseTimer {
    expires: Instant,
    checkpoint_at: Option<Instant>,
}

impl Leases {
    pub(super) fn new(bounds: &Bounds) -> Self {
        Self {
            idle_after: bounds.lease_checkpoint,
            timers: None,
            requests: LeaseRequests::default(),
        }
    }

    /// How many clients wait here.
    pub(super) fn request_count(&self) -> usize {
        self.requests.len()
    }

    /// When a lease that is renewed now gets a checkpoint.
    fn checkpoint_at(&self, now: Instant, ttl: Duration) -> Instant {
        now + if planted!(CheckpointAtHalfTtl) { ttl / 2 } else { self.idle_after }
    }

    /// Gives a lease its whole TTL.
    fn renew(&mut self, now: Instant, id: i64, ttl: Duration) {
        let checkpoint_at = Some(self.checkpoint_at(now, ttl));
        if let Some(timers) = &mut self.timers {
            timers.set(id, LeaseTimer { expires: now + ttl, checkpoint_at });
        }
    }
}

impl LeaseTimers {
    /// The timers of a new leader. Clients get `grace` to find it.
    fn resume(now: Instant, term: u64, keys: &KeyspaceImage, grace: Duration) -> Self {
        let mut timers = Self { term, logged_until: now, ..Self::default() };
        for lease in keys.leases() {
            let (remaining, granted) = (keys.remaining_ttl(lease), lease.granted_ttl());
            let left = seconds(if remaining > 0 { remaining.min(granted) } else { granted });
            let expires = if planted!(EndLeasesAtElection) { now } else { now + left + grace };
            // The lease may have been idle for long, and this leader may not last either.
            let checkpoint_at = (remaining <= 0).then_some(now);
            timers.set(lease.id(), LeaseTimer { expires, checkpoint_at });
        }
        timers
    }

    fn set(&mut self, id: i64, timer: LeaseTimer) {
        self.remove(id);
        self.by_id.insert(id, timer);
        self.by_expiry.insert((timer.expires, id));
        self.by_checkpoint.extend(timer.checkpoint_at.map(|at| (at, id)));
    }

    fn remove(&mut self, id: i64) {
        let Some(timer) = self.by_id.remove(&id) else { return };
        self.by_expiry.remove(&(timer.expires, id));
        if let Some(at) = timer.checkpoint_at {
            self.by_checkpoint.remove(&(at, id));
        }
    }

    /// When the next entry of checkpoints is due. `has_renewals` says whether renewals wait for it.
    fn next_entry(&self, has_renewals: bool) -> Option<Instant> {
        if self.in_flight.is_some() {
            return None;
        }
        let tick = self.logged_until + TICK_INTERVAL;
        let has_checkpoints = self.by_checkpoint.len() < self.by_id.len();
        // Idle leases wait for the next tick, unless the last entry had no room for them.
        let idle = self.by_checkpoint.first().map(|(at, _)| match *at < self.logged_until {
            true => *at,
            false => tick.max(*at),
        });
        let due = [has_renewals.then(Instant::default), has_checkpoints.then_some(tick), idle];
        due.into_iter().flatten().min().map(|at| at.max(self.retry_at))
    }

    fn next_expiry(&self) -> Option<Instant> {
        self.by_expiry.first().map(|(at, _)| (*at).max(self.next_round))
    }
}

fn seconds(seconds: i64) -> Duration {
    Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
}

fn whole_seconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)
}

impl Replica {
    /// Whether this member is the leader that counts the time of leases.
    fn is_lease_primary(&self) -> bool {
        let term = self.leases.timers.as_ref().map(|timers| timers.term);
        self.raft.leads() && term == Some(self.raft.term())
    }

    /// When [`serve_leases`](Self::serve_leases) has work to do.
    pub(super) fn leases_deadline(&self) -> Option<Instant> {
        let has_renewals = self.leases.requests.has_unlogged();
        let timers = self.leases.timers.iter();
        let timers =
            timers.flat_map(|timers| [timers.next_expiry(), timers.next_entry(has_renewals)]);
        timers.chain([self.lease_requests_deadline()]).flatten().min()
    }

    /// Revokes expired leases, writes checkpoints, and routes the requests of clients.
    pub(super) fn serve_leases(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let term = self.raft.term();
        let is_primary =
            (self.raft.leads() || planted!(EndLeasesAnywhere)) && term == self.state.term;
        if self.leases.timers.take_if(|timers| !is_primary || timers.term != term).is_some() {
            self.requeue_lease_requests();
        }
        if is_primary && self.leases.timers.is_none() {
            let (keys, grace) = (self.state.keys.as_image(), self.config.election_timeout);
            self.leases.timers = Some(LeaseTimers::resume(now, term, keys, grace));
        }
        if let Some(mut timers) = self.leases.timers.take() {
            self.revoke_expired(now, &mut timers);
            self.write_checkpoints(now, &mut timers);
            self.leases.timers = Some(timers);
        }
        self.route_lease_requests(now, fx);
    }

    fn revoke_expired(&mut self, now: Instant, timers: &mut LeaseTimers) {
        let is_due = |timers: &LeaseTimers| timers.next_expiry().is_some_and(|at| at <= now);
        for _ in 0..REVOCATIONS_PER_ROUND {
            let Some(&(_, id)) = timers.by_expiry.first().filter(|_| is_due(timers)) else {
                return;
            };
            let revoke = Proposal::LeaseRevoke(LeaseRevokeRequest { id });
            if !planted!(NeverEndLeases) && self.propose_v3(revoke).is_none() {
                break;
            }
            timers.remove(id);
        }
        if is_due(timers) {
            timers.next_round = now + ROUND_INTERVAL;
        }
    }

    /// Proposes one entry with the time that has passed, the renewals that wait, and the idle leases.
    fn write_checkpoints(&mut self, now: Instant, timers: &mut LeaseTimers) {
        if timers.next_entry(self.leases.requests.has_unlogged()).is_none_or(|at| now < at) {
            return;
        }
        let elapsed = whole_seconds(now.since(timers.logged_until));
        let logged_until = timers.logged_until + seconds(elapsed);
        let is_logged = elapsed > 0 && !planted!(CheckpointAtHalfTtl);
        let mut checkpoints = Vec::from_iter(is_logged.then(|| LeaseCheckpoint::elapsed(elapsed)));
        let renewed = self.leases.requests.renewals_to_log();
        checkpoints.extend(renewed.map(|id| LeaseCheckpoint { id, remaining_ttl: 0 }));
        let idle = timers.by_checkpoint.iter().take_while(|(at, _)| *at <= now);
        let idle = idle.filter_map(|(_, id)| Some((*id, timers.by_id.get(id)?.expires)));
        let idle: Vec<(i64, Instant)> = idle.take(CHECKPOINTS_PER_ENTRY).collect();
        checkpoints.extend(idle.iter().map(|&(id, expires)| {
            // Rounded up, or a new leader would let the lease expire early.
            let remaining_ttl = whole_seconds(expires.since(logged_until)).saturating_add(1);
            LeaseCheckpoint { id, remaining_ttl }
        }));
        let request = LeaseCheckpointRequest { checkpoints };
        timers.in_flight = self.propose_v3(Proposal::LeaseCheckpoint(request));
        if timers.in_flight.is_none() {
            timers.retry_at = now + ROUND_INTERVAL;
            return;
        }
        timers.logged_until = logged_until;
        self.leases.requests.renewals_proposed();
        for (id, expires) in idle {
            timers.set(id, LeaseTimer { expires, checkpoint_at: None });
            timers.checkpointing.insert(id);
        }
    }

    /// Starts the timer of a lease that was granted.
    pub(super) fn lease_granted(&mut self, now: Instant, id: i64) {
        if let Some(lease) = self.state.keys.as_image().lease(id) {
            self.leases.renew(now, id, seconds(lease.granted_ttl()));
        }
    }

    /// Stops the timer of a lease that was revoked.
    pub(super) fn lease_revoked(&mut self, id: i64) {
        if let Some(timers) = &mut self.leases.timers {
            timers.remove(id);
        }
    }

    /// Responds to the renewals that were in the entry with this request ID.
    pub(super) fn lease_checkpoints_applied(&mut self, id: u64) {
        if self.is_lease_primary()
            && let Some(timers) = &mut self.leases.timers
            && timers.in_flight.take_if(|in_flight| *in_flight == id).is_some()
        {
            timers.checkpointing.clear();
            self.finish_logged_renewals();
        }
    }

    /// Whether a later leader may find a checkpoint of this lease in the log.
    fn has_checkpoint(&self, id: i64) -> bool {
        let logged = self.state.keys.as_image().lease(id).map_or(0, Lease::remaining_ttl);
        logged > 0 || self.leases.timers.iter().any(|timers| timers.checkpointing.contains(&id))
    }

    /// What is left of a lease: at `now`, or after its renewal. `None` if it has expired.
    fn lease_ttl(&self, id: i64, now: Option<Instant>) -> Option<LeaseTtl> {
        let granted = self.state.keys.as_image().lease(id)?.granted_ttl();
        let timer = self.leases.timers.as_ref()?.by_id.get(&id)?;
        let left = now.map_or(granted, |now| whole_seconds(timer.expires.since(now)));
        Some(LeaseTtl { granted, left: left.min(granted) })
    }
}
