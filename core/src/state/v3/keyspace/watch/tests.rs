use alloc::format;
use alloc::vec;

use bytes::Bytes;

use super::*;
use crate::base::thresholds::Threshold;
use crate::proto::kv::{CompactionRequest, Operation, PutRequest, RequestOp, TxnRequest};
use crate::state::v3::keyspace::Keyspace;

fn put(key: &str, len: usize) -> PutRequest {
    let key = Bytes::copy_from_slice(key.as_bytes());
    let value = vec![b'v'; len].into();
    PutRequest { key, value, ..PutRequest::default() }
}

fn watch(key: &'static str, range_end: &'static str) -> WatchCreateRequest {
    let key = key.into();
    let range_end = range_end.into();
    WatchCreateRequest { key, range_end, ..WatchCreateRequest::default() }
}

/// Drains the responses that are ready.
fn messages(stream: &mut WatchStream, image: &KeyspaceImage) -> Vec<WatchResponse> {
    core::iter::from_fn(|| stream.next(image, ResponseHeader::default())).collect()
}

/// Returns the revision, watch ID and event count of each response.
fn summarize(messages: &[WatchResponse]) -> Vec<(i64, i64, usize)> {
    let summarize = |message: &WatchResponse| {
        (message.header.unwrap().revision, message.watch_id, message.events.len())
    };
    messages.iter().map(summarize).collect()
}

#[test]
fn responses_follow_request_order() {
    let keys = Keyspace::new();
    let image = keys.as_image();
    let mut stream = WatchStream::new();
    let five = WatchCreateRequest { watch_id: 5, ..watch("a", "") };
    assert_eq!(stream.create(image, &five), Some(5));
    assert_eq!(stream.create(image, &five), None);
    assert_eq!(stream.create(image, &watch("b", "a")), None);
    stream.refuse(image, "no permission".into());
    assert_eq!(stream.create(image, &watch("c", "")), Some(0));
    let early = WatchCreateRequest { start_revision: -1, ..watch("c", "") };
    assert_eq!(stream.create(image, &early), None);
    assert!(stream.cancel(image, 5));
    assert!(!stream.cancel(image, 99));
    let responses = messages(&mut stream, image);
    let responses = responses.iter().map(|response| {
        let kind = (response.created, response.canceled);
        (response.watch_id, kind, response.cancel_reason.as_str())
    });
    let refused = (true, true);
    let created = (true, false);
    assert!(responses.eq([
        (5, created, ""),
        (-1, refused, "mvcc: duplicate watch ID provided on the WatchStream"),
        (-1, refused, "mvcc: watcher range is empty"),
        (-1, refused, "no permission"),
        (0, created, ""),
        (-1, refused, "etcdserver: mvcc: required revision has been compacted"),
        (5, (false, true), ""),
    ]));
}

#[test]
fn history_is_sent_in_batches_round_robin() {
    let mut keys = Keyspace::new();
    for _ in 0..2500 {
        keys.put(&put("a", 0)).unwrap();
    }
    let mut stream = WatchStream::new();
    for key in ["a", "a"] {
        let request = WatchCreateRequest { start_revision: 2, ..watch(key, "") };
        stream.create(keys.as_image(), &request);
    }
    let expected = [(1001, 1000), (2001, 1000), (2501, 500)];
    let expected = expected.iter().flat_map(|(to, len)| [(*to, 0, *len), (*to, 1, *len)]);
    assert!(summarize(&messages(&mut stream, keys.as_image())[2..]).into_iter().eq(expected));
}

#[test]
fn history_of_large_values_is_sent_in_several_responses() {
    let mut keys = Keyspace::new();
    for _ in 0..3 {
        keys.put(&put("a", 1 << 20)).unwrap();
    }
    for fragment in [false, true] {
        let mut stream = WatchStream::new();
        let request = WatchCreateRequest { start_revision: 1, fragment, ..watch("a", "") };
        stream.create(keys.as_image(), &request);
        let messages = &messages(&mut stream, keys.as_image())[1..];
        assert_eq!(summarize(messages), [(2, 0, 1), (3, 0, 1), (4, 0, 1)]);
        assert!(messages.iter().all(|message| !message.fragment));
    }
}

