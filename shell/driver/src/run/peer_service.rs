//! The service of the peer port. It adds the member's report, which only the client side can build.

use quorate_core::internal::PEER_REPORT_PATH;

use crate::client::ClientPort;
use crate::http::{ServerRequest, ServerResponse, Service};
use crate::peer::PeerPort;
use crate::platform::{ConnectInfo, Platform};

#[derive(Clone)]
pub(super) struct PeerService<P: Platform> {
    pub(super) peers: PeerPort<P>,
    pub(super) clients: ClientPort<P>,
}

impl<P: Platform> Service for PeerService<P> {
    async fn handle(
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
