//! `status`: a one-screen report on whether the cluster is healthy, and if not, why.
//!
//! [`quorate_core::api::diagnosis`] chooses the URLs to query, and evaluates the responses.

mod render;

use std::time::Duration;

use quorate_core::api::diagnosis::{ClusterReport, SURVEY_PATHS, Survey};
use quorate_core::base::http::CallResponse;
use quorate_core::base::time::rfc3339::Rfc3339;
use quorate_shell::Platform;
use quorate_shell::join::join_all;
use tokio::time::sleep;

use super::CommandRun;
use crate::failure::{CliError, NOT_HEALTHY};
use crate::net::{ClusterClient, Request};

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// Clears the terminal, and moves the cursor to the top.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J\x1b[3J";

pub(crate) async fn run<P: Platform>(
    cluster: &ClusterClient<P>,
    run: &CommandRun<'_>,
) -> Result<(), CliError> {
    let json = run.args.is_set("json");
    let watch = run.args.is_set("watch");
    loop {
        let report = survey(cluster).await;
        let text = if json {
            let text = if watch {
                serde_json::to_string(&report)
            } else {
                serde_json::to_string_pretty(&report)
            };
            text.map_err(|error| CliError::new(format!("Error:  {error}\n")))? + "\n"
        } else {
            let now = cluster.platform().now().wall;
            if watch {
                run.console.send_escape(CLEAR_SCREEN);
                run.console
                    .println(Rfc3339(now.unix_nanos() / 1_000_000_000 * 1_000_000_000).to_string());
            }
            render::report(&report, now)
        };
        run.console.print(text);
        if !watch {
            let failure = CliError { status: NOT_HEALTHY, text: String::new() };
            let is_healthy = report.well;
            return if is_healthy { Ok(()) } else { Err(failure) };
        }
        sleep(REFRESH_INTERVAL).await;
    }
}

/// Queries all members concurrently.
async fn survey<P: Platform>(cluster: &ClusterClient<P>) -> ClusterReport {
    let mut survey = Survey::new(&cluster.urls());
    loop {
        let urls = survey.next_urls();
        if urls.is_empty() {
            return survey.report(cluster.platform().now().wall);
        }
        let queries = urls.iter().map(|url| query_member(cluster, url));
        let responses = join_all(queries).await;
        for (url, response) in urls.iter().zip(responses) {
            survey.answered(url, response);
        }
    }
}

/// Requests all survey paths from one URL concurrently, because some responses may be slow.
async fn query_member<P: Platform>(
    cluster: &ClusterClient<P>,
    url: &str,
) -> Vec<Result<CallResponse, String>> {
    let requests = SURVEY_PATHS.map(Request::get);
    join_all(requests.iter().map(|request| cluster.send_to(url, request))).await
}
