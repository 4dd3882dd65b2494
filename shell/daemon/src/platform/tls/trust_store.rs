//! The set of trusted CAs.

use rustls::DistinguishedName;
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{Error, anchor_from_trusted_cert, spki_for_anchor};

use super::certificate::CertInfo;
use super::raw_certificate::RawCertificate;
use super::signatures::SignatureVerifier;

/// The CAs from a file or from the system.
#[derive(Debug, Default)]
pub(super) struct TrustStore {
    /// The trust anchors that verify signatures, in the order of `cas`.
    pub(super) anchors: Vec<TrustAnchor<'static>>,
    cas: Vec<TrustedCa>,
    /// Their names, which help a client with several certificates to choose one.
    pub(super) subjects: Vec<DistinguishedName>,
}

#[derive(Debug)]
struct TrustedCa {
    certificate: CertificateDer<'static>,
    info: Option<CertInfo>,
}

impl TrustStore {
    /// Adds a CA. Returns false if the certificate cannot be parsed.
    pub(super) fn add(&mut self, certificate: CertificateDer<'static>) -> bool {
        let Ok(anchor) = anchor_from_trusted_cert(&certificate).map(|anchor| anchor.to_owned())
        else {
            return false;
        };
        let info = CertInfo::parse(&certificate);
        self.subjects.push(DistinguishedName::in_sequence(&anchor.subject));
        self.anchors.push(anchor);
        self.cas.push(TrustedCa { certificate, info });
        true
    }

    /// Whether this exact certificate is trusted, in which case it needs no issuer.
    pub(super) fn contains(&self, certificate: &CertificateDer<'_>) -> bool {
        self.cas.iter().any(|ca| ca.certificate == *certificate)
    }

    /// Whether a CA of `other` has the key of one of these, or was signed by one. Names alone prove
    /// nothing, because tools give unrelated CAs the same default name.
    pub(super) fn covers_any(&self, other: &Self, signatures: &SignatureVerifier) -> bool {
        let mut cas = other.cas.iter().filter_map(|ca| RawCertificate::parse(&ca.certificate));
        cas.any(|ca| {
            self.anchors.iter().any(|anchor| {
                let key = spki_for_anchor(anchor);
                *key == *ca.key || *anchor.subject == *ca.issuer && signatures.has_signed(&key, &ca)
            })
        })
    }

    /// The CA that has signed a certificate. If it was renewed, the one that is valid the longest.
    pub(super) fn issuer_of(
        &self,
        certificate: &RawCertificate<'_>,
        signatures: &SignatureVerifier,
    ) -> Option<&CertInfo> {
        let issuers = self.anchors.iter().zip(&self.cas).filter(|(anchor, _)| {
            *anchor.subject == *certificate.issuer
                && signatures.has_signed(&spki_for_anchor(anchor), certificate)
        });
        issuers.filter_map(|(_, ca)| ca.info.as_ref()).max_by_key(|info| info.not_after)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.cas.is_empty()
    }

    /// Checks that a trust anchor is a CA and is valid now. webpki checks only intermediate CAs,
    /// but a directly trusted leaf certificate must not vouch for other certificates.
    ///
    /// # Errors
    /// The reason why it may not sign.
    pub(super) fn check(&self, anchor: &TrustAnchor<'_>, now: UnixTime) -> Result<(), Error> {
        let index = self.anchors.iter().position(|one| std::ptr::eq(one, anchor));
        let ca = index.and_then(|index| self.cas.get(index));
        match ca.and_then(|ca| ca.info.as_ref()) {
            Some(info) if !info.is_ca => Err(Error::EndEntityUsedAsCa),
            Some(info) => info.check_time(now),
            // A CA whose details cannot be parsed is trusted, because it is in the trust store.
            None => Ok(()),
        }
    }

    /// Returns the details of the CAs, for messages.
    pub(super) fn infos(&self) -> impl Iterator<Item = &CertInfo> {
        self.cas.iter().filter_map(|ca| ca.info.as_ref())
    }
}
