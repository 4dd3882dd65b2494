//! One watch, which resumes at another member without a gap or a repeat when its member fails.

use std::future::pending;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::watch::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchRequestUnion, WatchResponse,
};
use quorate_shell::Platform;
use tokio::sync::watch::Receiver;

use crate::v3::client::{CallError, Client, ResponseStream, needs_login};

pub(in crate::v3) struct Watcher<'a, P> {
    client: &'a Client<P>,
    /// Its start is the first revision that has not been returned yet.
    request: WatchCreateRequest,
    stream: Option<ResponseStream>,
    /// Changes whenever the user asks for the watch's progress.
    progress_requests: Option<Receiver<()>>,
}

impl<'a, P: Platform> Watcher<'a, P> {
    pub(in crate::v3) const fn new(client: &'a Client<P>, request: WatchCreateRequest) -> Self {
        Self { client, request, stream: None, progress_requests: None }
    }

    pub(super) fn with_progress_requests(self, requests: Receiver<()>) -> Self {
        Self { progress_requests: Some(requests), ..self }
    }

    /// Waits for events, a progress notification or the cancellation.
    pub(in crate::v3) async fn next(&mut self) -> Result<WatchResponse, CallError> {
        loop {
            let response = match self.stream.take() {
                None => self.create().await?,
                Some(stream) => match self.receive(stream).await? {
                    Some(response) => response,
                    None => continue,
                },
            };
            advance(&mut self.request, &response);
            if response.canceled || !response.created {
                return Ok(response);
            }
        }
    }

    async fn create(&mut self) -> Result<WatchResponse, CallError> {
        let request = message(WatchRequestUnion::CreateRequest(self.request.clone()));
        let mut may_log_in = self.client.has_user();
        loop {
            let (response, stream) = self.client.persist::<WatchResponse>(&request).await?;
            // An expired token cancels the watch, and does not fail the call.
            if response.canceled && needs_login(&response.cancel_reason) && may_log_in {
                may_log_in = false;
                self.client.forget_token();
                continue;
            }
            self.stream = Some(stream);
            return Ok(response);
        }
    }

    /// Returns the stream's next response, or `None` if the watch must be created again.
    async fn receive(
        &mut self,
        mut stream: ResponseStream,
    ) -> Result<Option<WatchResponse>, CallError> {
        let received = loop {
            tokio::select! {
                biased;
                received = stream.next() => break received,
                () = changed(&mut self.progress_requests) => {
                    stream.send(&message(WatchRequestUnion::ProgressRequest(WatchProgressRequest {}))).await;
                }
            }
        };
        match received {
            Ok(Some(response)) => {
                self.stream = Some(stream);
                return Ok(Some(response));
            }
            Err(error) if !error.is_transient() && !error.needs_login() => return Err(error),
            Ok(None) | Err(_) => {}
        }
        self.client.leave(&stream).await;
        Ok(None)
    }
}

const fn message(request: WatchRequestUnion) -> RpcRequest {
    RpcRequest::Watch(WatchRequest { request_union: Some(request) })
}

async fn changed(requests: &mut Option<Receiver<()>>) {
    if let Some(requests) = requests
        && requests.changed().await.is_ok()
    {
        return;
    }
    pending::<()>().await;
}

/// Moves the start of a watch past a response.
fn advance(request: &mut WatchCreateRequest, response: &WatchResponse) {
    let revision = match response.events.last() {
        Some(event) => event.kv.as_ref().map_or(0, |kv| kv.mod_revision),
        // The confirmation has the member's revision, and earlier events may still follow.
        None if response.created && request.start_revision != 0 => return,
        None => response.header.unwrap_or_default().revision,
    };
    request.start_revision = request.start_revision.max(revision.saturating_add(1));
}

#[cfg(test)]
mod tests {
    use quorate_core::proto::ResponseHeader;
    use quorate_core::proto::kv::{Event, KeyValue};

    use super::*;

    #[test]
    fn watch_resumes_after_the_last_delivered_revision() {
        let header = Some(ResponseHeader { revision: 9, ..ResponseHeader::default() });
        let progress = WatchResponse { header, ..WatchResponse::default() };
        let created = WatchResponse { created: true, ..progress.clone() };
        let kv = Some(KeyValue { mod_revision: 5, ..KeyValue::default() });
        let events = vec![Event { kv, ..Event::default() }];
        let event = WatchResponse { events, ..progress.clone() };
        for (start, response, next) in [
            (0, &created, 10),
            (3, &created, 3),
            (3, &event, 6),
            (3, &progress, 10),
            (20, &progress, 20),
        ] {
            let mut request = WatchCreateRequest { start_revision: start, ..Default::default() };
            advance(&mut request, response);
            assert_eq!(request.start_revision, next, "{start} {response:?}");
        }
    }
}
