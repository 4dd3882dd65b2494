//! Asks every member of a cluster about itself, for `status` and `member can-stop`.
//!
//! [`quorate_core::api::diagnosis`] chooses the URLs to query, and evaluates the responses.

mod member_list;

use quorate_core::api::diagnosis::relay::{RELAY_PATH, RelayedReport};
use quorate_core::api::diagnosis::survey::{
    record_peer_report, record_survey_results, take_relay_urls,
};
use quorate_core::api::diagnosis::{STATUS_PATHS, Survey};
use quorate_core::base::http::CallResponse;
use quorate_core::base::http::call_error::CallError;
use quorate_shell::Platform;
use quorate_shell::join::join_all;

use crate::net::{ClusterClient, Request, basic_auth};
use crate::settings::Settings;

/// A user's name and password.
pub(crate) type User<'a> = Option<(&'a str, &'a str)>;

/// Queries all members concurrently.
pub(crate) async fn survey<P: Platform>(
    cluster: &ClusterClient<P>,
    settings: &Settings,
    user: User<'_>,
) -> Survey {
    let mut survey = Survey::new(&cluster.urls());
    loop {
        let urls = survey.next_urls();
        if urls.is_empty() {
            let Some(url) = survey.next_v3_url() else {
                add_peer_reports(cluster, &mut survey).await;
                return survey;
            };
            let user = user.filter(|_| !cluster.is_downgrade(&url));
            let list = member_list::fetch(cluster.platform(), settings, &url, user).await;
            survey.record_member_list(&url, list);
        }
        let queries = urls.iter().map(|url| query_member(cluster, url, user));
        let responses = join_all(queries).await;
        for (url, response) in urls.iter().zip(responses) {
            record_survey_results(&mut survey, url, response);
        }
    }
}

/// Asks the members that have responded about those that have not.
async fn add_peer_reports<P: Platform>(cluster: &ClusterClient<P>, survey: &mut Survey) {
    // The response may wait for a peer that is down, so only the total timeout applies.
    let request = Request { long_poll: true, ..Request::get(RELAY_PATH) };
    let urls = take_relay_urls(survey);
    let responses = join_all(urls.iter().map(|url| cluster.send_to(url, &request))).await;
    for report in responses.iter().flatten().flat_map(RelayedReport::parse_all) {
        record_peer_report(survey, &report);
    }
}

/// Requests all survey paths from one URL concurrently, because some responses may be slow.
async fn query_member<P: Platform>(
    cluster: &ClusterClient<P>,
    url: &str,
    user: User<'_>,
) -> Vec<Result<CallResponse, CallError>> {
    // The users of both APIs log in with basic authentication here.
    let token = user.map(|(name, password)| basic_auth(name, password));
    let requests = STATUS_PATHS.map(|path| Request { token: token.clone(), ..Request::get(path) });
    join_all(requests.iter().map(|request| cluster.send_to(url, request))).await
}
