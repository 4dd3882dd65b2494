//! Encodes Raft's entries, snapshots and hard state as etcd's `raftpb` messages.

use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::error::WireError;
use super::raftpb;
use crate::base::id::{LogId, MemberId};
use crate::raft::{ConfState, Entry, EntryKind, HardState, Snapshot};

/// Encodes a `raftpb.HardState`.
pub fn encode_hard_state(state: &HardState) -> Bytes {
    let vote = state.vote.unwrap_or_default().0;
    raftpb::HardState { term: state.term, vote, commit: state.commit }.encode_to_vec().into()
}

/// Decodes a `raftpb.HardState`.
///
/// # Errors
/// The bytes are malformed.
pub fn decode_hard_state(bytes: Bytes) -> Result<HardState, WireError> {
    let raw = raftpb::HardState::decode(bytes)?;
    let vote = (raw.vote != 0).then_some(MemberId(raw.vote));
    Ok(HardState { term: raw.term, vote, commit: raw.commit })
}

/// Encodes a `raftpb.Entry`.
pub fn encode_entry(entry: &Entry) -> Bytes {
    entry_to_raw(entry).encode_to_vec().into()
}

/// Decodes a `raftpb.Entry`.
///
/// # Errors
/// The bytes are malformed, or the type is unknown.
pub fn decode_entry(bytes: Bytes) -> Result<Entry, WireError> {
    entry_from_raw(raftpb::Entry::decode(bytes)?)
}

/// Encodes a `raftpb.Snapshot`.
pub fn encode_snapshot(snapshot: &Snapshot) -> Bytes {
    snapshot_to_raw(snapshot).encode_to_vec().into()
}

/// Decodes a `raftpb.Snapshot`.
///
/// # Errors
/// The bytes are malformed, or the configuration is invalid.
pub fn decode_snapshot(bytes: Bytes) -> Result<Snapshot, WireError> {
    snapshot_from_raw(raftpb::Snapshot::decode(bytes)?)
}

pub(crate) fn non_empty(bytes: &Bytes) -> Option<Bytes> {
    (!bytes.is_empty()).then(|| bytes.clone())
}

pub(crate) fn entry_to_raw(entry: &Entry) -> raftpb::Entry {
    let kind = match entry.kind {
        EntryKind::Normal => 0,
        EntryKind::ConfChange => 1,
    };
    raftpb::Entry { kind, term: entry.term, index: entry.index, data: non_empty(&entry.data) }
}

pub(crate) fn entry_from_raw(raw: raftpb::Entry) -> Result<Entry, WireError> {
    plant!(
        LoseEntryKind if raw.kind == 1 && raw.index > 0,
        return entry_from_raw(raftpb::Entry { kind: 0, ..raw })
    );
    let kind = match raw.kind {
        0 => EntryKind::Normal,
        1 => EntryKind::ConfChange,
        other => return Err(WireError::UnknownEntry(other)),
    };
    Ok(Entry { term: raw.term, index: raw.index, kind, data: raw.data.unwrap_or_default() })
}

/// Checks that `entries` can follow `prev` in the log of a leader of `term`: indexes must be
/// consecutive, and terms must neither decrease nor exceed `term`. Raft relies on this.
pub(crate) fn check_entries(prev: LogId, entries: &[Entry], term: u64) -> Result<(), WireError> {
    let mut last = prev;
    for entry in entries {
        let next = last.index.checked_add(1).ok_or(WireError::Entries)?;
        if entry.index != next || entry.term < last.term || entry.term > term {
            return Err(WireError::Entries);
        }
        last = entry.id();
    }
    Ok(())
}

pub(crate) fn snapshot_to_raw(snapshot: &Snapshot) -> raftpb::Snapshot {
    let numbers = |ids: &[MemberId]| ids.iter().map(|id| id.0).collect();
    let conf_state = raftpb::ConfState {
        voters: numbers(&snapshot.conf.voters),
        learners: numbers(&snapshot.conf.learners),
        ..raftpb::ConfState::default()
    };
    let LogId { term, index } = snapshot.last;
    let metadata = raftpb::SnapshotMetadata { conf_state, index, term };
    raftpb::Snapshot { data: non_empty(&snapshot.data), metadata }
}

pub(crate) fn snapshot_from_raw(raw: raftpb::Snapshot) -> Result<Snapshot, WireError> {
    let metadata = raw.metadata;
    Ok(Snapshot {
        last: LogId { term: metadata.term, index: metadata.index },
        conf: conf_state_from_raw(metadata.conf_state)?,
        data: raw.data.unwrap_or_default(),
    })
}

fn conf_state_from_raw(raw: raftpb::ConfState) -> Result<ConfState, WireError> {
    let joint = raw.auto_leave || !raw.voters_outgoing.is_empty() || !raw.learners_next.is_empty();
    let ascending = |numbers: Vec<u64>| {
        let mut ids: Vec<MemberId> = numbers.into_iter().map(MemberId).collect();
        ids.sort_unstable();
        ids
    };
    let conf = ConfState { voters: ascending(raw.voters), learners: ascending(raw.learners) };
    let mut all: Vec<MemberId> = conf.voters.iter().chain(&conf.learners).copied().collect();
    all.sort_unstable();
    let repeated = all.windows(2).any(|pair| pair[0] == pair[1]);
    if joint || repeated || all.first() == Some(&MemberId(0)) {
        return Err(WireError::ConfState);
    }
    Ok(conf)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::message::tests::hex;

    #[test]
    fn hard_state_is_encoded_like_etcd() {
        let mut state = HardState { term: 2, vote: Some(MemberId(300)), commit: 9 };
        assert_eq!(encode_hard_state(&state), hex("08 02 10 ac02 18 09"));
        assert_eq!(decode_hard_state(encode_hard_state(&state)), Ok(state));
        state.vote = None;
        assert_eq!(encode_hard_state(&state), hex("08 02 10 00 18 09"));
        assert_eq!(decode_hard_state(encode_hard_state(&state)), Ok(state));
        assert_eq!(decode_hard_state(Bytes::new()), Ok(HardState::default()));
    }

    #[test]
    fn entries_and_snapshots_round_trip() {
        let data = Bytes::from_static(b"d");
        let entry = Entry { term: 1, index: 2, kind: EntryKind::ConfChange, data };
        assert_eq!(encode_entry(&entry), hex("08 01 10 01 18 02 22 01 64"));
        assert_eq!(decode_entry(encode_entry(&entry)), Ok(entry));
        let snapshot = Snapshot {
            last: LogId { term: 1, index: 2 },
            conf: ConfState::default(),
            data: Bytes::new(),
        };
        assert_eq!(encode_snapshot(&snapshot), hex("12 08 0a 02 28 00 10 02 18 01"));
        assert_eq!(decode_snapshot(encode_snapshot(&snapshot)), Ok(snapshot));
    }
}
