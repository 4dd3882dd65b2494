//! Decides whom to ask.

use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use super::report::{self, ClusterReport};
use super::responses::Responses;
use crate::base::http::CallResponse;
use crate::base::time::WallTime;

/// The paths to ask at each URL, in this order.
pub const SURVEY_PATHS: [&str; 6] =
    ["/v2/members", "/debug/vars", "/metrics", "/health", "/version", "/quorate/members"];

/// Asks the given endpoints, and then the members that those name.
#[derive(Clone, Debug)]
pub struct Survey {
    /// URLs that were handed out, or will be next.
    known: BTreeSet<String>,
    next: Vec<String>,
    results: Vec<EndpointResult>,
}

/// What became of one URL.
#[derive(Clone, Debug)]
pub(super) struct EndpointResult {
    pub(super) url: String,
    /// What it said, or why it did not answer.
    pub(super) outcome: Result<Responses, String>,
}

impl Survey {
    /// A survey that begins at these client URLs.
    pub fn new(endpoints: &[String]) -> Self {
        let mut survey = Self { known: BTreeSet::new(), next: Vec::new(), results: Vec::new() };
        endpoints.iter().for_each(|url| survey.add(url));
        survey
    }

    fn add(&mut self, url: &str) {
        let url = url.trim_end_matches('/');
        if self.known.insert(url.to_owned()) {
            self.next.push(url.to_owned());
        }
    }

    /// The URLs to ask now, all at once. Once there are none, the [report](Self::report) is
    /// complete.
    pub fn next_urls(&mut self) -> Vec<String> {
        core::mem::take(&mut self.next)
    }

    /// Takes the answers of a URL to [`SURVEY_PATHS`], or why there is none. A member that has answered any
    /// of them is there.
    pub fn answered(&mut self, url: &str, replies: Vec<Result<CallResponse, String>>) {
        let mut outcome = Err("no answer".to_owned());
        for (path, response) in SURVEY_PATHS.iter().zip(replies) {
            match (response, &mut outcome) {
                (Ok(response), Ok(responses)) => Responses::record(responses, path, &response),
                (Ok(response), Err(_)) => {
                    let mut responses = Responses::default();
                    responses.record(path, &response);
                    outcome = Ok(responses);
                }
                (Err(cause), Err(first)) if first == "no answer" => *first = cause,
                (Err(_), _) => {}
            }
        }
        if let Ok(responses) = &outcome {
            let urls = responses.members.iter().flat_map(|member| &member.client_urls);
            urls.for_each(|url| self.add(url));
        }
        self.results.push(EndpointResult { url: url.to_owned(), outcome });
    }

    /// The condition of the cluster at the time `now`.
    pub fn report(&self, now: WallTime) -> ClusterReport {
        report::build(&self.results, now)
    }
}
