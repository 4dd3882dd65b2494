//! Serves the operational endpoints: statistics, metrics, process state and the log level.

use quorate_core::api::status::{self, MemberVariables, ProcessInfo};
use quorate_core::api::v2::stats::{StatsResource, StatsSources};
use quorate_core::api::{log_level, progress};
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::interface::condition::MemberCondition;
use quorate_core::interface::{Request, Response, View};

use super::ClientPort;
use crate::http::Incoming;
use crate::metrics::{METRICS_CONTENT_TYPE, ScrapeInput};
use crate::platform::{ConnectInfo, Platform};

impl<P: Platform> ClientPort<P> {
    /// Handles `/v2/stats`.
    pub(super) async fn handle_stats(&self, resource: StatsResource) -> Result<Reply, Reply> {
        let view = self.wait_for_view(|_| true).await?;
        let stats = self.shared.metrics.stats();
        let watchers = self.open_watches();
        let now = self.platform.now();
        Ok(resource.reply(StatsSources { view: &view, stats: &stats, watchers, now }))
    }

    /// Handles `/quorate/members`.
    pub(super) async fn handle_progress(&self) -> Result<Reply, Reply> {
        let view = self.wait_for_view(|_| true).await?;
        // Only the leader knows the replication progress. Other members do not query their node,
        // because a node that is still booting would block the client.
        let is_leader = view.leader.is_some() && view.leader == view.member;
        let response = if is_leader {
            self.send_to_node(Request::Progress).await
        } else {
            Response::Progress(None)
        };
        let view = self.wait_for_view(|_| true).await?;
        Ok(progress::reply(&response, &view, &self.shared.metrics.stats()))
    }

    /// Handles `/metrics`.
    pub(super) async fn handle_metrics(&self) -> Result<Reply, Reply> {
        let view = self.wait_for_view(|_| true).await?;
        let headers = vec![("Content-Type", METRICS_CONTENT_TYPE.to_owned())];
        Ok(Reply { status: 200, headers, body: self.metrics_text(&view).into() })
    }

    /// Renders the metrics in the Prometheus text format.
    pub(crate) fn metrics_text(&self, view: &View) -> String {
        if let Some(audit) = &self.shared.audit {
            self.shared.metrics.registry.record_audit_drops(audit.dropped());
        }
        let certificates = &self.platform.presented_certificates();
        self.shared.metrics.encode(&ScrapeInput {
            view,
            watchers: self.open_watches(),
            process: self.platform.vitals(),
            quota: self.shared.options.v3.quota,
            budget: &self.shared.budget,
            health: self.shared.metrics.health.report(view, certificates, self.platform.wall()),
            certificates,
        })
    }

    /// Handles `/debug/vars`.
    pub(super) async fn handle_debug_vars(&self) -> Result<Reply, Reply> {
        let view = self.wait_for_view(|_| true).await?;
        let stats = self.platform.vitals().unwrap_or_default();
        let process = ProcessInfo {
            command_line: &self.shared.options.command_line,
            memory: stats.resident_bytes,
            descriptors: stats.descriptors_max,
        };
        let metrics = &self.shared.metrics;
        let now = self.platform.mono();
        let stats = metrics.stats();
        let condition = MemberCondition {
            recent: Some(metrics.recent(now)),
            ..stats.condition(self.platform.surroundings().await)
        };
        let capacity = metrics.capacity.report(now, &view, self.shared.options.v3.quota);
        let mut health =
            metrics.health.report(&view, &condition.certificates, self.platform.wall());
        health.lockouts = metrics.refusals.report(now);
        let leader_losses = stats.leader_losses();
        let openings = Vec::from_iter(self.shared.peer_access(&self.platform).opening(&view));
        let mut variables = MemberVariables::default();
        variables.condition = Some(&condition);
        variables.capacity = Some(&capacity);
        variables.health = Some(&health);
        variables.leader_losses = &leader_losses;
        variables.openings = &openings;
        Ok(status::member_variables(&view, process, variables))
    }

    /// Handles `/config/local/log`.
    pub(super) async fn handle_log_level(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        // This does not wait for readiness: an operator may be debugging a lost quorum.
        self.require_root(head, caller, View::knows_users).await?;
        let body = self.read_body(body, log_level::BODY_LIMIT).await?;
        self.platform.log_at(log_level::parse(&body)?);
        Ok(log_level::no_content())
    }
}
