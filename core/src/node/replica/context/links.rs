//! Tracks the streams between this member and its peers, and the URLs at which the peers respond.
//! [`crate::base::links`] says why streams matter.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Context;
use crate::base::id::{CallId, MemberId};
use crate::base::links::{LinkState, LinkStatus, StreamDirection, has_linked_majority};
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::base::url_choice::{UrlChoice, origin};
use crate::interface::Output;

/// A link settles after this time and an election timeout. That covers a dial that times out.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// How long a new process is not ready for lack of links. DNS caches usually expire within 30 s. A
/// link that is still missing then needs an operator, and must not keep clients away meanwhile.
const MAX_CONNECT_TIME: Duration = Duration::from_secs(60);

/// How often the status is renewed if no stream changes.
const UPDATE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Links {
    peers: BTreeMap<MemberId, Streams>,
    /// False while the driver has reported no stream. A minimal driver never does.
    is_reported: bool,
    /// Whether any peer has ever opened a stream to this process.
    #[serde(default)]
    pub(crate) was_reached: bool,
    /// `None` once this process has been ready with enough links.
    connecting_until: Option<Instant>,
    update_at: Instant,
    pub(crate) status: Arc<LinkStatus>,
    /// At the leader: the learners whose links allow their promotion.
    pub(crate) linked_learners: BTreeSet<MemberId>,
    #[serde(default)]
    pub(crate) url_choice: UrlChoice,
    /// The URL of each call to a peer that is in flight, unless that URL has worked since the call began.
    #[serde(default)]
    calls: BTreeMap<CallId, String>,
}

/// Streams are counted, because a new one may open before the one that it replaces has closed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Streams {
    outgoing: u32,
    incoming: u32,
    changed_at: Instant,
    #[serde(default)]
    losses: u64,
    /// Set from a reconnect until the peer has dialled again: when to stop waiting for that.
    awaited_until: Option<Instant>,
}

impl Streams {
    const fn none(now: Instant) -> Self {
        Self { outgoing: 0, incoming: 0, changed_at: now, losses: 0, awaited_until: None }
    }

    const fn state(self) -> LinkState {
        LinkState { outgoing: self.outgoing > 0, incoming: self.incoming > 0 }
    }
}

impl Links {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            peers: BTreeMap::new(),
            is_reported: false,
            was_reached: false,
            connecting_until: Some(now + MAX_CONNECT_TIME),
            update_at: now,
            status: Arc::default(),
            linked_learners: BTreeSet::new(),
            url_choice: UrlChoice::default(),
            calls: BTreeMap::new(),
        }
    }

    /// Records the calls to peers among `outputs`, so that all callers learn from the failure of one.
    pub(crate) fn record_calls(&mut self, outputs: &[Output]) {
        for output in outputs {
            if let Output::Http { call, request } = output
                && request.role == TlsRole::Peer
            {
                self.calls.insert(*call, request.url.clone());
            }
        }
    }

    /// Records the HTTP status of a call, or `None` if it got no response.
    pub(crate) fn record_call_end(&mut self, call: CallId, status: Option<u16>) {
        let Some(url) = self.calls.remove(&call) else { return };
        match status {
            Some(200..300) => {}
            Some(_) => self.url_choice.record_error_response(&url),
            None => self.url_choice.record_failure(&url),
        }
    }

    /// Records that the stream at `url` works, and returns whether that is news.
    ///
    /// A call that began earlier may still time out, because the peer was down then. That must not move
    /// all later calls to the next URL, which may be dead.
    fn record_success(&mut self, url: &str) -> bool {
        let working = origin(url);
        self.calls.retain(|_, called| origin(called) != working);
        self.url_choice.record_success(url)
    }

    /// Whether there are streams in both directions.
    pub(crate) fn is_connected(&self, peer: MemberId) -> bool {
        self.peers.get(&peer).is_some_and(|streams| streams.outgoing > 0 && streams.incoming > 0)
    }

    /// Whether the peer has reached this member at a listed peer URL.
    pub(crate) fn is_reached_by(&self, peer: MemberId) -> bool {
        self.peers.get(&peer).is_some_and(|streams| streams.incoming > 0)
    }

    /// Whether there is a stream in either direction.
    pub(crate) fn has_stream(&self, peer: MemberId) -> bool {
        self.peers.get(&peer).is_some_and(|streams| streams.outgoing + streams.incoming > 0)
    }

    /// Whether a stream has opened or closed in the last `period`.
    pub(super) fn has_changed_within(&self, now: Instant, period: Duration) -> bool {
        self.peers.values().any(|streams| now.since(streams.changed_at) < period)
    }

    pub(crate) fn record(
        &mut self,
        now: Instant,
        peer: MemberId,
        direction: StreamDirection,
        is_open: bool,
    ) {
        let streams = self.peers.entry(peer).or_insert_with(|| Streams::none(now));
        let was_linked = streams.outgoing > 0 && streams.incoming > 0;
        let count = match direction {
            StreamDirection::Outgoing => &mut streams.outgoing,
            StreamDirection::Incoming => &mut streams.incoming,
        };
        *count = if is_open { *count + 1 } else { count.saturating_sub(1) };
        let is_lost = was_linked && *count == 0;
        streams.losses += u64::from(is_lost);
        streams.changed_at = now;
        streams.awaited_until.take_if(|_| is_open && direction == StreamDirection::Incoming);
        self.was_reached |= direction == StreamDirection::Incoming;
        self.is_reported = true;
        self.update_at = now;
    }
}

