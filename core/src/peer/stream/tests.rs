use std::vec::Vec;

use bytes::{Bytes, BytesMut};
use proptest::collection::vec as many;
use proptest::prelude::*;

use super::*;
use crate::base::id::{LogId, MemberId};
use crate::peer::message::PeerFrame;
use crate::peer::message::tests::{FIRST_APPEND, any_append, any_message, first_append, hex};
use crate::raft::{Body, Entry, EntryKind, Message};
use crate::state::entry::error::WireError;

const LEADER: MemberId = MemberId(0xa7bd_c113_1b22_a2ec);
const FOLLOWER: MemberId = MemberId(0x4d83_d189_ab8d_529e);

fn msgapp() -> MsgAppStreamDecoder {
    MsgAppStreamDecoder::new(FOLLOWER, LEADER)
}

fn append(prev_index: u64, entries: Vec<Entry>, commit: u64) -> Message {
    let prev = LogId { term: 2, index: prev_index };
    let body = Body::Append { prev, entries, commit };
    Message { from: LEADER, to: FOLLOWER, term: 2, body }
}

/// The start of a leader's stream as etcd 3.4.23 sends it, and its messages.
fn example() -> (Vec<u8>, Vec<Message>) {
    let data = Bytes::from(alloc::vec![b'x'; 136]);
    let entry = Entry { term: 2, index: 4, kind: EntryKind::Normal, data };
    let mut bytes = hex("02 0000000000000037").to_vec();
    bytes.extend(hex(FIRST_APPEND));
    bytes.extend(hex("01 0000000000000001 0000000000000091 0800 1002 1804 228801"));
    bytes.extend(&entry.data);
    bytes.extend(hex("0000000000000003"));
    bytes.extend(hex("01 0000000000000000 0000000000000004"));
    let following = [append(3, alloc::vec![entry], 3), append(4, Vec::new(), 4)];
    let mut messages = alloc::vec![first_append()];
    messages.extend(following);
    (bytes, messages)
}

fn read_all<E>(mut next: impl FnMut() -> Result<Option<PeerFrame>, E>) -> Result<Vec<Message>, E> {
    let mut messages = Vec::new();
    while let Some(received) = next()? {
        if let PeerFrame::Message(message) = received {
            messages.push(message);
        }
    }
    Ok(messages)
}

#[test]
fn appends_are_encoded_like_etcd() {
    let (bytes, messages) = example();
    let mut encoder = MsgAppStreamEncoder::new();
    let mut out = BytesMut::new();
    for message in &messages {
        encoder.encode(message, &mut out);
    }
    assert_eq!(out, bytes);
}

#[test]
fn appends_are_decoded_from_chunks_of_any_size() {
    let (bytes, messages) = example();
    for size in 1..bytes.len() {
        let mut decoder = msgapp();
        let mut read = Vec::new();
        for chunk in bytes.chunks(size) {
            decoder.push(chunk);
            read.extend(read_all(|| decoder.decode()).unwrap());
        }
        assert_eq!(read, messages, "{size}");
    }
}

#[test]
fn link_heartbeats_round_trip_on_both_streams() {
    let mut out = BytesMut::new();
    MsgAppStreamEncoder::new().link_heartbeat(&mut out);
    assert_eq!(out[..], [0]);
    let mut decoder = msgapp();
    decoder.push(&out);
    assert_eq!(decoder.decode(), Ok(Some(PeerFrame::LinkHeartbeat)));
    assert_eq!(decoder.decode(), Ok(None));

    let mut out = BytesMut::new();
    MessageStreamEncoder.link_heartbeat(&mut out);
    assert_eq!(out[..8], [0, 0, 0, 0, 0, 0, 0, 30]);
    let mut decoder = MessageStreamDecoder::new();
    decoder.push(&out);
    assert_eq!(decoder.decode(), Ok(Some(PeerFrame::LinkHeartbeat)));
}

#[test]
fn decoder_stays_failed_after_an_error() {
    let decode_error = |text: &str| {
        let mut decoder = msgapp();
        decoder.push(&hex(text));
        let error = decoder.decode().unwrap_err();
        decoder.push(&[0]);
        assert_eq!(decoder.decode(), Err(error.clone()));
        error
    };
    assert_eq!(decode_error("03"), WireError::UnknownFrame(3));
    // a continuation without a previous append
    assert_eq!(decode_error("01 0000000000000000 0000000000000004"), WireError::NoTerm);
    let over = MAX_FRAME_LEN + 1;
    assert_eq!(decode_error(&alloc::format!("02 {over:016x}")), WireError::TooLarge(over));
    assert_eq!(decode_error("01 0000000000000001 ffffffffffffffff"), WireError::TooLarge(u64::MAX));
    // a vote on the stream of appends
    assert_eq!(decode_error("02 0000000000000006 0805 1801 2001"), WireError::Misplaced);
    // an entry that does not follow
    let whole = alloc::format!("02 0000000000000037 {FIRST_APPEND}");
    let mut decoder = msgapp();
    decoder.push(&hex(&whole));
    decoder.decode().unwrap();
    decoder.push(&hex("01 0000000000000001 0000000000000006 0800 1002 1805 0000000000000003"));
    assert_eq!(decoder.decode(), Err(WireError::Entries));

    let mut decoder = MessageStreamDecoder::new();
    decoder.push(&hex(&alloc::format!("{over:016x}")));
    assert_eq!(decoder.decode(), Err(WireError::TooLarge(over)));
    decoder.push(&[0; 16]);
    assert_eq!(decoder.decode(), Err(WireError::TooLarge(over)));
}

