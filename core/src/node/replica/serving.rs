//! What do clients get?
//!
//! - [`clients`] has the requests that wait: writes, reads, watches and membership changes.
//! - [`space`] admits writes within the quota, and compacts the history.
//! - [`journal`] collects the applied entries for continuous backups.

pub(super) mod clients;
mod journal;
pub(super) mod space;
