//! The certificates of the hosts, for clusters with TLS.
//!
//! The model has no cryptography: a certificate names hosts, and verification passes or fails. A
//! fault affects one host for a limited time, and only the connections made during that time.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_core::base::tls::{Certificate, HandshakeError};
use quorate_core::base::url::{Scheme, Url};
use serde::{Deserialize, Serialize};

use crate::environment::members;

/// A fault of a host's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CertFault {
    /// The certificate has expired.
    Expired,
    /// The certificate is not signed by a trusted CA.
    Unknown,
    /// The host uses the certificate and key of another host.
    Of {
        /// The host.
        host: usize,
    },
}

/// The certificates of all hosts.
#[derive(Debug, Default)]
pub struct Certificates {
    faults: BTreeMap<usize, CertFault>,
    /// The certificates that have more than the default name and address.
    extended: BTreeMap<usize, Certificate>,
}

impl Certificates {
    /// Adds names and addresses to the certificate of a host.
    pub fn add_names(&mut self, host: usize, names: &[String], addresses: &[IpAddr]) {
        let mut certificate = self.certificate_of(host);
        certificate.dns_names.extend_from_slice(names);
        certificate.addresses.extend(addresses);
        self.extended.insert(host, certificate);
    }

    fn certificate_of(&self, host: usize) -> Certificate {
        self.extended.get(&host).cloned().unwrap_or_else(|| Certificate {
            common_name: None,
            dns_names: vec![members::host_name(host)],
            addresses: vec![members::host_address(host)],
        })
    }

    /// Sets or clears the fault of a host's certificate.
    pub fn set_fault(&mut self, host: usize, fault: Option<CertFault>) {
        match fault {
            Some(fault) => self.faults.insert(host, fault),
            None => self.faults.remove(&host),
        };
    }

    /// Performs the TLS handshake from the view of the server `to`. Returns the certificate that
    /// `from` presented.
    ///
    /// # Errors
    /// The check that failed, at either end.
    pub fn accept(&self, from: usize, to: usize) -> Result<Certificate, HandshakeError> {
        self.verify(to, &members::host_name(to)).map_err(HandshakeError::Alert)?;
        self.presented_by(from).map_err(HandshakeError::Theirs)
    }

    /// Checks a new connection between two hosts: both certificates must be valid.
    ///
    /// # Errors
    /// A description of the failed check.
    pub fn verify_both(&self, from: usize, to: usize) -> Result<(), String> {
        let verify = |host| self.verify(host, &members::host_name(host));
        verify(to).and_then(|()| verify(from))
    }

    /// The certificate that a host presents, or why its peers reject it.
    fn presented_by(&self, host: usize) -> Result<Certificate, String> {
        match self.faults.get(&host) {
            None => Ok(self.certificate_of(host)),
            Some(CertFault::Of { host }) => Ok(self.certificate_of(*host)),
            Some(CertFault::Expired) => Err("it has expired".to_owned()),
            Some(CertFault::Unknown) => Err("it is signed by an unknown CA".to_owned()),
        }
    }

    /// Checks the certificate of a host that was addressed by the name or IP address `name`.
    ///
    /// # Errors
    /// A description of the failed check.
    pub fn verify(&self, host: usize, name: &str) -> Result<(), String> {
        let certificate = self.presented_by(host)?;
        let name = if name.contains(':') { &format!("[{name}]") } else { name };
        let url = Url::parse(&format!("{}://{name}:1", Scheme::Https.as_str()));
        let valid = url.is_ok_and(|url| certificate.is_valid_for(&url));
        if valid { Ok(()) } else { Err(format!("it is of {}", certificate.names())) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_is_valid_for_host_name_and_address() {
        let certificates = Certificates::default();
        for name in ["n1", "10.0.0.1"] {
            assert_eq!(certificates.verify(1, name), Ok(()));
            assert!(certificates.verify(2, name).is_err());
        }
    }

    #[test]
    fn fault_affects_one_host_until_cleared() {
        let mut certificates = Certificates::default();
        for fault in [CertFault::Expired, CertFault::Unknown, CertFault::Of { host: 2 }] {
            certificates.set_fault(1, Some(fault));
            assert!(certificates.verify(1, "n1").is_err(), "{fault:?}");
            assert_eq!(certificates.verify(2, "n2"), Ok(()));
            assert!(
                certificates.verify_both(1, 2).is_err() && certificates.verify_both(2, 1).is_err()
            );
            assert_eq!(certificates.verify_both(0, 2), Ok(()));
        }
        assert!(certificates.accept(1, 2).expect("a valid certificate").names().contains("n2"));
        assert!(matches!(certificates.accept(2, 1), Err(HandshakeError::Alert(_))));
        certificates.set_fault(1, None);
        assert_eq!(certificates.verify(1, "n1"), Ok(()));
    }
}
