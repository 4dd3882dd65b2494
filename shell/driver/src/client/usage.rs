//! Serves `/quorate/usage`: the largest prefixes, the busiest clients and the slow requests.

use std::time::Duration;

use quorate_core::api::page;
use quorate_core::api::usage::{self, Activity, PrefixSize, Usage};
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::interface::View;
use quorate_core::state::v2::auth::Access;

use super::ClientPort;
use crate::platform::{ConnectInfo, Platform};

/// The shortest time for which a result is reused.
const MIN_TTL: Duration = Duration::from_secs(1);
/// The longest time for which a result is reused.
const MAX_TTL: Duration = Duration::from_secs(120);
/// A result is reused for this many times as long as it took, so it costs at most 0.5 % of a CPU.
const TTL_FACTOR: u32 = 200;

impl<P: Platform> ClientPort<P> {
    /// Handles `/quorate/usage`.
    pub(super) async fn handle_usage(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        let view = self.wait_for_view(View::knows_users).await?;
        if !self.may_see_usage(head, caller, &view).await? {
            return Err(page::unauthorized());
        }
        Ok(self.usage().await.reply())
    }

    /// The usage names keys and users of both APIs. So, like a backup, it needs root in each API
    /// that has auth on.
    pub(super) async fn may_see_usage(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        view: &View,
    ) -> Result<bool, Reply> {
        Ok(self.has_access(head, caller, view, Access::Root).await?
            && self.is_v3_root(head, caller, view).await?)
    }

    pub(super) async fn usage(&self) -> Usage {
        let largest = self.prefix_cache.get(self, Self::find_largest_prefixes).await;
        let activity = self.activity_cache.get(self, Self::summarize_activity).await;
        let slow = self.shared.metrics.requests.slow_requests(self.platform.wall());
        Usage::new(largest, activity, slow)
    }

    async fn find_largest_prefixes(self) -> (Vec<PrefixSize>, Duration) {
        let view = self.shared.published.view();
        self.run_for_cache(move || view.as_deref().map(usage::largest_prefixes).unwrap_or_default())
            .await
    }

    async fn summarize_activity(self) -> (Option<Activity>, Duration) {
        let sample = self.shared.metrics.requests.sample();
        let now = self.platform.mono();
        self.run_for_cache(move || Some(sample?.summarize(now))).await
    }

    /// Runs `work` outside the event loop. Returns its result, and a TTL in proportion to its cost.
    async fn run_for_cache<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> (T, Duration) {
        let platform = self.platform.clone();
        let timed = move || {
            let started = platform.mono();
            let result = work();
            (result, (platform.mono().since(started) * TTL_FACTOR).clamp(MIN_TTL, MAX_TTL))
        };
        self.platform.run_blocking(timed).await
    }
}
