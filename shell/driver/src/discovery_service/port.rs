//! The port of the discovery service.

use quorate_core::api::discovery_service as service;
use quorate_core::api::v2::keys;

use super::{DiscoveryHandler, TokenStore};
use crate::client::{Audience, admit_request, read_request};
use crate::http::{ServerRequest, ServerResponse, Service};
use crate::platform::{ConnectInfo, Platform};
use crate::shared::DriverOptions;

/// Answers requests for tokens.
#[derive(Clone)]
pub(crate) struct DiscoveryPort<P: Platform, K> {
    platform: P,
    options: DriverOptions,
    handler: DiscoveryHandler,
    store: K,
    audience: Audience,
}

impl<P: Platform, K: TokenStore> DiscoveryPort<P, K> {
    pub(crate) const fn new(
        platform: P,
        options: DriverOptions,
        handler: DiscoveryHandler,
        store: K,
    ) -> Self {
        Self { platform, options, handler, store, audience: Audience::Clients }
    }

    /// The same port for another audience.
    pub(crate) fn with_audience(mut self, audience: Audience) -> Self {
        self.audience = audience;
        self
    }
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
        let read = read_request(&self.platform, &self.options, body, service::BODY_LIMIT).await;
        let reply = match read {
            Ok(form) => {
                let parsed = service::parse(head, &form);
                tokio::select! {
                    biased;
                    reply = self.handler.handle(&self.platform, &self.store, parsed, caller) => reply,
                    () = body.closed(), if keys::is_watch(head) => return None,
                }
            }
            Err(refusal) => refusal,
        };
        let mut response = ServerResponse::from(reply);
        response.reply.headers.extend(cors.headers());
        Some(response)
    }
}
