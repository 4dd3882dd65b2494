//! The v3 lease workload: each client attaches keys to a lease and renews it for a while. Then it
//! abandons or revokes the lease, and takes another one. The `leases` oracle checks the expiries.
//!
//! Clients occasionally renew a lease that they have abandoned. By then, the leader may have
//! checkpointed its remaining TTL. Where applies are slow, they also renew a lease that another client
//! is revoking, because such a renewal must not overtake the revocation.

use bytes::Bytes;
use quorate_core::interface::v3;
use quorate_core::proto::kv::PutRequest;
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use quorate_core::proto::log::Proposal;

use super::{Outcome, V3Op, Workload};
use crate::options::Options;
use crate::report::Violation;
use crate::rng::SimRng;

const KEYS_PER_CLIENT: u64 = 4;

/// How many abandoned leases a client remembers.
const MAX_ABANDONED: usize = 3;

#[derive(Debug)]
pub(super) struct LeaseHolders {
    clients: Vec<LeaseHolder>,
    /// The last lease ID that was requested. IDs are consecutive.
    last_id: i64,
    renews_revoked: bool,
}

#[derive(Clone, Debug, Default)]
struct LeaseHolder {
    /// The lease that the client keeps alive, once it is granted.
    lease: Option<i64>,
    /// The last leases that the client has abandoned.
    abandoned: Vec<i64>,
    /// The lease of the current request.
    target: i64,
    /// Whether the current request revokes that lease.
    is_revoking: bool,
}

impl LeaseHolders {
    pub(super) fn new(options: &Options) -> Self {
        let clients = vec![LeaseHolder::default(); options.v3_leases as usize];
        Self { clients, last_id: 0, renews_revoked: options.slow_apply_ms > 0 }
    }
}

impl Workload for LeaseHolders {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V3Op {
        let revoked = self.clients.iter().find(|it| it.is_revoking).map(|it| it.target);
        let holder = &mut self.clients[client];
        if self.renews_revoked
            && let Some(id) = revoked
        {
            holder.target = id;
            return V3Op::KeepAlive(id);
        }
        if !holder.abandoned.is_empty() && rng.below(16) == 0 {
            holder.target = holder.abandoned[rng.index(holder.abandoned.len())];
            return V3Op::KeepAlive(holder.target);
        }
        let Some(id) = holder.lease else {
            self.last_id += 1;
            let is_long = rng.below(8) == 0;
            let ttl = if is_long { rng.between(30, 40) } else { rng.between(2, 8) };
            let request = LeaseGrantRequest { id: self.last_id, ttl: ttl.cast_signed() };
            return V3Op::Write(Proposal::LeaseGrant(request));
        };
        holder.target = id;
        let key = || Bytes::from(format!("lease/{client}/{}", id.unsigned_abs() % KEYS_PER_CLIENT));
        match rng.below(20) {
            0..9 => V3Op::KeepAlive(id),
            9..13 => {
                let key = Bytes::from(format!("lease/{client}/{}", rng.below(KEYS_PER_CLIENT)));
                let put = PutRequest { key, lease: id, ..PutRequest::default() };
                V3Op::Write(Proposal::Put(put))
            }
            13..16 => V3Op::TimeToLive(id),
            // This detaches the key.
            16 => V3Op::Write(Proposal::Put(PutRequest { key: key(), ..PutRequest::default() })),
            17 => {
                holder.is_revoking = true;
                V3Op::Write(Proposal::LeaseRevoke(LeaseRevokeRequest { id }))
            }
            _ => {
                holder.lease = None;
                holder.abandoned.push(id);
                if holder.abandoned.len() > MAX_ABANDONED {
                    holder.abandoned.remove(0);
                }
                V3Op::TimeToLive(id)
            }
        }
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let holder = &mut self.clients[client];
        holder.is_revoking = false;
        match outcome {
            Outcome::Written { outcome: v3::WriteOutcome::LeaseGrant(granted), .. } => {
                holder.lease = Some(granted.id);
            }
            // The lease was revoked, or has expired.
            Outcome::Written { outcome: v3::WriteOutcome::Done, .. }
            | Outcome::Lease(None)
            | Outcome::Refused(Some(v3::NodeError::Keys(_))) => {
                holder.lease.take_if(|id| *id == holder.target);
                holder.abandoned.retain(|id| *id != holder.target);
            }
            _ => {}
        }
        Ok(())
    }
}
