//! Moves the tasks of the peer links off the event loop's thread while they carry much data.
//!
//! On that thread, a message costs no wake-up of another one, which is most of the cost of a small
//! message. But the thread bounds the throughput, so encryption and socket calls leave it under load.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use quorate_core::base::time::Instant;
use tokio::runtime::{Builder, Handle, Runtime};

use crate::threads;

/// The period over which the traffic is measured.
const PERIOD: Duration = Duration::from_millis(100);

/// The bytes in one period from which the links are busy. They stay so down to half of that.
const BUSY_BYTES: usize = 2 << 20;

/// The clients' threads are not used, because no client may delay a heartbeat. `None` if the system
/// refuses more threads: the links then stay with the event loop, which is only slower.
static PEER_POOL: LazyLock<Option<Runtime>> = LazyLock::new(|| {
    threads::build(Builder::new_multi_thread().worker_threads(2).thread_name("peers")).ok()
});

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The traffic on the peer streams of one member.
#[derive(Debug, Default)]
pub(super) struct PeerTraffic {
    /// The start of the current period, and the bytes since then.
    period: Mutex<(Instant, usize)>,
    is_busy: AtomicBool,
}

impl PeerTraffic {
    pub(super) fn record(&self, now: Instant, bytes: usize) {
        let mut period = self.period.lock().unwrap_or_else(PoisonError::into_inner);
        period.1 += bytes;
        if now >= period.0 + PERIOD {
            let limit = if self.is_busy() { BUSY_BYTES / 2 } else { BUSY_BYTES };
            self.is_busy.store(period.1 >= limit, Ordering::Relaxed);
            *period = (now, 0);
        }
    }

    fn is_busy(&self) -> bool {
        self.is_busy.load(Ordering::Relaxed)
    }

    /// Runs a task on the event loop's runtime `home` or on the peers' threads, as the traffic demands.
    pub(super) fn spawn(self: &Arc<Self>, home: &Handle, mut task: Task) {
        let is_away = self.is_busy();
        let pool = if is_away { PEER_POOL.as_ref() } else { None };
        let runtime = pool.map_or(home, Runtime::handle);
        let (traffic, home) = (Arc::clone(self), home.clone());
        drop(runtime.spawn(async move {
            let must_move = poll_fn(|cx| {
                if traffic.is_busy() != is_away {
                    return Poll::Ready(true);
                }
                // Sockets and timers belong to the event loop's runtime, to which the task returns.
                let _home = is_away.then(|| home.enter());
                task.as_mut().poll(cx).map(|()| false)
            });
            if must_move.await {
                traffic.spawn(&home, task);
            }
        }));
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::{mpsc, oneshot};

    use super::*;

    #[tokio::test]
    async fn task_leaves_the_event_loop_only_while_the_links_are_busy() {
        let traffic = Arc::new(PeerTraffic::default());
        let (ask, mut asked) = mpsc::unbounded_channel::<oneshot::Sender<_>>();
        let task = async move {
            while let Some(reply) = asked.recv().await {
                tokio::time::sleep(Duration::from_millis(1)).await;
                reply.send(std::thread::current().id()).unwrap();
            }
        };
        traffic.spawn(&Handle::current(), Box::pin(task));
        let mut now = Instant::default();
        for (bytes, is_away) in
            [(BUSY_BYTES - 1, false), (BUSY_BYTES, true), (BUSY_BYTES / 2, true), (1, false)]
        {
            now = now + PERIOD;
            traffic.record(now, bytes);
            let (reply, thread) = oneshot::channel();
            ask.send(reply).unwrap();
            assert_eq!(thread.await.unwrap() != std::thread::current().id(), is_away, "{bytes}");
        }
    }
}
