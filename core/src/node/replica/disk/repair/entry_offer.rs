//! Offers the log to peers that repair theirs, while there is no leader that could restore them.

use alloc::string::ToString as _;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::id::LogId;
use crate::base::repair::{EntryCopies, OfferedEntries};
use crate::node::replica::context::Context;
use crate::raft::Entry;
use crate::state::cluster::identity::Nonce;
use crate::storage::wal::salvage::copy_of;

/// The last offer, and its last entry. A log does not change without a leader, so views share it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct EntryOffer {
    last: Option<LogId>,
    /// Identifies the cluster until its nonce is applied. A log that has lost its tail may have lost its
    /// commit index too, and then nothing is applied without a leader.
    pub(crate) roster_nonce: Option<Nonce>,
    /// All entries that the start has read, until there is a leader. The log files reach further back than
    /// the log in memory, and a peer that lacks such an entry would otherwise need the whole state.
    #[serde(skip)]
    pub(crate) loaded: Vec<Entry>,
    #[serde(skip)]
    pub(crate) entries: Option<Arc<OfferedEntries>>,
}

impl EntryOffer {
    pub(super) fn refresh(&mut self, cx: &mut Context) {
        if cx.raft.leader().is_some() {
            self.loaded = Vec::new();
        }
        // An ordinary election ends sooner, and must not wait for a copy of the log.
        let is_wanted = cx.raft.leader().is_none()
            && cx.now.since(cx.leadership.since()) >= cx.config.election_timeout;
        let nonce = cx.state.cluster.nonce.or(self.roster_nonce).filter(|_| is_wanted);
        let log = cx.raft.log();
        let last = nonce.map(|_| log.last());
        if self.last == last {
            return;
        }
        self.last = last;
        self.entries = nonce.map(|nonce| {
            let mut copies = EntryCopies::default();
            let mut previous_term = None;
            for entry in &self.loaded {
                copies.insert(copy_of(entry, previous_term.replace(entry.term)));
            }
            for entry in
                (log.base().index + 1..=log.last().index).filter_map(|index| log.get(index))
            {
                copies.insert(copy_of(entry, log.term_at(entry.index - 1)));
            }
            Arc::new(OfferedEntries { nonce: nonce.to_string(), last: log.last(), copies })
        });
        cx.view_dirty = true;
    }
}
