//! Lets requests wait for their turn in a [fair queue](quorate_core::api::fair_queue).

use std::future::poll_fn;
use std::sync::Mutex;
use std::task::{Poll, Waker};

use quorate_core::api::budget::Account;
use quorate_core::api::fair_queue::{ClientKey, FairQueue, QueueTicket, write_cost};
use quorate_core::base::time::Instant;
use quorate_core::interface::{Request, RequestFailure, Response};
use quorate_core::internal::Threshold;

use super::ClientPort;
use super::throttle::Throttle;
use super::trace::RequestTrace;
use crate::platform::Platform;
use crate::sync::lock;
use crate::timer::with_timeout;

pub(super) struct Turns(Mutex<FairQueue<Option<Waker>>>);

/// A place in the queue, and then the permission to run. Dropping it gives up either.
pub(super) struct Turn<'a> {
    turns: &'a Turns,
    ticket: QueueTicket,
    pub(super) is_immediate: bool,
}

/// The sender and the size of a write.
pub(super) struct WriteDemand<'a> {
    pub(super) client: ClientKey,
    pub(super) account: &'a Account,
    pub(super) len: usize,
    /// The memory that the write needs once it is proposed, in bytes.
    pub(super) memory: usize,
}

impl Turns {
    pub(super) fn new(window: usize) -> Self {
        Self(Mutex::new(FairQueue::new(window)))
    }

    pub(super) fn join(&self, client: ClientKey, cost: usize) -> Turn<'_> {
        let (ticket, is_immediate) = lock(&self.0).push(client, cost);
        Turn { turns: self, ticket, is_immediate }
    }
}

impl Turn<'_> {
    pub(super) async fn wait(&self) {
        poll_fn(|cx| {
            let mut queue = lock(&self.turns.0);
            let Some(waker) = queue.waker(&self.ticket) else { return Poll::Ready(()) };
            *waker = Some(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut woken = Vec::new();
        lock(&self.turns.0).remove(&self.ticket, |waker| woken.extend(waker));
        woken.into_iter().for_each(Waker::wake);
    }
}

impl WriteDemand<'_> {
    fn fits(&self) -> bool {
        self.memory == 0 || self.account.responses().fits_write(self.memory)
    }
}

impl<P: Platform> ClientPort<P> {
    /// Sends a write that is ready `now` to the node, once it has its turn and its memory.
    pub(super) async fn write_in_turn(
        &self,
        now: Instant,
        request: Request,
        demand: WriteDemand<'_>,
        trace: &mut RequestTrace<'_, P>,
    ) -> Response {
        let turn = self.writes.join(demand.client, write_cost(demand.len));
        if turn.is_immediate && demand.fits() {
            return self.write_now(now, request, &demand, trace).await;
        }
        self.shared.thresholds.mark_if(Threshold::WindowBytesPerInput, !turn.is_immediate);
        let delayed = async {
            let turn = {
                let _throttled = trace.throttled();
                self.wait_for_turn(turn, &demand).await
            };
            let started = self.platform.mono();
            let response = self.write_now(started, request, &demand, trace).await;
            // A refusal says nothing about the latency of the log.
            if !matches!(response, Response::Failed(_)) {
                lock(&self.writes.0).record_latency(&turn.ticket, started, self.platform.mono());
            }
            response
        };
        let timeout = self.shared.options.request_timeout;
        let response = Box::pin(with_timeout(&self.platform, timeout, delayed)).await;
        response.unwrap_or(Response::Failed(RequestFailure::TimedOut))
    }

    async fn wait_for_turn<'a>(&'a self, mut turn: Turn<'a>, demand: &WriteDemand<'_>) -> Turn<'a> {
        loop {
            let waiter = demand.account.charge_waiter();
            turn.wait().await;
            if demand.fits() {
                return turn;
            }
            // Memory may be short because this client does not read. Others must not wait for that.
            drop((turn, waiter));
            drop(Throttle::unlimited(&self.platform).wait(|| demand.fits()).await);
            turn = self.writes.join(demand.client, write_cost(demand.len));
        }
    }

    async fn write_now(
        &self,
        now: Instant,
        request: Request,
        demand: &WriteDemand<'_>,
        trace: &mut RequestTrace<'_, P>,
    ) -> Response {
        let _memory = (demand.memory > 0).then(|| demand.account.responses().charge(demand.memory));
        trace.update(|record| record.begin_wait(now));
        self.send_to_node_since(now, request).await
    }
}
