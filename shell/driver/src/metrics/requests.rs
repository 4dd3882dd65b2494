//! Samples finished requests, and logs slow requests and slow iterations of the event loop.
//!
//! An ordinary request only reads two atomics that rarely change. Locks are taken for samples, for
//! stalls of the loop and for log lines, and all three are limited to a few hundred a second.

mod limiter;

use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use prometheus::IntCounter;
use quorate_core::api::usage::{
    ActivitySampler, Interval, LoopState, MAX_ROWS, RequestRecord, SamplingRule, SlowRequest,
    StallKind, StallLog,
};
use quorate_core::base::time::{Instant, WallTime, rfc3339};
use quorate_core::base::units::format_millis;
use quorate_core::config::Monitoring;
use tracing::warn;

use super::MetricFactory;
use crate::concurrency::sync::lock;
use limiter::LineLimiter;

/// How long a slow request stays on the status page.
const SLOW_REQUEST_TTL: Duration = Duration::from_secs(3600);

/// The state that each iteration of the event loop writes. It has its own cache lines, so that it
/// does not evict what each request reads.
#[derive(Default)]
#[repr(align(128))]
struct LoopProgress {
    iteration_started: AtomicU64,
    is_busy: AtomicBool,
    /// The applied index, now and at the start of the iteration.
    applied: AtomicU64,
    applied_before: AtomicU64,
}

pub(crate) struct RequestMonitor {
    pub(super) settings: Monitoring,
    /// The bits of the current [`SamplingRule`].
    rule: AtomicU64,
    /// When the last slow iteration that applied entries ended, in nanoseconds.
    slow_apply_ended: AtomicU64,
    progress: LoopProgress,
    sampler: Mutex<ActivitySampler>,
    stalls: Mutex<StallLog>,
    limiter: LineLimiter,
    /// The last slow requests that were logged, the newest first.
    logged: Mutex<VecDeque<SlowRequest>>,
    slow_requests: IntCounter,
}

impl RequestMonitor {
    pub(super) fn new(factory: &MetricFactory<'_>, settings: Monitoring, now: Instant) -> Self {
        Self {
            settings,
            rule: AtomicU64::new(SamplingRule::default().to_bits()),
            slow_apply_ended: AtomicU64::new(0),
            progress: LoopProgress::default(),
            sampler: Mutex::new(ActivitySampler::new(now)),
            stalls: Mutex::default(),
            limiter: LineLimiter::default(),
            logged: Mutex::default(),
            slow_requests: factory
                .counter("quorate_slow_requests_total", "Slow requests, whether logged or not."),
        }
    }

    pub(crate) const fn is_enabled(&self) -> bool {
        self.settings.traces_requests
    }

    /// Starts an iteration of the event loop. `first_sent` is when its first request was queued.
    pub(crate) fn begin_iteration(&self, now: Instant, first_sent: Option<Instant>) {
        if !self.is_enabled() {
            return;
        }
        if let Some(sent) = first_sent {
            self.record_stall(StallKind::Queue, Interval::new(sent, now));
        }
        let progress = &self.progress;
        progress.iteration_started.store(now.as_nanos(), Relaxed);
        progress.is_busy.store(true, Relaxed);
        progress.applied_before.store(progress.applied.load(Relaxed), Relaxed);
    }

    pub(super) fn record_applied(&self, index: u64) {
        self.progress.applied.store(index, Relaxed);
    }

    /// Ends the iteration that began at `started`. Call this before its responses are sent.
    pub(crate) fn end_iteration(&self, started: Instant, now: impl FnOnce() -> Instant) {
        if !self.is_enabled() {
            return;
        }
        let now = now();
        self.record_stall(StallKind::Iteration, Interval::new(started, now));
        self.progress.is_busy.store(false, Relaxed);
        let before = self.progress.applied_before.load(Relaxed);
        let last = self.progress.applied.load(Relaxed);
        // The first iteration that applies anything replays the log, and delays no request.
        if now.since(started) > self.settings.slow_apply && last > before && before > 0 {
            self.log_slow_apply(&format!("{} to {last}", before + 1), started, now);
        } else if let Some(skipped) = self.limiter.take_unreported(now) {
            warn!(
                event = "slow_requests_stopped",
                skipped,
                "slow requests have stopped{}",
                skipped_note(skipped)
            );
        }
    }

