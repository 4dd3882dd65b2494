//! Cluster health checks for `quorate ctl status` and the status page.
//!
//! A [`Survey`] lists the URLs to query and collects their responses; the caller does the I/O. The
//! resulting [`ClusterReport`] describes each member and lists [findings](Finding) with remedies.
//! Members serve all [`SURVEY_PATHS`] without a quorum, and unreachable members are reported too.

mod checks;
mod metrics;
mod report;
mod responses;
mod survey;

pub use report::{ClusterReport, Finding, MemberReport, MemberRole, Severity};
pub use survey::{SURVEY_PATHS, Survey};

#[cfg(test)]
mod tests;
