//! Queries each peer for its cluster, member list and version, at the end of a dry run.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::PeerReport;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, LogOwner};
use crate::base::member::{Member, display_name};
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::internal::{Input, Output};
use crate::node::boot::peer_poll::PeerPoll;
use crate::node::boot::versions;
use crate::peer::members::{STATE_FORMING, STATE_HEADER};
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::json;

const TIMEOUT: Duration = Duration::from_secs(2);

/// The first call ID of the survey. The node counts from 1, and never gets this far.
const FIRST_CALL: u64 = 1 << 32;

#[derive(Clone, Copy, Debug)]
enum SurveyQuery {
    Members,
    Version,
}

#[derive(Debug)]
pub(super) struct Survey {
    /// The URL of each peer, by the index of its report.
    poll: PeerPoll<usize, String, SurveyQuery>,
    deadline: Instant,
    /// The member that would start, and its cluster.
    local: Option<LogOwner>,
    /// How many peers in that cluster list the member.
    listed_by: usize,
    /// How many peers in that cluster do not.
    unlisted_by: usize,
}

impl Survey {
    /// Sends the requests, and returns an empty report for each peer.
    pub(super) fn begin<'a>(
        members: impl Iterator<Item = &'a Member>,
        local: Option<LogOwner>,
        now: Instant,
        out: &mut Vec<Output>,
    ) -> (Self, Vec<PeerReport>) {
        let mut peers = Vec::new();
        for member in members {
            let Some(url) = member.peer_urls.first() else { continue };
            peers.push(PeerReport {
                name: display_name(&member.name, member.id),
                url: url.to_string(),
                ..PeerReport::default()
            });
        }
        let mut poll = PeerPoll::once(peers.iter().map(|peer| peer.url.clone()).enumerate());
        let mut next_call = FIRST_CALL;
        poll.ask_all(|_, url| {
            let queries = [("/members", SurveyQuery::Members), ("/version", SurveyQuery::Version)];
            queries.map(|(path, query)| {
                let call = CallId(next_call);
                next_call += 1;
                let request = Call::get(format!("{url}{path}"), TlsRole::Peer, TIMEOUT);
                out.push(Output::Http { call, request });
                (call, query)
            })
        });
        // The driver enforces the timeout of each call, but name resolution may take longer.
        (Self { poll, deadline: now + TIMEOUT * 2, local, listed_by: 0, unlisted_by: 0 }, peers)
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
        let Some((index, query)) = self.poll.finish(call) else { return };
        let Some(peer) = peers.get_mut(index) else { return };
        let parsed = result.map_err(|error| error.message).and_then(|response| match query {
            SurveyQuery::Members => {
                parse_members(peer, &response).map(|listed| self.count_listing(&response, &listed))
            }
            SurveyQuery::Version => parse_version(peer, &response),
        });
        if let Err(cause) = parsed {
            peer.problem = cause;
        }
    }

    fn count_listing(&mut self, response: &CallResponse, members: &[Member]) {
        let Some(local) = self.local else { return };
        if response.header("x-etcd-cluster-id") == Some(&local.cluster.to_string()) {
            let listed = members.iter().any(|member| member.id == local.member);
            self.listed_by += usize::from(listed);
            self.unlisted_by += usize::from(!listed);
        }
    }
}

fn parse_members(peer: &mut PeerReport, response: &CallResponse) -> Result<Vec<Member>, String> {
    if response.status != 200 {
        return Err(format!("unexpected response: {}", response.summary()));
    }
    peer.cluster = response.header("x-etcd-cluster-id").unwrap_or_default().into();
    let members = json::decode_members(&response.body).map_err(|error| error.to_string())?;
    peer.members = members.iter().map(|member| display_name(&member.name, member.id)).collect();
    peer.is_forming = response.header(STATE_HEADER) == Some(STATE_FORMING);
    // Only Quorate reports an incarnation (the random ID of its data directory).
    peer.is_quorate =
        Introduction::read(|name| response.header(name)).incarnation.is_some() || peer.is_forming;
    Ok(members)
}

fn parse_version(peer: &mut PeerReport, response: &CallResponse) -> Result<(), String> {
    let version = versions::server_version(response)?;
    peer.version = version.map_or_else(String::new, |version| version.to_string());
    Ok(())
}
