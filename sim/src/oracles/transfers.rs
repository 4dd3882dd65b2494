//! The `transfers` oracle: a checkpoint transfer does not retry what cannot succeed. A follower
//! fetches only from the leader of its term, and one corruption does not cause endless failures.

use std::collections::BTreeMap;

use quorate_core::base::transfer::TransferStatus;

use super::Violation;
use crate::report::Subject;

const NAME: &str = "transfers";

/// How often a transfer may fail for the same corruption. The leader may have replaced its offer,
/// or be about to exit.
const MAX_FAILURES: u32 = 3;

/// The snapshot offers and the transfer failures of each follower.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    /// The highest term in which a snapshot has reached each member.
    offered_in: BTreeMap<usize, u64>,
    /// The last failure of each member for a corrupt file, and how often it occurred.
    failures: BTreeMap<usize, (TransferFailure, u32)>,
    /// How many failures have repeated the previous one.
    pub(super) excused: u64,
}

#[derive(Debug, PartialEq, Eq)]
struct TransferFailure {
    cause: String,
    term: u64,
    /// How often the simulator had corrupted data by then.
    corruptions: u64,
}

impl Transfers {
    pub(super) fn on_offer(&mut self, node: usize, term: u64) {
        let highest = self.offered_in.entry(node).or_default();
        *highest = term.max(*highest);
    }

    /// Checks that a member in `term` requests a chunk only after an offer in that term.
    pub(super) fn on_fetch(&self, node: usize, term: u64) -> Result<(), Violation> {
        if self.offered_in.get(&node).is_some_and(|offered| *offered >= term) {
            return Ok(());
        }
        let detail = format!("fetches a checkpoint that the leader of term {term} did not offer");
        Err(Violation::safety(NAME, node, detail))
    }

    /// Checks the status of a download. The simulator has corrupted data `corruptions` times.
    pub(super) fn on_status(
        &mut self,
        node: usize,
        status: &TransferStatus,
        term: u64,
        corruptions: u64,
    ) -> Result<(), Violation> {
        let is_corruption =
            |cause: &String| cause.contains("checksum") || cause.contains("damaged");
        let Some(cause) = status.failure.clone().filter(is_corruption) else { return Ok(()) };
        let failure = TransferFailure { cause, term, corruptions };
        let before = self.failures.remove(&node).filter(|(last, _)| *last == failure);
        let times = before.map_or(1, |(_, times)| times + 1);
        if times > MAX_FAILURES {
            let detail = format!("fails for the same damage {times} times: {}", failure.cause);
            return Err(
                Violation::safety(NAME, node, detail).about(Subject::file_in(&failure.cause))
            );
        }
        self.excused += u64::from(times > 1);
        self.failures.insert(node, (failure, times));
        Ok(())
    }
}
