//! Draws the requests of the v3 watchers in `world`.

use quorate_core::proto::watch::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequestUnion,
};

use super::V3Clients;
use crate::workloads::v3::WATCH_RANGES;

/// With this many watches on its stream, a watcher adds no more.
pub(super) const MAX_WATCHES: usize = 4;

impl V3Clients {
    /// Draws a watch at a host. It begins now, or near one of two revisions: the latest that clients
    /// know, and the compacted one.
    pub(super) fn draw_watch(&mut self, host: usize) -> WatchCreateRequest {
        let rng = &mut self.rng;
        if let Some(generator) = self.wide_watches.as_ref().filter(|_| rng.coin()) {
            return generator.watch(rng);
        }
        let [seen, compacted] = self.headers.revisions(host);
        let (key, range_end) = WATCH_RANGES[rng.index(WATCH_RANGES.len())];
        let starts = [seen + 5, seen, seen - 1, seen - 10, seen - 100, compacted, compacted - 1];
        let start = starts.get(rng.index(starts.len() + 2));
        WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            start_revision: start.map_or(0, |start| (*start).max(1)),
            progress_notify: rng.below(4) == 0,
            // Filter out nothing, puts, or deletes.
            filters: [vec![], vec![], vec![0], vec![1]][rng.index(4)].clone(),
            prev_kv: rng.coin(),
            // Chosen IDs collide with each other, and with those that the member assigns.
            watch_id: [0, 0, 1, 2][rng.index(4)],
            fragment: rng.coin(),
        }
    }

    /// Draws the next requests on a stream with the watches `ids`. They arrive together.
    pub(super) fn draw_watch_requests(
        &mut self,
        host: usize,
        ids: &[i64],
    ) -> Vec<WatchRequestUnion> {
        let watch = self.draw_watch(host);
        let create = WatchRequestUnion::CreateRequest;
        // One ID in the choice belongs to no watch.
        let watch_id = ids.get(self.rng.index(ids.len() + 1)).copied().unwrap_or(i64::MAX);
        let cancel = WatchRequestUnion::CancelRequest(WatchCancelRequest { watch_id });
        match self.rng.below(20) {
            0..6 if ids.len() < MAX_WATCHES => vec![create(watch)],
            6 => {
                vec![create(WatchCreateRequest { key: "b".into(), range_end: "b".into(), ..watch })]
            }
            7..11 if ids.len() > 1 => vec![cancel],
            11..14 => vec![cancel, create(WatchCreateRequest { watch_id, ..watch })],
            _ => vec![WatchRequestUnion::ProgressRequest(WatchProgressRequest {})],
        }
    }
}
