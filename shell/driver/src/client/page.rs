//! Serves the status page, and surveys all members for its report.

use futures_util::future::join;
use quorate_core::api::diagnosis::survey::{record_peer_report, record_survey_results};
use quorate_core::api::diagnosis::{STATUS_PATHS, Survey};
use quorate_core::api::page::{self, MAX_SURVEY_URLS, PageResource, REPORT_TTL, SURVEY_TIMEOUT};
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::interface::View;
use quorate_core::state::v2::auth::Access;

use super::ClientPort;
use crate::concurrency::join::join_all;
use crate::outbound::get_all;
use crate::platform::{ConnectInfo, Platform};

/// The result of a survey, for root and for all other clients.
#[derive(Clone)]
pub(super) struct StatusReplies {
    with_usage: Reply,
    without_usage: Reply,
}

impl<P: Platform> ClientPort<P> {
    /// Handles `/quorate/status`, and `/` for browsers.
    pub(super) async fn handle_status_page(
        &self,
        resource: PageResource,
        head: &RequestHead,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        if !self.shared.exposure.status_page {
            return Err(page::disabled());
        }
        let view = self.wait_for_view(View::knows_users).await?;
        // The page shows cluster state common to both APIs, so either root user may see it.
        if page::needs_root(&view)
            && !self.is_v3_root(head, caller, &view).await?
            && !self.has_access(head, caller, &view, Access::Root).await?
        {
            return Err(page::unauthorized());
        }
        let may_see_usage = self.may_see_usage(head, caller, &view).await?;
        match resource {
            PageResource::Page if page::requests_login(head) && !may_see_usage => {
                Err(page::unauthorized())
            }
            PageResource::Page => Ok(page::page()),
            PageResource::Report => {
                let survey = |port: Self| async move { (port.survey().await, REPORT_TTL) };
                let replies = self.report_cache.get(self, survey).await;
                Ok(if may_see_usage { replies.with_usage } else { replies.without_usage })
            }
        }
    }

    /// Queries all members on their peer ports. Only those without a report there, such as etcd, are
    /// asked on their client ports. They get no password, so with auth on they withhold their usage.
    async fn survey(&self) -> StatusReplies {
        let view = self.shared.published.view();
        let self_urls = view.as_deref().map(local_urls).unwrap_or_default();
        let mut survey = Survey::new(&self_urls);
        let (own, reports) = join(self.local_responses(&STATUS_PATHS), self.peer_reports()).await;
        for url in survey.next_urls() {
            record_survey_results(&mut survey, &url, own.clone());
        }
        for report in reports {
            record_peer_report(&mut survey, &report);
        }
        let mut queried = 0;
        loop {
            let mut urls = survey.next_urls();
            urls.truncate(MAX_SURVEY_URLS.saturating_sub(queried));
            queried += urls.len();
            let now = self.platform.wall();
            if urls.is_empty() {
                let status = survey.status(now);
                let asked = view.and_then(|view| view.member);
                return StatusReplies {
                    with_usage: page::status(&status, asked, now),
                    without_usage: page::status(&status.without_usage(), asked, now),
                };
            }
            let queries = urls.iter().map(|url| {
                get_all(&self.platform, &self.tasks, url, &STATUS_PATHS, SURVEY_TIMEOUT)
            });
            let responses = join_all(queries).await;
            for (url, response) in urls.iter().zip(responses) {
                record_survey_results(&mut survey, url, response);
            }
        }
    }
}

/// Returns this member's advertised client URLs, or a placeholder if it has none yet.
fn local_urls(view: &View) -> Vec<String> {
    let member = view.member.and_then(|id| view.cluster.members.get(&id));
    let advertised = member.iter().flat_map(|member| &member.client_urls);
    let mut urls: Vec<String> =
        advertised.map(|url| url.trim_end_matches('/').to_owned()).collect();
    if urls.is_empty() {
        urls.push("this member".to_owned());
    }
    urls
}
