//! Translates rustls errors into messages that an operator can act on.

use std::io::{self, ErrorKind};

use quorate_core::base::http::call_error::{CallError, CallErrorKind};
use quorate_core::base::time::rfc3339::Rfc3339;
use quorate_core::base::tls::HandshakeError;
use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible};

use super::endpoint::EndpointTls;

/// Replaces a TLS error with a [`CallError`] that has a helpful message. Other errors are returned
/// unchanged.
pub(super) fn describe(error: io::Error) -> io::Error {
    let Some(failure) = failure(&error) else { return error };
    let kind = if tls_error(&error).is_some_and(concerns_certificate) {
        CallErrorKind::Certificate
    } else if matches!(failure, HandshakeError::NotTls) {
        CallErrorKind::WrongScheme
    } else {
        CallErrorKind::Other
    };
    io::Error::new(error.kind(), CallError::new(kind, failure.to_string()))
}

/// The error for a certificate that is rejected here, or for TLS files that cannot be used.
pub(super) fn certificate_error(kind: ErrorKind, cause: &impl ToString) -> io::Error {
    io::Error::new(kind, CallError::new(CallErrorKind::Certificate, cause.to_string()))
}

fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// Whether a certificate of either side is at fault, and not the protocol or the network.
const fn concerns_certificate(error: &Error) -> bool {
    matches!(
        error,
        Error::NoCertificatesPresented
            | Error::InvalidCertificate(_)
            | Error::InvalidCertRevocationList(_)
            | Error::PeerIncompatible(
                PeerIncompatible::NoSignatureSchemesInCommon
                    | PeerIncompatible::NoCertificateRequestSignatureSchemesInCommon
            )
            | Error::AlertReceived(
                AlertDescription::UnknownCA
                    | AlertDescription::CertificateExpired
                    | AlertDescription::CertificateRevoked
                    | AlertDescription::AccessDenied
                    | AlertDescription::CertificateRequired
                    | AlertDescription::BadCertificate
                    | AlertDescription::CertificateUnknown
                    | AlertDescription::UnsupportedCertificate
            )
    )
}

/// Returns the reason why a handshake failed.
pub(super) fn handshake(error: &io::Error) -> HandshakeError {
    failure(error).unwrap_or_else(|| HandshakeError::Closed(error.to_string()))
}

/// Returns why a client has rejected this member's certificate, if it has. Go's clients send the same alert
/// for any cause. `has_name` says whether the certificate is valid for the `host` that was dialled.
pub(super) fn rejection(error: &io::Error, host: &str, has_name: bool) -> Option<HandshakeError> {
    use AlertDescription::{BadCertificate, CertificateUnknown};
    let Error::AlertReceived(BadCertificate | CertificateUnknown) = tls_error(error)? else {
        return None;
    };
    let cause = match has_name {
        true => format!(
            "is valid for {host}. So unless that has expired, it does not trust the CA, as when it has \
             not been restarted since the CA was replaced"
        ),
        false => format!("lacks the requested name {host}"),
    };
    Some(HandshakeError::Alert(format!(
        "it rejected the certificate sent to it, which {cause} (remote error: tls: bad certificate)"
    )))
}

fn failure(error: &io::Error) -> Option<HandshakeError> {
    match tls_error(error) {
        Some(error) => Some(from_tls_error(error)),
        None if error.kind() == ErrorKind::UnexpectedEof => Some(HandshakeError::Closed(
            "the remote side closed the TLS connection unexpectedly".to_owned(),
        )),
        None => None,
    }
}

fn from_tls_error(error: &Error) -> HandshakeError {
    match error {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => HandshakeError::NotTls,
        Error::NoCertificatesPresented => HandshakeError::NoCertificate,
        Error::InvalidCertificate(error) => HandshakeError::Theirs(describe_certificate(error)),
        Error::AlertReceived(alert) => HandshakeError::Alert(describe_alert(*alert)),
        Error::PeerIncompatible(cause) => {
            HandshakeError::Other(describe_mismatch(cause).to_owned())
        }
        other => HandshakeError::Other(other.to_string()),
    }
}

