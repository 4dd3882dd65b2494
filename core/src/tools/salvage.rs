//! Verifies the files of a stopped member, and recovers its intact data as a backup.
//!
//! ```text
//!   files ─▶ MemberFiles ─┬─▶ verify  ─▶ the damage, and whether a start needs the damaged data
//!                         └─▶ salvage ─▶ the best snapshot + the log ─▶ a backup, and the losses
//! ```
//!
//! The result of a salvage is the member's state after one log entry, without the keys that cannot
//! be verified. If the driver memory-maps the files, long values take no heap.

mod dependencies;
mod files;
mod recovery;
mod report;
#[cfg(test)]
mod tests;
mod verify;

pub use files::{DIRS, MemberFiles, find_wal_dir};
pub use recovery::Salvage;
pub use verify::{DirHealth, Verification};
