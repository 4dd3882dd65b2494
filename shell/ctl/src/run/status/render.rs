//! Renders the report of `status` as text.

#[cfg(test)]
mod tests;
mod usage;

use quorate_core::api::capacity::Capacity;
use quorate_core::api::diagnosis::{
    ClusterReport, ClusterStatus, LeadershipPeriod, LogEnd, MemberReport, MemberRole,
    MigrationProgress,
};
use quorate_core::api::migration::Software;
use quorate_core::base::time::{WallTime, rfc3339};
use quorate_core::base::units::{format_bytes, format_seconds};

use crate::layout::{self, finding, lines, table};

/// An outage that ended longer ago than this is not mentioned, in seconds.
const RECENT_OUTAGE_S: u64 = 3600;

/// The paragraphs of the report. The findings come last, where a terminal leaves them in sight.
pub(super) fn status(status: &ClusterStatus, now: WallTime) -> String {
    let ClusterStatus { headline, capacity, report, leadership, .. } = status;
    let responding = report.members.iter().filter(|member| member.has_responded()).count();
    let count = report.members.len();
    let mut summary = vec![match count {
        0 => format!("{headline}: no endpoint has listed its members."),
        _ if !report.formed => {
            format!("{headline}: {responding} of {count} members have reported.")
        }
        _ => format!("{headline}: {responding} of {count} members reachable."),
    }];
    summary.extend(capacity.iter().filter(|_| report.formed).flat_map(capacity_lines));
    let leaders = leadership_lines(leadership, report);
    let mut paragraphs = vec![
        lines(&summary),
        usage::largest_prefixes(status),
        members(status, now) + &lines(&leaders),
        placement(status),
    ];
    paragraphs.extend(usage::requests(status, now));
    paragraphs.extend(status.migration.iter().map(|progress| migration(progress, now)));
    paragraphs.extend(report.findings.iter().map(finding));
    paragraphs.retain(|paragraph| !paragraph.is_empty());
    paragraphs.join("\n")
}

fn migration(progress: &MigrationProgress, now: WallTime) -> String {
    let MigrationProgress { members, next_step, .. } = progress;
    let moved = members.iter().filter(|member| member.software == Software::Quorate).count();
    format!(
        "Migration: Quorate runs on {moved} of {} members. The way back to etcd is open.\n{}{}\
         Add the flags that connect to this cluster.\n",
        members.len(),
        layout::migrating_members(members, now),
        layout::next_step(next_step)
    )
}

fn capacity_lines(capacity: &Capacity) -> Vec<String> {
    let limit = match capacity.quota.zip(capacity.quota_percent()) {
        Some((quota, percent)) => format!("{percent} % of its quota of {}", format_bytes(quota)),
        None => "without a quota".to_owned(),
    };
    let parts = capacity.live_bytes.zip(capacity.history_bytes()).map(|(live, history)| {
        format!(": {} of live data, {} of history", format_bytes(live), format_bytes(history))
    });
    let size = format_bytes(capacity.bytes);
    let mut lines = vec![format!("The store holds {size}, {limit}{}.", parts.unwrap_or_default())];
    if let Some((percent, limit)) = capacity.memory_percent().zip(capacity.memory_limit)
        && percent > 0
    {
        lines.push(format!("It uses {percent} % of its memory limit of {}.", format_bytes(limit)));
    }
    if let Some(growth) = capacity.growth {
        let change = match growth.bytes {
            0 => "has not grown".to_owned(),
            1.. => format!("grew by {}", format_bytes(growth.bytes.unsigned_abs())),
            _ => format!("shrank by {}", format_bytes(growth.bytes.unsigned_abs())),
        };
        let left = capacity.seconds_until_full.filter(|_| !capacity.full).map(format_seconds);
        let outlook = left.map(|left| format!(", and will be full in {left} at this rate"));
        let period = format_seconds(growth.seconds);
        lines.push(format!("It {change} in the last {period}{}.", outlook.unwrap_or_default()));
    }
    lines
}

