use alloc::string::ToString as _;
use alloc::vec;

use super::*;
use crate::proto::kv::{DeleteRangeRequest, PutRequest, RangeRequest};
use crate::proto::lease::LeaseGrantRequest;
use crate::state::v3::keyspace::Keyspace;

fn put(keys: &mut Keyspace, key: &'static str, value: &[u8], lease: i64) {
    let value = Bytes::copy_from_slice(value);
    keys.put(&PutRequest { key: key.into(), value, lease, ..PutRequest::default() }).unwrap();
}

fn segment_of(keys: &Keyspace) -> EncodedSegment {
    encode(&mut keys.as_image().rows_after(0), usize::MAX).unwrap()
}

fn small_segment() -> EncodedSegment {
    let mut keys = Keyspace::new();
    keys.grant(&LeaseGrantRequest { id: 7, ttl: 60 }).unwrap();
    put(&mut keys, "a", b"one", 0);
    put(&mut keys, "a", b"", 7);
    keys.delete_range(&DeleteRangeRequest { key: "a".into(), ..DeleteRangeRequest::default() });
    segment_of(&keys)
}

fn value_of(keys: &crate::state::v3::keyspace::KeyspaceImage) -> Bytes {
    let request = RangeRequest { key: "a".into(), ..RangeRequest::default() };
    keys.range(&request).unwrap().kvs.remove(0).value
}

/// Segments outlive releases, so a format change needs a new version of the snapshot file.
#[test]
fn segment_matches_golden_bytes() {
    let released = b"QUORSEG\none\xf1\x86\x6c\x7a\0\0\0\0\
        \x02\x00\x01a\x01\x00\x00\x03\
        \x01\x00\x01a\x02\x01\x07\x00\
        \x01\x00\x01a\x00\
        \x13\0\0\0\0\0\0\0";
    assert!(verify(SegmentId::parse("04c3c644a7b58c94.seg").unwrap(), released));

    // The copy of the CRCs is hidden from earlier releases, so they read these bytes too.
    let (content, trailer) = released.split_at(released.len() - 8);
    let expected = [content, &[0xff; 9], b"\x01\xf1\x86\x6c\x7a\0\0\0\0", trailer].concat();
    let segment = small_segment();
    assert_eq!(segment.bytes.escape_ascii().to_string(), expected.escape_ascii().to_string());
    assert_eq!(SegmentId::parse(&segment.id.name()), Some(segment.id));
}

#[test]
fn lost_or_misplaced_block_costs_only_its_own_values() {
    let mut keys = Keyspace::new();
    (1..=4).for_each(|number| put(&mut keys, "a", &[number; 96], 0));
    let EncodedSegment { id, bytes, .. } = segment_of(&keys);
    for block in [&[0; 100], &bytes[8..108]] {
        let file = [&bytes[..108], block, &bytes[208..]].concat();
        let checked = salvage::CheckedSegment::new(id, file.into());
        assert!(checked.is_verified);
        assert_eq!(checked.damaged, [RecordId { revision: 3, sub: 0 }].into());
    }
}

#[test]
fn verification_fails_for_any_flipped_bit_or_other_length() {
    let EncodedSegment { id, bytes, .. } = small_segment();
    assert!(verify(id, &bytes));
    for bit in 0..bytes.len() * 8 {
        let mut damaged = bytes.to_vec();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(!verify(id, &damaged), "bit {bit}");
    }
    assert!((0..bytes.len()).all(|len| !verify(id, &bytes[..len])));
    assert!(!verify(id, &[&bytes[..], &[0]].concat()));
}

#[test]
fn older_image_reads_from_the_segment_after_relocation() {
    let mut keys = Keyspace::new();
    put(&mut keys, "a", &[1; 500], 0);
    let older = keys.image();
    put(&mut keys, "a", &[2; 500], 0);
    let EncodedSegment { id, bytes, .. } = segment_of(&keys);
    keys.as_image().relocate(id, &bytes);
    for (image, byte) in [(&older, 1), (keys.as_image(), 2)] {
        assert_eq!(value_of(image), vec![byte; 500]);
        assert!(bytes.as_ptr_range().contains(&value_of(image).as_ptr()));
    }
    assert_eq!(keys.as_image().bytes() - keys.as_image().index_bytes(), 1000);
}

#[test]
#[should_panic(expected = "a stored value has a wrong checksum in segments/")]
fn value_is_not_served_when_it_is_damaged_after_verification() {
    let mut keys = Keyspace::new();
    put(&mut keys, "a", &[1; 500], 0);
    let EncodedSegment { id, bytes, .. } = segment_of(&keys);
    let mut damaged = bytes.to_vec();
    damaged[100] ^= 1;
    keys.as_image().relocate(id, &damaged.into());
    value_of(keys.as_image());
}

#[test]
fn load_fails_for_any_bit_that_flips_after_verification() {
    let mut keys = Keyspace::new();
    put(&mut keys, "a", b"one", 0);
    put(&mut keys, "b", b"two", 0);
    let EncodedSegment { id, bytes, .. } = segment_of(&keys);
    let load = |bytes: &Bytes| SegmentLoader::new(keys.as_image().outline()).add(id, bytes, vec![]);
    assert_eq!(load(&bytes), Ok(()));
    for bit in 0..bytes.len() * 8 {
        let mut damaged = bytes.to_vec();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(load(&damaged.into()).is_err(), "bit {bit}");
    }
}

#[test]
fn records_adopt_no_checksums_that_are_swapped_after_verification() {
    let mut keys = Keyspace::new();
    put(&mut keys, "a", &[1; 500], 0);
    put(&mut keys, "b", &[2; 500], 0);
    let EncodedSegment { id, bytes, .. } = segment_of(&keys);
    let mut swapped = bytes.to_vec();
    swapped[MAGIC.len()..][..2 * (500 + CRC_LEN)].rotate_left(500 + CRC_LEN);
    let swapped = swapped.into();
    assert!(SegmentLoader::new(keys.as_image().outline()).add(id, &swapped, vec![]).is_err());
    assert!(!keys.as_image().relocate(id, &swapped));
    assert_eq!(value_of(keys.as_image()), vec![1; 500]);
}
