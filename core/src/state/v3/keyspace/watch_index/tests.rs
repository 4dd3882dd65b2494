use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use proptest::collection::vec as many;
use proptest::prelude::*;

use super::*;
use crate::base::thresholds::Threshold;
use crate::proto::kv::{CompactionRequest, PutRequest};
use crate::state::span::KeySpan;
use crate::state::v3::keyspace::Keyspace;

fn any_key(min_len: usize) -> impl Strategy<Value = Bytes> {
    let byte = prop_oneof![Just(0), Just(0x61), Just(0x62), Just(0xfe), Just(0xff)];
    many(byte, min_len..4).prop_map(Bytes::from)
}

/// Generates a prefix, an arbitrary range or a single key.
fn any_range() -> impl Strategy<Value = (Bytes, Bytes)> {
    let prefix = any_key(0).prop_map(|key| {
        let mut end = key.to_vec();
        while end.pop_if(|last| *last == 0xff).is_some() {}
        match end.last_mut() {
            Some(last) => *last += 1,
            None => end.push(0),
        }
        (key, end.into())
    });
    prop_oneof![prefix, (any_key(0), any_key(0)), any_key(0).prop_map(|key| (key, Bytes::new()))]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn index_finds_exactly_the_matching_watches(
        ranges in many((any_range(), any::<bool>()), 0..30),
        keys in many(any_key(1), 20),
    ) {
        let mut index = RangeIndex::new();
        for (id, ((key, end), _)) in ranges.iter().enumerate() {
            index.add(id, Arc::new(WatchedRange { key: key[..].into(), range_end: end[..].into() }));
        }
        let (ended, left): (Vec<_>, Vec<_>) =
            ranges.iter().enumerate().partition(|(_, (_, ended))| *ended);
        for (id, _) in &ended {
            index.remove(*id);
        }
        for key in &keys {
            let mut found = Vec::new();
            index.find(key, |id| found.push(id));
            found.sort_unstable();
            prop_assert_eq!(index.covers(key), !found.is_empty());
            let matching = left.iter().filter(|(_, ((from, end), _))| KeySpan::new(from, end).contains(key));
            prop_assert!(found.iter().copied().eq(matching.map(|(id, _)| *id)), "{:?}", key);
        }
        for (id, _) in &left {
            index.remove(*id);
        }
        prop_assert!(index.ranges.is_empty() && index.root.is_none());
    }
}

#[test]
fn only_matching_streams_are_woken() {
    let mut keys = Keyspace::new();
    let mut index = WatchIndex::new(keys.as_image());
    for (stream, key, range_end) in [(1, "a", ""), (2, "b", ""), (3, "a", "b"), (4, "", "")] {
        let key = key.into();
        let range_end = range_end.into();
        let request = WatchCreateRequest { key, range_end, ..Default::default() };
        index.add(stream, 0, &request);
    }
    let mut put = |key| {
        let request = PutRequest { key, ..PutRequest::default() };
        keys.put(&request).unwrap();
        keys.image()
    };
    assert!(index.streams_to_wake(&put("x".into())).is_empty());
    assert!(index.streams_to_wake(&put("a".into())).into_iter().eq([1, 3]));
    index.remove_stream(3);
    put("a".into());
    assert!(index.streams_to_wake(&put("b".into())).into_iter().eq([1, 2]));
    keys.compact(&CompactionRequest { revision: 2, physical: false }).unwrap();
    assert!(index.streams_to_wake(keys.as_image()).into_iter().eq([1, 2, 4]));
    assert!(index.streams_to_wake(keys.as_image()).is_empty());
}

#[test]
fn long_backlog_wakes_all_streams() {
    let mut keys = Keyspace::new();
    let mut index = WatchIndex::new(keys.as_image());
    index.add(1, 0, &WatchCreateRequest { key: "quiet".into(), ..WatchCreateRequest::default() });
    let limit = Threshold::MatchedChanges.default_value();
    for (changes, woken) in [(limit, 0), (limit + 1, 1), (1, 0)] {
        for _ in 0..changes {
            keys.put(&PutRequest { key: "busy".into(), ..PutRequest::default() }).unwrap();
        }
        assert_eq!(index.streams_to_wake(keys.as_image()).len(), woken);
    }
}
