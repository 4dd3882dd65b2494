//! The `service` oracle: a healthy majority serves while the faults of a minority last.
//!
//! A few election timeouts after the last fault has begun, clients stop giving up. Each new request at a
//! voter of the majority, or at a proxy, must then succeed, or be refused by a limit that the run has
//! set. That includes renewals. No lease expires before its TTL, so a lease that is renewed there stays.
//!
//! Unless a low limit splits requests into many steps, the disks and the network also return to fixed
//! speeds, and each request must succeed within [`PROMPT`].

use std::collections::BTreeMap;

use quorate_core::api::v3::RpcRequest;
use quorate_core::interface::v3::NodeError;

use super::Violation;
use crate::environment::requests::Outcome;
use crate::environment::requests::v3::{self, V3Op};
use crate::options::Options;
use crate::report::stats::Stats;

const NAME: &str = "service";

const MS: u64 = 1_000_000;

/// The election timeouts until service is due. A leader may take two to notice that it cannot lead,
/// and its followers two more to campaign. The fifth allows for the election, and for late timers.
const FAILOVER_TIMEOUTS: u64 = 5;

/// The election timeouts that each new term may take: its vote may be split.
const TERM_TIMEOUTS: u64 = 3;

/// For how many election timeouts the requests are checked.
const WINDOW_TIMEOUTS: u64 = 4;

/// The longest latency at fixed speeds. It is below the shortest election timeout, so a request that
/// waits for an election timer is too slow.
const PROMPT: u64 = 450 * MS;

/// The highest mean time of a sync, and of a message, at fixed speeds.
pub(crate) const FIXED_DELAY_US: u64 = 1000;

/// How a request has ended, as far as this oracle cares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// With a result, or with an error that belongs to the request.
    Served,
    /// With the leader's response about a lease. A follower repeats such a request once per heartbeat
    /// while a low limit at the leader refuses it.
    Forwarded,
    /// With auth enabled. That response waits up to an election timeout for the peer ports to close.
    AuthEnabled,
    /// With a refusal that a low limit may explain.
    Refused,
    /// With a timeout, or with an error about the cluster.
    Failed,
}

impl Reply {
    /// Classifies the outcome of a v2 request. `None` for a watch, which may wait.
    pub(crate) const fn of_v2(is_watch: bool, outcome: &Outcome) -> Option<Self> {
        match outcome {
            _ if is_watch => None,
            Outcome::Answered { .. } => Some(Self::Served),
            Outcome::Refused => Some(Self::Refused),
            Outcome::Unknown => Some(Self::Failed),
        }
    }

    /// Classifies the outcome of a v3 request. `None` for one that may wait.
    pub(crate) const fn of_v3(op: &V3Op, outcome: &v3::Outcome) -> Option<Self> {
        match outcome {
            _ if may_wait(op) => None,
            // A voter has never connected, so it may run etcd. `v3_enabled` checks when that must end.
            v3::Outcome::Refused(Some(NodeError::NotCapable)) => None,
            v3::Outcome::Refused(None) => Some(Self::Refused),
            v3::Outcome::Refused(Some(NodeError::NoLeader)) | v3::Outcome::Unknown => {
                Some(Self::Failed)
            }
            v3::Outcome::Lease(_) => Some(Self::Forwarded),
            _ if enables_auth(op) => Some(Self::AuthEnabled),
            _ => Some(Self::Served),
        }
    }
}

const fn enables_auth(op: &V3Op) -> bool {
    matches!(op, V3Op::Call(RpcRequest::AuthEnable(_)) | V3Op::CallAs(_, RpcRequest::AuthEnable(_)))
}

/// Whether a request may wait for another client, or for a sweep.
const fn may_wait(op: &V3Op) -> bool {
    use RpcRequest::{Campaign, Compact, Defragment, Lock};
    let (V3Op::Call(request) | V3Op::CallAs(_, request)) = op else { return false };
    matches!(request, Lock(_) | Campaign(_) | Defragment(_))
        || matches!(request, Compact(it) if it.physical)
}

/// The demands of one run. All times are true times, in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Service {
    /// The hosts that must serve.
    hosts: Vec<usize>,
    /// When the fault began, and when service is due; `None` before the fault.
    window: Option<(u64, u64)>,
    election_timeout: u64,
    liveness_ms: u64,
    /// Whether requests must meet [`PROMPT`].
    is_prompt: bool,
    /// Whether requests may wait for checkpoints in tiny steps. On a slow disk, those outlast a request.
    may_wait_for_checkpoints: bool,
    has_low_limits: bool,
    /// Whether a leader may retain fewer entries than are in flight, so that a healthy follower needs a snapshot.
    has_tiny_retention: bool,
    /// When each host has last installed a snapshot.
    installs: BTreeMap<usize, u64>,
    /// Until when a transfer of leadership that a client has requested may hold up writes.
    transfer_until: u64,
    /// The highest term of any member.
    term: u64,
    /// The requests that had to be served, and were.
    served: u64,
    /// The requests that such a snapshot has overtaken.
    pub(super) excused: u64,
}

