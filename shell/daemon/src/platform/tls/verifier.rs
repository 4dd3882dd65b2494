//! Verification of certificates.
//!
//! The library verifies chains as browsers do. It rejects three kinds of certificates that openssl
//! makes by default and etcd accepts. Accepting them lets in nobody new:
//!
//! - A certificate that is its own authority: the administrator has listed it.
//! - A certificate with CA:TRUE: its holder could sign itself another one.
//! - A certificate of version 1: it is equivalent to one of version 3 without extensions.
//!
//! The last two are accepted only if a trusted authority has signed them directly.

use std::fmt::Debug;
use std::sync::Arc;

use quorate_core::base::tls::AllowedCerts;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::{EndEntityCert, Error as Flaw, VerifiedPath, spki_for_anchor};

use super::certificate::{CertInfo, names_in};
use super::crl::RevocationSet;
use super::key_usage::KeyPurpose;
use super::raw_certificate::RawCertificate;
use super::rejection::{self, CertChain, CertRejection};
use super::signatures::SignatureVerifier;
use super::trust_store::TrustStore;

/// Verifies the certificates of the other end in one role.
#[derive(Clone, Debug)]
pub(super) struct ChainVerifier {
    pub(super) roots: Arc<TrustStore>,
    pub(super) revoked: Arc<RevocationSet>,
    pub(super) allowed: AllowedCerts,
    pub(super) signatures: SignatureVerifier,
}

impl ChainVerifier {
    /// Checks whether the holder of a chain of certificates is accepted.
    ///
    /// # Errors
    /// The reason for the refusal.
    pub(super) fn verify(
        &self,
        chain: CertChain<'_>,
        purpose: KeyPurpose,
        now: UnixTime,
    ) -> Result<(), CertRejection> {
        let info = CertInfo::parse(chain.leaf);
        if let Some(defect) = info.as_ref().and_then(|info| info.key_defect) {
            return Err(CertRejection::bad_key(chain, defect));
        }
        let verified = self.verify_chain(chain, info.as_ref(), purpose, now);
        verified.map_err(|error| CertRejection::new(&error, chain, purpose, &self.roots))?;
        let allowed = self.allowed.check(&names_in(chain.leaf));
        allowed.map_err(|cause| CertRejection::not_allowed(chain, &cause))
    }

    fn verify_chain(
        &self,
        chain: CertChain<'_>,
        info: Option<&CertInfo>,
        purpose: KeyPurpose,
        now: UnixTime,
    ) -> Result<(), Flaw> {
        let listed = self.roots.contains(chain.leaf);
        let leaf = match EndEntityCert::try_from(chain.leaf) {
            Ok(leaf) if !listed => leaf,
            Ok(_) => return self.verify_leaf(chain, info, purpose, now),
            Err(Flaw::UnsupportedCertVersion) if listed => {
                return self.verify_leaf(chain, info, purpose, now);
            }
            Err(error @ Flaw::UnsupportedCertVersion) => {
                return self.verify_direct_issuer(chain, info, purpose, now, error);
            }
            Err(error) => return Err(error),
        };
        let check = |path: &VerifiedPath<'_>| self.check_path(path, now);
        let (algorithms, anchors) = (self.signatures.0.all, &self.roots.anchors);
        let verified = leaf.verify_for_usage(
            algorithms,
            anchors,
            chain.intermediates,
            now,
            purpose,
            None,
            Some(&check),
        );
        match verified {
            Ok(_) => Ok(()),
            Err(error @ Flaw::CaUsedAsEndEntity) => {
                self.verify_direct_issuer(chain, info, purpose, now, error)
            }
            Err(error) => Err(error),
        }
    }

    /// Checks what the library does not: revocation, and the authority at the end of the chain.
    fn check_path(&self, path: &VerifiedPath<'_>, now: UnixTime) -> Result<(), Flaw> {
        let leaf = path.end_entity();
        let mut certificates = path.intermediate_certificates();
        let revoked = self.revoked.contains(leaf.issuer(), leaf.serial())
            || certificates.any(|one| self.revoked.contains(one.issuer(), one.serial()));
        if revoked {
            return Err(Flaw::CertRevoked);
        }
        self.roots.check(path.anchor(), now)
    }

    /// Checks everything but the signature.
    fn verify_leaf(
        &self,
        chain: CertChain<'_>,
        info: Option<&CertInfo>,
        purpose: KeyPurpose,
        now: UnixTime,
    ) -> Result<(), Flaw> {
        let (info, raw) = info.zip(RawCertificate::parse(chain.leaf)).ok_or(Flaw::BadDer)?;
        info.check_time(now)?;
        purpose.check(&info.purposes)?;
        let revoked = self.revoked.contains(raw.issuer, raw.serial);
        if revoked { Err(Flaw::CertRevoked) } else { Ok(()) }
    }

    /// Checks everything, and that a trusted authority has signed the certificate directly.
    /// `fallback` is the library's own error, which applies if the chain is longer.
    fn verify_direct_issuer(
        &self,
        chain: CertChain<'_>,
        info: Option<&CertInfo>,
        purpose: KeyPurpose,
        now: UnixTime,
        fallback: Flaw,
    ) -> Result<(), Flaw> {
        self.verify_leaf(chain, info, purpose, now)?;
        let raw = RawCertificate::parse(chain.leaf).ok_or(Flaw::BadDer)?;
        let mut error = match chain.contains_issuer(&raw) {
            // The chain may be valid, but only the library could verify it, and it cannot.
            true => fallback,
            false => Flaw::UnknownIssuer,
        };
        let is_issuer = |anchor: &&TrustAnchor<'_>| *anchor.subject == *raw.issuer;
        for anchor in self.roots.anchors.iter().filter(is_issuer) {
            // Only the library can check name constraints.
            let unconstrained = anchor.name_constraints.is_none();
            if !unconstrained || !self.signatures.has_signed(&spki_for_anchor(anchor), &raw) {
                error = Flaw::InvalidSignatureForPublicKey;
                continue;
            }
            match self.roots.check(anchor, now) {
                Ok(()) => return Ok(()),
                Err(other) => error = other,
            }
        }
        Err(error)
    }
}

impl ServerCertVerifier for ChainVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let chain = CertChain { leaf, intermediates };
        let result = self.verify(chain, KeyPurpose::Server, now).and_then(|()| {
            let matches_host = EndEntityCert::try_from(leaf)
                .is_ok_and(|leaf| leaf.verify_is_valid_for_subject_name(host).is_ok());
            if matches_host { Ok(()) } else { Err(CertRejection::wrong_host(chain, host)) }
        });
        result.map(|()| ServerCertVerified::assertion()).map_err(rejection::report)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signatures.verify_tls12(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signatures.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signatures.schemes()
    }
}

impl ClientCertVerifier for ChainVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.roots.subjects
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let result = self.verify(CertChain { leaf, intermediates }, KeyPurpose::Client, now);
        result.map(|()| ClientCertVerified::assertion()).map_err(rejection::report)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signatures.verify_tls12(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signatures.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signatures.schemes()
    }
}

/// Accepts every certificate, if the other end holds its key. Nothing more can be checked when
/// members sign their own certificates.
#[derive(Debug)]
pub(super) struct AcceptAnyCert(pub(super) SignatureVerifier);

impl ServerCertVerifier for AcceptAnyCert {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.schemes()
    }
}
