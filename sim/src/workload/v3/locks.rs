//! Clients that contend for one lock, by `Lock` or `Campaign`. Each takes a lease, repeats its call
//! until it holds the lock, checks what it was told, and revokes the lease.
//!
//! - At the revision of the response, the holder's key is the oldest. So the revisions of successive
//!   holders ascend.
//! - The key stays until the holder revokes its lease, whatever its abandoned calls do.
//! - Before, it attaches another key to the lease. `TimeToLive` lists that at once, at any member.

use bytes::Bytes;
use quorate_core::api::v3::{Answer, Request};
use quorate_core::interface::v3::{self, Refused};
use quorate_core::messages::ResponseHeader;
use quorate_core::messages::kv::{PutRequest, RangeRequest};
use quorate_core::messages::lease::{
    LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
use quorate_core::messages::lock::{CampaignRequest, LockRequest};
use quorate_core::messages::log::Proposal;

use super::{Asked, Outcome, Workload, violation};
use crate::chance::Chance;
use crate::oracle::Violation;

const NAME: &str = "locks";

/// Longer than any run, in seconds.
const TTL: i64 = 3600;

/// The IDs of these leases follow this one. Those of other workloads are below.
const FIRST_LEASE: i64 = 1 << 32;

/// The clients of a run.
#[derive(Debug)]
pub(super) struct Lockers {
    clients: Vec<Locker>,
    last_lease: i64,
}

#[derive(Clone, Debug, Default)]
struct Locker {
    stage: Stage,
    lease: i64,
    /// Its key, and the revision of the response, once it holds the lock.
    key: Bytes,
    revision: i64,
}

/// The request that a client repeats until it gets a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// Takes a lease and leaves it alone, so that the oracle of leases has one that ages.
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
    fn next(&mut self, client: usize, _chance: &mut Chance) -> Asked {
        let locker = &mut self.clients[client];
        let (name, lease) = (Bytes::from("lock"), locker.lease);
        let contenders = |revision| {
            let (key, range_end) = ("lock/".into(), "lock0".into());
            Asked::Read(RangeRequest { key, range_end, revision, ..RangeRequest::default() })
        };
        match locker.stage {
            Stage::GrantIdle | Stage::Grant => {
                self.last_lease += 1;
                locker.lease = self.last_lease;
                Asked::Write(Proposal::LeaseGrant(LeaseGrantRequest { id: locker.lease, ttl: TTL }))
            }
            Stage::Lock if lease % 2 == 0 => {
                Asked::Call(Request::Lock(LockRequest { name, lease }))
            }
            Stage::Lock => {
                Asked::Call(Request::Campaign(CampaignRequest { name, lease, value: "v".into() }))
            }
            Stage::Attach => {
                let key = locker.attached();
                Asked::Write(Proposal::Put(PutRequest { key, lease, ..PutRequest::default() }))
            }
            Stage::ListKeys => {
                let request = LeaseTimeToLiveRequest { id: lease, keys: true };
                Asked::Call(Request::LeaseTimeToLive(request))
            }
            Stage::ReadAtResponse => contenders(locker.revision),
            Stage::ReadNow => contenders(0),
            Stage::Revoke => Asked::Write(Proposal::LeaseRevoke(LeaseRevokeRequest { id: lease })),
        }
    }

    fn hurries(&self, client: usize) -> bool {
        self.clients[client].stage == Stage::ListKeys
    }

    fn ended(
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
                Outcome::Written { outcome: v3::Outcome::Done, .. }
                | Outcome::Refused(Some(Refused::Keys(_))),
            ) => Stage::Grant,
            (Stage::Grant, Outcome::Written { .. }) => Stage::Attach,
            (Stage::Attach, Outcome::Written { .. }) => Stage::ListKeys,
            (_, Outcome::Answered(answer)) => locker.answered(answer)?,
            (stage, Outcome::Read { response, .. }) => {
                let oldest = response.kvs.iter().min_by_key(|kv| kv.create_revision);
                if oldest.is_none_or(|kv| kv.key != locker.key) {
                    return Err(locker.broken(&format!("the oldest key is {oldest:?}")));
                }
                if stage == Stage::ReadNow { Stage::Revoke } else { Stage::ReadNow }
            }
            // The revision is compacted.
            (Stage::ReadAtResponse, Outcome::Refused(Some(Refused::Keys(_)))) => Stage::ReadNow,
            (stage, _) => stage,
        };
        Ok(())
    }
}

impl Locker {
    fn attached(&self) -> Bytes {
        format!("attached/{}", self.lease).into()
    }

    fn answered(&mut self, answer: &Answer) -> Result<Stage, Violation> {
        let revision = |header: Option<ResponseHeader>| header.map_or(0, |header| header.revision);
        (self.key, self.revision) = match answer {
            Answer::Lock(lock) => (lock.key.clone(), revision(lock.header)),
            Answer::Campaign(won) => {
                (won.leader.clone().unwrap_or_default().key, revision(won.header))
            }
            Answer::LeaseTimeToLive(lease) if lease.keys == [self.attached()] => {
                return Ok(Stage::Lock);
            }
            other => return Err(self.broken(&format!("got {other:?}"))),
        };
        Ok(Stage::ReadAtResponse)
    }

    fn broken(&self, detail: &str) -> Violation {
        violation(NAME, None, format!("{detail}; the client is {self:?}"))
    }
}
