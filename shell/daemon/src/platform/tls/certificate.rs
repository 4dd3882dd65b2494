//! Extracts names, validity and key usage from X.509 certificates.

use std::net::IpAddr;

use quorate_core::base::tls::Certificate;
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::Error;
use x509_cert::Certificate as Parsed;
use x509_cert::der::asn1::{Any, ObjectIdentifier};
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::{Decode as _, Tag, Tagged as _};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, SubjectAltName};
use x509_cert::name::Name;

use super::explain::format_unix;
use super::key::{self, KeyDefect};

/// The contents of a certificate that checks and messages need.
#[derive(Clone, Debug)]
pub(super) struct CertInfo {
    pub(super) subject: String,
    pub(super) issuer: String,
    pub(super) names: Certificate,
    /// Its extended key usage. If empty, all purposes are allowed.
    pub(super) purposes: Vec<ObjectIdentifier>,
    /// Whether it may sign certificates. Always true for version 1, which has no extensions.
    pub(super) is_ca: bool,
    /// Why its key cannot be used, if so.
    pub(super) key_defect: Option<KeyDefect>,
    /// The start of its validity period, in Unix seconds.
    pub(super) not_before: u64,
    /// The end of its validity period, in Unix seconds.
    pub(super) not_after: u64,
}

impl CertInfo {
    /// Returns `None` if the certificate cannot be parsed.
    pub(super) fn parse(der: &CertificateDer<'_>) -> Option<Self> {
        let parsed = Parsed::from_der(der).ok()?;
        let body = parsed.tbs_certificate();
        let is_version_1 = body.version() == x509_cert::Version::V1;
        let constraints = body.get_extension::<BasicConstraints>().ok()?;
        let purposes = body.get_extension::<ExtendedKeyUsage>().ok()?;
        Some(Self {
            subject: format_name(body.subject()),
            issuer: format_name(body.issuer()),
            names: names(&parsed),
            purposes: purposes.map(|(_, ExtendedKeyUsage(purposes))| purposes).unwrap_or_default(),
            is_ca: is_version_1 || constraints.is_some_and(|(_, basic)| basic.ca),
            key_defect: key::defect(body.subject_public_key_info()),
            not_before: body.validity().not_before.to_unix_duration().as_secs(),
            not_after: body.validity().not_after.to_unix_duration().as_secs(),
        })
    }

    /// Describes the subject, the names and the expiry time.
    pub(super) fn summary(&self) -> String {
        let Certificate { dns_names, addresses, .. } = &self.names;
        let addresses = addresses.iter().map(IpAddr::to_string);
        let names: Vec<String> = dns_names.iter().cloned().chain(addresses).collect();
        format!("{} for {}, valid until {}", self.subject, names.join(", "), self.expiry())
    }

    /// Returns the expiry time in RFC 3339.
    pub(super) fn expiry(&self) -> String {
        format_unix(self.not_after)
    }

    /// Checks that the certificate is valid at `now`.
    ///
    /// # Errors
    /// It has expired, or is not valid yet.
    pub(super) fn check_time(&self, now: UnixTime) -> Result<(), Error> {
        let at = |seconds| UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds));
        if now.as_secs() < self.not_before {
            Err(Error::CertNotValidYet { time: now, not_before: at(self.not_before) })
        } else if now.as_secs() > self.not_after {
            Err(Error::CertExpired { time: now, not_after: at(self.not_after) })
        } else {
            Ok(())
        }
    }
}

/// Returns the names in a verified certificate. Unparsable names are omitted, which is safe: it
/// only narrows what the certificate is valid for.
pub(super) fn names_in(der: &CertificateDer<'_>) -> Certificate {
    Parsed::from_der(der).map(|parsed| names(&parsed)).unwrap_or_default()
}

fn names(parsed: &Parsed) -> Certificate {
    let mut names = Certificate::default();
    let certificate = parsed.tbs_certificate();
    // A subject runs from the general to the specific, as in `/CN=Users/CN=alice`.
    names.common_name = certificate
        .subject()
        .iter()
        .filter(|attribute| attribute.oid == COMMON_NAME)
        .last()
        .and_then(|attribute| decode_string(&attribute.value));
    let Ok(Some((_, SubjectAltName(alternatives)))) = certificate.get_extension() else {
        return names;
    };
    for alternative in alternatives {
        match alternative {
            GeneralName::DnsName(name) => names.dns_names.push(name.to_string()),
            GeneralName::IpAddress(bytes) => names.addresses.extend(address(bytes.as_bytes())),
            _ => {}
        }
    }
    names
}

/// Formats a distinguished name for a message. The name is untrusted, so control characters are
/// replaced and its length is limited.
fn format_name(name: &Name) -> String {
    let text = name.to_string();
    let text = text.chars().take(200).map(|c| if c.is_control() { '\u{fffd}' } else { c });
    let text: String = text.collect();
    if text.is_empty() { "(no name)".to_owned() } else { text }
}

/// Decodes the string types that Go accepts in a name. Like Go, it reads a T61String as Latin-1.
fn decode_string(string: &Any) -> Option<String> {
    let bytes = string.value();
    let latin1 = || bytes.iter().copied().map(char::from).collect();
    match string.tag() {
        Tag::Utf8String => String::from_utf8(bytes.to_vec()).ok(),
        Tag::PrintableString | Tag::Ia5String | Tag::NumericString => bytes.is_ascii().then(latin1),
        Tag::TeletexString => Some(latin1()),
        Tag::BmpString => {
            let (units, []) = bytes.as_chunks() else { return None };
            units.iter().map(|unit| char::from_u32(u16::from_be_bytes(*unit).into())).collect()
        }
        _ => None,
    }
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from).ok();
    v4.or_else(|| <[u8; 16]>::try_from(bytes).map(IpAddr::from).ok())
}
