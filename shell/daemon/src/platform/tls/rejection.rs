//! Explains a rejected certificate: which one, what is wrong, and how to fix it with openssl.
//!
//! A rustls error carries only the alert for the remote end. So the full reason is passed from the
//! verifier to the handshake's caller in a task-local variable.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use quorate_core::base::command_line::quote;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{CertificateError, Error};

use super::certificate::CertInfo;
use super::endpoint::EndpointTls;
use super::explain::format_time;
use super::key::KeyDefect;
use super::key_usage::KeyPurpose;
use super::raw_certificate::RawCertificate;
use super::trust_store::TrustStore;

const MAX_REASON_CHARS: usize = 2000;

tokio::task_local! {
    static REASON: Arc<OnceLock<String>>;
}

/// Runs a handshake. Returns its result, and the reason if the remote certificate was rejected.
pub(super) async fn with_reason<T>(handshake: impl Future<Output = T>) -> (T, Option<String>) {
    let reason = Arc::<OnceLock<String>>::default();
    let result = REASON.scope(Arc::clone(&reason), handshake).await;
    (result, reason.get().cloned())
}

/// Stores the reason for [`with_reason`], and returns the error that selects rustls's alert.
pub(super) fn report(rejection: CertRejection) -> Error {
    // The task-local is not set outside of a handshake.
    let _ = REASON.try_with(|reason| reason.set(rejection.message));
    Error::InvalidCertificate(rejection.alert)
}

/// The certificates that one end presents.
#[derive(Clone, Copy, Debug)]
pub(super) struct CertChain<'a> {
    pub(super) leaf: &'a CertificateDer<'a>,
    pub(super) intermediates: &'a [CertificateDer<'a>],
}

impl CertChain<'_> {
    /// Whether the chain contains the certificate of the issuer of `leaf`.
    pub(super) fn contains_issuer(&self, leaf: &RawCertificate<'_>) -> bool {
        let mut certs = self.intermediates.iter().filter_map(|der| RawCertificate::parse(der));
        certs.any(|cert| cert.subject == leaf.issuer)
    }
}

/// Why a certificate is refused.
#[derive(Debug)]
pub(super) struct CertRejection {
    pub(super) message: String,
    alert: CertificateError,
}

