//! The bookkeeping of every poll of the peers: who is asked, which call belongs to whom, when a
//! peer is asked again, and what has been heard.
//!
//! The owner builds the requests and judges the responses, so no decision is made here. It either
//! gives each peer its own pace with [`PeerPoll::retry`], or asks all of them in rounds.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::id::CallId;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};

/// A poll of the peers with the keys `K`, which are asked in that order. `S` is what the owner
/// knows about a peer. `Q` tells the calls to one peer apart.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PeerPoll<K: Ord, S, Q = ()> {
    peers: BTreeMap<K, S>,
    /// The calls in flight.
    calls: BTreeMap<CallId, (K, Q)>,
    interval: Duration,
    /// The next attempt of each peer that has its own pace.
    due: BTreeMap<K, Instant>,
    round: Retry,
}

impl<K: Ord + Clone, S, Q> PeerPoll<K, S, Q> {
    /// Creates a poll that pauses for `interval` before it asks again. Nothing is due yet.
    pub(crate) fn new(interval: Duration, peers: impl IntoIterator<Item = (K, S)>) -> Self {
        Self {
            peers: peers.into_iter().collect(),
            calls: BTreeMap::new(),
            interval,
            due: BTreeMap::new(),
            round: Retry::fixed(interval),
        }
    }

    /// Creates a poll that asks each peer only once.
    pub(crate) fn once(peers: impl IntoIterator<Item = (K, S)>) -> Self {
        Self::new(Duration::ZERO, peers)
    }

    pub(crate) const fn peers(&self) -> &BTreeMap<K, S> {
        &self.peers
    }

    pub(crate) fn peer_mut(&mut self, peer: &K) -> Option<&mut S> {
        self.peers.get_mut(peer)
    }

    /// Adds a peer for the next rounds, or replaces what is known about it.
    pub(crate) fn insert(&mut self, peer: K, state: S) {
        self.peers.insert(peer, state);
    }

    /// Adds a peer that is due at `now`. A known peer keeps its state and its pace.
    pub(crate) fn add_due(&mut self, peer: K, state: S, now: Instant) {
        if !self.peers.contains_key(&peer) {
            self.due.insert(peer.clone(), now);
            self.peers.insert(peer, state);
        }
    }

    /// Stops polling the peers that `keep` rejects. Their calls in flight can still finish.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K, &S) -> bool) {
        self.peers.retain(|peer, state| keep(peer, state));
        self.due.retain(|peer, _| self.peers.contains_key(peer));
    }

    /// Records a call that has been started. The peer is not due again until it is retried.
    pub(crate) fn track(&mut self, call: CallId, peer: K, query: Q) {
        self.due.remove(&peer);
        self.calls.insert(call, (peer, query));
    }

    /// Ends a call, and returns its peer and its request. `None` if it is not of this poll.
    pub(crate) fn finish(&mut self, call: CallId) -> Option<(K, Q)> {
        self.calls.remove(&call)
    }

    /// Whether any call is in flight.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.calls.is_empty()
    }

    /// Whether a call to a peer is in flight that `matches` accepts.
    pub(crate) fn is_asking(&self, peer: &K, matches: impl Fn(&Q) -> bool) -> bool {
        self.calls.values().any(|(asked, query)| asked == peer && matches(query))
    }

    /// Stops waiting for those calls, because the peer has responded at another URL.
    pub(crate) fn abandon(&mut self, peer: &K, matches: impl Fn(&Q) -> bool) {
        self.calls.retain(|_, (asked, query)| asked != peer || !matches(query));
    }

    pub(crate) fn is_in_flight(&self, call: CallId) -> bool {
        self.calls.contains_key(&call)
    }

    /// Asks a peer again after the interval.
    pub(crate) fn retry(&mut self, peer: K, now: Instant) {
        self.retry_at(peer, now + self.interval);
    }

    /// Asks a peer again at `at`. A peer that is no longer polled is ignored: nothing would ever
    /// clear its deadline.
    pub(crate) fn retry_at(&mut self, peer: K, at: Instant) {
        if self.peers.contains_key(&peer) {
            self.due.insert(peer, at);
        }
    }

    /// Asks a peer at once if it is pausing between two calls.
    pub(crate) fn hasten(&mut self, peer: &K, now: Instant) {
        if let Some(due) = self.due.get_mut(peer) {
            *due = now;
        }
    }

    /// Lets the next round begin after the interval.
    pub(crate) fn schedule_round(&mut self, now: Instant) {
        self.round.schedule(now);
    }

    pub(crate) const fn schedule_round_at(&mut self, at: Instant) {
        self.round.schedule_at(at);
    }

    pub(crate) const fn next_round(&self) -> Option<Instant> {
        self.round.deadline()
    }

    /// Returns true once for each round that is due.
    pub(crate) fn take_due_round(&mut self, now: Instant) -> bool {
        self.round.take_due(now)
    }

    /// Returns the peers that are due at their own pace. The caller asks and [tracks](Self::track) them.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<K> {
        self.due.extract_if(.., |_, at| *at <= now).map(|(peer, _)| peer).collect()
    }

    /// When the next peer or round is due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.due.values().copied().chain(self.next_round()).min()
    }

    /// Asks all peers. `ask` starts any number of calls to one of them.
    pub(crate) fn ask_all<C>(&mut self, mut ask: impl FnMut(&K, &S) -> C)
    where
        C: IntoIterator<Item = (CallId, Q)>,
    {
        for (peer, state) in &self.peers {
            for (call, query) in ask(peer, state) {
                self.calls.insert(call, (peer.clone(), query));
            }
        }
    }
}

