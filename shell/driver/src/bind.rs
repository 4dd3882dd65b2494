//! Binds the listen URLs of the client, peer and metrics ports.

use std::net::IpAddr;

use quorate_core::base::listen::{bind_order, loopback_warning};
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::interface::ListenError;
use tracing::info;

use crate::log;
use crate::platform::{Listener as _, Platform};

/// Binds and logs the `urls` of `flag`. Warns about names that resolve only to loopback addresses.
pub(crate) async fn bind<P: Platform>(
    platform: &P,
    flag: &str,
    urls: &[Url],
    role: TlsRole,
) -> Result<Vec<P::Listener>, ListenError> {
    let mut bound = Vec::new();
    for url in bind_order(urls) {
        let listeners = platform.bind(url, role).await?;
        let reach = if url.is_loopback() { ", which only this machine can reach" } else { "" };
        info!(event = "listening", "listening on {url} (-{flag}){reach}");
        let addresses: Vec<IpAddr> =
            listeners.iter().filter_map(|listener| listener.address()).collect();
        if let Some(note) = loopback_warning(url, role, &addresses) {
            log::note_with_names(&note, log::MemberNames::default());
        }
        bound.extend(listeners);
    }
    Ok(bound)
}
