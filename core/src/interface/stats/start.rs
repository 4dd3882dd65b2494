//! Summarizes how a member started, and why, from the log events of its boot sequence.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::note::Note;
use crate::interface::condition::StartSummary;

const MAX_REASONS: usize = 8;
const EMPTY_DIR_REASON: &str = "its data directory held no member";
const TOOK_OVER: &str = "took over etcd's data";

/// Updates the summary from a log event. `waited_for` is what the member last waited for.
pub(super) fn update_summary(start: &mut StartSummary, note: &Note, waited_for: &[String]) {
    match note {
        Note::TakingOver { revision, .. } => {
            let reason = format!("its data directory held etcd's data at revision {revision}");
            set_decision(start, TOOK_OVER, [reason]);
        }
        // A takeover ends with a restart on the converted data.
        Note::BootDecided { restart: true, .. } if start.decision == TOOK_OVER => {}
        Note::BootDecided { restart: true, .. } => {
            let reason = "its data directory holds a member, so the bootstrap flags are ignored";
            set_decision(start, "restarted with its existing data", [reason.into()]);
        }
        Note::BootDecided { restart: false, .. } => {
            set_decision(start, "started for the first time", [EMPTY_DIR_REASON.into()]);
        }
        Note::Formed => {
            let reasons = first_reasons("all initial members were ready", waited_for);
            set_decision(start, "formed a new cluster", reasons);
        }
        Note::Joined => {
            let running = "the cluster was already running, and listed this member";
            set_decision(start, "joined a running cluster", first_reasons(running, waited_for));
        }
        Note::Forced { removed } => {
            let removed: Vec<String> = removed.iter().map(|id| id.to_string()).collect();
            let flag = "-force-new-cluster was set".to_string();
            let removed = format!("these members were removed: {}", removed.join(", "));
            set_decision(start, "forced a new single-member cluster", [flag, removed]);
        }
        Note::FlagIgnored { flag, .. } => {
            add_reason(start, format!("-{flag} was ignored"));
        }
        Note::AloneDespiteList { listed, .. } => {
            let listed = listed.join(", ");
            add_reason(start, format!("it is the only member, although its flags list {listed}"));
        }
        Note::ListDiffers { listed, .. } => {
            let listed = listed.join(", ");
            add_reason(start, format!("its flags list {listed}, which the cluster does not have"));
        }
        _ => {}
    }
}

fn set_decision(
    start: &mut StartSummary,
    decision: &str,
    reasons: impl IntoIterator<Item = String>,
) {
    *start = StartSummary { decision: decision.into(), reasons: reasons.into_iter().collect() };
}

fn add_reason(start: &mut StartSummary, reason: String) {
    if start.reasons.len() < MAX_REASONS && !start.reasons.contains(&reason) {
        start.reasons.push(reason);
    }
}

/// The reasons for a first start.
fn first_reasons(reason: &str, waited_for: &[String]) -> impl Iterator<Item = String> {
    let wait = (!waited_for.is_empty())
        .then(|| format!("before that, it waited for {}", waited_for.join("; ")));
    [EMPTY_DIR_REASON.into(), reason.into()].into_iter().chain(wait)
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::base::id::{ClusterId, MemberId};

    fn summarize(notes: &[Note], waited_for: &[String]) -> StartSummary {
        let mut start = StartSummary::default();
        for event in notes {
            update_summary(&mut start, event, waited_for);
        }
        start
    }

    fn boot_decided(restart: bool) -> Note {
        Note::BootDecided { member: MemberId(1), cluster: ClusterId(2), restart }
    }

    #[test]
    fn takeover_is_not_reported_as_a_restart() {
        let takeover = Note::TakingOver {
            member: MemberId(1),
            cluster: ClusterId(2),
            members: Vec::new(),
            revision: 7,
            kept_as: "member.imported".into(),
        };
        assert_eq!(summarize(&[takeover, boot_decided(true)], &[]).decision, TOOK_OVER);
    }

    #[test]
    fn start_summary_lists_decision_and_reasons() {
        let waited = ["infra1: connection refused".to_string()];
        let formed = summarize(&[boot_decided(false), Note::Formed], &waited);
        assert_eq!(formed.decision, "formed a new cluster");
        assert_eq!(
            formed.reasons,
            [
                EMPTY_DIR_REASON,
                "all initial members were ready",
                "before that, it waited for infra1: connection refused",
            ]
        );
        let ignored = Note::FlagIgnored { flag: "initial-cluster", data_dir: "d".into() };
        let restarted = summarize(&[boot_decided(true), ignored.clone(), ignored], &[]);
        assert_eq!((restarted.decision.contains("restarted"), restarted.reasons.len()), (true, 2));
        let forced =
            summarize(&[boot_decided(true), Note::Forced { removed: vec![MemberId(3)] }], &[]);
        assert_eq!(forced.reasons[1], "these members were removed: 3");
    }
}