#[test]
fn large_responses_are_fragmented_if_requested() {
    let mut keys = Keyspace::new();
    let mut stream = WatchStream::new();
    stream.create(keys.as_image(), &watch("k", "l"));
    stream.create(keys.as_image(), &WatchCreateRequest { fragment: true, ..watch("k", "l") });
    let write = |number| {
        let put = put(&format!("k{number}"), 700_000);
        RequestOp { request: Some(Operation::Put(put)) }
    };
    let success = (0..5).map(write).collect();
    keys.txn(&TxnRequest { success, ..TxnRequest::default() }).unwrap();
    // Without fragmentation, a response contains whole revisions.
    keys.put(&put("k", 700_000)).unwrap();
    let messages = &messages(&mut stream, keys.as_image())[2..];
    assert_eq!(
        summarize(messages),
        [(2, 0, 5), (2, 1, 2), (2, 1, 2), (2, 1, 1), (3, 0, 1), (3, 1, 1)]
    );
    assert!(
        messages
            .iter()
            .map(|message| message.fragment)
            .eq([false, true, true, false, false, false])
    );
}

#[test]
fn idle_watches_send_progress_notifications() {
    let mut keys = Keyspace::new();
    let mut stream = WatchStream::new();
    for key in ["a", "b"] {
        let request = WatchCreateRequest { progress_notify: true, ..watch(key, "") };
        stream.create(keys.as_image(), &request);
    }
    stream.create(keys.as_image(), &watch("c", ""));
    messages(&mut stream, keys.as_image());
    keys.put(&put("a", 0)).unwrap();
    keys.put(&put("x", 0)).unwrap();
    stream.progress_due();
    // The first watch gets an event instead of a notification.
    assert_eq!(summarize(&messages(&mut stream, keys.as_image())), [(3, 0, 1), (3, 1, 0)]);
    stream.progress_due();
    assert_eq!(summarize(&messages(&mut stream, keys.as_image())), [(3, 1, 0)]);
    stream.progress_due();
    assert_eq!(summarize(&messages(&mut stream, keys.as_image())), [(3, 0, 0), (3, 1, 0)]);
}

#[test]
fn progress_follows_all_events() {
    let mut keys = Keyspace::new();
    let mut stream = WatchStream::new();
    stream.request_progress(keys.as_image());
    assert!(messages(&mut stream, keys.as_image()).is_empty(), "there is no watch");
    stream.create(keys.as_image(), &watch("a", ""));
    keys.put(&put("a", 0)).unwrap();
    stream.request_progress(keys.as_image());
    keys.put(&put("b", 0)).unwrap();
    assert_eq!(
        summarize(&messages(&mut stream, keys.as_image())),
        [(1, 0, 0), (3, 0, 1), (3, -1, 0)]
    );
    let later = WatchCreateRequest { start_revision: 9, ..watch("a", "") };
    stream.create(keys.as_image(), &later);
    stream.request_progress(keys.as_image());
    assert_eq!(summarize(&messages(&mut stream, keys.as_image())), [(3, 1, 0)]);
    stream.cancel(keys.as_image(), 1);
    stream.request_progress(keys.as_image());
    assert_eq!(summarize(&messages(&mut stream, keys.as_image())), [(3, 1, 0), (3, -1, 0)]);
}

#[test]
fn slow_watch_is_canceled_only_after_sweep() {
    let mut keys = Keyspace::new();
    let mut streams = [WatchStream::new(), WatchStream::new()];
    for stream in &mut streams {
        stream.create(keys.as_image(), &watch("a", ""));
        messages(stream, keys.as_image());
    }
    for _ in 0..3 {
        keys.put(&put("a", 0)).unwrap();
    }
    keys.compact(&CompactionRequest { revision: 4, physical: false }).unwrap();
    assert_eq!(summarize(&messages(&mut streams[0], keys.as_image())), [(4, 0, 3)]);
    while keys.sweep(1) {}
    assert!(messages(&mut streams[0], keys.as_image()).is_empty());
    let ended = &messages(&mut streams[1], keys.as_image())[..];
    assert_eq!(summarize(ended), [(0, 0, 0)]);
    assert!(ended[0].canceled && ended[0].compact_revision == 4);
    assert!(streams[1].is_empty());
    // A new watch cannot start at a compacted revision, even before the sweep.
    let late = WatchCreateRequest { start_revision: 3, ..watch("a", "") };
    assert_eq!(streams[0].create(keys.as_image(), &late), None);
    let responses = messages(&mut streams[0], keys.as_image());
    assert_eq!(summarize(&responses), [(4, 1, 0), (0, 1, 0)]);
    assert!(responses[0].created && responses[1].canceled && responses[1].compact_revision == 4);
}

