//! Measures the offset of a peer's wall clock, for the health verdict.

use hyper::Method;
use quorate_core::api::health::{ClockOffset, HealthProblem};
use quorate_core::base::url::Url;
use tracing::{info, warn};

use super::handle::{LinkHandle, UrlPicker, build_request};
use crate::http::{ClientBody, CollectedBody, collect_body};
use crate::platform::Platform;
use crate::timer::with_timeout;

const MAX_RESPONSE_BYTES: usize = 1 << 10;

/// Probes the peer for the lifetime of the link, and logs when a skew begins or ends.
pub(super) async fn probe_loop<P: Platform>(link: LinkHandle<P>) {
    let platform = &link.context.platform;
    let mut picker = UrlPicker::default();
    let mut was_skewed = false;
    loop {
        platform.sleep(ClockOffset::INTERVAL).await;
        let probing = async { probe(&link, &picker.url(&link.urls.get())?).await };
        let offset = with_timeout(platform, ClockOffset::INTERVAL, probing).await.flatten();
        link.context.shared.metrics.health.record_clock(link.peer, offset);
        let Some(offset) = offset else {
            picker.advance();
            continue;
        };
        let (peer, label) = (link.peer, link.label());
        match (was_skewed, offset.is_skewed()) {
            (false, true) => warn!(
                event = "clock_skew",
                %peer,
                "the clock of peer {label} is {offset} this member's; {}",
                HealthProblem::ClockSkew.remedy()
            ),
            (true, false) => info!(
                event = "clock_skew_resolved",
                %peer,
                "the clock of peer {label} matches this member's again"
            ),
            _ => {}
        }
        was_skewed = offset.is_skewed();
    }
}

/// Errors are dropped, because the streams already log why a peer is unreachable.
async fn probe<P: Platform>(link: &LinkHandle<P>, url: &Url) -> Option<ClockOffset> {
    let platform = &link.context.platform;
    let request = build_request(url, Method::GET, ClockOffset::PATH, vec![], ClientBody::empty());
    let mut connection = link.connect(url).await.ok()?;
    let sent = platform.mono();
    let response = connection.send(request.ok()?).await.ok()?;
    match collect_body(response.into_body(), MAX_RESPONSE_BYTES).await {
        CollectedBody::Bytes(body) => ClockOffset::measure(&body, sent, platform.now()),
        _ => None,
    }
}
