//! Moves the keys that have survived a large compaction or deletion next to each other in memory.
//!
//! The survivors were allocated between the freed records. Each keeps a whole page resident, and splits
//! the free memory into blocks that are too small for large values. Copies that are made together are
//! allocated together, which frees those pages. No response, digest or file depends on this.

use serde::{Deserialize, Serialize};

use crate::base::peak::Peak;
use crate::base::thresholds::Threshold;
use crate::node::replica::context::Context;
use crate::state::v2::store::NodeCursor;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Repacker {
    peak: Peak,
    /// The keys that this pass may still visit in each store. The number is fixed when it begins, so its
    /// steps do not depend on the order of the keys, which differs in a redacted recording.
    remaining: usize,
    /// The number of v3 keys before the next one. Writes shift it, so a pass may miss a few keys.
    v3_rank: usize,
    #[serde(skip)]
    v2_cursor: NodeCursor,
}

impl Repacker {
    pub(super) const fn is_active(&self) -> bool {
        self.remaining > 0
    }

    /// Begins a pass if the data on the heap has halved. Call it while no sweep is pending.
    pub(super) fn observe(&mut self, cx: &Context) {
        let (store, keys) = (cx.state.store.as_image(), cx.state.keys.as_image());
        let bytes = store.bytes() + keys.index_bytes() + keys.lease_bytes();
        if self.peak.observe(bytes, cx.thresholds().segment_bytes()) {
            let remaining = keys.len().max(store.max_nodes());
            *self = Self { peak: self.peak, remaining, ..Self::default() };
        }
    }

    /// Moves one batch of keys.
    pub(super) fn advance(&mut self, cx: &mut Context) {
        let batch = cx.thresholds().get(Threshold::SweepRecords).min(self.remaining);
        cx.state.keys.repack(self.v3_rank..self.v3_rank + batch);
        cx.state.store.repack(&mut self.v2_cursor, batch);
        self.v3_rank += batch;
        self.remaining -= batch;
        // The last view still holds the originals.
        cx.view_dirty = true;
    }
}
