//! Runs work that may block on one of tokio's thread pools.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tracing::warn;

use crate::panics;

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Work that runs at most once, however often it was queued.
type Work = Arc<Mutex<Option<Box<dyn FnOnce() + Send>>>>;

/// Starts `work` on the pool of `runtime`. The future returns its result, or resumes its panic.
///
/// tokio panics if a pool has no thread, and the system refuses one. A limit such as `pids.max` is no
/// bug and may pass, so it must not end the process. The work waits for a thread instead.
pub(super) fn run<T, F>(runtime: &Handle, work: F) -> impl Future<Output = T> + Send + use<T, F>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let (sender, result) = oneshot::channel();
    let work = move || drop(sender.send(catch_unwind(AssertUnwindSafe(work))));
    let queued = queue(runtime.clone(), Box::new(work));
    async move {
        queued.await;
        match result.await {
            Ok(Ok(result)) => result,
            // The hook has ended the process, unless the work has met a damaged value.
            Ok(Err(panic)) => resume_unwind(panic),
            // The runtime is shutting down, and will drop this task too.
            Err(_) => std::future::pending().await,
        }
    }
}

/// Tries to queue `work` at once. The future resolves when that has succeeded.
fn queue(runtime: Handle, work: Box<dyn FnOnce() + Send>) -> impl Future<Output = ()> + Send {
    let work: Work = Arc::new(Mutex::new(Some(work)));
    let try_queue = move || {
        let work = Arc::clone(&work);
        let run_once = move || {
            let work = work.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(work) = work {
                work();
            }
        };
        panics::catch_expected(|| runtime.spawn_blocking(run_once)).is_ok()
    };
    let mut is_queued = try_queue();
    if !is_queued {
        warn!(
            event = "thread_limit",
            "cannot start a thread, so a request or a task waits; raise pids.max, TasksMax= or ulimit -u"
        );
    }
    async move {
        while !is_queued {
            tokio::time::sleep(RETRY_DELAY).await;
            is_queued = try_queue();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::runtime::Builder;

    use super::*;

    #[tokio::test]
    async fn work_waits_while_no_thread_can_start() {
        // A name is chosen for each new thread, so this fails the first attempt.
        let attempts = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&attempts);
        let name = move || {
            assert!(counter.fetch_add(1, Ordering::Relaxed) >= 1, "no thread is left");
            "worker".to_owned()
        };
        let pool = Builder::new_current_thread().thread_name_fn(name).build().unwrap();
        assert_eq!(run(pool.handle(), || 7).await, 7);
        assert_eq!(attempts.load(Ordering::Relaxed), 2);
        pool.shutdown_background();
    }
}
