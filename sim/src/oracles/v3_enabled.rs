//! The `v3_enabled` oracle: the first leader of a new cluster enables the v3 API, even if it has
//! not heard from all members.

use super::Violation;
use super::configurations::ConfigHistory;
use crate::environment::machine::Machine;

const NAME: &str = "v3_enabled";

/// Checks a member after a loop iteration.
///
/// # Errors
/// If the leader that wrote the nonce (the entry that says that all members run Quorate) has since
/// applied its whole log, well beyond the nonce, without enabling v3.
pub(super) fn on_loop_iteration<M: Machine>(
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
