//! Polls the cluster's member list on behalf of a proxy.

use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::state::cluster::json;

/// The timeout of a request, as in etcd.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The polling interval while there is no endpoint to forward to.
const FAST_INTERVAL: Duration = Duration::from_secs(1);

/// Polls the known members for the member list.
///
/// While requests can be forwarded, only the member that gets them is polled at each interval; the other
/// members are polled if it fails. Otherwise all members are polled every second, so that an
/// unresponsive host does not delay the others.
#[derive(Debug)]
pub(super) struct MemberPoller {
    /// The peer URLs, with the one that is polled first at the front.
    peers: Vec<Url>,
    interval: Duration,
    /// Always scheduled. It backs off while some members have published no client URL.
    next_poll: Retry,
    /// The requests in flight.
    calls: BTreeMap<CallId, Url>,
    /// Whether this round has polled only the first member.
    first_only: bool,
    /// The last error of each member. Cleared by any successful poll.
    errors: BTreeMap<Url, String>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum PollResult {
    Pending,
    Members(Vec<Member>),
    /// Every member has failed, for these reasons.
    AllFailed(Vec<(Url, String)>),
}

impl MemberPoller {
    /// Polls `peers` at `now`, and then at each `interval`.
    pub(super) fn new(peers: Vec<Url>, interval: Duration, now: Instant) -> Self {
        let mut next_poll = Retry::backoff(FAST_INTERVAL, interval);
        next_poll.schedule_at(now);
        Self {
            peers,
            interval,
            next_poll,
            calls: BTreeMap::new(),
            first_only: false,
            errors: BTreeMap::new(),
        }
    }

    pub(super) fn peers(&self) -> &[Url] {
        &self.peers
    }

    /// Adds peer URLs in front of the known ones.
    pub(super) fn add(&mut self, peers: Vec<Url>, now: Instant) {
        let known = core::mem::replace(&mut self.peers, peers);
        let others: Vec<Url> = known.into_iter().filter(|url| !self.peers.contains(url)).collect();
        self.peers.extend(others);
        self.poll_soon(now);
    }

    /// Lets the next round begin with the member that has these peer URLs, so that it shows if that
    /// member hangs.
    pub(super) fn begin_with(&mut self, urls: &[Url]) {
        if !self.first_only {
            self.peers.sort_by_key(|url| !urls.contains(url));
        }
    }

    /// Brings the next poll forward, because an endpoint has failed.
    pub(super) fn poll_soon(&mut self, now: Instant) {
        self.poll_by(now + FAST_INTERVAL);
    }

    fn poll_by(&mut self, latest: Instant) {
        if self.next_poll.is_pausing(latest) {
            self.next_poll.schedule_at(latest);
        }
    }

    /// The peer URL that `call` has gone to, if it is a request of this poller.
    pub(super) fn target(&self, call: CallId) -> Option<&Url> {
        self.calls.get(&call)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        if self.peers.is_empty() { None } else { self.next_poll.deadline() }
    }

    /// The calls that are due now. `searching` is true while there is no endpoint to forward to.
    pub(super) fn poll(
        &mut self,
        now: Instant,
        searching: bool,
        mut next_call: impl FnMut() -> CallId,
    ) -> Vec<(CallId, Call)> {
        if self.deadline().is_none_or(|due| due > now) {
            return Vec::new();
        }
        let first_failed = core::mem::take(&mut self.first_only);
        let peers = if searching {
            &self.peers[..]
        } else if first_failed {
            &self.peers[1..]
        } else {
            self.first_only = self.peers.len() > 1;
            &self.peers[..1]
        };
        let pause = if searching || self.first_only { FAST_INTERVAL } else { self.interval };
        self.next_poll.schedule_at(now + pause);
        let in_flight: Vec<&Url> = self.calls.values().collect();
        let idle = peers.iter().filter(|url| !in_flight.contains(url));
        let polled: Vec<(CallId, Url)> = idle.map(|url| (next_call(), url.clone())).collect();
        let request = |url: &Url| Call::get(format!("{url}/members"), TlsRole::Peer, TIMEOUT);
        let calls = polled.iter().map(|(call, url)| (*call, request(url))).collect();
        self.calls.extend(polled);
        calls
    }

    /// Whether each URL besides this one has failed since the last successful poll.
    pub(super) fn have_others_failed(&self, url: &Url) -> bool {
        self.peers.iter().all(|other| other == url || self.errors.contains_key(other))
    }

