//! Large answers, written as the client takes them.
//!
//! The keys of a range share the memory of the keyspace. Written as one message, they would take
//! the same memory once more for each client.

use alloc::vec;
use alloc::vec::Vec;

use bytes::{BufMut as _, Bytes, BytesMut};
use prost::Message as _;

use super::frame;
use super::response::RpcResponse;
use super::status::Status;
use crate::proto::kv::{KeyValue, RangeResponse};

/// About how many bytes a piece has. Smaller answers are written at once.
const CHUNK_BYTES: usize = 256 * 1024;

/// An answer in its frame of gRPC.
#[derive(Debug)]
pub enum FramedResponse {
    /// All of it.
    Whole(Bytes),
    /// It is long.
    Pieces(RangeChunks),
}

impl FramedResponse {
    /// Its length in bytes.
    pub fn len(&self) -> usize {
        match self {
            Self::Whole(frame) => frame.len(),
            Self::Pieces(chunks) => chunks.len,
        }
    }

    /// Whether it has no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// The pieces of a range of keys.
#[derive(Debug)]
pub struct RangeChunks {
    /// The length of the whole answer in its frame.
    len: usize,
    /// What comes before the keys.
    prefix: Option<Bytes>,
    kvs: vec::IntoIter<KeyValue>,
    /// What comes after them.
    suffix: Option<RangeResponse>,
}

/// Writes an answer in a frame.
///
/// # Errors
/// It is larger than any client accepts.
pub fn framed(response: RpcResponse) -> Result<FramedResponse, Status> {
    match response {
        RpcResponse::Range(range) if is_long(&range) => {
            RangeChunks::new(range).map(FramedResponse::Pieces)
        }
        response => {
            let mut out = BytesMut::new();
            response.write_frame(&mut out)?;
            Ok(FramedResponse::Whole(out.freeze()))
        }
    }
}

/// Whether the keys and values have more bytes than a piece.
fn is_long(range: &RangeResponse) -> bool {
    let mut bytes = 0;
    range.kvs.iter().any(|kv| {
        bytes += kv.key.len() + kv.value.len();
        bytes > CHUNK_BYTES
    })
}

impl RangeChunks {
    fn new(range: RangeResponse) -> Result<Self, Status> {
        let len = range.encoded_len();
        let head = frame::head(len)?;
        // The fields of a message can be written one after the other.
        let RangeResponse { header, kvs, more, count } = range;
        let mut begin = BytesMut::new();
        begin.put_slice(&head);
        append(&RangeResponse { header, ..RangeResponse::default() }, &mut begin);
        let end = RangeResponse { more, count, ..RangeResponse::default() };
        let len = head.len() + len;
        Ok(Self { len, prefix: Some(begin.freeze()), kvs: kvs.into_iter(), suffix: Some(end) })
    }
}

impl Iterator for RangeChunks {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        if self.prefix.is_some() {
            return self.prefix.take();
        }
        let (mut kvs, mut bytes) = (Vec::new(), 0);
        while bytes < CHUNK_BYTES
            && let Some(kv) = self.kvs.next()
        {
            bytes += kv.key.len() + kv.value.len();
            kvs.push(kv);
        }
        if kvs.is_empty() {
            let mut end = BytesMut::new();
            append(&self.suffix.take()?, &mut end);
            return Some(end.freeze()).filter(|end| !end.is_empty());
        }
        let batch = RangeResponse { kvs, ..RangeResponse::default() };
        let mut chunk = BytesMut::with_capacity(batch.encoded_len());
        append(&batch, &mut chunk);
        Some(chunk.freeze())
    }
}

fn append(batch: &RangeResponse, out: &mut BytesMut) {
    batch.encode(out).expect("the buffer grows");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v3::RpcMethod;
    use crate::api::v3::frame::FrameReader;
    use crate::proto::ResponseHeader;

    fn range(values: &[usize]) -> RpcResponse {
        let kv = |len: &usize| KeyValue { value: vec![7; *len].into(), ..KeyValue::default() };
        let (kvs, header) = (values.iter().map(kv).collect(), Some(ResponseHeader::default()));
        RangeResponse { header, kvs, more: true, count: 9 }.into()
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
