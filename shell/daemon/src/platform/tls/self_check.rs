//! Checks this member's certificate as its peers and clients will, so that a defect is reported at
//! startup and not only when the cluster fails to form.

use std::net::IpAddr;

use quorate_core::config::Security;
use rustls::pki_types::{CertificateDer, UnixTime};
use tracing::warn;

use super::certificate::CertInfo;
use super::key_usage::KeyPurpose;
use super::rejection::{CertChain, CertRejection, san_command};
use super::trust_store::TrustStore;
use super::verifier::ChainVerifier;

/// Warns if peers or clients will reject the chain in `file`. With a `verifier`, the chain is
/// verified for all `purposes`. Otherwise only the leaf is checked, for the first.
pub(super) fn warn_about_certificate(
    file: &str,
    purposes: &[KeyPurpose],
    chain: &[CertificateDer<'static>],
    verifier: Option<&ChainVerifier>,
) {
    let Some((leaf, intermediates)) = chain.split_first() else { return };
    for defect in find_defects(purposes, CertChain { leaf, intermediates }, verifier) {
        warn!(event = "certificate_invalid", "the certificate in {file} will be refused: {defect}");
    }
}

/// Warns about flags that have less effect than they appear to.
pub(super) fn warn_about_flags(security: &Security) {
    for suite in security.suites.refused() {
        warn!(
            event = "cipher_suite_disabled",
            "-cipher-suites: {suite} stays off, because it is no longer secure"
        );
    }
}

fn find_defects(
    purposes: &[KeyPurpose],
    chain: CertChain<'_>,
    verifier: Option<&ChainVerifier>,
) -> Vec<String> {
    let now = UnixTime::now();
    let Some(info) = CertInfo::parse(chain.leaf) else { return Vec::new() };
    let Some(&purpose) = purposes.first() else { return Vec::new() };
    let mut defects: Vec<String> = match verifier {
        Some(verifier) => {
            let verify = |purpose| verifier.verify(chain, purpose, now).err();
            let rejection = purposes.iter().copied().find_map(verify);
            rejection.map(|rejection| rejection.message).into_iter().collect()
        }
        None => {
            let checked = info.check_time(now).and_then(|()| purpose.check(&info.purposes));
            let reject =
                |defect| CertRejection::new(&defect, chain, purpose, &TrustStore::default());
            checked.map_err(reject).err().map(|rejection| rejection.message).into_iter().collect()
        }
    };
    let needs_host = verifier.is_some() || matches!(purpose, KeyPurpose::Server);
    if needs_host && info.names.dns_names.is_empty() && info.names.addresses.is_empty() {
        let host = info.names.common_name.as_deref().unwrap_or("NAME");
        let kind = if host.parse::<IpAddr>().is_ok() { "IP" } else { "DNS" };
        let command = san_command(&format!("{kind}:{host}"));
        defects.push(format!(
            "it has no subjectAltName, and most clients ignore the common name: create it with \
             {command}"
        ));
    }
    defects
}
