//! What a member reports about itself: statistics, metrics, the state of the process, its log.

use quorate_core::api::status::{self, ProcessInfo};
use quorate_core::api::v2::stats::{StatsResource, StatsSources};
use quorate_core::api::{log_level, progress};
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::interface::condition::MemberCondition;
use quorate_core::interface::{Request, Response, View};

use super::port::ClientPort;
use crate::http::Incoming;
use crate::metrics::{METRICS_CONTENT_TYPE, ScrapeInput};
use crate::platform::{ConnectInfo, Platform};

impl<P: Platform> ClientPort<P> {
    /// `/v2/stats`
    pub(super) async fn handle_stats(&self, resource: StatsResource) -> Result<Reply, Reply> {
        let view = self.wait_for_view(|_| true).await?;
        let stats = self.shared.metrics.stats();
        let (watchers, now) = (self.open_watches(), self.platform.now());
        Ok(resource.reply(StatsSources { view: &view, stats: &stats, watchers, now }))
    }

    /// `/quorate/members`
    pub(super) async fn handle_progress(&self) -> Result<Reply, Reply> {
        let view = self.wait_for_view(|_| true).await?;
        // Others have no answer. A member that waits for its cluster would keep the client waiting.
        let is_leader = view.leader.is_some() && view.leader == view.member;
        let response = if is_leader {
            self.send_to_node(Request::Progress).await
        } else {
            Response::Progress(None)
        };
        let view = self.wait_for_view(|_| true).await?;
        Ok(progress::reply(&response, &view, &self.shared.metrics.stats()))
    }

    /// `/metrics`
    pub(super) async fn handle_metrics(&self) -> Result<Reply, Reply> {
        let view = self.wait_for_view(|_| true).await?;
        let headers = vec![("Content-Type", METRICS_CONTENT_TYPE.to_owned())];
        Ok(Reply { status: 200, headers, body: self.metrics_text(&view).into() })
    }

    /// The metrics as text.
    pub(crate) fn metrics_text(&self, view: &View) -> String {
        let (watchers, process) = (self.open_watches(), self.platform.vitals());
        let quota = self.shared.options.v3.quota;
        self.shared.metrics.encode(&ScrapeInput {
            view,
            watchers,
            process,
            quota,
            budget: &self.shared.budget,
        })
    }

    /// `/debug/vars`
    pub(super) async fn handle_debug_vars(&self) -> Result<Reply, Reply> {
        let view = self.wait_for_view(|_| true).await?;
        let stats = self.platform.vitals().unwrap_or_default();
        let process = ProcessInfo {
            command_line: &self.shared.options.command_line,
            memory: stats.resident_bytes,
            descriptors: stats.descriptors_max,
        };
        let metrics = &self.shared.metrics;
        let condition = MemberCondition {
            recent: Some(metrics.recent(self.platform.mono())),
            ..metrics.stats().condition(self.platform.surroundings().await)
        };
        let openings = self.shared.exposure.openings(&view);
        Ok(status::variables_with_openings(&view, process, Some(&condition), &openings))
    }

    /// `/config/local/log`
    pub(super) async fn handle_log_level(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        // The member need not be ready: the log level may be needed because it finds no quorum.
        self.require_root(head, caller, View::knows_users).await?;
        let body = self.read_body(body, log_level::BODY_LIMIT).await?;
        self.platform.log_at(log_level::parse(&body)?);
        Ok(log_level::no_content())
    }
}
