use alloc::string::ToString as _;
use alloc::vec;

use proptest::prelude::*;

use super::*;
use crate::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use crate::proto::lease::LeaseGrantRequest;
use crate::state::v3::keyspace::Keyspace;

fn sample_keyspace() -> Keyspace {
    let mut keys = Keyspace::new();
    keys.grant(&LeaseGrantRequest { id: 7, ttl: 60 }).unwrap();
    for (key, lease) in [("a", 0), ("ab", 7), ("b", 7), ("a", 7), ("c", 0)] {
        let key = key.into();
        let value = "some value".into();
        keys.put(&PutRequest { key, value, lease, ..PutRequest::default() }).unwrap();
    }
    keys.delete_range(&DeleteRangeRequest { key: "b".into(), ..DeleteRangeRequest::default() });
    keys.compact(&CompactionRequest { revision: 4, physical: false }).unwrap();
    keys
}

/// Snapshots outlive releases, so a format change needs a new version.
#[test]
fn encoding_matches_golden_bytes() {
    let expected = b"\x01\x07\x05\x04\
        \x00\x02a\x01\x02\x02\x00\x00\x0asome value\x01\x02\x05\x00\x0bsome value\x0e\
        \x01\x02b\x01\x03\x03\x00\x0e\x0asome value\x00\
        \x00\x02b\x00\x02\x01\x04\x00\x0bsome value\x0e\x03\x03\x00\x00\
        \x00\x02c\x00\x01\x03\x06\x00\x0bsome value\x00\
        \x00\x00\x01\x0e\x78\x00";
    let encoded = sample_keyspace().as_image().encode();
    assert_eq!(encoded.escape_ascii().to_string(), expected.escape_ascii().to_string());
}

#[test]
fn truncated_or_extended_input_is_refused() {
    let encoded = sample_keyspace().as_image().encode();
    for len in 0..encoded.len() {
        assert!(KeyspaceImage::decode(&encoded[..len]).is_err(), "{len}");
    }
    let longer = [&encoded[..], &[0]].concat();
    assert_eq!(
        KeyspaceImage::decode(&longer).unwrap_err().to_string(),
        "not a keyspace: trailing data at byte 109"
    );
}

#[test]
fn encoder_pauses_within_the_versions_of_a_key() {
    let mut keys = sample_keyspace();
    for _ in 0..50 {
        let key = "ab".into();
        let value = vec![7; 1000].into();
        keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    }
    let image = keys.as_image();
    assert_eq!(image.encoded_len(), image.encode().len() as u64);
    for limit in [0, 1, 999, 2500] {
        let mut encoder = KeyspaceEncoder::default();
        let mut all = Vec::new();
        let mut done = false;
        while !done {
            let mut chunk = Vec::new();
            done = encoder.write(image, None, limit, &mut chunk);
            assert!(chunk.len() < limit + 1100, "{} bytes for {limit}", chunk.len());
            all.extend(chunk);
        }
        assert_eq!(all, image.encode());
    }
}

#[test]
fn comparison_finds_a_difference_after_the_first_chunk() {
    let ending_with = |last: u8| {
        let mut keys = Keyspace::new();
        for byte in [1, 2, last] {
            let key = "a".into();
            let value = vec![byte; 1 << 20].into();
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        keys.image()
    };
    assert!(ending_with(3).has_same_encoding(&ending_with(3)));
    assert!(!ending_with(3).has_same_encoding(&ending_with(4)));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    /// Corrupt input that is accepted must yield a working keyspace.
    #[test]
    fn corrupt_input_is_refused_or_usable(changes in proptest::collection::vec((any::<usize>(), any::<u8>()), 1..4)) {
        let mut encoded = sample_keyspace().as_image().encode();
        for (at, byte) in changes {
            let at = at % encoded.len();
            encoded[at] = byte;
        }
        if let Ok(image) = KeyspaceImage::decode(&encoded) {
            prop_assert_eq!(KeyspaceImage::decode(&image.encode()).unwrap().encode(), image.encode());
            let _ = image.hash_kv(0);
            let mut keys = Keyspace::from_image(image);
            keys.put(&PutRequest { key: "a".into(), ..PutRequest::default() }).unwrap();
            let revision = keys.as_image().revision();
            let _ = keys.compact(&CompactionRequest { revision, physical: false });
            while keys.sweep(1) {}
            keys.as_image().encode();
        }
    }

    #[test]
    fn arbitrary_input_never_panics(bytes in proptest::collection::vec(prop_oneof![0..4_u8, any::<u8>()], 0..60)) {
        let _ = KeyspaceImage::decode(&[&vec![KEYSPACE_VERSION][..], &bytes].concat());
    }
}
