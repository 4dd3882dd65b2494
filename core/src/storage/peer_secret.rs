//! The file with the [peer secret](crate::base::peer_secret).
//!
//! A member borrows the secret again if the file is missing or damaged.

use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::peer_secret::PeerSecret;

pub(crate) const PATH: &str = "quorate/peer-secret";

pub(crate) const FILE: SmallFile = SmallFile { path: PATH, magic: b"QUORSCRT", version: 1 };

pub(crate) fn decode(file: &[u8]) -> Option<PeerSecret> {
    PeerSecret::parse(str::from_utf8(FILE.decode(file).ok()?).ok()?)
}

pub(crate) fn write(secret: PeerSecret, ops: &mut DiskOps) -> AtomicWrite {
    FILE.write(secret.to_text().as_bytes(), ops)
}
