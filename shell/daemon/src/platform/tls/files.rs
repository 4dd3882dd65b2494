//! Loads certificates, keys, CAs and CRLs from files.

use std::sync::Arc;

use quorate_core::base::command_line::quote;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::sign::CertifiedKey;
use tracing::warn;

use super::certificate::CertInfo;
use super::crl::RevocationSet;
use super::explain::format_unix;
use super::pem::{CERTIFICATE, PRIVATE_KEY, PemFile, damaged};
use super::raw_certificate::RawCertificate;
use super::trust_store::TrustStore;

const CRL: &str = "X509 CRL";

/// The first byte of a file in DER.
const DER_SEQUENCE: u8 = 0x30;

/// Reads a certificate chain from one file and its key from another.
pub(super) fn load_identity(
    certificate: &str,
    key: &str,
    provider: &CryptoProvider,
) -> Result<Arc<CertifiedKey>, String> {
    let chain = read_certificates(certificate)?;
    let signing_key = read_private_key(key)?;
    let infos: Vec<CertInfo> = chain.iter().filter_map(CertInfo::parse).collect();
    let subjects = || infos.iter().map(|info| info.subject.as_str()).collect::<Vec<_>>();
    if let Some(info) = infos.first()
        && let Some(defect) = info.key_defect
    {
        let subject = &info.subject;
        return Err(format!(
            "cannot use {certificate}: the key of {subject} is {}",
            defect.describe()
        ));
    }
    let signing_key = provider.key_provider.load_private_key(signing_key).map_err(|_| {
        format!(
            "cannot use the key in {key}: it is damaged, or not RSA with at least 2048 bits, ECDSA \
             on P-256, P-384 or P-521, or Ed25519. Inspect it with openssl pkey -in {} -noout \
             -text, or create another with openssl req -newkey rsa:2048",
            quote(key)
        )
    })?;
    let public = signing_key.public_key();
    let Some(leaf) = chain.iter().position(|one| matches_key(one, public.as_ref())) else {
        return Err(format!(
            "the key in {key} does not match the certificate in {certificate} (subject {}). For a \
             matching pair, openssl pkey -in {} -pubout and openssl x509 -in {} \
             -noout -pubkey print the same key",
            subjects().join("; "),
            quote(key),
            quote(certificate)
        ));
    };
    if leaf > 0 {
        warn!(
            event = "chain_reordered",
            "the certificates in {certificate} are in the wrong order, and are sent in the right \
             one: first the certificate for {key}, then that of its CA, and so on"
        );
    }
    Ok(Arc::new(CertifiedKey::new(sort_chain(chain, leaf), Arc::clone(&signing_key))))
}

/// Whether a certificate belongs to a key. If the key does not reveal its public key, the
/// certificate passes, as in rustls.
fn matches_key(
    certificate: &CertificateDer<'_>,
    key: Option<&SubjectPublicKeyInfoDer<'_>>,
) -> bool {
    let raw = RawCertificate::parse(certificate);
    key.is_none_or(|key| raw.is_some_and(|raw| raw.key == &**key))
}

/// Orders a chain: first the certificate at `leaf`, then each certificate's issuer.
fn sort_chain(
    mut chain: Vec<CertificateDer<'static>>,
    leaf: usize,
) -> Vec<CertificateDer<'static>> {
    let mut ordered = vec![chain.remove(leaf)];
    while !chain.is_empty() {
        let last = ordered.last().and_then(|last| RawCertificate::parse(last));
        let next = last.and_then(|last| {
            let issued = |one: &CertificateDer<'_>| {
                RawCertificate::parse(one).is_some_and(|one| one.subject == last.issuer)
            };
            chain.iter().position(issued)
        });
        // If the issuer is missing, the rest keeps its order.
        ordered.push(chain.remove(next.unwrap_or_default()));
    }
    ordered
}

