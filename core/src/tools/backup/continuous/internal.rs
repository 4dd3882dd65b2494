//! The commands for continuous backups, as the daemon and the simulator run them.
//!
//! **This module is no part of the API.** It changes with any release.

pub use super::directory::{ArchiveDir, ArchiveFiles, scan};
pub use super::feed::FeedLimits;
pub use super::follower::FollowerLimits;
pub use super::restore::{LoadedBase, RestoredState, check, restore};
pub use super::run::{FollowRun, NextPoll, PollResponse, unwritable};
