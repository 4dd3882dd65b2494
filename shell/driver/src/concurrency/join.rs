//! Awaits several futures concurrently in one task.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

/// Runs all futures, and returns their results in order.
pub async fn join_all<T>(futures: impl Iterator<Item = impl Future<Output = T>>) -> Vec<T> {
    let mut running: Vec<(Option<Pin<Box<_>>>, Option<T>)> =
        futures.map(|future| (Some(Box::pin(future)), None)).collect();
    poll_fn(|cx| {
        for (future, result) in &mut running {
            let Some(pending) = future else { continue };
            if let Poll::Ready(output) = pending.as_mut().poll(cx) {
                *future = None;
                *result = Some(output);
            }
        }
        let is_done = running.iter().all(|(future, _)| future.is_none());
        if is_done { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    running.into_iter().filter_map(|(_, result)| result).collect()
}
