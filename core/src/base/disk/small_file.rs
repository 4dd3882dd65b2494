//! The format of the small metadata files in a data directory, which are replaced atomically.
//!
//! Each file consists of a magic number, a format version, the content and a checksum.

use alloc::format;

use bytes::{BufMut as _, Bytes, BytesMut};

use super::{AtomicWrite, DiskOps};
use crate::base::failure::{Failure, FailureKind, Text};

/// One kind of small file.
#[derive(Clone, Copy, Debug)]
pub struct SmallFile {
    /// The path, relative to the data directory.
    pub path: &'static str,
    /// The magic number at the start of the file.
    pub magic: &'static [u8; 8],
    /// The format version that is written. Older versions are read; newer ones are refused.
    pub version: u32,
}

impl SmallFile {
    /// Returns the bytes of a file with this content.
    pub fn encode(&self, content: &[u8]) -> Bytes {
        let mut file = BytesMut::with_capacity(8 + 4 + content.len() + 4);
        file.put_slice(self.magic);
        file.put_u32_le(self.version);
        file.put_slice(content);
        file.put_u32_le(crc32fast::hash(&file));
        file.freeze()
    }

    /// Validates a file and returns its content.
    ///
    /// # Errors
    /// The file has a newer format, or is corrupt.
    pub fn decode<'a>(&self, file: &'a [u8]) -> Result<&'a [u8], Failure> {
        let damaged = || self.damage();
        // Check the checksum first. It is at the end of every format, and a corrupt version number
        // must not be mistaken for that of a later release.
        let (checked, checksum) = file.split_last_chunk::<4>().ok_or_else(damaged)?;
        if u32::from_le_bytes(*checksum) != crc32fast::hash(checked) {
            return Err(damaged());
        }
        let body = checked.strip_prefix(self.magic).ok_or_else(damaged)?;
        let (version, content) = body.split_first_chunk::<4>().ok_or_else(damaged)?;
        let version = u32::from_le_bytes(*version);
        if version > self.version {
            return Err(Failure::new(format!(
                "the data directory has format {version}, but this version of quorate supports \
                 only formats up to {}",
                self.version
            ))
            .hint("start the newer version of quorate that wrote it")
            .with_kind(FailureKind::LaterFormat));
        }
        Ok(content)
    }

    /// Whether a file that [`SmallFile::decode`] has accepted has this format version.
    pub fn has_version(&self, file: &[u8], version: u32) -> bool {
        let version = version.to_le_bytes();
        file.get(self.magic.len()..).is_some_and(|rest| rest.starts_with(&version))
    }

    /// Returns the error for a corrupt file.
    pub(crate) fn damage(&self) -> Failure {
        let file = Text::from("the file ").then_file(self.path);
        Failure::damaged(file.then(" in the data directory is damaged"))
    }

    /// Starts an atomic write of the file.
    pub fn write(&self, content: &[u8], ops: &mut DiskOps) -> AtomicWrite {
        AtomicWrite::begin(self.path, self.encode(content), ops)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    const FILE: SmallFile = SmallFile { path: "quorate/x", magic: b"QUORTEST", version: 2 };

    #[test]
    fn small_file_round_trips() {
        for content in [&b""[..], b"a", b"some more"] {
            assert_eq!(FILE.decode(&FILE.encode(content)).unwrap(), content);
        }
        let older = SmallFile { version: 1, ..FILE };
        assert_eq!(FILE.decode(&older.encode(b"a")).unwrap(), b"a");
    }

    #[test]
    fn decode_distinguishes_newer_format_from_corruption() {
        let newer = SmallFile { version: 3, ..FILE }.encode(b"a");
        assert!(FILE.decode(&newer).unwrap_err().into_refusal().message.contains("has format 3"));
        let file = FILE.encode(b"ab");
        for len in 0..file.len() {
            assert_eq!(FILE.decode(&file[..len]).unwrap_err(), FILE.damage(), "{len}");
        }
        for at in 0..file.len() {
            let mut corrupt: Vec<u8> = file.to_vec();
            corrupt[at] ^= 1;
            assert_eq!(FILE.decode(&corrupt).unwrap_err(), FILE.damage(), "{at}");
        }
    }
}
