//! Splits a certificate of any X.509 version into its raw fields.
//!
//! Names and serial numbers are compared byte by byte, so they must not be decoded and encoded
//! again.

use x509_cert::der::asn1::{AnyRef, BitStringRef};
use x509_cert::der::{Decode as _, Reader as _, Result, SliceReader, Tag};

/// The fields of a certificate (RFC 5280, 4.1), without their DER tags and lengths unless noted.
#[derive(Clone, Copy, Debug)]
pub(super) struct RawCertificate<'a> {
    /// The `tbsCertificate`, which the issuer signed, with tag and length.
    pub(super) signed: &'a [u8],
    /// The algorithm of the signature.
    pub(super) algorithm: &'a [u8],
    pub(super) signature: &'a [u8],
    /// Version 1 has neither alternative names nor purposes.
    pub(super) is_version_1: bool,
    pub(super) serial: &'a [u8],
    pub(super) issuer: &'a [u8],
    pub(super) subject: &'a [u8],
    /// The public key and its algorithm, with tag and length.
    pub(super) key: &'a [u8],
}

/// Splits a signed structure into its content, the algorithm and the signature.
pub(super) fn split_signed(der: &[u8]) -> Result<(&[u8], AnyRef<'_>, &[u8])> {
    AnyRef::from_der(der)?.sequence(|parts| {
        let signed = parts.tlv_bytes()?;
        let algorithm = AnyRef::decode(parts)?;
        Ok((signed, algorithm, BitStringRef::decode(parts)?.raw_bytes()))
    })
}

impl<'a> RawCertificate<'a> {
    /// Returns `None` if the certificate is malformed.
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        Self::read(der).ok().flatten()
    }

    fn read(der: &'a [u8]) -> Result<Option<Self>> {
        const VERSION: u8 = 0xa0;
        let (signed, algorithm, signature) = split_signed(der)?;
        let mut fields = SliceReader::new(AnyRef::from_der(signed)?.value())?;
        let is_version_1 = fields.peek_byte() != Some(VERSION);
        if !is_version_1 {
            AnyRef::decode(&mut fields)?;
        }
        let serial = AnyRef::decode(&mut fields)?;
        serial.header().tag().assert_eq(Tag::Integer)?;
        let inner = AnyRef::decode(&mut fields)?;
        let issuer = AnyRef::decode(&mut fields)?.value();
        let _validity = AnyRef::decode(&mut fields)?;
        let subject = AnyRef::decode(&mut fields)?.value();
        let key = fields.tlv_bytes()?;
        // The signed part repeats the algorithm to prevent tampering, so both copies must match.
        Ok((inner == algorithm).then_some(Self {
            signed,
            algorithm: algorithm.value(),
            signature,
            is_version_1,
            serial: serial.value(),
            issuer,
            subject,
            key,
        }))
    }
}
