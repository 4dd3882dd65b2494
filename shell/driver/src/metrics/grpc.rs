//! The metrics of v3 calls, under the names that go-grpc-prometheus uses.
//!
//! etcd's gateway turns JSON and WebSocket calls into gRPC calls, so they count here too.

use std::mem;
use std::sync::{Arc, OnceLock};

use prometheus::{DEFAULT_BUCKETS, Histogram, HistogramVec, IntCounter, IntCounterVec};
use quorate_core::api::v3::client_version::ClientApiVersion;
use quorate_core::api::v3::method::Streaming;
use quorate_core::api::v3::{GrpcCode, RpcMethod, Status};
use quorate_core::base::time::Instant;

use super::{MetricFactory, NodeMetrics};

const METHOD_LABELS: [&str; 3] = ["grpc_type", "grpc_service", "grpc_method"];

pub(crate) struct GrpcMetrics {
    started: IntCounterVec,
    received: IntCounterVec,
    sent: IntCounterVec,
    handled: IntCounterVec,
    seconds: HistogramVec,
    request_seconds: HistogramVec,
    received_bytes: IntCounter,
    sent_bytes: IntCounter,
    requests: IntCounterVec,
    /// The counters of unary calls and of streams, each created by the first call of a version.
    requests_by_version: [[OnceLock<IntCounter>; ClientApiVersion::COUNT]; 2],
    /// In the order of [`RpcMethod::ALL`]. Each is created by its first call, or by the first scrape.
    methods: Vec<OnceLock<MethodMetrics>>,
}

/// The metrics of one method, cached because a lookup by labels costs more than an increment.
struct MethodMetrics {
    started: IntCounter,
    succeeded: IntCounter,
    received: IntCounter,
    sent: IntCounter,
    /// Created by the first call.
    seconds: OnceLock<Histogram>,
    /// Those of failed and of successful calls, if the method has a [`request_type`].
    request_seconds: [OnceLock<Option<Histogram>>; 2],
}

fn labels(method: RpcMethod) -> [&'static str; 3] {
    let kind = match method.streams() {
        Streaming::None => "unary",
        Streaming::Answers => "server_stream",
        Streaming::Both => "bidi_stream",
    };
    let (service, name) = method.path()[1..].split_once('/').unwrap_or_default();
    [kind, service, name]
}

/// The name under which etcd 3.7 times a method: that of its log entry.
fn request_type(method: RpcMethod) -> Option<String> {
    match labels(method) {
        [.., "Compact"] => Some("Compaction".into()),
        [_, "etcdserverpb.Auth", name] if !name.starts_with("Auth") => Some(format!("Auth{name}")),
        ["unary", "etcdserverpb.Auth" | "etcdserverpb.KV", name]
        | [.., name @ ("LeaseGrant" | "LeaseRevoke" | "Alarm")] => Some(name.into()),
        _ => None,
    }
}

/// etcd's buckets from 1 ms to 8 s.
pub(super) fn millisecond_buckets() -> Vec<f64> {
    (0..14).map(|power| f64::from(1 << power) / 1000.0).collect()
}

impl GrpcMetrics {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Self {
        let counters = |name: &str, help: &str| factory.counters(name, help, &METHOD_LABELS);
        let started = counters("grpc_server_started_total", "RPCs started.");
        let received =
            counters("grpc_server_msg_received_total", "Messages received from clients.");
        let sent = counters("grpc_server_msg_sent_total", "Messages sent to clients.");
        let [kind, service, name] = METHOD_LABELS;
        let handled = factory.counters(
            "grpc_server_handled_total",
            "RPCs completed, by status code.",
            &[kind, service, name, "grpc_code"],
        );
        Self {
            methods: RpcMethod::ALL.iter().map(|_| OnceLock::new()).collect(),
            started,
            received,
            sent,
            handled,
            seconds: factory.histograms(
                "grpc_server_handling_seconds",
                "RPC latency.",
                DEFAULT_BUCKETS.to_vec(),
                &METHOD_LABELS,
            ),
            request_seconds: factory.histograms(
                "etcd_server_request_duration_seconds",
                "Latency of reads and writes, by the type of request.",
                millisecond_buckets(),
                &["type", "success"],
            ),
            requests: factory.counters(
                "etcd_server_client_requests_total",
                "Calls over gRPC, by the API version that the client has announced.",
                &["type", "client_api_version"],
            ),
            requests_by_version: Default::default(),
            received_bytes: factory.counter(
                "etcd_network_client_grpc_received_bytes_total",
                "Bytes of messages received from clients over gRPC.",
            ),
            sent_bytes: factory.counter(
                "etcd_network_client_grpc_sent_bytes_total",
                "Bytes of messages sent to clients over gRPC.",
            ),
        }
    }

