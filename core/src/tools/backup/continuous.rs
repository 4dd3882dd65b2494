//! Continuous backups: a base, which is an ordinary backup, and the log entries after it.
//!
//! ```text
//!   View ─▶ ChangeFeed ─▶ ChangeBatch ─▶ BackupFollower ─▶ files ─▶ Archive ─▶ ChangeReplay
//! ```
//!
//! A restore applies the entries as a member does. So it has all of the replicated state, with the
//! same revisions.

mod archive;
mod batch;
mod catalog;
mod clocks;
mod directory;
mod feed;
#[cfg(test)]
mod fixture;
mod follower;
mod history;
mod label;
mod lineages;
mod replay;
mod reserve;
mod restore;
mod run;
#[cfg(test)]
mod tests;

pub use archive::{Archive, FileStart, POSITION_FILE, RestorePoint, SpanBounds};
pub use batch::{ChangeBatch, Fingerprint};
pub use clocks::PollTimes;
pub use directory::{ArchiveDir, ArchiveFiles, DirSyscalls, path_of, scan};
pub use feed::{ChangeFeed, ChangesRequest, FeedLimits};
pub use follower::{BackupFollower, FollowerLimits, FollowerStep};
pub use history::{ChangeTime, HistoryEvent, HistoryReader, HistorySink};
pub use label::{FileLabel, RecipientsHash};
pub use lineages::LineageDir;
pub use replay::ChangeReplay;
pub use reserve::check_reserve;
pub use restore::{LoadedBase, RestoredState, check, restore, restore_keys};
pub use run::{FollowRun, NextPoll, PollResponse, unwritable};
