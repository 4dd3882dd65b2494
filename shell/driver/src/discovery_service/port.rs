//! The HTTP port of the discovery service.

use quorate_core::api::discovery_service as service;
use quorate_core::api::v2::keys;
use quorate_core::base::thresholds::Thresholds;

use super::{DiscoveryHandler, TokenStore};
use crate::client::{Audience, admit_request, read_request};
use crate::http::{ServerRequest, ServerResponse, Service};
use crate::platform::{ConnectInfo, Platform};
use crate::shared::DriverOptions;

/// Admits and parses client requests, and passes them to the handler.
#[derive(Clone)]
pub(crate) struct DiscoveryPort<P, K> {
    pub(crate) options: DriverOptions,
    pub(crate) handler: DiscoveryHandler<P, K>,
    pub(crate) audience: Audience,
}

impl<P: Platform, K: TokenStore> Service for DiscoveryPort<P, K> {
    async fn handle(
        &self,
        mut request: ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> Option<ServerResponse> {
        let ServerRequest { head, body } = &mut request;
        let cors = match admit_request(&self.options, self.audience, head, caller) {
            Ok(cors) => cors,
            Err(refusal) => return Some(refusal.into()),
        };
        let platform = &self.handler.platform;
        let thresholds = Thresholds::DEFAULT;
        let read = read_request(platform, &self.options, &thresholds, body, service::BODY_LIMIT);
        let reply = match read.await {
            Ok(form) => {
                let parsed = service::parse(head, &form);
                tokio::select! {
                    biased;
                    reply = self.handler.handle(parsed, head, caller) => reply,
                    () = body.closed(), if keys::is_watch(head) => return None,
                }
            }
            Err(error) => error.into(),
        };
        let mut response = ServerResponse::from(reply);
        response.reply.headers.extend(cors.headers());
        Some(response)
    }
}
