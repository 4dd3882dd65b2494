//! The facts about one member, from its own answers and those of the leader.

use super::metrics::Timing;
use super::report::{MemberReport, MemberRole, NO_MEMBER};
use super::responses::{ListedMember, Responses};
use super::survey::EndpointResult;

pub(super) fn member_report(
    listed: &ListedMember,
    visits: &[EndpointResult],
    leader: Option<&Responses>,
) -> MemberReport {
    let is_match = |visit: &&EndpointResult| match &visit.outcome {
        Ok(responses) if matches!(responses.vars.raft.id.as_str(), "" | NO_MEMBER) => {
            listed.client_urls.contains(&visit.url)
        }
        Ok(responses) => responses.vars.raft.id == listed.id,
        Err(_) => false,
    };
    let followed = leader.and_then(|leader| leader.follower(&listed.id));
    let learner = followed.is_some_and(|followed| followed.role == "learner");
    let mut report = MemberReport {
        id: listed.id.clone(),
        name: listed.name.clone(),
        url: listed.client_urls.first().cloned().unwrap_or_default(),
        client_urls: listed.client_urls.clone(),
        peer_urls: listed.peer_urls.clone(),
        votes: !learner,
        heard: followed.is_some_and(|followed| followed.healthy),
        behind: followed.and_then(|followed| followed.behind),
        hurdle: followed.map(|followed| followed.waits_for.clone()).unwrap_or_default(),
        ..MemberReport::default()
    };
    let visit = visits.iter().find(is_match);
    let Some((url, responses)) =
        visit.and_then(|visit| Some((&visit.url, visit.outcome.as_ref().ok()?)))
    else {
        if listed.name.is_empty() && listed.client_urls.is_empty() {
            // A new member publishes its name and URLs only after it has installed its snapshot.
            report.role = match followed.and_then(|followed| followed.transfer.as_ref()) {
                None => MemberRole::Unstarted,
                Some(_) if !report.heard => MemberRole::Silent,
                Some(_) if learner => MemberRole::Learner,
                Some(_) => MemberRole::Follower,
            };
        }
        return report;
    };
    let metrics = &responses.metrics;
    let learner = learner || metrics.count("etcd_server_is_learner") == Some(1);
    report.votes = !learner;
    report.role = match responses.vars.raft.lead == listed.id {
        _ if learner => MemberRole::Learner,
        true => MemberRole::Leader,
        false => MemberRole::Follower,
    };
    report.url.clone_from(url);
    report.release = match &responses.vars.quorate {
        Some(condition) => condition.version.clone(),
        None => alloc::format!("etcd {}", responses.version.etcdserver),
    };
    let commit = leader.map(|leader| leader.vars.raft.commit);
    let reported_lag = commit.map(|commit| commit.saturating_sub(responses.vars.raft.applied));
    report.behind = report.behind.or(reported_lag);
    let disk = metrics.timing("etcd_disk_wal_fsync_duration_seconds", "");
    report.disk_ms = disk.map(|Timing { mean, .. }| mean);
    report.slow_disk_ms = disk.map(|Timing { p99, .. }| p99).filter(|p99| p99.is_finite());
    let to = alloc::format!("To=\"{}\"", listed.id);
    let network = leader
        .and_then(|leader| leader.metrics.timing("etcd_network_peer_round_trip_time_seconds", &to));
    report.network_ms = network.map(|Timing { mean, .. }| mean);
    report.memory = metrics.count("process_resident_memory_bytes");
    report.open_files = metrics.count("process_open_fds");
    report.open_files_limit = metrics.count("process_max_fds");
    report.illness.clone_from(&responses.health.reason);
    report.condition.clone_from(&responses.vars.quorate);
    report.recent = report.condition.as_mut().and_then(|condition| condition.recent.take());
    report
}
