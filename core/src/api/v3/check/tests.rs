use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::*;
use crate::api::v3::RpcMethod;
use crate::proto::kv::DeleteRangeRequest;
use crate::proto::log::{Proposal, RaftRequest};

/// Transactions, with the verdict of etcd 3.4.23 under `--max-txn-ops=12`: `ok` or `duplicate`.
/// `+k` puts the key `k`, `-k` deletes it, `-ke` deletes the range up to `e` (`0` is a zero byte),
/// `?k` reads, and `( … / … )` is a nested transaction with both branches.
const RECORDED: &str = include_str!("../../../../../tests/data/v3-txns.txt");

fn bytes(letter: char) -> Bytes {
    let byte = if letter == '0' { 0 } else { u8::try_from(letter).unwrap() };
    Bytes::copy_from_slice(&[byte])
}

/// Parses operations up to the token `end`.
fn list<'a>(words: &mut impl Iterator<Item = &'a str>, end: &str) -> Vec<RequestOp> {
    let mut operations = Vec::new();
    while let Some(word) = words.next().filter(|word| *word != end) {
        let mut letters = word.chars();
        let kind = letters.next();
        let [key, range_end] = [(); 2].map(|()| letters.next().map(bytes).unwrap_or_default());
        let request = match kind {
            Some('+') => Operation::Put(PutRequest { key, ..PutRequest::default() }),
            Some('?') => Operation::Range(RangeRequest { key, ..RangeRequest::default() }),
            Some('-') => {
                Operation::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
            }
            Some('(') => {
                let success = list(words, "/");
                let failure = list(words, ")");
                Operation::Txn(TxnRequest { compare: Vec::new(), success, failure })
            }
            _ => panic!("{word}"),
        };
        operations.push(RequestOp { request: Some(request) });
    }
    operations
}

fn check(success: Vec<RequestOp>, limits: &RequestLimits) -> Result<(), Status> {
    let request = TxnRequest { compare: Vec::new(), success, failure: Vec::new() };
    fields(&RpcRequest::Txn(request), limits)
}

#[test]
fn duplicate_key_check_matches_etcd() {
    let limits = RequestLimits { txn_operations: 12, ..RequestLimits::default() };
    let mut wrong = Vec::new();
    for line in RECORDED.lines() {
        let (recorded, text) = line.split_once('\t').unwrap();
        let expected = match recorded {
            "ok" => Ok(()),
            "duplicate" => Err(RpcError::DuplicateKey.into()),
            other => panic!("{other}"),
        };
        if check(list(&mut text.split(' '), ""), &limits) != expected {
            wrong.push(line);
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn txn_depth_is_limited() {
    let nested = |levels| {
        let text = "( ".repeat(levels) + &"/ ) ".repeat(levels);
        check(list(&mut text.split_whitespace(), ""), &RequestLimits::default())
    };
    assert_eq!(nested(MAX_TXN_DEPTH), Ok(()));
    assert_eq!(nested(MAX_TXN_DEPTH + 1), Err(RpcError::TooManyOperations.into()));
}

/// An accepted transaction must be decodable from JSON and from a log entry.
#[test]
fn deepest_txn_round_trips() {
    let text = "( ".repeat(MAX_TXN_DEPTH) + "+a " + &"/ ) ".repeat(MAX_TXN_DEPTH);
    let success = list(&mut text.split_whitespace(), "");
    let txn = TxnRequest { compare: Vec::new(), success, failure: Vec::new() };
    let request = RpcRequest::Txn(txn.clone());
    assert_eq!(fields(&request, &RequestLimits::default()), Ok(()));
    assert_eq!(RpcRequest::from_json(RpcMethod::Txn, &request.to_json()), Ok(request));
    let entry = RaftRequest { proposal: Some(Proposal::Txn(txn)), ..RaftRequest::default() };
    assert_eq!(RaftRequest::decode(&*entry.encode_to_vec()), Ok(entry));
}

/// A message full of deeply nested writes. With a quadratic check, this test would time out.
#[test]
#[ignore = "slow"]
fn large_txn_is_checked_in_subquadratic_time() {
    const LEVELS: usize = 28;
    let mut number = 0_u32;
    let mut leaves = |count| -> Vec<RequestOp> {
        let mut put = || {
            number += 1;
            let key = Bytes::copy_from_slice(&number.to_be_bytes());
            Operation::Put(PutRequest { key, ..PutRequest::default() })
        };
        (0..count).map(|_| RequestOp { request: Some(put()) }).collect()
    };
    let txn = |success, failure| {
        let request = TxnRequest { compare: Vec::new(), success, failure };
        RequestOp { request: Some(Operation::Txn(request)) }
    };
    let mut list: Vec<RequestOp> = Vec::new();
    for _ in 0..32 {
        let inner = (0..32).map(|_| txn(leaves(32), leaves(32))).collect();
        list.push(txn(inner, Vec::new()));
    }
    for _ in 0..LEVELS {
        list = [txn(list, Vec::new())].into();
    }
    assert_eq!(check(list, &RequestLimits::default()), Ok(()));
}

#[test]
fn sizes_sort_options_and_alarms_are_checked() {
    let long = "x".repeat(2_500_000);
    let put = RpcRequest::Put(PutRequest { value: long.into(), ..PutRequest::default() });
    let text = "grpc: received message larger than max (2500005 vs. 2097152)";
    let limits = RequestLimits::default();
    assert_eq!(
        size(&put, &limits).map_err(|status| String::from(status.message)),
        Err(text.into())
    );
    assert_eq!(entry_size(1_572_864, &limits), Ok(()));
    assert_eq!(entry_size(1_572_865, &limits), Err(RpcError::RequestTooLarge));
    let sorted = RangeRequest { key: "a".into(), sort_order: 9, ..RangeRequest::default() };
    assert_eq!(
        fields(&RpcRequest::Range(sorted), &limits),
        Err(RpcError::InvalidSortOption.into())
    );
    let alarm =
        |action| fields(&RpcRequest::Alarm(AlarmRequest { action, ..Default::default() }), &limits);
    assert_eq!(alarm(2), Ok(()));
    assert_eq!(alarm(3).map_err(|status| status.code), Err(GrpcCode::InvalidArgument));
}
