//! Tests what a backup job and a restore offer to scripts: a role, pipes, JSON, and the member's settings.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::Stdio;
use std::thread;

use serde_json::Value;

use crate::support::bucket::aws_variables;
use crate::support::cluster::Cluster;
use crate::support::undo::{assert_prints, command, follow, put, run};

const LAST_BACKUP: &str = "quorate_last_backup_timestamp_seconds";

fn json(cluster: &Cluster, line: &str) -> Value {
    let output = command(cluster, line).output().expect("the command runs");
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{line}: {output:?}"))
}

#[test]
fn backup_role_takes_each_kind_of_backup_and_nothing_else() {
    let cluster = Cluster::new(1).with_cheap_passwords().launch();
    put(&cluster, "k", "v");
    for line in ["user add-backup job:old", "user add other:pw", "user add root:pw", "auth enable"]
    {
        run(&cluster, line, 0);
    }
    run(&cluster, "user add-backup job:pw --user root:pw", 0);
    assert_prints(&cluster, "user add-backup root:new --user root:pw", 128, "has the role root");

    run(&cluster, "role grant-permission quorate-backup write k --user root:pw", 0);
    assert_prints(&cluster, "user add-backup new:pw --user root:pw", 128, "has permissions");
    run(&cluster, "role revoke-permission quorate-backup k --user root:pw", 0);

    for user in ["other:pw", "job:old"] {
        assert_prints(&cluster, &format!("backup a --user {user}"), 1, "role quorate-backup");
    }
    assert_prints(&cluster, "snapshot save a.db --user other:pw", 5, "permission denied");
    run(&cluster, "backup a --user job:pw", 0);
    run(&cluster, "snapshot save a.db --user job:pw", 0);
    follow(&cluster, "--user job:pw").await_log("the base was saved");
    for line in
        ["get k", "put k w", "del k", "user list", "compaction 2", "defrag", "member remove 1"]
    {
        assert_prints(&cluster, &format!("{line} --user job:pw"), 1, "permission denied");
    }
    for path in ["/v2/keys/", "/v2/auth/users"] {
        let url = cluster.url(0, path).replace("://", "://job:pw@");
        assert_eq!(cluster.client.get(&url).expect("the member responds").status, 401, "{path}");
    }
}

#[test]
fn backup_and_snapshot_go_through_a_pipe_and_only_a_stored_backup_counts() {
    let cluster = Cluster::started(1);
    put(&cluster, "k", "v");
    let full = File::create("/dev/full").expect("Linux has this device");
    let output = command(&cluster, "backup -").stdout(full).output().expect("the command runs");
    assert!(String::from_utf8_lossy(&output.stderr).contains("No space left"), "{output:?}");

    for (save, dir) in [("backup -", "a"), ("snapshot save -", "b")] {
        assert_eq!(cluster.metric(0, LAST_BACKUP), Some(0.0));
        let mut saving = command(&cluster, save).stdout(Stdio::piped()).spawn().expect("it starts");
        let mut restore = command(&cluster, &format!("restore - -data-dir {dir} -w json"));
        let output =
            restore.stdin(saving.stdout.take().expect("a pipe")).output().expect("it runs");
        assert!(saving.wait().expect("it ends").success());
        let report: Value = serde_json::from_slice(&output.stdout).expect("it prints JSON");
        assert_eq!((&report["restored"], &report["keys"]), (&true.into(), &1.into()), "{report}");
    }
    assert!(!cluster.dir().join("-").exists());
    assert_prints(&cluster, "backup - -keep 1", 2, "takes one backup");
}

