//! The `state_equality` oracle: members that have applied the same index have the same v2 store.
//!
//! The store index is compared after each batch. A digest of the whole store costs more, so it is
//! compared only at some indexes: where members save or install snapshots, wherever another member
//! was compared, and at the end of a run. The stores are retained too, which is cheap because they
//! share structure. So a violation can name the first key that differs.

use std::collections::BTreeMap;

use quorate_core::state::v2::store::{StoreDiff, StoreImage};

use super::Violation;
use crate::machine::Machine;

const NAME: &str = "state_equality";
const SAMPLE_INTERVAL: u64 = 256;

/// The minimum distance between two compared snapshots of a member, in entries.
const MIN_SNAPSHOT_GAP: u64 = 32;

/// The state after each index, as the first member to get there had it.
#[derive(Debug)]
pub struct StateEquality {
    store_indexes: BTreeMap<u64, u64>,
    states: BTreeMap<u64, StoreSample>,
    store_index: Vec<u64>,
    /// Where each member was last compared; `None` at its start.
    compared: Vec<Option<u64>>,
}

#[derive(Debug)]
struct StoreSample {
    node: usize,
    digest: u64,
    image: StoreImage,
}

impl StateEquality {
    pub(super) fn new(members: usize) -> Self {
        Self {
            store_indexes: BTreeMap::new(),
            states: BTreeMap::new(),
            store_index: vec![0; members],
            compared: vec![None; members],
        }
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.store_index[node] = 0;
        self.compared[node] = None;
    }

    /// Checks a member that has applied up to `index`.
    ///
    /// # Errors
    /// If its state differs from that of another member at this index, or its store index went
    /// back.
    pub fn on_apply<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        store_index: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        let before = std::mem::replace(&mut self.store_index[node], store_index);
        if store_index < before {
            let detail = format!("the store index went back from {before} to {store_index}");
            return Err(Violation::safety(NAME, node, detail).at(index));
        }
        let known = *self.store_indexes.entry(index).or_insert(store_index);
        if known != store_index {
            let detail = format!("the store index is {store_index} here and {known} elsewhere");
            return Err(Violation::safety(NAME, node, detail).at(index));
        }
        let due = index.is_multiple_of(SAMPLE_INTERVAL)
            || self.compared[node].is_none()
            || self.states.contains_key(&index);
        // A member may have applied more by now, in the same loop iteration.
        let is_at_index = || machine.raft_status().is_some_and(|raft| raft.applied == index);
        if due && is_at_index() { self.compare(node, index, machine) } else { Ok(()) }
    }

    /// Checks a member that begins to encode a snapshot at this index.
    ///
    /// # Errors
    /// If its state differs from that of another member at this index.
    pub fn on_snapshot<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        if self.compared[node].is_some_and(|last| index < last + MIN_SNAPSHOT_GAP) {
            return Ok(());
        }
        self.compare(node, index, machine)
    }

    /// Compares the whole store of a member that has applied exactly up to `index`.
    ///
    /// # Errors
    /// If its state differs from that of another member at this index.
    pub fn compare<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        let Some(image) = machine.image() else { return Ok(()) };
        self.compared[node] = Some(index);
        let digest = image.digest();
        let first = || StoreSample { node, digest, image: image.clone() };
        let known = self.states.entry(index).or_insert_with(first);
        if known.digest == digest {
            return Ok(());
        }
        let detail = match image.difference(&known.image) {
            Some(StoreDiff { what, one, other }) => {
                format!("{what} is {one} here, and {other} at node {}", known.node)
            }
            None => format!("the digest of the store is not that of node {}", known.node),
        };
        Err(Violation::safety(NAME, node, detail).at(index))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorate_core::state::v2::store::{Command, Verb};

    use super::*;
    use crate::oracle::fake::FakeNode;

    fn member(value: &'static str) -> FakeNode {
        let mut member = FakeNode::default();
        let value = Bytes::from_static(value.as_bytes());
        member.apply(&Command { value, ..Command::new(Verb::Put, "/1/a") });
        member
    }

    #[test]
    fn violation_names_first_differing_key_and_both_values() {
        let mut states = StateEquality::new(3);
        assert_eq!(states.compare(0, 7, &member("x")), Ok(()));
        assert_eq!(states.compare(1, 7, &member("x")), Ok(()));
        let violation = states.compare(2, 7, &member("y")).expect_err("the value differs");
        let written = "(created at index 1, modified at 1, never expires)";
        let expected = format!(
            "state_equality at node 2, index 7: /1/a is \"y\" {written} here, and \"x\" {written} at \
             node 0"
        );
        assert_eq!(violation.to_string(), expected);
    }
}
