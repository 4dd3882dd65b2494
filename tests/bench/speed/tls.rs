//! Generates the certificates for a cluster with mutual TLS.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ClientConfig, RootCertStore};

/// Writes a CA and a certificate with ECDSA P-256 keys to `directory`. Returns the flags that make
/// a member require certificates from clients and peers, and the configuration for its clients.
pub(crate) fn generate(
    directory: &Path,
) -> Result<(Vec<String>, Arc<ClientConfig>), Box<dyn Error>> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "bench-ca");
    let ca_key = KeyPair::generate()?;
    let ca = params.self_signed(&ca_key)?;
    let issuer = Issuer::new(params, ca_key);
    let key = KeyPair::generate()?;
    let certificate = CertificateParams::new(["127.0.0.1".to_owned()])?.signed_by(&key, &issuer)?;

    let mut flags = vec!["--client-cert-auth".to_owned(), "--peer-client-cert-auth".to_owned()];
    for (flag, pem) in [
        ("trusted-ca-file", ca.pem()),
        ("cert-file", certificate.pem()),
        ("key-file", key.serialize_pem()),
    ] {
        let path = directory.join(flag);
        fs::write(&path, pem)?;
        flags.extend(["", "peer-"].map(|side| format!("--{side}{flag}={}", path.display())));
    }

    let mut roots = RootCertStore::empty();
    roots.add(ca.der().clone())?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate.der().clone()], key.into())?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok((flags, Arc::new(config)))
}
