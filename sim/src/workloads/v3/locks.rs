//! The v3 lock workload: clients contend for one lock, by `Lock` or `Campaign`. Each takes a lease,
//! retries its call until it holds the lock, checks the response, and revokes the lease.
//!
//! - At the revision of the response, the holder's key is the oldest. So the revisions of
//!   successive holders ascend.
//! - The key stays until the holder revokes its lease, whatever its abandoned calls do.
//! - A key that the client attaches to its lease is listed by `TimeToLive` at once, at any member.

use bytes::Bytes;
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::interface::v3::{self, NodeError};
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::kv::{PutRequest, RangeRequest};
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest};
use quorate_core::proto::lock::{CampaignRequest, LockRequest};
use quorate_core::proto::log::Proposal;

use super::{Outcome, V3Op, Workload};
use crate::report::{Subject, Violation};
use crate::rng::SimRng;

const NAME: &str = "locks";

/// Longer than any run, in seconds.
const TTL: i64 = 3600;

/// The IDs of these leases follow this one. Those of other workloads are below.
const FIRST_LEASE: i64 = 1 << 32;

#[derive(Debug)]
pub(super) struct Lockers {
    clients: Vec<Locker>,
    last_lease: i64,
}

#[derive(Clone, Debug, Default)]
struct Locker {
    stage: Stage,
    lease: i64,
    /// The lock key, and the revision of the response, once the client holds the lock.
    key: Bytes,
    revision: i64,
}

/// The request that a client retries until it gets a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// Takes a lease and abandons it, so that the lease oracles see one that ages.
    #[default]
    GrantIdle,
    Grant,
    Attach,
    ListKeys,
    Lock,
    ReadAtResponse,
    ReadNow,
    Revoke,
}

impl Lockers {
    pub(super) fn new(clients: u64) -> Self {
        Self { clients: vec![Locker::default(); clients as usize], last_lease: FIRST_LEASE }
    }
}

impl Workload for Lockers {
    fn next(&mut self, client: usize, _rng: &mut SimRng) -> V3Op {
        let locker = &mut self.clients[client];
        let name = Bytes::from("lock");
        let lease = locker.lease;
        let contenders = |revision| {
            let [key, range_end] = ["lock/", "lock0"].map(Bytes::from);
            V3Op::Read(RangeRequest { key, range_end, revision, ..RangeRequest::default() })
        };
        match locker.stage {
            Stage::GrantIdle | Stage::Grant => {
                self.last_lease += 1;
                locker.lease = self.last_lease;
                V3Op::Write(Proposal::LeaseGrant(LeaseGrantRequest { id: locker.lease, ttl: TTL }))
            }
            Stage::Lock if lease % 2 == 0 => {
                V3Op::Call(RpcRequest::Lock(LockRequest { name, lease }))
            }
            Stage::Lock => {
                V3Op::Call(RpcRequest::Campaign(CampaignRequest { name, lease, value: "v".into() }))
            }
            Stage::Attach => {
                let key = locker.attached_key();
                V3Op::Write(Proposal::Put(PutRequest { key, lease, ..PutRequest::default() }))
            }
            Stage::ListKeys => {
                let request = LeaseTimeToLiveRequest { id: lease, keys: true };
                V3Op::Call(RpcRequest::LeaseTimeToLive(request))
            }
            Stage::ReadAtResponse => contenders(locker.revision),
            Stage::ReadNow => contenders(0),
            Stage::Revoke => V3Op::Write(Proposal::LeaseRevoke(LeaseRevokeRequest { id: lease })),
        }
    }

    fn skips_delay(&self, client: usize) -> bool {
        self.clients[client].stage == Stage::ListKeys
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let locker = &mut self.clients[client];
        locker.stage = match (locker.stage, outcome) {
            (Stage::GrantIdle, Outcome::Written { .. })
            | (
                Stage::Revoke,
                Outcome::Written { outcome: v3::WriteOutcome::Done, .. }
                | Outcome::Refused(Some(NodeError::Keys(_))),
            ) => Stage::Grant,
            (Stage::Grant, Outcome::Written { .. }) => Stage::Attach,
            (Stage::Attach, Outcome::Written { .. }) => Stage::ListKeys,
            (_, Outcome::Answered(response)) => locker.on_response(response)?,
            (stage, Outcome::Read { response, .. }) => {
                let oldest = response.kvs.iter().min_by_key(|kv| kv.create_revision);
                if oldest.is_none_or(|kv| kv.key != locker.key) {
                    return Err(locker.violation(&format!("the oldest key is {oldest:?}")));
                }
                if stage == Stage::ReadNow { Stage::Revoke } else { Stage::ReadNow }
            }
            // The revision is compacted.
            (Stage::ReadAtResponse, Outcome::Refused(Some(NodeError::Keys(_)))) => Stage::ReadNow,
            (stage, _) => stage,
        };
        Ok(())
    }
}

impl Locker {
    fn attached_key(&self) -> Bytes {
        format!("attached/{}", self.lease).into()
    }

    fn on_response(&mut self, response: &RpcResponse) -> Result<Stage, Violation> {
        let revision = |header: Option<ResponseHeader>| header.map_or(0, |header| header.revision);
        (self.key, self.revision) = match response {
            RpcResponse::Lock(lock) => (lock.key.clone(), revision(lock.header)),
            RpcResponse::Campaign(campaign) => {
                (campaign.leader.clone().unwrap_or_default().key, revision(campaign.header))
            }
            RpcResponse::LeaseTimeToLive(lease) if lease.keys == [self.attached_key()] => {
                return Ok(Stage::Lock);
            }
            other => return Err(self.violation(&format!("got {other:?}"))),
        };
        Ok(Stage::ReadAtResponse)
    }

    fn violation(&self, detail: &str) -> Violation {
        Violation::global(NAME, format!("{detail}; the client is {self:?}"))
            .about(Subject::Lease(self.lease))
    }
}
