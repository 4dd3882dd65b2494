//! Serves the status page, and surveys all members for its report.

use std::sync::Arc;

use quorate_core::api::diagnosis::{SURVEY_PATHS, Survey};
use quorate_core::api::page::{self, MAX_SURVEY_URLS, PageResource, REPORT_TTL, SURVEY_TIMEOUT};
use quorate_core::api::{Route, discovery_service, route};
use quorate_core::base::http::{CallResponse, Method, Reply, RequestHead};
use quorate_core::base::time::Instant;
use quorate_core::interface::View;
use quorate_core::state::v2::auth::Access;
use tokio::sync::Mutex;

use super::ClientPort;
use crate::join;
use crate::outbound::get_all;
use crate::platform::{ConnectInfo, Platform};

/// The latest report and its creation time. The lock is held during a survey, so that concurrent
/// requests share one survey.
#[derive(Clone, Default)]
pub(super) struct ReportCache(Arc<Mutex<Option<(Instant, Reply)>>>);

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
        match resource {
            PageResource::Page => Ok(page::page()),
            PageResource::Report => Ok(self.status_report().await),
        }
    }

    /// Returns the cached report, or a new one if it has expired.
    async fn status_report(&self) -> Reply {
        loop {
            let mut last = Arc::clone(&self.report_cache.0).lock_owned().await;
            let now = self.platform.mono();
            if let Some((_, reply)) = last.as_ref().filter(|(at, _)| now.since(*at) < REPORT_TTL) {
                return reply.clone();
            }
            // The survey continues if this client disconnects: other clients may be waiting for it.
            let port = self.clone();
            self.tasks.spawn(&self.platform, async move {
                let reply = port.survey().await;
                *last = Some((port.platform.mono(), reply));
            });
        }
    }

    /// Queries all members concurrently. The local member is queried without a connection.
    async fn survey(&self) -> Reply {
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
                return page::report(&survey.report(now), view.and_then(|view| view.member), now);
            }
            let queries = urls.iter().map(|url| async {
                if self_urls.contains(url) {
                    return self.local_responses().await;
                }
                get_all(&self.platform, &self.tasks, url, &SURVEY_PATHS, SURVEY_TIMEOUT).await
            });
            let responses = join::join_all(queries).await;
            for (url, response) in urls.iter().zip(responses) {
                survey.answered(url, response);
            }
        }
    }

    /// Returns this member's responses to the survey requests.
    async fn local_responses(&self) -> Vec<Result<CallResponse, String>> {
        let mut responses = Vec::new();
        for path in SURVEY_PATHS {
            let head = RequestHead {
                method: Method::Get,
                path: path.to_owned(),
                query: String::new(),
                headers: Vec::new(),
            };
            let responding = async {
                match route(&head) {
                    Route::Resource(resource) => {
                        Ok(resource.reply(&*self.wait_for_view(|_| true).await?))
                    }
                    Route::Variables => self.handle_debug_vars().await,
                    Route::Metrics => self.handle_metrics().await,
                    Route::Progress => self.handle_progress().await,
                    _ => Err(page::disabled()),
                }
            };
            let (Ok(reply) | Err(reply)) = responding.await;
            responses.push(Ok(discovery_service::to_response(reply)));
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
