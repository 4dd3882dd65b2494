//! Checks a certificate's extended key usage against the side that presents it.

use webpki::{Error, ExtendedKeyUsageValidator, KeyPurposeIdIter};
use x509_cert::der::asn1::ObjectIdentifier;

const SERVER_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1");
const CLIENT_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2");
/// `anyExtendedKeyUsage`, which Go accepts and webpki does not know.
const ANY_USAGE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.37.0");

/// Which side presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyPurpose {
    Server,
    Client,
}

impl KeyPurpose {
    const fn oid(self) -> ObjectIdentifier {
        match self {
            Self::Server => SERVER_AUTH,
            Self::Client => CLIENT_AUTH,
        }
    }

    /// The name in openssl's configuration.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Server => "serverAuth",
            Self::Client => "clientAuth",
        }
    }

    /// Whether a certificate with these purposes allows this one. No purposes means all.
    pub(super) fn is_allowed_by(self, purposes: &[ObjectIdentifier]) -> bool {
        purposes.is_empty() || purposes.contains(&self.oid()) || purposes.contains(&ANY_USAGE)
    }

    /// Like [`Self::is_allowed_by`], but returns webpki's error.
    ///
    /// # Errors
    /// The certificate does not allow this purpose.
    #[expect(deprecated, reason = "messages read the allowed purposes from the certificate itself")]
    pub(super) fn check(self, purposes: &[ObjectIdentifier]) -> Result<(), Error> {
        if self.is_allowed_by(purposes) { Ok(()) } else { Err(Error::RequiredEkuNotFound) }
    }
}

impl ExtendedKeyUsageValidator for KeyPurpose {
    fn validate(&self, purposes: KeyPurposeIdIter<'_, '_>) -> Result<(), Error> {
        let mut oids = Vec::new();
        for purpose in purposes {
            let arcs = purpose?.to_decoded_oid().into_iter();
            let arcs: Option<Vec<u32>> = arcs.map(|arc| u32::try_from(arc).ok()).collect();
            // An OID that is too long to parse cannot match, so a placeholder stands in for it.
            let id = arcs.and_then(|arcs| ObjectIdentifier::from_arcs(arcs).ok());
            oids.push(id.unwrap_or(ObjectIdentifier::new_unwrap("0.0")));
        }
        self.check(&oids)
    }
}
