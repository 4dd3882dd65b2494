//! Generates the self-signed certificates of `-auto-tls` and `-peer-auto-tls`.

use std::fmt::Display;
use std::sync::Arc;

use quorate_core::Config;
use quorate_core::base::url::Url;
use rcgen::{CertificateParams, DnType, KeyPair};
use rustls::crypto::CryptoProvider;
use rustls::sign::CertifiedKey;

/// Returns the host names and addresses in this member's URLs, plus `localhost`.
pub(super) fn hosts(config: &Config) -> Vec<String> {
    let urls = config.listen_client_urls.iter().chain(&config.listen_peer_urls);
    let urls = urls.chain(&config.advertise_client_urls).filter(|url| !url.is_unspecified());
    let mut hosts: Vec<String> = urls.map(Url::canonical_host).collect();
    hosts.push("localhost".to_owned());
    hosts.sort_unstable();
    hosts.dedup();
    hosts
}

/// Generates a key and a certificate for `hosts`.
pub(super) fn identity(
    hosts: &[String],
    provider: &CryptoProvider,
) -> Result<Arc<CertifiedKey>, String> {
    let make = || {
        let mut params = CertificateParams::new(hosts)?;
        params.distinguished_name.push(DnType::OrganizationName, "quorate");
        let key = KeyPair::generate()?;
        let certificate = params.self_signed(&key)?;
        Ok((vec![certificate.der().clone()], key.into()))
    };
    let message = |error: &dyn Display| format!("cannot create a self-signed certificate: {error}");
    let (chain, key) = make().map_err(|error: rcgen::Error| message(&error))?;
    CertifiedKey::from_der(chain, key, provider).map(Arc::new).map_err(|error| message(&error))
}
