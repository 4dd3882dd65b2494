//! Applies writes to a copy of the state, outside the event loop.
//!
//! The state is persistent, so the copy is free. Readers keep the old version until the node adopts
//! the result, and so see each revision whole.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::rules::has_put;
use super::{Applied, Rejection, State, V3Change};
use crate::proto::log::{Proposal, RaftRequest, RequestHeader};
use crate::raft::{Entry, EntryKind};
use crate::state::entry::request::EntryRequest;
use crate::state::v3::keyspace::{Keyspace, KeyspaceImage, Prefetch, WorkLimit};

/// Consecutive entries that change nothing but the keyspace.
#[derive(Clone)]
pub(crate) struct KeyWrites {
    state: State,
    /// The index of each request, and whether a client waits for its response.
    requests: Vec<(u64, RaftRequest, bool)>,
    max_response_bytes: usize,
}

/// The effects of [`KeyWrites`]. A recording omits them, and its replay applies the entries itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct KeyWriteResults {
    #[serde(skip)]
    pub(crate) results: Vec<KeyWriteResult>,
}

#[derive(Clone, Debug)]
pub(crate) struct KeyWriteResult {
    id: u64,
    result: Result<V3Change, Rejection>,
    has_response: bool,
    keys: KeyspaceImage,
}

/// Decodes an entry if it changes nothing but the keyspace.
pub(crate) fn key_write(entry: &Entry) -> Option<RaftRequest> {
    use Proposal::{Compaction, DeleteRange, LeaseRevoke, Put, Txn};
    let data =
        Some(&entry.data).filter(|data| entry.kind == EntryKind::Normal && !data.is_empty())?;
    let EntryRequest::V3(request) = EntryRequest::decode(data).ok()? else { return None };
    matches!(
        request.proposal,
        Some(Put(_) | DeleteRange(_) | Txn(_) | LeaseRevoke(_) | Compaction(_))
    )
    .then_some(request)
}

impl State {
    /// Whether a request fits in what is left of `limit`. Only a [`key_write`] can exceed it.
    pub(crate) fn is_brief(
        &self,
        header: &RequestHeader,
        proposal: &Proposal,
        responds: bool,
        limit: &mut WorkLimit,
    ) -> bool {
        let (keys, users) = (self.keys.as_image(), self.users.as_image());
        // A user with limited permissions needs them for all keys of a lease.
        let mut allows_lease = |lease| {
            lease == 0
                || users.permissions_of(header).is_ok_and(|user| user.may_administer().is_ok())
                || limit.allows_keys(keys.lease_key_count(lease))
        };
        let allows_leases = match proposal {
            _ if !users.enabled() => true,
            Proposal::Put(put) => allows_lease(put.lease),
            Proposal::Txn(txn) => !has_put(txn, |put| !allows_lease(put.lease)),
            _ => true,
        };
        allows_leases && limit.allows_write(keys, proposal, responds)
    }

    /// Has the effect of applying the entry of `term` that gave this result. The keyspace must not
    /// have changed in any other way.
    pub(crate) fn adopt(&mut self, term: u64, write: KeyWriteResult) -> Applied {
        let KeyWriteResult { id, result, has_response, keys } = write;
        self.term = term;
        self.keys = Keyspace::from_image(keys);
        Applied::V3 { id, result, has_response }
    }
}

impl KeyWrites {
    /// Takes the leading key writes of `entries`. `responds` gets the ID of each request.
    pub(crate) fn new(
        state: &State,
        entries: &[Entry],
        responds: impl Fn(u64) -> bool,
        max_response_bytes: usize,
    ) -> Self {
        let requests = entries.iter().map_while(|entry| {
            let request = key_write(entry)?;
            let responds = request.header.as_ref().is_some_and(|header| responds(header.id));
            Some((entry.index, request, responds))
        });
        Self { state: state.clone(), requests: requests.collect(), max_response_bytes }
    }

    pub(crate) const fn len(&self) -> usize {
        self.requests.len()
    }

    pub(crate) fn set_prefetch(&mut self, prefetch: Prefetch) {
        self.state.keys =
            Keyspace::from_image(self.state.keys.as_image().with_prefetch(Some(prefetch)));
    }

    pub(crate) fn run(self) -> KeyWriteResults {
        let Self { mut state, requests, max_response_bytes: limit } = self;
        let results = requests.into_iter().map(|(index, request, responds)| {
            let applied = state.apply_v3(index, request, |_, proposal, keys| {
                responds && keys.write_cost(proposal, limit) <= limit
            });
            let Applied::V3 { id, result, has_response } = applied else {
                unreachable!("a key write has a result")
            };
            KeyWriteResult {
                id,
                result,
                has_response,
                keys: state.keys.as_image().with_prefetch(None),
            }
        });
        KeyWriteResults { results: results.collect() }
    }
}
