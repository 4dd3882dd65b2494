//! Generates CAs, certificates and CRLs for tests.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, DnValue, IsCa,
    Issuer, KeyIdMethod, KeyPair, PKCS_ECDSA_P256_SHA256, RevokedCertParams, SerialNumber,
    date_time_ymd,
};

/// The serial number of the next certificate.
static NEXT_SERIAL: AtomicU64 = AtomicU64::new(1);

/// A CA that signs certificates.
pub(crate) struct TestCa {
    issuer: Issuer<'static, KeyPair>,
    /// The CA certificate, in PEM.
    pub(crate) pem: String,
}

/// Returns a self-signed certificate without the CA flag, and a `TestCa` that signs with its key
/// nevertheless.
pub(crate) fn self_signed_leaf(names: &[&str]) -> (TestCa, IssuedCert) {
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(names).expect("the names must be valid");
    ValidityPeriod::Current.apply_to(&mut params);
    let key = key();
    let pem = params.self_signed(&key).expect("self-signing must succeed").pem();
    let issued = IssuedCert { certificate: pem.clone(), key: key.serialize_pem(), serial: 0 };
    (TestCa { issuer: Issuer::new(params, key), pem }, issued)
}

/// A certificate and its key, in PEM.
#[derive(Clone, Debug)]
pub(crate) struct IssuedCert {
    pub(crate) certificate: String,
    pub(crate) key: String,
    serial: u64,
}

/// When a certificate is valid.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ValidityPeriod {
    /// From 2001 to 2200.
    Current,
    /// Until 2001: expired.
    Expired,
    /// From 2200: not valid yet.
    NotYetValid,
}

impl TestCa {
    pub(crate) fn new(name: &str) -> Self {
        Self::with_validity(name, ValidityPeriod::Current)
    }

    pub(crate) fn with_validity(name: &str, valid: ValidityPeriod) -> Self {
        let mut params = CertificateParams::default();
        valid.apply_to(&mut params);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let key = key();
        let certificate = params.self_signed(&key).expect("self-signing must succeed");
        Self { issuer: Issuer::new(params, key), pem: certificate.pem() }
    }

    /// Issues an intermediate CA.
    pub(crate) fn intermediate(&self, name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let key = key();
        let pem = params.signed_by(&key, &self.issuer).expect("signing must succeed").pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    /// Issues a certificate that is valid now, for names and addresses.
    pub(crate) fn issue(&self, names: &[&str]) -> IssuedCert {
        self.issue_with(names, ValidityPeriod::Current)
    }

    pub(crate) fn issue_with(&self, names: &[&str], validity: ValidityPeriod) -> IssuedCert {
        self.sign(names, validity, "infra")
    }

    /// Issues a client certificate for a user. etcd's JSON gateway takes only an empty name.
    #[allow(dead_code, reason = "the unit tests of the daemon include this file too")]
    pub(crate) fn issue_for_user(&self, user: &str) -> IssuedCert {
        self.sign(&[], ValidityPeriod::Current, user)
    }

    /// Issues a client certificate with two common names.
    #[allow(dead_code, reason = "the unit tests of the daemon include this file too")]
    pub(crate) fn issue_for_path(&self, first: &str, last: DnValue) -> IssuedCert {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, first);
        // rcgen keeps one value for each type, so the second is given by its OID.
        params.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 3]), last);
        self.sign_params(params)
    }

    fn sign(&self, names: &[&str], validity: ValidityPeriod, common_name: &str) -> IssuedCert {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(names).expect("the names must be valid");
        params.distinguished_name.push(DnType::CommonName, common_name);
        validity.apply_to(&mut params);
        self.sign_params(params)
    }

    fn sign_params(&self, mut params: CertificateParams) -> IssuedCert {
        let serial = NEXT_SERIAL.fetch_add(1, Ordering::Relaxed);
        params.serial_number = Some(SerialNumber::from(serial));
        let key = key();
        let certificate = params.signed_by(&key, &self.issuer).expect("signing must succeed");
        IssuedCert { certificate: certificate.pem(), key: key.serialize_pem(), serial }
    }

    /// The revocation list (CRL) of these certificates, in PEM.
    pub(crate) fn crl(&self, revoked: &[&IssuedCert]) -> String {
        let entry = |issued: &&IssuedCert| RevokedCertParams {
            serial_number: SerialNumber::from(issued.serial),
            revocation_time: date_time_ymd(2002, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2002, 1, 1),
            next_update: date_time_ymd(2200, 1, 1),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let signed = list.signed_by(&self.issuer).expect("signing must succeed");
        signed.pem().expect("a list in PEM")
    }

    /// Writes its certificate to a file.
    pub(crate) fn write(&self, path: &Path) {
        replace_file(path, &self.pem);
    }
}

impl ValidityPeriod {
    fn apply_to(self, params: &mut CertificateParams) {
        let (from, to) = match self {
            Self::Current => (2001, 2200),
            Self::Expired => (2000, 2001),
            Self::NotYetValid => (2200, 2201),
        };
        params.not_before = date_time_ymd(from, 1, 1);
        params.not_after = date_time_ymd(to, 1, 1);
    }
}

impl IssuedCert {
    /// Writes the certificate to `NAME.pem` and the key to `NAME.key`.
    pub(crate) fn write(&self, dir: &Path, name: &str) {
        replace_file(&dir.join(format!("{name}.pem")), &self.certificate);
        replace_file(&dir.join(format!("{name}.key")), &self.key);
    }
}

fn key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key is made")
}

/// Replaces a file atomically, so that a reloading member never reads half of it.
pub(crate) fn replace_file(path: &Path, text: &str) {
    let new = path.with_extension("new");
    fs::write(&new, text).expect("a file is written");
    fs::rename(&new, path).expect("a file is renamed");
}
