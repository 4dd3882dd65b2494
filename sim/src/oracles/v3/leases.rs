//! The `leases` oracle: unless it is revoked, a lease lives for at least its TTL in true time after
//! each acknowledged renewal. Without renewals, it eventually expires.
//!
//! The TTL counts from the client's request. Monotonic clocks drift, so a lease may expire slightly
//! early. Wall clocks do not matter.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::api::v3::RpcRequest;
use quorate_core::interface::v3::{self, LeaseTtl, NodeError};
use quorate_core::proto::log::Proposal;
use quorate_core::state::v3::keyspace::{KeyspaceError, KeyspaceImage};

use super::Violation;
use crate::environment::requests::v3::{Outcome, V3Op};
use crate::report::Subject;
use crate::report::time::Seconds;

const NAME: &str = "leases";
const SECOND: u64 = 1_000_000_000;

/// An idle cluster has no lease with this TTL or less, in seconds.
const SHORT_TTL: i64 = 10;

/// The leases of a run.
#[derive(Debug, Default)]
pub(in crate::oracles) struct LeaseOracle {
    /// How far monotonic clocks may drift, in parts per million.
    drift_ppm: u64,
    leases: BTreeMap<i64, Lease>,
    /// The leases that exist at `index`.
    alive: BTreeSet<i64>,
    /// The highest index that any member has applied.
    index: u64,
    expired: u64,
}

/// What clients were told about a lease.
#[derive(Clone, Copy, Debug, Default)]
struct Lease {
    /// The true time until which the lease must live.
    until: u64,
    /// The requests for its revocation that may take effect, or have.
    revocations: u32,
    /// When a revocation was first acknowledged.
    revoked_at: Option<u64>,
    /// When the lease expired or was revoked.
    ended: Option<u64>,
}

impl LeaseOracle {
    pub(in crate::oracles) const fn set_drift(&mut self, ppm: u64) {
        self.drift_ppm = ppm;
    }

    pub(in crate::oracles) const fn expired(&self) -> u64 {
        self.expired
    }

    pub(in crate::oracles) fn on_request(&mut self, op: &V3Op) {
        if let V3Op::Write(Proposal::LeaseRevoke(request))
        | V3Op::Call(RpcRequest::LeaseRevoke(request)) = op
        {
            self.leases.entry(request.id).or_default().revocations += 1;
        }
    }

    /// Checks the outcome of a client's request.
    ///
    /// # Errors
    /// If a lease has expired too early, or is reported to have.
    pub(in crate::oracles) fn on_response(
        &mut self,
        op: &V3Op,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let (id, ttl) = match (op, outcome) {
            (
                V3Op::Write(Proposal::LeaseGrant(_)),
                Outcome::Written { outcome: v3::WriteOutcome::LeaseGrant(granted), .. },
            ) => (granted.id, granted.ttl),
            (V3Op::Write(Proposal::LeaseRevoke(request)), _) => {
                self.leases.entry(request.id).or_default().on_revocation(now, outcome);
                return Ok(());
            }
            (V3Op::KeepAlive(id), Outcome::Lease(Some(remaining))) => {
                self.check_not_revoked(*id, called)?;
                (*id, remaining.granted)
            }
            (V3Op::TimeToLive(id), Outcome::Lease(Some(remaining))) => {
                return self.check_remaining(*id, now, *remaining);
            }
            (V3Op::KeepAlive(id) | V3Op::TimeToLive(id), Outcome::Lease(None)) => {
                return self.check_not_found(*id, now);
            }
            (V3Op::Write(Proposal::Put(put)), Outcome::Refused(Some(refused)))
                if *refused == NodeError::Keys(KeyspaceError::LeaseNotFound) =>
            {
                return self.check_not_found(put.lease, now);
            }
            _ => return Ok(()),
        };
        let ttl = ttl.unsigned_abs() * SECOND;
        // One more part per million allows for rounding.
        let drift = ttl / 1_000_000 * (self.drift_ppm + 1);
        let lease = self.leases.entry(id).or_default();
        lease.until = lease.until.max(called + ttl - drift);
        lease.check(id)
    }

    /// Checks the remaining TTL that a client was told.
    fn check_remaining(&self, id: i64, now: u64, remaining: LeaseTtl) -> Result<(), Violation> {
        let lease = self.leases.get(&id).copied().unwrap_or_default();
        // The TTL is truncated to whole seconds.
        let left = (remaining.left.unsigned_abs() + 1) * SECOND;
        let tolerance = left / 1_000_000 * (self.drift_ppm + 1);
        if remaining.left > remaining.granted
            || now + left + tolerance < lease.until && lease.revocations == 0
        {
            return Err(lease.violation(id, &format!("it is said to have {remaining:?}")));
        }
        Ok(())
    }

    /// The clients that renew leases never grant an ID twice.
    fn check_not_revoked(&self, id: i64, called: u64) -> Result<(), Violation> {
        let revoked_at = self.leases.get(&id).and_then(|lease| lease.revoked_at);
        let Some(time) = revoked_at.filter(|time| *time < called) else { return Ok(()) };
        let detail = format!("it is renewed, but was revoked at {}", Seconds(time));
        Err(Violation::global(NAME, detail).about(Subject::Lease(id)))
    }

    fn check_not_found(&self, id: i64, now: u64) -> Result<(), Violation> {
        match self.leases.get(&id) {
            Some(lease) if now < lease.until && lease.revocations == 0 => {
                Err(lease.violation(id, "it is reported as expired"))
            }
            _ => Ok(()),
        }
    }

