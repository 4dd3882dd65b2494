//! Streams the health of this server, by gRPC's own protocol.

use std::task::{Context, Poll};

use quorate_core::api::v3::{Answer, Code, Request, Status};
use quorate_core::messages::health::{HealthCheckResponse, ServingStatus};

use super::{Answers, Ending, Terms};
use crate::client::port::Port;
use crate::platform::Platform;

/// One message. The health does not change until the server stops, and then the stream ends.
pub(super) struct HealthWatch {
    first: Option<Answer>,
    ending: Ending,
}

impl<P: Platform> Port<P> {
    pub(super) async fn watch_health(
        &self,
        request: Request,
        terms: &Terms,
        ending: Ending,
    ) -> Result<HealthWatch, Status> {
        let first = match self.unary(request, terms).await {
            Err(Status { code: Code::NotFound, .. }) => {
                HealthCheckResponse { status: ServingStatus::ServiceUnknown.into() }.into()
            }
            checked => checked?.known()?,
        };
        Ok(HealthWatch { first: Some(first), ending })
    }
}

impl Answers for HealthWatch {
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Answer, Status>>> {
        match self.first.take() {
            Some(first) => Poll::Ready(Some(Ok(first))),
            None => self.ending.poll(cx).map(|status| Some(Err(status))),
        }
    }
}
