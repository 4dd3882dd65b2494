//! The first leader of a new cluster enables the v3 API, whichever members it has heard.

use super::Violation;
use super::configurations::ConfigHistory;
use crate::machine::Machine;

const NAME: &str = "v3_enabled";

/// A member has had a turn.
///
/// # Errors
/// It has written the cluster's nonce, and applied later entries and all of its log, but none of
/// them enables the API.
pub(super) fn on_turn<M: Machine>(
    node: usize,
    machine: &M,
    configs: &ConfigHistory,
) -> Result<(), Violation> {
    /// More entries than a cluster writes at its start, while the nonce is not yet applied.
    const GRACE_ENTRIES: u64 = 30;
    let (Some(nonce), Some(raft)) = (configs.nonce_without_v3(), machine.raft_status()) else {
        return Ok(());
    };
    let is_idle = raft.applied == machine.last().index && configs.at(raft.applied).is_some();
    if raft.is_leader
        && raft.term == nonce.term
        && is_idle
        && raft.applied > nonce.index + GRACE_ENTRIES
    {
        let detail = format!("leads a new cluster since index {}, without v3", nonce.index);
        return Err(Violation::safety(NAME, node, detail).at(raft.applied));
    }
    Ok(())
}
