use alloc::borrow::ToOwned as _;
use alloc::vec;

use super::*;

const TOKEN: &str = "3e86b59982e49066c5d813af1c2e2579cbf573de";

fn parse_url(method: Method, url: &str, body: &str) -> ServiceRequest {
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let head =
        RequestHead { method, path: path.to_owned(), query: query.to_owned(), headers: vec![] };
    parse(&head, body.as_bytes())
}

fn status(request: ServiceRequest) -> u16 {
    match request {
        ServiceRequest::Answer(reply) => reply.status,
        other => panic!("expected a refusal, got {other:?}"),
    }
}

#[test]
fn new_token_size_must_be_in_range() {
    assert_eq!(parse_url(Method::Get, "/new", ""), ServiceRequest::New { size: 3 });
    assert_eq!(parse_url(Method::Get, "/new?size=5", ""), ServiceRequest::New { size: 5 });
    for bad in ["0", "-1", "abc", "", "3.5", "%203", "1001", "99999999999999999999"] {
        assert_eq!(status(parse_url(Method::Get, &format!("/new?size={bad}"), "")), 400, "{bad}");
    }
    assert_eq!(status(parse_url(Method::Put, "/new", "")), 405);
}

#[test]
fn token_supports_read_wait_and_register() {
    let path = format!("/1/_etcd/registry/{TOKEN}");
    let parse_op = |method, rest: &str, body: &str| match parse_url(
        method,
        &format!("/{TOKEN}{rest}"),
        body,
    ) {
        ServiceRequest::Token { token, what: op } if token == TOKEN => op,
        other => panic!("{rest}: {other:?}"),
    };
    let read =
        |rest: &str| TokenOp::Read(LocalRead { path: format!("{path}{rest}"), recursive: false });
    assert_eq!(parse_op(Method::Get, "?quorum=true&recursive=true", ""), read(""));
    assert_eq!(parse_op(Method::Get, "/", ""), read(""));
    assert_eq!(parse_op(Method::Get, "/_config/size?quorum=true", ""), read("/_config/size"));
    assert_eq!(parse_op(Method::Get, "/1f", ""), read("/1f"));
    let wait = Watch { path: path.clone(), recursive: true, stream: false, since: 7 };
    assert_eq!(
        parse_op(Method::Get, "?wait=true&recursive=true&stream=true&waitIndex=7", ""),
        TokenOp::Wait(wait)
    );
    let registered = parse_op(Method::Put, "/1f?prevExist=false", "value=a%3Dhttp%3A%2F%2Fa%3A1");
    let TokenOp::Register(request) = registered else { panic!("{registered:?}") };
    assert_eq!((request.path, &request.value[..]), (format!("{path}/1f"), &b"a=http://a:1"[..]));
    assert_eq!(request.prev_exist, Some(false));
    let browser = RequestHead {
        method: Method::Get,
        path: format!("/{TOKEN}"),
        query: String::new(),
        headers: vec![("accept".to_owned(), "text/html,application/xml;q=0.9".to_owned())],
    };
    assert!(matches!(
        super::parse(&browser, b""),
        ServiceRequest::Token { what: TokenOp::Page, .. }
    ));
}

#[test]
fn other_requests_are_refused() {
    let good = "value=a%3Dhttp%3A%2F%2Fa%3A1";
    for (method, rest) in [
        (Method::Put, ""),
        (Method::Put, "/_config/size?prevExist=false"),
        (Method::Put, "/_config?prevExist=false"),
        (Method::Put, "/1f"),
        (Method::Put, "/1f?prevExist=true"),
        (Method::Put, "/1f/2?prevExist=false"),
        (Method::Put, "/1f%2f2?prevExist=false"),
        (Method::Put, "/..?prevExist=false"),
        (Method::Put, "/%2e%2e?prevExist=false"),
        (Method::Put, "/g?prevExist=false"),
        (Method::Put, "/00000000000000001?prevExist=false"),
        (Method::Delete, "?recursive=true"),
        (Method::Delete, "/1f"),
        (Method::Post, ""),
        (Method::Head, ""),
        (Method::Options, ""),
        (Method::Other, ""),
    ] {
        assert_eq!(
            status(parse_url(method, &format!("/{TOKEN}{rest}"), good)),
            405,
            "{method:?} {rest}"
        );
    }
    for path in ["/", "", "/v2/keys/", "/..", "/x", "/3E86b59982e49066c5d813af1c2e2579cbf573de"] {
        assert_eq!(status(parse_url(Method::Get, path, "")), 404, "{path}");
    }
    for rest in ["/..", "/%2e%2e", "/../new", "/_config", "/_config/other", "/1f/", "//", "/%00"] {
        let request = parse_url(Method::Get, &format!("/{TOKEN}{rest}"), "");
        if rest != "/1f/" {
            assert_eq!(status(request), 404, "{rest}");
        }
    }
    assert_eq!(status(parse_url(Method::Get, "/%zz", "")), 400);
}

#[test]
fn invalid_registration_is_refused() {
    let long = format!("value=a%3Dhttp://a:1,a%3Dhttp://{}:1", "b".repeat(VALUE_LIMIT));
    let longer = format!("value={}", "b".repeat(BODY_LIMIT));
    for (body, expected) in [
        ("", 400),
        ("value=", 400),
        ("value=foo", 400),
        ("other=a%3Dhttp://a:1", 400),
        ("value=a%3Dhttp://a:1,b%3Dhttp://b:1", 400),
        ("value=a%3Dftp://a:1", 400),
        ("value=a%0a%3Dhttp://a:1", 400),
        (&long, 400),
        (&longer, 413),
    ] {
        let request = parse_url(Method::Put, &format!("/{TOKEN}/1f?prevExist=false"), body);
        assert_eq!(status(request), expected, "{body:.40}");
    }
}

#[test]
fn tokens_are_made_of_160_random_bits() {
    let token = token(&[0xab; 32]);
    assert!(is_token(&token) && token.len() == 40);
    let config =
        ServiceConfig { public_url: "https://d".to_owned(), token_ttl: Duration::from_secs(60) };
    let [activity, size] = create_commands(&token, 5, &config);
    assert_eq!(activity.path, format!("/1/_etcd/activity/{token}"));
    assert_eq!(activity.expiry.seconds(), Some(60));
    assert_eq!(
        (size.path, &size.value[..]),
        (format!("/1/_etcd/registry/{token}/_config/size"), &b"5"[..])
    );
    assert_eq!(created(&token, &config).body, format!("https://d/{token}"));
}
