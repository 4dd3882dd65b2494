//! The encoding of Raft's entries, snapshots and hard state. etcd's files use it too.

pub(super) use crate::state::entry::raft_state::{
    check_entries, entry_from_raw, entry_to_raw, non_empty, snapshot_from_raw, snapshot_to_raw,
};
pub use crate::state::entry::raft_state::{
    decode_entry, decode_hard_state, decode_snapshot, encode_entry, encode_hard_state,
    encode_snapshot,
};
