//! Probes a peer while its stream is open. That measures its clock and the round trip, shows that calls
//! work at the URL of the stream, and keeps their connections from becoming idle.

use quorate_core::api::health::{ClockOffset, HealthProblem};
use quorate_core::base::http::Call;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::handle::{LinkHandle, PeerContext};
use crate::metrics::ProbeResult;
use crate::outbound::LinkedServer;
use crate::platform::{Endpoint, Platform};

/// Ends the probes and closes the connections for calls when it is dropped.
pub(super) struct Probe<P: Platform> {
    link: LinkHandle<P>,
    _server: LinkedServer<P>,
    _stop: oneshot::Sender<()>,
}

impl<P: Platform> Drop for Probe<P> {
    fn drop(&mut self) {
        self.link.context.shared.metrics.health.record_probe(self.link.peer, None);
    }
}

/// Starts to probe the peer at the `url` of its stream.
pub(super) fn start_probe<P: Platform>(link: &LinkHandle<P>, url: &Url) -> Probe<P> {
    let (_stop, stopped) = oneshot::channel();
    let _server = link.context.http.link(Endpoint::of(url, TlsRole::Peer));
    let probing = probe_loop(link.clone(), url.clone());
    link.spawn(async move {
        tokio::select! {
            biased;
            _ = stopped => {}
            () = probing => {}
        }
    });
    Probe { link: link.clone(), _server, _stop }
}

async fn probe_loop<P: Platform>(link: LinkHandle<P>, url: Url) {
    let mut was_skewed = false;
    loop {
        let result = probe(&link.context, &url).await;
        link.context.shared.metrics.health.record_probe(link.peer, result);
        link.report_url(&url, result.is_some());
        if let Some(ProbeResult { offset, .. }) = result
            && offset.is_skewed() != was_skewed
        {
            was_skewed = offset.is_skewed();
            log_skew(&link, offset);
        }
        link.context.platform.sleep(ClockOffset::INTERVAL).await;
    }
}

/// Errors are dropped, because the streams already log why a peer is unreachable.
async fn probe<P: Platform>(context: &PeerContext<P>, url: &Url) -> Option<ProbeResult> {
    let PeerContext { platform, shared, http, .. } = context;
    let timeout = shared.peer_links.connect_timeout;
    http.open_spares(&Endpoint::of(url, TlsRole::Peer), timeout).await;
    let sent = platform.mono();
    let call = Call::get(
        format!("{url}{}", ClockOffset::PATH),
        TlsRole::Peer,
        timeout.max(ClockOffset::INTERVAL),
    );
    let response = http.call(call).await.ok()?;
    let now = platform.now();
    let offset = ClockOffset::measure(&response.body, sent, now)?;
    Some(ProbeResult { offset, round_trip: now.mono.since(sent) })
}

fn log_skew<P: Platform>(link: &LinkHandle<P>, offset: ClockOffset) {
    let (peer, label) = (link.peer, link.label());
    if offset.is_skewed() {
        warn!(
            event = "clock_skew",
            %peer,
            "the clock of peer {label} is {offset} this member's; {}",
            HealthProblem::ClockSkew.remedy()
        );
    } else {
        info!(
            event = "clock_skew_resolved",
            %peer,
            "the clock of peer {label} matches this member's again"
        );
    }
}
