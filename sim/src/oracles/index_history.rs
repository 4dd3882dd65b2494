//! The `index_history` oracle: all clients see the same key and value at a given v2 store index.

use std::collections::BTreeMap;

use quorate_core::base::digest::Digest;
use quorate_core::state::v2::store::{NodeView, StoreEvent};

use super::Violation;
use crate::report::Subject;

const NAME: &str = "index_history";

/// A digest of what clients saw at each index.
#[derive(Debug, Default)]
pub struct IndexHistory {
    seen: BTreeMap<u64, u64>,
}

impl IndexHistory {
    /// Checks an event that a client received.
    ///
    /// # Errors
    /// If another client saw something else at one of its indexes.
    pub fn on_event(&mut self, event: &StoreEvent) -> Result<(), Violation> {
        self.check_node(&event.node)?;
        event.prev.as_ref().map_or(Ok(()), |prev| self.check_node(prev))
    }

    fn check_node(&mut self, node: &NodeView) -> Result<(), Violation> {
        if let Some(value) = &node.value {
            let mut digest = Digest::default();
            digest.add_bytes(node.path.as_bytes());
            digest.add_bytes(value);
            let first = *self.seen.entry(node.modified_index).or_insert_with(|| digest.value());
            if first != digest.value() {
                let detail = format!(
                    "{} has the value {value:?}, but a client saw another change at this index",
                    node.path
                );
                let violation = Violation::global(NAME, detail).at(node.modified_index);
                return Err(violation.about(Subject::key(&node.path)));
            }
        }
        node.nodes.iter().try_for_each(|child| self.check_node(child))
    }
}
