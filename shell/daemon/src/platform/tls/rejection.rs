//! Why a certificate was refused: which one, what is wrong with it, and how to fix it with openssl.
//!
//! An error of rustls carries only the alert for the other end. So the task that makes the
//! handshake keeps a place for the full reason.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{CertificateError, Error};
use webpki::Error as Flaw;

use super::certificate::CertInfo;
use super::explain::format_time;
use super::key::KeyDefect;
use super::key_usage::KeyPurpose;
use super::raw_certificate::RawCertificate;
use super::trust_store::TrustStore;

/// The longest reason, in characters.
const MAX_REASON_CHARS: usize = 2000;

tokio::task_local! {
    static REASON: Arc<OnceLock<String>>;
}

/// Runs a handshake. Returns its result, and the reason if the other end's certificate was refused.
pub(super) async fn with_reason<T>(handshake: impl Future<Output = T>) -> (T, Option<String>) {
    let reason = Arc::<OnceLock<String>>::default();
    let result = REASON.scope(Arc::clone(&reason), handshake).await;
    (result, reason.get().cloned())
}

/// Stores the reason for [`with_reason`], and returns the error from which rustls makes the alert.
pub(super) fn report(rejection: CertRejection) -> Error {
    // Outside of a handshake there is no place for the reason.
    let _ = REASON.try_with(|reason| reason.set(rejection.message));
    Error::InvalidCertificate(rejection.alert)
}

/// The certificates that one end shows: its own, and the authorities behind it.
#[derive(Clone, Copy, Debug)]
pub(super) struct CertChain<'a> {
    pub(super) leaf: &'a CertificateDer<'a>,
    pub(super) intermediates: &'a [CertificateDer<'a>],
}

impl CertChain<'_> {
    /// Whether the chain contains the certificate of the issuer of `leaf`.
    pub(super) fn contains_issuer(&self, leaf: &RawCertificate<'_>) -> bool {
        let subjects = self.intermediates.iter().filter_map(|one| RawCertificate::parse(one));
        subjects.into_iter().any(|one| one.subject == leaf.issuer)
    }
}

/// Why a certificate is refused.
#[derive(Debug)]
pub(super) struct CertRejection {
    pub(super) message: String,
    alert: CertificateError,
}

impl CertRejection {
    /// The chain has failed a check.
    pub(super) fn new(
        error: &Flaw,
        chain: CertChain<'_>,
        purpose: KeyPurpose,
        roots: &TrustStore,
    ) -> Self {
        Self::build(chain, alert(error), &cause(error, chain, purpose, roots))
    }

    pub(super) fn bad_key(chain: CertChain<'_>, defect: KeyDefect) -> Self {
        let alert = CertificateError::ApplicationVerificationFailure;
        Self::build(chain, alert, &format!("its key is {}", defect.describe()))
    }

    pub(super) fn not_allowed(chain: CertChain<'_>, cause: &str) -> Self {
        Self::build(chain, CertificateError::ApplicationVerificationFailure, cause)
    }

    /// The certificate is valid, but not for `host`.
    pub(super) fn wrong_host(chain: CertChain<'_>, host: &ServerName<'_>) -> Self {
        let host = host.to_str();
        let names = CertInfo::parse(chain.leaf).map(|info| info.names).unwrap_or_default();
        let address = host.parse::<IpAddr>().is_ok();
        let cause = if address && names.dns_names.iter().any(|name| *name == host) {
            format!("it lists the address {host} as a DNS name, not as an IP address")
        } else if names.dns_names.is_empty() && names.addresses.is_empty() {
            format!(
                "it is not valid for {host}, because it has no subjectAltName; the common name is \
                 ignored"
            )
        } else {
            format!("it is not valid for {host}, only for {} (subjectAltName)", names.names())
        };
        let kind = if address { "IP" } else { "DNS" };
        let cause = format!("{cause}: create it with {}", san_command(&format!("{kind}:{host}")));
        Self::build(chain, CertificateError::NotValidForName, &cause)
    }

    fn build(chain: CertChain<'_>, alert: CertificateError, cause: &str) -> Self {
        let message = match CertInfo::parse(chain.leaf) {
            Some(CertInfo { subject, issuer, .. }) => {
                format!("{cause} (subject {subject}, issuer {issuer})")
            }
            None => cause.to_owned(),
        };
        // The other end has chosen its names. They must neither break the line nor fill the log.
        let message = message
            .chars()
            .take(MAX_REASON_CHARS)
            .map(|c| if c.is_control() { '\u{fffd}' } else { c });
        Self { message: message.collect(), alert }
    }
}

/// How to put a name into a certificate.
pub(super) fn san_command(name: &str) -> String {
    format!(
        "openssl req -x509 -addext subjectAltName={name}, or with that line in the -extfile of \
         openssl x509 -req"
    )
}

/// The error from which rustls makes the alert for the other end.
fn alert(error: &Flaw) -> CertificateError {
    match error {
        Flaw::CertExpired { .. } => CertificateError::Expired,
        Flaw::CertNotValidYet { .. } => CertificateError::NotValidYet,
        Flaw::CertRevoked => CertificateError::Revoked,
        Flaw::UnknownIssuer | Flaw::InvalidSignatureForPublicKey => CertificateError::UnknownIssuer,
        #[expect(deprecated, reason = "the library still gives it")]
        Flaw::RequiredEkuNotFound | Flaw::RequiredEkuNotFoundContext(_) => {
            CertificateError::InvalidPurpose
        }
        _ => CertificateError::BadEncoding,
    }
}

