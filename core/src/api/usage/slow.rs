//! Decides whether a request was slow, and describes it for the log and the status page.

use alloc::format;
use alloc::string::{String, ToString as _};
use core::fmt;

use serde::{Deserialize, Serialize};

use super::record::{RequestOutcome, RequestRecord};
use super::stalls::{Interval, LoopState, StallLog};
use crate::base::time::rfc3339::Rfc3339;
use crate::base::time::{Duration, Instant, WallTime};
use crate::base::units::format_millis;
use crate::config::Monitoring;

/// A slow request. Keys and names are escaped, and end in `…` if they are truncated.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct SlowRequest {
    /// When the request ended, in RFC 3339.
    pub at: String,
    /// The ID of the member that served it. Only the usage of a cluster has it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub member: String,
    /// The method, such as `Range` or `v2 PUT`.
    pub method: String,
    /// The key, or the start of the range; empty if the request has none.
    pub key: String,
    /// The end of the range; empty for a single key.
    pub range_end: String,
    /// The client's IP address; empty if it has none.
    pub client: String,
    /// The authenticated user; empty if there is none.
    pub user: String,
    /// The size of the request.
    pub request_bytes: u64,
    /// The size of the response.
    pub response_bytes: u64,
    /// `OK`, a gRPC code, `Canceled`, or the HTTP status of a v2 request.
    pub result: String,
    /// The latency in milliseconds.
    pub total_ms: f64,
    /// The parts of the latency.
    #[serde(flatten)]
    pub parts: LatencyBreakdown,
}

/// Where the time of a request went, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct LatencyBreakdown {
    /// Waiting for the client to send the request.
    pub receive_ms: f64,
    /// Waiting for the event loop.
    pub queue_ms: f64,
    /// Waiting for this member's log to be synced.
    pub disk_ms: f64,
    /// Waiting for other members: their disks, the network, or an election.
    pub peers_ms: f64,
    /// Applying entries, reading keys, and building the response.
    pub apply_ms: f64,
    /// Sending a large response, at the pace of the client.
    pub send_ms: f64,
}

impl LatencyBreakdown {
    /// The parts with their names, in the order in which a request passes them.
    pub const fn named(&self) -> [(&'static str, f64); 6] {
        [
            ("receive", self.receive_ms),
            ("queue", self.queue_ms),
            ("disk", self.disk_ms),
            ("peers", self.peers_ms),
            ("apply", self.apply_ms),
            ("send", self.send_ms),
        ]
    }
}

fn millis(time: Duration) -> f64 {
    time.as_micros() as f64 / 1000.0
}

impl RequestRecord {
    /// Whether this finished request was slow. `slow_apply_ended` is when the last slow iteration
    /// of the event loop ended.
    #[inline]
    pub fn is_slow(&self, settings: &Monitoring, slow_apply_ended: Instant) -> bool {
        let duration = self.duration();
        let had_slow_apply = || {
            self.wait.is_some_and(|wait| wait.start < slow_apply_ended)
                || self.reads_keys() && self.work_time() > settings.slow_apply
        };
        (duration > settings.slow_request || duration > settings.slow_apply && had_slow_apply())
            && self.has_latency()
    }

    fn receive_time(&self) -> Duration {
        self.received.or(self.sending_since).unwrap_or(self.finished).since(self.started)
    }

    fn send_time(&self) -> Duration {
        self.finished.since(self.sending_since.unwrap_or(self.finished))
    }

    /// The time in which the request waited neither for its client nor for the node.
    fn work_time(&self) -> Duration {
        let wait = self.wait.map_or(Duration::ZERO, Interval::duration);
        self.duration()
            .saturating_sub(self.receive_time() + self.throttled + wait + self.send_time())
    }

    /// Describes this request, which has finished `now`.
    pub fn describe(&self, stalls: &StallLog, state: LoopState, now: WallTime) -> SlowRequest {
        let wait = self.wait.map(|wait| stalls.explain(wait, state)).unwrap_or_default();
        SlowRequest {
            at: Rfc3339(now.unix_nanos()).to_string(),
            member: String::new(),
            method: self.method_name(),
            key: self.key_text(),
            range_end: self.range_end_text(),
            client: self.client.map(|client| client.to_string()).unwrap_or_default(),
            user: self.user_text(),
            request_bytes: self.request_bytes,
            response_bytes: self.response_bytes,
            result: match self.outcome {
                RequestOutcome::Success | RequestOutcome::Status(200..300) => "OK".into(),
                RequestOutcome::Failed(code) => code.name().into(),
                RequestOutcome::Status(status) => format!("status {status}"),
                RequestOutcome::Canceled => "Canceled".into(),
            },
            total_ms: millis(self.duration()),
            parts: LatencyBreakdown {
                receive_ms: millis(self.receive_time()),
                queue_ms: millis(wait.queue + self.throttled),
                disk_ms: millis(wait.disk),
                peers_ms: millis(wait.peers),
                apply_ms: millis(wait.apply + self.work_time()),
                send_ms: millis(self.send_time()),
            },
        }
    }
}

impl SlowRequest {
    /// The method and the quoted key range, such as `Range "/a/" to "/a0"`.
    pub fn summary(&self) -> String {
        match (self.key.as_str(), self.range_end.as_str()) {
            ("", "") => self.method.clone(),
            (key, "") => format!("{} \"{key}\"", self.method),
            (key, end) => format!("{} \"{key}\" to \"{end}\"", self.method),
        }
    }
}

impl fmt::Display for SlowRequest {
    /// Writes the line for the log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} took {} (", self.summary(), format_millis(self.total_ms))?;
        for (at, (name, ms)) in self.parts.named().into_iter().enumerate() {
            write!(f, "{}{name} {}", if at == 0 { "" } else { ", " }, format_millis(ms))?;
        }
        write!(f, "); client {}", if self.client.is_empty() { "unknown" } else { &self.client })?;
        if !self.user.is_empty() {
            write!(f, ", user \"{}\"", self.user)?;
        }
        let Self { request_bytes, response_bytes, result, .. } = self;
        write!(f, ", request {request_bytes} bytes, response {response_bytes} bytes, {result}")
    }
}
