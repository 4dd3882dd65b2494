//! Excuses the consequences of an older copy of a directory that no peer could report.
//!
//! Its member breaks promises that it has forgotten. That can elect a second leader or one that
//! lacks a committed entry, confirm a deposed one, or keep such a member from catching up. The first
//! such violation ends the run without a verdict. Any other violation still fails it.

use super::{Oracles, Violation};

/// The oracles that are the first to see those consequences.
const CONSEQUENCES: [&str; 7] = [
    "election_safety",
    "leader_completeness",
    "state_machine_safety",
    "log_matching",
    "fresh_reads",
    "linearizability",
    "backups",
];

#[derive(Debug)]
pub(super) struct UndetectedLoss {
    broken_promise: Violation,
    consequence: Option<Violation>,
}

impl Oracles {
    /// Excuses a broken promise of a member that runs on an older copy, and has no evidence of that.
    pub(super) fn excuse_undetected_loss(
        &mut self,
        node: usize,
        verdict: Result<(), Violation>,
    ) -> Result<(), Violation> {
        match verdict {
            Err(broken_promise) if self.old_copies.may_have_undetected_loss(node) => {
                self.undetected_loss
                    .get_or_insert(UndetectedLoss { broken_promise, consequence: None });
                Ok(())
            }
            verdict => verdict,
        }
    }

    /// Whether a violation follows from such a broken promise. If so, the run must end.
    pub(crate) fn excuses(&mut self, violation: &Violation) -> bool {
        let Some(loss) = &mut self.undetected_loss else { return false };
        // A leader does not resend the entries that a member has acknowledged before.
        let is_stuck = |node| {
            self.old_copies.may_have_undetected_loss(node)
                && self.committed_log.applied_index(node) < self.committed_log.last_index()
        };
        if CONSEQUENCES.contains(&violation.oracle)
            || violation.oracle == "liveness" && self.old_copies.hosts().any(is_stuck)
        {
            loss.consequence.get_or_insert_with(|| violation.clone());
        }
        loss.consequence.is_some()
    }

    /// Describes the violation that was excused, and its cause.
    pub(crate) fn excused(&self) -> Option<String> {
        let UndetectedLoss { broken_promise, consequence } = self.undetected_loss.as_ref()?;
        let consequence = consequence.as_ref()?;
        Some(format!("an undetected older copy broke {broken_promise}\n  excused: {consequence}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consequences_of_a_broken_promise_are_excused() {
        let violation = |oracle| Violation::safety(oracle, 0, String::new());
        let mut oracles = Oracles::new(2);
        oracles.on_rollback(0);
        assert!(oracles.excuse_undetected_loss(1, Err(violation("durability"))).is_err());
        assert!(!oracles.excuses(&violation("election_safety")));
        assert_eq!(oracles.excuse_undetected_loss(0, Err(violation("durability"))), Ok(()));
        assert!(!oracles.excuses(&violation("explained_exit")));
        assert!(oracles.excuses(&violation("election_safety")));
        assert!(oracles.excused().is_some_and(|text| text.contains("election_safety")));
    }
}
