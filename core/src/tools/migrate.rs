//! The judgement of `quorate migrate check`: whether a cluster can move from etcd to Quorate, what
//! will differ, which resources a member needs, and the next step.
//!
//! The caller queries the cluster, and fills an [`Observation`]. [`Assessment::of`] is a pure
//! function of that and of the member's [`EtcdSettings`].

mod back;
mod checks;
mod observation;
mod plan;
mod settings;
mod sizing;
#[cfg(test)]
mod tests;

use alloc::string::String;
use alloc::vec::Vec;

use serde::Serialize;

use crate::api::diagnosis::{Finding, Severity};
use crate::api::migration::{MigratingMember, NextStep};
pub use back::{LocalMember, ReturnPlan};
pub use observation::{KeyCounts, Observation, ObservedMember};
pub use plan::{CommandOptions, MigrationPath, Readiness};
pub use settings::EtcdSettings;
pub use sizing::Sizing;

/// The result of the check.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Assessment {
    /// Whether the cluster can move.
    pub verdict: Readiness,
    /// The verdict in a sentence, without a final period.
    pub headline: String,
    /// The ways in which the cluster can move once no finding is an error, the best first.
    pub ways: Vec<MigrationPath>,
    /// The members, sorted by name.
    pub members: Vec<MigratingMember>,
    /// The revision at which the hashes of all voters were compared and found equal.
    pub hashes_equal_at: Option<i64>,
    /// Obstacles and risks, the most severe first. An error blocks the move.
    pub findings: Vec<Finding>,
    /// What will behave differently on Quorate.
    pub differences: Vec<String>,
    /// What each Quorate member needs; `None` if the store could not be measured.
    pub sizing: Option<Sizing>,
    /// What the operator does next; `None` once the migration is finished.
    pub next_step: Option<NextStep>,
}

impl Assessment {
    /// Judges a cluster. Without `given` settings, it uses the command lines that the etcd members
    /// report.
    pub fn of(
        observation: &Observation,
        given: Option<&EtcdSettings>,
        options: &CommandOptions,
    ) -> Self {
        let members = observation.migrating_members();
        let reported = observation.members.iter().filter_map(ObservedMember::etcd_settings);
        let settings: Vec<EtcdSettings> = match given {
            Some(given) => Vec::from([given.clone()]),
            None => reported.collect(),
        };
        let sizing = Sizing::of(observation);
        let route = plan::MigrationRoute::of(observation, &members);
        let mut findings = checks::cluster(observation, &members, route);
        let mut differences = Vec::new();
        if route.has_etcd() {
            findings.extend(checks::settings(&settings, sizing.as_ref()));
            differences = settings::differences(&settings, observation.has_auth);
        }
        findings.sort_by_key(|finding| finding.severity);
        let obstacle = findings.first().filter(|finding| finding.severity == Severity::Error);
        let verdict = route.readiness(&members, obstacle.is_some());
        let plan = plan::Plan { members: &members, settings: &settings, options };
        Self {
            verdict,
            headline: route.headline(verdict, &members),
            ways: route.ways(),
            hashes_equal_at: observation.hashes_equal_at(),
            next_step: plan.next_step(route, obstacle),
            members,
            findings,
            differences,
            sizing,
        }
    }
}
