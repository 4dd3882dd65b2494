use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use proptest::prelude::*;

use super::*;

/// Request lines that etcd 3.4.23 (Go 1.19) accepts when they come with a `Host`, each with its
/// target and its host.
const ACCEPTED: [(&str, &str, Option<&str>); 16] = [
    (r#"PUT /v2/keys/cfg?value={"port":80} HTTP/1.1"#, r#"/v2/keys/cfg?value={"port":80}"#, None),
    (r#"GET /a<b>`"|^\[x] HTTP/1.1"#, r#"/a<b>`"|^\[x]"#, None),
    ("GET /käse?value=é HTTP/1.1", "/käse?value=é", None),
    ("GET /a#b?c#d HTTP/1.1", "/a#b?c#d", None),
    ("GET /a%zz HTTP/1.1", "/a%zz", None),
    ("OPTIONS * HTTP/1.1", "*", None),
    ("GET //version HTTP/1.1", "//version", None),
    ("get /a HTTP/1.1", "/a", None),
    ("GET /a HTTP/1.2", "/a", None),
    ("GET http://y:1/version HTTP/1.1", "/version", Some("y:1")),
    ("GET http://u:p@y/version?a HTTP/1.1", "/version?a", Some("y")),
    ("GET ftp://y HTTP/1.1", "", Some("y")),
    ("GET http://y?x=/1 HTTP/1.1", "?x=/1", Some("y")),
    ("GET mailto:x HTTP/1.1", "", None),
    ("CONNECT x:1 HTTP/1.1", "/", Some("x:1")),
    ("CONNECT /v2/keys HTTP/1.1", "/v2/keys", None),
];

fn parse(
    line: &str,
    fields: &str,
) -> Result<(String, Option<String>, BodyFraming, bool), HeadError> {
    let mut text = format!("{line}\r\n{fields}\r\n").into_bytes();
    assert_eq!(head_len(&text, 0), Some(text.len()));
    unfold(&mut text);
    let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let read = RawHead::parse(&text)?;
    Ok((lossy(read.target), read.host.map(lossy), read.body, read.persistent))
}

#[test]
fn request_targets_are_parsed_like_go() {
    for (line, target, host) in ACCEPTED {
        let (parsed_target, parsed_host, ..) = parse(line, "Host: x\r\n").expect(line);
        assert_eq!((&*parsed_target, parsed_host.as_deref()), (target, host), "{line}");
    }
}

#[test]
fn parse_errors_name_their_cause() {
    let host = "Host: x\r\n";
    for (line, fields, cause) in [
        ("GET /a b HTTP/1.1", host, "the URL \"/a b\" contains a space"),
        ("GET  /a HTTP/1.1", host, "the URL \" /a\" contains a space"),
        ("GET /a\tb HTTP/1.1", host, "the URL contains the control character 0x09"),
        ("GET /a\x7f HTTP/1.1", host, "the URL contains the control character 0x7f"),
        ("GET v2/keys HTTP/1.1", host, "the URL \"v2/keys\" does not begin with a slash"),
        ("GET http://y<z/ HTTP/1.1", host, "malformed Host header \"y<z\""),
        ("G(T /a HTTP/1.1", host, "invalid method \"G(T\""),
        (" /a HTTP/1.1", host, "malformed HTTP request \" /a HTTP/1.1\""),
        ("GET /a", host, "malformed HTTP request \"GET /a\""),
        ("hello", host, "malformed HTTP request \"hello\""),
        ("GET /a HTTP/2.0", host, "unsupported protocol version \"HTTP/2.0\""),
        ("GET /a HTTP/1.1", "", "missing required Host header"),
        ("GET http://y/ HTTP/1.1", "", "missing required Host header"),
        ("GET /a HTTP/1.1", "Host: x\r\nhost: y\r\n", "too many Host headers"),
        ("GET /a HTTP/1.1", "Host: a b\r\n", "malformed Host header \"a b\""),
        ("GET /a HTTP/1.1", "Host: x\r\nabc\r\n", "malformed header line \"abc\""),
        ("GET /a HTTP/1.1", " Host: x\r\n", "invalid header name \" Host\""),
        ("GET /a HTTP/1.1", "Host : x\r\n", "invalid header name \"Host \""),
        ("GET /a HTTP/1.1", "é: x\r\n", "invalid header name \"é\""),
        ("GET /a HTTP/1.1", "A: x\ry\r\n", "invalid header value of \"A\""),
        ("GET /a HTTP/1.1", "A: \0\r\n", "invalid header value of \"A\""),
        ("PUT /a HTTP/1.1", "Content-Length: abc\r\n", "bad Content-Length \"abc\""),
        ("PUT /a HTTP/1.1", "Content-Length: +7\r\n", "bad Content-Length \"+7\""),
        ("PUT /a HTTP/1.1", "Content-Length:\r\n", "bad Content-Length \"\""),
        (
            "PUT /a HTTP/1.1",
            "Content-Length: 7\r\nContent-Length: 8\r\n",
            "bad Content-Length \"8\"",
        ),
        (
            "PUT /a HTTP/1.1",
            "Content-Length: 9223372036854775808\r\n",
            "bad Content-Length \"9223372036854775808\"",
        ),
        (
            "PUT /a HTTP/1.1",
            "Transfer-Encoding: gzip, chunked\r\n",
            "unsupported transfer encoding \"gzip, chunked\"",
        ),
        ("PUT /a HTTP/1.0", "Transfer-Encoding: chunked\r\n", "HTTP/1.0 has no transfer encodings"),
        ("PUT /a HTTP/1.1", "Expect: more\r\n", "unsupported expectation \"more\""),
    ] {
        let error = parse(line, fields).expect_err(line);
        assert_eq!(error.to_string(), cause, "{line} {fields}");
        assert!((400..600).contains(&error.status()));
    }
}

#[test]
fn body_framing_follows_headers() {
    let chunked = BodyFraming::Chunked(ChunkedState::Start);
    for (fields, body) in [
        ("", BodyFraming::NONE),
        ("Content-Length: 7\r\n", BodyFraming::Length(7)),
        ("Content-Length: 7\r\ncontent-length: 7\r\n", BodyFraming::Length(7)),
        ("Transfer-Encoding: Chunked\r\n", chunked),
        // As in Go, and as in every proxy.
        ("Content-Length: 3\r\nTransfer-Encoding: chunked\r\n", chunked),
    ] {
        let (.., read, _) = parse("PUT /a HTTP/1.1", &format!("Host: x\r\n{fields}")).unwrap();
        assert_eq!(read, body, "{fields}");
    }
}

#[test]
fn keep_alive_depends_on_version_and_connection_header() {
    for (version, connection, expected) in [
        ("1.1", "", true),
        ("1.1", "Connection: x, Close\r\n", false),
        ("1.1", "Connection: close\r\nConnection: keep-alive\r\n", false),
        ("1.0", "", false),
        ("1.0", "Connection: Keep-Alive\r\n", true),
    ] {
        let line = format!("GET /a HTTP/{version}");
        let (.., persistent) = parse(&line, &format!("Host: x\r\n{connection}")).unwrap();
        assert_eq!(persistent, expected, "{version} {connection}");
    }
}

#[test]
fn header_count_is_bounded() {
    let fields = |count: usize| (0..count).map(|n| format!("X-{n}: 1\r\n")).collect::<String>();
    assert!(parse("GET /a HTTP/1.0", &fields(MAX_HEADERS)).is_ok());
    assert_eq!(
        parse("GET /a HTTP/1.0", &fields(MAX_HEADERS + 1)),
        Err(HeadError::Fields(MAX_HEADERS))
    );
}

#[test]
fn folded_header_values_are_joined() {
    let mut text = b"GET / HTTP/1.0\nA: 1\r\n 2\n\t3\nB: 4\n\n".to_vec();
    unfold(&mut text);
    let read = RawHead::parse(&text).unwrap();
    assert_eq!(read.fields, [("A", &b"1   2 \t3"[..]), ("B", b"4")]);
}

#[test]
fn request_head_has_path_query_and_headers() {
    let read = |text: &[u8]| RawHead::parse(text).unwrap().head();
    let head = read(
        b"PUT http://y/a%20b?c={\"d\":1}?e HTTP/1.1\r\nHost: x\r\nX-A: 1\r\nx-a: \xff\r\n\r\n",
    );
    assert_eq!((head.method, &*head.path, &*head.query), (Method::Put, "/a%20b", "c={\"d\":1}?e"));
    let header = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    assert_eq!(head.headers, [header("host", "y"), header("x-a", "1"), header("x-a", "\u{fffd}")]);
    let head = read(b"CONNECT z:1 HTTP/1.1\r\n\r\n");
    assert_eq!((head.method, head.header("host")), (Method::Other, Some("z:1")));
    assert_eq!(read(b"GET /\xe9 HTTP/1.0\r\n\r\n").path, "/%E9");
}

proptest! {
    #[test]
    fn search_for_head_end_is_resumable(text in "[a\r\n]{0,16}", seen in 0..16_usize) {
        let text = text.as_bytes();
        let seen = seen.min(text.len());
        if head_len(&text[..seen], 0).is_none() {
            prop_assert_eq!(head_len(text, seen), head_len(text, 0));
        }
    }

    #[test]
    fn parser_never_panics(
        text in prop::collection::vec(any::<u8>(), 0..64),
        almost_valid in "(GET|PUT) [a:/?@ %é]{0,9} HTTP/1.[01]\r\n([A:, \t\r\n]{0,9}|Content-Length: [0-9]{0,22})\r\n\r\n",
    ) {
        for mut text in [text, Vec::from(almost_valid)] {
            unfold(&mut text);
            let _ = RawHead::parse(&text);
        }
    }
}