#[test]
fn total_size_of_entries_in_a_frame_is_bounded() {
    let frame = "01 0000000000000002 0000000000000006 0800 1002 1804 0000000000000006 0800 1002 1805 \
                 0000000000000003";
    let whole = alloc::format!("02 0000000000000037 {FIRST_APPEND}");
    for (max, good) in [(28, true), (27, false)] {
        let mut decoder = msgapp();
        decoder.max_entries_len = max;
        decoder.push(&hex(&whole));
        decoder.decode().unwrap();
        decoder.push(&hex(frame));
        assert_eq!(decoder.decode().is_ok(), good, "{max}");
    }
}

#[test]
fn announced_length_is_not_preallocated() {
    let mut decoder = msgapp();
    decoder.push(&hex("01 ffffffffffffffff"));
    assert_eq!(decoder.decode(), Ok(None));
    let mut decoder = MessageStreamDecoder::new();
    decoder.push(&MAX_FRAME_LEN.to_be_bytes());
    assert_eq!(decoder.decode(), Ok(None));
}

/// A leader's appends, most of which continue the one before.
fn append_sequence() -> impl Strategy<Value = Vec<Message>> {
    many((0u64..4, 0u64..6, 0u64..3), 1..12).prop_map(|steps| {
        let mut last = LogId { term: 1, index: 0 };
        let mut messages = Vec::new();
        for (count, jump, terms) in steps {
            // now and then a new term, or a gap after something was lost
            let term = last.term + u64::from(terms == 2);
            if jump == 5 {
                last.index += 1;
            }
            let entries: Vec<Entry> = (1..=count)
                .map(|i| Entry {
                    term,
                    index: last.index + i,
                    kind: EntryKind::Normal,
                    data: Bytes::from_static(b"d"),
                })
                .collect();
            let body = Body::Append { prev: last, entries, commit: last.index };
            messages.push(Message { from: LEADER, to: FOLLOWER, term, body });
            last = LogId { term, index: last.index + count };
        }
        messages
    })
}

proptest! {
    #[test]
    fn append_sequences_round_trip(messages in append_sequence(), size in 1usize..50) {
        let mut encoder = MsgAppStreamEncoder::new();
        let mut out = BytesMut::new();
        for message in &messages {
            encoder.encode(message, &mut out);
            encoder.link_heartbeat(&mut out);
        }
        let mut decoder = msgapp();
        let mut read = Vec::new();
        for chunk in out.chunks(size) {
            decoder.push(chunk);
            read.extend(read_all(|| decoder.decode()).unwrap());
        }
        prop_assert_eq!(read, messages);
    }

    #[test]
    fn arbitrary_appends_round_trip(
        messages in many(any_append(), 0..6),
    ) {
        let mut encoder = MsgAppStreamEncoder::new();
        let mut decoder = msgapp();
        let mut out = BytesMut::new();
        let same_ends = |message: &Message| {
            Message { from: LEADER, to: FOLLOWER, ..message.clone() }
        };
        let messages: Vec<Message> = messages.iter().map(same_ends).collect();
        for message in &messages {
            encoder.encode(message, &mut out);
        }
        decoder.push(&out);
        prop_assert_eq!(read_all(|| decoder.decode()).unwrap(), messages);
    }

    #[test]
    fn messages_round_trip(messages in many(any_message(), 0..6), size in 1usize..50) {
        let mut out = BytesMut::new();
        for message in &messages {
            MessageStreamEncoder.encode(message, &mut out);
            MessageStreamEncoder.link_heartbeat(&mut out);
        }
        let mut decoder = MessageStreamDecoder::new();
        let mut read = Vec::new();
        for chunk in out.chunks(size) {
            decoder.push(chunk);
            read.extend(read_all(|| decoder.decode()).unwrap());
        }
        prop_assert_eq!(read, messages);
    }

    #[test]
    fn decoders_never_panic(bytes in many(prop_oneof![0u8..4, any::<u8>()], 0..300)) {
        let mut decoder = msgapp();
        decoder.push(&bytes);
        let _ = read_all(|| decoder.decode());
        let mut decoder = MessageStreamDecoder::new();
        decoder.push(&bytes);
        let _ = read_all(|| decoder.decode());
    }
}
