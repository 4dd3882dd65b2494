//! The commands for continuous backups, as the daemon and the simulator run them.
//!
//! **This module is no part of the API.** It changes with any release.

pub use super::directory::{ArchiveDir, ArchiveFiles, path_of, scan};
pub use super::feed::FeedLimits;
pub use super::follower::FollowerLimits;
pub use super::history::{ChangeTime, HistoryEvent, HistoryReader, HistorySink};
pub use super::lineages::LineageDir;
pub use super::reserve::check_reserve;
pub use super::restore::{LoadedBase, RestoredState, check, restore, restore_keys};
pub use super::run::{FollowRun, NextPoll, PollResponse, unwritable};
