//! Tests that a bucket and a private key are enough to restore a site, whatever was killed before.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::background::Background;
use crate::support::backup::restore_command;
use crate::support::bucket::{S3Server, aws_variables, create_key};
use crate::support::certificates::TestCa;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::process::Process;
use crate::support::rng::SplitMix64;
use crate::support::undo::{all_keys, command, revision};
use crate::support::v3_client::{V3Client, base64, number};
use crate::support::wait::{WAIT_TIMEOUT, wait_for, wait_within};
use crate::support::{binary, sandbox};

const KILLS: usize = 50;
const RESTORES: usize = 10;

fn client(cluster: &Cluster, line: &str) -> Command {
    let mut command = command(cluster, line);
    command.args("--cacert ca.pem --cert job.pem --key job.key".split(' '));
    command
}

/// The revision, and the value of each key.
fn observe(cluster: &Cluster) -> (u64, BTreeMap<String, Value>) {
    let root = V3Client::new(cluster.client.clone(), "root");
    let read = || root.call(&cluster.url(0, ""), "kv/range", &all_keys().to_string()).ok();
    let range = wait_for("a read succeeds", read);
    let pair = |kv: &Value| (kv["key"].as_str().expect("a key").to_owned(), kv["value"].clone());
    (revision(&range), range["kvs"].as_array().into_iter().flatten().map(pair).collect())
}

#[test]
#[ignore = "needs age, MinIO"]
fn every_revision_is_restored_from_the_bucket_despite_kills() {
    let mut rng = SplitMix64::from_env("QUORATE_UNDO_SEED");
    let (ca, keys) = (TestCa::new("site"), tempfile::tempdir().expect("a directory for the key"));
    let mut cluster = Cluster::new(3)
        .with_cheap_passwords()
        .with_long_timeouts()
        .with_tls_by(&ca, "root")
        .launch();
    ca.issue_for_user("job").write(cluster.dir(), "job");
    for line in ["user add-backup job:pw", "user add root:root", "auth enable"] {
        sandbox::run(&mut client(&cluster, line)).expect("auth is set up");
    }
    let mut server = S3Server::start();
    let mut job = client(&cluster, "backup s3://backups/prod -follow");
    job.args(["-recipient", &create_key(keys.path(), "key")]).env("QUORATE_BACKUP_USER", "job:pw");
    job.envs(aws_variables(&server.endpoint));
    let mut job = Process::start(job, &cluster.dir().join("job.log"));
    job.await_log("the base was saved");

    let (root, url) = (V3Client::new(cluster.client.clone(), "root"), cluster.url(0, ""));
    let (sender, acknowledged) = mpsc::channel();
    let writer = Background::start(move |stop| {
        for step in (0..).take_while(|_| stop.pause(Duration::from_millis(50))) {
            let (key, value) = (base64(&format!("k{}", step * 7 % 31)), base64(&step.to_string()));
            let response =
                root.call(&url, "kv/put", &json!({"key": key, "value": value}).to_string());
            let at = number(&response.expect("no member fails")["header"]["revision"]);
            sender.send((at, key, Value::from(value))).expect("the test runs");
        }
    });
    for _ in 0..KILLS {
        thread::sleep(Duration::from_millis(rng.below(3000) as u64));
        let victim = if rng.below(2) == 0 { &mut job } else { &mut server.process };
        assert!(victim.is_running(), "{}", victim.log());
        victim.kill();
        thread::sleep(Duration::from_millis(rng.below(500) as u64));
        victim.start_again();
    }
    writer.stop();
    let writes = Vec::from_iter(acknowledged.try_iter());
    let last = writes.last().expect("a write is acknowledged").0;
    let from_bucket = |mut command: Command| {
        command.arg("-identity").arg(keys.path().join("key")).envs(aws_variables(&server.endpoint));
        sandbox::run(&mut command)
    };
    wait_within(3 * WAIT_TIMEOUT, "the bucket has the last write", || {
        let mut check = clean_command(binary());
        check.args(["restore", "-check", "s3://backups/prod", "-rev", &last.to_string()]);
        from_bucket(check).ok()
    });
    job.kill();
    cluster.kill_all();
    (0..3).for_each(|member| {
        fs::remove_dir_all(cluster.data_dir(member)).expect("a disk is destroyed");
    });

    let points = Vec::from_iter((0..RESTORES).map(|_| Some(writes[rng.below(writes.len())].0)));
    for point in points.into_iter().chain([None]) {
        let restored = Cluster::new(if point.is_some() { 1 } else { 3 });
        for member in 0..restored.size() {
            let mut restore = restore_command(&restored, member, "s3://backups/prod".as_ref());
            restore.args(["-bump-revision", "0"]).args(point.map(|at| format!("-rev={at}")));
            from_bucket(restore).expect("the member is restored");
        }
        let at = point.unwrap_or(last);
        let expected = writes.iter().filter(|it| it.0 <= at).map(|it| (it.1.clone(), it.2.clone()));
        assert_eq!(observe(&restored.launch()), (at, expected.collect()));
    }
}
