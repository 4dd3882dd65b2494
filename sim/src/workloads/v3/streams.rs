//! Generates the requests of a v3 stream with several watches. The `v3_watch` oracle checks the
//! responses.

use bytes::Bytes;
use quorate_core::proto::watch::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequestUnion, WatchResponse,
};

use super::WATCH_RANGES;
use crate::models::requests::{Random as _, Requests};
use crate::options::Options;
use crate::rng::SimRng;

/// With more watches, the client only cancels.
const MAX_WATCHES: usize = 6;

/// The watch of the large values. The client never cancels it.
const BULK_WATCH: i64 = 100;

/// The client of a stream. What it has learned outlives the stream.
#[derive(Debug)]
pub struct StreamClient {
    requests: Requests,
    /// In runs with large values: the revision at which their watch resumes.
    next_bulk_revision: Option<i64>,
}

impl StreamClient {
    /// Creates a client for the keys of a run.
    pub fn new(options: &Options) -> Self {
        Self {
            requests: Requests::new(options.v3_stable_keys, 0),
            next_bulk_revision: (options.v3_bulk > 0).then_some(1),
        }
    }

    /// The first requests of a new stream.
    pub fn open(&self, rng: &mut SimRng) -> Vec<WatchRequestUnion> {
        let mut watches: Vec<_> = (0..rng.between(1, 4)).map(|_| self.watch(rng)).collect();
        watches.extend(self.next_bulk_revision.map(|start_revision| WatchCreateRequest {
            key: "|bulk/".into(),
            range_end: "|bulk0".into(),
            start_revision,
            watch_id: BULK_WATCH,
            prev_kv: true,
            fragment: true,
            ..WatchCreateRequest::default()
        }));
        watches.into_iter().map(WatchRequestUnion::CreateRequest).collect()
    }

    /// The next request of a stream that has these watches, in order.
    pub fn next(&self, watch_ids: &[i64], rng: &mut SimRng) -> WatchRequestUnion {
        let cancel = |watch_id| WatchRequestUnion::CancelRequest(WatchCancelRequest { watch_id });
        let watch_ids = watch_ids.strip_suffix(&[BULK_WATCH]).unwrap_or(watch_ids);
        match rng.below(10) {
            0..3 => WatchRequestUnion::ProgressRequest(WatchProgressRequest {}),
            3 => cancel(rng.below(8).cast_signed()),
            _ if rng.index(MAX_WATCHES) < watch_ids.len() => cancel(rng.pick(watch_ids)),
            _ => WatchRequestUnion::CreateRequest(self.watch(rng)),
        }
    }

    /// Learns revisions from a message, for later watches to start at.
    pub fn on_message(&mut self, message: &WatchResponse) {
        let revision = message.header.map_or(0, |header| header.revision);
        self.requests.learn_revision(revision);
        self.requests.learn_compaction(message.compact_revision);
        if message.watch_id == BULK_WATCH && !message.created && !message.fragment {
            self.next_bulk_revision = Some(message.compact_revision.max(revision + 1));
        }
    }

    /// Draws a watch, which may be invalid.
    pub fn watch(&self, rng: &mut SimRng) -> WatchCreateRequest {
        let (key, range_end) = match rng.below(20) {
            0 => (Bytes::new(), rng.pick(&["", "\0", "~"]).into()),
            1..4 => {
                let (key, range_end) = rng.pick(&WATCH_RANGES);
                (key.into(), range_end.into())
            }
            // Prefixes that end with the highest byte.
            4 => (Bytes::from_static(b"~1\xff"), "~2".into()),
            5 => (Bytes::from_static(b"\xff"), "\0".into()),
            6..9 => ("~".into(), "\x7f".into()),
            _ => self.requests.span(rng),
        };
        WatchCreateRequest {
            key,
            range_end,
            start_revision: if rng.one_in(3) { 0 } else { self.requests.revision(rng) },
            progress_notify: rng.coin(),
            filters: rng.pick(&[&[][..], &[], &[], &[], &[0], &[1], &[1, 0], &[2]]).to_vec(),
            prev_kv: rng.coin(),
            watch_id: if rng.one_in(3) { rng.between(1, 7).cast_signed() } else { 0 },
            fragment: rng.coin(),
        }
    }
}