    /// Checks a member that has applied everything up to `index`, at the true time `now`.
    ///
    /// # Errors
    /// If a lease has expired too early.
    pub(in crate::oracles) fn on_apply(
        &mut self,
        index: u64,
        now: u64,
        image: &KeyspaceImage,
    ) -> Result<(), Violation> {
        if index <= self.index {
            return Ok(());
        }
        self.index = index;
        let alive = image.leases().map(quorate_core::state::v3::keyspace::Lease::id).collect();
        let before = std::mem::replace(&mut self.alive, alive);
        for id in before.difference(&self.alive) {
            let lease = self.leases.entry(*id).or_default();
            lease.ended = Some(now);
            self.expired += u64::from(lease.revocations == 0);
            lease.check(*id)?;
        }
        Ok(())
    }
}

impl Lease {
    fn on_revocation(&mut self, now: u64, outcome: &Outcome) {
        match outcome {
            Outcome::Written { .. } => self.revoked_at = self.revoked_at.or(Some(now)),
            Outcome::Refused(_) => self.revocations = self.revocations.saturating_sub(1),
            _ => {}
        }
    }

    fn check(&self, id: i64) -> Result<(), Violation> {
        match self.ended {
            Some(ended) if ended < self.until && self.revocations == 0 => {
                Err(self.violation(id, &format!("it has expired at {}", Seconds(ended))))
            }
            _ => Ok(()),
        }
    }

    fn violation(&self, id: i64, found: &str) -> Violation {
        let detail = format!("{found}, but it was renewed until {}", Seconds(self.until));
        Violation::global(NAME, detail).about(Subject::Lease(id))
    }
}

/// Describes a lease that should have expired long ago, in an idle cluster.
pub(super) fn overdue(keys: &KeyspaceImage) -> Option<String> {
    let lease = keys.leases().find(|lease| lease.granted_ttl() <= SHORT_TTL)?;
    Some(format!("lease {} of {} s has not expired", lease.id(), lease.granted_ttl()))
}

#[cfg(test)]
mod tests {
    use quorate_core::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest};
    use quorate_core::state::v3::keyspace::Keyspace;

    use super::*;

    /// Checks a lease with a TTL of 5 s that was renewed at 3 s and removed at `ended`.
    fn check_expiry(ended: u64, revoked: bool) -> Result<(), Violation> {
        let mut leases = LeaseOracle::default();
        let mut keys = Keyspace::new();
        keys.grant(&LeaseGrantRequest { id: 7, ttl: 5 }).expect("it is granted");
        leases.on_apply(1, SECOND, keys.as_image())?;
        assert!(overdue(keys.as_image()).is_some());
        let renewed = Outcome::Lease(Some(LeaseTtl { granted: 5, left: 5 }));
        leases.on_response(&V3Op::KeepAlive(7), 3 * SECOND, 4 * SECOND, &renewed)?;
        let revoke = LeaseRevokeRequest { id: 7 };
        if revoked {
            leases.on_request(&V3Op::Write(Proposal::LeaseRevoke(revoke)));
        }
        keys.revoke(&revoke).expect("it is there");
        leases.on_apply(2, ended * SECOND, keys.as_image())
    }

    #[test]
    fn lease_expiring_before_its_ttl_is_detected() {
        assert_eq!(check_expiry(8, false), Ok(()));
        assert_eq!(check_expiry(7, true), Ok(()));
        assert!(check_expiry(7, false).is_err());
    }

    #[test]
    fn refused_revocation_excuses_no_expiry() {
        let mut leases = LeaseOracle::default();
        let (renew, renewed) = (V3Op::KeepAlive(7), Some(LeaseTtl { granted: 5, left: 5 }));
        assert_eq!(leases.on_response(&renew, 0, 1, &Outcome::Lease(renewed)), Ok(()));
        let revoke = V3Op::Write(Proposal::LeaseRevoke(LeaseRevokeRequest { id: 7 }));
        leases.on_request(&revoke);
        assert_eq!(leases.on_response(&renew, 2, 3, &Outcome::Lease(None)), Ok(()));
        assert_eq!(leases.on_response(&revoke, 2, 4, &Outcome::Refused(None)), Ok(()));
        assert!(leases.on_response(&renew, 5, 6, &Outcome::Lease(None)).is_err());
    }

    #[test]
    fn live_lease_reported_missing_or_short_is_detected() {
        let mut leases = LeaseOracle::default();
        let renewed = Outcome::Lease(Some(LeaseTtl { granted: 5, left: 5 }));
        let op = V3Op::KeepAlive(7);
        assert_eq!(leases.on_response(&op, 0, SECOND, &renewed), Ok(()));
        assert!(leases.on_response(&op, SECOND, 2 * SECOND, &Outcome::Lease(None)).is_err());
        assert_eq!(leases.on_response(&op, SECOND, 5 * SECOND, &Outcome::Lease(None)), Ok(()));
        let left = |left| Outcome::Lease(Some(LeaseTtl { granted: 5, left }));
        let op = V3Op::TimeToLive(7);
        assert_eq!(leases.on_response(&op, SECOND, 2 * SECOND, &left(3)), Ok(()));
        assert!(leases.on_response(&op, SECOND, 2 * SECOND, &left(1)).is_err());
    }
}
