//! A fast, portable, non-cryptographic digest of a node's outputs and of log entries.

/// A running 64-bit digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Digest(u64);

impl Default for Digest {
    fn default() -> Self {
        Self(0x9e37_79b9_7f4a_7c15)
    }
}

impl Digest {
    /// Feeds a number into the digest.
    pub const fn add(&mut self, word: u64) {
        let mixed = (self.0.rotate_left(23) ^ word).wrapping_mul(0xd6e8_feb8_6659_fd93);
        self.0 = mixed ^ (mixed >> 32);
    }

    /// Feeds the length of `bytes` into the digest, and then the bytes.
    pub fn add_bytes(&mut self, bytes: &[u8]) {
        self.add(bytes.len() as u64);
        let (chunks, remainder) = bytes.as_chunks();
        for chunk in chunks {
            self.add(u64::from_le_bytes(*chunk));
        }
        let mut rest = [0; 8];
        rest[..remainder.len()].copy_from_slice(remainder);
        self.add(u64::from_le_bytes(rest));
    }

    /// The digest of everything added so far.
    pub const fn value(self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_depends_on_length_and_order() {
        let digest_of = |parts: &[&[u8]]| {
            let mut digest = Digest::default();
            for part in parts {
                digest.add_bytes(part);
            }
            digest.value()
        };
        assert_ne!(digest_of(&[b"ab", b"c"]), digest_of(&[b"a", b"bc"]));
        assert_ne!(digest_of(&[b"a"]), digest_of(&[b"a\0"]));
        assert_ne!(digest_of(&[b"a", b"b"]), digest_of(&[b"b", b"a"]));
        assert_eq!(digest_of(&[b"0123456789"]), digest_of(&[b"0123456789"]));
    }
}
