//! The service of the peer port. It adds checksums, and the member's report, which only the client
//! side can build.

use quorate_core::base::tls::HandshakeError;
use quorate_core::peer::report::PEER_REPORT_PATH;

use crate::client::ClientPort;
use crate::http::checksum::{report_mismatch, seal_reply, verify_request};
use crate::http::{ServerRequest, ServerResponse, Service};
use crate::peer::PeerPort;
use crate::platform::{ConnectInfo, Platform};

#[derive(Clone)]
pub(super) struct PeerService<P: Platform> {
    pub(super) peers: PeerPort<P>,
    pub(super) clients: ClientPort<P>,
}

impl<P: Platform> Service for PeerService<P> {
    fn record_refused_handshake(&self, origin: &str, failure: &HandshakeError) {
        self.peers.record_refused_handshake(origin, failure);
    }

    async fn handle(
        &self,
        mut request: ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> Option<ServerResponse> {
        // Any status has a meaning for the caller, so a changed request only loses its connection.
        let Ok(check) = verify_request(&request.head) else {
            report_mismatch(caller.address.map_or_else(|| "a peer".into(), |it| it.to_string()));
            return None;
        };
        let is_sealed = check.is_some();
        request.body.check = check.map(Box::new);
        let mut response = self.route(request, caller).await?;
        if is_sealed {
            seal_reply(&mut response.reply);
        }
        Some(response)
    }
}

impl<P: Platform> PeerService<P> {
    async fn route(
        &self,
        request: ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> Option<ServerResponse> {
        if request.head.path != PEER_REPORT_PATH {
            return self.peers.handle(request, caller).await;
        }
        match self.peers.check_member(caller) {
            Ok(()) => self.clients.own_report().await.map(ServerResponse::from),
            Err(refusal) => Some(refusal.into()),
        }
    }
}
