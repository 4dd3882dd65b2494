use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use proptest::prelude::*;
use prost::encoding::encode_varint;

use crate::api::v3::{GrpcCode, RpcMethod, RpcRequest, RpcResponse};
use crate::proto::kv::{Compare, Operand, Operation, PutRequest, RangeRequest, TxnRequest};
use crate::proto::kv::{RequestOp, SortOrder};
use crate::proto::lease::LeaseGrantRequest;

fn range(text: &str) -> RangeRequest {
    match RpcRequest::from_json(RpcMethod::Range, text.as_bytes()) {
        Ok(RpcRequest::Range(request)) => request,
        other => panic!("{text}: {other:?}"),
    }
}

fn parse_error(method: RpcMethod, text: &str) -> String {
    let status = RpcRequest::from_json(method, text.as_bytes()).expect_err(text);
    assert_eq!(status.code, GrpcCode::InvalidArgument);
    status.message.into()
}

#[test]
fn fields_are_accepted_in_several_forms() {
    let foo = || RangeRequest { key: "foo".into(), ..RangeRequest::default() };
    for text in [
        r#"{"key":"Zm9v"}"#,
        r#"{"key":"Zm9v","limit":null,"other":[{"key":1}]} trailing"#,
        r#" {"key":"Zm\n9v","limit":"0"}"#,
        r#"{"key":"eA==","key":"Zm9v"}"#,
    ] {
        assert_eq!(range(text), foo(), "{text}");
    }
    for text in [r#""2""#, "2", "2.0", r#"" 2""#] {
        let read = range(&format!("{{\"key\":\"Zm9v\",\"limit\":{text}}}"));
        assert_eq!(read, RangeRequest { limit: 2, ..foo() }, "{text}");
    }
    let descending = RangeRequest { sort_order: SortOrder::Descend.into(), ..foo() };
    for text in [r#""sort_order":"DESCEND""#, r#""sortOrder":2"#] {
        assert_eq!(range(&format!("{{\"key\":\"Zm9v\",{text}}}")), descending, "{text}");
    }
    for text in ["", "  \n", "{}", "null", "{\"KEY\":\"Zm9v\"}"] {
        assert_eq!(range(text), RangeRequest::default(), "{text}");
    }
}

#[test]
fn bytes_accept_any_base64_variant() {
    for text in ["-_8=", "-_8", "+/8=", "+/8", "+/9"] {
        let read = range(&format!("{{\"key\":\"{text}\"}}"));
        assert_eq!(read.key, &[0xfb, 0xff][..], "{text}");
    }
}

#[test]
fn errors_name_the_field() {
    for (text, expected) in [
        ("{", "EOF while parsing an object at line 1 column 1"),
        ("[]", "invalid type: sequence, expected an object at line 1 column 0"),
        (r#"{"key":5}"#, "key: invalid type: integer `5`, expected base64 at line 1 column 8"),
        (r#"{"key":"!"}"#, "key: illegal base64 data at line 1 column 10"),
        (
            r#"{"limit":1.5}"#,
            "limit: invalid value: floating point `1.5`, expected an integer at line 1 column 12",
        ),
        (
            r#"{"sort_order":"UP"}"#,
            "sort_order: unknown variant `UP`, expected one of `NONE`, `ASCEND`, `DESCEND` \
             at line 1 column 18",
        ),
        (r#"{"limit":1e30}"#, ""),
        (r#"{"limit":"9223372036854775808"}"#, ""),
        (r#"{"serializable":"yes"}"#, ""),
    ] {
        let message = parse_error(RpcMethod::Range, text);
        assert!(expected.is_empty() || message == expected, "{message}");
    }
    let message = parse_error(RpcMethod::Txn, r#"{"success":[{"request_put":{"key":1}}]}"#);
    assert!(message.starts_with("success: request_put: key: invalid type"), "{message}");
    let status = RpcRequest::from_json(RpcMethod::Watch, b"[]").expect_err("a list");
    assert_eq!(status.code, GrpcCode::Unknown, "etcd has another code for streams");
}

#[test]
fn deep_nesting_is_refused() {
    let open = r#"{"success":[{"request_txn":"#;
    parse_error(RpcMethod::Txn, &open.repeat(100_000));
}

#[test]
fn zero_fields_are_omitted_except_in_oneof() {
    let compare = Compare { target_union: Some(Operand::Version(0)), ..Compare::default() };
    let operations = [None, Some(Operation::Put(PutRequest::default()))];
    let request = RpcRequest::Txn(TxnRequest {
        compare: [compare].into(),
        success: operations.map(|request| RequestOp { request }).into(),
        failure: [].into(),
    });
    let text = r#"{"compare":[{"version":"0"}],"success":[{},{"request_put":{}}]}"#;
    assert_eq!(request.to_json(), text);
    assert_eq!(RpcRequest::from_json(RpcMethod::Txn, text.as_bytes()), Ok(request));
    let grant = RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: -5, id: 0 });
    assert_eq!(grant.to_json(), r#"{"TTL":"-5"}"#);
}

// Protobuf wire types.
const VARINT: u64 = 0;
const DELIMITED: u64 = 2;

fn varint(number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_varint(number, &mut bytes);
    bytes
}

fn delimited(bytes: &[u8]) -> (u64, Vec<u8>) {
    (DELIMITED, [&varint(bytes.len() as u64), bytes].concat())
}

fn joined(fields: Vec<(u64, (u64, Vec<u8>))>) -> Vec<u8> {
    let joined =
        fields.into_iter().map(|(tag, (kind, value))| [varint(tag << 3 | kind), value].concat());
    joined.collect::<Vec<_>>().concat()
}

/// Protobuf that is valid for some of the messages.
fn protobuf() -> impl Strategy<Value = Vec<u8>> {
    let fields = |value| prop::collection::vec((1..14_u64, value), 0..4);
    let number = prop_oneof![0..5_u64, any::<u64>()].prop_map(|number| (VARINT, varint(number)));
    let value = prop_oneof![number, ".{0,3}".prop_map(|text| delimited(text.as_bytes()))];
    let value = value.prop_recursive(5, 30, 3, move |value| {
        fields(value).prop_map(|fields| delimited(&joined(fields)))
    });
    fields(value.boxed()).prop_map(joined)
}

proptest! {
    #[test]
    fn messages_round_trip(message in protobuf()) {
        for &method in RpcMethod::ALL {
            if let Ok(request) = RpcRequest::decode(method, message.clone().into()) {
                let read = RpcRequest::from_json(method, &request.to_json());
                prop_assert_eq!(read, Ok(request));
            }
            if let Ok(response) = RpcResponse::decode(method, message.clone().into()) {
                let read = RpcResponse::from_json(method, &response.to_json());
                prop_assert_eq!(read, Ok(response));
            }
        }
    }

    #[test]
    fn decoding_never_panics(
        bytes in prop::collection::vec(any::<u8>(), 0..40),
        json in "[\\[{\":,}\\]a0-9. -]{0,30}",
    ) {
        for &method in RpcMethod::ALL {
            drop(RpcRequest::decode(method, bytes.clone().into()));
            drop(RpcRequest::from_json(method, &bytes));
            drop(RpcRequest::from_json(method, json.as_bytes()));
        }
    }
}
