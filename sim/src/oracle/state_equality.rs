//! Members that have applied the same index have the same state.
//!
//! The store index is compared after each application. A digest of the whole store costs more, so
//! it is compared only at some indexes: where members dump and restore their stores, wherever
//! another member has done so, and for all members at the end of a run. The states themselves are
//! kept too, which costs little, because they share what is equal. So a finding can name the first
//! key that differs.

use std::collections::BTreeMap;

use quorate_core::state::v2::store::{StoreDiff, StoreImage};

use super::Violation;
use crate::machine::Machine;

const NAME: &str = "state_equality";
const SAMPLE_INTERVAL: u64 = 256;

/// The least number of entries between two dumps of a member that are compared.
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
        let (store_indexes, states) = (BTreeMap::new(), BTreeMap::new());
        let compared = vec![None; members];
        Self { store_indexes, states, store_index: vec![0; members], compared }
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.store_index[node] = 0;
        self.compared[node] = None;
    }

    /// A member applied up to `index`.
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
        // A member may have applied more by now, in the same turn.
        let is_at_index = || machine.raft_status().is_some_and(|raft| raft.applied == index);
        if due && is_at_index() { self.compare(node, index, machine) } else { Ok(()) }
    }

    /// A member at this index begins to dump its store for a snapshot.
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

    /// A member took over a snapshot.
    ///
    /// # Errors
    /// If its state differs from that of another member at this index.
    pub fn on_install<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        self.compare(node, index, machine)
    }

    /// A member has nothing more to apply at the end of a run.
    ///
    /// # Errors
    /// If its state differs from that of another member at this index.
    pub fn on_converged<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        self.compare(node, index, machine)
    }

    fn compare<M: Machine>(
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
        assert_eq!(states.on_converged(0, 7, &member("x")), Ok(()));
        assert_eq!(states.on_converged(1, 7, &member("x")), Ok(()));
        let violation = states.on_converged(2, 7, &member("y")).expect_err("it differs");
        let written = "(created at index 1, modified at 1, never expires)";
        let expected = format!(
            "state_equality at node 2, index 7: /1/a is \"y\" {written} here, and \"x\" {written} at \
             node 0"
        );
        assert_eq!(violation.to_string(), expected);
    }
}