/// Describes the current period, and the ones before it if they include a recent outage.
fn leadership_lines(periods: &[LeadershipPeriod], report: &ClusterReport) -> Vec<String> {
    let Some((current, earlier)) = periods.split_first() else { return Vec::new() };
    let length = |period: &LeadershipPeriod| format_seconds(period.seconds);
    let missing = |period: &LeadershipPeriod| if period.no_quorum { "quorum" } else { "leader" };
    let mut lines = vec![if current.leader.is_empty() {
        format!("There has been no {} for {}.", missing(current), length(current))
    } else {
        let LeadershipPeriod { leader, term, reason, .. } = current;
        let (name, ago) = (member_name(report, leader), length(current));
        if report.leader.is_empty() {
            // A member that has restarted does not know when this leader was lost.
            format!("The last known leader was {name}, in term {term}.")
        } else if reason.is_empty() {
            // Only followers report this term, and they may have started long after its election.
            format!("{name} has led for at least {ago}, in term {term}.")
        } else {
            format!("{name} was elected {ago} ago, in term {term}: {reason}.")
        }
    }];
    let shown = match earlier {
        _ if current.leader.is_empty() => 1,
        [last, ..] if last.leader.is_empty() && current.seconds < RECENT_OUTAGE_S => 2,
        _ => 0,
    };
    lines.extend(earlier.iter().take(shown).map(|period| match period.leader.as_str() {
        "" => format!("Before that, there was no {} for {}.", missing(period), length(period)),
        id => format!("Before that, {} led for {}.", member_name(report, id), length(period)),
    }));
    lines
}

fn member_name<'a>(report: &'a ClusterReport, id: &'a str) -> &'a str {
    report.members.iter().find(|member| member.id == id).map_or(id, MemberReport::label)
}

fn members(status: &ClusterStatus, now: WallTime) -> String {
    // Without a quorum there is no lag, but it matters which member has the newest data.
    let position = if status.logs.is_empty() { "BEHIND" } else { "LAST ENTRY" };
    let titles =
        ["MEMBER", "ROLE", "RELEASE", position, "DISK", "NETWORK", "FREE SPACE", "CERTIFICATE"];
    table(titles, status.report.members.iter().map(|member| member_row(status, member, now)))
}

fn placement(status: &ClusterStatus) -> String {
    let members = &status.report.members;
    let rows = members.iter().filter_map(|member| {
        let placement = status.placement.get(&member.id)?;
        let round_trips = members.iter().filter(|peer| peer.id != member.id).map(|peer| {
            match placement.round_trips_ms.get(&peer.id) {
                Some(ms) => format!("{} {ms:.1} ms", peer.label()),
                None => format!("{} unknown", peer.label()),
            }
        });
        Some([
            member.label().to_owned(),
            placement.priority.to_string(),
            Vec::from_iter(round_trips).join(", "),
        ])
    });
    table(["MEMBER", "PRIORITY", "ROUND TRIPS"], rows)
}

fn member_row(status: &ClusterStatus, member: &MemberReport, now: WallTime) -> [String; 8] {
    let ms = |time: Option<f64>| time.map_or_else(placeholder, |ms| format!("{ms:.1} ms"));
    let condition = member.condition.as_ref();
    let disks = condition.iter().flat_map(|condition| &condition.disks);
    let space = disks.map(|disk| disk.free).min().map_or_else(placeholder, format_bytes);
    let certificates = condition.iter().flat_map(|condition| &condition.certificates);
    let expires = certificates.filter_map(|certificate| rfc3339::parse(&certificate.ends)).min();
    let days = expires.map(|expires| (expires - now.unix_nanos()).div_euclid(86_400_000_000_000));
    let network = match member.role {
        MemberRole::Leader => placeholder(),
        _ => ms(member.network_ms),
    };
    let log = status.logs.get(&member.id);
    let position = match (log, member.behind) {
        (Some(Some(LogEnd { term, index, is_newest, .. })), _) => {
            format!("{index} of term {term}{}", if *is_newest { " (newest)" } else { "" })
        }
        (Some(None), _) => "no data".to_owned(),
        (None, Some(lag)) if status.logs.is_empty() => lag.to_string(),
        (None, _) if member.role == MemberRole::Silent => "unknown".to_owned(),
        (None, _) => placeholder(),
    };
    let role = match member.role {
        // A waiting process knows no client URLs, and its peers may run under other IDs.
        MemberRole::Silent if !status.report.formed && member.url.is_empty() => "unknown",
        MemberRole::Silent => "unreachable",
        _ if log == Some(&None) || !status.report.formed && member.has_responded() => "waiting",
        role => role.as_str(),
    };
    [
        member.label().to_owned(),
        role.to_owned(),
        if member.release.is_empty() { placeholder() } else { member.release.clone() },
        position,
        ms(member.disk_ms),
        network,
        space,
        days.map_or_else(placeholder, |days| format!("{days} days")),
    ]
}

fn placeholder() -> String {
    "-".to_owned()
}
