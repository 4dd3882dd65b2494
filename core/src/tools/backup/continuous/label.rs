//! The part of an encrypted file that stays readable, so that a backup needs no private key.
//!
//! Format version 1, little-endian: version (4); hash of the recipients, the fingerprint's index and hash
//! (8 each; the index is 0 if there is none); CRC of these (4). Then the header of the clear text.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::{BufMut as _, Bytes};
use sha2::{Digest as _, Sha256};

use super::batch::{ChangeBatch, Fingerprint};
use crate::storage::wal::cursor::Cursor;
use crate::tools::backup::{BackupError, BackupHeader, BackupWriter};

const VERSION: u32 = 1;
const FIELDS_LEN: usize = 4 + 3 * 8;

/// Identifies a set of public keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecipientsHash(u64);

impl RecipientsHash {
    /// The hash of these keys, whatever their order, and however often each is named.
    pub fn of(keys: impl IntoIterator<Item = String>) -> Self {
        let mut keys = Vec::from_iter(keys);
        keys.sort_unstable();
        keys.dedup();
        Self(Cursor::new(&Sha256::digest(keys.join(","))).u64().unwrap_or_default())
    }
}

/// The readable part of an encrypted file. It has no key, value or user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileLabel {
    /// The header of the backup or of the changes.
    pub header: Vec<u8>,
    /// The fingerprint of the changes.
    pub fingerprint: Option<Fingerprint>,
    /// The keys for which the file is encrypted.
    pub recipients: RecipientsHash,
}

impl FileLabel {
    /// The label of a backup.
    pub fn of_backup(header: &BackupHeader, recipients: RecipientsHash) -> Self {
        Self { header: BackupWriter::encode_header(header), fingerprint: None, recipients }
    }

    /// The label of a file of changes, or of the position.
    ///
    /// # Errors
    /// The content is something else.
    pub fn of_changes(content: &Bytes, recipients: RecipientsHash) -> Result<Self, BackupError> {
        let batch = ChangeBatch::decode(content)?;
        Ok(Self { header: batch.public_header(), fingerprint: batch.fingerprint(), recipients })
    }

    /// Encodes the label.
    pub fn encode(&self) -> Vec<u8> {
        let (index, hash) = self.fingerprint.map_or((0, 0), |it| (it.index, it.hash));
        let mut out = Vec::from(VERSION.to_le_bytes());
        [self.recipients.0, index, hash].into_iter().for_each(|number| out.put_u64_le(number));
        out.put_u32_le(crc32fast::hash(&out));
        out.put_slice(&self.header);
        out
    }

    /// Returns `None` for a label that is damaged, or from a later release. The header has its own CRC.
    pub fn decode(encoded: &[u8]) -> Option<Self> {
        let mut cursor = Cursor::new(encoded);
        let (version, recipients) = (cursor.u32()?, RecipientsHash(cursor.u64()?));
        let (index, hash, crc) = (cursor.u64()?, cursor.u64()?, cursor.u32()?);
        (version == VERSION && crc == crc32fast::hash(&encoded[..FIELDS_LEN])).then(|| Self {
            header: encoded[FIELDS_LEN + 4..].into(),
            fingerprint: (index > 0).then_some(Fingerprint { index, hash }),
            recipients,
        })
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::super::batch::BatchHeader;
    use super::super::fixture::batch;
    use super::*;
    use crate::base::applied::AppliedEntry;

    fn label_of(first_value: &'static str) -> (FileLabel, u64) {
        let entry = |index, data: &'static str| AppliedEntry {
            index,
            data: data.into(),
            ..Default::default()
        };
        let chunks = [entry(2, first_value), entry(3, "last")];
        let chunks = chunks.iter().map(|it| it.encode_length_delimited_to_vec().into()).collect();
        let content = ChangeBatch { chunks, ..batch(1, 3) }.encode();
        (FileLabel::of_changes(&content, RecipientsHash::of([])).unwrap(), content.len() as u64)
    }

    #[test]
    fn label_has_the_header_and_the_fingerprint_but_nothing_of_earlier_entries() {
        let (label, len) = label_of("secret-1");
        assert_eq!(label, label_of("secret-2").0);
        assert_eq!(label.fingerprint.unwrap().index, 3);
        assert_eq!(BatchHeader::decode(&label.header, len).unwrap().0.last.index, 3);
        assert_eq!(FileLabel::decode(&label.encode()), Some(label));
    }

    #[test]
    fn every_damaged_byte_of_a_label_is_noticed() {
        let (label, len) = label_of("");
        for at in 0..label.encode().len() {
            let mut encoded = label.encode();
            encoded[at] ^= 1;
            let decoded = FileLabel::decode(&encoded);
            assert!(decoded.is_none_or(|it| BatchHeader::decode(&it.header, len).is_err()), "{at}");
        }
    }

    #[test]
    fn order_and_repetition_of_recipients_do_not_count() {
        let hash = |keys: &str| RecipientsHash::of(keys.split(' ').map(String::from));
        assert_eq!(hash("a b"), hash("b a b"));
        assert_ne!(hash("a b"), hash("a"));
    }
}
