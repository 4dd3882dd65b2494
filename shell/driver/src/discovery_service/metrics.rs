//! The Prometheus metrics of a discovery service.

use prometheus::{IntCounterVec, IntGauge, Registry, TextEncoder};
use quorate_core::api::discovery_service::{ServiceRequest, TokenOp};
use quorate_core::base::http::Reply;

use crate::metrics::{METRICS_CONTENT_TYPE, MetricFactory};

pub(super) struct DiscoveryMetrics {
    registry: Registry,
    requests: IntCounterVec,
    /// Open long polls.
    pub(super) polls: IntGauge,
}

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
    pub(super) fn new() -> Self {
        let registry = Registry::new();
        let factory = MetricFactory(&registry);
        let requests = factory.counters(
            "quorate_discovery_requests_total",
            "Requests to the discovery service, by kind and status code.",
            &["asked", "code"],
        );
        let polls = factory
            .gauge("quorate_discovery_polls", "Members that are waiting for others to register.");
        Self { registry, requests, polls }
    }

    pub(super) fn record(&self, label: &str, status: u16) {
        self.requests.with_label_values(&[label, &status.to_string()]).inc();
    }

    /// Returns a response with `prefix`, followed by these metrics.
    pub(super) fn reply(&self, prefix: &str) -> Reply {
        let mut text = prefix.to_owned();
        // Writing to memory does not fail.
        let _ = TextEncoder::new().encode_utf8(&self.registry.gather(), &mut text);
        let headers = vec![("Content-Type", METRICS_CONTENT_TYPE.to_owned())];
        Reply { status: 200, headers, body: text.into() }
    }
}
