//! Log lines about the limit on the part of the store that stays in memory.
//!
//! Its notes are those of the quota. Only the number tells them apart, and the remedy differs.

use quorate_core::base::note::Note;
use tracing::{error, warn};

const REMEDY: &str = "delete keys and compact, or give all members more memory";

/// Logs a note that is about the memory limit. Returns false for any other note.
pub(super) fn log(note: &Note, quota: Option<u64>) -> bool {
    match *note {
        Note::StoreFull { bytes, limit } if Some(limit) != quota => error!(
            bytes,
            limit,
            "the store holds {bytes} bytes in memory, and the memory limit is {limit}: writes that \
             would make it larger are refused, whatever -quota-backend-bytes is; {REMEDY}"
        ),
        Note::StoreFilling { bytes, limit, ref largest } if Some(limit) != quota => {
            let largest = largest.iter().map(|(prefix, bytes)| format!("{prefix} ({bytes} bytes)"));
            let largest = largest.reduce(|all, next| format!("{all}, {next}"));
            warn!(
                bytes,
                limit,
                "the store holds {}% of its memory limit; {REMEDY}; most space is taken by {}",
                bytes.saturating_mul(100) / limit.max(1),
                largest.as_deref().unwrap_or("keys without a common prefix")
            );
        }
        _ => return false,
    }
    true
}
