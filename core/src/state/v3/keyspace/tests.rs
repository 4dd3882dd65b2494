//! Generators and helpers for the tests of the v3 keyspace.

pub(crate) mod checkpoints;
mod etcd_quirks;
mod invalid_requests;
mod large_deletions;
mod model;
mod recorded;
mod watch;

use alloc::format;
use alloc::string::ToString as _;

use bytes::Bytes;
use proptest::collection::vec as many;
use proptest::prelude::*;

use super::*;
use crate::proto::kv::{
    CompactionRequest, DeleteRangeRequest, Operation, PutRequest, RequestOp, TxnRequest,
};
use crate::proto::lease::{LeaseGrantRequest, LeaseRevokeRequest};

#[derive(Clone, Debug)]
enum KeyspaceOp {
    /// Writes with one revision.
    Write(Vec<Operation>),
    Grant(i64),
    Revoke(i64),
    /// Compacts to the revision that was current this many revisions ago.
    Compact(i64),
    Sweep(usize),
}

/// A value that is large enough to be shared with its request.
static LARGE_VALUE: [u8; 70_000] = [b'v'; 70_000];

fn any_key() -> impl Strategy<Value = Bytes> {
    (0..4_u8, 0..9_u8).prop_map(|(group, number)| format!("{group}/{number}").into())
}

/// A `key` and a `range_end`.
fn any_range() -> impl Strategy<Value = (Bytes, Bytes)> {
    let all = Just(("\0".into(), "\0".into()));
    let group =
        (0..4_u8).prop_map(|group| (format!("{group}/").into(), format!("{group}0").into()));
    let from = any_key().prop_map(|key| (key, "\0".into()));
    let single = any_key().prop_map(|key| (key, Bytes::new()));
    prop_oneof![1 => all, 1 => group, 1 => from, 3 => single, 2 => (any_key(), any_key())]
}

fn any_write() -> impl Strategy<Value = Operation> {
    let value = prop_oneof![9 => 0..3_usize, 1 => Just(LARGE_VALUE.len())];
    let flags = (proptest::bool::weighted(0.1), proptest::bool::weighted(0.1), any::<bool>());
    let put = (any_key(), value, 0..4_i64, flags);
    let put = put.prop_map(|(key, len, lease, (ignore_value, ignore_lease, prev_kv))| {
        let value = Bytes::from_static(&LARGE_VALUE[..len]);
        Operation::Put(PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease })
    });
    let delete = (any_range(), any::<bool>()).prop_map(|((key, range_end), prev_kv)| {
        Operation::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv })
    });
    prop_oneof![5 => put, 1 => delete]
}

fn any_op() -> impl Strategy<Value = KeyspaceOp> {
    prop_oneof![
        12 => many(any_write(), 1).prop_map(KeyspaceOp::Write),
        4 => many(any_write(), 0..6).prop_map(KeyspaceOp::Write),
        2 => (1..4_i64).prop_map(KeyspaceOp::Grant),
        1 => (1..4_i64).prop_map(KeyspaceOp::Revoke),
        1 => (0..20_i64).prop_map(KeyspaceOp::Compact),
        3 => (0..40_usize).prop_map(KeyspaceOp::Sweep),
    ]
}

impl Keyspace {
    /// Applies an operation, and returns whether it succeeded.
    fn apply_op(&mut self, step: &KeyspaceOp) -> bool {
        match step {
            KeyspaceOp::Write(writes) => match &writes[..] {
                [Operation::Put(put)] => self.put(put).is_ok(),
                [Operation::DeleteRange(delete)] => {
                    self.delete_range(delete);
                    true
                }
                writes => {
                    let operation = |write: &Operation| RequestOp { request: Some(write.clone()) };
                    let success = writes.iter().map(operation).collect();
                    self.txn(&TxnRequest { success, ..TxnRequest::default() }).is_ok()
                }
            },
            KeyspaceOp::Grant(id) => self.grant(&LeaseGrantRequest { id: *id, ttl: 9 }).is_ok(),
            KeyspaceOp::Revoke(id) => self.revoke(&LeaseRevokeRequest { id: *id }).is_ok(),
            KeyspaceOp::Compact(ago) => {
                let revision = self.as_image().revision() - ago;
                self.compact(&CompactionRequest { revision, physical: false }).is_ok()
            }
            KeyspaceOp::Sweep(steps) => {
                self.sweep(*steps);
                true
            }
        }
    }
}