    /// Handles the result of a request.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, CallError>,
    ) -> PollResult {
        let Some(peer) = self.calls.remove(&call) else { return PollResult::Pending };
        match result.map_err(|error| error.message).and_then(|response| parse_members(&response)) {
            Ok(members) => {
                self.calls.clear();
                self.errors.clear();
                self.first_only = false;
                self.set_peers(&members, &peer);
                self.schedule_after_success(now, &members);
                PollResult::Members(members)
            }
            Err(cause) => {
                if self.first_only {
                    self.poll_by(now);
                }
                self.errors.insert(peer, cause);
                let cause = |url: &Url| Some((url.clone(), self.errors.get(url)?.clone()));
                let causes: Option<Vec<_>> = self.peers.iter().map(cause).collect();
                causes.map_or(PollResult::Pending, PollResult::AllFailed)
            }
        }
    }

    /// Schedules the next poll. New members publish their client URLs one by one, so the
    /// delay starts short. It grows, because some members may never start.
    fn schedule_after_success(&mut self, now: Instant, members: &[Member]) {
        if members.iter().all(|member| !member.client_urls.is_empty()) {
            self.next_poll.reset();
            self.next_poll.schedule_at(now + self.interval);
        } else {
            self.next_poll.schedule(now);
        }
    }

    /// Replaces the peers with those of `members`, and moves the responder to the front.
    fn set_peers(&mut self, members: &[Member], responder: &Url) {
        let urls = || members.iter().flat_map(|member| &member.peer_urls);
        self.peers.retain(|url| urls().any(|member_url| member_url == url));
        for url in urls() {
            if !self.peers.contains(url) {
                self.peers.push(url.clone());
            }
        }
        if let Some(at) = self.peers.iter().position(|url| url == responder) {
            self.peers.swap(0, at);
        }
    }
}

