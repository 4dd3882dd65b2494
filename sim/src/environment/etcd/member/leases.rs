//! etcd's lessor (`server/lease`): the leader counts down the leases, and followers forward to it.

use std::collections::BTreeMap;

use prost::Message as _;
use quorate_core::api::v3::{GrpcCode, RpcResponse, Status};
use quorate_core::base::http::{CallResponse, Method};
use quorate_core::base::id::ClientId;
use quorate_core::base::time::{Duration, Instant};
use quorate_core::peer::leases::{
    KEEP_ALIVE_PATH, LeaseInternalRequest, LeaseInternalResponse, TIME_TO_LIVE_PATH,
};
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::lease::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use quorate_core::proto::log::{Proposal, RequestHeader};

use super::clients::{ReadKind, Requester, unavailable};
use super::{CallParts, CallPurpose, EtcdMember};
use crate::environment::etcd::users::ROOT;
use crate::environment::etcd::{Fatal, LoggedRequest};

/// The expiry times of the leases.
#[derive(Debug, Default)]
pub(super) struct Lessor {
    /// The term in which this member last began to count.
    term: u64,
    expiries: BTreeMap<i64, Instant>,
}

fn not_found() -> Status {
    Status::new(GrpcCode::NotFound, "lease not found")
}

impl EtcdMember {
    /// A new leader gives each lease its TTL and an election timeout.
    pub(super) fn promote_lessor(&mut self) {
        self.lessor = Lessor { term: self.raft.term(), expiries: BTreeMap::new() };
        for lease in self.state.keys.image().leases() {
            self.restart_lease(lease.id(), self.settings.raft.election_timeout);
        }
    }

    pub(super) fn restart_lease(&mut self, id: i64, extension: Duration) {
        let Some(lease) = self.state.keys.as_image().lease(id) else { return };
        // Without the flag for checkpoints, a renewal does not clear one.
        let ttl = Some(lease.remaining_ttl()).filter(|remaining| *remaining > 0);
        let ttl = Duration::from_secs(ttl.unwrap_or_else(|| lease.granted_ttl()).cast_unsigned());
        self.lessor.expiries.insert(id, self.now + ttl + extension);
    }

    const fn is_primary(&self) -> bool {
        self.raft.leads() && self.lessor.term == self.raft.term()
    }

    /// Proposes to revoke the expired leases, as root with the current auth revision.
    pub(super) fn revoke_expired(&mut self) {
        if !self.is_primary() {
            return;
        }
        let keys = self.state.keys.as_image();
        self.lessor.expiries.retain(|id, _| keys.lease(*id).is_some());
        let expired = self.lessor.expiries.iter().filter(|(_, at)| **at <= self.now);
        for id in expired.map(|(id, _)| *id).collect::<Vec<_>>() {
            let auth_revision = self.state.auth.revision;
            let root = RequestHeader { id: 0, username: ROOT.to_owned(), auth_revision };
            self.propose(root, LoggedRequest::V3(Proposal::LeaseRevoke(LeaseRevokeRequest { id })));
        }
    }

    pub(super) fn renew(&mut self, requester: Requester, id: i64) -> Result<(), Status> {
        match (self.other_leader(), requester) {
            (Some(leader), Requester::Client(client)) => {
                let parts =
                    CallParts::new(Method::Post, LeaseKeepAliveRequest { id }.encode_to_vec());
                self.call(&leader, KEEP_ALIVE_PATH, CallPurpose::Renewal(client, id), parts);
            }
            _ if self.raft.leads() => self.read(requester, ReadKind::Renewal(id)),
            _ => return Err(unavailable("not a primary lessor")),
        }
        Ok(())
    }

    pub(super) fn renew_confirmed(&mut self, id: i64) -> Result<RpcResponse, Status> {
        let (ttl, remaining) = self.lease_ttls(id)?;
        if remaining.is_zero() {
            return Err(unavailable("the lease is being revoked"));
        }
        self.restart_lease(id, Duration::ZERO);
        Ok(LeaseKeepAliveResponse { header: None, id, ttl }.into())
    }

    pub(super) fn time_to_live(&mut self, requester: Requester, id: i64) -> Result<(), Status> {
        if let (Some(leader), Requester::Client(client)) = (self.other_leader(), requester) {
            let request = Some(LeaseTimeToLiveRequest { id, keys: false });
            let parts =
                CallParts::new(Method::Post, LeaseInternalRequest { request }.encode_to_vec());
            self.call(&leader, TIME_TO_LIVE_PATH, CallPurpose::TimeToLive(client, id), parts);
            return Ok(());
        }
        let (granted_ttl, remaining) = self.lease_ttls(id)?;
        let header = Some(ResponseHeader::default());
        let ttl = remaining.as_secs().cast_signed();
        let response = LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys: Vec::new() };
        self.respond(requester, Ok(response.into()));
        Ok(())
    }

    /// The granted TTL of a lease in seconds, and its remaining TTL.
    fn lease_ttls(&self, id: i64) -> Result<(i64, Duration), Status> {
        if !self.is_primary() {
            return Err(unavailable("not a primary lessor"));
        }
        let lease = self.state.keys.as_image().lease(id).zip(self.lessor.expiries.get(&id));
        let (lease, expiry) = lease.ok_or_else(not_found)?;
        Ok((lease.granted_ttl(), expiry.since(self.now)))
    }

    pub(super) fn relay_renewal(&mut self, id: ClientId, lease: i64, reply: Option<CallResponse>) {
        let result = leader_body(reply).and_then(|body| {
            let response = LeaseKeepAliveResponse::decode(body).ok().filter(|it| it.id == lease);
            response.map(RpcResponse::from).ok_or_else(|| unavailable("malformed response"))
        });
        self.respond(Requester::Client(id), result);
    }

    pub(super) fn relay_ttl(
        &mut self,
        id: ClientId,
        lease: i64,
        reply: Option<CallResponse>,
    ) -> Result<(), Fatal> {
        let result = match leader_body(reply) {
            Ok(body) => {
                let response = LeaseInternalResponse::decode(body).map_err(Fatal::new)?.response;
                // etcd fills in the header without checking that it exists.
                let response = response.filter(|it| it.header.is_some() && it.id == lease);
                let cause = "the leader's response to a TTL query has no header, or another ID";
                Ok(response.ok_or_else(|| Fatal::new(cause))?.into())
            }
            Err(refusal) => Err(refusal),
        };
        self.respond(Requester::Client(id), result);
        Ok(())
    }
}

fn leader_body(reply: Option<CallResponse>) -> Result<bytes::Bytes, Status> {
    match reply {
        Some(CallResponse { status: 200, body, .. }) => Ok(body),
        Some(CallResponse { status: 404, .. }) => Err(not_found()),
        _ => Err(unavailable("the leader has not responded")),
    }
}
