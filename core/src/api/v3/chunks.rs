//! Encodes large gRPC responses in chunks, as fast as the client reads them.
//!
//! A range's keys share the keyspace's memory. Encoding them at once would copy them per client.

use alloc::vec;
use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};
use prost::Message as _;

use super::frame;
use super::response::RpcResponse;
use super::status::Status;
use crate::base::thresholds::{Threshold, Thresholds};
use crate::proto::kv::{KeyValue, RangeResponse};

/// A response in its gRPC frame.
#[derive(Debug)]
pub enum FramedResponse {
    /// The complete frame.
    Whole(Bytes),
    /// The frame of a large range, encoded lazily.
    Pieces(RangeChunks),
}

impl FramedResponse {
    /// Returns the frame's length in bytes.
    pub fn len(&self) -> usize {
        match self {
            Self::Whole(frame) => frame.len(),
            Self::Pieces(chunks) => chunks.len,
        }
    }

    /// Returns whether the frame has no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// An iterator over the chunks of a framed range response.
#[derive(Debug)]
pub struct RangeChunks {
    /// The length of the whole frame.
    len: usize,
    /// The frame prefix and the response header.
    prefix: Option<Bytes>,
    kvs: vec::IntoIter<KeyValue>,
    /// The fields after the keys.
    suffix: Option<RangeResponse>,
    chunk_bytes: usize,
}

/// Encodes a response in a gRPC frame.
///
/// # Errors
/// The response is larger than any client accepts.
pub fn framed(response: RpcResponse) -> Result<FramedResponse, Status> {
    Thresholds::DEFAULT.frame_response(response)
}

impl Thresholds {
    /// Like [`framed`], with these thresholds.
    ///
    /// # Errors
    /// The response is larger than any client accepts.
    pub fn frame_response(&self, response: RpcResponse) -> Result<FramedResponse, Status> {
        match response {
            RpcResponse::Range(range) if is_long(&range, self) => {
                let chunk_bytes = self.get(Threshold::ResponseChunkBytes);
                RangeChunks::new(range, chunk_bytes).map(FramedResponse::Pieces)
            }
            response => {
                let mut out = BytesMut::new();
                response.write_frame(&mut out)?;
                Ok(FramedResponse::Whole(out.freeze()))
            }
        }
    }
}

fn is_long(range: &RangeResponse, thresholds: &Thresholds) -> bool {
    let mut bytes = 0;
    range.kvs.iter().any(|kv| {
        bytes += kv.key.len() + kv.value.len();
        thresholds.is_exceeded(Threshold::ResponseChunkBytes, bytes)
    })
}

impl RangeChunks {
    fn new(range: RangeResponse, chunk_bytes: usize) -> Result<Self, Status> {
        let len = range.encoded_len();
        let head = frame::head(len)?;
        // Concatenated protobuf messages decode as one merged message.
        let RangeResponse { header, kvs, more, count } = range;
        let header = RangeResponse { header, ..RangeResponse::default() }.encode_to_vec();
        let prefix = Some([&head[..], &header].concat().into());
        let suffix = Some(RangeResponse { more, count, ..RangeResponse::default() });
        Ok(Self { len: head.len() + len, prefix, kvs: kvs.into_iter(), suffix, chunk_bytes })
    }
}

impl Iterator for RangeChunks {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        if self.prefix.is_some() {
            return self.prefix.take();
        }
        let mut kvs = Vec::new();
        let mut bytes = 0;
        while bytes < self.chunk_bytes
            && let Some(kv) = self.kvs.next()
        {
            bytes += kv.key.len() + kv.value.len();
            kvs.push(kv);
        }
        let batch = if kvs.is_empty() {
            self.suffix.take()?
        } else {
            RangeResponse { kvs, ..RangeResponse::default() }
        };
        Some(Bytes::from(batch.encode_to_vec())).filter(|chunk| !chunk.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v3::RpcMethod;
    use crate::api::v3::frame::FrameReader;
    use crate::proto::ResponseHeader;

    const CHUNK_BYTES: usize = Threshold::ResponseChunkBytes.default_value();

    fn range(values: &[usize]) -> RpcResponse {
        let kv = |len: &usize| KeyValue { value: vec![7; *len].into(), ..KeyValue::default() };
        let kvs = values.iter().map(kv).collect();
        RangeResponse { header: Some(ResponseHeader::default()), kvs, more: true, count: 9 }.into()
    }

    #[test]
    fn concatenated_chunks_equal_the_long_response() {
        let long = CHUNK_BYTES + 1;
        for values in [
            &[long][..],
            &[CHUNK_BYTES, 1],
            &[1, long, 0, CHUNK_BYTES, CHUNK_BYTES, 5],
            &[100_000; 9],
        ] {
            let framed = framed(range(values)).unwrap();
            let len = framed.len();
            let FramedResponse::Pieces(chunks) = framed else {
                panic!("{values:?} is written at once");
            };
            let chunks: Vec<Bytes> = chunks.collect();
            assert!(chunks.len() >= 3 && chunks.iter().all(|chunk| chunk.len() < 2 * long + 100));
            let mut frame = Bytes::from(chunks.concat());
            assert_eq!(frame.len(), len);
            let message = FrameReader::new(usize::MAX).read(&mut frame).unwrap().unwrap();
            assert!(frame.is_empty());
            assert_eq!(RpcResponse::decode(RpcMethod::Range, message), Ok(range(values)));
        }
        assert!(matches!(framed(range(&[CHUNK_BYTES])), Ok(FramedResponse::Whole(_))));
    }
}