/// Parses a member list, which must have at least one client URL.
fn parse_members(response: &CallResponse) -> Result<Vec<Member>, String> {
    if response.status != 200 {
        return Err(format!("unexpected status {}", response.status));
    }
    let members = json::decode_members(&response.body).map_err(|error| format!("{error}"))?;
    if members.is_empty() {
        return Err("it has no member list".to_owned());
    }
    if members.iter().all(|member| member.client_urls.is_empty()) {
        return Err("it is waiting for other members, and no member serves clients yet".to_owned());
    }
    Ok(members)
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use bytes::Bytes;

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(30);

    fn urls(texts: &[&str]) -> Vec<Url> {
        texts.iter().map(|text| Url::parse(text).unwrap()).collect()
    }

    fn members(body: &str) -> CallResponse {
        let body = Bytes::copy_from_slice(body.as_bytes());
        CallResponse { status: 200, headers: vec![], body }
    }

    fn refused() -> Result<CallResponse, CallError> {
        Err("connection refused".into())
    }

    /// Advances to the next poll. Returns its time, and the host and ID of each request.
    fn next_poll(
        poller: &mut MemberPoller,
        searching: bool,
        calls: &mut u64,
    ) -> (Instant, Vec<(String, CallId)>) {
        let now = poller.deadline().unwrap();
        let next_call = || {
            *calls += 1;
            CallId(*calls)
        };
        let host = |url: &str| url["http://".len()..][..1].to_owned();
        let polled = poller.poll(now, searching, next_call);
        assert!(poller.deadline() > Some(now), "the next poll is delayed");
        (now, polled.iter().map(|(call, request)| (host(&request.url), *call)).collect())
    }

    fn hosts(polled: &[(String, CallId)]) -> String {
        polled.iter().map(|(host, _)| host.as_str()).collect()
    }

    #[test]
    fn all_peers_are_polled_each_second_without_endpoints() {
        let start = Instant::default();
        let mut calls = 0;
        let peers = urls(&["http://a:1", "http://b:1", "http://c:1"]);
        let mut poller = MemberPoller::new(peers.clone(), INTERVAL, start);
        let (_, first) = next_poll(&mut poller, true, &mut calls);
        assert_eq!(hosts(&first), "abc");
        assert_eq!(poller.handle_response(start, first[0].1, refused()), PollResult::Pending);
        // b does not respond, and c has no cluster yet.
        let forming = r#"[{"id":1,"peerURLs":["http://c:1"]},{"id":2,"peerURLs":["http://b:1"]}]"#;
        assert_eq!(
            poller.handle_response(start, first[2].1, Ok(members(forming))),
            PollResult::Pending
        );
        let (again, second) = next_poll(&mut poller, true, &mut calls);
        assert_eq!((again.since(start), hosts(&second).as_str()), (FAST_INTERVAL, "ac"));
        let PollResult::AllFailed(causes) = poller.handle_response(again, first[1].1, refused())
        else {
            panic!("every peer should have failed");
        };
        assert_eq!(causes.iter().map(|(url, _)| url.clone()).collect::<Vec<_>>(), peers);
        assert!(causes[2].1.contains("no member serves clients yet"), "{causes:?}");
        let formed = r#"[{"id":1,"peerURLs":["http://c:1"],"clientURLs":["http://c:2"]},
            {"id":2,"peerURLs":["http://b:1"],"clientURLs":["http://b:2"]}]"#;
        let result = poller.handle_response(again, second[1].1, Ok(members(formed)));
        assert!(matches!(result, PollResult::Members(members) if members.len() == 2));
        assert_eq!(
            poller.handle_response(again, second[0].1, refused()),
            PollResult::Pending,
            "a stale response is ignored"
        );
        assert_eq!(poller.peers(), urls(&["http://c:1", "http://b:1"]));
        assert_eq!(poller.deadline(), Some(again + INTERVAL));
        poller.poll_soon(again);
        assert_eq!(poller.deadline(), Some(again + FAST_INTERVAL));
    }

    #[test]
    fn refresh_polls_last_responder_first() {
        let start = Instant::default();
        let mut calls = 0;
        let peers = urls(&["http://a:1", "http://b:1", "http://c:1"]);
        let mut poller = MemberPoller::new(peers, INTERVAL, start);
        let (_, first) = next_poll(&mut poller, false, &mut calls);
        assert_eq!(hosts(&first), "a");
        assert_eq!(poller.handle_response(start, first[0].1, refused()), PollResult::Pending);
        let (at, others) = next_poll(&mut poller, false, &mut calls);
        assert_eq!((at, hosts(&others).as_str()), (start, "bc"), "at once");
        assert_eq!(poller.handle_response(at, others[0].1, refused()), PollResult::Pending);
        assert!(matches!(
            poller.handle_response(at, others[1].1, refused()),
            PollResult::AllFailed(_)
        ));
        assert_eq!(poller.deadline(), Some(at + INTERVAL));
        // An unresponsive member delays the others by one second.
        let (silent, first) = next_poll(&mut poller, false, &mut calls);
        let (at, others) = next_poll(&mut poller, false, &mut calls);
        assert_eq!((hosts(&first).as_str(), hosts(&others).as_str()), ("a", "bc"));
        assert_eq!(at.since(silent), FAST_INTERVAL);
    }

    #[test]
    fn polling_backs_off_while_member_has_no_client_url() {
        let mut calls = 0;
        let mut poller = MemberPoller::new(urls(&["http://a:1"]), INTERVAL, Instant::default());
        let one = r#"[{"id":1,"peerURLs":["http://a:1"],"clientURLs":["http://a:2"]},{"id":2}]"#;
        let mut delays = Vec::new();
        for _ in 0..6 {
            let (now, polled) = next_poll(&mut poller, false, &mut calls);
            let result = poller.handle_response(now, polled[0].1, Ok(members(one)));
            assert!(matches!(result, PollResult::Members(_)));
            delays.push(poller.deadline().unwrap().since(now).as_secs());
        }
        assert_eq!(delays, [1, 2, 4, 8, 16, 30]);
    }

    #[test]
    fn response_without_usable_members_counts_as_failure() {
        let mut calls = 0;
        let mut poller = MemberPoller::new(urls(&["http://a:1"]), INTERVAL, Instant::default());
        for body in ["[]", "null", "<html>", r#"[{"id":1,"peerURLs":["http://a:1"]}]"#] {
            let (now, polled) = next_poll(&mut poller, false, &mut calls);
            let result = poller.handle_response(now, polled[0].1, Ok(members(body)));
            assert!(matches!(result, PollResult::AllFailed(_)), "{body}");
            assert_eq!(poller.deadline(), Some(now + INTERVAL));
        }
    }
}
