//! Tests how a follower groups lease requests into calls, and handles their results.

use alloc::borrow::ToOwned as _;
use alloc::string::String;
use core::ops::Range;

use super::*;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A follower whose clients have the IDs of their leases. Negative leases need the log.
#[derive(Default)]
struct Follower {
    forwarder: Forwarder,
    queued: Vec<LeaseRequest>,
    now: Instant,
    calls: u64,
}

impl Follower {
    fn add(&mut self, leases: Range<i64>, is_renewal: bool) {
        self.queued.extend(leases.map(|lease| LeaseRequest {
            client: ClientId(lease.cast_unsigned()),
            lease,
            is_renewal,
            is_forwarded: false,
            since: self.now,
        }));
    }

    /// Returns the path and the leases of each new call. Calls are numbered from 1.
    fn forward(&mut self) -> Vec<(String, Vec<i64>)> {
        let mut sent = Vec::new();
        let send = |call: Call| {
            let path = call.url.strip_prefix("http://leader:2380").unwrap();
            let leases = match path {
                RENEWAL_BATCH_PATH => RenewalBatchRequest::decode(call.body).unwrap().leases,
                KEEP_ALIVE_PATH => [LeaseKeepAliveRequest::decode(call.body).unwrap().id].into(),
                _ => [LeaseInternalRequest::decode(call.body).unwrap().request.unwrap().id].into(),
            };
            sent.push((path.to_owned(), leases));
            self.calls += 1;
            CallId(self.calls)
        };
        let url = Url::parse("http://leader:2380").unwrap();
        self.forwarder.tick(self.now);
        self.forwarder.forward(self.now, &url, &mut self.queued, |lease| lease < 0, send);
        sent
    }

    /// Returns the TTL that each client gets.
    fn respond(&mut self, call: u64, status: u16, ttls: &[(i64, i64)]) -> Vec<(u64, Option<i64>)> {
        let body = RenewalBatchResponse { ttls: ttls.iter().copied().collect() }.encode_to_vec();
        let result = Ok(CallResponse { status, headers: Vec::new(), body: body.into() });
        let retry_at = self.now + RETRY_INTERVAL;
        let responses =
            self.forwarder.handle_response(CallId(call), &result, retry_at, &mut self.queued);
        responses.iter().map(|(client, ttl)| (client.0, ttl.map(|ttl| ttl.granted))).collect()
    }

    /// Advances the time to the deadline. Returns how long that took.
    fn wait(&mut self) -> Duration {
        let deadline = self.forwarder.deadline(self.now, &self.queued).unwrap();
        deadline.since(mem::replace(&mut self.now, deadline))
    }
}

fn call(path: &str, leases: Range<i64>) -> (String, Vec<i64>) {
    (path.to_owned(), leases.collect())
}

fn batch(leases: Range<i64>) -> (String, Vec<i64>) {
    call(RENEWAL_BATCH_PATH, leases)
}

#[test]
fn renewals_wait_for_the_batch_in_flight() {
    let mut follower = Follower::default();
    follower.add(1..3, true);
    assert_eq!(follower.forward(), [batch(1..3)]);
    follower.add(3..5, true);
    follower.add(9..10, false);
    assert_eq!(follower.forward(), [call(TIME_TO_LIVE_PATH, 9..10)]);
    follower.add(5..6, true);
    assert_eq!(follower.respond(1, 200, &[(1, 60), (2, 0)]), [(1, Some(60)), (2, None)]);
    assert_eq!(follower.forward(), [batch(3..6)]);
}

#[test]
fn lost_batch_delays_the_next_only_briefly() {
    let mut follower = Follower::default();
    follower.add(1..2, true);
    follower.forward();
    assert_eq!(follower.forwarder.deadline(follower.now, &follower.queued), None);
    follower.add(2..3, true);
    assert_eq!(follower.wait(), MAX_BATCH_DELAY);
    assert_eq!(follower.forward(), [batch(2..3)]);
}

#[test]
fn renewals_that_need_the_log_have_their_own_batch() {
    let mut follower = Follower::default();
    for leases in [1..2, -2..0, 2..3] {
        follower.add(leases, true);
    }
    assert_eq!(follower.forward(), [batch(1..3), batch(-2..0)]);
}

#[test]
fn renewal_without_a_result_is_retried_after_a_pause() {
    let mut follower = Follower::default();
    follower.add(1..4, true);
    follower.forward();
    assert_eq!(follower.respond(1, 200, &[(1, 60), (7, 60)]), [(1, Some(60))]);
    assert_eq!(follower.forward(), []);
    assert_eq!(follower.wait(), RETRY_INTERVAL);
    assert_eq!(follower.forward(), [batch(2..4)]);
    assert_eq!(follower.respond(2, 503, &[(2, 60)]), []);
    assert_eq!(follower.wait(), RETRY_INTERVAL);
    assert_eq!(follower.forward(), [batch(2..4)]);
}

#[test]
fn leader_without_batches_gets_single_renewals_during_its_term() {
    let mut follower = Follower::default();
    follower.add(1..3, true);
    follower.forward();
    assert_eq!(follower.respond(1, 404, &[]), [], "the path is unknown, not the leases");
    assert_eq!(follower.forward(), [call(KEEP_ALIVE_PATH, 1..2), call(KEEP_ALIVE_PATH, 2..3)]);
    assert_eq!(follower.respond(2, 404, &[]), [(1, None)]);
    follower.forwarder.set_term(2, &mut follower.queued);
    assert_eq!(follower.forward(), [batch(2..3)]);
    assert_eq!(follower.respond(3, 404, &[]), [], "the former leader is ignored");
}

#[test]
fn requests_and_calls_in_flight_are_bounded() {
    let mut follower = Follower::default();
    follower.add(0..5000, true);
    let sizes: Vec<usize> = follower.forward().iter().map(|(_, leases)| leases.len()).collect();
    assert_eq!(sizes.iter().max(), Some(&MAX_BATCH_RENEWALS));
    assert_eq!(sizes.iter().sum::<usize>(), MAX_REQUESTS);
    assert_eq!(follower.queued.len(), 5000 - MAX_REQUESTS);

    let mut follower = Follower::default();
    follower.add(0..5000, false);
    assert_eq!(follower.forward().len(), MAX_CALLS);
}
