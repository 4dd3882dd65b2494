//! The `plain_reads` oracle: a non-quorum v2 read returns the key's value, index and expiry as of
//! the store index in the response.
//!
//! With monotonic reads, this means that the value was committed, and is not older than anything
//! that the member has served before.

use quorate_core::state::v2::store::{Action, StoreErrorCode, StoreEvent};

use super::Violation;
use super::event_history::EventHistory;
use crate::environment::machine::ReadResponse;
use crate::report::Subject;

const NAME: &str = "plain_reads";

/// How many changes are searched for the last one of a key.
const MAX_LOOKBACK: u64 = 2000;

/// Checks the response to a non-quorum read of a key, or of a path that does not exist.
///
/// # Errors
/// If it does not match the last change of the key up to the index in the response.
pub fn check_read(
    node: usize,
    path: &str,
    response: &ReadResponse,
    history: &EventHistory,
) -> Result<(), Violation> {
    let index = response.stamp.store_index;
    let read_index = match &response.result {
        Ok(event) if event.node.dir => return Ok(()),
        Ok(event) => event.index,
        Err(error) if error.code == StoreErrorCode::KeyNotFound => error.index,
        Err(_) => return Ok(()),
    };
    if read_index != index {
        let detail = format!("the response is of index {read_index}, but reports index {index}");
        return Err(Violation::safety(NAME, node, detail).at(index).about(Subject::key(path)));
    }
    if index > history.last() {
        let detail = format!("shows index {index}, but the last change is at {}", history.last());
        return Err(Violation::safety(NAME, node, detail).at(index).about(Subject::key(path)));
    }
    let LastChange::Known(last) = last_change(path, index, history) else { return Ok(()) };
    let state = |StoreEvent { node, .. }: &StoreEvent| {
        (node.modified_index, node.value.clone(), node.expiration)
    };
    let found = response.result.as_ref().ok().map(state);
    let expected =
        last.filter(|event| event.node.path == path && event.node.value.is_some()).map(state);
    if found == expected {
        return Ok(());
    }
    let detail = format!("shows {path} as {found:?}, but it was {expected:?}");
    Err(Violation::safety(NAME, node, detail).at(index).about(Subject::key(path)))
}

/// Whether a write is known to have left a node at `path`, which still existed at `index`.
pub(super) fn was_written(path: &str, index: u64, history: &EventHistory) -> bool {
    matches!(last_change(path, index, history), LastChange::Known(Some(event))
        if !matches!(event.action, Action::Delete | Action::CompareAndDelete | Action::Expire))
}

enum LastChange<'a> {
    Known(Option<&'a StoreEvent>),
    Unknown,
}

/// The last change of a path up to an index. It may be the deletion or expiry of a directory above.
fn last_change<'a>(path: &str, index: u64, history: &'a EventHistory) -> LastChange<'a> {
    let give_up = || {
        history.is_excused.set(true);
        LastChange::Unknown
    };
    for at in (index.saturating_sub(MAX_LOOKBACK) + 1..=index).rev() {
        let Some(event) = history.event(at) else { return give_up() };
        let removed = matches!(event.action, Action::Delete | Action::Expire);
        let above = path.strip_prefix(&*event.node.path).is_some_and(|r| r.starts_with('/'));
        if event.node.path == path || removed && above {
            return LastChange::Known(Some(event));
        }
    }
    if index <= MAX_LOOKBACK { LastChange::Known(None) } else { give_up() }
}

#[cfg(test)]
mod tests;
