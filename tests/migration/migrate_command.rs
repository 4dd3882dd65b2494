//! Tests what the operator sees during a move from etcd: `quorate migrate`, `quorate ctl status` and
//! the status page.

use std::collections::BTreeMap;
use std::process::Stdio;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::QUORATE;
use crate::support::browser::Browser;
use crate::support::cluster::{Cluster, clean_command, name};
use crate::support::etcd;
use crate::support::mixed::MixedCluster;
use crate::support::wait::wait_for;

const ROOT: &str = "--user=root:root";

/// Runs the binary. Returns its exit status, and its standard output followed by its errors.
fn run(args: &[&str]) -> (Option<i32>, String) {
    let mut command = clean_command(QUORATE);
    let output = command.args(args).stdin(Stdio::null()).output().expect("the binary starts");
    let text = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code(), text.expect("the output is UTF-8"))
}

/// Repeats a command against `url` until it has this exit status, and prints all `parts`.
fn await_output(url: &str, args: &[&str], status: i32, parts: &[&str]) -> String {
    let (name, rest) = args.split_first().expect("a command");
    let args = [&[*name, "--endpoints", url, "--command-timeout=20s"], rest].concat();
    wait_for(&format!("{args:?} exits with {status}, and prints {parts:?}"), || {
        let (code, text) = run(&args);
        println!("{text}");
        (code == Some(status) && parts.iter().all(|part| text.contains(part))).then_some(text)
    })
}

fn check_json(url: &str) -> Value {
    let text = await_output(url, &["migrate", "check", "-o", "json"], 0, &[]);
    serde_json::from_str(&text).expect("the report is JSON")
}

fn put(mixed: &mut MixedCluster, number: usize, len: usize) {
    let [key, value] = [format!("/key/{number:04}"), "v".repeat(len)].map(|it| STANDARD.encode(it));
    mixed.call(0, "kv/put", &json!({"key": key, "value": value}));
}

#[test]
fn malformed_command_lines_exit_with_2_and_name_the_cause() {
    for (line, cause) in [
        ("migrate chekc", "did you mean 'check'?"),
        ("migrate check --manifets x", "see 'quorate migrate check --help'"),
        ("migrate check etcd", "put -- before etcd's command line"),
        ("migrate check --manifest /dev/null", "it has no container named etcd"),
        ("migrate check --config-file /absent", "cannot read /absent"),
        ("migrate finish -o table", "use simple or json"),
    ] {
        let (code, text) = run(&Vec::from_iter(line.split(' ')));
        assert!(code == Some(2) && text.contains(cause), "{line}: {code:?} {text}");
    }
    for (line, expected) in [
        (&["migrate"][..], "\n  finish "),
        (&["help", "migrate"], "\n  finish "),
        (&["migrate", "finish", "--help"], "Usage: quorate migrate finish"),
    ] {
        let (code, text) = run(line);
        assert!(code == Some(0) && text.contains(expected), "{text}");
    }
}

#[test]
fn cluster_without_a_migration_is_finished_and_a_stopped_one_is_an_error() {
    let mut cluster = Cluster::started(1);
    let url = cluster.url(0, "");
    await_output(&url, &["migrate", "finish"], 0, &["Nothing to do"]);
    assert_eq!(check_json(&url)["verdict"], "finished");
    cluster.kill(0);
    for command in ["check", "finish"] {
        let (code, text) = run(&["migrate", command, "--endpoints", &url, "--command-timeout=1s"]);
        assert!(code == Some(1) && text.contains(&url), "{code:?} {text}");
    }
}

#[test]
#[ignore = "needs etcd 3.5"]
fn estimate_is_close_to_the_size_after_the_move() {
    let etcd = etcd::server_3(5);
    let mut mixed = MixedCluster::start(&etcd, 1, &[]);
    for number in 0..400 {
        put(&mut mixed, number % 150, 200 + 3 * number);
        if number == 200 {
            mixed.call(0, "kv/compaction", &json!({"revision": 190, "physical": true}));
        }
    }
    let url = mixed.url(0);
    mixed.call(0, "maintenance/defragment", &json!({}));
    let estimated = check_json(&url)["sizing"].clone();
    await_output(&url, &["migrate", "finish", "--yes"], 3, &["etcd still runs on infra0"]);

    mixed.take_over(0);
    mixed.await_member(0);
    let measured = check_json(&url)["sizing"].clone();
    assert_eq!([&estimated["isMeasured"], &measured["isMeasured"]], [false, true]);
    for (size, most) in [("indexBytes", 1.1), ("storeBytes", 1.6)] {
        let [estimated, measured] = [&estimated, &measured].map(|it| it[size].as_f64());
        let ratio = estimated.zip(measured).map_or(0.0, |(one, other)| one / other);
        assert!((0.95..most).contains(&ratio), "{size}: {estimated:?} against {measured:?}");
    }
}

