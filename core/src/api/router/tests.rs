use alloc::string::String;

use proptest::prelude::*;

use super::ViewResource;
use crate::api::health::HealthQuery;
use crate::api::v2::fixture::{head, header, text};
use crate::api::{Route, route, v3};
use crate::base::http::{Method, Reply};

fn reply_to(method: Method, target: &str) -> Reply {
    match route(&head(method, target)) {
        Route::Reply(reply) => reply,
        other => panic!("{target} leads to {other:?}"),
    }
}

#[test]
fn view_resources_are_routed() {
    for (method, path, resource) in [
        (Method::Get, "/v2/members", ViewResource::Members),
        (Method::Get, "/v2/members/", ViewResource::Members),
        (Method::Get, "/v2/members/leader", ViewResource::Leader),
        (Method::Get, "/v2/members/leader/", ViewResource::UnknownMember),
        (Method::Put, "/v2/members/", ViewResource::NoMember),
        (Method::Delete, "/v2/members", ViewResource::NoMember),
        (Method::Head, "/v2/machines", ViewResource::Machines),
        (Method::Get, "/%76ersion", ViewResource::Version),
        (
            Method::Get,
            "/health?exclude=NOSPACE",
            ViewResource::Health(HealthQuery::new("exclude=NOSPACE")),
        ),
    ] {
        assert_eq!(route(&head(method, path)), Route::Resource(resource), "{path}");
    }
}

#[test]
fn v3_methods_are_routed() {
    let found = route(&head(Method::Post, "/v3/kv/range?x=1"));
    assert_eq!(found, Route::V3(v3::RpcMethod::Range));
    assert_eq!(reply_to(Method::Get, "/v3/kv/range").status, 405);
    assert_eq!(text(&reply_to(Method::Post, "/v3/kv/range/")), "Not Found\n");
    assert_eq!(text(&reply_to(Method::Post, "/v3alpha/kv/range")), "404 page not found\n");
}

#[test]
fn unknown_path_returns_404() {
    for (method, path) in [
        (Method::Get, "/"),
        (Method::Get, "/v2/keysx"),
        (Method::Get, "/V2/keys"),
        (Method::Get, "/version/"),
        (Method::Get, "/v2/stats"),
        (Method::Get, "/v2/auth"),
        (Method::Get, "/v2/auth/"),
        (Method::Get, "/v2/auth/enable/"),
        (Method::Get, "/v2/auth/nothing"),
        (Method::Get, "/debug/pprof"),
    ] {
        let reply = reply_to(method, path);
        assert_eq!((reply.status, text(&reply)), (404, "404 page not found\n"), "{path}");
    }
}

#[test]
fn wrong_method_returns_405_with_allow_header() {
    for (method, path, allowed) in [
        (Method::Other, "/v2/keys/a", "HEAD,GET,PUT,POST,DELETE"),
        (Method::Head, "/v2/members", "GET,POST,DELETE,PUT"),
        (Method::Put, "/v2/machines", "GET,HEAD"),
        (Method::Head, "/version", "GET"),
        (Method::Post, "/health", "GET"),
    ] {
        let reply = reply_to(method, path);
        assert_eq!(reply.status, 405);
        assert_eq!(header(&reply, "Allow"), Some(allowed));
    }
}

#[test]
fn options_returns_200_for_any_path() {
    for path in ["/v2/keys//a", "/nothing", "*"] {
        let reply = reply_to(Method::Options, path);
        assert_eq!((reply.status, reply.headers.len(), reply.body.len()), (200, 0, 0));
    }
}

#[test]
fn undecodable_path_returns_400() {
    for method in [Method::Get, Method::Options] {
        let refused = reply_to(method, "/v2/keys/a%zz%");
        let expected =
            "400 Bad Request: invalid URL escape \"%zz\"\nhint: write a percent sign as %25\n";
        assert_eq!((refused.status, text(&refused)), (400, expected));
    }
    let refused = reply_to(Method::Get, "*");
    assert_eq!((refused.status, refused.body.is_empty()), (400, false));
}

#[test]
fn redirects_keep_the_query_and_are_escaped() {
    let reply = reply_to(Method::Get, "/v2/keys//a%20b%3F%C3%A9/?x=%2F&y=é<'\">");
    assert_eq!(reply.status, 301);
    let location = "/v2/keys/a%20b%3F%C3%A9/?x=%2F&y=%C3%A9<'\">";
    assert_eq!(header(&reply, "Location"), Some(location));
    let link = "<a href=\"/v2/keys/a%20b%3F%C3%A9/?x=%2F&amp;y=é&lt;&#39;&#34;&gt;\">\
                Moved Permanently</a>.\n\n";
    assert_eq!(text(&reply), link);

    let reply = reply_to(Method::Head, "/v2/keys/./a");
    assert_eq!(header(&reply, "Content-Type"), Some("text/html; charset=utf-8"));
    assert_eq!(text(&reply), "");
    let reply = reply_to(Method::Delete, "/v2/keys/./a");
    assert_eq!(header(&reply, "Content-Type"), None);
}

#[test]
fn body_is_read_only_for_forms() {
    for (method, content_type, reads_body) in [
        (Method::Put, "application/x-www-form-urlencoded", true),
        (Method::Put, "application/json", false),
        (Method::Get, "application/x-www-form-urlencoded", false),
    ] {
        let mut head = head(method, "/v2/keys/a");
        head.headers.push(("content-type".into(), content_type.into()));
        let Route::Keys(target) = route(&head) else { panic!("expected a key route") };
        assert_eq!(target.reads_body, reads_body);
    }
}

proptest! {
    #[test]
    fn redirect_target_is_not_redirected_again(path in "(/v2/keys)?[/.%2eF5a?é ]{0,12}", query in "[a?/.]{0,4}") {
        let mut request = head(Method::Get, "");
        request.path = path;
        request.query = query.clone();
        if let Route::Reply(Reply { status: 301, headers, .. }) = route(&request) {
            let next = head(Method::Get, &headers[0].1);
            prop_assert_eq!(&next.query, &query);
            let route = route(&next);
            let fails_again = matches!(route, Route::Reply(Reply { status: 301 | 400, .. }));
            prop_assert!(!fails_again, "{} leads to {:?}", next.path, route);
        }
    }

    #[test]
    fn routing_never_panics(path in any::<String>(), query in any::<String>()) {
        for method in [Method::Get, Method::Put, Method::Other] {
            let mut request = head(method, "");
            request.path = path.clone();
            request.query = query.clone();
            let _ = route(&request);
        }
    }
}