/// Reads a private key.
///
/// # Errors
/// The file cannot be read, or holds none.
pub(crate) fn read_private_key(path: &str) -> Result<PrivateKeyDer<'static>, String> {
    let file = PemFile::read(path)?;
    if file.is_encrypted() {
        return Err(format!(
            "the key in {path} is encrypted, which is not supported: remove its password with \
             openssl pkey -in {} -out NEW",
            quote(path)
        ));
    }
    let key = file.sections.iter().find_map(|section| {
        let der = section.contents().to_vec();
        match section.tag() {
            PRIVATE_KEY => Some(PrivateKeyDer::Pkcs8(der.into())),
            "RSA PRIVATE KEY" => Some(PrivateKeyDer::Pkcs1(der.into())),
            "EC PRIVATE KEY" => Some(PrivateKeyDer::Sec1(der.into())),
            _ => None,
        }
    });
    key.ok_or_else(|| file.lacks(PRIVATE_KEY))
}

/// Reads a `SubjectPublicKeyInfo` from a public key or certificate file.
///
/// # Errors
/// The file cannot be read, or holds none.
pub(crate) fn read_public_key(path: &str) -> Result<Vec<u8>, String> {
    let file = PemFile::read(path)?;
    if let Some(key) = file.labeled("PUBLIC KEY").into_iter().next() {
        return Ok(key);
    }
    let certificates: Vec<CertificateDer<'_>> = file.labeled(CERTIFICATE);
    let key =
        certificates.first().and_then(|first| Some(RawCertificate::parse(first)?.key.to_vec()));
    key.ok_or_else(|| {
        format!(
            "{path} holds no public key in PEM: openssl pkey -in PRIV-KEY -pubout prints that of a \
             private key"
        )
    })
}

/// Reads a CA file, and warns about CAs that are expired or have an unusable key.
pub(super) fn load_trust_store(path: &str) -> Result<TrustStore, String> {
    let mut roots = TrustStore::default();
    for certificate in read_certificates(path)? {
        if !roots.add(certificate) {
            return Err(damaged(path));
        }
    }
    let now = UnixTime::now();
    for info in roots.infos() {
        let subject = &info.subject;
        if now.as_secs() > info.not_after {
            let expiry = info.expiry();
            warn!(
                event = "ca_expired",
                "the CA {subject} in {path} expired at {expiry}: certificates that it signed are \
                 refused"
            );
        }
        if let Some(defect) = info.key_defect {
            let reason = defect.describe();
            warn!(
                event = "ca_key_unsupported",
                "certificates that {subject} in {path} has signed are refused: its key is {reason}"
            );
        }
    }
    Ok(roots)
}

/// Reads the CRLs of one or more CAs. The file is in PEM, or in DER as most CAs publish it.
pub(super) fn load_crls(path: &str, roots: &TrustStore) -> Result<RevocationSet, String> {
    let file = PemFile::read(path)?;
    let lists: Vec<CertificateRevocationListDer<'_>> = match file.bytes[..] {
        [DER_SEQUENCE, ..] if file.sections.is_empty() => vec![file.bytes[..].into()],
        _ => file.labeled(CRL),
    };
    if lists.is_empty() {
        return Err(file.lacks(CRL));
    }
    let mut revoked = RevocationSet::default();
    for list in &lists {
        let crl = revoked.add(list).map_err(|cause| format!("the list in {path} {cause}"))?;
        let issuer = &crl.issuer;
        if crl.is_stale(UnixTime::now()) {
            let until = format_unix(crl.next_update.unwrap_or_default());
            warn!(
                event = "crl_expired",
                "the revocation list of {issuer} in {path} should have been replaced by {until}: \
                 the old list stays in use"
            );
        }
        if !roots.infos().any(|info| info.subject == *issuer) {
            warn!(
                event = "crl_issuer_unknown",
                "the revocation list in {path} is from {issuer}, which is not a trusted CA: the \
                 list only has an effect if that is an intermediate CA"
            );
        }
    }
    Ok(revoked)
}

fn read_certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let file = PemFile::read(path)?;
    let certificates = file.labeled(CERTIFICATE);
    if certificates.is_empty() { Err(file.lacks(CERTIFICATE)) } else { Ok(certificates) }
}
