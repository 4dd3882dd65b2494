//! Reads PEM files leniently, and recognizes other formats that users mistake for PEM.

use std::fs;

use quorate_core::base::command_line::quote;
use rustls::pki_types::CertificateDer;
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{Decode as _, SliceReader, Tag};

use super::certificate::CertInfo;

/// A file that should contain PEM.
#[derive(Debug)]
pub(super) struct PemFile<'a> {
    pub(super) path: &'a str,
    bytes: Vec<u8>,
    /// The contents as UTF-8, with normalized line endings and whitespace.
    pub(super) text: String,
}

impl<'a> PemFile<'a> {
    /// Reads a file.
    ///
    /// # Errors
    /// The file cannot be read. The message names its path.
    pub(super) fn read(path: &'a str) -> Result<Self, String> {
        let bytes = fs::read(path).map_err(|error| format!("cannot read {path}: {error}"))?;
        Ok(Self::new(path, bytes))
    }

    fn new(path: &'a str, bytes: Vec<u8>) -> Self {
        let text = normalize(&decode_text(&bytes));
        Self { path, bytes, text }
    }

    /// The contents, if they are DER without PEM around it.
    pub(super) fn raw_der(&self) -> Option<&[u8]> {
        (self.labels().next().is_none() && self.bytes.first() == Some(&0x30))
            .then_some(self.bytes.as_slice())
    }

    /// The labels of its sections, such as `CERTIFICATE`.
    fn labels(&self) -> impl Iterator<Item = &str> {
        self.text.lines().filter_map(label)
    }

    fn has_label(&self, suffix: &str) -> bool {
        self.labels().any(|label| label.ends_with(suffix))
    }

    /// Whether its key is encrypted.
    pub(super) fn is_encrypted(&self) -> bool {
        let is_legacy_header =
            |line: &str| line.starts_with("Proc-Type:") && line.ends_with("ENCRYPTED");
        self.has_label("ENCRYPTED PRIVATE KEY") || self.text.lines().any(is_legacy_header)
    }

    /// Describes the actual contents and how openssl converts them, to complete "it ...".
    pub(super) fn describe_content(&self, expected: PemKind) -> String {
        let path = quote(self.path);
        if self.bytes.iter().all(u8::is_ascii_whitespace) {
            return "is empty".to_owned();
        }
        let swapped = match expected {
            PemKind::Certificate | PemKind::Key => ": are the certificate and key files swapped?",
            PemKind::Ca | PemKind::Crl => "",
        };
        let (contents, command) = match self.raw_der().map(DerKind::detect) {
            Some(DerKind::Certificate) => {
                ("a certificate in DER", format!("x509 -inform DER -in {path}"))
            }
            Some(DerKind::Pkcs12) if expected == PemKind::Key => {
                ("PKCS#12", format!("pkcs12 -in {path} -nocerts -nodes"))
            }
            Some(DerKind::Pkcs12) => ("PKCS#12", format!("pkcs12 -in {path} -nokeys")),
            Some(DerKind::Key) => ("a key in DER", format!("pkey -inform DER -in {path}")),
            None if self.has_label("CERTIFICATE REQUEST") => {
                let sign = format!("x509 -req -in {path} -CA CA.pem -CAkey CA.key -CAcreateserial");
                return format!(
                    "holds a certificate request, which a CA must sign first: openssl {sign} -out \
                     NEW"
                );
            }
            None if self.has_label("PKCS7") || self.has_label("CMS") => {
                ("PKCS#7", format!("pkcs7 -in {path} -print_certs"))
            }
            None if self.has_label("TRUSTED CERTIFICATE") || self.has_label("X509 CERTIFICATE") => {
                ("a certificate in OpenSSL's own format", format!("x509 -in {path}"))
            }
            None if self.has_label("OPENSSH PRIVATE KEY") => {
                return "holds an OpenSSH key: create one for TLS with openssl req -newkey rsa:2048"
                    .to_owned();
            }
            None if self.has_label("PRIVATE KEY") => {
                return format!("holds a private key{swapped}");
            }
            None if self.has_label("CERTIFICATE") => {
                return format!("holds a certificate{swapped}");
            }
            None if self.has_label("CRL") => {
                return "holds a certificate revocation list".to_owned();
            }
            None if self.has_label("PUBLIC KEY") => return "holds only a public key".to_owned(),
            None if self.labels().next().is_some() => return "holds something else".to_owned(),
            None => return "has no line with -----BEGIN".to_owned(),
        };
        format!("holds {contents}: convert it with openssl {command} -out NEW")
    }
}