impl CertRejection {
    /// Explains a verification error of webpki.
    pub(super) fn new(
        error: &webpki::Error,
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

    pub(super) fn not_allowed(chain: CertChain<'_>, purpose: KeyPurpose, cause: &str) -> Self {
        let cause = match purpose {
            // etcd's message, which users search for.
            KeyPurpose::Client => format!("client certificate authentication failed: {cause}"),
            KeyPurpose::Server => cause.to_owned(),
        };
        Self::build(chain, CertificateError::ApplicationVerificationFailure, &cause)
    }

    /// The certificate is valid, but not for `host`.
    pub(super) fn wrong_host(chain: CertChain<'_>, host: &ServerName<'_>) -> Self {
        let host = host.to_str();
        let names = CertInfo::parse(chain.leaf).map(|info| info.names).unwrap_or_default();
        let is_ip_address = host.parse::<IpAddr>().is_ok();
        let cause = if is_ip_address && names.dns_names.iter().any(|name| *name == host) {
            format!("it lists the address {host} as a DNS name, not as an IP address")
        } else if names.dns_names.is_empty() && names.addresses.is_empty() {
            format!(
                "it is not valid for {host}, because it has no subjectAltName; the common name is \
                 ignored"
            )
        } else {
            format!("it is not valid for {host}, only for {} (subjectAltName)", names.names())
        };
        let kind = if is_ip_address { "IP" } else { "DNS" };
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
        // The names are untrusted. They must neither break the line nor flood the log.
        let message = message
            .chars()
            .take(MAX_REASON_CHARS)
            .map(|c| if c.is_control() { '\u{fffd}' } else { c });
        Self { message: message.collect(), alert }
    }
}

/// Returns the openssl command that adds a `subjectAltName`.
pub(super) fn san_command(name: &str) -> String {
    let name = quote(name);
    format!(
        "openssl req -x509 -addext subjectAltName={name}, or with that line in the -extfile of \
         openssl x509 -req"
    )
}

/// Returns the error that selects rustls's alert for the remote end.
fn alert(error: &webpki::Error) -> CertificateError {
    match error {
        webpki::Error::CertExpired { .. } => CertificateError::Expired,
        webpki::Error::CertNotValidYet { .. } => CertificateError::NotValidYet,
        webpki::Error::CertRevoked => CertificateError::Revoked,
        webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey => {
            CertificateError::UnknownIssuer
        }
        #[expect(deprecated, reason = "webpki still returns it")]
        webpki::Error::RequiredEkuNotFound | webpki::Error::RequiredEkuNotFoundContext(_) => {
            CertificateError::InvalidPurpose
        }
        _ => CertificateError::BadEncoding,
    }
}

fn cause(
    error: &webpki::Error,
    chain: CertChain<'_>,
    purpose: KeyPurpose,
    roots: &TrustStore,
) -> String {
    let read = |one: &CertificateDer<'_>| CertInfo::parse(one);
    let leaf = read(chain.leaf);
    let intermediates: Vec<CertInfo> = chain.intermediates.iter().filter_map(read).collect();
    let issuer = leaf.as_ref().map_or("its issuer", |leaf| leaf.issuer.as_str());
    // Names the first certificate with a defect, as the subject of a sentence.
    let culprit = |is_invalid: &dyn Fn(&CertInfo) -> bool| match &leaf {
        Some(leaf) if is_invalid(leaf) => "it".to_owned(),
        _ => match intermediates.iter().chain(roots.infos()).find(|info| is_invalid(info)) {
            Some(CertInfo { subject, .. }) => format!("the CA {subject} in its chain"),
            None => "it".to_owned(),
        },
    };
    match error {
        webpki::Error::CertExpired { time, not_after } => {
            let culprit = culprit(&|info| info.not_after == not_after.as_secs());
            format!(
                "{culprit} expired at {}, and the current time is {}: renew it with openssl x509 \
                 -req -days, or openssl req -x509 -days",
                format_time(*not_after),
                format_time(*time)
            )
        }
        webpki::Error::CertNotValidYet { time, not_before } => {
            let culprit = culprit(&|info| info.not_before == not_before.as_secs());
            format!(
                "{culprit} is not valid before {}, and the current time is {}: one of the clocks \
                 may be wrong",
                format_time(*not_before),
                format_time(*time)
            )
        }
        webpki::Error::CertRevoked => {
            "it was revoked: see -client-crl-file and -peer-crl-file; issue a new one with openssl \
             x509 -req"
                .to_owned()
        }
        webpki::Error::UnknownIssuer => unknown_issuer(leaf.as_ref(), issuer, &intermediates),
        webpki::Error::InvalidSignatureForPublicKey => format!(
            "it is signed by an unknown CA: {issuer} is known with another key, perhaps because \
             the CA was created again. Sign the certificate again with openssl x509 -req -CA"
        ),
        #[expect(deprecated, reason = "webpki still returns it")]
        webpki::Error::RequiredEkuNotFound | webpki::Error::RequiredEkuNotFoundContext(_) => {
            let culprit = culprit(&|info| !purpose.is_allowed_by(&info.purposes));
            format!(
                "{culprit} lacks {} in its extended key usage: create it with \
                 extendedKeyUsage=serverAuth,clientAuth in the -extfile of openssl x509 -req",
                purpose.name()
            )
        }
        webpki::Error::EndEntityUsedAsCa => {
            let culprit = culprit(&|info| info.subject == issuer && !info.is_ca);
            format!(
                "{culprit} may not sign other certificates: create it with \
                 basicConstraints=critical,CA:TRUE in the -extfile of openssl x509 -req, or with \
                 openssl req -x509"
            )
        }
        webpki::Error::CaUsedAsEndEntity => {
            "it is the certificate of a CA, and an intermediate CA has signed it: create it with \
             basicConstraints=CA:FALSE in the -extfile of openssl x509 -req"
                .to_owned()
        }
        webpki::Error::UnsupportedCertVersion => {
            "it has version 1, and an intermediate CA has signed it: create it with an -extfile \
             for openssl x509 -req, in which subjectAltName=DNS:NAME is enough"
                .to_owned()
        }
        webpki::Error::PathLenConstraintViolated => {
            "a CA in its chain may not sign other CAs: create that CA without pathlen in its \
             basicConstraints"
                .to_owned()
        }
        webpki::Error::NameConstraintViolation => {
            "a CA in its chain may not sign these names: see its nameConstraints with openssl x509 \
             -text"
                .to_owned()
        }
        webpki::Error::UnsupportedCriticalExtension => {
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

#[expect(deprecated, reason = "webpki still returns them")]
const fn is_unsupported_signature(error: &webpki::Error) -> bool {
    matches!(
        error,
        webpki::Error::UnsupportedSignatureAlgorithm
            | webpki::Error::UnsupportedSignatureAlgorithmContext(_)
            | webpki::Error::UnsupportedSignatureAlgorithmForPublicKey
            | webpki::Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_)
    )
}

fn unknown_issuer(leaf: Option<&CertInfo>, issuer: &str, intermediates: &[CertInfo]) -> String {
    let cause = "it is signed by an unknown CA";
    let flags = match EndpointTls::current() {
        Some(_) => "--cacert",
        None => "-trusted-ca-file, -peer-trusted-ca-file or -discovery-ca-file",
    };
    if leaf.is_some_and(|leaf| leaf.subject == leaf.issuer) {
        return format!("{cause} (self-signed): to trust it, add it to the file of {flags}");
    }
    // Follow the chain to the first issuer whose certificate was not presented.
    let mut missing = issuer;
    for _ in intermediates {
        let next = intermediates.iter().find(|one| one.subject == missing);
        missing = next.map_or(missing, |next| &next.issuer);
    }
    format!(
        "{cause}: add the certificate of {missing} to the file of {flags}, or, if that is an \
         intermediate CA, append it to the file of the refused certificate"
    )
}