#[test]
fn backup_and_check_print_json() {
    let cluster = Cluster::started(1);
    let revision = put(&cluster, "k", "v");
    let first = json(&cluster, "backup daily/ -w json");
    assert_eq!((&first["revision"], &first["encrypted"]), (&revision.into(), &false.into()));
    assert!(cluster.metric(0, LAST_BACKUP) > Some(0.0));
    let second = json(&cluster, "backup daily -keep 1 --write-out=JSON");
    assert_eq!(second["deleted"][0], first["path"]);
    assert_eq!(json(&cluster, "restore -w=json -check daily")["id"], second["id"]);
    let mut follower = follow(&cluster, "-w json");
    follower.await_log(r#"{"message":"the base was saved"#);
    let spans = &json(&cluster, "restore -check archive -w json")["spans"];
    assert_eq!(spans[0]["last_revision"], revision);
    assert_prints(&cluster, "backup a -w table", 2, "simple or json");
}

#[test]
fn restore_takes_the_settings_of_the_member() {
    let cluster = Cluster::started(1);
    run(&cluster, "backup saved", 0);
    let list = "a=http://10.0.0.1:2380,b=http://10.0.0.2:2380";
    let common =
        "name: b\ndata-dir: from-file\nheartbeat-interval: 50\ninitial-cluster-state: existing\n";
    for (file, source) in
        [("list", format!("initial-cluster: {list}")), ("srv", "discovery-srv: x.org".into())]
    {
        fs::write(cluster.dir().join(file), format!("{common}{source}\n"))
            .expect("a file is written");
    }
    let by_file = json(&cluster, "restore saved -config-file list -w json");
    assert_eq!(
        (&by_file["data_dir"], &by_file["initial_cluster"]),
        (&"from-file".into(), &list.into())
    );

    let mut by_variable = command(&cluster, "restore saved -data-dir by-variable");
    assert!(
        by_variable.env("ETCD_CONFIG_FILE", "list").output().expect("it runs").status.success()
    );
    assert!(cluster.dir().join("by-variable").exists());
    let flags =
        format!("-name b -initial-cluster {list} -auto-join -listen-client-urls https://[::]:1");
    let by_flags = json(&cluster, &format!("restore saved -data-dir by-flags {flags} -w json"));
    assert_eq!(by_flags["member_id"], by_file["member_id"]);

    assert_prints(&cluster, "restore saved -config-file srv -data-dir c", 1, "-initial-cluster");
    let line =
        format!("restore saved -config-file srv -data-dir c -initial-cluster {list} -w json");
    assert_eq!(json(&cluster, &line)["cluster_id"], by_file["cluster_id"]);
}

/// Starts a server that gives each request this response. Returns its URL.
fn serve(status: &'static str, body: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let url = format!("http://{}", listener.local_addr().expect("it has an address"));
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let head = format!("HTTP/1.1 {status}\r\nETag: \"1\"\r\nConnection: close\r\n");
            let _ = write!(stream, "{head}Content-Length: {}\r\n\r\n{body}", body.len());
        }
    });
    url
}

#[test]
fn upload_is_refused_without_a_key_a_known_scheme_or_conditional_writes() {
    let cluster = Cluster::started(1);
    let refusal = |line: &str, variables: &[(&str, String)]| {
        let output =
            command(&cluster, line).envs(variables.iter().cloned()).output().expect("it runs");
        assert_eq!(output.status.code(), Some(1), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let careless = aws_variables(&serve("200 OK", ""));
    // With only a role, a lookup would come first, and fail.
    let mock = serve("404 Not Found", "");
    let role = [("AWS_ENDPOINT_URL", mock.clone()), ("AWS_EC2_METADATA_SERVICE_ENDPOINT", mock)];
    let half_role = [&role[..], &[("AWS_ROLE_ARN", "arn".into())]].concat();
    let echo = "<Error><Code>SignatureDoesNotMatch</Code><CanonicalRequest>test-secret</CanonicalRequest></Error>";
    for (line, variables, cause) in [
        ("backup s3://b/a", &role[..], "an upload needs a key"),
        ("backup s3://b/a -unencrypted", &role, "cannot get credentials"),
        ("backup s3://b/a -unencrypted", &half_role, "AWS_ROLE_ARN needs"),
        (
            "backup s3://b/p -follow -unencrypted",
            &aws_variables(&serve("301 Moved", "")),
            "another region",
        ),
        ("restore s3://b/p", &aws_variables(&serve("403 Forbidden", "")), "cannot list"),
        ("backup gs://b/a", &careless, "the scheme gs://"),
        ("restore az://b/a", &careless, "the scheme az://"),
        ("backup s3://b/a -unencrypted", &careless, "does not honour conditional writes"),
        ("backup s3://b/p -follow -unencrypted", &careless, "does not honour conditional writes"),
        (
            "backup s3://b/a -unencrypted",
            &aws_variables(&serve("403 Forbidden", echo)),
            "are refused",
        ),
    ] {
        let text = refusal(line, variables);
        assert!(text.contains(cause) && !text.contains("test-secret"), "{line}: {text}");
    }
    assert_eq!(cluster.metric(0, LAST_BACKUP), Some(0.0));
}
