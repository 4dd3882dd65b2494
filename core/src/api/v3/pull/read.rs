//! Prepares the response to a read in slices: evaluates its compares, and measures its ranges.

use alloc::vec::Vec;
use core::fmt;

use crate::api::v3::{GrpcCode, RpcResponse, Status};
use crate::base::thresholds::Threshold;
use crate::proto::ResponseHeader;
use crate::proto::kv::{
    OpResponse, Operation, RangeRequest, RangeResponse, RangeStreamResponse, ResponseOp,
    TxnRequest, TxnResponse,
};
use crate::state::v3::keyspace::scan::{
    CompareScan, KV_OVERHEAD_BYTES, RangeScan, Slice, held_bytes,
};
use crate::state::v3::keyspace::{KeyspaceError, KeyspaceImage};

/// A response whose keys are still to be read from one version of the store.
#[derive(Clone)]
pub struct SlicedRead {
    pub(in crate::api::v3) image: KeyspaceImage,
    pub(super) head: RpcResponse,
    /// For each range, put and deletion in `head`: the scan of its keys, if it returns any.
    pub(super) scans: Vec<Option<RangeScan>>,
    /// A read-only transaction whose branch is not known yet.
    undecided: Option<(TxnRequest, CompareScan)>,
    /// The number of measured scans, and the memory of their sorts.
    measured: usize,
    sorted_bytes: usize,
    is_write: bool,
}

/// The error for a write that has succeeded, if the keys that it returns cannot be read.
pub fn lost_response() -> Status {
    let text = "etcdserver: the write was applied, but its response cannot be read";
    Status::new(GrpcCode::Unavailable, text)
}

impl SlicedRead {
    const fn new(head: RpcResponse, scans: Vec<Option<RangeScan>>, image: KeyspaceImage) -> Self {
        Self { image, head, scans, undecided: None, measured: 0, sorted_bytes: 0, is_write: false }
    }

    /// Reads the keys of `request` for the response `head`.
    pub(in crate::api::v3) fn of_range(
        head: RpcResponse,
        request: RangeRequest,
        image: KeyspaceImage,
    ) -> Result<Self, KeyspaceError> {
        Ok(Self::new(head, [Some(RangeScan::new(request, &image)?)].into(), image))
    }

    /// Reads a transaction whose operations are all ranges.
    pub(in crate::api::v3) fn of_txn(
        header: Option<ResponseHeader>,
        request: TxnRequest,
        image: KeyspaceImage,
    ) -> Self {
        let head = TxnResponse { header, ..TxnResponse::default() }.into();
        Self {
            undecided: Some((request, CompareScan::default())),
            ..Self::new(head, Vec::new(), image)
        }
    }

    pub(in crate::api::v3) fn of_write(
        head: RpcResponse,
        scans: Vec<Option<RangeScan>>,
        image: KeyspaceImage,
    ) -> Self {
        Self { is_write: true, ..Self::new(head, scans, image) }
    }

    /// The response without its keys.
    pub const fn head(&self) -> &RpcResponse {
        &self.head
    }

    /// Whether this is the response to a write, which no later error undoes.
    pub const fn is_write(&self) -> bool {
        self.is_write
    }

    /// The memory of the sorts so far.
    pub fn sort_bytes(&self) -> usize {
        let current = self.scans.get(self.measured).and_then(Option::as_ref);
        self.sorted_bytes + current.map_or(0, RangeScan::sort_bytes)
    }

    /// Frees that memory, and begins the sorts again.
    pub fn restart(&mut self) {
        self.scans.iter_mut().flatten().for_each(RangeScan::restart);
        (self.measured, self.sorted_bytes) = (0, 0);
    }

    /// Does one slice of work, which may wait for the disk. Returns whether the response can be sent.
    ///
    /// # Errors
    /// A revision in a transaction cannot be read, or an election has no leader.
    pub fn prepare(&mut self) -> Result<bool, Status> {
        let slice = &mut Slice::new(&self.image);
        if let Some((request, compares)) = &mut self.undecided {
            let Some(succeeded) = compares.evaluate(&request.compare, &self.image, slice) else {
                return Ok(false);
            };
            self.choose_branch(succeeded)?;
        }
        while let Some(scan) = self.scans.get_mut(self.measured) {
            if scan.as_mut().is_some_and(|scan| !scan.measure(&self.image, slice)) {
                return Ok(false);
            }
            (self.measured, self.sorted_bytes) = (self.measured + 1, self.sort_bytes());
        }
        match (&self.head, &self.scans[..]) {
            (RpcResponse::Leader(_), [Some(scan)]) if scan.len == 0 => {
                Err(Status::NO_ELECTED_LEADER)
            }
            _ => Ok(true),
        }
    }

    fn choose_branch(&mut self, succeeded: bool) -> Result<(), KeyspaceError> {
        let (Some((request, _)), RpcResponse::Txn(head)) = (self.undecided.take(), &mut self.head)
        else {
            unreachable!("only a transaction has compares")
        };
        head.succeeded = succeeded;
        let header = Some(ResponseHeader { revision: self.image.revision(), ..Default::default() });
        for operation in if succeeded { request.success } else { request.failure } {
            if let Some(Operation::Range(range)) = operation.request {
                self.scans.push(Some(RangeScan::in_txn(range, &self.image)?));
                let range = RangeResponse { header, ..RangeResponse::default() };
                head.responses.push(ResponseOp { response: Some(OpResponse::Range(range)) });
            }
        }
        Ok(())
    }

    /// Whether [`next_batch`](Self::next_batch) has returned the last one.
    pub(in crate::api::v3) const fn is_exhausted(&self) -> bool {
        self.scans.is_empty()
    }

    /// Builds the next message of a `RangeStream`, or returns `None` if that takes another slice. As in
    /// etcd, only the last one has the header, `count` and `more`.
    pub(in crate::api::v3) fn next_batch(&mut self, allowance: usize) -> Option<RpcResponse> {
        let (Ok(true), RpcResponse::Range(head), [Some(scan)]) =
            (self.prepare(), &self.head, &mut self.scans[..])
        else {
            return None;
        };
        let (mut len, mut held) = (0, 0);
        let kvs = scan.take(&self.image, &mut Slice::new(&self.image), |key, value| {
            len += key + value + KV_OVERHEAD_BYTES;
            held += held_bytes(key, value);
            held < allowance && !self.image.thresholds().is_reached(Threshold::RangeBatchBytes, len)
        });
        let mut batch = RangeResponse { kvs, ..RangeResponse::default() };
        if scan.remaining() == 0 {
            (batch.header, batch.more, batch.count) =
                (head.header, scan.has_more(), scan.count.unwrap_or(0));
            self.scans.clear();
        } else if batch.kvs.is_empty() {
            return None;
        }
        Some(RangeStreamResponse { range_response: Some(batch) }.into())
    }
}

impl fmt::Debug for SlicedRead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SlicedRead").field("head", &self.head).finish_non_exhaustive()
    }
}
