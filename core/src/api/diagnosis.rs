//! Cluster health checks for `quorate ctl status` and the status page.
//!
//! A [`Survey`] lists the URLs to query and collects their responses; the caller does the I/O. The
//! resulting [`ClusterReport`] describes each member and lists [findings](Finding) with remedies.
//! Members serve all [`SURVEY_PATHS`] without a quorum, and unreachable members are reported too.
//! A member relays the responses of its peers, so one reachable member is enough.
//! A [`ClusterStatus`] adds the capacity, the history of leaders, and the usage.

mod checks;
mod leadership;
mod metrics;
mod migration;
mod placement;
pub mod relay;
pub mod remedy;
mod report;
mod responses;
mod status;
mod stop;
pub mod survey;

pub use leadership::LeadershipPeriod;
pub use migration::MigrationProgress;
pub use placement::Placement;
pub use report::{ClusterReport, Finding, MemberReport, MemberRole, Severity};
pub use responses::{STATUS_PATHS, SURVEY_PATHS};
pub use status::{ClusterStatus, LogEnd};
pub use stop::{StopVerdict, UnknownMember};
pub use survey::Survey;

#[cfg(test)]
mod tests;
