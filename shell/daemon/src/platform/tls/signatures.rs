//! Verifies that the remote end of a handshake holds the key of its certificate.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use webpki::RawPublicKeyEntity;

use super::raw_certificate::RawCertificate;

/// The supported signature algorithms.
#[derive(Clone, Copy, Debug)]
pub(super) struct SignatureVerifier(pub(super) WebPkiSupportedAlgorithms);

impl SignatureVerifier {
    pub(super) const fn of(provider: &CryptoProvider) -> Self {
        Self(provider.signature_verification_algorithms)
    }

    /// Whether the holder of `key` has signed this certificate.
    pub(super) fn has_signed(
        &self,
        key: &SubjectPublicKeyInfoDer<'_>,
        cert: &RawCertificate<'_>,
    ) -> bool {
        let Ok(key) = RawPublicKeyEntity::try_from(key) else { return false };
        let matching = self.0.all.iter().filter(|one| *one.signature_alg_id() == *cert.algorithm);
        matching.copied().any(|one| key.verify_signature(one, cert.signed, cert.signature).is_ok())
    }

    pub(super) fn verify_tls12(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(key) = v1_public_key(certificate) else {
            return verify_tls12_signature(message, certificate, signature, &self.0);
        };
        let invalid = || Error::InvalidCertificate(CertificateError::BadSignature);
        let key = RawPublicKeyEntity::try_from(&key).map_err(|_| invalid())?;
        let mapping = self.0.mapping.iter().find(|(scheme, _)| *scheme == signature.scheme);
        let (_, algorithms) = mapping.ok_or_else(invalid)?;
        let verifies = |algorithm| key.verify_signature(algorithm, message, signature.signature());
        if algorithms.iter().copied().any(|algorithm| verifies(algorithm).is_ok()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(invalid())
        }
    }

    pub(super) fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match v1_public_key(certificate) {
            Some(key) => verify_tls13_signature_with_raw_key(message, &key, signature, &self.0),
            None => verify_tls13_signature(message, certificate, signature, &self.0),
        }
    }

    pub(super) fn schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

/// Returns the key of a version 1 certificate. webpki cannot parse such certificates, but it can
/// use their keys.
fn v1_public_key(certificate: &CertificateDer<'_>) -> Option<SubjectPublicKeyInfoDer<'static>> {
    let raw = RawCertificate::parse(certificate).filter(|raw| raw.is_version_1)?;
    Some(SubjectPublicKeyInfoDer::from(raw.key.to_vec()))
}
