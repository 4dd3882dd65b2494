//! Lets members exchange their verdicts on the peer port, so that the status does not depend on
//! what its caller can reach.
//!
//! A member's *report* is its responses to the [`STATUS_PATHS`]. It serves that to its peers. On the
//! client port, it serves the reports that it has just collected from them.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::responses::{Responses, STATUS_PATHS, SURVEY_PATHS};
use crate::api::peer::access::PeerAccess;
use crate::base::http::call_error::CallError;
use crate::base::http::{CallResponse, Reply, reply};
use crate::interface::View;
use crate::peer::report::PEER_REPORT_PATH;

/// The reports of a member's peers, on the client port.
pub const RELAY_PATH: &str = "/quorate/reports";

/// Limits the calls that the member lists of peers can cause.
const MAX_URLS: usize = 64;

const CLUSTER_HEADER: &str = "x-etcd-cluster-id";

/// What a survey reads of one response.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct RelayedResponse {
    status: u16,
    cluster: Option<String>,
    body: String,
}

/// The result of asking one peer URL.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RelayedReport {
    /// The peer URL.
    pub url: String,
    /// Empty if no report has come, as from etcd and earlier releases.
    results: Vec<Result<RelayedResponse, String>>,
}

impl RelayedReport {
    /// Parses the response of [`RELAY_PATH`]. Any other response has no reports.
    pub fn parse_all(response: &CallResponse) -> Vec<Self> {
        serde_json::from_slice(&response.body).unwrap_or_default()
    }

    /// The reply of [`RELAY_PATH`].
    pub fn reply(reports: &[Self]) -> Reply {
        reply::json(200, serde_json::to_vec(reports).unwrap_or_default().into())
    }

    /// The results, as if the member had been asked at its client port.
    pub fn results(&self) -> Vec<Result<CallResponse, CallError>> {
        let restore = |RelayedResponse { status, cluster, body }| {
            let headers = Vec::from_iter(cluster.map(|id| (CLUSTER_HEADER.into(), id)));
            CallResponse { status, headers, body: body.into() }
        };
        self.results.iter().cloned().map(|it| it.map(restore).map_err(CallError::from)).collect()
    }

    /// `None` unless the report has the member's verdict.
    pub(super) fn responses(&self) -> Option<Responses> {
        let mut responses = Responses::parse(self.results()).ok()?;
        responses.withholds_usage |= responses.has_log() && self.results.len() < STATUS_PATHS.len();
        responses.vars.quorate.is_some().then_some(responses)
    }
}

/// The paths in this member's report. Any client and any caller of the peer port gets the report. So
/// it has the usage, which names keys and users, only if all of them may read the keys.
pub fn reported_paths(access: PeerAccess, view: &View) -> &'static [&'static str] {
    let is_open = view.knows_users() && !access.restricts_clients(view);
    if is_open { &STATUS_PATHS } else { &SURVEY_PATHS }
}

/// The reply of [`PEER_REPORT_PATH`], from the results of the [`reported_paths`].
pub fn report_reply(results: Vec<Result<CallResponse, CallError>>) -> Reply {
    let relay = |response: CallResponse| RelayedResponse {
        status: response.status,
        cluster: response.header(CLUSTER_HEADER).map(String::from),
        body: String::from_utf8_lossy(&response.body).into_owned(),
    };
    let results = results.into_iter().map(|it| it.map(relay).map_err(|error| error.message));
    reply::json(200, serde_json::to_vec(&Vec::from_iter(results)).unwrap_or_default().into())
}

/// Collects the reports of a member's peers, and of the members that only those know.
#[derive(Debug)]
pub struct PeerSurvey {
    cluster_id: String,
    known: BTreeSet<String>,
    next: Vec<String>,
    reports: Vec<RelayedReport>,
}

impl PeerSurvey {
    /// Starts at the peers in `view`.
    pub fn new(view: &View) -> Self {
        let urls = |is_local: bool| {
            let members =
                view.cluster.iter().filter(move |it| (Some(it.id) == view.member) == is_local);
            members.flat_map(|member| &member.peer_urls).map(|url| String::from(url.as_str()))
        };
        Self {
            cluster_id: view.cluster_id.map(|id| id.to_string()).unwrap_or_default(),
            known: urls(true).chain(urls(false)).collect(),
            next: urls(false).collect(),
            reports: Vec::new(),
        }
    }

    /// Takes the peer URLs to ask concurrently, each with the URL of the request. Empty at the end.
    pub fn take_urls(&mut self) -> Vec<(String, String)> {
        self.next.drain(..).map(|url| (url.clone(), format!("{url}{PEER_REPORT_PATH}"))).collect()
    }

    /// Records the response at a peer URL, if there was one.
    pub fn record(&mut self, url: String, response: Option<&CallResponse>) {
        let results = response.and_then(|it| serde_json::from_slice(&it.body).ok());
        let mut report = RelayedReport { url, results: results.unwrap_or_default() };
        match report.responses() {
            Some(responses) if responses.cluster_id == self.cluster_id => {
                for url in responses.members.into_iter().flat_map(|member| member.peer_urls) {
                    if self.known.len() < MAX_URLS && self.known.insert(url.clone()) {
                        self.next.push(url);
                    }
                }
            }
            // An empty process may not know its cluster yet.
            Some(responses) if !responses.has_log() => {}
            // The address has passed to another cluster, whose state is not for this one's clients.
            _ => report.results.clear(),
        }
        self.reports.push(report);
    }

    /// The result at each URL.
    pub fn into_reports(self) -> Vec<RelayedReport> {
        self.reports
    }
}
