//! Verifies the certificate chains of clients, peers and servers.
//!
//! webpki verifies chains as browsers do. It rejects three kinds of leaf certificate that openssl
//! creates by default and etcd accepts. Accepting them grants no additional access:
//!
//! - A certificate that is itself in the trust store: the administrator has listed it.
//! - A certificate with CA:TRUE: its holder could issue itself another certificate.
//! - A version 1 certificate: it is equivalent to a version 3 certificate without extensions.
//!
//! The last two are accepted only if a trusted CA has signed them directly.

use std::fmt::Debug;
use std::sync::Arc;

use quorate_core::base::tls::AllowedCerts;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::{EndEntityCert, VerifiedPath, spki_for_anchor};

use super::certificate::{CertInfo, names_in};
use super::crl::RevocationSet;
use super::key_usage::KeyPurpose;
use super::raw_certificate::RawCertificate;
use super::rejection::{self, CertChain, CertRejection};
use super::signatures::SignatureVerifier;
use super::trust_store::TrustStore;

/// Verifies the remote end's certificates for one role.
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
        allowed.map_err(|cause| CertRejection::not_allowed(chain, purpose, &cause))
    }

    fn verify_chain(
        &self,
        chain: CertChain<'_>,
        info: Option<&CertInfo>,
        purpose: KeyPurpose,
        now: UnixTime,
    ) -> Result<(), webpki::Error> {
        let listed = self.roots.contains(chain.leaf);
        let leaf = match EndEntityCert::try_from(chain.leaf) {
            Ok(leaf) if !listed => leaf,
            Ok(_) => return self.verify_leaf(chain, info, purpose, now),
            Err(webpki::Error::UnsupportedCertVersion) if listed => {
                return self.verify_leaf(chain, info, purpose, now);
            }
            Err(error @ webpki::Error::UnsupportedCertVersion) => {
                return self.verify_direct_issuer(chain, info, purpose, now, error);
            }
            Err(error) => return Err(error),
        };
        let check = |path: &VerifiedPath<'_>| self.check_path(path, now);
        let verified = leaf.verify_for_usage(
            self.signatures.0.all,
            &self.roots.anchors,
            chain.intermediates,
            now,
            purpose,
            None,
            Some(&check),
        );
        match verified {
            Ok(_) => Ok(()),
            Err(error @ webpki::Error::CaUsedAsEndEntity) => {
                self.verify_direct_issuer(chain, info, purpose, now, error)
            }
            Err(error) => Err(error),
        }
    }

    /// Checks what webpki does not: revocation, and the validity of the trust anchor.
    fn check_path(&self, path: &VerifiedPath<'_>, now: UnixTime) -> Result<(), webpki::Error> {
        let leaf = path.end_entity();
        let mut certificates = path.intermediate_certificates();
        let revoked = self.revoked.contains(leaf.issuer(), leaf.serial())
            || certificates.any(|one| self.revoked.contains(one.issuer(), one.serial()));
        if revoked {
            return Err(webpki::Error::CertRevoked);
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
    ) -> Result<(), webpki::Error> {
        let (info, raw) =
            info.zip(RawCertificate::parse(chain.leaf)).ok_or(webpki::Error::BadDer)?;
        info.check_time(now)?;
        purpose.check(&info.purposes)?;
        let revoked = self.revoked.contains(raw.issuer, raw.serial);
        if revoked { Err(webpki::Error::CertRevoked) } else { Ok(()) }
    }

    /// Like [`Self::verify_leaf`], and also checks that a trusted CA signed the leaf directly.
    /// `fallback` is webpki's error, which applies if the chain is longer.
    fn verify_direct_issuer(
        &self,
        chain: CertChain<'_>,
        info: Option<&CertInfo>,
        purpose: KeyPurpose,
        now: UnixTime,
        fallback: webpki::Error,
    ) -> Result<(), webpki::Error> {
        self.verify_leaf(chain, info, purpose, now)?;
        let raw = RawCertificate::parse(chain.leaf).ok_or(webpki::Error::BadDer)?;
        let mut error = match chain.contains_issuer(&raw) {
            // The chain may be valid, but verifying it needs webpki, which rejects the leaf.
            true => fallback,
            false => webpki::Error::UnknownIssuer,
        };
        let is_issuer = |anchor: &&TrustAnchor<'_>| *anchor.subject == *raw.issuer;
        for anchor in self.roots.anchors.iter().filter(is_issuer) {
            // Only webpki can check name constraints.
            let unconstrained = anchor.name_constraints.is_none();
            if !unconstrained || !self.signatures.has_signed(&spki_for_anchor(anchor), &raw) {
                error = webpki::Error::InvalidSignatureForPublicKey;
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
            // webpki ignores a wildcard before a single label, such as `*.etcd`. Go accepts it.
            let matches_host = EndEntityCert::try_from(leaf).is_ok_and(|parsed| {
                parsed.verify_is_valid_for_subject_name(host).is_ok()
                    || names_in(leaf).is_valid_for_host(&host.to_str())
            });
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

/// Accepts any certificate whose key the remote end holds. Nothing more can be checked when members
/// use self-signed certificates.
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
