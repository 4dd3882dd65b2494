//! A pulled response has the bytes of one that is built and encoded at once.

use alloc::{format, vec};

use bytes::Bytes;

use super::*;
use crate::api::v3::RpcRequest;
use crate::api::v3::check::{self, RequestLimits};
use crate::api::v3::write_reads::WriteReads;
use crate::base::rng::scramble;
use crate::interface::v3::WriteOutcome;
use crate::models::requests::{Random, Requests};
use crate::proto::ResponseHeader;
use crate::proto::kv::{
    CompactionRequest, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RangeResponse,
};
use crate::proto::log::Proposal;
use crate::proto::watch::WatchCreateRequest;
use crate::state::v3::keyspace::watch::WatchStream;
use crate::state::v3::keyspace::{Keyspace, KeyspaceError};

const FORMATS: [MessageFormat; 3] =
    [MessageFormat::Grpc, MessageFormat::Json, MessageFormat::JsonLine];

struct Counter(u64);

impl Random for Counter {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 += 1;
        scramble(self.0) % bound
    }
}

fn header(keys: &Keyspace) -> ResponseHeader {
    ResponseHeader { revision: keys.as_image().revision(), member_id: 7, ..Default::default() }
}

fn put(key: impl Into<Bytes>, len: usize) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: (0..len).map(|at| at as u8).collect(),
        ..Default::default()
    }
}

fn encoded(response: &RpcResponse, format: MessageFormat) -> Bytes {
    match format {
        MessageFormat::Grpc => frame::wrap(&response.encode_to_vec()).unwrap(),
        MessageFormat::Json => response.to_json(),
        MessageFormat::JsonLine => gateway::line(response),
    }
}

/// Reads at a random pace, with stalls.
fn drain(mut response: PulledResponse, keys: &Keyspace, rng: &mut Counter) -> Bytes {
    let mut out = BytesMut::new();
    while !response.is_done() {
        let (room, before) = (1 + rng.below(700) as usize, out.len());
        if !response.pull(room, &mut out) {
            response.scan(room, |_| true).unwrap();
        }
        assert!(out.len() - before <= room + 3);
        if rng.below(4) == 0 {
            response.park(keys.as_image());
        }
    }
    out.freeze()
}

fn apply(keys: &mut Keyspace, write: &Proposal) -> Result<WriteOutcome, KeyspaceError> {
    match write {
        Proposal::Txn(txn) => Ok(WriteOutcome::Txn(keys.txn(txn)?.response)),
        Proposal::DeleteRange(it) => Ok(WriteOutcome::DeleteRange(keys.delete_range(it).response)),
        other => unreachable!("{other:?}"),
    }
}

type BothWays = (Result<RpcResponse, KeyspaceError>, Result<SlicedRead, KeyspaceError>);

/// Executes a write at once, and a copy of it without its reads.
fn write_both_ways(keys: &mut Keyspace, mut write: Proposal, has_auth: bool) -> Option<BothWays> {
    let mut copy = keys.clone();
    let expected = apply(keys, &write).map(|outcome| match outcome {
        WriteOutcome::Txn(it) => it.into(),
        WriteOutcome::DeleteRange(it) => it.into(),
        other => unreachable!("{other:?}"),
    });
    if let Proposal::Txn(txn) = &write
        && txn
            .success
            .iter()
            .chain(&txn.failure)
            .all(|it| matches!(it.request, Some(Operation::Range(_))))
    {
        return Some((
            expected,
            Ok(SlicedRead::of_txn(Some(header(keys)), txn.clone(), keys.image())),
        ));
    }
    let reads = WriteReads::take(&mut write, has_auth)?;
    let outcome = apply(&mut copy, &write);
    assert_eq!(copy.as_image().hash_kv(0), keys.as_image().hash_kv(0));
    // The response is read from a later state, in which the history is compacted but not swept.
    copy.delete_range(&DeleteRangeRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        prev_kv: false,
    });
    let _ = copy.compact(&CompactionRequest { revision: header(&copy).revision, physical: false });
    Some((expected, outcome.map(|it| reads.respond(it, header(keys), copy.image()).unwrap())))
}

