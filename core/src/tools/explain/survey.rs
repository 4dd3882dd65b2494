//! Queries each peer for its cluster, member list and version, at the end of a dry run.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::PeerReport;
use crate::base::http::call_error::CallErrorKind;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, LogOwner};
use crate::base::member::{Member, display_name};
use crate::base::release::{OLDEST_PEER, below_oldest_peer};
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::interface::{Input, Output};
use crate::node::join_versions;
use crate::peer::members::report;
use crate::peer::poll::PeerPoll;

/// The timeout for the peers of a start that waits. The silent ones have had their time already.
pub(super) const TIMEOUT_AFTER_WAIT: Duration = Duration::from_secs(2);

/// The first call ID of the survey. The node counts from 1, and never gets this far.
const FIRST_CALL: u64 = 1 << 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SurveyQuery {
    Members,
    Version,
}

#[derive(Debug)]
pub(super) struct DryRunSurvey {
    /// The URLs of each peer, by the index of its report. All are asked, and the first response counts.
    poll: PeerPoll<usize, Vec<String>, (SurveyQuery, String)>,
    deadline: Instant,
    /// The member that would start, and its cluster.
    local: Option<LogOwner>,
    /// How many peers in that cluster list the member.
    listed_by: usize,
    /// How many peers in that cluster do not.
    unlisted_by: usize,
    /// The URLs at which a call has timed out.
    pub(super) silent: Vec<String>,
    /// Why this release would refuse a peer.
    pub(super) refused_release: Option<String>,
}

impl DryRunSurvey {
    /// Sends the requests, and returns an empty report for each peer.
    pub(super) fn begin<'a>(
        members: impl Iterator<Item = &'a Member>,
        local: Option<LogOwner>,
        now: Instant,
        timeout: Duration,
        out: &mut Vec<Output>,
    ) -> (Self, Vec<PeerReport>) {
        let (mut peers, mut urls) = (Vec::new(), Vec::new());
        for member in members {
            let Some(url) = member.peer_urls.first() else { continue };
            urls.push(member.peer_urls.iter().map(|url| url.to_string()).collect());
            peers.push(PeerReport {
                name: display_name(&member.name, member.id),
                url: url.to_string(),
                ..PeerReport::default()
            });
        }
        let mut poll: PeerPoll<_, Vec<String>, _> = PeerPoll::once(urls.into_iter().enumerate());
        let mut next_call = FIRST_CALL;
        poll.ask_all(|_, urls| {
            let queries = [("/members", SurveyQuery::Members), ("/version", SurveyQuery::Version)];
            let requests = urls.iter().flat_map(|url| queries.map(|query| (url, query)));
            Vec::from_iter(requests.map(|(url, (path, query))| {
                let call = CallId(next_call);
                next_call += 1;
                let request = Call::get(format!("{url}{path}"), TlsRole::Peer, timeout);
                out.push(Output::Http { call, request });
                (call, (query, url.clone()))
            }))
        });
        // The driver enforces the timeout of each call, but name resolution may take longer.
        let deadline = now + timeout * 2;
        (
            Self {
                poll,
                deadline,
                local,
                listed_by: 0,
                unlisted_by: 0,
                silent: Vec::new(),
                refused_release: None,
            },
            peers,
        )
    }

    /// When the survey stops waiting for responses.
    pub(super) const fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(super) fn is_done(&self, now: Instant) -> bool {
        !self.poll.is_waiting() || now >= self.deadline
    }

    /// Whether the cluster has removed the member that would start. Some peers may lag, so a
    /// majority of the responses must agree.
    pub(super) const fn is_removed(&self) -> bool {
        self.unlisted_by > self.listed_by
    }

    /// Updates a peer's report, if the input is a response to the survey.
    pub(super) fn handle(&mut self, input: Input, peers: &mut [PeerReport]) {
        let Input::Http { call, result } = input else { return };
        let Some((index, (query, url))) = self.poll.finish(call) else { return };
        let Some(peer) = peers.get_mut(index) else { return };
        let is_same_query = |(other, _): &(SurveyQuery, String)| *other == query;
        if result.as_ref().is_ok_and(|response| response.status == 200) {
            self.poll.abandon(&index, is_same_query);
        } else if self.poll.is_asking(&index, is_same_query) {
            return;
        }
        peer.url = url;
        if result.as_ref().is_err_and(|error| error.kind == CallErrorKind::TimedOut) {
            self.silent.push(peer.url.clone());
        }
        let parsed = result.map_err(|error| error.message).and_then(|response| match query {
            SurveyQuery::Members => self.record_members(peer, &response),
            SurveyQuery::Version => parse_version(peer, &response),
        });
        if let Err(cause) = parsed {
            peer.problem = cause;
        }
    }

    fn record_members(
        &mut self,
        peer: &mut PeerReport,
        response: &CallResponse,
    ) -> Result<(), String> {
        let (cluster, members) = match report::MembersReport::parse(response) {
            report::MembersReport::Empty(empty) => {
                (peer.is_forming, peer.is_quorate) = (true, true);
                (empty.cluster, empty.founders)
            }
            report::MembersReport::Running(info) => {
                peer.is_quorate = info.runs_quorate;
                if let Some(release) = info.release.filter(|release| *release < OLDEST_PEER) {
                    self.refused_release = Some(below_oldest_peer(&peer.name, release));
                }
                match self.local.filter(|local| local.cluster == info.cluster) {
                    Some(local) if info.member(local.member).is_some() => self.listed_by += 1,
                    Some(_) => self.unlisted_by += 1,
                    None => {}
                }
                (info.cluster, info.members)
            }
            other => return Err(other.describe()),
        };
        peer.cluster = cluster.to_string();
        peer.members = members.iter().map(|member| display_name(&member.name, member.id)).collect();
        Ok(())
    }
}

fn parse_version(peer: &mut PeerReport, response: &CallResponse) -> Result<(), String> {
    let version = join_versions::server_version(response)?;
    peer.version = version.map_or_else(String::new, |version| version.to_string());
    Ok(())
}
