//! Applies writes to a copy of the state, outside the event loop.
//!
//! The state is persistent, so the copy is free. Readers keep the old version until the node adopts
//! the result, and so see each revision whole.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::rules::has_put;
use super::{Applied, State};
use crate::proto::log::{Proposal, RaftRequest, RequestHeader};
use crate::raft::{Entry, EntryKind};
use crate::state::entry::request::EntryRequest;
use crate::state::v3::keyspace::{Keyspace, Prefetch, WorkLimit};

/// Consecutive entries that change nothing but keys.
#[derive(Clone)]
pub struct KeyWrites {
    state: State,
    /// Each entry, and whether a client waits for its v3 response.
    entries: Vec<(Entry, bool)>,
    max_response_bytes: usize,
}

/// The effects of [`KeyWrites`]. A recording omits them, and its replay applies the entries itself.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct KeyWriteResults {
    #[serde(skip)]
    pub(crate) results: Vec<KeyWriteResult>,
}

#[derive(Clone, Debug)]
pub(crate) struct KeyWriteResult {
    applied: Applied,
    state: State,
}

impl core::fmt::Debug for KeyWrites {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}", self.entries.len())
    }
}

impl core::fmt::Debug for KeyWriteResults {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        // The results hold whole states, and a recording has none.
        f.write_str("..")
    }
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
    /// Whether a request fits in what is left of `limit`. Only a [`key_write`] or a removal of v2 keys
    /// can exceed it. `responds` gets the ID of the request.
    pub(crate) fn is_brief(
        &self,
        request: &EntryRequest,
        responds: impl Fn(u64) -> bool,
        limit: &mut WorkLimit,
    ) -> bool {
        match request {
            EntryRequest::V2(command) => {
                self.store.allows_removals(command, |keys| limit.allows_keys(keys))
            }
            EntryRequest::V3(RaftRequest {
                header: Some(header),
                proposal: Some(proposal),
                ..
            }) if self.mode().has_v3() => {
                self.is_brief_v3(header, proposal, responds(header.id), limit)
            }
            EntryRequest::V3(_) => true,
        }
    }

    fn is_brief_v3(
        &self,
        header: &RequestHeader,
        proposal: &Proposal,
        responds: bool,
        limit: &mut WorkLimit,
    ) -> bool {
        let (keys, users) = (self.keys.as_image(), self.users.as_image());
        // A user with limited permissions needs one for each range in which a lease has keys.
        let mut allows_lease = |lease| {
            lease == 0
                || limit.allows_keys(self.deciding_keys(header, lease).len().saturating_sub(1))
        };
        let allows_leases = match proposal {
            _ if !users.enabled() => true,
            Proposal::Put(put) => allows_lease(put.lease),
            Proposal::Txn(txn) => !has_put(txn, |put| !allows_lease(put.lease)),
            _ => true,
        };
        allows_leases && limit.allows_write(keys, proposal, responds)
    }

    /// Has the effect of applying the entry that gave this result. The keys must not have changed in
    /// any other way.
    pub(crate) fn adopt(&mut self, write: KeyWriteResult) -> Applied {
        let Self { store, auth, keys, term, .. } = write.state;
        (self.store, self.auth, self.term) = (store, auth, term);
        self.keys = Keyspace::from_image(keys.as_image().with_prefetch(None));
        write.applied
    }
}

impl KeyWrites {
    /// Takes the first entry, which is not brief, and the key writes that follow it. `responds` gets
    /// the ID of each request.
    pub(crate) fn new(
        state: &State,
        entries: &[Entry],
        responds: impl Fn(u64) -> bool,
        max_response_bytes: usize,
    ) -> Self {
        let entries = entries.iter().enumerate().map_while(|(at, entry)| {
            let header =
                key_write(entry).filter(|_| state.mode().has_v3()).and_then(|it| it.header);
            (at == 0 || header.is_some())
                .then(|| (entry.clone(), header.is_some_and(|it| responds(it.id))))
        });
        Self { state: state.clone(), entries: entries.collect(), max_response_bytes }
    }

    pub(crate) const fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn has_responses(&self) -> bool {
        self.entries.iter().any(|(_, responds)| *responds)
    }

    pub(crate) fn set_prefetch(&mut self, prefetch: Prefetch) {
        self.state.keys =
            Keyspace::from_image(self.state.keys.as_image().with_prefetch(Some(prefetch)));
    }

    pub(crate) fn run(self) -> KeyWriteResults {
        let Self { mut state, entries, max_response_bytes: limit } = self;
        let results = entries.into_iter().map(|(entry, responds)| {
            let applied = state.apply(entry, |_, proposal, keys| {
                responds && keys.write_cost(proposal, limit) <= limit
            });
            KeyWriteResult {
                applied: applied.expect("the entry was decoded before"),
                state: state.clone(),
            }
        });
        KeyWriteResults { results: results.collect() }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::state::v2::store::{Command, Expiry, Store, Verb};

    #[test]
    fn task_removes_many_v2_keys() {
        // An expiry before the year 2000 means never.
        const NOW: i64 = 1 << 60;
        let mut store = Store::new();
        for key in 1..=30 {
            let put = Command::new(Verb::Put, format!("/1/a/{}/{key}", key % 3));
            store.apply(&Command { expiry: Expiry::At(NOW + key), ..put });
        }
        let delete = |path| Command { recursive: true, ..Command::new(Verb::Delete, path) };
        let expire = |time| Command { time, ..Command::new(Verb::Sync, "") };
        for (few, many) in [(delete("/1/a/0"), delete("/1/a")), (expire(NOW + 5), expire(NOW + 30))]
        {
            let mut state = State::new(store.clone(), 1);
            let entry = Entry { term: 2, index: 9, kind: EntryKind::Normal, data: many.encode() };
            let is_brief = |command| {
                state.is_brief(
                    &EntryRequest::V2(command),
                    |_| true,
                    &mut WorkLimit::for_node(20, 0),
                )
            };
            assert!(is_brief(few) && !is_brief(many));
            let mut done = KeyWrites::new(&state, &[entry], |_| true, 0).run();
            assert!(state.store.as_image().get("/1/a/0/30", false).is_ok());
            assert!(matches!(state.adopt(done.results.remove(0)), Applied::V2 { .. }));
            assert!(state.term == 2 && state.store.as_image().get("/1/a/0/30", false).is_err());
        }
    }
}