#[test]
#[ignore = "slow"]
fn random_reads_and_writes_get_the_same_bytes() {
    let mut compared = [0; 2];
    for seed in 0..10 {
        let rng = &mut Counter(seed << 32);
        let (mut keys, mut requests) = (Keyspace::new(), Requests::new(0, 10));
        for _ in 0..400 {
            requests.learn_revision(header(&keys).revision);
            let request = requests.next(rng);
            let both = match request {
                _ if check::fields(&request, &RequestLimits::default()).is_err() => None,
                RpcRequest::Put(it) => {
                    keys.put(&put(it.key, rng.below(1000) as usize)).ok().and(None)
                }
                RpcRequest::LeaseGrant(it) => keys.grant(&it).ok().and(None),
                RpcRequest::Compact(it) => keys.compact(&it).ok().and(None),
                RpcRequest::Txn(it) => write_both_ways(&mut keys, Proposal::Txn(it), seed % 2 == 0),
                RpcRequest::DeleteRange(it) => {
                    write_both_ways(&mut keys, Proposal::DeleteRange(it), seed % 2 == 0)
                }
                RpcRequest::Range(it) => {
                    let head = RangeResponse { header: Some(header(&keys)), ..Default::default() };
                    let expected = keys.as_image().range(&it).map(RpcResponse::from);
                    Some((expected, SlicedRead::of_range(head.into(), it, keys.image())))
                }
                _ => None,
            };
            let Some((expected, read)) = both else { continue };
            let read = read.map_err(Status::from).and_then(|mut read| {
                read.prepare()?;
                read.restart();
                while !read.prepare()? {}
                Ok(read)
            });
            assert_eq!(read.as_ref().err().cloned(), expected.clone().err().map(Status::from));
            let (Ok(mut expected), Ok(read)) = (expected, read) else { continue };
            *expected.header_mut().unwrap() = header(&keys);
            compared[usize::from(read.is_write())] += 1;
            let format = FORMATS[rng.below(3) as usize];
            for response in [
                PulledResponse::of_read(read, format),
                PulledResponse::of_message(expected.clone(), format),
            ] {
                assert_eq!(drain(response.unwrap(), &keys, rng), encoded(&expected, format));
            }
        }
    }
    assert!(compared.iter().all(|count| *count > 100), "{compared:?}");
}

#[test]
fn deferred_events_get_the_same_bytes() {
    let mut keys = Keyspace::new();
    keys.put(&put("k", 1)).unwrap();
    for number in 0..40 {
        keys.put(&put(format!("k{}", "x".repeat(number * 20)), number * 777 % 1500)).unwrap();
    }
    let (key, range_end) = (Bytes::from("k"), Bytes::from("l"));
    let delete =
        DeleteRangeRequest { key: key.clone(), range_end: range_end.clone(), prev_kv: false };
    let mut stream = WatchStream::new();
    stream.create(
        keys.as_image(),
        &WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() },
    );
    assert!(stream.next(keys.as_image(), header(&keys)).unwrap().created);
    let events = keys.delete_range(&delete).changes.iter().map(|it| it.event(true)).collect();
    let next = || match stream.next_in_slice(keys.as_image(), header(&keys), |_| true, usize::MAX) {
        core::task::Poll::Ready(response) => Some(response),
        core::task::Poll::Pending => None,
    };
    let head = core::iter::repeat_with(next).flatten().next().flatten().unwrap();
    let deferred = stream.take_deferred().unwrap();
    let expected = WatchResponse { events, ..head.clone() }.into();
    for format in [FORMATS[0], FORMATS[2]] {
        let response = PulledResponse::of_events(head.clone(), deferred.clone(), format);
        assert_eq!(drain(response, &keys, &mut Counter(0)), encoded(&expected, format));
    }

    // A compaction of earlier revisions does not concern a stalled reader of these events.
    let mut response = PulledResponse::of_events(head, deferred, FORMATS[0]);
    keys.compact(&CompactionRequest { revision: 10, physical: false }).unwrap();
    while keys.sweep(10) {}
    assert!(keys.as_image().freed_bytes() > 0 && response.park(keys.as_image()) == 0);
    assert_eq!(drain(response, &keys, &mut Counter(0)), encoded(&expected, FORMATS[0]));
}

#[test]
fn parked_response_holds_no_value_and_pins_it_only_after_a_sweep() {
    let mut keys = Keyspace::new();
    keys.put(&PutRequest { value: vec![7; 100_000].into(), ..put("k", 0) }).unwrap();
    let mut range =
        keys.as_image().range(&RangeRequest { key: "k".into(), ..Default::default() }).unwrap();
    let value = Bytes::copy_from_slice(&range.kvs[0].value);
    range.kvs[0].value = value.clone();
    let expected = encoded(&range.clone().into(), MessageFormat::Grpc);
    let mut response = PulledResponse::of_message(range.into(), MessageFormat::Grpc).unwrap();
    assert!(response.memory_bytes() < 2000 && !value.is_unique());
    assert!(response.park(keys.as_image()) == 0 && value.is_unique());
    for _ in 0..2 {
        keys.put(&put("k", 1)).unwrap();
    }
    keys.compact(&CompactionRequest { revision: 4, physical: false }).unwrap();
    while keys.sweep(10) {}
    assert_eq!(response.park(keys.as_image()), 100_000);
    assert_eq!(drain(response, &keys, &mut Counter(0)), expected);
}

#[test]
fn write_loses_its_response_if_the_keys_are_swept_first() {
    let mut keys = Keyspace::new();
    keys.put(&put("k", 1)).unwrap();
    let mut write = Proposal::DeleteRange(DeleteRangeRequest {
        key: "k".into(),
        range_end: "l".into(),
        prev_kv: true,
    });
    let reads = WriteReads::take(&mut write, false).unwrap();
    let (outcome, header) = (apply(&mut keys, &write).unwrap(), header(&keys));
    keys.put(&put("x", 1)).unwrap();
    keys.compact(&CompactionRequest { revision: 4, physical: false }).unwrap();
    while keys.sweep(10) {}
    assert_eq!(reads.respond(outcome, header, keys.image()).err(), Some(lost_response()));
}
