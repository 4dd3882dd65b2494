//! Lays out the reports of `status` and `migrate check`, whose text is untrusted.

use quorate_core::api::diagnosis::Finding;
use quorate_core::api::migration::{MigratingMember, NextStep, Software};
use quorate_core::base::escape::escape_controls;
use quorate_core::base::time::{WallTime, rfc3339};
use quorate_core::base::units::format_seconds;

/// A longer cell is truncated, so that one key cannot push the other columns off the screen.
const MAX_CELL_CHARS: usize = 64;

/// Flattens text from a member, so that it can neither break the layout nor control a terminal.
/// The report is for people, so that applies in a pipe too.
pub(crate) fn one_line(text: &str) -> String {
    String::from_utf8_lossy(&escape_controls(text.replace(['\n', '\t'], " ").as_bytes())).into()
}

/// Renders a table with aligned columns. Without rows, it is empty.
pub(crate) fn table<const N: usize>(
    titles: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let mut all = vec![titles.map(str::to_owned)];
    all.extend(rows.map(|row| row.map(|text| cell(&text))));
    if all.len() == 1 {
        return String::new();
    }
    let width = |column: usize| all.iter().map(|row| row[column].chars().count()).max();
    let widths: [usize; N] = std::array::from_fn(|column| width(column).unwrap_or(0));
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
    };
    all.iter().map(line).collect()
}

fn cell(text: &str) -> String {
    let text = one_line(text);
    if text.chars().count() <= MAX_CELL_CHARS {
        return text;
    }
    text.chars().take(MAX_CELL_CHARS - 1).chain(['…']).collect()
}

pub(crate) fn lines(lines: &[String]) -> String {
    lines.iter().map(|line| one_line(line) + "\n").collect()
}

pub(crate) fn finding(finding: &Finding) -> String {
    let problem = format!("{}: {}.", finding.severity.as_str(), finding.what);
    if finding.remedy.is_empty() {
        return lines(&[problem]);
    }
    lines(&[problem, format!("    {}.", finding.remedy)])
}

pub(crate) fn next_step(step: &NextStep) -> String {
    lines(&[format!("Next step: {}.", step.action), format!("    {}", step.command)])
}

/// Renders what each member runs, and when its hash last matched.
pub(crate) fn migrating_members(members: &[MigratingMember], now: WallTime) -> String {
    let last_match = |member: &MigratingMember| match &member.hash_match {
        Some(last) => {
            let nanos = now.unix_nanos().saturating_sub(rfc3339::parse(&last.at).unwrap_or(0));
            let age = format_seconds(u64::try_from(nanos / 1_000_000_000).unwrap_or(0));
            let peer = members.iter().find(|peer| peer.id == last.peer);
            let peer = peer.map_or(&last.peer, |peer| &peer.name);
            format!("{age} ago with {peer}, at revision {}", last.revision)
        }
        None if member.software == Software::Quorate && member.responds && has_etcd(members) => {
            "not since its start".to_owned()
        }
        None => "-".to_owned(),
    };
    let row = |member: &MigratingMember| {
        let role = match member {
            MigratingMember { responds: false, .. } => "unreachable",
            MigratingMember { is_learner: true, .. } => "learner",
            MigratingMember { is_leader: true, .. } => "leader",
            _ => "follower",
        };
        let runs = format!("{} {}", member.software.as_str(), member.version);
        [member.name.clone(), member.id.clone(), role.to_owned(), runs, last_match(member)]
    };
    table(["MEMBER", "ID", "ROLE", "RUNS", "HASH LAST MATCHED"], members.iter().map(row))
}

fn has_etcd(members: &[MigratingMember]) -> bool {
    members.iter().any(|member| member.software == Software::Etcd)
}
