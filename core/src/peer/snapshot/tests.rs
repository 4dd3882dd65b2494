use std::vec;

use proptest::prelude::*;

use super::*;
use crate::base::id::{LogId, MemberId};
use crate::peer::message::tests::{any_message, first_append};
use crate::raft::{ConfState, Snapshot};
use crate::state::cluster::identity::Nonce;
use crate::state::cluster::version::Version;

fn snapshot() -> Message {
    Message {
        from: MemberId(1),
        to: MemberId(2),
        term: 5,
        body: Body::Snapshot(Snapshot {
            last: LogId { term: 4, index: 100 },
            conf: ConfState { voters: vec![MemberId(1), MemberId(2)], learners: vec![] },
            data: Bytes::from_static(b"{\"Root\":{}}"),
        }),
    }
}

#[test]
fn message_is_decoded_from_chunks_before_the_database() {
    let body = encode_snapshot_body(&snapshot());
    for size in [1, 7, 4096, body.len()] {
        let mut decoder = SnapshotDecoder::new();
        for chunk in body.chunks(size) {
            decoder.push(chunk);
        }
        assert_eq!(decoder.finish(), Ok(snapshot()), "{size}");
    }
    let mut decoder = SnapshotDecoder::new();
    decoder.push(&body[..end_of_message(&body)]);
    assert_eq!(decoder.finish(), Ok(snapshot()));
}

#[test]
fn snapshot_is_marked_when_the_database_has_v3_data() {
    let used = include_bytes!("../../../tests/data/etcd-3.4.23/both/db").to_vec();
    for database in [used, vec![0; MAX_INSPECTED_LEN as usize + 1]] {
        let mut body = encode_snapshot_body(&snapshot()).to_vec();
        body.truncate(end_of_message(&body));
        body.extend(database);
        for size in [4096, body.len()] {
            let mut decoder = SnapshotDecoder::new();
            for chunk in body.chunks(size) {
                decoder.push(chunk);
            }
            let Body::Snapshot(snapshot) = decoder.finish().unwrap().body else { panic!() };
            assert_eq!(snapshot.data, dump::ETCD_V3);
            assert!(dump::StateSnapshot::decode(&snapshot.data).is_err());
        }
    }
}

#[test]
fn database_is_streamed_only_from_etcd_3_5_to_3_7() {
    let body = encode_snapshot_body(&snapshot());
    let take = |intro| {
        let mut decoder = SnapshotDecoder::new();
        decoder.push(&body[..end_of_message(&body) - 1]);
        assert_eq!(decoder.take_streamed(intro), None);
        decoder.push(&body[end_of_message(&body) - 1..]);
        decoder.take_streamed(intro)
    };
    let from =
        |minor| Introduction { server: Some(Version::new(3, minor, 9)), ..Default::default() };
    let streamed = Some((snapshot(), body.slice(end_of_message(&body)..)));
    assert_eq!(
        [4, 5, 6, 7, 8].map(from).map(take),
        [None, streamed.clone(), streamed.clone(), streamed, None]
    );
    assert_eq!(take(Introduction { nonce: Some(Nonce::new(&[1; 32])), ..from(5) }), None);
}

#[test]
fn database_size_is_bounded() {
    let mut decoder = SnapshotDecoder::new();
    let body = encode_snapshot_body(&snapshot());
    decoder.push(&body[..end_of_message(&body)]);
    let chunk = vec![0; 64 << 20];
    let chunks = MAX_DATABASE_LEN / chunk.len() as u64;
    for _ in 0..chunks {
        decoder.push(&chunk);
    }
    assert!(!decoder.is_refused());
    decoder.push(&chunk);
    assert!(decoder.is_refused());
    assert!(matches!(decoder.finish(), Err(WireError::TooLarge(_))));
}

fn end_of_message(body: &[u8]) -> usize {
    8 + encode_message(&snapshot()).len().min(body.len())
}

#[test]
fn invalid_body_is_rejected_with_its_cause() {
    let body = encode_snapshot_body(&snapshot());
    for length in 0..end_of_message(&body) {
        let mut decoder = SnapshotDecoder::new();
        decoder.push(&body[..length]);
        assert_eq!(decoder.finish(), Err(WireError::Malformed("unexpected EOF".into())));
    }
    let append = encode_message(&first_append());
    let mut decoder = SnapshotDecoder::new();
    decoder.push(&(append.len() as u64).to_be_bytes());
    decoder.push(&append);
    assert_eq!(decoder.finish(), Err(WireError::Misplaced));
    let mut decoder = SnapshotDecoder::new();
    decoder.push(&u64::MAX.to_be_bytes());
    assert_eq!(decoder.finish(), Err(WireError::TooLarge(u64::MAX)));
}

proptest! {
    #[test]
    fn other_message_types_are_rejected(message in any_message()) {
        let bytes = encode_message(&message);
        let mut decoder = SnapshotDecoder::new();
        decoder.push(&(bytes.len() as u64).to_be_bytes());
        decoder.push(&bytes);
        let is_snapshot = matches!(message.body, Body::Snapshot(_));
        let expected = if is_snapshot { Ok(message) } else { Err(WireError::Misplaced) };
        prop_assert_eq!(decoder.finish(), expected);
    }

    #[test]
    fn decoder_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
        let mut decoder = SnapshotDecoder::new();
        decoder.push(&[0; 7]);
        for chunk in bytes.chunks(9) {
            decoder.push(chunk);
        }
        let _ = decoder.finish();
    }
}
