//! Stores discovery tokens in the member that runs in this process.

use std::future::poll_fn;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::discovery_service::listing::DirListing;
use quorate_core::api::health::HealthQuery;
use quorate_core::api::v2::read::admit;
use quorate_core::api::{LocalRead, Rendered, discovery_service as service};
use quorate_core::base::http::{CallResponse, Reply};
use quorate_core::interface::Request;
use quorate_core::state::v2::store::{Command, Watch};

use super::{TokenStore, WaitResult, store_index};
use crate::channels::mailbox::StreamItem;
use crate::client::{ClientPort, WATCH_QUEUE_LEN};
use crate::concurrency::timer::with_timeout;
use crate::platform::Platform;

impl<P: Platform> TokenStore for ClientPort<P> {
    async fn read(&self, read: &LocalRead) -> CallResponse {
        service::to_response(match self.wait_for_view(admit).await {
            Ok(view) => self.render_reply(&read.execute(&view)),
            Err(timed_out) => timed_out,
        })
    }

    async fn list(&self, dir: &LocalRead) -> Option<DirListing> {
        DirListing::parse(&TokenStore::read(self, dir).await).ok()
    }

    async fn write(&self, request: Command) -> CallResponse {
        service::to_response(self.render_reply(&self.send_to_node(Request::Keys(request)).await))
    }

    async fn watch(&self, watch: &Watch, timeout: Duration) -> WaitResult {
        let Ok(_permit) = self.v2_watches.try_acquire() else {
            return WaitResult::Response(service::to_response(service::rate_limited()));
        };
        let mut events =
            self.node.request_stream(Request::Watch(watch.clone()), WATCH_QUEUE_LEN).await;
        let first = events.first().await;
        let Rendered::Head(reply) = self.render(&first) else {
            return WaitResult::Response(service::to_response(self.render_reply(&first)));
        };
        let mut response = service::to_response(reply);
        let next = poll_fn(|cx| events.poll_next(cx));
        let Some(event) = with_timeout(&self.platform, timeout, next).await else {
            return WaitResult::TimedOut(store_index(&response));
        };
        match event {
            Some(StreamItem::Event(text)) => response.body = Bytes::clone(&text),
            Some(StreamItem::Other(other)) => match self.render(&other) {
                Rendered::Part(text) => response.body = text,
                Rendered::Whole(reply) => response.body = reply.body,
                Rendered::Head(_) | Rendered::End => return WaitResult::Interrupted,
            },
            // This member is shutting down, or the watch has fallen behind and missed events.
            None => return WaitResult::Interrupted,
        }
        WaitResult::Response(response)
    }

    async fn health(&self) -> Reply {
        let (Ok(reply) | Err(reply)) =
            self.wait_for_view(|_| true).await.map(|view| HealthQuery::default().reply(&view));
        reply
    }

    async fn metrics(&self) -> String {
        self.wait_for_view(|_| true).await.map(|view| self.metrics_text(&view)).unwrap_or_default()
    }
}
