//! Fuzzes the decoders of the peer protocol: messages, entries, streams, offers and JSON responses.

use bytes::Bytes;
use quorate_core::base::http::CallResponse;
use quorate_core::base::id::MemberId;
use quorate_core::peer::message::{PeerFrame, decode_message, encode_message};
use quorate_core::peer::snapshot::SnapshotDecoder;
use quorate_core::peer::state::{
    decode_entry, decode_hard_state, decode_snapshot, encode_entry, encode_hard_state,
    encode_snapshot,
};
use quorate_core::peer::stream::{MessageStreamDecoder, MsgAppStreamDecoder};
use quorate_core::peer::{hash, offered_bytes};
use quorate_core::state::cluster::json;
use quorate_core::state::entry::check::reencode;
use quorate_core::state::entry::conf_change::ConfChange;
use quorate_core::state::entry::error::WireError;
use quorate_core::state::v2::store::Command;

use crate::memory::with_alloc_limit;

/// The first byte selects the decoder. For a stream, the second byte is the chunk size.
pub fn run(input: &[u8]) {
    let [kind, rest @ ..] = input else { return };
    let data = Bytes::copy_from_slice(rest);
    match kind % 10 {
        0 => check_message(data),
        1 => assert_round_trip(data, decode_entry, encode_entry),
        2 => assert_round_trip(data, decode_hard_state, encode_hard_state),
        3 => assert_round_trip(data, decode_snapshot, encode_snapshot),
        4 => assert_round_trip(data, ConfChange::decode, ConfChange::encode),
        5 => check_command(data),
        6 => {
            let mut decoder = MsgAppStreamDecoder::new(MemberId(1), MemberId(2));
            check_stream(rest, |chunk| {
                decoder.push(chunk);
                decoder.decode()
            });
        }
        7 => {
            let mut decoder = MessageStreamDecoder::new();
            check_stream(rest, |chunk| {
                decoder.push(chunk);
                decoder.decode()
            });
        }
        8 => {
            let mut decoder = SnapshotDecoder::new();
            with_alloc_limit(rest.len(), || {
                for chunk in chunks(rest) {
                    decoder.push(chunk);
                }
            });
            // The body may end anywhere.
            drop(decoder.finish());
        }
        _ => {
            check_members(rest);
            check_hash(&data);
            assert_ne!(with_alloc_limit(rest.len(), || offered_bytes(rest)), Some(0));
        }
    }
}

fn assert_round_trip<T: PartialEq + std::fmt::Debug, E: std::fmt::Debug>(
    data: Bytes,
    decode: impl Fn(Bytes) -> Result<T, E>,
    encode: impl Fn(&T) -> Bytes,
) {
    let len = data.len();
    if let Ok(read) = with_alloc_limit(len, || decode(data)) {
        let reparsed = decode(encode(&read)).expect("an encoded value decodes");
        assert_eq!(reparsed, read);
    }
}

/// The value of a command may be another message: the digest report of a corruption check.
fn check_command(data: Bytes) {
    if let Ok(command) = Command::decode(&data)
        && let Some(check) = with_alloc_limit(data.len(), || reencode(&command))
    {
        assert_eq!(reencode(&check).as_ref(), Some(&check));
    }
    assert_round_trip(data, |data| Command::decode(&data), Command::encode);
}

fn check_message(data: Bytes) {
    let len = data.len();
    if let Ok(PeerFrame::Message(read)) = with_alloc_limit(len, || decode_message(data)) {
        let reparsed = decode_message(encode_message(&read));
        assert_eq!(reparsed, Ok(PeerFrame::Message(read)));
    }
}

fn check_members(text: &[u8]) {
    if let Ok(mut read) = with_alloc_limit(text.len(), || json::decode_members(text)) {
        // The encoder sorts members by ID.
        read.sort_by_key(|member| member.id);
        let reparsed = json::decode_members(json::encode_members(&read).as_bytes());
        assert_eq!(reparsed.expect("encoded members decode"), read);
    }
}

/// Only a successful response has a hash. Any other is explained in the log.
fn check_hash(body: &Bytes) {
    for status in [200, 400, 503] {
        let response = CallResponse { status, headers: Vec::new(), body: body.clone() };
        match with_alloc_limit(body.len(), || hash::parse_response(response)) {
            Ok(_) => assert_eq!(status, 200),
            Err(cause) => assert!(!cause.is_empty()),
        }
    }
}

/// Feeds a stream chunk by chunk. After an error, the decoder must keep returning that error.
fn check_stream(input: &[u8], mut feed: impl FnMut(&[u8]) -> Result<Option<PeerFrame>, WireError>) {
    with_alloc_limit(input.len(), || {
        let mut first_error = None;
        for chunk in chunks(input) {
            let mut decoded = feed(chunk);
            while let Ok(Some(_)) = decoded {
                decoded = feed(&[]);
            }
            if let Some(first) = &first_error {
                assert_eq!(decoded.as_ref().err(), Some(first), "a broken stream stays broken");
            }
            first_error = decoded.err();
        }
    });
}

/// Splits the input after its first byte into chunks of the size that this byte gives.
fn chunks(input: &[u8]) -> impl Iterator<Item = &[u8]> {
    let (size, rest) = input.split_first().unwrap_or((&1, &[]));
    rest.chunks(usize::from(*size).max(1))
}
