//! The responses of one call.

use std::time::Duration;

use prost::Message;
use quorate_core::api::v3::RpcRequest;
use quorate_shell::grpc_client::{MessageReceiver, MessageSender};
use tokio::time::timeout;

use super::CallError;

/// How long the status that follows the last response may take.
const STATUS_TIMEOUT: Duration = Duration::from_millis(200);

/// A call in progress. Dropping it cancels the call.
pub(in crate::v3) struct ResponseStream {
    /// The index of the endpoint that serves it.
    pub(super) endpoint: usize,
    sender: Option<MessageSender>,
    receiver: MessageReceiver,
    max_bytes: usize,
}

impl ResponseStream {
    pub(super) const fn new(
        endpoint: usize,
        sender: MessageSender,
        receiver: MessageReceiver,
        max_bytes: usize,
    ) -> Self {
        Self { endpoint, sender: Some(sender), receiver, max_bytes }
    }

    /// Returns the next response, or `None` after the last. Canceling this loses none.
    pub(in crate::v3) async fn next<R: Message + Default>(
        &mut self,
    ) -> Result<Option<R>, CallError> {
        let Some(message) = self.receiver.receive().await? else { return Ok(None) };
        if message.len() > self.max_bytes {
            return Err(CallError::too_large_to_receive(message.len(), self.max_bytes));
        }
        let malformed = |cause| CallError::fatal(format!("the response is malformed: {cause}"));
        R::decode(message).map(Some).map_err(malformed)
    }

    /// Sends another request on the stream of a watch.
    pub(in crate::v3) async fn send(&mut self, request: &RpcRequest) {
        if let Some(sender) = &mut self.sender {
            sender.send(request.encode().into()).await;
        }
    }

    pub(super) fn finish_sending(&mut self) {
        if let Some(sender) = self.sender.take() {
            sender.finish();
        }
    }

    /// Lets a call end after its only response, so that the server does not count it as canceled.
    pub(in crate::v3) async fn finish(mut self) {
        let _ = timeout(STATUS_TIMEOUT, self.receiver.receive()).await;
    }
}
