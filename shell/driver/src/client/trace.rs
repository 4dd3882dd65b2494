//! Times a client request, and reports it when it ends in any way.

use std::borrow::Cow;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::HeaderMap;
use quorate_core::api::usage::{LoopState, RequestOutcome, RequestRecord};
use quorate_core::base::time::Instant;

use super::ClientPort;
use crate::http::{BodyError, BodyStream};
use crate::platform::Platform;

/// The record of a running request. If it is dropped unfinished, the client has given up.
pub(super) struct RequestTrace<'a, P: Platform> {
    port: Cow<'a, ClientPort<P>>,
    /// `None` once the request has finished, or if requests are not traced.
    record: Option<RequestRecord>,
}

impl<'a, P: Platform> RequestTrace<'a, P> {
    pub(super) fn start(port: &'a ClientPort<P>, record: impl FnOnce() -> RequestRecord) -> Self {
        let record = port.shared.metrics.requests.is_enabled().then(record);
        Self { port: Cow::Borrowed(port), record }
    }

    /// A trace that records nothing, for a step of a call that has its own trace.
    pub(super) const fn disabled(port: &'a ClientPort<P>) -> Self {
        Self { port: Cow::Borrowed(port), record: None }
    }

    pub(super) fn update(&mut self, change: impl FnOnce(&mut RequestRecord)) {
        if let Some(record) = &mut self.record {
            change(record);
        }
    }

    /// Like [`Self::update`], with the current time.
    pub(super) fn stamp(&mut self, change: impl FnOnce(&mut RequestRecord, Instant)) {
        if let Some(record) = &mut self.record {
            change(record, self.port.platform.mono());
        }
    }

    /// Counts the time until the result is dropped as a wait for a turn or for memory.
    pub(super) fn throttled(&mut self) -> ThrottledTime<'_, P> {
        let platform = &self.port.platform;
        ThrottledTime { record: self.record.as_mut(), platform, since: platform.mono() }
    }

    /// Reports the request, which has ended `now`.
    pub(super) fn finish(&mut self, now: Instant, outcome: RequestOutcome, response_bytes: usize) {
        let Some(record) = &mut self.record else { return };
        record.outcome = outcome;
        record.response_bytes += response_bytes as u64;
        record.finish(now);
        let shared = &self.port.shared;
        if let Some(skipped) = shared.metrics.requests.record(record, now) {
            let mut state = LoopState::default();
            state.sync_started = shared.metrics.oldest_log_sync();
            state.has_peers =
                shared.published.with_view(|view| view.cluster.members.len() == 1) != Some(true);
            shared.metrics.requests.log(record, skipped, state, self.port.platform.wall());
        }
        self.record = None;
    }

    /// Continues the trace until the last chunk of a large response has been sent.
    pub(super) fn follow(
        &mut self,
        now: Instant,
        body: Box<dyn BodyStream>,
    ) -> Box<dyn BodyStream> {
        let Some(mut record) = self.record.take() else { return body };
        record.end_wait(now);
        record.sending_since = Some(now);
        let port = Cow::Owned(ClientPort::clone(&self.port));
        Box::new(TracedBody { body, trace: RequestTrace { port, record: Some(record) } })
    }
}

impl<P: Platform> Drop for RequestTrace<'_, P> {
    fn drop(&mut self) {
        if self.record.is_some() {
            self.finish(self.port.platform.mono(), RequestOutcome::Canceled, 0);
        }
    }
}

struct TracedBody<P: Platform> {
    body: Box<dyn BodyStream>,
    trace: RequestTrace<'static, P>,
}

impl<P: Platform> BodyStream for TracedBody<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        let chunk = ready!(self.body.poll_chunk(cx, room));
        match &chunk {
            Some(Ok(data)) => self.trace.update(|it| it.response_bytes += data.len() as u64),
            Some(Err(_)) => {}
            None => self.trace.finish(self.trace.port.platform.mono(), RequestOutcome::Success, 0),
        }
        Poll::Ready(chunk)
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        self.body.check_budget()
    }

    fn trailers(&mut self) -> Option<HeaderMap> {
        self.body.trailers()
    }
}

/// A guard, because the request may time out or be canceled while it waits.
pub(super) struct ThrottledTime<'a, P: Platform> {
    record: Option<&'a mut RequestRecord>,
    platform: &'a P,
    since: Instant,
}

impl<P: Platform> Drop for ThrottledTime<'_, P> {
    fn drop(&mut self) {
        if let Some(record) = &mut self.record {
            record.throttled += self.platform.mono().since(self.since);
        }
    }
}
