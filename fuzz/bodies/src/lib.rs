//! The bodies of the fuzz targets, which cargo-fuzz and the corpus replay test both call.
//!
//! Each module's `run` takes any bytes and panics if an invariant is violated: the code does not
//! panic, parsed values round-trip, refusals have a hint, and memory is proportional to the input.

pub mod backup;
pub mod checkpoint;
mod checksums;
#[cfg(feature = "members")]
pub mod cluster;
pub mod database;
pub mod discovery;
pub mod etcd_log;
pub mod flags;
#[cfg(feature = "members")]
pub mod hpack;
pub mod http;
pub mod http1;
#[cfg(feature = "members")]
pub mod http2;
pub mod image;
pub mod log;
mod memory;
pub mod metadata;
pub mod peer;
pub mod segment;
pub mod tokens;
pub mod urls;
pub mod v3;
pub mod websocket;

use quorate_core::base::error::Refusal;

/// The name of a target, and its `run`.
pub type Target = (&'static str, fn(&[u8]));

/// All targets. Each has a corpus of the same name.
#[cfg(feature = "members")]
pub const TARGETS: [Target; 20] = [
    ("flags", flags::run),
    ("urls", urls::run),
    ("discovery", discovery::run),
    ("http", http::run),
    ("http1", http1::run),
    ("websocket", websocket::run),
    ("hpack", hpack::run),
    ("http2", http2::run),
    ("peer", peer::run),
    ("log", log::run),
    ("segment", segment::run),
    ("checkpoint", checkpoint::run),
    ("metadata", metadata::run),
    ("etcd_log", etcd_log::run),
    ("image", image::run),
    ("backup", backup::run),
    ("cluster", cluster::run),
    ("v3", v3::run),
    ("tokens", tokens::run),
    ("database", database::run),
];

/// Asserts that a refusal names its cause and a remedy.
fn assert_explained(refusal: &Refusal) {
    assert!(!refusal.message.is_empty() && !refusal.hints.is_empty(), "{refusal:?}");
    assert!(refusal.hints.iter().all(|hint| !hint.is_empty()), "{refusal:?}");
}
