//! The `Observe` call, which streams the leaders of an election.

use alloc::collections::VecDeque;

use bytes::Bytes;

use super::call::{contenders, header, leader_range};
use super::caller::StreamGuard;
use super::{RpcMethod, RpcResponse, Status};
use crate::interface::View;
use crate::proto::ResponseHeader;
use crate::proto::kv::RangeRequest;
use crate::proto::lock::{LeaderRequest, LeaderResponse};
use crate::proto::watch::WatchCreateRequest;
use crate::state::v3::keyspace::watch::WatchStream;

/// Yields the leader of an election, and each later change of the leader or its value.
#[derive(Debug)]
pub struct ElectionObserver {
    name: Bytes,
    /// Watches the keys of all contenders.
    watch: WatchStream,
    /// Revisions at which the leader may have changed.
    pending: VecDeque<i64>,
    /// The key and mod revision of the last response.
    last_sent: Option<(Bytes, i64)>,
}

impl ElectionObserver {
    /// Starts with the leader in `view`.
    pub fn new(request: LeaderRequest, view: &View) -> Self {
        let mut observer = Self {
            name: request.name,
            watch: WatchStream::new(),
            pending: VecDeque::new(),
            last_sent: None,
        };
        observer.begin(view);
        observer
    }

    fn begin(&mut self, view: &View) {
        self.watch.create(&view.keys, &self.watched());
        self.pending.push_back(view.keys.revision());
    }

    /// Returns the range whose changes require a call of [`next`](Self::next).
    pub fn watched(&self) -> WatchCreateRequest {
        let RangeRequest { key, range_end, .. } = contenders(&self.name);
        WatchCreateRequest { key, range_end, ..WatchCreateRequest::default() }
    }

    /// Returns the next response, if one is ready.
    pub fn next(&mut self, view: &View) -> Option<RpcResponse> {
        loop {
            while let Some(revision) = self.pending.pop_front() {
                // If the revision has been compacted, the watch is canceled and restarted below.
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

impl StreamGuard {
    /// Checks that the client may still observe an election.
    ///
    /// # Errors
    /// The client may not read the contenders' keys.
    pub fn review_observer(
        &mut self,
        observer: &ElectionObserver,
        view: &View,
    ) -> Result<(), Status> {
        let Some(permissions) = self.changed_permissions(view) else { return Ok(()) };
        permissions
            .and_then(|permissions| permissions.may_watch(&observer.watched()))
            .map_err(|error| Status::from(error).for_method(RpcMethod::Observe))
    }
}
