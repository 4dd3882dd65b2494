//! The `lease_expiry` oracle: an unrenewed lease expires at most a few seconds late per election.
//!
//! Only time with a working leader counts: the time between moments at which the leader has applied
//! its whole log, unless they are far apart, as with a full disk. At those moments, the oracle
//! checks the TTL that the next leader would find. So a run need not outlast a long lease.
//!
//! An idle log has such gaps too. They count once the same leader has worked again for a while.
//!
//! A migrating cluster writes no checkpoints, so each election restarts all leases, as in etcd. A lease
//! must then expire once a single leader has worked for its TTL.

use std::collections::BTreeMap;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::lease::LeaseKeepAliveRequest;
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::Violation;
use crate::environment::requests::v3::{Outcome, V3Op};
use crate::report::Subject;

const NAME: &str = "lease_expiry";
const SECOND: u64 = 1_000_000_000;

/// The delay that any expiry may have: until the lease's first checkpoint, and from rounding.
///
/// The slacks are no excuses. Checkpoints and elections delay an expiry by design, and these bounds
/// define when it is late.
const BASE_SLACK: u64 = 9 * SECOND;
/// The part of that until the first checkpoint. After a renewal, it can be two thirds of the TTL.
const CHECKPOINT_DELAY: u64 = 5 * SECOND;
/// The extra delay allowed for each period with a working leader, besides two election timeouts.
const SLACK_PER_PERIOD: u64 = 2 * SECOND;
/// How long after its response a renewal may take effect again: it may have been forwarded twice.
const RENEWAL_WINDOW: u64 = 14 * SECOND;
/// A leader whose log is stuck for longer than this does not count as working.
const MAX_GAP: u64 = 2 * SECOND;
const CHECK_INTERVAL: u64 = SECOND / 4;

/// The leaders and the renewals of a run.
#[derive(Debug, Default)]
pub(super) struct LeaseExpiry {
    election_timeout: u64,
    /// The term of the last working leader.
    term: u64,
    /// The start and end of each period with a working leader.
    periods: Vec<(u64, u64)>,
    leases: BTreeMap<i64, LeaseTimes>,
    next_check: u64,
    was_migrating: bool,
    /// The start and end of each time in which the log of a leader was stuck or idle.
    gaps: Vec<(u64, u64)>,
    /// How often only these gaps have explained an overdue lease.
    pub(super) excused: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct LeaseTimes {
    /// When a leader was first seen to have the lease.
    granted: Option<u64>,
    /// The last moment at which an acknowledged renewal may have taken effect.
    renewed: u64,
    /// The term of the last working leader when the last renewal was sent.
    term: u64,
    /// Renewals without a response. They may take effect at any time.
    open_renewals: u64,
    /// Whether a client has requested the ID a second time, so that it may name a later lease.
    is_reused: bool,
}

impl LeaseExpiry {
    pub(super) const fn set_election_timeout(&mut self, nanos: u64) {
        self.election_timeout = nanos;
    }

    pub(super) fn on_request(&mut self, op: &V3Op) {
        if let V3Op::KeepAlive(id)
        | V3Op::Call(RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id }))
        | V3Op::CallAs(_, RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id })) = op
        {
            let lease = self.leases.entry(*id).or_default();
            lease.open_renewals += 1;
            lease.term = self.term;
        } else if let V3Op::Call(RpcRequest::LeaseGrant(request)) = op {
            self.leases.entry(request.id).and_modify(|lease| lease.is_reused = true).or_default();
        }
    }

    pub(super) fn on_response(&mut self, op: &V3Op, now: u64, outcome: &Outcome) {
        if let (V3Op::KeepAlive(id), Outcome::Lease(_)) = (op, outcome) {
            let lease = self.leases.entry(*id).or_default();
            lease.renewed = now + RENEWAL_WINDOW;
            lease.open_renewals -= 1;
        }
    }

    /// Checks the keyspace of the leader of `term`, which has applied its whole log.
    ///
    /// # Errors
    /// If the next leader would give a lease too much time.
    pub(super) fn on_leader_idle(
        &mut self,
        term: u64,
        now: u64,
        keys: &KeyspaceImage,
        is_migrating: bool,
    ) -> Result<(), Violation> {
        if term < self.term {
            return Ok(());
        }
        let was_migrating = std::mem::replace(&mut self.was_migrating, is_migrating);
        if was_migrating != is_migrating || is_migrating && term != self.term {
            self.periods.clear();
            self.gaps.clear();
        }
        match self.periods.last_mut() {
            Some((_, until)) if term == self.term && now <= *until + MAX_GAP => *until = now,
            last => {
                self.gaps
                    .extend(last.filter(|_| term == self.term).map(|(_, until)| (*until, now)));
                self.periods.push((now, now));
            }
        }
        self.term = term;
        while let [.., before, (from, _)] = &mut self.periods[..]
            && now > *from + MAX_GAP
            && self.gaps.pop_if(|gap| *gap == (before.1, *from)).is_some()
        {
            before.1 = now;
            self.periods.pop();
        }
        if now < self.next_check {
            return Ok(());
        }
        self.next_check = now + CHECK_INTERVAL;
        for stored in keys.leases() {
            let lease = self.leases.entry(stored.id()).or_default();
            let since = lease.renewed.max(*lease.granted.get_or_insert(now));
            let periods = self.periods.iter().filter(|(_, until)| *until > since);
            let worked: u64 = periods.clone().map(|(from, until)| until - since.max(*from)).sum();
            let slack = BASE_SLACK
                + periods.count() as u64 * (SLACK_PER_PERIOD + 2 * self.election_timeout);
            let ttl = stored.granted_ttl();
            let left = Some(keys.remaining_ttl(stored)).filter(|left| *left > 0).unwrap_or(ttl);
            let used = if is_migrating { ttl } else { ttl - left.min(ttl) };
            let used = used.unsigned_abs() * SECOND;
            // Only a lease without a checkpoint at a leader change, or now, loses this time.
            let delay = if lease.renewed > 0 { ttl.unsigned_abs() * SECOND / 3 * 2 } else { 0 };
            let is_exposed = keys.remaining_ttl(stored) <= 0 || lease.term != term;
            let slack = slack + if is_exposed { delay.saturating_sub(CHECKPOINT_DELAY) } else { 0 };
            // Clocks drift by up to 2 %.
            let is_overdue = |time: u64| {
                lease.open_renewals == 0 && !lease.is_reused && time / 100 * 97 > used + slack
            };
            if is_overdue(worked) {
                let id = stored.id();
                let worked = worked / SECOND;
                let detail = format!("lease {id} has {left} s of {ttl} s left after {worked} s");
                return Err(Violation::global(NAME, detail).about(Subject::Lease(id)));
            }
            let stuck =
                self.gaps.iter().map(|(from, until)| until.saturating_sub(since.max(*from)));
            self.excused += u64::from(is_overdue(worked + stuck.sum::<u64>()));
        }
        Ok(())
    }
}
