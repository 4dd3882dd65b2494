//! Tests the status page as a browser renders it.

use std::collections::BTreeMap;

use serde_json::json;

use crate::support::browser::Browser;
use crate::support::client::TestResponse;
use crate::support::cluster::Cluster;
use crate::support::wait::{wait_for, wait_until};
use crate::v3_users::v3_post;

/// Requests a page like a browser, with `credentials` as the `Authorization` header.
fn get_html(
    cluster: &Cluster,
    member: usize,
    path: &str,
    credentials: Option<&str>,
) -> TestResponse {
    let mut headers = BTreeMap::from([("Accept".to_owned(), "text/html,*/*;q=0.8".to_owned())]);
    headers.extend(credentials.map(|basic| ("Authorization".to_owned(), basic.to_owned())));
    cluster
        .client
        .request("GET", &cluster.url(member, path), &headers, None)
        .expect("the server responds")
}

/// Names that a browser would execute or misrender if they were not escaped.
const UNSAFE_NAMES: [&str; 3] =
    ["<script>document.body.remove()</script>", "a\"'><i>b</i>", "c&lt;\u{202e}é"];

#[test]
fn status_page_escapes_names_and_reports_quorum_loss() {
    let Some(browser) = Browser::for_test("the status page in a browser") else { return };
    let mut cluster = Cluster::new(3);
    let list = UNSAFE_NAMES.iter().enumerate();
    let list: Vec<_> =
        list.map(|(member, name)| format!("{name}={}", cluster.peer_url(member))).collect();
    for (member, name) in UNSAFE_NAMES.iter().enumerate() {
        let mut command = cluster.command(member);
        command.args(["-name", name, "-initial-cluster", &list.join(",")]);
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    let page = wait_for("the cluster is healthy", || {
        let page = browser.open(&cluster.url(0, "/"));
        page.contains("<h1>The cluster is healthy</h1>").then_some(page)
    });
    for name in [
        "&lt;script&gt;document.body.remove()&lt;/script&gt;",
        "a\"'&gt;&lt;i&gt;b&lt;/i&gt;",
        "c&amp;lt;\u{fffd}é",
    ] {
        assert!(page.contains(&format!("<b>{name}</b>")), "{name} is not in {page}");
    }
    assert!(!page.contains("<i>b"), "{page}");

    cluster.kill(1);
    cluster.kill(2);
    wait_until("the page names the missing members", || {
        let page = browser.open(&cluster.url(0, "/"));
        let causes =
            page.matches("Connection refused").count() + page.matches("connection refused").count();
        page.contains("<h1>The cluster does not work</h1>")
            && page.contains("1 of 3 members answers. Writes need 2.")
            && page.contains("waits for")
            && causes >= 2
    });
}

#[test]
fn status_page_reaches_members_that_require_client_certificates() {
    let mut cluster = Cluster::new(3).with_tls();
    cluster.start_all();
    cluster.await_ready();
    wait_until("all members respond", || {
        let report = cluster
            .client
            .get(&cluster.url(0, "/quorate/status"))
            .expect("the server responds")
            .ok();
        // `well` is the report's field for "healthy".
        report.at("/report/well") == true
    });
    assert!(get_html(&cluster, 0, "/", None).ok().body.contains("<!DOCTYPE html>"));
}

#[test]
fn status_page_can_be_disabled_and_requires_root_with_v3_auth() {
    let disabled = Cluster::new(1).with_flags(&["-status-page=false"]);
    let enabled = Cluster::new(1);
    for (mut cluster, status) in [(disabled, 404), (enabled, 200)] {
        cluster.start_all();
        cluster.await_ready();
        assert_eq!(get_html(&cluster, 0, "/", None).status, status);
        assert_eq!(get_html(&cluster, 0, "/quorate/status", None).status, status);
        assert_eq!(
            cluster.client.get(&cluster.url(0, "/")).expect("the server responds").status,
            404
        );
        if status == 404 {
            continue;
        }
        for (path, body) in [
            ("auth/user/add", json!({"name": "root", "password": "pw"})),
            ("auth/user/add", json!({"name": "ann", "password": "pw"})),
            ("auth/user/grant", json!({"user": "root", "role": "root"})),
            ("auth/enable", json!({})),
        ] {
            wait_until("the member serves the v3 API", || {
                v3_post(&cluster, 0, "", path, &body).status == 200
            });
        }
        for path in ["/", "/quorate/status"] {
            let refused = get_html(&cluster, 0, path, None);
            assert_eq!(refused.status, 401);
            assert!(refused.header("WWW-Authenticate").is_some(), "a browser asks for a password");
            // The credentials are ann:pw, root:no and root:pw.
            for (basic, status) in [("YW5uOnB3", 401), ("cm9vdDpubw==", 401), ("cm9vdDpwdw==", 200)]
            {
                let response = get_html(&cluster, 0, path, Some(&format!("Basic {basic}")));
                assert_eq!(response.status, status, "{path} {basic}");
            }
        }
    }
}
