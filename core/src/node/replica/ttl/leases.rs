//! Expires v3 leases.
//!
//! Only the leader runs lease timers, and it revokes expired leases through the log. Renewals stay
//! in its memory, so a new leader must assume that a lease was just renewed. *Lease checkpoints*
//! bound the resulting extension:
//!
//! - The leader logs the remaining TTL of a lease whose renewal is overdue. The next renewal clears
//!   this checkpoint through the log, before the client gets its response.
//! - A *tick* in the log counts down all leases with a checkpoint. Ticks share the sync of other
//!   entries, and are rare in an idle log. Every member measures the time since the last one.
//!
//! A new leader continues from the log and its own measurement. So no lease expires early, and time
//! without a leader does not count against clients that could not renew. `docs/internals/leases.md`
//! has the argument.
//!
//! While the cluster is migrating from etcd, the leader writes no checkpoints, because a later etcd
//! leader would not clear them. It still honors and clears those that etcd has written.

mod forwarder;
mod requests;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::fitness::Impairment;
use crate::base::retry::Retry;
use crate::base::thresholds::{Threshold, Thresholds};
use crate::base::time::{Duration, Instant};
use crate::interface::Effects;
use crate::interface::v3::LeaseTtl;
use crate::node::replica::context::Context;
use crate::node::replica::serving::clients::reads::{LeaseRequest, ReadQueue};
use crate::proto::lease::LeaseRevokeRequest;
use crate::proto::log::{LeaseCheckpoint, LeaseCheckpointRequest, Proposal};
use crate::proto::maintenance::{AlarmMember, AlarmType};
use crate::state::v3::keyspace::Lease;
use requests::LeaseRequests;

/// The pause after a full round of revocations, for each of them. That gives 1,000 a second.
const PAUSE_PER_REVOCATION: Duration = Duration::from_millis(1);
/// The delay after a proposal that Raft has dropped.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How often the leader logs the time that has passed, while it writes other entries.
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest interval between ticks in an otherwise idle log. A restart can lose this much time.
const IDLE_TICK_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Leases {
    /// See [`Threshold::LeaseCheckpointSeconds`].
    idle_after: Duration,
    /// Present only on an established leader. Before that, the log may still hold a revocation.
    timers: Option<LeaseTimers>,
    requests: LeaseRequests,
    /// The time with a working leader since this process applied the last checkpoint entry.
    unlogged_time: Duration,
    measured_until: Instant,
}

/// The leader's timers of all leases.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct LeaseTimers {
    term: u64,
    started: Instant,
    /// The leases whose revocation was not proposed.
    by_id: BTreeMap<i64, LeaseTimer>,
    by_expiry: BTreeSet<(Instant, i64)>,
    /// When each lease without a checkpoint gets one.
    by_checkpoint: BTreeSet<(Instant, i64)>,
    next_round: Instant,
    /// The time up to which the log has counted down. Remaining TTLs in the log start here.
    logged_until: Instant,
    /// The last log entry that needs no further tick.
    ticked_index: u64,
    /// When the next entry may be proposed after Raft has dropped one.
    retry: Retry,
    /// The request ID of the unapplied checkpoint entry. There is one at a time, so renewals share
    /// entries, and none pile up while the log is stuck.
    in_flight: Option<u64>,
    /// The leases to which that entry gives a checkpoint.
    checkpointing: BTreeSet<i64>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct LeaseTimer {
    expires: Instant,
    checkpoint_at: Option<Instant>,
    /// The longest interval between two renewals that this leader has seen, in seconds.
    renewal_interval: u32,
}

impl Leases {
    pub(crate) fn new(thresholds: &Thresholds) -> Self {
        Self {
            idle_after: Duration::from_secs(
                thresholds.get(Threshold::LeaseCheckpointSeconds) as u64
            ),
            timers: None,
            requests: LeaseRequests::default(),
            unlogged_time: Duration::ZERO,
            measured_until: Instant::default(),
        }
    }

    pub(crate) fn request_count(&self) -> usize {
        self.requests.len()
    }

