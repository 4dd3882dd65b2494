//! Renders the report of `status` as text.

use std::fmt::Write as _;

use quorate_core::api::diagnosis::{ClusterReport, MemberReport, MemberRole, Severity};
use quorate_core::base::time::WallTime;
use quorate_core::base::time::rfc3339;

/// The columns of the member table.
const COLUMNS: [&str; 8] =
    ["MEMBER", "ROLE", "RELEASE", "BEHIND", "DISK", "NETWORK", "FREE SPACE", "CERTIFICATE"];

pub(super) fn report(report: &ClusterReport, now: WallTime) -> String {
    let mut text = String::new();
    let responding = report.members.iter().filter(|member| member.has_responded()).count();
    let count = report.members.len();
    let state = match report.findings.first().map(|finding| finding.severity) {
        None | Some(Severity::Advice) => "The cluster is healthy",
        Some(Severity::Warning) => "The cluster works, but needs attention",
        Some(Severity::Error) => "The cluster does not work",
    };
    let _ = writeln!(text, "{state}: {responding} of {count} members answer.");
    if let Some(election) = &report.election {
        let leader = report.members.iter().find(|member| member.id == election.leader);
        let leader = leader.map_or(election.leader.as_str(), MemberReport::label);
        let since = format_age(&election.at, now);
        let _ = write!(text, "{leader} was elected {since} ago, in term {}", election.term);
        let reason = &election.reason;
        let _ = if reason.is_empty() { writeln!(text, ".") } else { writeln!(text, ": {reason}.") };
    }
    if !report.members.is_empty() {
        text.push('\n');
        push_members(&mut text, report, now);
    }
    for finding in &report.findings {
        let problem = one_line(&finding.what);
        let _ =
            write!(text, "\n{}: {problem}.\n    {}.\n", finding.severity.as_str(), finding.remedy);
    }
    text
}

/// Flattens text from a member, so that it cannot break the layout.
fn one_line(text: &str) -> String {
    text.replace(['\n', '\t'], " ")
}

fn push_members(text: &mut String, report: &ClusterReport, now: WallTime) {
    let mut rows = vec![COLUMNS.map(str::to_owned)];
    rows.extend(report.members.iter().map(|member| row(member, now)));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..COLUMNS.len()).map(|column| width(column).unwrap_or(0)).collect();
    for row in &rows {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
        let line = cells.collect::<Vec<_>>().join("  ");
        let _ = writeln!(text, "{}", line.trim_end());
    }
}

fn row(member: &MemberReport, now: WallTime) -> [String; 8] {
    let ms = |time: Option<f64>| time.map_or_else(placeholder, |ms| format!("{ms:.1} ms"));
    let condition = member.condition.as_ref();
    let disks = condition.iter().flat_map(|condition| &condition.disks);
    let fullest = disks.min_by_key(|disk| disk.free);
    let space = fullest.map_or_else(placeholder, |disk| {
        format!("{:.1} GiB", disk.free as f64 / f64::from(1 << 30))
    });
    let certificates = condition.iter().flat_map(|condition| &condition.certificates);
    let expires = certificates.filter_map(|certificate| rfc3339::parse(&certificate.ends)).min();
    let days = expires.map(|expires| (expires - now.unix_nanos()).div_euclid(86_400_000_000_000));
    let network = match member.role {
        MemberRole::Leader => placeholder(),
        _ => ms(member.network_ms),
    };
    [
        one_line(member.label()),
        member.role.as_str().to_owned(),
        if member.release.is_empty() { placeholder() } else { one_line(&member.release) },
        member.behind.map_or_else(placeholder, |lag| lag.to_string()),
        ms(member.disk_ms),
        network,
        space,
        days.map_or_else(placeholder, |days| format!("{days} days")),
    ]
}

fn placeholder() -> String {
    "-".to_owned()
}

/// Formats the time since the RFC 3339 timestamp `at`, in a single unit.
fn format_age(at: &str, now: WallTime) -> String {
    let at = rfc3339::parse(at).unwrap_or_default();
    let seconds = ((now.unix_nanos() - at) / 1_000_000_000).max(0);
    let (count, unit) = match seconds {
        0..120 => (seconds, "second"),
        120..7_200 => (seconds / 60, "minute"),
        7_200..172_800 => (seconds / 3_600, "hour"),
        _ => (seconds / 86_400, "day"),
    };
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use quorate_core::interface::condition::Election;

    use super::*;

    #[test]
    fn report_shows_members_and_the_leader() {
        let at = |text: &str| WallTime::from_unix_nanos(rfc3339::parse(text).unwrap());
        let member = |name: &str, role| MemberReport {
            id: name.to_uppercase(),
            name: name.to_owned(),
            role,
            disk_ms: Some(1.25),
            network_ms: Some(0.5),
            behind: Some(0),
            release: "0.1.0".to_owned(),
            ..MemberReport::default()
        };
        let election = Election {
            at: "2026-01-01T00:00:00Z".into(),
            term: 3,
            leader: "B".into(),
            reason: "the leader did not answer".into(),
        };
        let rendered = report(
            &ClusterReport {
                well: true,
                leader: "B".into(),
                election: Some(election),
                members: vec![
                    member("a\nx", MemberRole::Follower),
                    member("b", MemberRole::Leader),
                ],
                ..ClusterReport::default()
            },
            at("2026-01-01T01:30:00Z"),
        );
        let expected = "\
The cluster is healthy: 2 of 2 members answer.
b was elected 90 minutes ago, in term 3: the leader did not answer.

MEMBER  ROLE      RELEASE  BEHIND  DISK    NETWORK  FREE SPACE  CERTIFICATE
a x     follower  0.1.0    0       1.2 ms  0.5 ms   -           -
b       leader    0.1.0    0       1.2 ms  -        -           -
";
        assert_eq!(rendered, expected);
    }
}
