//! Answers with very many keys, read and written in parts.
//!
//! To read a million keys at once would stop everything else on this thread, and take the memory of
//! the whole answer for each client. The keyspace never changes under a reader, so the keys are read
//! as the client takes them. gRPC wants to know the length first, so there they are read twice.

use bytes::{BufMut as _, Bytes, BytesMut};
use prost::Message as _;

use super::batches::KeyBatches;
use super::cost::PinnedHistory;
use super::{Status, frame, json};
use crate::proto::ResponseHeader;
use crate::proto::kv::{RangeRequest, RangeResponse, SortOrder, SortTarget};
use crate::state::v3::keyspace::{KeyspaceError, KeyspaceImage};

/// Answers with more keys are read in parts.
const MAX_BUFFERED_KEYS: usize = if cfg!(test) { 5 } else { 2000 };

/// The answer to a read of very many keys.
#[derive(Clone, Debug)]
pub struct LargeRange {
    header: ResponseHeader,
    count: i64,
    more: bool,
    keys: KeyBatches,
    /// How many bytes the keys have that were measured, and those that are left to be.
    measured: (usize, KeyBatches),
}

impl LargeRange {
    /// Whether the answer to a request may have very many keys, and can be read in parts.
    fn may_be_large(request: &RangeRequest) -> bool {
        let is_short = (1..=MAX_BUFFERED_KEYS as i64).contains(&request.limit);
        !is_short && is_streamable(request)
    }

    /// `None` if the answer is short, or if all keys must be known before the first can be sent.
    ///
    /// # Errors
    /// The revision cannot be read.
    pub(super) fn begin(
        request: &RangeRequest,
        header: ResponseHeader,
        image: &KeyspaceImage,
    ) -> Result<Option<Self>, KeyspaceError> {
        if !Self::may_be_large(request) {
            return Ok(None);
        }
        let range = Self::new(request, header, image)?;
        Ok(Some(range).filter(|range| range.keys.remaining() > MAX_BUFFERED_KEYS))
    }

    /// The response to a request for at least one key, [in order](is_streamable).
    ///
    /// # Errors
    /// The revision cannot be read.
    pub(super) fn new(
        request: &RangeRequest,
        header: ResponseHeader,
        image: &KeyspaceImage,
    ) -> Result<Self, KeyspaceError> {
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        let counting = RangeRequest { count_only: true, ..request.clone() };
        let count = image.range(&counting)?.count;
        let all = usize::try_from(count).unwrap_or_default();
        let left = limit.map_or(all, |limit| limit.min(all));
        let keys = KeyBatches::new(image.clone(), request.clone(), left);
        let measured = (0, keys.clone());
        Ok(Self { header, count, more: left < all, keys, measured })
    }

    /// The history that this reader pins.
    pub fn pinned(&self) -> PinnedHistory {
        PinnedHistory::of(self.keys.image())
    }

    /// Measures the next part for gRPC. Returns whether more are left.
    pub fn measure(&mut self) -> bool {
        let (bytes, keys) = &mut self.measured;
        match keys.next() {
            Some(kvs) => {
                *bytes += RangeResponse { kvs, ..RangeResponse::default() }.encoded_len();
                true
            }
            None => false,
        }
    }

    /// The answer in its frame of gRPC, and its length. All of it must be measured.
    ///
    /// # Errors
    /// It is larger than any client accepts.
    pub fn framed(self) -> Result<(usize, impl Iterator<Item = Bytes> + Send), Status> {
        let (begin, end) = (self.response_prefix(), self.response_suffix());
        let len = begin.encoded_len() + self.measured.0 + end.encoded_len();
        let head = frame::head(len)?;
        let mut first = BytesMut::from(&head[..]);
        append(&begin, &mut first);
        let chunks = self.keys.map(|kvs| {
            let batch = RangeResponse { kvs, ..RangeResponse::default() };
            let mut out = BytesMut::with_capacity(batch.encoded_len());
            append(&batch, &mut out);
            out.freeze()
        });
        let mut last = BytesMut::new();
        append(&end, &mut last);
        Ok((head.len() + len, [first.freeze()].into_iter().chain(chunks).chain([last.freeze()])))
    }

