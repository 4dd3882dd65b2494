//! Streams range responses with very many keys, batch by batch.
//!
//! Reading a million keys at once would block the thread and buffer the whole response per client.
//! A keyspace image is immutable, so keys are read as fast as the client accepts them. gRPC needs
//! the length up front, so it reads the keys twice.

use alloc::vec::Vec;

use bytes::Bytes;

use super::check::has_revision_filter;
use super::cost::PinnedHistory;
use super::pull::{MessageFormat, PulledResponse, SlicedRead};
use super::{RpcResponse, Status};
use crate::base::thresholds::Threshold;
use crate::proto::ResponseHeader;
use crate::proto::kv::{DeleteRangeResponse, RangeRequest, RangeResponse, SortOrder, SortTarget};
use crate::state::v3::keyspace::{KeyspaceError, KeyspaceImage};

/// The response to a range, or to a deletion with `prev_kv`, that is read and encoded in batches.
#[derive(Clone, Debug)]
pub struct LargeRange(pub(super) SlicedRead);

impl From<LargeRange> for SlicedRead {
    fn from(range: LargeRange) -> Self {
        range.0
    }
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
        let is_large =
            thresholds.is_exceeded(Threshold::BufferedRangeKeys, count(request, image)? as usize);
        is_large.then(|| Self::new(request, header, image)).transpose()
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
        let head = RangeResponse { header: Some(header), ..RangeResponse::default() };
        SlicedRead::of_range(head.into(), request.clone(), image.clone()).map(Self)
    }

    /// Starts the response to a deletion of `range` at the revision of `header`. Returns `None` if the
    /// deleted keys are already compacted.
    pub(super) fn of_deletion(
        range: RangeRequest,
        header: ResponseHeader,
        image: &KeyspaceImage,
    ) -> Option<Self> {
        let range = RangeRequest { revision: header.revision - 1, ..range };
        let deleted = count(&range, image).ok().filter(|count| *count > 0)?;
        let head = DeleteRangeResponse { header: Some(header), deleted, prev_kvs: Vec::new() };
        SlicedRead::of_range(head.into(), range, image.clone()).ok().map(Self)
    }

    /// The history that this reader pins.
    pub fn pinned(&self) -> PinnedHistory {
        PinnedHistory::of(&self.0.image)
    }

    /// Adds the next batch to the gRPC length. Returns false once all keys are measured.
    pub fn measure(&mut self) -> bool {
        self.0.prepare() == Ok(false)
    }

    /// Returns the length and the chunks of the gRPC frame. All keys must have been measured.
    ///
    /// # Errors
    /// The response is larger than any client accepts.
    pub fn framed(self) -> Result<(usize, impl Iterator<Item = Bytes> + Send), Status> {
        let response = self.into_response(MessageFormat::Grpc)?;
        Ok((response.unsent().unwrap_or(0), chunks(response)))
    }

    /// Returns the chunks of the JSON response.
    pub fn json(self) -> impl Iterator<Item = Bytes> + Send {
        core::iter::once_with(|| self.into_response(MessageFormat::Json)).flatten().flat_map(chunks)
    }

    /// Returns the fields of the response that precede the keys.
    pub fn head(&self) -> RpcResponse {
        self.0.head().clone()
    }

    fn into_response(mut self, format: MessageFormat) -> Result<PulledResponse, Status> {
        while self.measure() {}
        PulledResponse::of_read(self.0, format)
    }
}

/// Returns whether a range is unfiltered and in key order, so that it can be sent while it is read.
pub(super) fn is_streamable(request: &RangeRequest) -> bool {
    let RangeRequest { range_end, sort_order, sort_target, .. } = request;
    let is_sorted =
        *sort_target == i32::from(SortTarget::Key) && *sort_order != i32::from(SortOrder::Descend);
    !range_end.is_empty() && is_sorted && !request.count_only && !has_revision_filter(request)
}

fn count(request: &RangeRequest, image: &KeyspaceImage) -> Result<i64, KeyspaceError> {
    Ok(image.range(&RangeRequest { count_only: true, ..request.clone() })?.count)
}

/// A message that has begun cannot fail.
fn chunks(mut response: PulledResponse) -> impl Iterator<Item = Bytes> {
    core::iter::from_fn(move || response.next_chunk()).flatten().filter(|chunk| !chunk.is_empty())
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
