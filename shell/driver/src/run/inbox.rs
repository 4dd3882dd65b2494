//! The receiving ends of the [`Mailbox`], from which the event loop takes its inputs in batches.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;
use quorate_core::base::thresholds::{Threshold, Thresholds};
use quorate_core::interface::Input;
use quorate_core::raft::Message;
use quorate_core::state::cluster::identity::Introduction;
use tokio::sync::{Notify, mpsc};

use crate::channels::mailbox::{ClientRequest, Mailbox};
use crate::concurrency::timer::yield_now;

pub(super) struct Inbox {
    control: mpsc::UnboundedReceiver<Input>,
    peers: mpsc::Receiver<(Message, Introduction)>,
    clients: mpsc::Receiver<ClientRequest>,
    relay: Arc<WakeRelay>,
}

/// Wakes the event loop by way of a task among the connections. Woken directly, the loop's thread
/// would run an iteration for each request, while the connection is still parsing the next ones.
#[derive(Default)]
struct WakeRelay {
    due: Notify,
    event_loop: AtomicWaker,
}

impl Wake for WakeRelay {
    fn wake(self: Arc<Self>) {
        self.due.notify_one();
    }
}

pub(super) fn channels(capacity: usize) -> (Mailbox, Inbox) {
    let (control, controls) = mpsc::unbounded_channel();
    let (peers, messages) = mpsc::channel(capacity);
    let (clients, requests) = mpsc::channel(capacity);
    let mailbox = Mailbox { control, peers, clients };
    (
        mailbox,
        Inbox { control: controls, peers: messages, clients: requests, relay: Arc::default() },
    )
}

/// The inputs of one loop iteration.
#[derive(Default)]
pub(super) struct InputBatch {
    pub(super) control: Vec<Input>,
    pub(super) peers: Vec<(Message, Introduction)>,
    pub(super) clients: Vec<ClientRequest>,
}

impl Inbox {
    /// Returns the task through which client requests wake the event loop. It never ends.
    pub(super) fn relay_wakeups(&self) -> impl Future<Output = ()> + use<> {
        let relay = Arc::clone(&self.relay);
        async move {
            loop {
                relay.due.notified().await;
                // The other connections that are ready add their requests first.
                yield_now().await;
                relay.event_loop.wake();
            }
        }
    }

    /// Adds the ready inputs of all channels to `batch`. Returns false if the batch is still empty,
    /// in which case the next input wakes the task.
    pub(super) fn poll_batch(
        &mut self,
        cx: &mut Context<'_>,
        batch: &mut InputBatch,
        thresholds: &Thresholds,
    ) -> bool {
        // All three are polled, so that each can wake the task. A closed channel would look empty,
        // but none closes: the event loop holds a sender of each.
        receive(thresholds, Threshold::BatchInputs, |max| {
            self.control.poll_recv_many(cx, &mut batch.control, max)
        });
        receive(thresholds, Threshold::BatchInputs, |max| {
            self.peers.poll_recv_many(cx, &mut batch.peers, max)
        });
        self.relay.event_loop.register(cx.waker());
        let relay = Waker::from(Arc::clone(&self.relay));
        let cx = &mut Context::from_waker(&relay);
        receive(thresholds, Threshold::BatchRequests, |max| {
            self.clients.poll_recv_many(cx, &mut batch.clients, max)
        });
        !(batch.control.is_empty() && batch.peers.is_empty() && batch.clients.is_empty())
    }
}

/// Polls a channel for a batch of at most this `size`.
fn receive(thresholds: &Thresholds, size: Threshold, poll: impl FnOnce(usize) -> Poll<usize>) {
    let max = thresholds.get(size);
    thresholds.mark_if(size, poll(max) == Poll::Ready(max));
}