    pub(crate) fn check_invariants(&self) {
        let Some(timers) = &self.timers else { return };
        assert_eq!(timers.by_id.len(), timers.by_expiry.len(), "every timer has one expiry");
        assert!(timers.by_checkpoint.len() <= timers.by_id.len(), "only timers get checkpoints");
        let is_checkpointing = !timers.checkpointing.is_empty();
        assert!(!is_checkpointing || timers.in_flight.is_some(), "checkpoints are in an entry");
    }

    /// See [`recount`](crate::node::inspect::recount).
    pub(crate) fn recount(&self) {
        let Some(LeaseTimers { by_id, by_expiry, by_checkpoint, .. }) = &self.timers else {
            return;
        };
        let expiries = by_id.iter().map(|(id, timer)| (timer.expires, *id));
        assert_eq!(*by_expiry, BTreeSet::from_iter(expiries), "every expiry is scheduled");
        let checkpoints = by_id.iter().filter_map(|(id, timer)| Some((timer.checkpoint_at?, *id)));
        assert_eq!(*by_checkpoint, BTreeSet::from_iter(checkpoints), "checkpoints are scheduled");
    }

    /// Restarts the timer of a lease with its full TTL. A client that keeps its pace renews it
    /// again before the checkpoint.
    fn renew(&mut self, now: Instant, id: i64, ttl: Duration) {
        let Some(timers) = &mut self.timers else { return };
        let expires = now + ttl;
        let renewal_interval = timers.by_id.get(&id).map_or(0, |last| {
            let interval = u32::try_from(expires.since(last.expires).as_secs());
            interval.unwrap_or(u32::MAX).max(last.renewal_interval)
        });
        let overdue_after = (seconds(renewal_interval.into()) * 3 / 2).min(ttl * 2 / 3);
        let idle_after = overdue_after.max(self.idle_after);
        plant!(CheckpointAtHalfTtl, let idle_after = ttl / 2);
        let checkpoint_at = Some(now + idle_after);
        timers.set(id, LeaseTimer { expires, checkpoint_at, renewal_interval });
    }

    /// Adds the time up to the last contact with the leader, if clients could renew in it.
    fn measure_time(&mut self, cx: &Context) {
        let contact = cx.raft.last_leader_contact(cx.now);
        let until = contact.unwrap_or(cx.now).max(self.measured_until);
        let elapsed = until.since(self.measured_until);
        self.measured_until = until;
        let has_leader = contact.is_some() && elapsed <= cx.config.election_timeout;
        // A disk was full during this interval if the last wake has found it so. A stall shows only
        // after it has lasted, so the current verdict counts for that.
        let can_write = !cx.visible_fitness.has(Impairment::DiskFull)
            && !cx.fitness.has(Impairment::DiskStalled);
        // An etcd leader may renew a lease without clearing its checkpoint.
        if cx.is_migrating() {
            self.unlogged_time = Duration::ZERO;
        } else if has_leader && can_write {
            self.unlogged_time += elapsed;
        }
    }

    /// Forgets the measured time, because new remaining TTLs in the state may include it.
    pub(crate) const fn restart_measurement(&mut self, now: Instant) {
        self.unlogged_time = Duration::ZERO;
        self.measured_until = now;
    }