/// What a file should hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PemKind {
    Certificate,
    Key,
    Ca,
    /// Revoked certificates.
    Crl,
}

/// The contents of a DER file.
enum DerKind {
    Certificate,
    Key,
    /// A certificate and its key, encrypted with a password (PKCS#12).
    Pkcs12,
}

impl DerKind {
    fn detect(bytes: &[u8]) -> Self {
        if CertInfo::parse(&CertificateDer::from(bytes)).is_some() {
            return Self::Certificate;
        }
        // PKCS#12 begins with version 3 and a sequence, keys with 0 or 1.
        let version = AnyRef::from_der(bytes).and_then(|all| {
            let mut parts = SliceReader::new(all.value())?;
            let version = AnyRef::decode(&mut parts)?;
            Ok((version.value().to_vec(), Tag::peek(&parts)?))
        });
        match version {
            Ok((version, Tag::Sequence)) if version == [3] => Self::Pkcs12,
            // Some programs write PKCS#12 with indefinite lengths, which no key has.
            Err(_) => Self::Pkcs12,
            Ok(_) => Self::Key,
        }
    }
}

fn label(line: &str) -> Option<&str> {
    line.strip_prefix("-----BEGIN ")?.strip_suffix("-----")
}

/// Decodes text, also the UTF-16 that editors and shells on Windows write.
fn decode_text(bytes: &[u8]) -> String {
    let units = |decode: fn([u8; 2]) -> u16| {
        let units = bytes.as_chunks().0.iter().map(|pair| decode(*pair));
        char::decode_utf16(units).map(|char| char.unwrap_or('\u{fffd}')).collect()
    };
    match bytes {
        [0xff, 0xfe, ..] => units(u16::from_le_bytes),
        [0xfe, 0xff, ..] => units(u16::from_be_bytes),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    }
}

/// Removes the whitespace and byte order marks that editors, copying and `cat` leave around lines.
fn normalize(text: &str) -> String {
    let text = text.replace("----------BEGIN ", "-----\n-----BEGIN ");
    let blank = |c: char| c.is_whitespace() || c == '\u{feff}';
    let lines = text.split(['\r', '\n']).map(|line| line.trim_matches(blank));
    lines.filter(|line| !line.is_empty()).flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEM: &str = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";

    #[test]
    fn pem_tolerates_crlf_indentation_bom_and_utf16() {
        let read = |bytes: &[u8]| PemFile::new("f", bytes.to_vec()).text;
        assert_eq!(read(PEM.replace('\n', "\r\n").as_bytes()), PEM);
        assert_eq!(read(PEM.replace('\n', "\r").as_bytes()), PEM);
        assert_eq!(read(PEM.replace('\n', "\n    ").as_bytes()), PEM);
        assert_eq!(read(format!("\u{feff}{PEM}\u{feff}{PEM}").as_bytes()), PEM.repeat(2));
        let joined = format!("{}{PEM}", PEM.trim_end());
        assert_eq!(read(joined.as_bytes()), PEM.repeat(2), "a file without a last newline");
        let little = format!("\u{feff}{PEM}");
        let little: Vec<u8> = little.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read(&little), PEM);
    }

    #[test]
    fn unexpected_content_is_described() {
        let describe =
            |text: &str| PemFile::new("f", text.into()).describe_content(PemKind::Certificate);
        let with_label = |label: &str| describe(&PEM.replace("CERTIFICATE", label));
        assert_eq!(describe(" \n"), "is empty");
        assert_eq!(describe("x"), "has no line with -----BEGIN");
        assert!(with_label("EC PRIVATE KEY").contains("swapped"));
        assert!(with_label("NEW CERTIFICATE REQUEST").contains("openssl x509 -req -in f -CA"));
        assert!(with_label("PKCS7").contains("openssl pkcs7 -in f -print_certs"));
        assert!(with_label("TRUSTED CERTIFICATE").contains("openssl x509 -in f -out NEW"));
    }
}
