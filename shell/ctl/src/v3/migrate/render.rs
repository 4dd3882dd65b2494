//! Renders the result of `quorate migrate check` as text.

use quorate_core::api::migration::Software;
use quorate_core::base::time::WallTime;
use quorate_core::base::units::format_bytes;
use quorate_core::tools::migrate::{Assessment, Sizing};

use crate::layout::{self, finding, lines};

/// The paragraphs of the report. The findings and the next step come last, where a terminal leaves
/// them in sight.
pub(super) fn assessment(assessment: &Assessment, now: WallTime) -> String {
    let Assessment { headline, members, ways, differences, findings, .. } = assessment;
    let hashes = assessment
        .hashes_equal_at
        .map(|revision| format!("The hashes of all voters are equal at revision {revision}.\n"));
    let mut paragraphs = vec![
        lines(&[format!("{headline}.")]),
        layout::migrating_members(members, now) + &hashes.unwrap_or_default(),
        list("Ways to move, the best first:", ways.iter().map(|way| way.as_str().to_owned())),
        list("What will differ:", differences.iter().cloned()),
    ];
    if members.iter().any(|member| member.software == Software::Etcd) {
        paragraphs.push(assessment.sizing.as_ref().map_or_else(unknown_size, sizing));
    }
    paragraphs.extend(findings.iter().map(finding));
    paragraphs.extend(assessment.next_step.iter().map(layout::next_step));
    paragraphs.retain(|paragraph| !paragraph.is_empty());
    paragraphs.join("\n")
}

fn list(title: &str, items: impl Iterator<Item = String>) -> String {
    let items: Vec<String> = items.map(|item| format!("  - {item}")).collect();
    if items.is_empty() { String::new() } else { format!("{title}\n{}", lines(&items)) }
}

fn sizing(sizing: &Sizing) -> String {
    let [store, index, memory, disk] =
        [sizing.store_bytes, sizing.index_bytes, sizing.memory_bytes, sizing.disk_bytes]
            .map(format_bytes);
    let keys = sizing
        .keys
        .map(|keys| format!(" of {keys} key{}", if keys == 1 { "" } else { "s" }))
        .unwrap_or_default();
    let takes = if sizing.is_measured { "takes" } else { "will take about" };
    format!(
        "Each Quorate member needs {memory} of memory and {disk} of free disk space.\nThe \
         store{keys} {takes} {store} with its history, and {index} of the memory limit.\n"
    )
}

fn unknown_size() -> String {
    "The size of the store is unknown, because its keys could not be counted.\n".to_owned()
}
