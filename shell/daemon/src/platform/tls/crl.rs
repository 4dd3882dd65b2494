//! Parses certificate revocation lists (CRLs).
//!
//! The administrator provides the file, as with the CAs. So, as in etcd, a CRL's signature is not
//! checked, and a CRL stays in use after its `nextUpdate`. Unlike in etcd, a CRL applies only to
//! its issuer, because different CAs use the same serial numbers.

use std::collections::{BTreeMap, BTreeSet};

use rustls::pki_types::{CertificateRevocationListDer, UnixTime};
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{Decode as _, Encode as _, Reader as _, Result, SliceReader, Tag};
use x509_cert::ext::Extensions;
use x509_cert::ext::pkix::crl::IssuingDistributionPoint;
use x509_cert::name::Name;
use x509_cert::time::Time;

use super::raw_certificate::split_signed;

/// The revoked serial numbers, by issuer name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RevocationSet(BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>);

/// The metadata of a CRL.
#[derive(Debug)]
pub(super) struct CrlInfo {
    pub(super) issuer: String,
    /// When the CRL should be replaced, in Unix seconds.
    pub(super) next_update: Option<u64>,
}

impl RevocationSet {
    /// Whether `issuer` has revoked the certificate with this serial number.
    pub(super) fn contains(&self, issuer: &[u8], serial: &[u8]) -> bool {
        self.0.get(issuer).is_some_and(|serials| serials.contains(trim_zeros(serial)))
    }

    /// Adds the entries of a CRL.
    ///
    /// # Errors
    /// Why the CRL cannot be used, worded to complete the sentence "the list in FILE ...".
    pub(super) fn add(
        &mut self,
        list: &CertificateRevocationListDer<'_>,
    ) -> std::result::Result<CrlInfo, &'static str> {
        let read = self.read(list);
        read.map_err(|_| "is not a valid certificate revocation list (RFC 5280, 5.1)")?
    }

    fn read(&mut self, list: &[u8]) -> Result<std::result::Result<CrlInfo, &'static str>> {
        const DELTA_CRL_OID: &str = "2.5.29.27";
        const DISTRIBUTION_POINT_OID: &str = "2.5.29.28";
        let (body, ..) = split_signed(list)?;
        let mut fields = SliceReader::new(AnyRef::from_der(body)?.value())?;
        if Tag::peek(&fields)? == Tag::Integer {
            // Only version 2 has this field. `openssl ca -gencrl` writes version 1 by default.
            AnyRef::decode(&mut fields)?;
        }
        AnyRef::decode(&mut fields)?;
        let issuer = AnyRef::decode(&mut fields)?;
        Time::decode(&mut fields)?;
        let is_time = |tag| matches!(tag, Tag::UtcTime | Tag::GeneralizedTime);
        let time = match fields.is_finished() {
            false if is_time(Tag::peek(&fields)?) => Some(Time::decode(&mut fields)?),
            _ => None,
        };
        let mut serials = BTreeSet::new();
        if !fields.is_finished() && Tag::peek(&fields)? == Tag::Sequence {
            let mut entries = SliceReader::new(AnyRef::decode(&mut fields)?.value())?;
            while !entries.is_finished() {
                let mut entry = SliceReader::new(AnyRef::decode(&mut entries)?.value())?;
                serials.insert(trim_zeros(AnyRef::decode(&mut entry)?.value()).to_vec());
            }
        }
        if !fields.is_finished() {
            let extensions = Extensions::from_der(AnyRef::decode(&mut fields)?.value())?;
            for extension in extensions {
                match extension.extn_id.to_string().as_str() {
                    DELTA_CRL_OID => {
                        return Ok(Err("is a delta CRL: get the full list from the CA"));
                    }
                    DISTRIBUTION_POINT_OID => {
                        let point =
                            IssuingDistributionPoint::from_der(extension.extn_value.as_bytes())?;
                        if point.indirect_crl {
                            return Ok(Err("covers several CAs: get a separate CRL from each CA"));
                        }
                    }
                    _ => {}
                }
            }
        }
        self.0.entry(issuer.value().to_vec()).or_default().extend(serials);
        let issuer = Name::from_der(&issuer.to_der()?)?.to_string();
        let next_update = time.map(|time| time.to_unix_duration().as_secs());
        Ok(Ok(CrlInfo { issuer, next_update }))
    }
}

impl CrlInfo {
    pub(super) fn is_stale(&self, now: UnixTime) -> bool {
        self.next_update.is_some_and(|time| time < now.as_secs())
    }
}

/// Strips leading zeros, which only some encoders write.
fn trim_zeros(number: &[u8]) -> &[u8] {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    &number[zeros..]
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::pem::PemObject as _;

    use super::*;

    /// As `openssl ca -gencrl` writes it without any configuration: version 1.
    const V1_CRL: &str = "-----BEGIN X509 CRL-----
MIG0MFwwCgYIKoZIzj0EAwIwGTEXMBUGA1UEAwwObGlzdCBhdXRob3JpdHkXDTI2
MTIxODE4MTIwMloXDTI3MDExNzE4MTIwMlowFTATAgIQABcNMjYxMjE4MTgxMjAy
WjAKBggqhkjOPQQDAgNIADBFAiBtTcFlTE7QJ2vC3EwwtnLGAX2fL+sDTu2XPEe3
AGdvowIhANGsuoQNRoUevgHoaBV22QvINvdMZzU1yhVtqt301jdR
-----END X509 CRL-----
";

    #[test]
    fn version_1_crl_is_parsed() {
        let list = CertificateRevocationListDer::from_pem_slice(V1_CRL.as_bytes()).unwrap();
        let mut revoked = RevocationSet::default();
        let info = revoked.add(&list).unwrap();
        assert_eq!(info.issuer, "CN=list authority");
        assert_eq!(info.next_update, Some(1_800_209_522));
        let (issuer, serials) = revoked.0.iter().next().unwrap();
        assert_eq!(*serials, BTreeSet::from([vec![0x10, 0x00]]));
        assert!(revoked.contains(issuer, &[0, 0x10, 0x00]), "leading zeros must be ignored");
        assert!(!revoked.contains(issuer, &[0x10]) && !revoked.contains(b"other", &[0x10, 0x00]));
        assert!(revoked.add(&CertificateRevocationListDer::from(&list[..40])).is_err());
    }
}
