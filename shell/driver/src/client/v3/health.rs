//! Streams the health of this server, by gRPC's own protocol.

use std::task::{Context, Poll};

use quorate_core::api::v3::{GrpcCode, RpcRequest, RpcResponse, Status};
use quorate_core::proto::health::{HealthCheckResponse, ServingStatus};

use super::{CallMetadata, ResponseStream, StreamCloser};
use crate::client::port::ClientPort;
use crate::platform::Platform;

/// One message. The health does not change until the server stops, and then the stream ends.
pub(super) struct HealthWatch {
    first: Option<RpcResponse>,
    closer: StreamCloser,
}

impl<P: Platform> ClientPort<P> {
    pub(super) async fn watch_health(
        &self,
        request: RpcRequest,
        metadata: &CallMetadata,
        closer: StreamCloser,
    ) -> Result<HealthWatch, Status> {
        let first = match self.unary(request, metadata).await {
            Err(Status { code: GrpcCode::NotFound, .. }) => {
                HealthCheckResponse { status: ServingStatus::ServiceUnknown.into() }.into()
            }
            result => result?.into_complete()?,
        };
        Ok(HealthWatch { first: Some(first), closer })
    }
}

impl ResponseStream for HealthWatch {
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RpcResponse, Status>>> {
        match self.first.take() {
            Some(first) => Poll::Ready(Some(Ok(first))),
            None => self.closer.poll(cx).map(|status| Some(Err(status))),
        }
    }
}
