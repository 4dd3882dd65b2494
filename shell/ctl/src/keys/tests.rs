//! Tests of v2 requests, output formats and the export format.

use quorate_core::base::http::CallResponse;

use super::export::{ExportedNode, ImportEntry};
use super::v2::{clean_path, parse_response, request, watch_request};
use super::*;
use crate::settings::Format;

fn http_response(status: u16, body: &str) -> CallResponse {
    let headers = vec![("x-etcd-index".to_owned(), "9".to_owned())];
    CallResponse { status, headers, body: body.to_owned().into() }
}

fn read_ok(body: &str) -> KeysResponse {
    parse_response(&http_response(200, body)).unwrap().unwrap()
}

fn formatted(response: &KeysResponse, format: &Format) -> String {
    String::from_utf8(super::format_response(response, format).unwrap()).unwrap()
}

const DELETED: &str = r#"{"action":"delete","node":{"key":"/a","modifiedIndex":9,"createdIndex":4},
    "prevNode":{"key":"/a","value":"<b>","modifiedIndex":4,"createdIndex":4}}"#;

#[test]
fn responses_are_printed_as_in_etcdctl() {
    let deleted = read_ok(DELETED);
    assert_eq!(formatted(&deleted, &Format::Simple), "PrevNode.Value: <b>\n");
    assert_eq!(
        formatted(&deleted, &Format::Extended),
        "Key: /a\nCreated-Index: 4\nModified-Index: 9\nPrevNode.Value: <b>\nTTL: 0\nIndex: 9\n"
    );
    assert_eq!(
        formatted(&deleted, &Format::Json),
        "{\"action\":\"delete\",\"node\":{\"key\":\"/a\",\"value\":\"\",\"nodes\":null,\
         \"createdIndex\":4,\"modifiedIndex\":9},\"prevNode\":{\"key\":\"/a\",\"value\":\
         \"\\u003cb\\u003e\",\"nodes\":null,\"createdIndex\":4,\"modifiedIndex\":4}}\n"
    );
    let unknown = super::format_response(&deleted, &Format::Unknown("xml".into()));
    assert_eq!(unknown, Err("Unsupported output format: xml\n".to_owned()));
}

#[test]
fn errors_name_their_code_and_cause() {
    let refused = r#"{"errorCode":100,"message":"Key not found","cause":"/a","index":3}"#;
    let error = parse_response(&http_response(404, refused)).unwrap_err();
    assert_eq!(error.text, "100: Key not found (/a) [3]");
    assert_eq!(error.code, Some(crate::failure::KEY_NOT_FOUND));
    assert!(
        parse_response(&http_response(200, "<html>")).unwrap_err().text.contains("invalid json")
    );
    assert_eq!(parse_response(&http_response(200, "")), Ok(None));
}

#[test]
fn requests_match_those_of_etcdctl() {
    let get = KeyAction::Get { key: "a b/ü?".into(), sorted: true, quorum: false };
    assert_eq!(
        request(&get).path,
        "/v2/keys/a%20b/%C3%BC%3F?quorum=false&recursive=false&sorted=true"
    );
    let set = |exist| KeyAction::Set {
        key: "/a".into(),
        value: Some(b"x &=".to_vec()),
        ttl: 5,
        exist,
        previous: Precondition { value: "old".into(), index: 7 },
    };
    let sent = request(&set(None));
    assert_eq!((sent.method, &*sent.path), ("PUT", "/v2/keys/a?prevIndex=7&prevValue=old"));
    assert_eq!((&sent.body[..], sent.retryable), (&b"ttl=5&value=x+%26%3D"[..], true));
    let created = request(&set(Some(false)));
    assert!(!created.retryable && created.path.contains("prevExist=false"), "{created:?}");
    let watch = watch_request(&WatchOptions { key: "/a".into(), recursive: true, since: 0 });
    assert_eq!(watch.path, "/v2/keys/a?recursive=true&wait=true&waitIndex=0");
    for (key, cleaned) in [("", "/"), ("a", "/a"), ("//a/./b/../c/", "/a/c/"), ("/../..", "/")] {
        assert_eq!(clean_path(key), cleaned, "{key}");
    }
}

#[test]
fn export_round_trips_through_import() {
    let tree = read_ok(
        r#"{"action":"get","node":{"key":"/app","dir":true,"nodes":[
        {"key":"/app/b","dir":true,"nodes":[{"key":"/app/b/c","value":"1","ttl":30}]},
        {"key":"/app/empty","dir":true},{"key":"/app/text","value":"\n\u0000ü"}]}}"#,
    );
    let mut node = tree.node;
    node.nodes.as_mut().unwrap().push(Node {
        key: "/app/raw".into(),
        value: ByteString(vec![0xff, 0]),
        ..Node::default()
    });
    let text = serde_json::to_string(&ExportedNode::from_node(node)).unwrap();
    let exported = ExportedNode::parse(text.as_bytes()).unwrap();
    assert_eq!(exported.count(), 3);
    let entry = |key: &str, value: Option<&[u8]>, ttl| ImportEntry {
        key: key.to_owned(),
        value: value.map(<[u8]>::to_vec),
        ttl,
    };
    let expected = |at: &str| {
        [
            entry(&format!("{at}/b/c"), Some(b"1"), 30),
            entry(&format!("{at}/empty"), None, 0),
            entry(&format!("{at}/text"), Some("\n\0ü".as_bytes()), 0),
            entry(&format!("{at}/raw"), Some(&[0xff, 0]), 0),
        ]
    };
    assert_eq!(exported.entries(None).unwrap(), expected("/app"));
    assert_eq!(exported.entries(Some("/copy/")).unwrap(), expected("/copy"));
}

#[test]
fn import_accepts_curl_output_and_a_byte_order_mark() {
    let curl = r#"{"action":"get","node":{"dir":true,"nodes":[{"key":"/a","value":"1"}]}}"#;
    for text in [curl.to_owned(), format!("\u{feff}{curl}\r\n")] {
        let entries = ExportedNode::parse(text.as_bytes()).unwrap().entries(None).unwrap();
        assert_eq!(entries.len(), 1, "{text}");
    }
    let utf16: Vec<u8> =
        format!("\u{feff}{curl}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(ExportedNode::parse(&utf16).unwrap().count(), 1);
    let own_output =
        r#"{"action":"get","node":{"key":"/a","value":"1","nodes":null},"prevNode":null}"#;
    assert_eq!(ExportedNode::parse(own_output.as_bytes()).unwrap().count(), 1);
    for text in ["", "[]", "{}", r#"{"members":[]}"#, "key=value"] {
        assert!(ExportedNode::parse(text.as_bytes()).is_err(), "{text}");
    }
}

#[test]
fn import_errors_name_the_field() {
    for (text, cause) in [
        (
            &br#"{"nodes":[{"key":"/a"},{"key":"/b","ttl":"60"}]}"#[..],
            "the field .nodes[1].ttl of the key \"/b\" must be a whole number",
        ),
        (
            br#"{"node":{"key":"/a","value":5}}"#,
            "the field .node.value of the key \"/a\" must be a",
        ),
        (br#"{"nodes":["/a"]}"#, ".nodes[0] must be an object"),
        (b"/a=b", "it is not JSON (expected value at line 1 column 1); it must be the output"),
        (br#"{"key":"/a"#, "it is truncated"),
        (b"\"caf\xe9\"", "it is not valid UTF-8"),
        (b"\n", "it is empty"),
    ] {
        let error = ExportedNode::parse(text).unwrap_err();
        assert!(error.starts_with(cause), "{error}");
    }
}
