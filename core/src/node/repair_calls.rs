//! The two things that a damaged member asks its peers for: records, and proof of their quorum.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::repair::RepairEvent;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::interface::Effects;
use crate::peer::members::CONFIRM_QUERY;
use crate::peer::members::report::{
    ClusterInfo, ClusterKey, ClusterMatch, ConfirmedBy, MembersReport,
};
use crate::peer::poll::PeerPoll;
use crate::peer::{records, transfer};
use crate::state::cluster::identity::{Incarnation, Nonce};
use crate::state::v3::keyspace::copies::RecordQuery;

/// The pause between two rounds of calls.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The pause between two log lines about a repair that makes no progress.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(30);

const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the URLs of the members other than `local`.
pub(crate) fn peer_urls<'a>(
    members: impl IntoIterator<Item = &'a Member>,
    local: MemberId,
) -> impl Iterator<Item = (String, MemberId)> {
    let peers = members.into_iter().filter(move |member| member.id != local);
    peers.flat_map(|peer| peer.peer_urls.iter().map(|url| (url.to_string(), peer.id)))
}

/// Requests the state or the log entries of a peer.
pub(super) fn copy_request(
    peer: &str,
    query: &str,
    owner: LogOwner,
    incarnation: Incarnation,
) -> Call {
    transfer::download(
        format!("{peer}{}?{query}", records::RECORDS_PATH),
        owner,
        incarnation,
        CALL_TIMEOUT,
    )
}

/// Fetches records from one peer, a page at a time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RecordFetch {
    url: String,
    queries: VecDeque<RecordQuery>,
    call: Option<CallId>,
}

impl RecordFetch {
    pub(crate) fn new(url: String, queries: Vec<RecordQuery>) -> Self {
        Self { url, queries: queries.into(), call: None }
    }

    /// Requests the next page, unless one is pending. Returns false once the fetch has ended.
    pub(crate) fn advance(
        &mut self,
        owner: LogOwner,
        incarnation: Incarnation,
        fx: &mut Effects<'_>,
    ) -> bool {
        if let (None, Some(query)) = (self.call, self.queries.front()) {
            let url = records::request_url(&self.url, *query);
            self.call = Some(fx.http(transfer::download(url, owner, incarnation, CALL_TIMEOUT)));
        }
        self.call.is_some()
    }

    /// Returns the page in the result of a call. A failure ends the fetch.
    pub(crate) fn handle_response(
        &mut self,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) -> Option<Bytes> {
        self.call.take_if(|pending| *pending == call)?;
        let Ok(response @ CallResponse { status: 200, body, .. }) = result else {
            self.queries.clear();
            return None;
        };
        let query = self.queries.pop_front()?;
        if let Some(first) = records::next_record(response).filter(|next| *next > query.first) {
            self.queries.push_front(RecordQuery { first, ..query });
        }
        fx.log_repair(RepairEvent::Fetched { url: self.url.clone(), bytes: body.len() });
        Some(body.clone())
    }
}

/// Keeps asking the peers for a member list that a quorum has confirmed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct QuorumPoll {
    owner: LogOwner,
    nonce: Nonce,
    /// The member at each URL.
    poll: PeerPoll<String, MemberId>,
    /// The peers that have been running, or waiting for their own repair.
    responded: BTreeSet<MemberId>,
    /// The URLs at which they have responded.
    #[serde(default)]
    working_urls: BTreeSet<String>,
    /// The URLs whose last response was confirmed.
    confirmed: BTreeSet<String>,
}

impl QuorumPoll {
    pub(crate) fn new(owner: LogOwner, nonce: Nonce, members: &[Member], due: Instant) -> Self {
        let mut poll = PeerPoll::new(RETRY_INTERVAL, peer_urls(members, owner.member));
        poll.schedule_round_at(due);
        let (responded, working_urls, confirmed) = Default::default();
        Self { owner, nonce, poll, responded, working_urls, confirmed }
    }

    /// Polls these members too. Each takes the place of an earlier one at its URL.
    pub(crate) fn add_members(&mut self, members: &[Member]) {
        for (url, id) in peer_urls(members, self.owner.member) {
            if self.poll.peers().get(&url) != Some(&id) {
                self.working_urls.remove(&url);
            }
            self.poll.insert(url, id);
        }
    }

    /// When the next round is due. There always is one.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.poll.next_round()
    }

    pub(crate) fn advance(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.poll.take_due_round(now) {
            self.poll.schedule_round(now);
            self.poll.ask_idle(|url, _| {
                let url = format!("{url}/members?{CONFIRM_QUERY}");
                fx.http(Call::get(url, TlsRole::Peer, CALL_TIMEOUT))
            });
        }
    }

    /// The URLs that are polled, each with whether a member has ever responded there.
    pub(super) fn urls(&self) -> impl ExactSizeIterator<Item = (&String, bool)> {
        self.poll.peers().keys().map(|url| (url, self.working_urls.contains(url)))
    }

    /// How many members have ever responded.
    pub(super) fn responders(&self) -> usize {
        self.responded.len()
    }

    pub(super) fn have_all_responded(&self) -> bool {
        self.poll.peers().values().all(|peer| self.responded.contains(peer))
    }

    /// Returns the response to a call, if it comes from a running member of this very cluster.
    pub(crate) fn handle_response(
        &mut self,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) -> Option<ClusterInfo> {
        let (url, ()) = self.poll.finish(call)?;
        self.confirmed.remove(&url);
        let report = MembersReport::of(result);
        if matches!(
            report,
            MembersReport::Running(_)
                | MembersReport::Empty(_)
                | MembersReport::NoMembers(_)
                | MembersReport::Repairing { .. }
        ) {
            self.responded.extend(self.poll.peers().get(&url));
            self.working_urls.insert(url.clone());
        }
        let info =
            report.running().filter(|it| it.compare(self.cluster()) == ClusterMatch::Same)?;
        if info.confirmed_by == ConfirmedBy::Quorum {
            self.confirmed.insert(url);
        }
        Some(info.clone())
    }

    const fn cluster(&self) -> ClusterKey {
        ClusterKey { id: self.owner.cluster, nonce: Some(self.nonce) }
    }

    /// Whether a response names another cluster.
    pub(super) fn is_foreign(&self, response: &CallResponse) -> bool {
        self.cluster().compare_sender(response) == ClusterMatch::Other
    }

    /// Whether the last response of a peer was confirmed.
    pub(crate) fn has_confirmed(&self, peer: MemberId) -> bool {
        self.confirmed.iter().any(|url| self.poll.peers().get(url) == Some(&peer))
    }
}
