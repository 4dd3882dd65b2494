//! Estimates what a v3 call costs: the bytes of the [budget](crate::api::budget) that each stage
//! takes, and whether the work is brief.

use prost::encoding::{WireType, decode_key, decode_varint};

use super::{GrpcCode, RpcMethod, RpcRequest, RpcResponse, Status};
use crate::api::budget::BudgetExhausted;
use crate::base::thresholds::Threshold;
use crate::interface::View;
use crate::interface::v3::NodeRequest;
use crate::proto::kv::{Operation, RequestOp};
use crate::proto::log::Proposal;
use crate::proto::watch::WatchCreateRequest;
use crate::state::v2::store::StoreImage;
use crate::state::v3::keyspace::KeyspaceImage;

/// The cost of a list element, which may take only two bytes on the wire. A transaction operation
/// is the worst case: it is decoded into a growing vector, checked, and gets a response.
const ELEMENT_BYTES: usize = 640;

/// The measured cost of a watch besides its keys: its entries in the stream and in two indexes, whose nodes
/// are half full, as the allocator rounds them up.
const WATCH_BYTES: usize = 600;

/// The decoder refuses messages that are nested deeper.
const MAX_DEPTH: u32 = 100;

/// Whether a call of `method` can be [brief](is_brief). A stream of lease renewals always is.
pub const fn can_be_brief(method: RpcMethod) -> bool {
    use RpcMethod::{DeleteRange, LeaseGrant, LeaseKeepAlive, LeaseRevoke, Put, Range, Txn};
    matches!(method, Put | Range | DeleteRange | Txn | LeaseGrant | LeaseKeepAlive | LeaseRevoke)
}

/// Whether a request takes a driver about as long as its transmission does, because it reads no
/// range of keys. Other requests may take seconds, and should not share a task.
pub fn is_brief(request: &RpcRequest) -> bool {
    let has_one_key = |operation: &RequestOp| match &operation.request {
        Some(Operation::Range(range)) => range.range_end.is_empty(),
        Some(Operation::DeleteRange(delete)) => delete.range_end.is_empty(),
        Some(Operation::Txn(_)) => false,
        Some(Operation::Put(_)) | None => true,
    };
    match request {
        RpcRequest::Range(range) => range.range_end.is_empty(),
        RpcRequest::DeleteRange(delete) => delete.range_end.is_empty(),
        RpcRequest::Txn(txn) => {
            txn.compare.iter().all(|compare| compare.range_end.is_empty())
                && txn.success.iter().chain(&txn.failure).all(has_one_key)
        }
        request => can_be_brief(request.method()),
    }
}

/// The cost of a `len`-byte message while it is received and proposed. The log entry is a copy.
pub const fn message(len: usize) -> usize {
    len.saturating_mul(2)
}

/// The additional cost of decoding a protobuf message.
pub fn decoding(method: RpcMethod, message: &[u8]) -> usize {
    match method {
        RpcMethod::Txn => txn_elements(message, MAX_DEPTH) * ELEMENT_BYTES,
        // An empty URL takes 2 bytes on the wire, and 24 in a vector that grows by doubling.
        RpcMethod::MemberAdd | RpcMethod::MemberUpdate => message.len() * 24,
        // A filter takes 1 byte on the wire, and 4 in such a vector.
        RpcMethod::Watch => message.len() * 8,
        _ => 0,
    }
}

/// The additional cost of decoding JSON. Each list element follows a bracket or a comma.
pub fn decoding_json(text: &[u8]) -> usize {
    let starts = text.iter().filter(|byte| matches!(byte, b'[' | b'{' | b','));
    starts.count() * (ELEMENT_BYTES / 2)
}

/// The cost of an open watch. The stream and the member each index a copy of its keys.
pub fn watch(request: &WatchCreateRequest) -> usize {
    WATCH_BYTES + 2 * (request.key.len() + request.range_end.len())
}

/// The cost of the response to a node request. Counting stops above `limit`.
pub fn response(request: &NodeRequest, view: &View, limit: usize) -> usize {
    let NodeRequest::Write(write) = request else { return 0 };
    let cost = view.keys.write_cost(&write.proposal, limit);
    // Previous values that can never fit are streamed.
    let is_streamed = matches!(&write.proposal, Proposal::DeleteRange(it) if cost > limit && !it.range_end.is_empty());
    if is_streamed { 0 } else { cost }
}