fn cause(error: &Flaw, chain: CertChain<'_>, purpose: KeyPurpose, roots: &TrustStore) -> String {
    let read = |one: &CertificateDer<'_>| CertInfo::parse(one);
    let leaf = read(chain.leaf);
    let intermediates: Vec<CertInfo> = chain.intermediates.iter().filter_map(read).collect();
    let issuer = leaf.as_ref().map_or("its issuer", |leaf| leaf.issuer.as_str());
    // The first certificate with a flaw, as the beginning of a sentence.
    let which = |is_invalid: &dyn Fn(&CertInfo) -> bool| match &leaf {
        Some(leaf) if is_invalid(leaf) => "it".to_owned(),
        _ => match intermediates.iter().chain(roots.infos()).find(|info| is_invalid(info)) {
            Some(CertInfo { subject, .. }) => format!("the authority {subject} in its chain"),
            None => "it".to_owned(),
        },
    };
    match error {
        Flaw::CertExpired { time, not_after } => {
            let which = which(&|info| info.validity.1 == not_after.as_secs());
            format!(
                "{which} expired at {}, and the time here is {}: renew it with openssl x509 -req \
                 -days, or openssl req -x509 -days",
                format_time(*not_after),
                format_time(*time)
            )
        }
        Flaw::CertNotValidYet { time, not_before } => {
            let which = which(&|info| info.validity.0 == not_before.as_secs());
            format!(
                "{which} is not valid before {}, and the time here is {}: one of the clocks may be \
                 wrong",
                format_time(*not_before),
                format_time(*time)
            )
        }
        Flaw::CertRevoked => {
            "it was revoked: see -client-crl-file and -peer-crl-file; make a new one with openssl \
             x509 -req"
                .to_owned()
        }
        Flaw::UnknownIssuer => unknown_issuer(leaf.as_ref(), issuer, &intermediates),
        Flaw::InvalidSignatureForPublicKey => format!(
            "it is not signed by an authority that is trusted here: {issuer} is known with another \
             key, perhaps because the authority was created again. Sign the certificate again with \
             openssl x509 -req -CA"
        ),
        #[expect(deprecated, reason = "the library still gives it")]
        Flaw::RequiredEkuNotFound | Flaw::RequiredEkuNotFoundContext(_) => {
            let which = which(&|info| !purpose.is_allowed_by(&info.purposes));
            format!(
                "{which} lacks {} in its extended key usage: create it with \
                 extendedKeyUsage=serverAuth,clientAuth in the -extfile of openssl x509 -req",
                purpose.name()
            )
        }
        Flaw::EndEntityUsedAsCa => {
            let which = which(&|info| info.subject == issuer && !info.is_ca);
            format!(
                "{which} may not sign other certificates: create it with \
                 basicConstraints=critical,CA:TRUE in the -extfile of openssl x509 -req, or with \
                 openssl req -x509"
            )
        }
        Flaw::CaUsedAsEndEntity => "it is the certificate of an authority, and an intermediate \
                                    authority has signed it: create it with \
                                    basicConstraints=CA:FALSE in the -extfile of openssl x509 -req"
            .to_owned(),
        Flaw::UnsupportedCertVersion => {
            "it has version 1, and an intermediate authority has signed it: create it with an \
             -extfile for openssl x509 -req, in which subjectAltName=DNS:NAME is enough"
                .to_owned()
        }
        Flaw::PathLenConstraintViolated => {
            "an authority in its chain may not sign other authorities: create that authority \
             without pathlen in its basicConstraints"
                .to_owned()
        }
        Flaw::NameConstraintViolation => {
            "an authority in its chain may not sign these names: see its nameConstraints with \
             openssl x509 -text"
                .to_owned()
        }
        Flaw::UnsupportedCriticalExtension => {
            "it has a critical extension that is not supported: openssl x509 -text shows which"
                .to_owned()
        }
        error if is_unsupported_signature(error) => {
            "its signature algorithm is unknown or no longer trusted, like SHA-1: sign it again \
             with openssl x509 -req -sha256"
                .to_owned()
        }
        _ => "it is not a valid certificate (RFC 5280): inspect it with openssl x509 -text"
            .to_owned(),
    }
}

#[expect(deprecated, reason = "the library still gives them")]
const fn is_unsupported_signature(error: &Flaw) -> bool {
    matches!(
        error,
        Flaw::UnsupportedSignatureAlgorithm
            | Flaw::UnsupportedSignatureAlgorithmContext(_)
            | Flaw::UnsupportedSignatureAlgorithmForPublicKey
            | Flaw::UnsupportedSignatureAlgorithmForPublicKeyContext(_)
    )
}

fn unknown_issuer(leaf: Option<&CertInfo>, issuer: &str, intermediates: &[CertInfo]) -> String {
    let cause = "it is not signed by an authority that is trusted here";
    let flags = "-trusted-ca-file, -peer-trusted-ca-file or -discovery-ca-file";
    if leaf.is_some_and(|leaf| leaf.subject == leaf.issuer) {
        return format!("{cause}, but by itself: to trust it, add it to the file of {flags}");
    }
    // Follow the chain to the first issuer whose certificate was not shown.
    let mut missing = issuer;
    for _ in intermediates {
        let next = intermediates.iter().find(|one| one.subject == missing);
        missing = next.map_or(missing, |next| &next.issuer);
    }
    format!(
        "{cause}: add the certificate of {missing} to the file of {flags}, or, if that is an \
         intermediate authority, append it to the file of the refused certificate"
    )
}
