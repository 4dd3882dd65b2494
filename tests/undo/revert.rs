//! Tests `quorate history` and `quorate revert`.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::certificates::TestCa;
use crate::support::cluster::Cluster;
use crate::support::etcd;
use crate::support::kubernetes::{ApiServer, releases};
use crate::support::rng::env_number;
use crate::support::undo::{all_keys, assert_prints, call, command, put, put_many, revision, run};
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;

fn history_is_listed_and_reverted(cluster: &Cluster) {
    for lease in [10, 11] {
        call(cluster, "lease/grant", &json!({"ID": lease, "TTL": 3600}));
    }
    for line in [
        "put /a/changed 1",
        "put /a/kept 2 --lease a",
        "put /a/orphan 3 --lease b",
        "del /a/kept",
        "lease revoke b",
        "put /a/changed 4",
        "put /a/new 5",
        "put /b 6",
    ] {
        run(cluster, line, 0);
    }
    let history = r#"2 PUT "/a/changed" "1"
3 PUT "/a/kept" "2" with lease a
4 PUT "/a/orphan" "3" with lease b
5 DELETE "/a/kept"
6 DELETE "/a/orphan"
7 PUT "/a/changed" "4"
8 PUT "/a/new" "5"
"#;
    assert_eq!(run(cluster, "history --prefix /a/", 0), history);
    assert_eq!(run(cluster, "history /absent", 0), "");
    let json: Value = serde_json::from_str(&run(cluster, "history /b -w json", 0)).expect("JSON");
    assert_eq!(json["value"], base64("6"));

    let revert = |flags, status, text| {
        assert_prints(cluster, &format!("revert --prefix /a/ {flags}"), status, text);
    };
    revert("--yes", 128, "needs --rev");
    revert("--rev 0 --yes", 128, "invalid value");
    revert("--rev 99 --yes", 1, "future revision");
    revert("--rev 4", 1, "confirm with --yes");
    revert("--rev 4 --dry-run --yes", 0, "1 to create, 1 to update, 1 to delete, 1 to skip");
    revert("--rev 4 --dry-run --deleted-only", 0, "1 to create, 0 to update, 0 to delete");
    assert_eq!(revision(&call(cluster, "kv/range", &all_keys())), 9);
    revert("--rev 4 --yes", 3, "skip \"/a/orphan\": its lease b is gone");
    revert("--rev 4 --yes --drop-leases", 0, "reverted 1 of 1");
    revert("--rev 4 --drop-leases", 0, "0 to create, 0 to update, 0 to delete, 0 to skip");
    run(cluster, "compaction 10", 0);
    revert("--rev 4 --yes", 1, "--from BACKUP");
    let history = run(cluster, "history --prefix /", 0);
    let start =
        "9 PUT \"/b\" \"6\"\n10 PUT \"/a/changed\" \"1\"\n10 PUT \"/a/kept\" \"2\" with lease a\n";
    assert!(history.starts_with(start) && history.contains("10 is compacted"), "{history}");
    assert_eq!(run(cluster, "get --prefix / --print-value-only", 0), "1\n2\n3\n6\n");

    let before = put_many(cluster, 300);
    run(cluster, "del --prefix /many/", 0);
    assert_prints(cluster, &format!("revert --prefix / --rev {before} -y"), 0, "reverted 300 of");
}

#[test]
fn history_is_listed_and_reverted_on_quorate() {
    history_is_listed_and_reverted(&Cluster::started(1));
}

#[test]
#[ignore = "needs etcd 3.4"]
fn history_is_listed_and_reverted_on_etcd_3_4() {
    history_is_listed_and_reverted(&Cluster::new(1).with_etcd(&etcd::server(), &[0]).launch());
}

#[test]
#[ignore = "needs etcd 3.5"]
fn history_is_listed_and_reverted_on_etcd_3_5() {
    history_is_listed_and_reverted(&Cluster::new(1).with_etcd(&etcd::server_3(5), &[0]).launch());
}

#[test]
fn backup_file_is_reverted_to_within_the_limits_of_the_server() {
    let cluster = Cluster::new(1).with_flags(&["-max-txn-ops", "2"]).launch();
    for key in ["k1", "k2", "k3", "k4", "k5"] {
        put(&cluster, key, "");
    }
    run(&cluster, "backup -to one.backup", 0);
    run(&cluster, "del --prefix k", 0);
    assert_prints(&cluster, "revert --prefix k --from one.backup --rev 9", 1, "revisions 1 to 6");
    assert_prints(&cluster, "revert --prefix k --from one.backup --rev 2 -y", 0, "reverted 1 of");
    assert_prints(&cluster, "revert --prefix k --from one.backup -y", 0, "reverted 4 of");
    assert_prints(&cluster, "restore -from one.backup -rev 2", 1, "is one backup");
}