impl<K: Ord + Clone, S> PeerPoll<K, S> {
    /// Asks the peers that are due at their own pace. `ask` starts the call.
    pub(crate) fn ask_due(&mut self, now: Instant, mut ask: impl FnMut(&K, &S) -> CallId) {
        for peer in self.take_due(now) {
            self.calls.insert(ask(&peer, &self.peers[&peer]), (peer, ()));
        }
    }

    /// Asks the peers that have no call in flight, so that calls to a silent one do not pile up.
    pub(crate) fn ask_idle(&mut self, mut ask: impl FnMut(&K, &S) -> CallId) {
        for (peer, state) in &self.peers {
            if !self.calls.values().any(|(asked, ())| asked == peer) {
                self.calls.insert(ask(peer, state), (peer.clone(), ()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(2);

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    /// Returns the peers that were asked. The call to a peer has its key as ID.
    fn ask_due(poll: &mut PeerPoll<u64, ()>, now: Instant) -> Vec<u64> {
        let mut asked = Vec::new();
        poll.ask_due(now, |peer, ()| {
            asked.push(*peer);
            CallId(*peer)
        });
        asked
    }

    #[test]
    fn peer_is_asked_again_only_after_its_own_retry() {
        let mut poll = PeerPoll::new(INTERVAL, []);
        poll.add_due(2, (), at(0));
        poll.add_due(1, (), at(0));
        assert_eq!(ask_due(&mut poll, at(0)), [1, 2]);
        poll.add_due(1, (), at(0));
        assert_eq!(poll.deadline(), None, "a known peer keeps its pace");
        assert_eq!([poll.finish(CallId(2)), poll.finish(CallId(2))], [Some((2, ())), None]);
        poll.retry(2, at(1));
        assert_eq!(poll.deadline(), Some(at(3)));
        assert!(ask_due(&mut poll, at(2)).is_empty());
        assert_eq!(ask_due(&mut poll, at(3)), [2]);
    }

    #[test]
    fn dropped_peer_leaves_no_deadline() {
        let mut poll = PeerPoll::new(INTERVAL, []);
        poll.add_due(1, (), at(0));
        ask_due(&mut poll, at(0));
        poll.add_due(2, (), at(0));
        poll.retain(|_, ()| false);
        assert_eq!(poll.finish(CallId(1)), Some((1, ())));
        poll.retry(1, at(0));
        assert_eq!(poll.deadline(), None);
    }

    #[test]
    fn round_is_due_once_and_can_skip_peers_with_a_call_in_flight() {
        let mut poll = PeerPoll::new(INTERVAL, [(1, ()), (2, ())]);
        poll.ask_all(|peer, ()| [(CallId(*peer), ())]);
        poll.finish(CallId(1));
        poll.schedule_round(at(0));
        assert_eq!([1, 2, 2].map(|now| poll.take_due_round(at(now))), [false, true, false]);
        poll.ask_idle(|peer, ()| CallId(10 + peer));
        assert_eq!([2, 11, 12].map(|call| poll.is_in_flight(CallId(call))), [true, true, false]);
    }
}
