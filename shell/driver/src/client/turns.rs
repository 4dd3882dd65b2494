//! Lets requests wait for their turn in a [fair queue](quorate_core::api::fair_queue).

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

use quorate_core::api::budget::Account;
use quorate_core::api::fair_queue::{ClientKey, FairQueue, QueueTicket, write_cost};
use quorate_core::api::v3::cost;
use quorate_core::base::thresholds::Threshold;
use quorate_core::base::time::Instant;
use quorate_core::interface::{Request, RequestFailure, Response};

use super::ClientPort;
use super::trace::RequestTrace;
use crate::channels::node_client::Submitted;
use crate::concurrency::sync::lock;
use crate::concurrency::timer::with_timeout;
use crate::platform::Platform;

#[derive(Clone)]
pub(super) struct Turns(Arc<Mutex<FairQueue<Option<Waker>>>>);

/// A place in the queue, and then the permission to run. Dropping it gives up either.
pub(super) struct Turn {
    turns: Turns,
    ticket: QueueTicket,
    pub(super) is_immediate: bool,
}

/// The sender and the size of a write.
pub(super) struct WriteDemand<'a> {
    pub(super) client: ClientKey,
    pub(super) account: &'a Account,
    pub(super) len: usize,
    /// The cost of the keys that it visits.
    pub(super) work: usize,
}

impl Turns {
    pub(super) fn new(queue: FairQueue<Option<Waker>>) -> Self {
        Self(Arc::new(Mutex::new(queue)))
    }

    pub(super) fn join(&self, client: ClientKey, cost: usize) -> Turn {
        let (ticket, is_immediate) = lock(&self.0).push(client, cost);
        Turn { turns: self.clone(), ticket, is_immediate }
    }
}

impl Turn {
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

impl Drop for Turn {
    fn drop(&mut self) {
        let mut woken = Vec::new();
        lock(&self.turns.0).remove(&self.ticket, |waker| woken.extend(waker));
        woken.into_iter().for_each(Waker::wake);
    }
}

impl WriteDemand<'_> {
    fn cost(&self) -> usize {
        write_cost(self.len.saturating_add(self.work))
    }

    /// Whether the log's queue charges less than the work.
    fn is_costly(&self) -> bool {
        self.work > self.cost()
    }
}

/// The turns of a write: in the log's queue, and in that of costly writes.
type WriteTurns = (Turn, Option<Turn>);

/// A write that the node has. If its client gives up, it may be in the log already. So it keeps its
/// turns until the node responds, or a client that cancels and retries would fill the log.
struct SubmittedWrite<'a, P: Platform> {
    port: &'a ClientPort<P>,
    pending: Option<(Submitted<'a>, WriteTurns)>,
}

impl<P: Platform> Drop for SubmittedWrite<'_, P> {
    fn drop(&mut self) {
        let port = self.port;
        // Without a leader, the node can still withdraw the write.
        if let Some((submitted, turns)) = self.pending.take()
            && port.shared.published.with_view(|view| view.leader.is_some()) == Some(true)
        {
            let settled = submitted.abandon();
            port.tasks.spawn_cancelable(&port.platform, async move {
                settled.await;
                drop(turns);
            });
        }
    }
}

impl<P: Platform> ClientPort<P> {
    /// Sends a write that is ready `now` to the node, once it has its turn.
    pub(super) async fn write_in_turn(
        &self,
        now: Instant,
        request: Request,
        demand: WriteDemand<'_>,
        trace: &mut RequestTrace<'_, P>,
    ) -> Response {
        let mut turn =
            (!demand.is_costly()).then(|| self.writes.join(demand.client, demand.cost()));
        if let Some(turn) = turn.take_if(|turn| turn.is_immediate) {
            return self.write_now(now, request, (turn, None), trace).await.0;
        }
        self.shared.thresholds.mark_if(Threshold::WindowBytesPerInput, turn.is_some());
        let delayed = async {
            let turns = {
                let _throttled = trace.throttled();
                self.wait_for_turns(turn, &request, demand).await
            };
            let started = self.platform.mono();
            let (response, turns) = self.write_now(started, request, turns, trace).await;
            // Neither a refusal nor a costly write says anything about the latency of the log.
            if let Some((turn, None)) = turns
                && !matches!(response, Response::Failed(_))
            {
                lock(&self.writes.0).record_latency(&turn.ticket, started, self.platform.mono());
            }
            response
        };
        let timeout = self.shared.options.request_timeout;
        let response = Box::pin(with_timeout(&self.platform, timeout, delayed)).await;
        response.unwrap_or(Response::Failed(RequestFailure::TimedOut))
    }

    async fn wait_for_turns(
        &self,
        mut turn: Option<Turn>,
        request: &Request,
        mut demand: WriteDemand<'_>,
    ) -> WriteTurns {
        let _waiter = demand.account.charge_waiter();
        loop {
            let is_costly =
                self.shared.thresholds.mark_if(Threshold::KeyCostBytes, demand.is_costly());
            let costly = is_costly.then(|| self.costly_writes.join(demand.client, demand.work));
            if let Some(costly) = &costly {
                costly.wait().await;
            }
            let turn =
                turn.take().unwrap_or_else(|| self.writes.join(demand.client, demand.cost()));
            turn.wait().await;
            // Its ranges may have grown while the write has waited.
            match self.current_work(request) {
                Some(work) if work / 2 > demand.work.max(demand.cost()) => demand.work = work,
                _ => return (turn, costly),
            }
        }
    }

    fn current_work(&self, request: &Request) -> Option<usize> {
        let Request::V3(request) = request else { return None };
        self.shared.published.with_view(|view| cost::work(request, view).0)
    }

    async fn write_now(
        &self,
        now: Instant,
        request: Request,
        turns: WriteTurns,
        trace: &mut RequestTrace<'_, P>,
    ) -> (Response, Option<WriteTurns>) {
        trace.update(|record| record.begin_wait(now));
        let submitted = self.node.submit(Some(now), request).await;
        let mut write = SubmittedWrite { port: self, pending: None };
        let response = write.pending.insert((submitted, turns)).0.response().await;
        if matches!(response, Response::Failed(_)) {
            self.shared.metrics.registry.record_failed_proposal();
        }
        (response, write.pending.take().map(|(_, turns)| turns))
    }
}
