//! Counts the unsaved values in the keyspace itself, so that a mistake in the member's count shows.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quorate_core::Node;
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::interface::{Input, Output};
use quorate_core::state::v3::keyspace::remap::unsaved_value_bytes;
use quorate_shell::StateMachine;

/// A count visits every record, so it is repeated only after the store has grown by this much.
const COUNT_INTERVAL_BYTES: u64 = 128 << 10;

/// The most bytes of values that have been unsaved at once. Clones share it.
#[derive(Clone, Default)]
pub(super) struct UnsavedPeak(Arc<AtomicU64>);

impl UnsavedPeak {
    pub(super) fn bytes(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

pub(super) struct MeteredNode {
    node: Node,
    /// `None` if nothing is counted.
    peak: Option<UnsavedPeak>,
    /// The size of the store at the last count.
    store_bytes: u64,
}

impl MeteredNode {
    pub(super) const fn new(node: Node, peak: Option<UnsavedPeak>) -> Self {
        Self { node, peak, store_bytes: 0 }
    }
}

impl StateMachine for MeteredNode {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        self.node.handle(now, input, out);
        if let Some(peak) = &self.peak
            && let Some(member) = self.node.inspect()
            && member.keys.bytes() >= self.store_bytes + COUNT_INTERVAL_BYTES
        {
            self.store_bytes = member.keys.bytes();
            peak.0.fetch_max(unsaved_value_bytes(member.keys), Relaxed);
        }
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.node.deadline()
    }
}