    /// Creates the series that a scrape must show even before the first call.
    pub(super) fn create_series(&self) {
        RpcMethod::ALL.iter().for_each(|method| {
            self.method_metrics(*method);
        });
        self.latency(RpcMethod::Range);
        self.request_latency(RpcMethod::Range, true);
    }

    fn latency(&self, method: RpcMethod) -> &Histogram {
        let lookup = || self.seconds.with_label_values(&labels(method));
        self.method_metrics(method).seconds.get_or_init(lookup)
    }

    fn request_latency(&self, method: RpcMethod, is_ok: bool) -> Option<&Histogram> {
        let lookup = || {
            Some(
                self.request_seconds.with_label_values(&[request_type(method)?, is_ok.to_string()]),
            )
        };
        self.method_metrics(method).request_seconds[usize::from(is_ok)].get_or_init(lookup).as_ref()
    }

    fn method_metrics(&self, method: RpcMethod) -> &MethodMetrics {
        self.methods[method as usize].get_or_init(|| {
            let labels = labels(method);
            let [kind, service, name] = labels;
            MethodMetrics {
                started: self.started.with_label_values(&labels),
                succeeded: self.handled.with_label_values(&[kind, service, name, "OK"]),
                received: self.received.with_label_values(&labels),
                sent: self.sent.with_label_values(&labels),
                seconds: OnceLock::new(),
                request_seconds: Default::default(),
            }
        })
    }

    fn record_client(&self, method: RpcMethod, version: ClientApiVersion) {
        let is_stream = method.streams() != Streaming::None;
        let kind = if is_stream { "stream" } else { "unary" };
        let lookup = || self.requests.with_label_values(&[kind, version.to_string().as_str()]);
        self.requests_by_version[usize::from(is_stream)][version.index()].get_or_init(lookup).inc();
    }

    pub(crate) fn record_received(&self, method: RpcMethod, bytes: usize) {
        self.method_metrics(method).received.inc();
        self.received_bytes.inc_by(bytes as u64);
    }
}

/// Records the metrics of one call. Dropping it unfinished counts the call as canceled.
pub(crate) struct CallTracker {
    metrics: Arc<NodeMetrics>,
    method: RpcMethod,
    started: Instant,
    is_finished: bool,
}

impl CallTracker {
    pub(crate) fn start(
        metrics: Arc<NodeMetrics>,
        method: RpcMethod,
        version: ClientApiVersion,
        now: Instant,
    ) -> Self {
        metrics.registry.grpc.record_client(method, version);
        metrics.registry.grpc.method_metrics(method).started.inc();
        Self { metrics, method, started: now, is_finished: false }
    }

    /// Records a chunk sent to the client. `messages` is the number of messages that begin in it.
    pub(crate) fn record_sent(&self, messages: u64, bytes: usize) {
        let metrics = &self.metrics.registry.grpc;
        metrics.method_metrics(self.method).sent.inc_by(messages);
        metrics.sent_bytes.inc_by(bytes as u64);
    }

    pub(crate) fn finish(&mut self, now: Instant, outcome: &Result<(), Status>) {
        if mem::replace(&mut self.is_finished, true) {
            return;
        }
        let metrics = &self.metrics.registry.grpc;
        let method_metrics = metrics.method_metrics(self.method);
        let seconds = now.since(self.started).as_secs_f64();
        metrics.latency(self.method).observe(seconds);
        if let Some(histogram) = metrics.request_latency(self.method, outcome.is_ok()) {
            histogram.observe(seconds);
        }
        match outcome {
            Ok(()) => method_metrics.succeeded.inc(),
            Err(status) => self.record_code(status.code),
        }
    }

    fn record_code(&self, code: GrpcCode) {
        let [kind, service, name] = labels(self.method);
        let handled = &self.metrics.registry.grpc.handled;
        handled.with_label_values(&[kind, service, name, code.name()]).inc();
    }
}

impl Drop for CallTracker {
    fn drop(&mut self) {
        if !self.is_finished {
            self.record_code(GrpcCode::Canceled);
        }
    }
}
