//! The findings about members whose state differs from that of their peers.

use alloc::format;
use alloc::vec::Vec;

use super::{FindingList, Severity};
use crate::api::corruption::{CorruptionReport, ReportedMismatch};
use crate::api::diagnosis::report::{ClusterReport, MemberReport};
use crate::api::diagnosis::responses::Responses;
use crate::base::corruption::{DISPUTE_REMEDY, REMEDY};

pub(super) fn check(
    report: &ClusterReport,
    members: &[(&MemberReport, &Responses)],
    found: &mut FindingList,
) {
    let reported_by = |member: &MemberReport| -> Option<&CorruptionReport> {
        members.iter().find(|(other, _)| other.id == member.id).map(|(_, own)| &own.vars.corruption)
    };
    let known = report.members.iter().filter_map(reported_by).flat_map(|it| &it.mismatches);
    let known: Vec<&ReportedMismatch> = known.collect();
    let mut disputed = Vec::new();
    for member in &report.members {
        let name = member.label();
        let cause = reported_by(member).map_or("", |own| &own.out_of_service);
        let mismatches = known.iter().filter(|mismatch| mismatch.member == member.id);
        let problem = match mismatches.max_by_key(|mismatch| (mismatch.outvoted, mismatch.index)) {
            _ if !cause.is_empty() => format!("{name} is out of service: {cause}"),
            Some(ReportedMismatch { outvoted: true, parts, index, .. }) => format!(
                "the {parts} of {name} differ from those of the majority at log index {index}"
            ),
            Some(mismatch) => {
                disputed.push((name, mismatch.parts.as_str()));
                continue;
            }
            None => continue,
        };
        found.add(Severity::Error, problem, REMEDY);
    }
    if let Some((_, parts)) = disputed.first() {
        let names: Vec<&str> = disputed.iter().map(|(name, _)| *name).collect();
        let problem = format!(
            "the {parts} of these members do not all match, and no majority shows which are \
             right: {}",
            names.join(", ")
        );
        found.add(Severity::Error, problem, DISPUTE_REMEDY);
    }
}