#[test]
#[ignore = "needs etcd 3.5"]
fn downgrade_of_etcd_3_5_blocks_the_move() {
    let etcd = etcd::server_3(5);
    let mixed = MixedCluster::start(&etcd, 1, &[]);
    // etcd 3.5 may report an error, although it has enabled the downgrade.
    let enable = json!({"action": "ENABLE", "version": "3.4"});
    wait_for("the downgrade has begun", || {
        let result = mixed.try_call(0, "maintenance/downgrade", &enable);
        result.err().filter(|error| error.contains("in progress"))
    });
    await_output(&mixed.url(0), &["migrate", "check"], 3, &["error: a downgrade of etcd is in"]);
}

#[test]
#[ignore = "needs etcd 3.5, chromium"]
fn check_status_and_page_follow_a_move_that_only_root_can_finish() {
    let etcd = etcd::server_3(5);
    let mut mixed = MixedCluster::start_on(Cluster::new(4).with_flags(&["--cors=*"]), &etcd);
    put(&mut mixed, 0, 10);
    let [first, second] = [0, 1].map(|slot| mixed.url(slot));
    let ready =
        ["can move without downtime", "hashes of all voters are equal", "--migrate-from-etcd"];
    await_output(&first, &["migrate", "check"], 0, &ready);

    mixed.take_over(1);
    let midway = ["Quorate runs on 1 of 3 members", "etcd 3.5.", "ago with infra", "Next step: "];
    for url in [&first, &second] {
        await_output(url, &["migrate", "check"], 0, &midway);
        let status = await_output(url, &["ctl", "status"], 0, &midway);
        assert!(status.starts_with("The cluster is healthy: 3 of 3"), "{status}");
        await_output(url, &["migrate", "finish", "--yes"], 3, &[&name(0), &name(2)]);
    }
    let browser = Browser::new();
    let parts = ["<h1>The cluster is healthy", "Quorate runs on 1 of 3", "ago with infra"];
    wait_for("the page shows the migration", || {
        let page = browser.open(&second);
        let page = page.split("<script>").next().unwrap_or_default();
        parts.iter().all(|part| page.contains(part)).then_some(())
    });
    browser.save_screenshots(&second, "migration");
    let client = mixed.cluster.client.clone();
    let post = |header: (&str, &str)| {
        let headers = BTreeMap::from([(header.0.to_owned(), header.1.to_owned())]);
        let url = format!("{second}/quorate/migration/finish");
        let response = client.request("POST", &url, &headers, Some(r#"{"confirm":true}"#));
        response.expect("the member responds")
    };
    let refused = post(("Accept", "*/*"));
    assert!(refused.status == 409 && refused.body.contains("runs etcd 3.5."), "{}", refused.body);

    for slot in [0, 2] {
        mixed.take_over(slot);
        mixed.await_member(slot);
    }
    await_output(&first, &["ctl", "status"], 0, &["3 of 3 members. The way", "migrate finish"]);
    assert_eq!(post(("Origin", "http://other.test")).status, 403);
    await_output(&first, &["migrate", "finish"], 1, &["cannot be undone", "confirm with --yes"]);
    mixed.enable_auth();
    mixed.await_all();
    await_output(&first, &["migrate", "finish", "--yes"], 1, &["only root"]);
    await_output(&first, &["migrate", "check", ROOT], 0, &["The way back to etcd is open"]);

    await_output(&first, &["migrate", "finish", "--yes", ROOT], 0, &["the way back is closed"]);
    await_output(&second, &["migrate", "finish", ROOT], 0, &["Nothing to do"]);
    await_output(&second, &["migrate", "check", ROOT], 0, &["the way back to etcd is closed"]);
    assert!(!await_output(&second, &["ctl", "status"], 0, &[]).contains("Migration"));
}
