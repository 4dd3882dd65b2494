//! SHA-256 by AWS-LC, which has assembly for CPUs without SHA instructions.

use aws_lc_rs::digest::{Context, SHA256};
use quorate_core::base::sha256::Sha256Hasher;

pub(super) struct AwsLcSha256(Context);

impl AwsLcSha256 {
    pub(super) fn new() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl Sha256Hasher for AwsLcSha256 {
    fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(self: Box<Self>) -> [u8; 32] {
        self.0.finish().as_ref().try_into().expect("a SHA-256 has 32 bytes")
    }
}
