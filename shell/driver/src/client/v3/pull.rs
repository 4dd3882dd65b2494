//! Drives a [`PulledResponse`]: runs its scans in the client's turns, and accounts for its memory.

use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use bytes::BytesMut;
use quorate_core::api::budget::{Account, Reservation};
use quorate_core::api::fair_queue::ClientKey;
use quorate_core::api::v3::Status;
use quorate_core::api::v3::pull::PulledResponse;
use quorate_core::base::damage::lost_pages;
use quorate_core::base::thresholds::Threshold;

use crate::client::ClientPort;
use crate::client::scans::{Scan, damaged_value};
use crate::http::BodyError;
use crate::platform::Platform;

pub(super) struct Pull<P: Platform> {
    port: ClientPort<P>,
    client: ClientKey,
    /// `None` while a scan has it, and after that has failed.
    response: Option<Box<PulledResponse>>,
    scan: Option<Scan<Result<Box<PulledResponse>, Status>>>,
    memory: Reservation,
    pinned: Reservation,
    lost_pages: u64,
}

impl<P: Platform> ClientPort<P> {
    /// The memory that the next chunk of a response may take.
    pub(super) fn allowance(&self, account: &Account) -> usize {
        account.allowance().min(self.shared.thresholds.get(Threshold::ResponseChunkBytes))
    }
}

impl<P: Platform> Pull<P> {
    pub(super) fn new(
        port: &ClientPort<P>,
        client: ClientKey,
        account: &Account,
        response: PulledResponse,
    ) -> Self {
        Self {
            port: port.clone(),
            client,
            memory: account.responses().charge(response.memory_bytes()),
            pinned: account.pins().charge(0),
            response: Some(Box::new(response)),
            scan: None,
            lost_pages: lost_pages(),
        }
    }

    /// See [`PulledResponse::unsent`]. It is also unknown during a scan.
    pub(super) fn unsent(&self) -> Option<usize> {
        self.response.as_ref()?.unsent()
    }

    pub(super) fn is_done(&self) -> bool {
        self.response.as_ref().is_some_and(|response| response.is_done())
    }

    /// Appends about `room` bytes of one message to `out`. Returns false at the end.
    pub(super) fn poll_into(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
        out: &mut BytesMut,
    ) -> Poll<Result<bool, Status>> {
        let max_bytes = self.port.shared.thresholds.get(Threshold::ResponseChunkBytes);
        loop {
            if let Some(response) = &mut self.response {
                let before = out.len();
                let has_pulled = response.pull(room.min(max_bytes), out);
                if lost_pages() != self.lost_pages {
                    out.truncate(before);
                    return Poll::Ready(Err(damaged_value()));
                }
                if has_pulled || response.is_done() {
                    self.port
                        .shared
                        .thresholds
                        .is_reached(Threshold::ResponseChunkBytes, out.len() - before);
                    self.memory.set(response.memory_bytes());
                    return Poll::Ready(Ok(has_pulled));
                }
            }
            ready!(self.poll_scan(cx))?;
        }
    }

    /// Reads the next batch.
    pub(super) fn poll_scan(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        if let Some(mut response) = self.response.take() {
            let allowance = self.port.allowance(self.memory.account());
            // The batch is charged ahead, or many scans would each take the same allowance.
            self.memory.set(response.memory_bytes() + allowance);
            let scan = move || response.scan(allowance, P::prefetch).map(|()| response);
            self.scan = Some(self.port.scan(self.client, scan));
        }
        let scanned = ready!(Pin::new(self.scan.as_mut().ok_or_else(damaged_value)?).poll(cx));
        self.scan = None;
        let response = self.response.insert(scanned?.0?);
        self.port.shared.metrics.registry.keys.events.inc_by(response.take_event_count() as u64);
        self.memory.set(response.memory_bytes());
        Poll::Ready(Ok(()))
    }

    /// Reduces the response to a position, because its reader has stalled.
    ///
    /// # Errors
    /// It pins more compacted history than the budget allows, or a scan has failed.
    pub(super) fn park(&mut self) -> Result<(), BodyError> {
        // A scan may have begun just before the stall. The task polls it again before it waits for it.
        if self.scan.is_some()
            && let Poll::Ready(Err(_)) = self.poll_scan(&mut Context::from_waker(Waker::noop()))
        {
            return Err(BodyError::truncated());
        }
        let Some(response) = &mut self.response else { return Ok(()) };
        let bytes = self.port.shared.published.with_view(|view| response.park(&view.keys));
        Ok(self.pinned.resize(bytes.unwrap_or(0))?)
    }

    pub(super) const fn pins_history(&self) -> bool {
        self.pinned.bytes() > 0
    }
}
