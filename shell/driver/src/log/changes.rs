//! Logs the changes of health and membership between two consecutive views.
//!
//! Unlike log entries, views also show the changes that arrive in a snapshot.

use std::sync::Arc;

use quorate_core::api::health::{HealthProblem, HealthVerdict};
use quorate_core::api::not_serving::not_serving_cause;
use quorate_core::base::member::display_name;
use quorate_core::base::url::Url;
use quorate_core::interface::View;
use quorate_core::state::cluster::Cluster;
use tracing::{error, info, warn};

pub(crate) fn view_changes(before: &View, after: &View) {
    let (old, new) = (HealthVerdict::of(before), HealthVerdict::of(after));
    // The other problems have notes.
    for problem in [HealthProblem::DiskStalled, HealthProblem::DirectoryLost] {
        if new.has(problem) && !old.has(problem) {
            let (description, remedy) = (problem.description(), problem.remedy());
            error!(
                event = "unhealthy",
                problem = problem.name(),
                "this member {description}; {remedy}"
            );
        }
    }
    if old.has(HealthProblem::DiskStalled) && !new.has(HealthProblem::DiskStalled) {
        info!(event = "disk_stall_ended", "the disk is no longer stalled");
    }
    // Without a leader, a note names the missing members.
    if after.phase().is_stalled() && !before.phase().is_stalled() && after.leader.is_some() {
        warn!(event = "start_stalled", "not serving: {}", not_serving_cause(after));
    }
    // A start loads the membership, which is no change.
    if before.applied > 0 && !Arc::ptr_eq(&before.cluster, &after.cluster) {
        membership_changes(&before.cluster, &after.cluster);
    }
}

fn membership_changes(before: &Cluster, after: &Cluster) {
    for member in after.removed.difference(&before.removed) {
        if let Some(old) = before.members.get(member) {
            let (label, urls) = (before.display_name(*member), join(&old.peer_urls));
            info!(
                event = "member_removed",
                %member,
                urls,
                "removed member {label} with the peer URLs {urls}"
            );
        } else {
            info!(
                event = "member_removed",
                %member,
                "member {member} was added and removed while this member lagged"
            );
        }
    }
    for new in after.iter() {
        let (member, urls) = (new.id, join(&new.peer_urls));
        let label = display_name(&new.name, member);
        let Some(old) = before.members.get(&member) else {
            let role = if new.learner { "learner" } else { "voter" };
            info!(
                event = "member_added",
                %member,
                urls,
                "added member {label} as a {role} with the peer URLs {urls}"
            );
            continue;
        };
        if old.peer_urls != new.peer_urls {
            let old = join(&old.peer_urls);
            info!(
                event = "member_updated",
                %member,
                urls,
                "updated the peer URLs of member {label} from {old} to {urls}"
            );
        }
        if old.learner && !new.learner {
            info!(
                event = "member_promoted",
                %member,
                urls,
                "promoted member {label} with the peer URLs {urls} to a voter"
            );
        }
    }
}

fn join(urls: &[Url]) -> String {
    super::join_urls(urls, ",")
}