    /// Whether this member is the leader and runs the lease timers.
    fn is_primary(&self, cx: &Context) -> bool {
        let term = self.timers.as_ref().map(|timers| timers.term);
        cx.raft.leads() && term == Some(cx.raft.term())
    }

    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let has_renewals = self.requests.has_unlogged();
        let timers = self.timers.iter();
        let timers =
            timers.flat_map(|timers| [timers.next_expiry(cx), timers.next_entry(cx, has_renewals)]);
        timers.chain([self.requests_deadline(cx)]).flatten().min()
    }

    /// Revokes expired leases, writes checkpoints, and routes the requests of clients.
    pub(crate) fn serve(&mut self, cx: &mut Context, reads: &mut ReadQueue, fx: &mut Effects<'_>) {
        self.measure_time(cx);
        let term = cx.raft.term();
        let is_primary = cx.is_established_leader();
        plant!(EndLeasesAnywhere, let is_primary = term == cx.state.term);
        if self.timers.take_if(|timers| !is_primary || timers.term != term).is_some() {
            self.requeue_requests(reads);
        }
        if is_primary && self.timers.is_none() {
            self.timers = Some(LeaseTimers::resume(cx, whole_seconds(self.unlogged_time)));
        }
        if let Some(mut timers) = self.timers.take() {
            if timers.next_expiry(cx).is_some_and(|at| at <= cx.now) {
                for request in self.requests.iter().chain(reads.lease_requests()) {
                    timers.extend(cx, request);
                }
            }
            timers.revoke_expired(cx);
            self.write_checkpoints(cx, &mut timers);
            self.timers = Some(timers);
        }
        self.route_requests(cx, reads, fx);
    }

    /// Proposes one entry with the elapsed time, the waiting renewals, and the idle leases.
    fn write_checkpoints(&mut self, cx: &mut Context, timers: &mut LeaseTimers) {
        // A later tick could not share the sync of these entries.
        if cx.now < timers.logged_until + TICK_INTERVAL {
            timers.ticked_index = cx.raft.log().last().index;
        }
        if timers.next_entry(cx, self.requests.has_unlogged()).is_none_or(|at| cx.now < at) {
            return;
        }
        let only_clears = only_clears(cx);
        let elapsed =
            if only_clears { 0 } else { whole_seconds(cx.now.since(timers.logged_until)) };
        let logged_until = timers.logged_until + seconds(elapsed);
        let is_logged = elapsed > 0;
        plant!(CheckpointAtHalfTtl, let is_logged = false);
        let mut checkpoints = Vec::from_iter(is_logged.then(|| LeaseCheckpoint::elapsed(elapsed)));
        let renewed = self.requests.renewals_to_log();
        checkpoints.extend(renewed.map(|id| LeaseCheckpoint { id, remaining_ttl: 0 }));
        let idle = timers.by_checkpoint.iter().take_while(|(at, _)| !only_clears && *at <= cx.now);
        let idle = idle.filter_map(|(_, id)| Some((*id, *timers.by_id.get(id)?)));
        let max_idle = cx.thresholds().get(Threshold::EntryCheckpoints);
        let idle: Vec<(i64, LeaseTimer)> = idle.take(max_idle).collect();
        cx.thresholds().mark_if(Threshold::LeaseCheckpointSeconds, !idle.is_empty());
        cx.thresholds().mark_if(Threshold::EntryCheckpoints, idle.len() == max_idle);
        checkpoints.extend(idle.iter().map(|&(id, LeaseTimer { expires, .. })| {
            // Rounded up, or a new leader would let the lease expire early.
            let remaining_ttl = whole_seconds(expires.since(logged_until)).saturating_add(1);
            LeaseCheckpoint { id, remaining_ttl }
        }));
        let request = LeaseCheckpointRequest { checkpoints };
        timers.in_flight = cx.propose(Proposal::LeaseCheckpoint(request));
        if timers.in_flight.is_none() {
            timers.retry.schedule_at(cx.now + RETRY_INTERVAL);
            return;
        }
        timers.logged_until = logged_until;
        timers.ticked_index = cx.raft.log().last().index;
        self.requests.renewals_proposed();
        for (id, timer) in idle {
            timers.set(id, LeaseTimer { checkpoint_at: None, ..timer });
            timers.checkpointing.insert(id);
        }
    }

    pub(crate) fn start_timer(&mut self, cx: &Context, id: i64) {
        if let Some(lease) = cx.state.keys.as_image().lease(id) {
            self.renew(cx.now, id, seconds(lease.granted_ttl()));
        }
    }

    /// Revokes the expired leases again once the alarm `CORRUPT` is disarmed, if it has overtaken
    /// their revocations. They have no timer any more. `affected` is the result of an alarm request.
    pub(crate) fn handle_alarms(&self, cx: &mut Context, affected: &[AlarmMember]) {
        let is_disarmed = affected.iter().any(|alarm| alarm.alarm() == AlarmType::Corrupt)
            && !cx.state.alarms.has(AlarmType::Corrupt);
        let Some(timers) = self.timers.as_ref().filter(|_| is_disarmed && self.is_primary(cx))
        else {
            return;
        };
        let keys = cx.state.keys.image();
        for id in keys.leases().map(Lease::id).filter(|id| !timers.by_id.contains_key(id)) {
            cx.propose(Proposal::LeaseRevoke(LeaseRevokeRequest { id }));
        }
    }

    pub(crate) fn stop_timer(&mut self, id: i64) {
        if let Some(timers) = &mut self.timers {
            timers.remove(id);
        }
    }

    /// Responds to the renewals that were in the entry with this request ID.
    pub(crate) fn handle_checkpoint(&mut self, cx: &mut Context, id: u64, is_empty: bool) {
        // Members propose empty entries for other purposes, and those log no time.
        if !is_empty {
            self.restart_measurement(cx.now);
        }
        if self.is_primary(cx)
            && let Some(timers) = &mut self.timers
            && timers.in_flight.take_if(|in_flight| *in_flight == id).is_some()
        {
            timers.checkpointing.clear();
            self.finish_logged_renewals(cx);
        }
    }

    /// Whether a later leader may find a checkpoint of this lease in the log.
    fn has_checkpoint(&self, cx: &Context, id: i64) -> bool {
        plant!(RenewInMemory, return false);
        let logged = cx.state.keys.as_image().lease(id).map_or(0, Lease::remaining_ttl);
        logged > 0 || self.timers.iter().any(|timers| timers.checkpointing.contains(&id))
    }

    /// The remaining TTL of a lease `at` some time, or after a renewal. `None` if it has expired.
    fn lease_ttl(&self, cx: &Context, id: i64, at: Option<Instant>) -> Option<LeaseTtl> {
        let granted = cx.state.keys.as_image().lease(id)?.granted_ttl();
        let timer = self.timers.as_ref()?.by_id.get(&id)?;
        let left = at.map_or(granted, |at| whole_seconds(timer.expires.since(at)));
        Some(LeaseTtl { granted, left: left.min(granted) })
    }
}

