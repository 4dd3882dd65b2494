//! The v3 election workload: candidates take a lease and campaign. The winner proclaims a value,
//! looks up the leader, resigns, and then tries to proclaim again.
//!
//! - There is one leader at a time, and candidates win in the order of their keys.
//! - `Leader` returns the winner's key and value until it resigns, and never afterwards.
//! - Only the leader can proclaim.

use bytes::Bytes;
use quorate_core::api::v3::{RpcRequest, RpcResponse, Status};
use quorate_core::interface::v3::NodeError;
use quorate_core::proto::kv::KeyValue;
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use quorate_core::proto::lock::{
    CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest,
};
use quorate_core::proto::log::Proposal;
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::{Outcome, V3Op, Workload};
use crate::report::stats::Stats;
use crate::report::{Subject, Violation};
use crate::rng::SimRng;

const NAME: &str = "elections";
const ELECTION: &str = "election";
const CAMPAIGN_VALUE: &str = "candidate";
const PROCLAIMED_VALUE: &str = "leader";

/// Longer than any run, in seconds.
const TTL: i64 = 3600;

/// The IDs of these leases follow this one. Those of other workloads are far from it.
const FIRST_LEASE: i64 = 7 << 32;

#[derive(Debug)]
pub(super) struct Candidates {
    clients: Vec<Candidate>,
    last_lease: i64,
    /// The last winner's key.
    elected: LeaderKey,
    /// Whether that winner has not sent its resignation yet.
    is_in_office: bool,
    wins: u64,
}

#[derive(Clone, Debug, Default)]
struct Candidate {
    stage: Stage,
    lease: i64,
    key: LeaderKey,
    /// The `Campaign` calls with this lease. Those without a response may still rewrite the key.
    campaigns: u64,
}

/// The request that a client retries until it gets a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Grant,
    Campaign,
    Proclaim,
    LookUp,
    Resign,
    ProclaimLate,
    LookUpLate,
    Revoke,
}

impl Candidates {
    pub(super) fn new(clients: u64) -> Self {
        Self {
            clients: vec![Candidate::default(); clients as usize],
            last_lease: FIRST_LEASE,
            elected: LeaderKey::default(),
            is_in_office: false,
            wins: 0,
        }
    }

    /// Checks a winner's key. Returns whether it may win now.
    fn elect(&mut self, client: usize, key: &LeaderKey) -> bool {
        let candidate = &mut self.clients[client];
        let lease = candidate.lease;
        let name = Bytes::from(ELECTION);
        candidate.key =
            LeaderKey { name, key: format!("{ELECTION}/{lease:x}").into(), lease, ..*key };
        let may_win = *key == candidate.key && !self.is_in_office && key.rev > self.elected.rev;
        if may_win {
            (self.elected, self.is_in_office) = (key.clone(), true);
            self.wins += 1;
        }
        may_win
    }

    /// The stage after a response, or `None` if the response is wrong.
    fn next_stage(&mut self, client: usize, response: &RpcResponse) -> Option<Stage> {
        let candidate = &self.clients[client];
        match (candidate.stage, response) {
            (Stage::Campaign, RpcResponse::Campaign(won)) => {
                self.elect(client, won.leader.as_ref()?).then_some(Stage::Proclaim)
            }
            (Stage::Proclaim, RpcResponse::Header(_)) => Some(Stage::LookUp),
            (Stage::LookUp, RpcResponse::Leader(leader)) => {
                candidate.has_proclaimed(leader.kv.as_ref()?).then_some(Stage::Resign)
            }
            (Stage::Resign, RpcResponse::Header(_)) => Some(Stage::ProclaimLate),
            (Stage::LookUpLate, RpcResponse::Leader(leader)) => {
                (leader.kv.as_ref()?.create_revision > candidate.key.rev).then_some(Stage::Revoke)
            }
            _ => None,
        }
    }
}

impl Candidate {
    fn has_proclaimed(&self, kv: &KeyValue) -> bool {
        (&kv.key, kv.create_revision, kv.lease) == (&self.key.key, self.key.rev, self.lease)
            && (kv.value == PROCLAIMED_VALUE || self.campaigns > 1 && kv.value == CAMPAIGN_VALUE)
    }
}

impl Workload for Candidates {
    fn next(&mut self, client: usize, _rng: &mut SimRng) -> V3Op {
        let candidate = &mut self.clients[client];
        let (name, lease) = (Bytes::from(ELECTION), candidate.lease);
        let leader = Some(candidate.key.clone());
        V3Op::Call(match candidate.stage {
            Stage::Grant => {
                self.last_lease += 1;
                let id = self.last_lease;
                *candidate = Candidate { lease: id, ..Candidate::default() };
                return V3Op::Write(Proposal::LeaseGrant(LeaseGrantRequest { id, ttl: TTL }));
            }
            Stage::Campaign => {
                candidate.campaigns += 1;
                RpcRequest::Campaign(CampaignRequest { name, lease, value: CAMPAIGN_VALUE.into() })
            }
            Stage::Proclaim | Stage::ProclaimLate => {
                RpcRequest::Proclaim(ProclaimRequest { leader, value: PROCLAIMED_VALUE.into() })
            }
            Stage::LookUp | Stage::LookUpLate => RpcRequest::Leader(LeaderRequest { name }),
            Stage::Resign => {
                self.is_in_office &= self.elected != candidate.key;
                RpcRequest::Resign(ResignRequest { leader })
            }
            Stage::Revoke => {
                return V3Op::Write(Proposal::LeaseRevoke(LeaseRevokeRequest { id: lease }));
            }
        })
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let fails_with = |error: Status| matches!(outcome, Outcome::Failed(it) if *it == error);
        let next = match (self.clients[client].stage, outcome) {
            (Stage::Grant, Outcome::Written { .. }) => Some(Stage::Campaign),
            (
                Stage::Revoke,
                Outcome::Written { .. } | Outcome::Refused(Some(NodeError::Keys(_))),
            ) => Some(Stage::Grant),
            (_, Outcome::Answered(response)) => self.next_stage(client, response),
            (Stage::ProclaimLate, _) if fails_with(Status::NOT_ELECTED) => Some(Stage::LookUpLate),
            (Stage::Proclaim, _) if fails_with(Status::NOT_ELECTED) => None,
            (Stage::LookUpLate, _) if fails_with(Status::NO_ELECTED_LEADER) => Some(Stage::Revoke),
            (Stage::LookUp, _) if fails_with(Status::NO_ELECTED_LEADER) => None,
            (stage, _) => Some(stage),
        };
        let candidate = &mut self.clients[client];
        candidate.stage = next.ok_or_else(|| {
            let elected = &self.elected;
            let detail = format!("{candidate:?} got {outcome:?}; the last winner is {elected:?}");
            Violation::global(NAME, detail).about(Subject::Lease(candidate.lease))
        })?;
        Ok(())
    }

    fn finish(&mut self, stats: &mut Stats, _: Option<&KeyspaceImage>) -> Result<(), Violation> {
        stats.campaigns_won = self.wins;
        Ok(())
    }
}
