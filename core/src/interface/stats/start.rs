//! Summarizes how a member started, and why, from the log events of its boot sequence.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::note::Note;
use crate::interface::condition::StartSummary;

const MAX_REASONS: usize = 8;
const EMPTY_DIR_REASON: &str = "its data directory held no member";

/// Updates the summary from a log event. `waited_for` is what the member last waited for.
pub(super) fn update_summary(start: &mut StartSummary, note: &Note, waited_for: &[String]) {
    match note {
        Note::BootDecided { restart: true, .. } => {
            let reason =
                "its data directory holds a member, so the flags for a first start do not count";
            set_decision(start, "continued as the member that it was", [reason.into()]);
        }
        Note::BootDecided { restart: false, .. } => {
            set_decision(start, "started for the first time", [EMPTY_DIR_REASON.into()]);
        }
        Note::Formed => {
            let reasons = first_reasons("all members on its list were ready for that", waited_for);
            set_decision(start, "formed a new cluster", reasons);
        }
        Note::Joined => {
            let running = "the cluster ran already, and had a place for it";
            set_decision(start, "joined a running cluster", first_reasons(running, waited_for));
        }
        Note::Forced { removed } => {
            let removed: Vec<String> = removed.iter().map(|id| id.to_string()).collect();
            let flag = "-force-new-cluster asked for that".to_string();
            let removed = format!("these members were removed: {}", removed.join(", "));
            set_decision(start, "became a cluster of its own", [flag, removed]);
        }
        Note::FlagIgnored { flag, .. } => {
            add_reason(start, format!("-{flag} was given, and ignored"));
        }
        Note::AloneDespiteList { listed, .. } => {
            let listed = listed.join(", ");
            add_reason(start, format!("it is alone, although its flags list {listed}"));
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
    fn start_summary_lists_decision_and_reasons() {
        let waited = ["infra1: connection refused".to_string()];
        let formed = summarize(&[boot_decided(false), Note::Formed], &waited);
        assert_eq!(formed.decision, "formed a new cluster");
        assert_eq!(
            formed.reasons,
            [
                EMPTY_DIR_REASON,
                "all members on its list were ready for that",
                "before that, it waited for infra1: connection refused",
            ]
        );
        let ignored = Note::FlagIgnored { flag: "initial-cluster", data_dir: "d".into() };
        let restarted = summarize(&[boot_decided(true), ignored.clone(), ignored], &[]);
        assert_eq!((restarted.decision.contains("continued"), restarted.reasons.len()), (true, 2));
        let forced =
            summarize(&[boot_decided(true), Note::Forced { removed: vec![MemberId(3)] }], &[]);
        assert_eq!(forced.reasons[1], "these members were removed: 3");
    }
}
