//! Lets a task that wakes itself continue at once, while a worker thread is idle.
//!
//! A connection wakes itself several times for each request, to let other tasks add to a batch. tokio
//! takes each of these for surplus work, and wakes an idle thread, even after its own `yield_now`. But
//! if a thread is idle, there are hardly any other tasks to wait for.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::SeqCst;
use std::task::{Context, Poll, Wake, Waker};

use tokio::runtime::Handle;

/// How often a task is polled in a row. It may be yielding between slices of long work.
const MAX_POLLS: usize = 3;

const RUNNING: u8 = 1;
const WOKEN: u8 = 2;

/// Holds back the wakeups that arrive while its task runs.
struct AbsorbingWaker {
    state: AtomicU8,
    task: Waker,
}

impl Wake for AbsorbingWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.state.fetch_or(WOKEN, SeqCst) & RUNNING == 0 {
            self.task.wake_by_ref();
        }
    }
}

/// Runs `future`. Spawn the result: its waker must not change.
pub(super) async fn absorb(mut future: Pin<Box<dyn Future<Output = ()> + Send>>) {
    let task = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
    let shared = Arc::new(AbsorbingWaker { state: AtomicU8::new(0), task });
    let waker = Waker::from(Arc::clone(&shared));
    poll_fn(|cx| {
        for _ in 0..MAX_POLLS {
            shared.state.swap(RUNNING, SeqCst);
            let result = future.as_mut().poll(&mut Context::from_waker(&waker));
            if shared.state.swap(0, SeqCst) & WOKEN == 0 || result.is_ready() {
                return result;
            }
            if !has_idle_worker() {
                break;
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

fn has_idle_worker() -> bool {
    let metrics = Handle::current().metrics();
    // The count is odd while the worker is parked.
    (0..metrics.num_workers()).any(|worker| metrics.worker_park_unpark_count(worker) % 2 == 1)
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_wakeup_is_lost() {
        const ROUNDS: u32 = 2000;
        let (sender, mut receiver) = mpsc::channel(1);
        std::thread::spawn(move || (0..ROUNDS).try_for_each(|it| sender.blocking_send(it)));
        let task = tokio::spawn(absorb(Box::pin(async move {
            for round in 0..ROUNDS {
                assert_eq!(receiver.recv().await, Some(round));
                let mut has_yielded = false;
                poll_fn(|cx| {
                    cx.waker().wake_by_ref();
                    if std::mem::replace(&mut has_yielded, true) {
                        Poll::Ready(())
                    } else {
                        Poll::Pending
                    }
                })
                .await;
            }
        })));
        let hang = std::time::Duration::from_secs(100);
        tokio::time::timeout(hang, task).await.expect("the task is woken").unwrap();
    }
}