impl LeaseTimers {
    /// Creates the timers of a new leader. Clients get an election timeout to find that leader.
    /// `unlogged` is the seconds that have passed since the remaining TTLs in the log.
    fn resume(cx: &Context, unlogged: i64) -> Self {
        let (now, grace, keys) = (cx.now, cx.config.election_timeout, cx.state.keys.as_image());
        let logged_until = Instant::default() + now.since(Instant::default() + seconds(unlogged));
        let mut timers =
            Self { term: cx.raft.term(), started: now, logged_until, ..Self::default() };
        for lease in keys.leases() {
            let remaining = keys.remaining_ttl(lease);
            let granted = lease.granted_ttl();
            let left = seconds(if remaining > 0 {
                (remaining - unlogged).max(1).min(granted)
            } else {
                granted
            });
            let expires = now + left + grace;
            plant!(EndLeasesAtElection, let expires = now);
            // The lease may have been idle for a long time, and this leader may not last either.
            // Renewals that have waited for the election come first, and need no entry.
            let checkpoint_at = (remaining <= 0).then_some(now + TICK_INTERVAL);
            timers.set(lease.id(), LeaseTimer { expires, checkpoint_at, renewal_interval: 0 });
        }
        timers
    }

    fn set(&mut self, id: i64, timer: LeaseTimer) {
        self.remove(id);
        self.by_id.insert(id, timer);
        self.by_expiry.insert((timer.expires, id));
        self.by_checkpoint.extend(timer.checkpoint_at.map(|at| (at, id)));
    }

