//! The options for the connections of v3 clients, which only `world` simulates.

use super::Options;
use crate::rng::{RngStream, SimRng};

/// The flow-control window of the product's own gRPC client.
const DEFAULT_STREAM_WINDOW: u32 = 1 << 20;

impl Options {
    /// Draws how the v3 clients of `world` talk to the members.
    #[must_use]
    pub fn with_v3_transport(mut self, seed: u64) -> Self {
        let mut rng = SimRng::new(seed, RngStream::Transport);
        if self.writes_v3() {
            self.v3_json_percent = [0, 20, 20, 60][rng.index(4)];
            // A watcher must be able to keep up, also with long values and many keys.
            let min_window =
                if self.has_large_keyspace() { 32 << 10 } else { 4 * self.value_bytes };
            let window = [256, 1024, 4096][rng.index(3)].max(min_window);
            self.v3_window_bytes = if rng.below(4) == 0 { 0 } else { window };
            self.v3_progress_ms = [0, 0, 300, 2000][rng.index(4)];
            if (rng.below(4) == 0 || self.backpressure > 0) && self.v3_tenants == 0 {
                // Short queues give a small window, which few puts exceed.
                self.flood_puts = 100;
                self.queue = if self.queue == 0 { 8 } else { self.queue };
            }
        }
        self
    }

    /// Makes room for the v3 clients of a run in `world`, which replace some v2 clients. Two of
    /// those always write.
    pub(super) const fn with_fewer_v2_clients(mut self) -> Self {
        if self.writes_v3() {
            self.registers = 2;
            if self.inserters > 2 {
                self.inserters = 2;
            }
            self.counters = 0;
            self.watchers = (self.watchers > 0) as u64;
        }
        self
    }

    /// Adapts the wide clients to `world`. Its own watchers replace those of `v3_streams`, and only v3
    /// clients send bursts.
    pub(super) const fn adapt_wide_clients(&mut self) {
        if self.v3_streams > self.v3_watchers {
            self.v3_watchers = self.v3_streams;
        }
        self.v3_streams = 0;
        if self.v3_wide == 0 {
            self.burst_size = 0;
        }
    }

    /// The flow-control window of each gRPC call, in bytes.
    pub fn stream_window(&self) -> u32 {
        let bytes = u32::try_from(self.v3_window_bytes).ok();
        bytes.filter(|bytes| *bytes > 0).unwrap_or(DEFAULT_STREAM_WINDOW)
    }
}
