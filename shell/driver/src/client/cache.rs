//! Shares an expensive result among all clients that ask for it at about the same time.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::base::time::Instant;
use tokio::sync::Mutex;

use super::ClientPort;
use crate::platform::Platform;

/// The latest result and its expiry time. The lock is held while a new one is computed.
pub(super) struct ResultCache<T>(Arc<Mutex<Option<(Instant, T)>>>);

impl<T> Default for ResultCache<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Clone + Send + 'static> ResultCache<T> {
    /// Returns the cached result, or a new one if it has expired. `compute` also returns the TTL.
    pub(super) async fn get<P: Platform, F>(
        &self,
        port: &ClientPort<P>,
        compute: impl Fn(ClientPort<P>) -> F,
    ) -> T
    where
        F: Future<Output = (T, Duration)> + Send + 'static,
    {
        loop {
            let mut last = Arc::clone(&self.0).lock_owned().await;
            let now = port.platform.mono();
            if let Some((_, result)) = last.as_ref().filter(|(expiry, _)| now < *expiry) {
                return result.clone();
            }
            // The computation continues if this client disconnects: others may be waiting for it.
            let computing = compute(port.clone());
            let platform = port.platform.clone();
            port.tasks.spawn(&port.platform, async move {
                let (result, ttl) = computing.await;
                *last = Some((platform.mono() + ttl, result));
            });
        }
    }
}
