//! Whether enough voters are there, and how many may still fail.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{FindingList, Severity};
use crate::api::diagnosis::report::{ClusterReport, MemberReport, MemberRole};

pub(super) fn check(report: &ClusterReport, found: &mut FindingList) {
    let voters: Vec<&MemberReport> = report.members.iter().filter(|member| member.votes).collect();
    let present = voters.iter().filter(|member| member.is_there()).count();
    let majority = voters.len() / 2 + 1;
    let (what, is_lost) = match report.leader.is_empty() {
        _ if !report.formed => ("the cluster has not formed yet", true),
        true => ("there is no leader, so writes fail", true),
        false => ("there is no quorum, so writes fail", present < majority),
    };
    if is_lost {
        let mut what = format!("{what}: {present} of {} voters are there", voters.len());
        for member in &report.members {
            let waits_for = member.condition.iter().flat_map(|condition| &condition.waits_for);
            let waits_for: Vec<&str> = waits_for.map(String::as_str).collect();
            if !waits_for.is_empty() {
                what.push_str(&format!(". {} waits for {}", member.label(), waits_for.join("; ")));
            }
        }
        let missing = voters.iter().filter(|member| !member.is_there());
        let missing: Vec<&str> = missing.map(|member| member.label()).collect();
        found.add(Severity::Error, what, remedy(report, &missing, present < majority));
    }
    for member in report.members.iter().filter(|member| member.role == MemberRole::Silent) {
        let cause = report.silent.iter().find(|silent| silent.url == member.url);
        let Some(cause) = cause.map(|silent| &silent.cause) else { continue };
        let what = format!("{} does not answer at {}: {cause}", member.label(), member.url);
        if member.heard {
            found.add(
                Severity::Advice,
                format!("{what}. The leader hears from it"),
                "look for a firewall between this machine and its client port",
            );
            continue;
        }
        let impact = match present.saturating_sub(majority) {
            _ if is_lost || !member.votes => String::new(),
            0 => ". If one more voter fails, writes stop".to_string(),
            spare => format!(". {spare} more voters may fail before writes stop"),
        };
        found.add(
            Severity::Warning,
            what + &impact,
            "start it, or look into its log. If its data is lost, run quorate join -replace on its \
             machine",
        );
    }
}

fn remedy(report: &ClusterReport, missing: &[&str], too_few: bool) -> String {
    let missing = missing.join(" and ");
    match (report.formed, too_few) {
        (false, _) if !missing.is_empty() => {
            format!("start {missing}. All members need the same -initial-cluster")
        }
        (true, true) => format!(
            "start {missing}. If a majority has lost its data for good, one member can go on \
             alone: quorate -force-new-cluster"
        ),
        _ => "the members cannot reach each other: check their peer URLs (quorate ctl member \
              list), and firewalls between them"
            .to_string(),
    }
}
