//! Cluster health checks for `quorate ctl status` and the status page.
//!
//! A [`Survey`] lists the URLs to query and collects their responses; the caller does the I/O. The
//! resulting [`ClusterReport`] describes each member and lists [findings](Finding) with remedies.
//! Members serve all [`SURVEY_PATHS`] without a quorum, and unreachable members are reported too.
//! A [`ClusterStatus`] adds the capacity, the history of leaders, and the usage.

mod checks;
mod leadership;
mod metrics;
mod migration;
pub(crate) mod remedy;
mod report;
mod responses;
mod status;
pub(crate) mod survey;

pub use leadership::LeadershipPeriod;
pub use migration::MigrationProgress;
pub use report::{ClusterReport, Finding, MemberReport, MemberRole, Severity};
pub use status::ClusterStatus;
pub use survey::{STATUS_PATHS, SURVEY_PATHS, Survey};

#[cfg(test)]
mod tests;
