//! The SHA-256 of large files, which the platform can compute.
//!
//! On a CPU without SHA instructions, the core's portable code takes twice as long as assembly.

use alloc::boxed::Box;

use sha2::{Digest, Sha256};

/// Computes a SHA-256 incrementally.
pub trait Sha256Hasher: Send {
    /// Adds the next bytes.
    fn update(&mut self, bytes: &[u8]);

    /// Returns the hash of all bytes.
    fn finish(self: Box<Self>) -> [u8; 32];
}

impl dyn Sha256Hasher {
    /// Returns the hash of `bytes`, and of any that were added before.
    pub fn digest(mut self: Box<Self>, bytes: &[u8]) -> [u8; 32] {
        self.update(bytes);
        self.finish()
    }
}

/// Returns a hasher that needs no support from the platform.
pub fn portable() -> Box<dyn Sha256Hasher> {
    Box::new(Sha256::new())
}

impl Sha256Hasher for Sha256 {
    fn update(&mut self, bytes: &[u8]) {
        Digest::update(self, bytes);
    }

    fn finish(self: Box<Self>) -> [u8; 32] {
        self.finalize().into()
    }
}
