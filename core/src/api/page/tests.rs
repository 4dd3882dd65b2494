use alloc::vec;

use serde_json::{Value, json};

use super::*;
use crate::api::diagnosis::MemberReport;
use crate::api::v2::fixture::{MEMBER, head, header, text, view};
use crate::api::{Route, route};
use crate::proto::auth::{EmptyRequest, UserAddRequest, UserGrantRoleRequest};
use crate::proto::log::Proposal;
use crate::state::v3::auth::{Users, password};

const BROWSER_ACCEPT: &str = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8";

fn route_accepting(method: Method, path: &str, accept: &str) -> Route {
    let headers = vec![("accept".into(), accept.into())];
    route(&RequestHead { headers, ..head(method, path) })
}

#[test]
fn only_browsers_get_a_page() {
    for (method, path, accept, expected) in [
        (Method::Get, "/", BROWSER_ACCEPT, Some(PageResource::Page)),
        (Method::Head, "/?x=1", "TEXT/HTML", Some(PageResource::Page)),
        (Method::Get, "/", "*/*", None),
        (Method::Get, "/", "application/json, text/htmlx", None),
        (Method::Put, "/", BROWSER_ACCEPT, None),
        (Method::Get, "/index.html", BROWSER_ACCEPT, None),
        (Method::Get, "/quorate/status", "*/*", Some(PageResource::Report)),
        (Method::Head, "/quorate/status", "", Some(PageResource::Report)),
    ] {
        match (route_accepting(method, path, accept), expected) {
            (Route::Page(part), Some(expected)) => assert_eq!(part, expected, "{path}"),
            (Route::Reply(reply), None) => {
                assert_eq!((reply.status, text(&reply)), (404, "404 page not found\n"), "{path}");
            }
            (route, _) => panic!("{method:?} {path} for {accept} leads to {route:?}"),
        }
    }
    let Route::Reply(refused) = route_accepting(Method::Put, REPORT_PATH, "") else {
        panic!("expected a refusal")
    };
    assert_eq!((refused.status, header(&refused, "Allow")), (405, Some("GET,HEAD")));
}

/// Returns the text between two markers.
fn between<'a>(text: &'a str, begin: &str, end: &str) -> &'a str {
    text.split_once(begin).and_then(|(_, rest)| rest.split_once(end)).expect("both markers").0
}

#[test]
fn csp_allows_only_inline_style_and_script() {
    let page = page();
    let policy = header(&page, "Content-Security-Policy").expect("a policy");
    for (tag, rule) in [("style", "style-src"), ("script", "script-src")] {
        let inline = between(text(&page), &alloc::format!("<{tag}>"), &alloc::format!("</{tag}>"));
        let allowed = between(policy, &alloc::format!("{rule} "), ";");
        assert_eq!(allowed, html::csp_hash(inline));
        assert_eq!(text(&page).matches(&*alloc::format!("<{tag}")).count(), 1);
    }
    assert!(policy.starts_with("default-src 'none'; ") && !policy.contains("unsafe"), "{policy}");
    let html = text(&page).replace("http://www.w3.org/2000/svg", "");
    for outside in ["http://", "https://", "@import", "url(", "innerHTML", " style=", "<img"] {
        assert!(!html.contains(outside), "{outside}");
    }
}

#[test]
fn page_needs_root_when_v3_auth_is_enabled() {
    let mut users = Users::new();
    let mut change = |proposal| users.change(&proposal).unwrap().unwrap();
    let mut root = Proposal::UserAdd(UserAddRequest { name: "root".into(), ..Default::default() });
    password::set_hash(&mut root, "hash");
    change(root);
    change(Proposal::UserGrantRole(UserGrantRoleRequest {
        user: "root".into(),
        role: "root".into(),
    }));
    let open = View { users: users.image(), ..view() };
    assert!(!needs_root(&open));
    users.change(&Proposal::AuthEnable(EmptyRequest {})).unwrap().unwrap();
    assert!(needs_root(&View { users: users.image(), ..view() }));
    let refused = unauthorized();
    assert_eq!(refused.status, 401);
    assert!(
        header(&refused, "WWW-Authenticate").is_some_and(|scheme| scheme.starts_with("Basic "))
    );
}

#[test]
fn page_data_has_report_and_recent_history() {
    let recent = RecentSeries { step: 5, committed: vec![1, 2], ..RecentSeries::default() };
    let name = "</script><script>alert(1)</script>";
    let member = MemberReport {
        id: "a1".into(),
        name: name.into(),
        recent: Some(recent),
        ..MemberReport::default()
    };
    let found = ClusterReport { members: vec![member], ..ClusterReport::default() };
    let reply = report(&found, Some(MEMBER), WallTime::from_unix_nanos(0));
    assert_eq!(header(&reply, "Content-Type"), Some("application/json"));
    assert_eq!(header(&reply, "X-Content-Type-Options"), Some("nosniff"));
    let data: Value = serde_json::from_str(text(&reply)).unwrap();
    assert_eq!(data["report"], serde_json::to_value(&found).unwrap());
    assert_eq!(data["report"]["members"][0]["name"], name);
    assert_eq!(data["recent"]["a1"]["committed"], json!([1, 2]));
    assert_eq!(
        (&data["at"], &data["asked"]),
        (&json!("1970-01-01T00:00:00Z"), &json!("8211f1d0f64f3269"))
    );
}
