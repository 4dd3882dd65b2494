//! Checks this member's own certificate as others will check it. So a flaw is known at the start,
//! and not only when the cluster fails to form.

use std::net::IpAddr;

use quorate_core::base::tls::Role;
use quorate_core::config::{Exposure, Security};
use rustls::pki_types::{CertificateDer, UnixTime};
use tracing::warn;

use super::authorities::Authorities;
use super::certificate::Facts;
use super::purpose::Purpose;
use super::verdict::{Chain, Refused, alternative};
use super::verifier::Verifier;

/// Warns if others will refuse the certificates in `file`. `others` verifies with the authorities
/// that this member trusts.
pub(super) fn warn(
    file: &str,
    role: Role,
    chain: &[CertificateDer<'static>],
    others: Option<&Verifier>,
) {
    let Some((own, rest)) = chain.split_first() else { return };
    for flaw in flaws(role, Chain { own, rest }, others) {
        warn!("the certificate in {file} will be refused: {flaw}");
    }
}

/// Warns of flags that do less than they seem to.
pub(super) fn warn_of_flags(security: &Security, exposure: &Exposure) {
    for suite in security.suites.refused() {
        warn!("-cipher-suites: {suite} stays off, because it is no longer secure");
    }
    for prefix in exposure.optional_certificates() {
        warn!(
            "-{prefix}trusted-ca-file alone lets in everyone, with or without a certificate. \
                 To require a certificate, as etcd 3 does, set -{prefix}client-cert-auth"
        );
    }
}

fn flaws(role: Role, chain: Chain<'_>, others: Option<&Verifier>) -> Vec<String> {
    let now = UnixTime::now();
    let Some(facts) = Facts::of(chain.own) else { return Vec::new() };
    // Members present it as servers and as clients, and usually trust the same authorities.
    let mut flaws: Vec<String> = match others.filter(|_| role == Role::Peer) {
        Some(others) => {
            let judge = |purpose| others.judge(chain, purpose, now).err();
            let refused = [Purpose::Server, Purpose::Client].into_iter().find_map(judge);
            refused.map(|refused| refused.words).into_iter().collect()
        }
        None => {
            let purpose = Purpose::Server;
            let checked = facts.check_time(now).and_then(|()| purpose.check(&facts.purposes));
            let refused = |flaw| Refused::new(&flaw, chain, purpose, &Authorities::default());
            checked.map_err(refused).err().map(|refused| refused.words).into_iter().collect()
        }
    };
    if facts.names.dns_names.is_empty() && facts.names.addresses.is_empty() {
        let host = facts.names.common_name.as_deref().unwrap_or("NAME");
        let kind = if host.parse::<IpAddr>().is_ok() { "IP" } else { "DNS" };
        let make = alternative(&format!("{kind}:{host}"));
        flaws.push(format!(
            "it has no subjectAltName, and most clients ignore the common name: create it with \
             {make}"
        ));
    }
    flaws
}
