//! Reads PEM files, and explains a file that lacks what it should have.

use std::fs;

use pem::Pem;
use quorate_core::base::command_line::quote;

/// The label of an X.509 certificate.
pub(super) const CERTIFICATE: &str = "CERTIFICATE";
/// The label of a key in PKCS#8. The labels of the other formats end in it.
pub(super) const PRIVATE_KEY: &str = "PRIVATE KEY";

const BEGIN: &str = "-----BEGIN ";

/// A file that should contain PEM.
#[derive(Debug)]
pub(super) struct PemFile<'a> {
    path: &'a str,
    pub(super) bytes: Vec<u8>,
    pub(super) sections: Vec<Pem>,
}

impl<'a> PemFile<'a> {
    /// Reads a file.
    ///
    /// # Errors
    /// The file cannot be read, or has an invalid section. The message names its path.
    pub(super) fn read(path: &'a str) -> Result<Self, String> {
        let bytes = fs::read(path).map_err(|error| format!("cannot read {path}: {error}"))?;
        Self::parse(path, bytes)
    }

    fn parse(path: &'a str, bytes: Vec<u8>) -> Result<Self, String> {
        // The text between sections is ignored, so it may be in any encoding.
        let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
        // The parser finds a section anywhere in a line, so it would trust a CA that is commented out.
        // And it expects a blank line after headers, and nowhere else.
        let text = text.replace("----------BEGIN ", "-----\n-----BEGIN ");
        let lines = text.split(['\r', '\n']).map(|it| it.trim_start_matches('\u{feff}').trim());
        let lines = lines.filter(|it| !it.is_empty() && it.rfind(BEGIN).is_none_or(|at| at == 0));
        let text: String = lines
            .flat_map(|line| [line, if line.starts_with("DEK-Info:") { "\n\n" } else { "\n" }])
            .collect();
        // It also skips a last section without an end. That may be a CRL which is still being written.
        let is_complete = |found: &Vec<Pem>| found.len() == text.matches(BEGIN).count();
        let sections = pem::parse_many(&text).ok().filter(is_complete);
        Ok(Self { path, sections: sections.ok_or_else(|| damaged(path))?, bytes })
    }

    /// The DER of each section with this label.
    pub(super) fn labeled<T: From<Vec<u8>>>(&self, label: &str) -> Vec<T> {
        let sections = self.sections.iter().filter(|section| section.tag() == label);
        sections.map(|section| section.contents().to_vec().into()).collect()
    }

    /// Whether its key is encrypted, in PKCS#8 or in OpenSSL's older format.
    pub(super) fn is_encrypted(&self) -> bool {
        self.sections.iter().any(|section| {
            section.tag() == "ENCRYPTED PRIVATE KEY" || section.headers().get("DEK-Info").is_some()
        })
    }

    /// The error for a file without a section of this `label`.
    pub(super) fn lacks(&self, label: &str) -> String {
        let mut labels: Vec<&str> = self.sections.iter().map(Pem::tag).collect();
        labels.dedup();
        let found = match labels[..] {
            [] if self.bytes.trim_ascii().is_empty() => "an empty file".to_owned(),
            [] => "none".to_owned(),
            _ => labels.join(", "),
        };
        let path = quote(self.path);
        let (noun, remedy) = match label {
            CERTIFICATE if found.ends_with(PRIVATE_KEY) => ("certificate", SWAPPED.to_owned()),
            PRIVATE_KEY if found == CERTIFICATE => ("private key", SWAPPED.to_owned()),
            CERTIFICATE => (
                "certificate",
                format!(
                    "Convert DER with openssl x509 -inform DER -in {path} -out NEW, and PKCS#12 with \
                     openssl pkcs12 -in {path} -nokeys -out NEW. Sign a request with openssl x509 \
                     -req -in {path} -CA CA.pem -CAkey CA.key -CAcreateserial -out NEW"
                ),
            ),
            PRIVATE_KEY => (
                "private key",
                format!(
                    "Convert DER with openssl pkey -inform DER -in {path} -out NEW, and PKCS#12 with \
                     openssl pkcs12 -in {path} -nocerts -nodes -out NEW"
                ),
            ),
            _ => ("certificate revocation list", "Create one with openssl ca -gencrl".to_owned()),
        };
        format!(
            "{} holds no {noun} in PEM: expected the label {label}, found {found}. {remedy}",
            self.path
        )
    }
}

const SWAPPED: &str = "Check the flags: are the certificate and key files swapped?";

/// The error for a file with an invalid section.
pub(super) fn damaged(path: &str) -> String {
    format!(
        "{path} is damaged: the text between a line with -----BEGIN and its line with -----END is \
         not valid"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEM: &str = "-----BEGIN CERTIFICATE-----\nAAAA\nAAAB\n-----END CERTIFICATE-----\n";

    fn certificates(bytes: impl Into<Vec<u8>>) -> Result<usize, String> {
        let found: Vec<Vec<u8>> = PemFile::parse("f", bytes.into())?.labeled(CERTIFICATE);
        assert!(found.iter().all(|der| *der == [0, 0, 0, 0, 0, 1]), "{found:?}");
        Ok(found.len())
    }

    #[test]
    fn pem_tolerates_crlf_indentation_bom_and_utf16() {
        for line_end in ["\r\n", "\r", "\n    ", "\n\n"] {
            assert_eq!(certificates(PEM.repeat(2).replace('\n', line_end)), Ok(2), "{line_end:?}");
        }
        assert_eq!(certificates(format!("\u{feff}{PEM}\u{feff}{PEM}")), Ok(2));
        assert_eq!(certificates([PEM.trim_end(), PEM].concat()), Ok(2), "no last newline");
        assert_eq!(certificates([b"subject=M\xfcller\n", PEM.as_bytes()].concat()), Ok(1));
        let marked = format!("\u{feff}{PEM}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(certificates(utf16), Ok(1));
    }

    #[test]
    fn section_is_skipped_if_commented_out_and_refused_if_truncated() {
        for prefix in ["#", "; ", "// ", "REVOKED", "\u{feff}#"] {
            assert_eq!(certificates(format!("{PEM}{prefix}{PEM}{PEM}")), Ok(2), "{prefix}");
        }
        assert_eq!(certificates([PEM, &PEM[..33]].concat()), Err(damaged("f")));
    }

    #[test]
    fn error_names_the_labels_that_were_found() {
        let error = |text: &str| PemFile::parse("f", text.into()).unwrap().lacks(CERTIFICATE);
        let with_label = |label| error(&PEM.replace(CERTIFICATE, label));
        assert!(error("x").contains("expected the label CERTIFICATE, found none. Convert DER"));
        assert!(with_label("PKCS7").contains("found PKCS7."));
        assert!(with_label("EC PRIVATE KEY").contains("swapped"));
    }
}
