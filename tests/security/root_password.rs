//! Tests `-root-password-file` and `ETCD_ROOT_PASSWORD`.

use std::fs;

use serde_json::json;

use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::refusal::{self, assert_refused, succeed};
use crate::support::undo::{assert_prints, command, put, run};
use crate::support::wait::wait_for;

fn start_with_password(cluster: &mut Cluster, member: usize) {
    let file = cluster.dir().join(format!("password{member}"));
    fs::write(&file, "\u{feff}secret\r\n").expect("a file is written");
    let list = cluster.initial_cluster();
    cluster.start_with_args(
        member,
        &[
            "-initial-cluster",
            &list,
            "-bcrypt-cost=4",
            "-root-password-file",
            &file.to_string_lossy(),
        ],
    );
}

#[test]
#[ignore = "slow"]
fn cluster_with_a_root_password_is_never_open() {
    for (path, body, cause) in [
        ("/v3/kv/put", r#"{"key": "YQ=="}"#, "user name is empty"),
        ("/v3/auth/user/add", r#"{"name": "root", "password": "other"}"#, "user name is empty"),
        ("/v2/keys/queue?value=a", "", "credentials"),
    ] {
        let mut cluster = Cluster::new(3);
        start_with_password(&mut cluster, 0);
        let (client, url) = (cluster.client.clone(), cluster.url(0, path));
        std::thread::scope(|scope| {
            // The request waits at the first member while the cluster forms.
            scope.spawn(|| {
                let first = wait_for("it responds", || {
                    client.post_json(&url, body).ok().filter(|it| it.status < 500)
                });
                assert!(first.status >= 400 && first.body.contains(cause), "{}", first.body);
            });
            cluster.await_log(0, "waiting");
            start_with_password(&mut cluster, 1);
            start_with_password(&mut cluster, 2);
        });
        let mut login = command(&cluster, "put k v --command-timeout 60s");
        assert!(
            login.env("ETCDCTL_USER", "root:secret\n").output().expect("it runs").status.success()
        );
    }
}

#[test]
fn root_password_closes_an_open_cluster_and_is_refused_after_auth_disable() {
    let mut cluster = Cluster::started(1);
    put(&cluster, "k", "v");
    cluster.kill(0);
    let output = cluster.command(0).arg("-root-password-file=/dev/null").output();
    assert_refused(
        &output.expect("it runs"),
        "cannot use -root-password-file /dev/null: it is empty",
    );
    start_with_password(&mut cluster, 0);
    assert_prints(&cluster, "get k --command-timeout 60s", 1, "user name is empty");
    run(&cluster, "auth disable --user root:secret", 0);
    cluster.kill(0);
    assert_password_is_refused(&cluster, "the user root exists already");
}

/// Checks that the stopped member refuses to start with a password, and that `explain` predicts that.
#[track_caller]
fn assert_password_is_refused(cluster: &Cluster, cause: &str) {
    let file = cluster.dir().join("password");
    fs::write(&file, "secret").expect("a file is written");
    let mut member = cluster.command(0);
    member.arg("-root-password-file").arg(file);
    let exit = refusal::run(member);
    exit.assert_refused(1, &format!("-root-password-file is set, but auth is off, and {cause}"));
}

#[test]
fn root_password_is_refused_if_a_client_has_created_root() {
    let mut cluster = Cluster::new(1).with_cheap_passwords().launch();
    run(&cluster, "user add root:other", 0);
    cluster.kill(0);
    assert_password_is_refused(&cluster, "the user root exists already");
}

#[test]
fn root_password_is_refused_while_an_alarm_blocks_the_setup() {
    let mut cluster = Cluster::started(1);
    let alarm = json!({"action": "ACTIVATE", "memberID": "1", "alarm": "CORRUPT"});
    cluster.post_v3(0, "maintenance/alarm", &alarm).ok();
    cluster.kill(0);
    assert_password_is_refused(&cluster, "the alarm CORRUPT prevents enabling it");
}

#[test]
fn password_variable_enables_auth_only_in_a_new_cluster() {
    let start_with_variable = |cluster: &mut Cluster| {
        let mut member = cluster.command(0);
        member.env("ETCD_ROOT_PASSWORD", "secret");
        cluster.start_with(0, member);
    };
    let mut new = Cluster::new(1).with_cheap_passwords();
    for _ in 0..2 {
        start_with_variable(&mut new);
        assert_prints(&new, "get k --command-timeout 60s", 1, "user name is empty");
        run(&new, "put k v --user root:secret", 0);
        new.kill(0);
    }
    let mut used = Cluster::started(1);
    put(&used, "k", "v");
    used.kill(0);
    start_with_variable(&mut used);
    assert_eq!(used.process(0).wait().code(), Some(1));
    assert!(used.process(0).log().contains("ETCD_ROOT_PASSWORD is set, but auth is off"));
    used.mark_exited(0);
}

#[test]
fn root_password_file_may_be_missing_only_while_auth_is_enabled() {
    let mut cluster = Cluster::new(1);
    let without_file = |cluster: &Cluster| {
        let mut member = cluster.command(0);
        member.args(["-initial-cluster", &cluster.initial_cluster()]);
        member.arg("-root-password-file").arg(cluster.dir().join("missing"));
        member
    };
    let exit = refusal::run(without_file(&cluster));
    assert_eq!(exit.status, Some(1), "{exit:?}");
    assert!(exit.output.contains("cannot use -root-password-file"), "{exit:?}");
    start_with_password(&mut cluster, 0);
    assert_prints(&cluster, "get k --command-timeout 60s", 1, "user name is empty");
    cluster.kill(0);
    cluster.start_with(0, without_file(&cluster));
    assert_prints(&cluster, "get k --command-timeout 60s", 1, "user name is empty");
    run(&cluster, "auth disable --user root:secret --command-timeout 60s", 0);
    cluster.kill(0);
    let exit = refusal::run(without_file(&cluster));
    assert!(exit.status == Some(1) && exit.output.contains("cannot use -root-password-file"));
}

#[test]
fn root_password_enables_auth_if_only_the_role_exists() {
    let mut cluster = Cluster::started(1);
    put(&cluster, "k", "v");
    run(&cluster, "role add root", 0);
    cluster.kill(0);
    start_with_password(&mut cluster, 0);
    assert_prints(&cluster, "get k --command-timeout 60s", 1, "user name is empty");
    run(&cluster, "get k --user root:secret", 0);
}

#[test]
fn every_command_logs_in_with_the_content_of_the_password_file() {
    let mut cluster = Cluster::new(1);
    start_with_password(&mut cluster, 0);
    cluster.await_ready();
    let file = cluster.dir().join("password0");
    let password = fs::read_to_string(&file).expect("the file exists");
    let login = format!("root:{password}");
    let get = "get k --command-timeout 60s";
    for line in [get, "backup -to-dir backups"] {
        succeed(command(&cluster, line).args(["--user", &login]));
        succeed(command(&cluster, line).env("ETCDCTL_USER", &login));
        succeed(command(&cluster, line).arg("--user=root").env("ETCDCTL_PASSWORD", &password));
    }
    succeed(command(&cluster, "backup -to-dir backups").env("QUORATE_BACKUP_USER", &login));
    let mut v2_syntax = clean_command(binary());
    v2_syntax.args(["ctl", "--api=3", "--timeout=60s", "--endpoint", &cluster.url(0, "")]);
    v2_syntax.args(["--total-timeout=60s", "--username=root", "set", "/k", "v"]);
    let output =
        v2_syntax.stdin(fs::File::open(file).expect("the file exists")).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
}