/// Returns the length of a request that must pass the [fair queue](crate::api::fair_queue). Reads,
/// renewals, logins and administration go first.
pub fn queued_len(request: &NodeRequest) -> Option<usize> {
    use Proposal::{DeleteRange, LeaseGrant, LeaseRevoke, Put, Txn};
    let NodeRequest::Write(write) = request else { return None };
    matches!(write.proposal, Put(_) | DeleteRange(_) | Txn(_) | LeaseGrant(_) | LeaseRevoke(_))
        .then(|| write.proposal.encoded_len())
}

/// Returns the cost of the keys that a write visits, in the bytes that the fair queue counts. Also
/// returns a refusal if the write would delay all later ones for too long.
pub fn work(request: &NodeRequest, view: &View) -> (usize, Option<Status>) {
    let NodeRequest::Write(write) = request else { return (0, None) };
    let (work, limit) = (view.keys.write_work(&write.proposal), view.keys.max_write_reads());
    let thresholds = view.keys.thresholds();
    let refusal = thresholds.mark_if(Threshold::WriteReadKeys, work.reads > limit).then(|| {
        let text = alloc::format!(
            "etcdserver: the transaction visits too many keys: {}, and the limit is {limit}; compare \
             fewer or smaller ranges",
            work.reads
        );
        Status::new(GrpcCode::InvalidArgument, text)
});
    (work.extra_visits() * thresholds.get(Threshold::KeyCostBytes), refusal)
}

/// The cost of encoding a message. JSON is longer than protobuf, and buffers grow in steps.
pub fn encoding(response: &RpcResponse) -> usize {
    response.encoded_len().saturating_mul(2)
}

/// Counts the compares and operations of an encoded transaction, including nested ones.
fn txn_elements(txn: &[u8], depth: u32) -> usize {
    const COMPARE: u32 = 1;
    const NESTED_TXN: u32 = 4;
    let Some(depth) = depth.checked_sub(1) else { return 0 };
    let nested = |operation| {
        let txns = fields(operation).filter(|(tag, _)| *tag == NESTED_TXN);
        txns.map(|(_, txn)| txn_elements(txn, depth)).sum()
    };
    fields(txn).map(|(tag, field)| 1 + if tag == COMPARE { 0 } else { nested(field) }).sum()
}

/// Iterates over the length-delimited fields of a message, up to the first malformed one.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    core::iter::from_fn(move || {
        loop {
            let (tag, kind) = decode_key(&mut message).ok()?;
            let len = match kind {
                WireType::LengthDelimited => decode_varint(&mut message).ok()?,
                WireType::Varint => decode_varint(&mut message).map(|_| 0).ok()?,
                WireType::SixtyFourBit => 8,
                WireType::ThirtyTwoBit => 4,
                WireType::StartGroup | WireType::EndGroup => 0,
            };
            // A truncated field counts too: the decoder allocates its contents before it fails.
            let len = usize::try_from(len).unwrap_or(usize::MAX).min(message.len());
            let field = message.split_off(..len)?;
            if kind == WireType::LengthDelimited {
                return Some((tag, field));
            }
        }
    })
}

/// Tracks the memory that a reader of old versions of the stores prevents from being freed.
#[derive(Clone, Debug)]
pub struct PinnedHistory {
    keys: PinnedVersion,
    v2: Option<(StoreImage, PinnedVersion)>,
}

/// The version of one store that a reader holds.
#[derive(Clone, Copy, Debug)]
struct PinnedVersion {
    /// What it pinned when the store had freed `freed_before` bytes.
    pinned_before: u64,
    freed_before: u64,
    size: u64,
}

impl PinnedHistory {
    /// Starts tracking a reader of `keys`.
    pub fn of(keys: &KeyspaceImage) -> Self {
        Self { keys: PinnedVersion::new(keys.freed_bytes(), keys.bytes()), v2: None }
    }

    /// Starts tracking a reader of both stores.
    pub fn of_both(keys: &KeyspaceImage, store: &StoreImage) -> Self {
        let version = PinnedVersion::new(store.freed_bytes(), store.bytes());
        Self { v2: Some((store.clone(), version)), ..Self::of(keys) }
    }