#[test]
fn keys_return_in_the_order_of_creation_and_denied_ones_are_skipped() {
    let cluster = Cluster::new(1).with_flags(&["-max-txn-ops=1", "-bcrypt-cost=4"]).launch();
    for key in ["/z/shop", "/denied/shop", "/m/shop/1", "/m/shopping/1", "/a/shop/1", "/z/shop"] {
        put(&cluster, key, "v");
    }
    for line in [
        "del --prefix /",
        "user add root:r",
        "user add app:a",
        "role add app",
        "role grant-permission app read / --prefix",
        "role grant-permission app write /a /b",
        "role grant-permission app write /m /~",
        "user grant-role app app",
        "auth enable",
    ] {
        run(&cluster, line, 0);
    }
    let revert = "revert --prefix / --segment shop --rev 7 --yes --user app:a";
    assert_prints(&cluster, revert, 3, "skip \"/denied/shop\": ");
    let written = run(&cluster, "get --prefix / --sort-by MODIFY --keys-only --user app:a", 0);
    assert_eq!(Vec::from_iter(written.split_whitespace()), ["/z/shop", "/m/shop/1", "/a/shop/1"]);
}

#[test]
fn key_that_is_deleted_again_is_listed() {
    let cluster = Cluster::started(1);
    // The lines for this key exceed a pipe's buffer, so the command waits until the test reads on:
    // first in its plan, and then between its writes and its check.
    let long = format!("k{}", "\u{7f}".repeat(300_000));
    let before = ["k1", "k2", &long].map(|key| put(&cluster, key, "old"))[2];
    run(&cluster, "del --prefix k", 0);
    let mut revert = command(&cluster, &format!("revert --prefix k --rev {before} --yes"));
    let mut revert = revert.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    let mut lines =
        BufReader::new(revert.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    lines.next();
    put(&cluster, &long, "concurrent");
    lines.find(|line| line.contains("to create"));
    wait_until("the key has returned", || run(&cluster, "del k2", 0) == "1\n");
    put(&cluster, "k1", "updated");
    assert_eq!(Vec::from_iter(lines.skip(2)), ["updated since: \"k1\"", "deleted again: \"k2\""]);
    let output = revert.wait_with_output().expect("it exits");
    assert!(String::from_utf8_lossy(&output.stderr).contains("keys have not stayed: 1"));
    assert_eq!(output.status.code(), Some(3));
}

#[test]
fn concurrent_writes_are_never_overwritten() {
    let cluster = Cluster::started(1);
    // The line for this key exceeds a pipe's buffer, so the command waits until the test reads on.
    let long = format!("k{}", "\u{7f}".repeat(300_000));
    let before = ["k1", "k2", "k3", &long].map(|key| put(&cluster, key, "old"))[3];
    run(&cluster, "del --prefix k", 0);
    put(&cluster, "k2", "wrong");
    put(&cluster, "k4", "wrong");
    let mut revert = command(&cluster, &format!("revert --prefix k --rev {before} --yes"));
    let mut revert = revert.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it runs");
    let mut lines =
        BufReader::new(revert.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("create \"k1\""));
    let last = ["k1", "k2", "k4"].map(|key| put(&cluster, key, "concurrent"))[2];
    run(&cluster, &format!("compaction {last}"), 0);
    assert_eq!(lines.filter(|line| line.contains("another client has changed it")).count(), 3);
    assert_eq!(revert.wait().expect("it exits").code(), Some(3));
    let values = run(&cluster, "get --prefix k --print-value-only", 0);
    assert_eq!(values, "concurrent\nconcurrent\nold\nconcurrent\nold\n");
}

#[test]
#[ignore = "needs Kubernetes"]
fn deleted_config_maps_return_under_a_running_kube_apiserver() {
    let count = env_number("QUORATE_UNDO_OBJECTS").unwrap_or(130) as usize;
    let release = releases().pop().expect("there is a release");
    let cluster = Cluster::started(1);
    let server =
        ApiServer::start(&release, &cluster, &TestCa::new("all"), Duration::from_secs(3600));
    let (client, url) = server.config_maps("kube-public");
    for number in 0..count {
        let object =
            json!({"metadata": {"name": format!("m{number}")}, "data": {"n": number.to_string()}});
        wait_until("an object is created", || {
            client
                .post_json(&url, &object.to_string())
                .is_ok_and(|it| [201, 409].contains(&it.status))
        });
    }
    let list = || {
        let list = client.get(&url).expect("the server responds").ok().json();
        let items = list["items"].as_array().into_iter().flatten();
        items.map(|it| json!([it["metadata"]["uid"], it["data"]])).collect::<Vec<_>>()
    };
    let expected = list();
    assert_eq!(expected.len(), count);
    let keys = "--prefix /registry/configmaps/kube-public/";
    run(&cluster, &format!("del {keys}"), 0);
    assert!(list().is_empty());
    let history = run(&cluster, &format!("history {keys}"), 0);
    let deleted =
        history.lines().find_map(|line| line.split_once(" DELETE")?.0.parse::<u64>().ok());
    let deleted = deleted.expect("the history has the deletion");
    let watch = client.watch(&format!("{url}?watch=true&resourceVersion={deleted}"));
    run(&cluster, &format!("revert {keys} --rev {} --yes", deleted - 1), 0);
    assert_eq!(list(), expected);
    let events = watch.expect("the server responds").lines.map_while(Result::ok).take(count);
    assert_eq!(events.filter(|event| event.contains("\"ADDED\"")).count(), count);
    server.await_progress();
    server.finish();
}