    /// Keeps a lease from expiring because its renewal is delayed at this leader. The client has
    /// renewed it in time, and may not try again before the request times out.
    fn extend(&mut self, cx: &Context, request: &LeaseRequest) {
        self.restart_at(cx, request, cx.now.max(request.since + cx.request_timeout()));
    }

    /// Counts the TTL of a renewed lease from `start`, which is not in the past.
    fn restart_at(&mut self, cx: &Context, request: &LeaseRequest, start: Instant) {
        plant!(ExpireWhileRenewing | IgnoreRenewal, return);
        let lease = cx.state.keys.as_image().lease(request.lease).filter(|_| request.is_renewal);
        if let Some((lease, &timer)) = lease.zip(self.by_id.get(&request.lease)) {
            let expires = start + seconds(lease.granted_ttl());
            self.set(request.lease, LeaseTimer { expires, ..timer });
        }
    }

    fn remove(&mut self, id: i64) {
        let Some(timer) = self.by_id.remove(&id) else { return };
        self.by_expiry.remove(&(timer.expires, id));
        if let Some(at) = timer.checkpoint_at {
            self.by_checkpoint.remove(&(at, id));
        }
    }

    /// When the next checkpoint entry is due. `has_renewals` says whether renewals wait for it.
    fn next_entry(&self, cx: &Context, has_renewals: bool) -> Option<Instant> {
        if self.in_flight.is_some() || only_clears(cx) && !has_renewals {
            return None;
        }
        let tick = self.logged_until + TICK_INTERVAL;
        let has_checkpoints = self.by_checkpoint.len() < self.by_id.len();
        // Idle leases share one entry a second, unless the last one had no room for them.
        let idle = self.by_checkpoint.first().map(|(at, _)| match *at < self.logged_until {
            true => *at,
            false => tick.max(*at),
        });
        // The interval doubles, so even a short-lived leader logs half of its time.
        let backoff =
            self.logged_until.since(self.started).clamp(TICK_INTERVAL, IDLE_TICK_INTERVAL);
        let shares_sync = cx.raft.log().last().index > self.ticked_index;
        let tick = if shares_sync { tick } else { self.logged_until + backoff };
        let due = [has_renewals.then(Instant::default), has_checkpoints.then_some(tick), idle];
        due.into_iter().flatten().min().map(|at| at.max(self.retry.deadline().unwrap_or_default()))
    }

    /// When to revoke the next lease. The alarm `CORRUPT` would refuse that.
    fn next_expiry(&self, cx: &Context) -> Option<Instant> {
        let (at, _) = self.by_expiry.first()?;
        (!cx.state.alarms.has(AlarmType::Corrupt)).then(|| (*at).max(self.next_round))
    }

    /// Proposes to revoke one round of expired leases.
    fn revoke_expired(&mut self, cx: &mut Context) {
        debug_assert!(cx.raft.leads(), "only the leader knows of all renewals");
        let now = cx.now;
        let is_due =
            |timers: &Self, cx: &Context| timers.next_expiry(cx).is_some_and(|at| at <= now);
        let round = cx.thresholds().get(Threshold::RoundRevocations) as u32;
        for _ in 0..round {
            let Some(&(_, id)) = self.by_expiry.first().filter(|_| is_due(self, cx)) else {
                return;
            };
            plant!(NeverEndLeases, {
                self.remove(id);
                continue;
            });
            if cx.propose(Proposal::LeaseRevoke(LeaseRevokeRequest { id })).is_none() {
                self.next_round = now + RETRY_INTERVAL;
                return;
            }
            cx.activity.expired_leases += 1;
            self.remove(id);
        }
        if cx.thresholds().mark_if(Threshold::RoundRevocations, is_due(self, cx)) {
            self.next_round = now + PAUSE_PER_REVOCATION * round;
        }
    }
}

/// Whether the leader writes no checkpoints, except to clear those of etcd.
fn only_clears(cx: &Context) -> bool {
    plant!(CheckpointAmongEtcd, return false);
    cx.is_migrating()
}

fn seconds(seconds: i64) -> Duration {
    Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
}

fn whole_seconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)
}
