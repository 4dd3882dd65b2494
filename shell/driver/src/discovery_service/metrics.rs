//! The metrics of a discovery service, for Prometheus.

use prometheus::{IntCounterVec, IntGauge, Opts, Registry, TextEncoder};
use quorate_core::api::discovery_service::{ServiceRequest, TokenOp};
use quorate_core::base::http::Reply;

use crate::metrics::METRICS_CONTENT_TYPE;

/// The metrics of one service.
pub(super) struct DiscoveryMetrics {
    registry: Registry,
    requests: IntCounterVec,
    /// Polls that are open.
    pub(super) polls: IntGauge,
}

/// The label under which a request is counted.
pub(super) const fn request_label(request: &ServiceRequest) -> &'static str {
    match request {
        ServiceRequest::Answer(_) => "refused",
        ServiceRequest::New { .. } => "new",
        ServiceRequest::Health => "health",
        ServiceRequest::Metrics => "metrics",
        ServiceRequest::Token { what: TokenOp::Read(_), .. } => "read",
        ServiceRequest::Token { what: TokenOp::Wait(_), .. } => "wait",
        ServiceRequest::Token { what: TokenOp::Register(_), .. } => "register",
        ServiceRequest::Token { what: TokenOp::Page, .. } => "page",
    }
}

impl DiscoveryMetrics {
    /// # Panics
    /// If a name is invalid. Both are written here.
    pub(super) fn new() -> Self {
        let opts = Opts::new(
            "quorate_discovery_requests_total",
            "Requests to the discovery service, by kind and status code.",
        );
        let requests = IntCounterVec::new(opts, &["asked", "code"]).expect("the name is valid");
        let polls = IntGauge::new(
            "quorate_discovery_polls",
            "Members that are waiting for others to register.",
        );
        let polls = polls.expect("the name is valid");
        let registry = Registry::new();
        registry.register(Box::new(requests.clone())).expect("the name is unique");
        registry.register(Box::new(polls.clone())).expect("the name is unique");
        Self { registry, requests, polls }
    }

    pub(super) fn record(&self, label: &str, status: u16) {
        self.requests.with_label_values(&[label, &status.to_string()]).inc();
    }

    /// All metrics as text, after those in `prefix`.
    pub(super) fn reply(&self, prefix: &str) -> Reply {
        let mut text = prefix.to_owned();
        // Writing to memory does not fail.
        let _ = TextEncoder::new().encode_utf8(&self.registry.gather(), &mut text);
        let headers = vec![("Content-Type", METRICS_CONTENT_TYPE.to_owned())];
        Reply { status: 200, headers, body: text.into() }
    }
}