/// Describes the errors that [`super::rejection`] does not cover: mainly a failed proof that the
/// remote end holds the certificate's key.
fn describe_certificate(error: &CertificateError) -> String {
    match error {
        CertificateError::BadSignature => {
            "the remote side does not have the private key of this certificate".to_owned()
        }
        _ => "it cannot be used: inspect it with openssl x509 -text".to_owned(),
    }
}

fn describe_mismatch(cause: &PeerIncompatible) -> &'static str {
    match cause {
        PeerIncompatible::NoCipherSuitesInCommon => {
            "client and server have no cipher suite in common: see -cipher-suites"
        }
        PeerIncompatible::NoSignatureSchemesInCommon
        | PeerIncompatible::NoCertificateRequestSignatureSchemesInCommon => {
            "the remote side does not support the key type of the certificate sent to it: create \
             another key with openssl req -newkey rsa:2048"
        }
        _ => "client and server have no TLS settings in common; Quorate requires TLS 1.2 or later",
    }
}

/// The text in parentheses is what etcd logs in that case, and what its users search for.
fn describe_alert(alert: AlertDescription) -> String {
    let message = match alert {
        AlertDescription::UnknownCA => {
            "the certificate sent to it is signed by a CA that it does not trust: see its \
             -trusted-ca-file and -peer-trusted-ca-file"
        }
        AlertDescription::CertificateExpired => {
            "the certificate sent to it has expired or is not valid yet, by its clock"
        }
        AlertDescription::CertificateRevoked => {
            "the certificate sent to it was revoked: issue a new one with openssl x509 -req"
        }
        AlertDescription::AccessDenied => {
            "it does not allow the certificate sent to it: its log has the reason; see its \
             -client-cert-allowed-hostname, -peer-cert-allowed-cn and -peer-cert-allowed-hostname \
             (remote error: tls: bad certificate)"
        }
        AlertDescription::CertificateRequired if EndpointTls::current().is_some() => {
            "it requires a certificate, and none was sent to it: set --cert and --key"
        }
        AlertDescription::CertificateRequired => {
            "it requires a certificate, and none was sent to it: see -peer-cert-file and \
             -peer-key-file"
        }
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown => {
            "it rejected the certificate sent to it, perhaps because the certificate lacks the \
             requested name: its log has the reason (remote error: tls: bad certificate)"
        }
        AlertDescription::UnsupportedCertificate => {
            "the certificate sent to it does not allow this use: check its extended key usage"
        }
        AlertDescription::ProtocolVersion | AlertDescription::HandshakeFailure => {
            "client and server have no TLS version or cipher suite in common; Quorate requires TLS \
             1.2 or later"
        }
        other => return format!("alert {other:?}"),
    };
    message.to_owned()
}

/// Formats a time of rustls for a message.
pub(super) fn format_time(time: UnixTime) -> String {
    format_unix(time.as_secs())
}

/// Formats a time in seconds since 1970 for a message.
pub(super) fn format_unix(seconds: u64) -> String {
    let nanos = i64::try_from(seconds).unwrap_or(i64::MAX).saturating_mul(1_000_000_000);
    Rfc3339(nanos).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_about_certificates_have_that_kind() {
        let kind = |error: Error| {
            let described = describe(io::Error::other(error));
            described.get_ref().unwrap().downcast_ref::<CallError>().unwrap().kind
        };
        let (certificate, other) = (CallErrorKind::Certificate, CallErrorKind::Other);
        assert_eq!(kind(Error::InvalidCertificate(CertificateError::BadSignature)), certificate);
        assert_eq!(kind(Error::AlertReceived(AlertDescription::UnknownCA)), certificate);
        assert_eq!(kind(Error::AlertReceived(AlertDescription::ProtocolVersion)), other);
        assert_eq!(
            kind(Error::InvalidMessage(InvalidMessage::InvalidContentType)),
            CallErrorKind::WrongScheme
        );
    }
}
