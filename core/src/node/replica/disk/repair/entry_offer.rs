//! Offers the log to peers that repair theirs, while there is no leader that could restore them.

use alloc::collections::VecDeque;
use alloc::string::ToString as _;
use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskOps, OpOutput, OpResult, Ticket};
use crate::base::id::LogId;
use crate::base::owner::Owner;
use crate::base::repair::{COPY_OVERHEAD, EntryCopies, OfferedEntries};
use crate::node::replica::context::Context;
use crate::state::cluster::identity::Nonce;
use crate::storage::wal::salvage::copy_of;
use crate::storage::wal::{LogExtent, LogIndex};

/// The last offer, and its last entry. A log does not change without a leader, so views share it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct EntryOffer {
    last: Option<LogId>,
    /// Identifies the cluster until its nonce is applied. A log that has lost its tail may have lost its
    /// commit index too, and then nothing is applied without a leader.
    pub(crate) roster_nonce: Option<Nonce>,
    /// The log files as the start has found them, until there is a leader. They reach further back than
    /// the log in memory, and a peer that lacks such an entry would otherwise need the whole state.
    pub(crate) files: LogIndex,
    /// The files that have yet to be added to this offer, the oldest first. `None` until a peer
    /// needs them, because an ordinary restart must not take the memory for their entries.
    unread: Option<VecDeque<LogExtent>>,
    reading: Option<Ticket>,
    #[serde(skip)]
    pub(crate) entries: Option<Arc<OfferedEntries>>,
}

impl EntryOffer {
    pub(super) fn advance(&mut self, cx: &mut Context, is_peer_repairing: bool, ops: &mut DiskOps) {
        self.refresh(cx);
        if self.last.is_none() || !is_peer_repairing || self.reading.is_some() {
            return;
        }
        let unread = self.unread.get_or_insert_with(|| files_to_offer(&self.files, cx));
        if let Some(LogExtent { path, .. }) = unread.front() {
            self.reading = Some(ops.read_for(Owner::EntryOffer, path));
        }
    }

    /// Adds the entries of a file. A checkpoint may have removed it, and damage is left to the scrubber.
    pub(crate) fn handle_read(&mut self, cx: &mut Context, done: &OpResult) {
        if self.reading.take_if(|ticket| *ticket == done.ticket).is_none() {
            return;
        }
        let extent = self.unread.as_mut().and_then(VecDeque::pop_front);
        let (Some(extent), Some(offer), Ok(OpOutput::Bytes(file))) =
            (extent, &mut self.entries, &done.result)
        else {
            return;
        };
        let copies = &mut Arc::make_mut(offer).copies;
        let (max_bytes, in_memory) =
            (cx.config.offered_entry_bytes(), cx.raft.log().base().index + 1);
        let _ = extent.read(file, |entry| {
            copies.insert(copy_of(&entry.to_entry(), self.files.term_at(entry.id.index - 1)));
            copies.trim(max_bytes, in_memory);
        });
        cx.view_dirty = true;
    }

    /// Makes a new offer of the log in memory, or ends the offer.
    fn refresh(&mut self, cx: &mut Context) {
        if cx.raft.leader().is_some() {
            self.files = LogIndex::default();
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
        (self.last, self.unread, self.reading) = (last, None, None);
        self.entries = nonce.map(|nonce| {
            let mut copies = EntryCopies::default();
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

/// The newest entries before the log in memory, as far as the memory for a repair can hold them.
fn files_to_offer(files: &LogIndex, cx: &Context) -> VecDeque<LogExtent> {
    let mut extents = files.extents(&(0..=cx.raft.log().base().index));
    let mut bytes = 0;
    let oldest = extents.iter().rposition(|extent| {
        bytes += extent.bytes() + extent.len() * COPY_OVERHEAD;
        bytes >= cx.config.offered_entry_bytes()
    });
    extents.split_off(oldest.unwrap_or(0))
}
