//! Rebuilds a damaged log from its intact entries and the copies of peers.
//!
//! By Raft's log matching, an entry determines all entries before it. So the log is rebuilt backwards
//! from its last known entry, and each step is proved. The result is exactly the log that the member
//! had, whichever peer has supplied an entry, and even if that entry was never committed.
//!
//! No peer knows what followed the last intact record. A member with such a *lost end* gets the log up
//! to there, and has lost data.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::batch::UnsealedBatch;
use super::header::{self, PrevSegment, SegmentHeader};
use super::log_state::LogState;
use super::salvage::SalvagedLog;
use super::writer::{path_of, segment_salt};
use super::{DIR, MIN_SEGMENT_BYTES, SnapshotMark, WalBatch};
use crate::base::id::{LogId, LogOwner};
use crate::base::repair::{EntryCopies, EntryCopy};
use crate::raft::{Entry, EntryKind, HardState};

#[derive(Debug)]
pub(crate) struct LogRebuilder {
    owner: LogOwner,
    /// The number of the last file.
    sequence: u64,
    hard_state: HardState,
    copies: EntryCopies,
    /// The last entry that the log is known to have had.
    pub(crate) last: LogId,
    /// The proved entries, which end with `last`.
    chain: VecDeque<Entry>,
    /// Whether entries or a vote may have followed.
    pub(crate) has_lost_end: bool,
    /// The paths of the files that lack anything.
    pub(crate) damaged: BTreeSet<String>,
}

impl LogRebuilder {
    /// Begins with the log of `owner`, whose last file has the number `sequence`. Returns `None` if
    /// files were taken away or exchanged, because the operator may still have the right ones. It does so
    /// too if the memory cannot hold the entries.
    pub(crate) fn new(log: SalvagedLog, owner: LogOwner, sequence: u64) -> Option<Self> {
        if log.has_wrong_files || log.lacks_memory {
            return None;
        }
        let mut this = Self {
            owner,
            sequence,
            hard_state: HardState { commit: log.commit, ..log.hard_state },
            copies: log.copies,
            last: log.last,
            chain: VecDeque::new(),
            has_lost_end: log.ends_in_gap || log.lacks_hard_state,
            damaged: log.damage.into_iter().map(|(path, _)| path).collect(),
        };
        this.extend_chain();
        Some(this)
    }

    /// Adds the copies of a peer. Returns whether they have proved another entry.
    pub(crate) fn add(&mut self, copies: impl IntoIterator<Item = EntryCopy>) -> bool {
        let before = self.chain.len();
        copies.into_iter().for_each(|copy| self.copies.insert(copy));
        self.extend_chain();
        let has_grown = self.chain.len() > before;
        if has_grown && self.damaged.is_empty() {
            self.damaged.insert(DIR.into());
        }
        has_grown
    }

    fn extend_chain(&mut self) {
        while let Some(copy) = self.before_chain().and_then(|id| self.copies.get(id)) {
            let EntryCopy { index, term, is_conf_change, data, .. } = copy.clone();
            let kind = if is_conf_change { EntryKind::ConfChange } else { EntryKind::Normal };
            self.chain.push_front(Entry { term, index, kind, data });
        }
    }

    /// The entry that precedes the proved ones, if its term is known.
    fn before_chain(&self) -> Option<LogId> {
        let Some(first) = self.chain.front() else { return Some(self.last) };
        let index = first.index.checked_sub(1)?;
        // The entries of one term are consecutive in the log of its leader.
        let same_term = || self.copies.get(LogId { term: first.term, index }).map(|it| it.term);
        let term = self.copies.get(first.id())?.previous_term.or_else(same_term)?;
        Some(LogId { term, index })
    }

    /// The index of the newest entry that is not proved.
    pub(crate) fn missing_index(&self) -> u64 {
        self.last.index.saturating_sub(self.chain.len() as u64)
    }

    /// The entry that the log had at `index`, if that is known.
    pub(crate) fn id_at(&self, index: u64) -> Option<LogId> {
        match index.checked_sub(self.missing_index())? {
            0 => self.before_chain(),
            count => self.chain.get(count as usize - 1).map(Entry::id),
        }
    }

    /// The last committed entry, if its term is known.
    pub(crate) fn committed(&self) -> Option<LogId> {
        self.id_at(self.hard_state.commit.min(self.last.index))
    }

    /// How many entries follow a snapshot that ends with `base`. `None` if any of them is missing.
    pub(crate) fn len_after(&self, base: LogId) -> Option<usize> {
        let len = self.last.index.saturating_sub(base.index) as usize;
        match self.id_at(base.index) {
            _ if len == 0 => Some(0),
            // A snapshot has only committed entries, so it replaces a log that contradicts it.
            Some(own) => Some(if own == base { len } else { 0 }),
            None => {
                if len != self.chain.len() {
                    return None;
                }
                let first = self.id_at(base.index + 1)?;
                (first.term == base.term || self.hard_state.commit >= base.index).then_some(len)
            }
        }
    }

    /// Encodes the whole log after `base` as one segment, and returns its path and content.
    ///
    /// Its number leaves a gap, after which a reader begins anew. So the new log takes effect atomically
    /// with its name, while the damaged files still exist. If `base` is the state of a peer, the member's
    /// own `snapshot` stays marked, so that it is not removed before that state is saved.
    pub(crate) fn encode(
        &self,
        base: LogId,
        snapshot: Option<LogId>,
        entropy: u64,
    ) -> Option<(Arc<str>, Bytes)> {
        let len = self.len_after(base)?;
        let entries = self.chain.range(self.chain.len() - len..);
        let last = entries.clone().next_back().map_or(base, Entry::id);
        // A log without a term would pass for that of an unfinished first start.
        let term = self.hard_state.term.max(last.term).max(1);
        // A vote holds only for the term in which it was cast.
        let vote = if term == self.hard_state.term { self.hard_state.vote } else { None };
        let hard_state = HardState { term, vote, commit: base.index };
        let mut state = LogState { hard_state, ..LogState::default() };
        if base.index > 0 {
            state.add_mark(SnapshotMark::Installed(base));
        }
        state.marks.splice(..0, snapshot.filter(|own| own.index < base.index));
        let sequence = self.sequence.checked_add(2)?;
        let salt = segment_salt(entropy, sequence);
        let previous = Some(PrevSegment { salt: 0, end: header::LEN });
        let header = SegmentHeader { owner: self.owner, sequence, salt, state, previous };

        let bytes: usize = entries.clone().map(|it| it.data.len() + 72).sum();
        let mut file = Vec::with_capacity(bytes + 2 * MIN_SEGMENT_BYTES as usize);
        file.extend(header.encode());
        let mut prev_crc = header::crc(&file);
        let commit = self.hard_state.commit.clamp(base.index, last.index);
        let end = WalBatch {
            hard_state: Some(HardState { commit, ..hard_state }),
            ..WalBatch::default()
        };
        // With a batch for each entry, the next lost block costs no more than it has held.
        let batches = entries
            .map(|it| WalBatch { entries: core::slice::from_ref(it), ..WalBatch::default() });
        let mut previous_term = Some(base.term);
        for batch in batches.chain([end]) {
            let at = file.len() as u64;
            let sealed = UnsealedBatch::new(&batch, previous_term).seal(salt, at, at, prev_crc);
            file.extend_from_slice(&sealed.bytes);
            prev_crc = sealed.crc;
            previous_term = batch.entries.last().map(|entry| entry.term);
        }
        // Votes need room before the next segment is allocated.
        file.resize(file.len() + MIN_SEGMENT_BYTES as usize, 0);
        Some((path_of(&header), file.into()))
    }
}
