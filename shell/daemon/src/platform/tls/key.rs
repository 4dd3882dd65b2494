//! Checks that a certificate's key is of a supported type and size, and suggests a replacement.

use x509_cert::der::asn1::{AnyRef, ObjectIdentifier, UintRef};
use x509_cert::der::{Decode as _, Encode as _};
use x509_cert::spki::SubjectPublicKeyInfoOwned;

/// The minimum size of RSA keys. Current clients require it too.
const MIN_RSA_BITS: usize = 2048;

const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
const EC_PUBLIC_KEY: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
const CURVES: [ObjectIdentifier; 3] = [
    ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7"),
    ObjectIdentifier::new_unwrap("1.3.132.0.34"),
    ObjectIdentifier::new_unwrap("1.3.132.0.35"),
];

/// Why a key cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyDefect {
    /// RSA with only this many bits.
    TooShort(usize),
    /// On a curve other than P-256, P-384 and P-521, or one with explicit parameters.
    UnsupportedCurve,
    /// Neither RSA, ECDSA nor Ed25519.
    UnsupportedType,
}

impl KeyDefect {
    /// Describes the defect, with the command that generates a usable key.
    pub(super) fn describe(self) -> String {
        match self {
            Self::TooShort(bits) => format!(
                "RSA with {bits} bits, but at least {MIN_RSA_BITS} are required: create a new one with \
                 openssl req -newkey rsa:{MIN_RSA_BITS}"
            ),
            Self::UnsupportedCurve => {
                "on a curve other than P-256, P-384 and P-521: create a new one with \
                            openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256"
                    .to_owned()
            }
            Self::UnsupportedType => {
                "neither RSA, ECDSA nor Ed25519: create a new one with openssl req -newkey rsa:2048"
                    .to_owned()
            }
        }
    }
}

/// Returns why a certificate with this key cannot be used, if so.
pub(super) fn defect(key: &SubjectPublicKeyInfoOwned) -> Option<KeyDefect> {
    match key.algorithm.oid {
        RSA => {
            let bits = modulus_bits(key.subject_public_key.raw_bytes()).unwrap_or_default();
            (bits < MIN_RSA_BITS).then_some(KeyDefect::TooShort(bits))
        }
        EC_PUBLIC_KEY => {
            let curve = key.algorithm.parameters.as_ref().and_then(|any| any.to_der().ok());
            let curve = curve.and_then(|der| ObjectIdentifier::from_der(&der).ok());
            (!curve.is_some_and(|curve| CURVES.contains(&curve)))
                .then_some(KeyDefect::UnsupportedCurve)
        }
        ED25519 => None,
        _ => Some(KeyDefect::UnsupportedType),
    }
}

fn modulus_bits(key: &[u8]) -> Option<usize> {
    let modulus = AnyRef::from_der(key).ok()?.sequence(|parts| {
        let modulus = UintRef::decode(parts)?;
        UintRef::decode(parts)?;
        Ok::<_, x509_cert::der::Error>(modulus)
    });
    let modulus = modulus.ok()?.as_bytes();
    let first = modulus.first()?;
    Some(modulus.len() * 8 - first.leading_zeros() as usize)
}
