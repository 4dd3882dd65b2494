//! The `service` oracle: a healthy majority serves while the faults of a minority last.
//!
//! A few election timeouts after the last fault has begun, each new request at a voter of the majority,
//! or at a proxy, must succeed promptly. That includes renewals. No lease expires before its TTL, so a
//! lease that is renewed there stays.

use std::collections::BTreeMap;

use quorate_core::api::v3::RpcRequest;
use quorate_core::interface::v3::NodeError;

use super::Violation;
use crate::environment::requests::Outcome;
use crate::environment::requests::v3::{self, V3Op};
use crate::options::Options;

const NAME: &str = "service";

const MS: u64 = 1_000_000;

/// The election timeouts until service is due. A leader may take two to notice that it cannot lead,
/// and its followers two more to campaign. The fifth allows for the election, and for late timers.
const FAILOVER_TIMEOUTS: u64 = 5;

/// The election timeouts that each new term may take: its vote may be split.
const TERM_TIMEOUTS: u64 = 3;

/// For how many election timeouts the requests are checked.
const WINDOW_TIMEOUTS: u64 = 4;

/// The writes in flight can fill several log segments of this size.
const TINY_SEGMENT_BYTES: u64 = 16_384;

/// The syncs that a write may then wait for: four for each new segment, and one for each removed segment.
const SEGMENT_SYNCS: u64 = 32;

/// How a request has ended, as far as this oracle cares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// With a result, or with an error that belongs to the request.
    Served,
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

    /// Classifies the outcome of a v3 request. `None` for one that may wait for another client, or for a sweep.
    pub(crate) const fn of_v3(op: &V3Op, outcome: &v3::Outcome) -> Option<Self> {
        use RpcRequest::{Campaign, Compact, Defragment, Lock};
        match (op, outcome) {
            (V3Op::Call(request) | V3Op::CallAs(_, request), _)
                if matches!(request, Lock(_) | Campaign(_) | Defragment(_))
                    || matches!(request, Compact(it) if it.physical) =>
            {
                None
            }
            (_, v3::Outcome::Refused(None)) => Some(Self::Refused),
            (_, v3::Outcome::Refused(Some(NodeError::NoLeader)) | v3::Outcome::Unknown) => {
                Some(Self::Failed)
            }
            _ => Some(Self::Served),
        }
    }
}

/// The demands of one run. All times are true times, in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Service {
    /// The hosts that must serve.
    hosts: Vec<usize>,
    /// When the fault began, and when service is due; `None` before the fault.
    window: Option<(u64, u64)>,
    election_timeout: u64,
    max_latency: u64,
    /// When the most impatient client gives up. That may be before `max_latency`.
    patience: Option<u64>,
    has_low_limits: bool,
    /// Whether a leader may retain fewer entries than are in flight, so that a healthy follower needs a snapshot.
    has_tiny_retention: bool,
    /// When each host has last installed a snapshot.
    installs: BTreeMap<usize, u64>,
    /// Until when a transfer of leadership that a client has requested may hold up writes.
    transfer_until: u64,
    /// The scans since the fault: the host, when each began, and how long it took.
    scans: Vec<(usize, u64, u64)>,
    /// The highest term of any member.
    term: u64,
    /// The requests that were checked.
    pub(crate) checked: u64,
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
        // A request that waits for an election timer is slow. One that takes several steps, each with
        // a new connection, a slow sync and a slow task, is not.
        let step_us = 2 * (options.disk_sync_us + options.delay_mean_us + options.batch_us)
            + 1000 * (options.round_trip_ms + options.slow_apply_ms);
        // Nor is a message that is many times as large as its flow-control window.
        let has_transfers = options.v3_wide > 0 && options.v3_window_bytes + options.v3_bulk > 0;
        let transfer_ms = if has_transfers { 1000 } else { 0 };
        self.max_latency = (election_ms / 2 + transfer_ms) * MS + 8 * step_us * 1000;
        if options.segment_bytes <= TINY_SEGMENT_BYTES {
            self.max_latency += SEGMENT_SYNCS * options.disk_sync_us * 1000;
        }
        if options.may_wait_for_checkpoints() {
            self.max_latency = options.liveness_ms * MS;
        }
        // Some calls have a deadline of three quarters of the timeout, by a clock that may run fast.
        self.patience = Some(options.client_timeout_ms * 7 / 10 * MS).filter(|it| *it > 0);
        self.has_low_limits = options.has_low_limits();
        self.has_tiny_retention = options.catch_up_bytes + options.mixed_limits > 0;
        self.window = Some((now, now + FAILOVER_TIMEOUTS * self.election_timeout));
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

    /// Records a scan. With low thresholds, one response may take a scan for each of its keys.
    pub(crate) fn on_scan(&mut self, host: usize, now: u64, duration: u64) {
        if self.was_demanded() {
            self.scans.push((host, now, duration));
        }
    }

    /// Records that a host has installed a snapshot. It cannot respond to the writes in that.
    pub(super) fn on_install(&mut self, host: usize, now: u64) {
        self.installs.insert(host, now);
    }

    /// How long a request may take. The time that its member has spent on scans meanwhile is added.
    fn limit(&self, host: usize, called: u64) -> u64 {
        let meanwhile = self.scans.iter().rev().take_while(|(_, began, _)| *began >= called);
        let own = meanwhile.filter(|(scanner, ..)| *scanner == host);
        self.max_latency + own.map(|(.., duration)| duration).sum::<u64>()
    }

    /// Checks a request that was sent to `host` at the time `called`.
    ///
    /// # Errors
    /// If it had to succeed promptly, and did not.
    pub(crate) fn on_reply(
        &mut self,
        host: usize,
        (called, now): (u64, u64),
        reply: Option<Reply>,
        describe: impl FnOnce() -> String,
    ) -> Result<(), Violation> {
        let (Some(reply), Some((began, due))) = (reply, self.window) else { return Ok(()) };
        if called < due.max(self.transfer_until)
            || !self.needs_requests(called)
            || !self.hosts.contains(&host)
        {
            return Ok(());
        }
        self.checked += 1;
        let is_served = reply == Reply::Served || reply == Reply::Refused && self.has_low_limits;
        let has_given_up = self.patience.is_some_and(|patience| now - called >= patience);
        let limit = self.limit(host, called);
        if (is_served || has_given_up) && now - called <= limit {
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
        assert!(passes(service, 0, 6 * SECOND, SECOND / 2, Reply::Served));
        assert!(!passes(service, 0, 6 * SECOND, SECOND, Reply::Served));
        assert!(!passes(service, 1, 6 * SECOND, MS, Reply::Refused));
        assert!(!passes(service, 1, 6 * SECOND, MS, Reply::Failed));
    }

    #[test]
    fn request_may_wait_for_the_scans_that_its_member_runs_meanwhile() {
        let service = &mut service();
        service.on_scan(0, 6 * SECOND, SECOND);
        assert!(passes(service, 0, 6 * SECOND, SECOND, Reply::Served));
        assert!(!passes(service, 1, 6 * SECOND, SECOND, Reply::Served));
        assert!(!passes(service, 0, 7 * SECOND, SECOND, Reply::Served));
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
