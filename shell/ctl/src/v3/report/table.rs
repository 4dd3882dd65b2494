//! `-w table`: right-aligned columns in an ASCII frame. The simple format prints the same rows.

use quorate_core::proto::cluster::Member;
use quorate_core::proto::maintenance::StatusResponse;

use super::output::Output;
use super::{Layout, Report, member_id};
use crate::v3::go;

pub(super) struct Table {
    /// The headings, separated by commas.
    headings: &'static str,
    pub(super) rows: Vec<Vec<String>>,
}

impl Table {
    /// Returns the table of a report, if it has one.
    pub(super) fn of(report: &Report<'_>) -> Option<Self> {
        let (headings, rows) = match report {
            Report::Members(response) => (
                "ID,STATUS,NAME,PEER ADDRS,CLIENT ADDRS,IS LEARNER",
                response.members.iter().map(member_row).collect(),
            ),
            Report::Health(checks) => {
                let rows = checks.iter().map(|it| {
                    let is_healthy = it.error.is_empty().to_string();
                    vec![it.endpoint.clone(), is_healthy, it.took.clone(), it.error.clone()]
                });
                ("ENDPOINT,HEALTH,TOOK,ERROR", rows.collect())
            }
            Report::Status(statuses, layout) => (
                match layout {
                    Layout::Etcd35 => {
                        "ENDPOINT,ID,VERSION,DB SIZE,IS LEADER,IS LEARNER,RAFT TERM,RAFT INDEX,\
                         RAFT APPLIED INDEX,ERRORS"
                    }
                    Layout::Etcd36 => {
                        "ENDPOINT,ID,VERSION,STORAGE VERSION,DB SIZE,IN USE,PERCENTAGE NOT IN USE,\
                         QUOTA,IS LEADER,IS LEARNER,RAFT TERM,RAFT INDEX,RAFT APPLIED INDEX,ERRORS,\
                         DOWNGRADE TARGET VERSION,DOWNGRADE ENABLED"
                    }
                },
                statuses.iter().map(|(name, status)| status_row(name, status, *layout)).collect(),
            ),
            Report::Hashes(hashes, Layout::Etcd35) => {
                let rows = hashes.iter().map(|(name, it)| vec![name.clone(), it.hash.to_string()]);
                ("ENDPOINT,HASH", rows.collect())
            }
            Report::Hashes(hashes, Layout::Etcd36) => {
                let rows = hashes.iter().map(|(name, it)| {
                    vec![name.clone(), it.hash.to_string(), it.hash_revision.to_string()]
                });
                ("ENDPOINT,HASH,HASH REVISION", rows.collect())
            }
            Report::Snapshot { status, keys, version } => {
                let row = [
                    format!("{:x}", status.hash),
                    status.revision.to_string(),
                    keys.to_string(),
                    go::size(status.size),
                ];
                let headings = match version {
                    Some(_) => "HASH,REVISION,TOTAL KEYS,TOTAL SIZE,VERSION",
                    None => "HASH,REVISION,TOTAL KEYS,TOTAL SIZE",
                };
                (headings, vec![row.into_iter().chain(version.clone()).collect()])
            }
            Report::FileHash(it) => (
                "HASH,HASH REVISION,COMPACT REVISION",
                vec![vec![it.hash.to_string(), it.revision.to_string(), it.compacted.to_string()]],
            ),
            _ => return None,
        };
        Some(Self { headings, rows })
    }

    pub(super) fn print(&self, out: &mut Output) {
        let headings: Vec<&str> = self.headings.split(',').collect();
        let width = |(column, heading): (usize, &&str)| {
            let cells = self.rows.iter().map(|row| row[column].chars().count());
            cells.fold(heading.len(), usize::max)
        };
        let widths: Vec<usize> = headings.iter().enumerate().map(width).collect();
        let rule: String = widths.iter().map(|width| "-".repeat(width + 2) + "+").collect();
        let rule = format!("+{rule}");
        out.line(&rule);
        for (heading, width) in headings.iter().zip(&widths) {
            let left = (width - heading.len()) / 2;
            let right = width - heading.len() - left;
            out.push(format!("| {}{heading}{} ", " ".repeat(left), " ".repeat(right)));
        }
        out.line("|");
        out.line(&rule);
        for row in &self.rows {
            for (cell, width) in row.iter().zip(&widths) {
                out.push(format!("| {}{cell} ", " ".repeat(width - cell.chars().count())));
            }
            out.line("|");
        }
        out.line(&rule);
    }
}

fn member_row(member: &Member) -> Vec<String> {
    vec![
        format!("{:x}", member.id),
        if member.name.is_empty() { "unstarted" } else { "started" }.to_owned(),
        member.name.clone(),
        member.peer_ur_ls.join(","),
        member.client_ur_ls.join(","),
        member.is_learner.to_string(),
    ]
}

fn status_row(endpoint: &str, status: &StatusResponse, layout: Layout) -> Vec<String> {
    let id = member_id(status.header);
    let size = |bytes: i64| go::size(bytes.cast_unsigned());
    let mut row = vec![endpoint.to_owned(), format!("{id:x}"), status.version.clone()];
    match layout {
        Layout::Etcd35 => row.push(size(status.db_size)),
        Layout::Etcd36 => {
            let used = status.db_size_in_use.saturating_mul(100).checked_div(status.db_size);
            row.extend([
                status.storage_version.clone(),
                size(status.db_size),
                size(status.db_size_in_use),
                format!("{}%", 100_i64.saturating_sub(used.unwrap_or(100))),
                size(status.db_size_quota),
            ]);
        }
    }
    row.extend([
        (status.leader == id).to_string(),
        status.is_learner.to_string(),
        status.raft_term.to_string(),
        status.raft_index.to_string(),
        status.raft_applied_index.to_string(),
        status.errors.join(", "),
    ]);
    if layout == Layout::Etcd36 {
        let downgrade = status.downgrade_info.clone().unwrap_or_default();
        row.extend([downgrade.target_version, downgrade.enabled.to_string()]);
    }
    row
}
