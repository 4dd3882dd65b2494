//! Compares watch streams with a model of the events that they must deliver.

use alloc::collections::{BTreeMap, VecDeque};

use super::*;
use crate::proto::ResponseHeader;
use crate::proto::kv::{Event, EventType};
use crate::proto::watch::WatchCreateRequest;
use crate::state::span::KeySpan;
use crate::state::v3::keyspace::watch::WatchStream;
use crate::state::v3::keyspace::watch_index::WatchIndex;

#[derive(Clone, Debug)]
enum WatchOp {
    Change(KeyspaceOp),
    /// Creates a watch. The start is relative to the current revision; `None` means the next one.
    Watch(WatchCreateRequest, Option<i64>),
    /// Cancels the nth watch.
    Cancel(usize),
    RequestProgress,
    ProgressDue,
    /// The client receives this many responses.
    Receive(usize),
}

fn any_ops() -> impl Strategy<Value = Vec<WatchOp>> {
    let flags = (any::<bool>(), any::<bool>(), any::<bool>());
    let filters = prop_oneof![4 => Just(Vec::new()), 1 => many(0..2, 0..2)];
    let start = proptest::option::of(-30..5_i64);
    let watch = (any_range(), flags, filters, start).prop_map(
        |((key, range_end), (prev_kv, fragment, progress_notify), filters, start)| {
            let request = WatchCreateRequest {
                key,
                range_end,
                filters,
                prev_kv,
                fragment,
                progress_notify,
                ..WatchCreateRequest::default()
            };
            WatchOp::Watch(request, start)
        },
    );
    let op = prop_oneof![
        12 => any_op().prop_map(WatchOp::Change),
        2 => watch,
        1 => (0..9_usize).prop_map(WatchOp::Cancel),
        1 => Just(WatchOp::RequestProgress),
        1 => Just(WatchOp::ProgressDue),
        4 => (1..9_usize).prop_map(WatchOp::Receive),
    ];
    many(op, 0..150)
}

/// A watch as its client sees it.
struct WatchModel {
    request: WatchCreateRequest,
    /// The revision of its first event.
    from: i64,
    /// The client has received all events before this revision.
    next: i64,
    /// The events that the client has yet to receive.
    missing: VecDeque<Event>,
}

struct Client {
    stream: WatchStream,
    watches: BTreeMap<i64, WatchModel>,
    /// The watch IDs expected in the next `created` responses. `None` if canceled at once.
    created: VecDeque<Option<i64>>,
    /// The highest revision in any message.
    highest: i64,
}

impl Client {
    fn create(&mut self, image: &KeyspaceImage, request: WatchCreateRequest) -> Option<i64> {
        let id = self.stream.create(image, &request);
        let empty = KeySpan::new(&request.key, &request.range_end).is_empty();
        self.created.push_back(if empty { Some(-1) } else { id });
        let from = match request.start_revision {
            0 => image.revision() + 1,
            start => start,
        };
        assert_eq!(id.is_none(), empty || from < image.compacted());
        let missing = image.changes(from).filter(|change| matches_watch(&request, change));
        let missing = missing
            .map(|change| change.event(request.prev_kv && change.revision() > image.compacted()))
            .collect();
        self.watches.insert(id?, WatchModel { request, from, next: from, missing });
        id
    }

    /// Adds an expected event to all matching watches.
    fn expect(&mut self, change: &KeyChange) {
        for watch in self.watches.values_mut() {
            if change.revision() >= watch.from && matches_watch(&watch.request, change) {
                watch.missing.push_back(change.event(watch.request.prev_kv));
            }
        }
    }

    /// Takes the next message, if there is one, and checks it.
    fn receive(&mut self, image: &KeyspaceImage) -> Result<bool, TestCaseError> {
        let Some(message) = self.stream.next(image, ResponseHeader::default()) else {
            return Ok(false);
        };
        let id = message.watch_id;
        let revision = message.header.unwrap().revision;
        let is_absent_or_after_header = |event: Option<&Event>| {
            event.and_then(|event| event.kv.as_ref()).is_none_or(|kv| kv.mod_revision > revision)
        };
        self.highest = self.highest.max(revision);
        if !message.created && !message.canceled && message.events.is_empty() {
            prop_assert_eq!(revision, self.highest, "progress goes back");
        }
        if message.created {
            let expected = self.created.pop_front().unwrap();
            prop_assert!(expected.is_none_or(|expected| expected == id));
        } else if message.canceled {
            if message.compact_revision != 0 {
                prop_assert!(message.compact_revision <= image.compacted());
                let ended = self.watches.remove(&id);
                prop_assert!(ended.is_none_or(|watch| watch.next <= image.state().swept_revision));
            }
        } else if id == -1 {
            prop_assert!(message.events.is_empty());
            for watch in self.watches.values() {
                prop_assert!(watch.request.start_revision <= revision);
                prop_assert!(is_absent_or_after_header(watch.missing.front()));
            }
        } else {
            let watch = self.watches.get_mut(&id).unwrap();
            prop_assert!(
                message.events.is_empty() || !is_absent_or_after_header(message.events.last())
            );
            for event in message.events {
                prop_assert_eq!(Some(event), watch.missing.pop_front());
            }
            prop_assert!(is_absent_or_after_header(watch.missing.front()));
            watch.next = revision + 1;
        }
        Ok(true)
    }
}

fn matches_watch(request: &WatchCreateRequest, change: &KeyChange) -> bool {
    let kind = if change.is_deletion() { EventType::Delete } else { EventType::Put };
    KeySpan::new(&request.key, &request.range_end).contains(change.key())
        && !request.filters.contains(&kind.into())
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn watches_receive_each_event_once(ops in any_ops()) {
        let mut keys = Keyspace::new();
        let mut watch_index = WatchIndex::new(keys.as_image());
        let (watches, created) = Default::default();
        let mut client = Client { stream: WatchStream::new(), watches, created, highest: 0 };
        let mut awake = false;
        for op in ops {
            let image = keys.image();
            match op {
                WatchOp::Change(step) => {
                    keys.apply_op(&step);
                    let new = keys.as_image();
                    for change in new.changes(image.revision() + 1) {
                        client.expect(change);
                    }
                    awake |= !watch_index.streams_to_wake(new).is_empty();
                }
                WatchOp::Watch(mut request, start) => {
                    let start = start.map(|start| (image.revision() + start).max(1));
                    request.start_revision = start.unwrap_or(0);
                    if let Some(id) = client.create(&image, request.clone()) {
                        watch_index.add(1, id, &request);
                    }
                    awake = true;
                }
                WatchOp::Cancel(number) => {
                    if let Some(id) = client.watches.keys().copied().nth(number) {
                        prop_assert!(client.stream.cancel(&image, id));
                        watch_index.remove(1, id);
                        client.watches.remove(&id);
                    }
                    prop_assert!(!client.stream.cancel(&image, 1000));
                    awake = true;
                }
                WatchOp::RequestProgress => {
                    client.stream.request_progress(&image);
                    awake = true;
                }
                WatchOp::ProgressDue => {
                    client.stream.progress_due();
                    awake = true;
                }
                WatchOp::Receive(count) => {
                    for _ in 0..count {
                        awake = awake && client.receive(&image)?;
                    }
                }
            }
        }
        while awake && client.receive(keys.as_image())? {}
        for watch in client.watches.values() {
            prop_assert!(watch.missing.is_empty(), "{:?} misses {:?}", watch.request, watch.missing);
        }
    }
}