impl Service {
    /// Demands service from `hosts`, while the faults of all others last.
    pub(crate) fn demand(&mut self, hosts: Vec<usize>, options: &Options, now: u64) {
        // Bootstrap runs use the default.
        let election_ms = if options.election_ms == 0 { 1000 } else { options.election_ms };
        self.hosts = hosts;
        self.election_timeout = election_ms * MS;
        self.liveness_ms = options.liveness_ms;
        self.is_prompt = options.has_prompt_requests();
        self.hasten_checkpoints(options);
        self.has_low_limits = options.has_low_limits();
        self.has_tiny_retention = options.catch_up_bytes + options.mixed_limits > 0;
        self.window = Some((now, now + FAILOVER_TIMEOUTS * self.election_timeout));
    }

    /// Gives the disks a fixed speed, if requests must otherwise time out behind tiny checkpoints.
    pub(crate) const fn hasten_checkpoints(&mut self, options: &Options) {
        self.may_wait_for_checkpoints = options.may_wait_for_checkpoints();
    }

    /// Demands no service before `time`.
    pub(crate) fn postpone(&mut self, time: u64) {
        if let Some((_, due)) = &mut self.window {
            *due = time.max(*due);
        }
    }

    /// Whether service has been demanded in this run.
    pub(crate) const fn was_demanded(&self) -> bool {
        self.window.is_some()
    }

    /// Whether clients must keep sending.
    pub(crate) fn needs_requests(&self, now: u64) -> bool {
        self.window.is_some_and(|(_, due)| now < due + WINDOW_TIMEOUTS * self.election_timeout)
    }

    /// Records the term of a member. Elections that never end fail the `liveness` oracle.
    pub(crate) fn on_term(&mut self, term: u64, now: u64) {
        if term <= self.term {
            return;
        }
        self.term = term;
        if let Some((_, due)) = self.window.as_mut().filter(|(_, due)| now < *due) {
            *due = (*due).max(now + TERM_TIMEOUTS * self.election_timeout);
        }
    }

    /// Records a v3 request. A client may move the leader to a faulty member, which takes a timeout.
    pub(crate) const fn on_request(&mut self, op: &V3Op, now: u64) {
        if let V3Op::Call(RpcRequest::MoveLeader(_)) | V3Op::CallAs(_, RpcRequest::MoveLeader(_)) =
            op
        {
            self.transfer_until = now + 2 * self.election_timeout;
        }
    }

    /// Records that a host has installed a snapshot. It cannot respond to the writes in that.
    pub(super) fn on_install(&mut self, host: usize, now: u64) {
        self.installs.insert(host, now);
    }

    /// Whether a request that is sent to `host` at the time `called` must be served.
    pub(crate) fn is_due(&self, host: usize, called: u64) -> bool {
        self.window.is_some_and(|(_, due)| called >= due.max(self.transfer_until))
            && self.needs_requests(called)
            && self.hosts.contains(&host)
    }

    /// The timeout of a client for a request that must not wait. A client that gave up would hide whether
    /// the request succeeds.
    pub(crate) fn timeout_ms(&self, host: usize, now: u64, options: &Options) -> u64 {
        if self.is_due(host, now) { self.liveness_ms } else { options.client_timeout_ms }
    }

    /// Like [`timeout_ms`](Self::timeout_ms), for any v3 request.
    pub(crate) fn timeout_v3_ms(&self, op: &V3Op, host: usize, now: u64, options: &Options) -> u64 {
        if may_wait(op) { options.client_timeout_ms } else { self.timeout_ms(host, now, options) }
    }

    /// Whether the disks and the network run at fixed speeds.
    pub(crate) const fn has_fixed_speeds(&self) -> bool {
        self.is_prompt || self.may_wait_for_checkpoints
    }

    /// The mean time of a sync.
    pub(crate) fn sync_us(&self, options: &Options) -> u64 {
        options.disk_sync_us.min(if self.has_fixed_speeds() { FIXED_DELAY_US } else { u64::MAX })
    }

    /// Counts the requests that were served.
    pub(super) const fn count(&self, stats: &mut Stats) {
        stats.service_requests = self.served;
        stats.prompt_requests = if self.is_prompt { self.served } else { 0 };
    }

