//! A fake member for the unit tests of the oracles, with only the state that they inspect.

use std::collections::BTreeSet;

use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::time::Now;
use quorate_core::interface::{Input, Output, View};
use quorate_core::raft::{Entry, EntryKind};
use quorate_core::state::v2::store::{Command, Store, StoreImage};

use crate::environment::machine::{Machine, RaftStatus, ReadResponse};

/// A member whose log begins at index 1.
#[derive(Debug, Default)]
pub(super) struct FakeNode {
    pub(super) entries: Vec<Entry>,
    pub(super) store: Store,
    pub(super) status: RaftStatus,
    pub(super) voters: Option<BTreeSet<MemberId>>,
}

impl FakeNode {
    pub(super) fn push(&mut self, term: u64, kind: EntryKind, data: impl Into<bytes::Bytes>) {
        let index = self.entries.len() as u64 + 1;
        self.entries.push(Entry { term, index, kind, data: data.into() });
    }

    pub(super) fn apply(&mut self, command: &Command) {
        let applied = self.store.apply(command);
        assert!(applied.result.is_none_or(|result| result.is_ok()), "{command:?} is refused");
    }
}

impl Machine for FakeNode {
    fn handle(&mut self, _: Now, _: Input, _: &mut Vec<Output>) {}

    fn read(&self, _: Option<&View>, _: &Command) -> Option<ReadResponse> {
        None
    }

    fn base(&self) -> LogId {
        LogId::default()
    }

    fn last(&self) -> LogId {
        self.entries.last().map(Entry::id).unwrap_or_default()
    }

    fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get((index as usize).checked_sub(1)?)
    }

    fn raft_status(&self) -> Option<RaftStatus> {
        Some(self.status)
    }

    fn voters(&self) -> Option<&BTreeSet<MemberId>> {
        self.voters.as_ref()
    }

    fn image(&self) -> Option<&StoreImage> {
        Some(self.store.as_image())
    }
}
