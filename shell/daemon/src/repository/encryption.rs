//! Encrypts and decrypts files in the format of [age](https://age-encryption.org/v1).
//!
//! The header of each file has one stanza more than there are recipients. That holds the file's
//! [label](FileLabel). Other programs skip a stanza that they do not know, but authenticate it.

// The crate prefers post-quantum keys, but the `age` of most distributions knows only classic ones. Its
// trait for recipients names `HashSet`.
#![allow(deprecated, clippy::disallowed_types)]

use std::cell::Cell;
use std::collections::HashSet;
use std::io::{self, BufRead, ErrorKind, Read, Write};
use std::{fs, iter};

use age::stream::StreamWriter;
use age::{DecryptError, Decryptor, EncryptError, Encryptor, IdentityFile, pq, x25519};
use age_core::format::{FileKey, Stanza};
use quorate_core::base::error::Refusal;
use quorate_core::base::text::decode;
use quorate_core::tools::backup::continuous::{FileLabel, RecipientsHash};

pub(super) const MAGIC: &[u8] = b"age-encryption.org/";

const LABEL_TAG: &str = "quorate-label";
const PRIVATE_KEY_PREFIX: &str = "AGE-SECRET-KEY-";

/// The payload consists of chunks with this much clear text, each with a tag.
const CHUNK_BYTES: u64 = 64 << 10;
const TAG_BYTES: u64 = 16;

const DAMAGED: &str = "it is truncated or altered, so its decryption has failed";

/// The public keys for which a job encrypts.
pub(crate) struct Recipients {
    keys: Vec<Box<dyn age::Recipient + Send + Sync>>,
    pub(super) hash: RecipientsHash,
}

impl Recipients {
    /// Parses the values of `-recipient`, which are joined with commas. Each may have several lines.
    ///
    /// # Errors
    /// One is no public key. It is not repeated, because it may be a private one.
    pub(crate) fn parse(list: &str) -> Result<Self, Refusal> {
        let invalid = |cause: &str| {
            Refusal::new(format!("invalid value for flag -recipient: {cause}"))
                .hint("specify a public key, age1...; 'age-keygen -y FILE' prints that of a private key")
                .into_syntax_error()
        };
        let texts = list.split(',').flat_map(|value| value.trim().split('\n'));
        let texts = Vec::from_iter(texts.map(|key| key.trim().to_ascii_lowercase()));
        let mut keys = Vec::<Box<dyn age::Recipient + Send + Sync>>::new();
        for text in &texts {
            keys.push(match (text.parse::<x25519::Recipient>(), text.parse::<pq::Recipient>()) {
                (Ok(key), _) => Box::new(key),
                (_, Ok(key)) => Box::new(key),
                _ if text.is_empty() => return Err(invalid("it is empty")),
                _ if is_private_key(text) => {
                    return Err(invalid("it is a private key, which a job must not have"));
                }
                _ => return Err(invalid("it is mistyped, or is not a native key of age")),
            });
        }
        Encryptor::with_recipients(keys.iter().map(|key| &**key as _))
            .map_err(|_| invalid("post-quantum keys and classic ones cannot be mixed"))?;
        Ok(Self { keys, hash: RecipientsHash::of(texts) })
    }

    /// Begins a file with this label.
    pub(super) fn encrypt<W: Write>(
        &self,
        label: &FileLabel,
        out: W,
    ) -> io::Result<StreamWriter<W>> {
        let first = Labelled { key: &*self.keys[0], label };
        let others = self.keys[1..].iter().map(|key| &**key as &dyn age::Recipient);
        let all = iter::once(&first as &dyn age::Recipient).chain(others);
        Encryptor::with_recipients(all).map_err(io::Error::other)?.wrap_output(out)
    }
}

fn is_private_key(text: &str) -> bool {
    text.to_ascii_uppercase().contains(PRIVATE_KEY_PREFIX)
}

/// A recipient that adds the label to its own stanza.
struct Labelled<'a> {
    key: &'a dyn age::Recipient,
    label: &'a FileLabel,
}

impl age::Recipient for Labelled<'_> {
    fn wrap_file_key(&self, key: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let (mut stanzas, kinds) = self.key.wrap_file_key(key)?;
        stanzas.push(Stanza { tag: LABEL_TAG.into(), args: Vec::new(), body: self.label.encode() });
        Ok((stanzas, kinds))
    }
}

/// An identity that only looks for the label.
#[derive(Default)]
struct LabelFinder(Cell<Option<FileLabel>>);

impl age::Identity for LabelFinder {
    fn unwrap_stanza(&self, stanza: &Stanza) -> Option<Result<FileKey, DecryptError>> {
        if stanza.tag == LABEL_TAG {
            self.0.set(FileLabel::decode(&stanza.body));
        }
        None
    }
}

/// Reads the header of a file with `len` bytes. Returns its label, and the length of its clear text.
pub(super) fn read_label(file: impl BufRead, len: u64) -> io::Result<(Option<FileLabel>, u64)> {
    let (mut rest, finder) = (file.take(len), LabelFinder::default());
    let decryptor = Decryptor::new_buffered(&mut rest).map_err(header_error)?;
    let _ = decryptor.decrypt(iter::once(&finder as _));
    let tags = rest.limit().div_ceil(CHUNK_BYTES + TAG_BYTES) * TAG_BYTES;
    Ok((finder.0.take(), rest.limit().saturating_sub(tags)))
}

