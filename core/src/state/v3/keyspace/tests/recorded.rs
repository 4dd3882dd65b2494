//! Replays random requests recorded on etcd 3.4.23, and compares responses and checksums.

use prost::Message;

use super::*;
use crate::proto::kv::TxnRequest;

/// Each line has the request type, the request, the resulting revision, and the response without
/// its header. Messages are hex-encoded. A response begins with `=`; anything else is an error.
/// A `hash` line has a revision, the checksum up to it, and the compacted revision.
const STEPS: &str = include_str!("etcd-3.4.23.tsv");

fn decode_hex<M: Message + Default>(hex: &str) -> M {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
    M::decode(Bytes::from(bytes)).unwrap()
}

fn assert_response<M: Message + Default + PartialEq + core::fmt::Debug>(
    response: Result<M, KeyspaceError>,
    expected: &str,
) {
    match expected.strip_prefix('=') {
        Some(expected) => assert_eq!(response, Ok(decode_hex(expected))),
        None => assert_eq!(response.map_err(|error| error.to_string()), Err(expected.to_string())),
    }
}

#[test]
fn responses_match_etcd_transcript() {
    let mut keys = Keyspace::new();
    for (number, line) in STEPS.lines().enumerate() {
        let [kind, request, revision, response] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("a line with four columns")
        };
        std::eprintln!("line {}: {kind}", number + 1);
        match kind {
            "put" => {
                assert_response(keys.put(&decode_hex(request)).map(|done| done.response), response);
            }
            "delete" => {
                assert_response(Ok(keys.delete_range(&decode_hex(request)).response), response);
            }
            "txn" => {
                let request: TxnRequest = decode_hex(request);
                assert_response(keys.txn(&request).map(|done| done.response), response);
            }
            "range" => assert_response(keys.as_image().range(&decode_hex(request)), response),
            "grant" => assert_response(keys.grant(&decode_hex(request)), response),
            "revoke" => assert_response(
                keys.revoke(&decode_hex(request)).map(|done| done.response),
                response,
            ),
            "compact" => assert_response(keys.compact(&decode_hex(request)), response),
            "hash" => {
                let hash = keys.as_image().hash_kv(request.parse().unwrap()).unwrap();
                assert_eq!(hash.hash, revision.parse::<u32>().unwrap());
                assert_eq!(hash.compacted, response.parse::<i64>().unwrap());
                continue;
            }
            other => panic!("unknown kind {other}"),
        }
        assert_eq!(keys.as_image().revision(), revision.parse::<i64>().unwrap());
        keys.sweep(number % 5);
    }
}
