//! Serves the status page, and surveys all members for its report.

use quorate_core::api::diagnosis::{STATUS_PATHS, Survey};
use quorate_core::api::page::{self, MAX_SURVEY_URLS, PageResource, REPORT_TTL, SURVEY_TIMEOUT};
use quorate_core::api::{Route, discovery_service, route, usage};
use quorate_core::base::http::{CallResponse, Method, Reply, RequestHead};
use quorate_core::interface::View;
use quorate_core::internal::{CallError, record_survey_results};
use quorate_core::state::v2::auth::Access;

use super::ClientPort;
use crate::join;
use crate::outbound::get_all;
use crate::platform::{ConnectInfo, Platform};
use crate::timer::with_timeout;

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
        if !self.shared.options.limits.status_page {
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

    /// Queries all members concurrently. The local member is queried without a connection. The
    /// others get no password, so with auth on they withhold their usage.
    async fn survey(&self) -> StatusReplies {
        let view = self.shared.published.view();
        let self_urls = view.as_deref().map(local_urls).unwrap_or_default();
        let mut survey = Survey::new(&self_urls);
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
            let queries = urls.iter().map(|url| async {
                if self_urls.contains(url) {
                    return self.local_responses().await;
                }
                get_all(&self.platform, &self.tasks, url, &STATUS_PATHS, SURVEY_TIMEOUT).await
            });
            let responses = join::join_all(queries).await;
            for (url, response) in urls.iter().zip(responses) {
                record_survey_results(&mut survey, url, response);
            }
        }
    }

    /// Returns this member's responses to the survey requests.
    async fn local_responses(&self) -> Vec<Result<CallResponse, CallError>> {
        let mut responses = Vec::new();
        for path in STATUS_PATHS {
            let head = RequestHead {
                method: Method::Get,
                path: path.to_owned(),
                query: String::new(),
                headers: Vec::new(),
            };
            let responding = async {
                match route(&head) {
                    Route::Resource(resource) => {
                        let (resource, view) = self.resolve_resource(resource).await?;
                        Ok(resource.reply(&view))
                    }
                    Route::Variables => self.handle_debug_vars().await,
                    Route::Metrics => self.handle_metrics().await,
                    Route::Progress => self.handle_progress().await,
                    _ if usage::is_requested(&head) => Ok(self.usage().await.reply()),
                    _ => Err(page::disabled()),
                }
            };
            responses.push(match with_timeout(&self.platform, SURVEY_TIMEOUT, responding).await {
                Some(Ok(reply) | Err(reply)) => Ok(discovery_service::to_response(reply)),
                None => Err(format!("no response within {SURVEY_TIMEOUT:?}").into()),
            });
        }
        responses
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