#[test]
fn progress_is_monotonic_under_steady_writes() {
    let mut keys = Keyspace::new();
    let mut stream = WatchStream::new();
    for key in ["quiet", "a", "a"] {
        stream.create(keys.as_image(), &watch(key, ""));
    }
    messages(&mut stream, keys.as_image());
    stream.request_progress(keys.as_image());
    let past = WatchCreateRequest { start_revision: 1, ..watch("a", "") };
    stream.create(keys.as_image(), &past);
    keys.put(&put("a", 0)).unwrap();
    stream.request_progress(keys.as_image());
    let received = (0..12).filter_map(|_| {
        keys.put(&put("a", 0)).unwrap();
        stream.next(keys.as_image(), ResponseHeader::default())
    });
    let received = summarize(&received.collect::<Vec<_>>());
    let at = received.iter().position(|(_, id, _)| *id == NO_WATCH).expect("progress is reported");
    let progress = received[at].0;
    assert!(received[..at].iter().all(|(revision, ..)| *revision <= progress), "{received:?}");
    for id in 1..=3 {
        let events = received[..at].iter().filter(|(_, watch_id, _)| *watch_id == id);
        assert_eq!(events.map(|(.., count)| *count as i64).sum::<i64>(), progress - 1);
    }
}

#[test]
fn prev_kv_is_absent_if_it_was_compacted_before_the_watch_began() {
    let mut keys = Keyspace::new();
    let request = WatchCreateRequest { start_revision: 3, prev_kv: true, ..watch("k", "") };
    let mut early = WatchStream::new();
    let mut late = WatchStream::new();
    early.create(keys.as_image(), &request);
    for _ in 0..3 {
        keys.put(&put("k", 1)).unwrap();
    }
    keys.compact(&CompactionRequest { revision: 3, physical: false }).unwrap();
    late.create(keys.as_image(), &request);
    let previous = |stream: &mut WatchStream| -> Vec<Option<i64>> {
        let events = messages(stream, keys.as_image()).into_iter().flat_map(|it| it.events);
        events.map(|event| event.prev_kv.map(|kv| kv.mod_revision)).collect()
    };
    assert_eq!(previous(&mut late), [None, Some(3)]);
    assert_eq!(previous(&mut early), [Some(2), Some(3)]);
}

#[test]
fn large_revision_is_deferred_only_for_watches_with_many_matches() {
    let mut keys = Keyspace::new();
    for key in 100..900 {
        keys.put(&put(&alloc::format!("k{key}"), 1)).unwrap();
    }
    let mut stream = WatchStream::new();
    for (key, end) in [("k500", ""), ("k600", "k610"), ("k", "l")] {
        stream.create(keys.as_image(), &WatchCreateRequest { prev_kv: true, ..watch(key, end) });
    }
    messages(&mut stream, keys.as_image());
    let all = crate::proto::kv::DeleteRangeRequest {
        key: "k".into(),
        range_end: "l".into(),
        prev_kv: false,
    };
    let events: Vec<_> = keys.delete_range(&all).changes.iter().map(|it| it.event(true)).collect();
    for (expected, is_deferred) in
        [(&events[400..401], false), (&events[500..510], true), (&events[..], true)]
    {
        let pace = Pace { prefetch: Some(|_| true), ..Pace::UNLIMITED };
        let mut found =
            stream.next_with(keys.as_image(), ResponseHeader::default(), pace).unwrap().events;
        let mut deferred = stream.take_deferred();
        assert_eq!(deferred.is_some(), is_deferred);
        while let Some(rest) = deferred.as_mut().filter(|rest| !rest.is_done()) {
            found.extend(rest.take(500));
        }
        assert_eq!(found, expected);
    }
}

#[test]
fn compaction_cancels_only_the_watches_that_miss_events() {
    for is_stalled in [true, false] {
        let mut keys = Keyspace::new();
        let mut stream = WatchStream::new();
        for key in ["busy", "quiet", "late"] {
            stream.create(keys.as_image(), &watch(key, ""));
        }
        messages(&mut stream, keys.as_image());
        let write = |keys: &mut Keyspace| {
            for _ in 0..4 {
                keys.put(&put("busy", Threshold::WatchResponseBytes.default_value())).unwrap();
            }
        };
        write(&mut keys);
        stream.next(keys.as_image(), ResponseHeader::default()).unwrap();
        write(&mut keys);
        let revision = keys.as_image().revision();
        keys.put(&put("late", 1)).unwrap();
        keys.compact(&CompactionRequest { revision, ..CompactionRequest::default() }).unwrap();
        if is_stalled {
            while stream.follow_compaction(keys.as_image()).is_pending() {}
        } else {
            stream.next(keys.as_image(), ResponseHeader::default()).unwrap();
        }
        while keys.sweep(100) {}
        keys.put(&put("quiet", 1)).unwrap();
        let rest = messages(&mut stream, keys.as_image());
        let rest =
            Vec::from_iter(rest.iter().map(|it| (it.watch_id, it.canceled, it.events.len())));
        assert_eq!(rest, [(0, true, 0), (1, false, 1), (2, false, 1)], "{is_stalled}");
    }
}
