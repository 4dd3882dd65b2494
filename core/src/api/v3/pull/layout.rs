//! Splits a response into the parts that are encoded one after the other.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::{self, Vec};

use bytes::Bytes;
use prost::Message as _;

use super::encoder::Field::{self, Repeated, Single};
use crate::api::v3::RpcResponse;
use crate::proto::kv::{Event, KeyValue, OpResponse, RangeResponse};
use crate::state::v3::keyspace::scan::{RangeScan, field_len};
use crate::state::v3::keyspace::watch::DeferredEvents;

pub(super) enum Part {
    /// The beginning of a nested message, with the length of its protobuf encoding.
    Open(Field, usize),
    Close,
    /// An encoded message, whose fields belong to the current one.
    Fields(Bytes),
    Keys(Field, Vec<KeyValue>),
    Events(Vec<Event>),
    /// Keys that are still to be read.
    Scan(Field, Box<RangeScan>),
    /// This many events that are still to be read.
    History(Box<DeferredEvents>, usize),
}

pub(super) struct Layout {
    pub(super) parts: VecDeque<Part>,
    /// The length of the protobuf encoding.
    pub(super) len: usize,
    scans: vec::IntoIter<Option<RangeScan>>,
    is_json: bool,
}

/// Whether a response is of a kind that carries keys and values of the store.
pub const fn has_keys(response: &RpcResponse) -> bool {
    use RpcResponse::{DeleteRange, Leader, Put, Range, RangeStream, Txn, Watch};
    matches!(
        response,
        Range(_) | Put(_) | DeleteRange(_) | Txn(_) | Watch(_) | Leader(_) | RangeStream(_)
    )
}

impl Layout {
    /// Unless `scans` is empty, it has the keys of each range, put and deletion, in order.
    pub(super) fn new(response: RpcResponse, scans: Vec<Option<RangeScan>>, is_json: bool) -> Self {
        let mut layout = Self { parts: VecDeque::new(), len: 0, scans: scans.into_iter(), is_json };
        layout.add(response);
        layout
    }

    fn add(&mut self, mut response: RpcResponse) {
        use core::mem::take;
        let (field, kvs) = match &mut response {
            RpcResponse::Put(it) => (Single(2, "prev_kv"), Vec::from_iter(it.prev_kv.take())),
            RpcResponse::DeleteRange(it) => (Repeated(3, "prev_kvs"), take(&mut it.prev_kvs)),
            RpcResponse::Leader(it) => (Single(2, "kv"), Vec::from_iter(it.kv.take())),
            RpcResponse::Range(it) => return self.add_range(take(it)),
            RpcResponse::RangeStream(it) => {
                let Some(range) = it.range_response.take() else { return };
                return self.nest(Single(1, "range_response"), |layout| layout.add_range(range));
            }
            RpcResponse::Txn(it) => {
                let operations = take(&mut it.responses);
                self.add_fields(&response);
                for operation in operations {
                    self.nest(Repeated(3, "responses"), |it| it.add_operation(operation.response));
                }
                return;
            }
            RpcResponse::Watch(it) => {
                let events = take(&mut it.events);
                self.add_fields(&response);
                self.len += events.iter().map(|it| field_len(it.encoded_len())).sum::<usize>();
                return self.parts.push_back(Part::Events(events));
            }
            _ => return self.add_fields(&response),
        };
        self.add_fields(&response);
        self.add_keys(field, kvs);
    }

    fn add_operation(&mut self, operation: Option<OpResponse>) {
        let (field, response) = match operation {
            Some(OpResponse::Range(it)) => (Single(1, "response_range"), it.into()),
            Some(OpResponse::Put(it)) => (Single(2, "response_put"), it.into()),
            Some(OpResponse::DeleteRange(it)) => (Single(3, "response_delete_range"), it.into()),
            Some(OpResponse::Txn(it)) => (Single(4, "response_txn"), it.into()),
            None => return,
        };
        self.nest(field, |layout| layout.add(response));
    }

    fn add_range(&mut self, range: RangeResponse) {
        let RangeResponse { header, kvs, mut more, mut count } = range;
        if let [Some(scan), ..] = self.scans.as_slice() {
            (more, count) = (scan.has_more(), scan.count.unwrap_or(count));
        }
        self.add_fields(&RangeResponse { header, ..RangeResponse::default() }.into());
        self.add_keys(Repeated(2, "kvs"), kvs);
        self.add_fields(&RangeResponse { more, count, ..RangeResponse::default() }.into());
    }

    fn add_keys(&mut self, field: Field, kvs: Vec<KeyValue>) {
        let (len, part) = match self.scans.next().flatten() {
            Some(scan) => (scan.len, Part::Scan(field, Box::new(scan))),
            None => {
                (kvs.iter().map(|kv| field_len(kv.encoded_len())).sum(), Part::Keys(field, kvs))
            }
        };
        self.len += len;
        self.parts.extend((len > 0).then_some(part));
    }

    fn add_fields(&mut self, message: &RpcResponse) {
        self.len += message.encoded_len();
        // The buffer of a JSON writer has spare room.
        let encoded =
            if self.is_json { message.to_json().to_vec() } else { message.encode_to_vec() };
        self.parts.push_back(Part::Fields(encoded.into()));
    }

    fn nest(&mut self, field: Field, add: impl FnOnce(&mut Self)) {
        let (at, before) = (self.parts.len(), core::mem::take(&mut self.len));
        self.parts.push_back(Part::Open(field, 0));
        add(self);
        self.parts[at] = Part::Open(field, self.len);
        self.parts.push_back(Part::Close);
        self.len = before + field_len(self.len);
    }
}
