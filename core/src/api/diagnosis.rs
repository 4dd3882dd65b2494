//! Whether a cluster is well, and if not, why.
//!
//! A [`Survey`] says which URLs to ask, and takes their answers. Its [`ClusterReport`] has the facts of
//! each member, and [findings](Finding) with a remedy. All [`SURVEY_PATHS`] are answered without a quorum,
//! and members that do not answer are part of the report.
//!
//! Nothing here connects to a server: `quorate ctl status` does that, and other readers can.

mod checks;
mod member;
mod metrics;
mod report;
mod responses;
mod survey;

pub use checks::{Finding, Severity};
pub use report::{ClusterReport, MemberReport, MemberRole};
pub use survey::{SURVEY_PATHS, Survey};

#[cfg(test)]
mod tests;
