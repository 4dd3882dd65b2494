//! Streams range responses with very many keys, batch by batch.
//!
//! Reading a million keys at once would block the thread and buffer the whole response per client.
//! A keyspace image is immutable, so keys are read as fast as the client accepts them. gRPC needs
//! the length up front, so it reads the keys twice.

use alloc::vec::Vec;
use core::iter::once;

use bytes::Bytes;
use prost::Message as _;

use super::batches::KeyBatches;
use super::check::has_revision_filter;
use super::cost::PinnedHistory;
use super::{RpcResponse, Status, frame, json};
use crate::base::thresholds::Threshold;
use crate::proto::ResponseHeader;
use crate::proto::kv::{
    DeleteRangeResponse, KeyValue, RangeRequest, RangeResponse, SortOrder, SortTarget,
};
use crate::state::v3::keyspace::{KeyspaceError, KeyspaceImage};

/// The response to a range, or to a deletion with `prev_kv`, that is read and encoded in batches.
#[derive(Clone, Debug)]
pub struct LargeRange {
    header: ResponseHeader,
    count: i64,
    more: bool,
    is_deletion: bool,
    keys: KeyBatches,
    /// The keys that [`Self::measure`] has not reached yet.
    unmeasured: KeyBatches,
    measured_bytes: usize,
}

impl LargeRange {
    /// Returns `None` if the response is short, or if it cannot be [streamed](is_streamable).
    ///
    /// # Errors
    /// The revision cannot be read.
    pub(super) fn begin(
        request: &RangeRequest,
        header: ResponseHeader,
        image: &KeyspaceImage,
    ) -> Result<Option<Self>, KeyspaceError> {
        let thresholds = image.thresholds();
        let max_keys = thresholds.get(Threshold::BufferedRangeKeys);
        let is_short = (1..=max_keys as i64).contains(&request.limit);
        if is_short || !is_streamable(request) {
            return Ok(None);
        }
        let range = Self::new(request, header, image)?;
        Ok(thresholds
            .is_exceeded(Threshold::BufferedRangeKeys, range.keys.remaining)
            .then_some(range))
    }

    /// Starts the response to a [streamable](is_streamable) request that matches at least one key.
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
        let remaining = limit.map_or(all, |limit| limit.min(all));
        let keys = KeyBatches { image: image.clone(), request: request.clone(), remaining };
        let unmeasured = keys.clone();
        Ok(Self {
            header,
            count,
            more: remaining < all,
            is_deletion: false,
            keys,
            unmeasured,
            measured_bytes: 0,
        })
    }

    /// Starts the response to a deletion of `range` at the revision of `header`. Returns `None` if the
    /// deleted keys are already compacted.
    pub(super) fn of_deletion(
        range: RangeRequest,
        header: ResponseHeader,
        image: &KeyspaceImage,
    ) -> Option<Self> {
        let range =
            Self::new(&RangeRequest { revision: header.revision - 1, ..range }, header, image)
                .ok()?;
        (range.count > 0).then_some(Self { is_deletion: true, ..range })
    }

    /// The history that this reader pins.
    pub fn pinned(&self) -> PinnedHistory {
        PinnedHistory::of(&self.keys.image)
    }

    /// Adds the next batch to the gRPC length. Returns false once all keys are measured.
    pub fn measure(&mut self) -> bool {
        let Some(kvs) = self.unmeasured.next() else { return false };
        self.measured_bytes += batch(kvs, self.is_deletion).encoded_len();
        true
    }

    /// Returns the length and the chunks of the gRPC frame. All keys must have been measured.
    ///
    /// # Errors
    /// The response is larger than any client accepts.
    pub fn framed(self) -> Result<(usize, impl Iterator<Item = Bytes> + Send), Status> {
        let prefix = self.head().encode_to_vec();
        let suffix = self.response_suffix().encode_to_vec();
        let len = prefix.len() + self.measured_bytes + suffix.len();
        let head = frame::head(len)?;
        let chunks = self.keys.map(move |kvs| batch(kvs, self.is_deletion).encode_to_vec());
        let chunks = once([&head[..], &prefix].concat()).chain(chunks).chain(once(suffix));
        Ok((head.len() + len, chunks.map(Bytes::from)))
    }

    /// Returns the chunks of the JSON response.
    pub fn json(self) -> impl Iterator<Item = Bytes> + Send {
        let (prefix, suffix) = (self.head().to_json(), json::write(&self.response_suffix()));
        json::splice(
            &prefix,
            self.keys.map(move |kvs| batch(kvs, self.is_deletion).to_json()),
            &suffix,
        )
    }

    /// Returns the fields of the response that precede the keys.
    pub fn head(&self) -> RpcResponse {
        let header = Some(self.header);
        if self.is_deletion {
            return DeleteRangeResponse { header, deleted: self.count, prev_kvs: Vec::new() }
                .into();
        }
        RangeResponse { header, ..RangeResponse::default() }.into()
    }

    fn response_suffix(&self) -> RangeResponse {
        let count = if self.is_deletion { 0 } else { self.count };
        RangeResponse { more: self.more, count, ..RangeResponse::default() }
    }
}

/// Returns whether a range is unfiltered and in key order, so that it can be sent while it is read.
pub(super) fn is_streamable(request: &RangeRequest) -> bool {
    let RangeRequest { range_end, sort_order, sort_target, .. } = request;
    let is_sorted =
        *sort_target == i32::from(SortTarget::Key) && *sort_order != i32::from(SortOrder::Descend);
    !range_end.is_empty() && is_sorted && !request.count_only && !has_revision_filter(request)
}

fn batch(kvs: Vec<KeyValue>, is_deletion: bool) -> RpcResponse {
    if is_deletion {
        return DeleteRangeResponse { prev_kvs: kvs, ..DeleteRangeResponse::default() }.into();
    }
    RangeResponse { kvs, ..RangeResponse::default() }.into()
}

#[cfg(test)]
mod tests {
    use alloc::{format, vec};

    use super::*;
    use crate::api::v3::frame::FrameReader;
    use crate::api::v3::{RpcMethod, RpcResponse};
    use crate::proto::kv::{DeleteRangeRequest, PutRequest};
    use crate::state::v3::keyspace::Keyspace;

    fn keys() -> KeyspaceImage {
        let mut keys = Keyspace::new();
        for number in 0..100 {
            let key = format!("a{number:03}").into();
            let value = vec![b'x'; number * 3].into();
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        keys.delete_range(&DeleteRangeRequest {
            key: "a02".into(),
            range_end: "a03".into(),
            prev_kv: false,
        });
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
        let image = keys();
        let header = ResponseHeader::default();
        let all = request("a", "b");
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
