//! Admits the requests to a proxy, and hands them to its [`Forwarder`](crate::proxy::Forwarder).

use std::pin::pin;

use hyper::Response;
use quorate_core::api::v3::forward::{admit_grpc, check_read_only, own_response, plan_http};
use quorate_core::api::v3::{RpcMethod, RpcRequest, Status, cost, frame, gateway};
use quorate_core::api::{Route, route};
use quorate_core::base::http::Reply;
use quorate_core::interface::Routes;
use quorate_core::interface::routes::{PROXY_HEALTH_PATH, PROXY_METRICS_PATH};

use super::gateway::upgrade_refusal;
use super::grpc::{refusal, success};
use super::headers::GrpcHeaders;
use super::requests::GrpcRequests;
use crate::client::ClientPort;
use crate::client::trace::RequestTrace;
use crate::http::{Http2Request, Incoming, ResponseBody, ServerRequest, ServerResponse};
use crate::platform::{ConnectInfo, Platform};
use crate::proxy::{CallBody, Upstream};

impl<P: Platform> ClientPort<P> {
    pub(in crate::client) async fn forward_http(
        &self,
        routes: &Routes,
        mut request: ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> ServerResponse {
        if request.head.path == PROXY_METRICS_PATH {
            let (Ok(reply) | Err(reply)) = self.handle_metrics().await;
            return reply.into();
        }
        let route = route(&request.head);
        if let Some(refusal) = self.shared.exposure.refusal(&route) {
            return refusal.into();
        }
        let method = if let Route::V3(method) = route { Some(method) } else { None };
        let plan = plan_http(routes, &request.head, method);
        if plan.is_upgrade && !request.body.can_upgrade() {
            return upgrade_refusal().into();
        }
        // Reading the body may free the head.
        let mut head = request.body.forwarded_head();
        if let Some(head) = head.as_mut().filter(|head| head.uri.path() == PROXY_HEALTH_PATH)
            && let Ok(uri) = format!("/health?{}", head.uri.query().unwrap_or_default()).parse()
        {
            head.uri = uri;
        }
        let checked = match plan.checked {
            Some(method) => match self.read_checked_json(method, &mut request.body).await {
                Ok(json) => Some(json),
                Err(reply) => return reply.into(),
            },
            None => None,
        };
        self.forwarder.forward(routes, &plan, request, head, checked, caller).await
    }

    /// Reads a request that must only read, and encodes it anew.
    async fn read_checked_json(
        &self,
        method: RpcMethod,
        body: &mut Incoming<'_>,
    ) -> Result<bytes::Bytes, Reply> {
        let text = self.read_json(body).await?;
        let request = RpcRequest::from_json(method, &text);
        let checked = request.and_then(|it| check_read_only(&it).map(|()| it.to_json()));
        checked.map_err(|status| gateway::refusal(&status))
    }

    pub(in crate::client) async fn forward_grpc(
        &self,
        routes: &Routes,
        call: Http2Request,
        caller: &ConnectInfo,
        upstream: &Upstream,
    ) -> Response<ResponseBody> {
        let (head, body) = call.into_parts();
        body.detach().await;
        let forwarding = async {
            if let Some(message) = own_response(&self.shared.exposure, head.uri.path()) {
                return Ok(success(frame::wrap(&message)?));
            }
            let body = match admit_grpc(routes, head.uri.path())? {
                None => CallBody::streamed(body),
                Some(method) => {
                    let limit = self.shared.options.v3.limits.message_bytes();
                    let account = body.account();
                    let requests =
                        GrpcRequests::new(method, body, limit, self.shared.metrics.clone());
                    let mut trace = RequestTrace::disabled(self);
                    let is_gzip = GrpcHeaders::new(&head.headers).announces_gzip();
                    let requests = requests.with_gzip(is_gzip);
                    let thresholds = &self.shared.thresholds;
                    let reading = pin!(requests.read_unary(thresholds, &mut trace));
                    let (request, _request_memory) = self.receive_request(reading).await?;
                    check_read_only(&request)?;
                    let reservation = account.reserve(cost::message(request.encoded_len()))?;
                    CallBody::whole(frame::wrap(&request.encode())?, reservation)
                }
            };
            self.forwarder.forward_grpc(routes, upstream, head, body, caller).await
        };
        forwarding.await.unwrap_or_else(|status: Status| refusal(&status))
    }
}