impl Context {
    /// The URL at which to call a member.
    pub(crate) fn current_url(&self, peer: MemberId) -> Option<&Url> {
        self.links.url_choice.current(&self.members().members.get(&peer)?.peer_urls)
    }

    /// Records the driver's attempt at a URL. The driver reads the current URL from the view.
    pub(crate) fn record_url_attempt(&mut self, url: &Url, works: bool) {
        if works {
            self.view_dirty |= self.links.record_success(&url.to_string());
        } else {
            self.links.url_choice.record_failure(&url.to_string());
            self.view_dirty = true;
        }
    }

    /// Records that this member closes all its connections, in order to open them again.
    pub(crate) fn record_reconnect(&mut self) {
        let until = self.now + SETTLE_TIME + self.config.election_timeout;
        for streams in self.links.peers.values_mut().filter(|it| it.incoming > 0) {
            streams.awaited_until = Some(until);
        }
    }

    /// Whether the stream that carries this member's messages to its leader is about to return. The wait
    /// needs no timer, because each heartbeat wakes the member.
    pub(crate) fn awaits_leader_stream(&self) -> bool {
        let streams = self.raft.leader().and_then(|leader| self.links.peers.get(&leader));
        streams.and_then(|it| it.awaited_until).is_some_and(|until| self.now < until)
    }

    /// Renews the status of the links if that is due, and requests a view if it has changed.
    pub(crate) fn update_links(&mut self) {
        let now = self.now;
        if now < self.links.update_at || !self.links.is_reported {
            return;
        }
        let (cluster, links) = (self.members().clone(), &mut self.links);
        links.update_at = now + UPDATE_INTERVAL;
        links.peers.retain(|peer, _| !cluster.removed.contains(peer));
        let mut status = LinkStatus::default();
        let linked = status.linked.insert(BTreeSet::new());
        let mut has_one_way_link = false;
        for peer in cluster.iter().filter(|member| member.id != self.owner.member) {
            let streams = links.peers.entry(peer.id).or_insert_with(|| Streams::none(now));
            let state = streams.state();
            if state.outgoing && state.incoming {
                linked.insert(peer.id);
            }
            if now.since(streams.changed_at) >= SETTLE_TIME + self.config.election_timeout {
                status.settled.insert(peer.id, state);
            }
            status.losses.insert(peer.id, streams.losses);
            has_one_way_link |= !peer.learner && state.outgoing != state.incoming;
        }
        let voters = &self.raft.conf().voters;
        let lacks_links = has_one_way_link
            && !has_linked_majority(self.owner.member, voters, |voter| linked.contains(&voter));
        // Only a start waits. Two members that serve over one connection must stay ready.
        links.connecting_until.take_if(|until| now >= *until || self.ready && !lacks_links);
        status.is_connecting = lacks_links && links.connecting_until.is_some();
        if *links.status != status {
            links.status = Arc::new(status);
            self.view_dirty = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn failed_call_leaves_a_url_only_if_that_has_not_worked_since_the_call_began() {
        let urls @ [dead, working] = ["http://a:1", "http://b:1"];
        let mut links = Links::new(Instant::default());
        links.url_choice.record_failure(dead);
        links.calls.insert(CallId(1), format!("{working}/members"));
        links.record_success(working);
        links.calls.insert(CallId(2), format!("{working}/leases"));

        links.record_call_end(CallId(1), None);
        assert_eq!(links.url_choice.current(&urls), Some(&working));
        links.record_call_end(CallId(2), None);
        assert_eq!(links.url_choice.current(&urls), Some(&dead));
    }
}
