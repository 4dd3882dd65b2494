//! The routes that only migrations need: hashes, forwarded promotions, and those of `quorate join`.

use bytes::BytesMut;
use quorate_core::api::peer::leases::is_lease_path;
use quorate_core::api::peer::promotion::PromotionQuery;
use quorate_core::api::peer::{HASH_PATH, HashQuery};
use quorate_core::api::router::{Route, route};
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse, Status};
use quorate_core::base::http::{Call, CallResponse, Reply, RequestHead};
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{Request, Response, View};
use quorate_core::peer::members::PROMOTE_PREFIX;
use quorate_core::proto::call::{GrpcCall, GrpcFailure, encode_result};

use crate::environment::etcd::Implementation::Etcd;
use crate::environment::members::CLIENT_PORT;
use crate::worlds::lockstep::host::{PeerCall, PeerQuery};
use crate::worlds::lockstep::http::{RouteStep, not_found};
use crate::worlds::lockstep::{Process, World};

const GRPC_PREFIX_BYTES: usize = 5;

pub(super) fn encode_rpc(result: Result<RpcResponse, Status>) -> CallResponse {
    let mut frame = BytesMut::new();
    encode_result(match result.and_then(|response| response.write_frame(&mut frame)) {
        Ok(()) => Ok(frame.freeze().slice(GRPC_PREFIX_BYTES..)),
        Err(status) => Err(GrpcFailure::new(status.code as u32, status.message)),
    })
}

impl World {
    /// Passes a gRPC call of `quorate join` to a process of either implementation.
    pub(in crate::worlds::lockstep) fn serve_join_call(
        &mut self,
        process: Process,
        call: PeerCall,
        rpc: GrpcCall,
    ) {
        let request = RpcMethod::of_grpc(rpc.method)
            .and_then(|method| RpcRequest::decode(method, rpc.message));
        let id = self.next_request_id();
        let mixed = self.mixed.as_mut().expect("only migrations have such calls");
        mixed.join_calls.insert(id, (call, process.host));
        self.deliver_rpc(process, id, rpc.token, request.expect("the request is valid"));
    }

    /// Begins to serve a request, if it is for one of these routes.
    pub(in crate::worlds::lockstep) fn serve_mixed(
        &self,
        head: &RequestHead,
        request: &Call,
        view: &View,
    ) -> Option<RouteStep> {
        self.mixed.as_ref()?;
        if request.url.contains(&format!(":{CLIENT_PORT}/")) {
            let Route::Resource(resource) = route(head) else { unreachable!("{head:?}") };
            return Some(RouteStep::Reply(resource.reply(view)));
        }
        let step = match head.path.as_str() {
            HASH_PATH => HashQuery::read(head, &request.body, view)
                .map(|query| RouteStep::Reply(query.reply(view, &query.task(view).run()))),
            path if path.starts_with(PROMOTE_PREFIX) => {
                PromotionQuery::read(head, view).map(|_| {
                    RouteStep::Ask(
                        Request::V3(Box::new(NodeRequest::Latest)),
                        PeerQuery::Authorization,
                    )
                })
            }
            _ => return None,
        };
        Some(step.unwrap_or_else(RouteStep::Reply))
    }

    /// Continues a promotion with the node's response.
    pub(in crate::worlds::lockstep) fn continue_promotion(
        &mut self,
        process: Process,
        call: &PeerCall,
        is_authorized: bool,
        response: &Response,
        view: &View,
    ) -> Result<RouteStep, Reply> {
        let query = PromotionQuery::read(&call.head, view)?;
        if is_authorized || matches!(response, Response::Failed(_)) {
            return Ok(RouteStep::Reply(query.reply(response, view)));
        }
        let identified = self.identify(process, query.token()).ok_or_else(not_found)?;
        Ok(RouteStep::Ask(query.node_request(&identified.caller, view)?, PeerQuery::Promotion))
    }

    /// Counts a call, if it has succeeded and went from one implementation to the other.
    pub(in crate::worlds::lockstep) fn count_mixed_call(
        &mut self,
        call: &PeerCall,
        server: usize,
        status: u16,
    ) {
        let is_for_etcd = self.runs(call.from.host, Etcd);
        match (call.head.path.as_str(), is_for_etcd) {
            _ if status != 200 || is_for_etcd == self.runs(server, Etcd) => {}
            (path, true) if is_lease_path(path) => self.stats.leases_served_by_quorate += 1,
            (path, false) if is_lease_path(path) => self.stats.leases_served_by_etcd += 1,
            (path, true) if path.starts_with(PROMOTE_PREFIX) => self.stats.promotions_for_etcd += 1,
            (HASH_PATH, true) => self.stats.hashes_for_etcd += 1,
            _ => {}
        }
    }
}
