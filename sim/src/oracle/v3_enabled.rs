//! The first leader of a new cluster enables the v3 API, whichever members it has heard.

use super::Violation;
use super::configurations::Configurations;
use crate::machine::Machine;

const NAME: &str = "v3_enabled";

/// A member has had a turn.
///
/// # Errors
/// It has written the cluster's nonce, and applied later entries and all of its log, but none of
/// them enables the API.
pub(super) fn had_turn<M: Machine>(
    node: usize,
    machine: &M,
    known: &Configurations,
) -> Result<(), Violation> {
    /// More entries than a cluster writes at its start, while the nonce is not yet applied.
    const LATER: u64 = 30;
    let (Some(nonce), Some(now)) = (known.founded_without_v3(), machine.standing()) else {
        return Ok(());
    };
    let is_idle = now.applied == machine.last().index && known.at(now.applied).is_some();
    if now.leads && now.term == nonce.term && is_idle && now.applied > nonce.index + LATER {
        let detail = format!("leads a new cluster since index {}, without v3", nonce.index);
        return Err(Violation::safety(NAME, node, detail).at(now.applied));
    }
    Ok(())
}