fn header_error(error: DecryptError) -> io::Error {
    match error {
        DecryptError::Io(error) => payload_error(error),
        _ => io::Error::new(ErrorKind::InvalidData, DAMAGED),
    }
}

fn payload_error(error: io::Error) -> io::Error {
    match error.kind() {
        kind @ (ErrorKind::InvalidData | ErrorKind::UnexpectedEof) => io::Error::new(kind, DAMAGED),
        _ => error,
    }
}

/// The private keys with which a restore decrypts.
pub(crate) struct Identities {
    /// The names of their files.
    pub(super) files: String,
    keys: Vec<Box<dyn age::Identity + Send + Sync>>,
}

impl Identities {
    /// Reads the files of `-identity`.
    ///
    /// # Errors
    /// One cannot be read, or has other text than private keys and comments.
    pub(crate) fn read(files: &[&str]) -> Result<Self, Refusal> {
        let mut keys = Vec::new();
        for file in files {
            keys.extend(Self::read_file(file)?);
        }
        Ok(Self { files: files.join(", "), keys })
    }

    fn read_file(file: &str) -> Result<Vec<Box<dyn age::Identity + Send + Sync>>, Refusal> {
        if is_private_key(file) {
            return Err(Refusal::new("-identity needs the name of a file, but has a private key")
                .hint("put the key into a file that only you can read"));
        }
        let unusable = |cause: String| {
            Refusal::new(format!("cannot use -identity {file}: {cause}")).hint(format!(
                "name a file of 'age-keygen', with a line {PRIVATE_KEY_PREFIX}... and no passphrase"
            ))
        };
        let bytes = fs::read(file).map_err(|error| unusable(error.to_string()))?;
        let text = decode(&bytes).map_err(|error| unusable(error.to_string()))?;
        let lines = Vec::from_iter(text.lines().map(str::trim)).join("\n");
        let parsed =
            IdentityFile::from_buffer(lines.as_bytes()).map_err(|it| unusable(it.to_string()))?;
        match parsed.into_identities() {
            Ok(keys) if !keys.is_empty() => Ok(keys),
            _ => Err(unusable("it has no private key".to_owned())),
        }
    }

    /// Returns the clear text of a file, or `None` if it is encrypted for other keys.
    pub(super) fn decrypt<R: BufRead>(&self, file: R) -> io::Result<Option<impl Read + use<R>>> {
        let decryptor = Decryptor::new_buffered(file).map_err(header_error)?;
        match decryptor.decrypt(self.keys.iter().map(|key| &**key as _)) {
            Ok(clear) => Ok(Some(ClearText(clear))),
            Err(DecryptError::NoMatchingKeys) => Ok(None),
            Err(error) => Err(header_error(error)),
        }
    }
}

/// Words the errors of age for an operator.
struct ClearText<R>(R);

impl<R: Read> Read for ClearText<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(payload_error)
    }
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret as _;

    use super::*;

    #[test]
    fn label_and_length_are_readable_without_a_key() {
        let key = x25519::Identity::generate();
        let recipients =
            Recipients::parse(&format!(" {} ", key.to_public()).to_uppercase()).unwrap();
        let label =
            FileLabel { header: b"header".into(), fingerprint: None, recipients: recipients.hash };
        for len in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 2 * CHUNK_BYTES] {
            let clear = vec![7; len as usize];
            let mut writer = recipients.encrypt(&label, Vec::new()).unwrap();
            writer.write_all(&clear).unwrap();
            let file = writer.finish().unwrap();
            assert_eq!(
                read_label(&file[..], file.len() as u64).unwrap(),
                (Some(label.clone()), len)
            );
            assert!(age::decrypt(&key, &file).unwrap() == clear);
        }
    }

    #[test]
    fn refusal_of_a_key_names_the_cause_and_not_the_key() {
        let (classic, quantum) = (x25519::Identity::generate(), pq::Identity::generate());
        let private = classic.to_string().expose_secret().to_owned();
        assert!(Recipients::parse(&quantum.to_public().to_string()).is_ok());
        for (list, cause) in [
            (private.clone(), "a private key"),
            (format!("{},", classic.to_public()), "empty"),
            (format!("{}q", classic.to_public()), "mistyped"),
            (format!("{},{}", classic.to_public(), quantum.to_public()), "mixed"),
        ] {
            let refusal = Recipients::parse(&list).err().unwrap();
            assert!(refusal.message.contains(cause), "{refusal:?}");
            assert!(!format!("{refusal:?}").to_uppercase().contains(&private[20..]));
        }
        assert!(
            !format!("{:?}", Identities::read(&[&private]).err().unwrap()).contains(&private[20..])
        );
    }

    #[test]
    fn key_file_may_be_saved_on_windows() {
        let key = x25519::Identity::generate().to_string();
        let text = format!("\u{feff}# created: today\r\n  {} \r\n", key.expose_secret());
        let file = tempfile::NamedTempFile::new().unwrap();
        for bytes in
            [text.clone().into_bytes(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()]
        {
            fs::write(&file, bytes).unwrap();
            assert_eq!(Identities::read(&[file.path().to_str().unwrap()]).unwrap().keys.len(), 1);
        }
    }
}
