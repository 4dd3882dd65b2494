//! Builds this member's report for its peers, and collects theirs.

use std::time::Duration;

use quorate_core::api::diagnosis::relay::{
    PeerSurvey, RelayedReport, report_reply, reported_paths,
};
use quorate_core::api::page::{self, SURVEY_TIMEOUT};
use quorate_core::api::{Route, discovery_service, route, usage};
use quorate_core::base::http::call_error::CallError;
use quorate_core::base::http::{Call, CallResponse, Method, Reply, RequestHead};
use quorate_core::base::tls::TlsRole;
use tokio::sync::oneshot;

use super::ClientPort;
use crate::concurrency::join::join_all;

use crate::concurrency::timer::with_timeout;
use crate::platform::Platform;

/// Maximum number of concurrent surveys of the peers. Any client can cause one.
pub(super) const MAX_PEER_SURVEYS: usize = 32;

/// Less than [`SURVEY_TIMEOUT`], so that a report arrives even if the member's health check hangs.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

impl<P: Platform> ClientPort<P> {
    /// Returns this member's report. The peer port shares the thread of the event loop, so the
    /// report is built on those of the clients. `None` if the member stops meanwhile.
    pub(crate) async fn own_report(&self) -> Option<Reply> {
        let access = self.shared.peer_access(&self.platform);
        let paths = self.shared.published.with_view(|view| reported_paths(access, view))?;
        let (sender, receiver) = oneshot::channel();
        let port = self.clone();
        self.tasks.spawn_cancelable(&self.platform, async move {
            drop(sender.send(report_reply(port.local_responses(paths).await)));
        });
        receiver.await.ok()
    }

    /// Asks all peers for their reports.
    pub(super) async fn peer_reports(&self) -> Vec<RelayedReport> {
        let _permit = self.peer_surveys.acquire().await;
        let Some(mut survey) = self.shared.published.with_view(PeerSurvey::new) else {
            return Vec::new();
        };
        loop {
            let urls = survey.take_urls();
            if urls.is_empty() {
                return survey.into_reports();
            }
            let calls = Vec::from_iter(urls.iter().map(|(_, target)| {
                let call = Call::get(target.clone(), TlsRole::Peer, SURVEY_TIMEOUT);
                self.http.call(call)
            }));
            for ((url, _), result) in urls.into_iter().zip(join_all(calls.into_iter()).await) {
                survey.record(url, result.as_ref().ok());
            }
        }
    }

    /// Returns this member's responses to the survey requests.
    pub(super) async fn local_responses(
        &self,
        paths: &[&str],
    ) -> Vec<Result<CallResponse, CallError>> {
        let mut responses = Vec::new();
        for &target in paths {
            let (path, query) = target.split_once('?').unwrap_or((target, ""));
            let head = RequestHead {
                method: Method::Get,
                path: path.to_owned(),
                query: query.to_owned(),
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
            responses.push(
                match with_timeout(&self.platform, RESPONSE_TIMEOUT, responding).await {
                    Some(Ok(reply) | Err(reply)) => Ok(discovery_service::to_response(reply)),
                    None => Err(format!("no response within {RESPONSE_TIMEOUT:?}").into()),
                },
            );
        }
        responses
    }
}
