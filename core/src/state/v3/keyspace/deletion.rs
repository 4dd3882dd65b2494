//! A batch of a large deletion, whose tombstones are built on demand.
//!
//! All later writes wait for a deletion, and most of its time would go into tombstones and into their
//! slots in the tree and the history. So those nodes are [lazy](crate::state::lazy): the first reader of
//! a node builds it, usually the next checkpoint. No reader can tell the difference.
//!
//! The nodes keep their batch alive, and so its records. A sweep or purge of the batch writes them all.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use once_cell::race::OnceBox;

use super::change::KeyChange;
use super::record::{KeyRecord, RecordId};

/// How many tombstones are built together.
const GROUP_LEN: usize = 32;

/// Consecutive changes that delete keys, in ascending order.
pub(super) struct DeletionBatch {
    /// The ID and the position of the first tombstone.
    pub(super) id: RecordId,
    pub(super) position: u64,
    pub(super) deleted: Arc<[KeyRecord]>,
    skip_links: Vec<u32>,
    /// The tree and the history share them.
    tombstones: Vec<OnceBox<Vec<KeyRecord>>>,
}

impl DeletionBatch {
    pub(super) fn new(
        id: RecordId,
        position: u64,
        deleted: Vec<KeyRecord>,
        skip_links: Vec<u32>,
    ) -> Self {
        let tombstones = deleted.chunks(GROUP_LEN).map(|_| OnceBox::new()).collect();
        Self { id, position, deleted: deleted.into(), skip_links, tombstones }
    }

    pub(super) fn tombstone(&self, at: usize) -> KeyRecord {
        let build = |at: usize| {
            let id = RecordId { sub: self.id.sub.saturating_add(at as u32), ..self.id };
            self.deleted[at].tombstone(id, self.position + at as u64)
        };
        let group = (at - at % GROUP_LEN..self.deleted.len()).take(GROUP_LEN).map(build);
        let group = self.tombstones[at / GROUP_LEN].get_or_init(|| Box::new(group.collect()));
        group[at % GROUP_LEN].clone()
    }

    pub(super) fn change(&self, at: usize) -> KeyChange {
        let before = Some(self.deleted[at].clone());
        KeyChange::with_skip(self.tombstone(at), before, -1, self.skip_links[at])
    }
}