    /// Records that a task has applied the next entries, which all later writes had to wait for.
    pub(crate) fn record_background_apply(&self, started: Instant, now: Instant) {
        self.record_stall(StallKind::Iteration, Interval::new(started, now));
        if self.is_enabled() && now.since(started) > self.settings.slow_apply {
            self.log_slow_apply(
                &format!("from {}", self.progress.applied.load(Relaxed) + 1),
                started,
                now,
            );
        }
    }

    fn log_slow_apply(&self, entries: &str, started: Instant, now: Instant) {
        self.slow_apply_ended.store(now.as_nanos(), Relaxed);
        if let Some(skipped) = self.limiter.admit(now) {
            let took_ms = now.since(started).as_secs_f64() * 1000.0;
            warn!(
                event = "slow_apply",
                took_ms,
                skipped,
                "slow apply: the log entries {entries} took {}, and delayed other \
                     requests{}",
                format_millis(took_ms),
                skipped_note(skipped)
            );
        }
    }

    pub(super) fn record_stall(&self, kind: StallKind, interval: Interval) {
        if interval.is_stall() && self.is_enabled() {
            lock(&self.stalls).record(kind, interval);
        }
    }

    /// Takes a finished request. Returns the number of skipped lines if it is to be
    /// [logged](Self::log).
    #[inline]
    pub(crate) fn record(&self, record: &RequestRecord, now: Instant) -> Option<u64> {
        if SamplingRule::from_bits(self.rule.load(Relaxed)).wants(record) {
            let mut sampler = lock(&self.sampler);
            self.rule.store(sampler.add(record).to_bits(), Relaxed);
        }
        let slow_apply_ended = Instant::from_nanos(self.slow_apply_ended.load(Relaxed));
        if !record.is_slow(&self.settings, slow_apply_ended) {
            return None;
        }
        self.slow_requests.inc();
        self.limiter.admit(now)
    }

    /// Logs a slow request. `state` needs only what the event loop does not report here.
    pub(crate) fn log(
        &self,
        record: &RequestRecord,
        skipped: u64,
        mut state: LoopState,
        now: WallTime,
    ) {
        state.iteration_started =
            Instant::from_nanos(self.progress.iteration_started.load(Relaxed));
        state.is_busy = self.progress.is_busy.load(Relaxed);
        let slow = record.describe(&lock(&self.stalls), state, now);
        warn!(
            event = "slow_request",
            method = slow.method,
            key = slow.key,
            range_end = slow.range_end,
            client = slow.client,
            user = slow.user,
            request_bytes = slow.request_bytes,
            response_bytes = slow.response_bytes,
            result = slow.result,
            took_ms = slow.total_ms,
            receive_ms = slow.parts.receive_ms,
            queue_ms = slow.parts.queue_ms,
            disk_ms = slow.parts.disk_ms,
            peers_ms = slow.parts.peers_ms,
            apply_ms = slow.parts.apply_ms,
            send_ms = slow.parts.send_ms,
            skipped,
            "slow request: {slow}{}",
            skipped_note(skipped)
        );
        let mut logged = lock(&self.logged);
        logged.push_front(slow);
        logged.truncate(MAX_ROWS);
    }

    /// Returns a copy of the sample, to be summarized without the lock.
    pub(crate) fn sample(&self) -> Option<ActivitySampler> {
        self.is_enabled().then(|| lock(&self.sampler).clone())
    }

    /// Returns the last slow requests that were logged, the newest first.
    pub(crate) fn slow_requests(&self, now: WallTime) -> Vec<SlowRequest> {
        let oldest = now.unix_nanos() - SLOW_REQUEST_TTL.as_nanos() as i64;
        let logged = lock(&self.logged);
        logged.iter().filter(|slow| rfc3339::parse(&slow.at) > Some(oldest)).cloned().collect()
    }
}

fn skipped_note(skipped: u64) -> String {
    match skipped {
        0 => String::new(),
        1 => "; 1 similar line was suppressed".into(),
        _ => format!("; {skipped} similar lines were suppressed"),
    }
}
