//! Follows the leaders of an election.

use alloc::collections::VecDeque;

use bytes::Bytes;

use super::call::{contenders, header, leader_range};
use super::response::RpcResponse;
pub use crate::compat::api::v3::observe::*;
use crate::interface::View;
use crate::proto::ResponseHeader;
use crate::proto::lock::{LeaderRequest, LeaderResponse};
use crate::proto::watch::WatchCreateRequest;
use crate::state::v3::keyspace::watch::WatchStream;

/// Shows a client the leader of an election, and each change of it.
#[derive(Debug)]
pub struct ElectionObserver {
    name: Bytes,
    /// Watches the keys of all contenders.
    watch: WatchStream,
    /// Revisions at which the leader may have changed.
    pending: VecDeque<i64>,
    /// The key that was shown last, and its revision.
    last_sent: Option<(Bytes, i64)>,
}

impl ElectionObserver {
    /// Begins with the leader in `view`.
    pub fn new(request: LeaderRequest, view: &View) -> Self {
        let (watch, pending) = (WatchStream::new(), VecDeque::new());
        let mut observer = Self { name: request.name, watch, pending, last_sent: None };
        observer.begin(view);
        observer
    }

    fn begin(&mut self, view: &View) {
        self.watch.create(&view.keys, &self.watched());
        self.pending.push_back(view.keys.revision());
    }

    /// The keys after whose changes [`next`](Self::next) must be called.
    pub fn watched(&self) -> WatchCreateRequest {
        let all = contenders(&self.name);
        let (key, range_end) = (all.key, all.range_end);
        WatchCreateRequest { key, range_end, ..WatchCreateRequest::default() }
    }

    /// The next answer, if there is one by now.
    pub fn next(&mut self, view: &View) -> Option<RpcResponse> {
        loop {
            while let Some(revision) = self.pending.pop_front() {
                // If the revision is compacted by now, the watch tells that too.
                let found = view.keys.range(&leader_range(&self.name, revision)).ok();
                let Some(kv) = found.and_then(|found| found.kvs.into_iter().next()) else {
                    continue;
                };
                let last_sent = (kv.key.clone(), kv.mod_revision);
                if self.last_sent.as_ref() != Some(&last_sent) {
                    self.last_sent = Some(last_sent);
                    let header = Some(header(view, revision));
                    return Some(LeaderResponse { header, kv: Some(kv) }.into());
                }
            }
            let message = self.watch.next(&view.keys, ResponseHeader::default())?;
            if message.canceled {
                self.begin(view);
            }
            for kv in message.events.iter().filter_map(|event| event.kv.as_ref()) {
                if self.pending.back() != Some(&kv.mod_revision) {
                    self.pending.push_back(kv.mod_revision);
                }
            }
        }
    }
}