    /// The answer in JSON.
    pub fn json(self) -> impl Iterator<Item = Bytes> + Send {
        const BEGIN: &[u8] = b"{\"kvs\":[";
        const END: &[u8] = b"]}";
        let (begin, end) = (self.response_prefix(), self.response_suffix());
        let (begin, end) = (json::write(&begin), json::write(&end));
        let mut first = BytesMut::from(&begin[..begin.len() - 1]);
        first.put_slice(b",");
        first.put_slice(&BEGIN[1..]);
        let mut is_first = true;
        let chunks = self.keys.map(move |kvs| {
            let batch = json::write(&RangeResponse { kvs, ..RangeResponse::default() });
            let kvs = &batch[BEGIN.len()..batch.len() - END.len()];
            let mut out = BytesMut::with_capacity(kvs.len() + 1);
            if !core::mem::take(&mut is_first) {
                out.put_slice(b",");
            }
            out.put_slice(kvs);
            out.freeze()
        });
        let mut last = BytesMut::from(&b"],"[..]);
        last.put_slice(&end[1..]);
        [first.freeze()].into_iter().chain(chunks).chain([last.freeze()])
    }

    fn response_prefix(&self) -> RangeResponse {
        RangeResponse { header: Some(self.header), ..RangeResponse::default() }
    }

    fn response_suffix(&self) -> RangeResponse {
        RangeResponse { more: self.more, count: self.count, ..RangeResponse::default() }
    }
}

/// Whether the keys are asked for in their order and without filters, so that the first ones can be
/// sent before the last are read.
pub(super) fn is_streamable(request: &RangeRequest) -> bool {
    let RangeRequest { range_end, sort_order, sort_target, .. } = request;
    let is_sorted =
        *sort_target == i32::from(SortTarget::Key) && *sort_order != i32::from(SortOrder::Descend);
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    !range_end.is_empty() && is_sorted && !request.count_only && filters == [0; 4]
}

fn append(batch: &RangeResponse, out: &mut BytesMut) {
    batch.encode(out).expect("the buffer grows");
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use alloc::{format, vec};

    use super::*;
    use crate::api::v3::frame::FrameReader;
    use crate::api::v3::{RpcMethod, RpcResponse};
    use crate::proto::kv::{DeleteRangeRequest, PutRequest};
    use crate::state::v3::keyspace::Keyspace;

    fn keys() -> KeyspaceImage {
        let mut keys = Keyspace::new();
        for number in 0..100 {
            let (key, value) = (format!("a{number:03}").into(), vec![b'x'; number * 3].into());
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        let (key, range_end) = ("a02".into(), "a03".into());
        keys.delete_range(&DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() });
        keys.image()
    }

    fn request(key: &'static str, range_end: &'static str) -> RangeRequest {
        RangeRequest { key: key.into(), range_end: range_end.into(), ..RangeRequest::default() }
    }

    #[test]
    fn concatenated_chunks_equal_the_range_response() {
        let image = keys();
        let header = ResponseHeader { revision: 102, ..ResponseHeader::default() };
        let all = request("a", "b");
        for request in [
            all.clone(),
            request("\0", "\0"),
            RangeRequest { limit: 30, ..all.clone() },
            RangeRequest { limit: 90, ..all.clone() },
            RangeRequest { revision: 50, ..all.clone() },
            RangeRequest { keys_only: true, sort_order: 1, ..all },
        ] {
            let expected = RangeResponse { header: Some(header), ..image.range(&request).unwrap() };
            let expected = RpcResponse::from(expected);
            let mut range = LargeRange::begin(&request, header, &image).unwrap().unwrap();
            let json: Vec<Bytes> = range.clone().json().collect();
            assert_eq!(json.concat(), expected.to_json(), "{request:?}");
            while range.measure() {}
            let (len, chunks) = range.framed().unwrap();
            let chunks: Vec<Bytes> = chunks.collect();
            assert!(chunks.len() > 4, "{}", chunks.len());
            let mut frame = Bytes::from(chunks.concat());
            assert_eq!(frame.len(), len);
            let message = FrameReader::new(usize::MAX).read(&mut frame).unwrap().unwrap();
            assert_eq!(RpcResponse::decode(RpcMethod::Range, message), Ok(expected), "{request:?}");
        }
    }

    #[test]
    fn short_sorted_or_filtered_ranges_are_not_streamed() {
        let (image, header, all) = (keys(), ResponseHeader::default(), request("a", "b"));
        for request in [
            request("a", ""),
            request("a", "a005"),
            RangeRequest { limit: 5, ..all.clone() },
            RangeRequest { count_only: true, ..all.clone() },
            RangeRequest { sort_order: 2, ..all.clone() },
            RangeRequest { sort_target: 1, ..all.clone() },
            RangeRequest { min_mod_revision: 1, ..all.clone() },
        ] {
            assert!(LargeRange::begin(&request, header, &image).unwrap().is_none(), "{request:?}");
        }
        let future = RangeRequest { revision: 1000, ..all };
        assert_eq!(
            LargeRange::begin(&future, header, &image).unwrap_err(),
            KeyspaceError::FutureRevision
        );
    }
}
