//! What the data directory holds, and how a member is loaded from it.

pub(crate) mod dry_run;
pub(super) mod earlier_start;
pub(crate) mod lost_files;
pub(super) mod lost_identity;
pub(super) mod probe;
pub(super) mod recovery;
mod replay;
pub(super) mod restore;
pub(super) mod stored_member;
pub(super) mod stray;
pub(super) mod takeover;
