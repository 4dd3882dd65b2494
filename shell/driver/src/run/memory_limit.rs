//! Logs the notes (log events) about the memory limit, which caps the in-memory part of the store.
//!
//! The core reports the same notes for the storage quota, but the remedy differs. A note is about
//! the memory limit if its `limit` is not the quota.

use quorate_core::base::note::Note;
use tracing::{error, warn};

use crate::log::format_prefixes;

const REMEDY: &str = "delete keys and compact, or give all members more memory";

/// Logs `note` if it is about the memory limit. Returns false for any other note.
pub(super) fn log(note: &Note, quota: impl Fn() -> Option<u64>) -> bool {
    match *note {
        Note::StoreFull { bytes, limit } if Some(limit) != quota() => error!(
            event = "store_full",
            bytes,
            limit,
            "the store holds {bytes} bytes in memory, and the memory limit is {limit}: writes that \
             would make it larger are refused, regardless of -quota-backend-bytes; {REMEDY}"
        ),
        Note::StoreFilling { bytes, limit, ref largest } if Some(limit) != quota() => warn!(
            event = "store_filling",
            bytes,
            limit,
            "the store holds {}% of its memory limit; {REMEDY}; most space is taken by {}",
            bytes.saturating_mul(100) / limit.max(1),
            format_prefixes(largest)
        ),
        _ => return false,
    }
    true
}