    /// Makes the bound for the v2 keys exact, in time linear in their number. Otherwise it counts each
    /// replaced node, although the reader holds only the first version of a key.
    pub fn measure(&mut self, current: &View) {
        if let Some((store, version)) = &mut self.v2 {
            version.pinned_before = store.unshared_bytes(&current.store);
            version.freed_before = current.store.freed_bytes();
        }
    }

    /// Returns an upper bound of the pinned bytes of v3 keys, given the `current` keyspace.
    pub fn key_bytes(&self, current: &KeyspaceImage) -> usize {
        self.keys.bytes(current.freed_bytes())
    }

    /// Returns an upper bound of all pinned bytes, given the `current` view.
    pub fn bytes(&self, current: &View) -> usize {
        // The allocator rounds a value up by as much as a quarter, which the v2 store does not count.
        let v2 = self.v2.as_ref().map_or(0, |(_, it)| it.bytes(current.store.freed_bytes()));
        self.key_bytes(&current.keys).saturating_add(v2).saturating_add(v2 / 4)
    }
}

impl PinnedVersion {
    const fn new(freed_before: u64, size: u64) -> Self {
        Self { pinned_before: 0, freed_before, size }
    }

    fn bytes(self, freed_now: u64) -> usize {
        // The count starts over when a snapshot replaces the store.
        let freed = freed_now.checked_sub(self.freed_before).unwrap_or(self.size);
        usize::try_from((self.pinned_before + freed).min(self.size)).unwrap_or(usize::MAX)
    }
}

impl From<BudgetExhausted> for Status {
    fn from(exhausted: BudgetExhausted) -> Self {
        let text = alloc::format!("etcdserver: too many requests: {exhausted}");
        Self::new(GrpcCode::ResourceExhausted, text)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use prost::Message as _;

    use super::*;
    use crate::proto::kv::{
        CompactionRequest, Compare, Operation, PutRequest, RequestOp, ResponseOp, TxnRequest,
    };
    use crate::state::v3::keyspace::Keyspace;

    #[test]
    fn nested_operations_are_counted_without_decoding() {
        let inner = TxnRequest {
            compare: vec![Compare::default(); 2],
            failure: vec![RequestOp::default(); 3],
            ..TxnRequest::default()
        };
        let success = vec![RequestOp { request: Some(Operation::Txn(inner)) }; 4];
        let txn = TxnRequest { success, ..TxnRequest::default() }.encode_to_vec();
        assert_eq!(decoding(RpcMethod::Txn, &txn), 24 * ELEMENT_BYTES);
        // Unknown fields of any wire type do not hide the fields after them.
        let unknown = [0x28, 1, 0x2b, 0x2c, 0x2d, 0, 0, 0, 0, 0x29, 0, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(decoding(RpcMethod::Txn, &[&unknown[..], &txn].concat()), 24 * ELEMENT_BYTES);
        assert!(ELEMENT_BYTES >= 2 * size_of::<RequestOp>() + size_of::<ResponseOp>());
    }

    #[test]
    fn deep_nesting_does_not_overflow_the_stack() {
        let message: Vec<u8> = [0x12, 0xff, 0xff, 0x7f, 0x22, 0xff, 0xff, 0x7f].repeat(200_000);
        assert_eq!(decoding(RpcMethod::Txn, &message), MAX_DEPTH as usize * ELEMENT_BYTES);
    }

    #[test]
    fn reader_pins_what_compactions_free_after_it_began() {
        let mut keys = Keyspace::new();
        let put =
            PutRequest { key: "a".into(), value: vec![0; 10_000].into(), ..Default::default() };
        keys.put(&put).unwrap();
        let pinned = PinnedHistory::of(keys.as_image());
        for _ in 0..10 {
            keys.put(&put).unwrap();
        }
        assert_eq!(pinned.key_bytes(keys.as_image()), 0);
        keys.compact(&CompactionRequest { revision: 12, physical: false }).unwrap();
        while keys.sweep(100) {}
        assert!((10_000..11_000).contains(&pinned.key_bytes(keys.as_image())));
        assert_eq!(PinnedHistory::of(keys.as_image()).key_bytes(keys.as_image()), 0);
    }
}
