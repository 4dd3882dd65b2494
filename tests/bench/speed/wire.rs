//! Reads gRPC messages and protobuf fields in place. Decoding them would cost the load generator
//! about as much CPU as encoding them costs the server.

use std::io;

/// The compression flag and the length.
const PREFIX_BYTES: usize = 5;

/// Splits the bytes of a stream into gRPC messages.
#[derive(Default)]
pub(crate) struct MessageReader {
    /// The received prefix of an incomplete message.
    partial: Vec<u8>,
}

impl MessageReader {
    /// Reports each message that `chunk` completes. Only a message that spans chunks is copied.
    pub(crate) fn feed(
        &mut self,
        mut chunk: &[u8],
        mut on_message: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        while !chunk.is_empty() {
            if self.partial.is_empty()
                && let Some((whole, rest)) = chunk.split_at_checked(framed_length(chunk))
            {
                on_message(&whole[PREFIX_BYTES..])?;
                chunk = rest;
                continue;
            }
            let missing = framed_length(&self.partial) - self.partial.len();
            let (head, rest) = chunk.split_at(missing.min(chunk.len()));
            self.partial.extend_from_slice(head);
            chunk = rest;
            if self.partial.len() == framed_length(&self.partial) {
                on_message(&self.partial[PREFIX_BYTES..])?;
                self.partial.clear();
            }
        }
        Ok(())
    }
}

/// The length of the first message with its prefix, or of the prefix while that is incomplete.
fn framed_length(bytes: &[u8]) -> usize {
    let prefix = bytes.first_chunk::<PREFIX_BYTES>();
    PREFIX_BYTES + prefix.map_or(0, |[_, length @ ..]| u32::from_be_bytes(*length) as usize)
}

/// The field numbers that the benchmark reads, from etcd's `rpc.proto` and `kv.proto`.
pub(crate) mod field {
    pub(crate) const HEADER: u64 = 1;
    pub(crate) const HEADER_MEMBER_ID: u64 = 2;
    pub(crate) const HEADER_REVISION: u64 = 3;
    pub(crate) const RANGE_KVS: u64 = 2;
    pub(crate) const RANGE_COUNT: u64 = 4;
    pub(crate) const TXN_SUCCEEDED: u64 = 2;
    pub(crate) const STATUS_LEADER: u64 = 4;
    pub(crate) const LEASE_TTL: u64 = 3;
    pub(crate) const WATCH_CREATED: u64 = 3;
    pub(crate) const WATCH_CANCELED: u64 = 4;
    pub(crate) const WATCH_EVENTS: u64 = 11;
    pub(crate) const EVENT_KV: u64 = 2;
    pub(crate) const EVENT_PREV_KV: u64 = 3;
    pub(crate) const KV_MOD_REVISION: u64 = 3;
}

/// The value of an integer or boolean field, or 0 if it is absent.
pub(crate) fn integer(message: &[u8], field: u64) -> i64 {
    fields(message).find(|it| it.0 == field).map_or(0, |(_, value, _)| value.cast_signed())
}

/// The occurrences of a repeated message field.
pub(crate) fn repeated(message: &[u8], field: u64) -> impl Iterator<Item = &[u8]> {
    fields(message).filter(move |it| it.0 == field).map(|(_, _, bytes)| bytes)
}

/// A message field, which is empty if it is absent.
pub(crate) fn nested(message: &[u8], field: u64) -> &[u8] {
    repeated(message, field).next().unwrap_or_default()
}

/// The revision in a response's header.
pub(crate) fn revision(response: &[u8]) -> i64 {
    integer(nested(response, field::HEADER), field::HEADER_REVISION)
}

/// Checks the response to the creation of a watch.
pub(crate) fn check_watch_created(response: &[u8]) -> io::Result<()> {
    let [created, canceled] =
        [field::WATCH_CREATED, field::WATCH_CANCELED].map(|flag| integer(response, flag) != 0);
    ensure(created && !canceled, "a watch was refused")
}

/// Fails with `problem` unless a response is as expected.
pub(crate) fn ensure(is_expected: bool, problem: &str) -> io::Result<()> {
    if is_expected { Ok(()) } else { Err(io::Error::other(problem)) }
}

/// The number, varint and payload of each field. The v3 API has only varints and length-delimited
/// fields.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (u64, u64, &[u8])> {
    const LENGTH_DELIMITED: u64 = 2;
    std::iter::from_fn(move || {
        let key = take_varint(&mut message)?;
        let value = take_varint(&mut message)?;
        let length = if key & 7 == LENGTH_DELIMITED { value as usize } else { 0 };
        Some((key >> 3, value, message.split_off(..length)?))
    })
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}
