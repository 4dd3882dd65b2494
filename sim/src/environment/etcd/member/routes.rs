//! The HTTP routes on the peer port of an etcd member (`etcdhttp/peer.go`).

use bytes::Bytes;
use prost::Message as _;
use quorate_core::api::v3::{GrpcCode, RpcResponse, Status};
use quorate_core::base::http::{CallResponse, Method, RequestHead};
use quorate_core::base::id::{ClientId, MemberId};
use quorate_core::peer::leases::{
    KEEP_ALIVE_PATH, LeaseInternalRequest, LeaseInternalResponse, TIME_TO_LIVE_PATH,
};
use quorate_core::proto::lease::LeaseKeepAliveRequest;
use quorate_core::state::cluster::json::encode_members;
use serde_json::{Value, json};

use super::clients::Requester;
use super::{EtcdMember, EtcdOutput};
use crate::environment::etcd::Release;

fn malformed() -> Status {
    Status::new(GrpcCode::InvalidArgument, "error unmarshalling request")
}

impl EtcdMember {
    pub(super) fn handle_route(&mut self, id: ClientId, head: &RequestHead, body: &[u8]) {
        match (head.method, head.path.as_str()) {
            (Method::Get, "/members") => self.reply(id, 200, self.members_json()),
            (Method::Get, "/version") => {
                let server = self.state.release.server().to_string();
                let cluster = self.state.cluster().version.as_deref().unwrap_or("not_decided");
                let body = json!({"etcdserver": server, "etcdcluster": cluster});
                self.reply(id, 200, body.to_string());
            }
            (Method::Get, "/downgrade/enabled") => self.reply(id, 200, "false"),
            (Method::Get, "/members/hashkv") => {
                let (status, body) = self.hash_kv(head, body);
                self.reply(id, status, body);
            }
            (Method::Post, _) => {
                if let Err(refusal) = self.handle_forwarded(Requester::Peer(id), head, body) {
                    self.reply_to_follower(id, Err(refusal));
                }
            }
            _ => self.reply(id, 404, "404 page not found\n"),
        }
    }

    fn handle_forwarded(
        &mut self,
        requester: Requester,
        head: &RequestHead,
        body: &[u8],
    ) -> Result<(), Status> {
        if let Some(learner) = head.path.strip_prefix("/members/promote/") {
            let learner = MemberId(learner.parse().map_err(|_| malformed())?);
            return self.promote(requester, head.header("authorization").map(Into::into), learner);
        }
        match head.path.as_str() {
            KEEP_ALIVE_PATH => {
                let request = LeaseKeepAliveRequest::decode(body).map_err(|_| malformed())?;
                self.renew(requester, request.id)
            }
            TIME_TO_LIVE_PATH => {
                let request = LeaseInternalRequest::decode(body).ok().and_then(|it| it.request);
                self.time_to_live(requester, request.ok_or_else(malformed)?.id)
            }
            _ => Err(Status::new(GrpcCode::NotFound, "404 page not found")),
        }
    }

    /// Replies to a renewal, a TTL query or a promotion.
    pub(super) fn reply_to_follower(&mut self, id: ClientId, result: Result<RpcResponse, Status>) {
        match result {
            Ok(RpcResponse::LeaseKeepAlive(renewed)) => {
                self.reply(id, 200, renewed.encode_to_vec());
            }
            Ok(RpcResponse::LeaseTimeToLive(ttl)) => {
                self.reply(id, 200, LeaseInternalResponse { response: Some(ttl) }.encode_to_vec());
            }
            Ok(_) => self.reply(id, 200, self.members_json()),
            Err(refusal) => {
                let status = match refusal.code {
                    GrpcCode::InvalidArgument => 400,
                    GrpcCode::NotFound => 404,
                    GrpcCode::FailedPrecondition => 412,
                    _ => 500,
                };
                self.reply(id, status, format!("{}\n", refusal.message));
            }
        }
    }

    /// A member that has joined lists the members that it was told, until it has applied its own
    /// addition.
    fn members_json(&self) -> String {
        let cluster = self.state.cluster();
        if cluster.members.contains_key(&self.raft.id()) {
            return encode_members(cluster.iter());
        }
        encode_members(self.settings.peers.iter().chain([&self.settings.member]))
    }

    fn hash_kv(&self, head: &RequestHead, body: &[u8]) -> (u16, String) {
        let cluster_id = self.settings.cluster_id.to_string();
        if head.header("x-etcd-cluster-id").is_some_and(|id| id != cluster_id) {
            return (412, "cluster ID mismatch\n".to_owned());
        }
        // Go's decoder takes the revision only as a number.
        let request = serde_json::from_slice::<Value>(body).ok();
        let revision = request.and_then(|it| it.get("revision").map_or(Some(0), Value::as_i64));
        let Some(revision) = revision else { return (400, format!("{}\n", malformed().message)) };
        let keys = self.state.keys.as_image();
        let hash = match keys.hash_kv(revision) {
            Ok(hash) => hash,
            Err(error) => return (400, format!("{error}\n")),
        };
        let header = json!({"revision": keys.revision()});
        let mut body =
            json!({"header": header, "hash": hash.hash, "compact_revision": hash.compacted});
        if self.state.release >= Release::V3_6 {
            body["hash_revision"] = hash.revision.into();
        }
        (200, body.to_string())
    }

    fn reply(&mut self, id: ClientId, status: u16, body: impl Into<Bytes>) {
        let headers = vec![("x-etcd-cluster-id".to_owned(), self.settings.cluster_id.to_string())];
        let response = CallResponse { status, headers, body: body.into() };
        self.outputs.push(EtcdOutput::Route { id, response });
    }
}