    /// Checks a request that was sent to `host` at the time `called`.
    ///
    /// # Errors
    /// If it had to succeed in time, and did not.
    pub(crate) fn on_reply(
        &mut self,
        host: usize,
        (called, now): (u64, u64),
        reply: Option<Reply>,
        describe: impl FnOnce() -> String,
    ) -> Result<(), Violation> {
        let (Some(reply), Some((began, _))) = (reply, self.window) else { return Ok(()) };
        if !self.is_due(host, called) {
            return Ok(());
        }
        let limit = if self.is_prompt { PROMPT } else { self.liveness_ms * MS };
        let may_wait =
            reply == Reply::AuthEnabled || reply == Reply::Forwarded && self.has_low_limits;
        let limit = limit + if may_wait { self.election_timeout } else { 0 };
        let is_expected = match reply {
            Reply::Served | Reply::Forwarded | Reply::AuthEnabled => true,
            Reply::Refused => self.has_low_limits,
            Reply::Failed => false,
        };
        if is_expected && now - called <= limit {
            self.served += u64::from(matches!(reply, Reply::Served | Reply::Forwarded));
            return Ok(());
        }
        if self.has_tiny_retention && self.installs.get(&host).is_some_and(|at| *at >= called) {
            self.excused += 1;
            return Ok(());
        }
        let detail = format!(
            "{} ms after the last fault has begun, a request ends as {reply:?} after {} ms; it must \
             succeed within {} ms: {}",
            (called - began) / MS,
            (now - called) / MS,
            limit / MS,
            describe(),
        );
        Err(Violation { node: Some(host), ..Violation::liveness(NAME, detail) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1000 * MS;

    fn service() -> Service {
        let mut service = Service::default();
        service.on_term(2, 0);
        service.demand(vec![0, 1], &Options::default(), SECOND);
        service
    }

    fn passes(service: &mut Service, host: usize, called: u64, took: u64, reply: Reply) -> bool {
        service.on_reply(host, (called, called + took), Some(reply), String::new).is_ok()
    }

    #[test]
    fn majority_must_serve_promptly_once_service_is_due() {
        let service = &mut service();
        assert!(passes(service, 0, 6 * SECOND - 1, SECOND, Reply::Failed));
        assert!(passes(service, 2, 6 * SECOND, SECOND, Reply::Failed));
        assert!(passes(service, 0, 6 * SECOND, PROMPT, Reply::Served));
        assert!(!passes(service, 0, 6 * SECOND, SECOND, Reply::Served));
        assert!(!passes(service, 1, 6 * SECOND, MS, Reply::Refused));
        assert!(!passes(service, 1, 6 * SECOND, MS, Reply::Failed));
    }

    #[test]
    fn low_limit_may_delay_only_a_forwarded_request() {
        let service = &mut service();
        assert!(!passes(service, 0, 6 * SECOND, SECOND, Reply::Forwarded));
        service.demand(vec![0, 1], &Options { waiting_requests: 1, ..Options::default() }, SECOND);
        assert!(passes(service, 0, 6 * SECOND, SECOND, Reply::Forwarded));
        assert!(!passes(service, 0, 6 * SECOND, SECOND, Reply::Served));
    }

    #[test]
    fn tiny_checkpoints_allow_a_slow_request_but_no_timeout() {
        let (log_bytes, backpressure, liveness_ms, client_timeout_ms) = (2000, 1, 40_000, 1000);
        let options = Options {
            log_bytes,
            backpressure,
            liveness_ms,
            client_timeout_ms,
            ..Options::default()
        };
        let service = &mut service();
        service.demand(vec![0, 1], &options, SECOND);
        assert_eq!(
            [0, 2].map(|host| service.timeout_ms(host, 6 * SECOND, &options)),
            [40_000, 1000]
        );
        assert!(passes(service, 0, 6 * SECOND, 5 * SECOND, Reply::Served));
        assert!(!passes(service, 0, 6 * SECOND, 5 * SECOND, Reply::Failed));
        assert_eq!(service.served, 1);
    }

    #[test]
    fn snapshot_excuses_a_request_that_it_overtakes_only_with_a_tiny_retention() {
        let service = &mut service();
        service.on_install(0, 7 * SECOND);
        assert!(!passes(service, 0, 6 * SECOND, SECOND, Reply::Failed));
        service.demand(vec![0, 1], &Options { mixed_limits: 1, ..Options::default() }, SECOND);
        assert!(passes(service, 0, 6 * SECOND, SECOND, Reply::Failed));
        assert!(!passes(service, 1, 6 * SECOND, SECOND, Reply::Failed));
        assert!(!passes(service, 0, 8 * SECOND, SECOND, Reply::Failed));
    }

    #[test]
    fn new_term_excuses_requests_only_before_service_is_due() {
        let service = &mut service();
        service.on_term(3, 5 * SECOND);
        assert!(passes(service, 0, 7 * SECOND, SECOND, Reply::Failed));
        service.on_term(4, 8 * SECOND);
        assert!(!passes(service, 0, 9 * SECOND, SECOND, Reply::Failed));
    }
}
