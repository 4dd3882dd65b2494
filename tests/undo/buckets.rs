//! Tests backups in the bucket of a real S3 server.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::support::bucket::{ACCESS_KEY, S3Server, SECRET_KEY, aws_variables, create_key};
use crate::support::cluster::Cluster;
use crate::support::process::Process;
use crate::support::sandbox;
use crate::support::undo::{call, command, put, run};
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;

struct Site {
    cluster: Cluster,
    server: S3Server,
    recipient: String,
}

impl Site {
    fn start() -> Self {
        let (cluster, server) = (Cluster::started(1), S3Server::start());
        let recipient = create_key(cluster.dir(), "key");
        Self { cluster, server, recipient }
    }

    /// A backup gets the public key, and any other command the private one.
    fn command(&self, line: &str) -> Command {
        let mut command = command(&self.cluster, line);
        match line.starts_with("backup") {
            true => command.args(["-recipient", &self.recipient]),
            false => command.args(["--identity", "key"]),
        };
        command.envs(aws_variables(&self.server.endpoint));
        command
    }

    #[track_caller]
    fn assert_prints(&self, line: &str, status: i32, expected: &str) {
        assert_output(&mut self.command(line), status, expected);
    }

    fn follow(&self, log: &str, flags: &str) -> Process {
        let command = self.command(&format!("backup s3://backups/p -follow {flags}"));
        Process::start(command, &self.cluster.dir().join(log))
    }

    fn await_stored(&self, revision: u64) {
        let mut check = self.command(&format!("restore s3://backups/p -check -rev {revision}"));
        wait_until("the revision is stored", || sandbox::run(&mut check).is_ok());
    }

    fn rclone(&self, words: &str) {
        sandbox::run(self.server.rclone(words).current_dir(self.cluster.dir()))
            .expect("rclone succeeds");
    }
}

#[track_caller]
fn assert_output(command: &mut Command, status: i32, expected: &str) {
    let output = command.output().expect("the command runs");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.code() == Some(status) && text.contains(expected), "{command:?}\n{text}");
    assert!(!text.contains(ACCESS_KEY) && !text.contains(SECRET_KEY), "{text}");
}

#[test]
#[ignore = "needs age, MinIO"]
fn scheduled_backups_are_kept_restored_and_refused_with_their_cause() {
    let site = Site::start();
    put(&site.cluster, "k", "v");
    site.rclone("copyto key s3:backups/daily/foreign");
    for expected in ["saved to s3://backups/daily/quorate-000001", "000002", "was deleted"] {
        site.assert_prints("backup s3://backups/daily -keep 2", 0, expected);
    }
    let names = site.server.names("daily");
    assert!(names.len() == 3 && names[1].starts_with("quorate-000002"), "{names:?}");
    site.assert_prints("restore s3://backups/daily -data-dir new", 0, &names[2]);
    site.assert_prints("revert k --from s3://backups/daily/ --dry-run", 0, "revision 2");

    site.assert_prints("backup s3://backups/one", 0, "encrypted, and saved");
    site.assert_prints("backup s3://backups/one", 1, "already exists");
    site.assert_prints("backup s3://backups/daily", 1, "is a prefix");
    for line in ["backup s3://backups/one -follow", "backup s3://backups/one/a/b"] {
        site.assert_prints(line, 1, "one is an object");
    }
    site.rclone("copy s3:backups/one .");
    site.assert_prints("backup s3://backups/hidden/", 0, "saved");
    site.rclone("copyto one s3:backups/hidden --no-check-dest");
    site.assert_prints("restore s3://backups/hidden -check", 1, "hidden is an object");
    run(&site.cluster, "restore one -check -identity key", 0);
    let stored = fs::read(site.cluster.dir().join("one")).expect("the copy is read");
    fs::write(site.cluster.dir().join("short"), &stored[..stored.len() - 9])
        .expect("a file is written");
    site.rclone("copy short s3:backups");
    site.assert_prints("restore s3://backups/short -data-dir bad", 1, "truncated or altered");
    site.assert_prints("restore s3://backups/absent -data-dir bad", 1, "no such object");
    for line in [
        "backup s3://absent/a",
        "backup s3://absent/p -follow",
        "restore s3://absent/p -data-dir bad",
    ] {
        site.assert_prints(line, 1, "the bucket does not exist");
        let mut refused = site.command(&line.replace("absent", "backups"));
        assert_output(
            refused.env("AWS_SECRET_ACCESS_KEY", "wrong"),
            1,
            "the credentials are refused",
        );
    }
    assert!(!site.cluster.dir().join("bad").exists());
}

#[test]
#[ignore = "needs age, MinIO"]
fn backup_with_several_parts_is_restored_and_replaces_no_object() {
    let site = Site::start();
    for key in 0..20 {
        let put = json!({"key": base64(&key.to_string()), "value": "QUJD".repeat(330_000)});
        call(&site.cluster, "kv/put", &put);
    }
    site.assert_prints("backup s3://backups/large", 0, "20 v3 keys");
    put(&site.cluster, "later", "v");
    site.assert_prints("backup s3://backups/large", 1, "already exists");
    site.assert_prints("restore s3://backups/large -check", 0, "20 v3 keys");
    assert!(!site.server.has_parts());
}

#[test]
#[ignore = "needs age, MinIO"]
fn continuous_backup_survives_an_outage_and_a_second_job() {
    let mut site = Site::start();
    let mut first = site.follow("first.log", "");
    first.await_log("the base was saved");
    site.server.process.kill();
    put(&site.cluster, "k", "during the outage");
    first.await_log("the bucket is unavailable");
    site.server.process.start_again();
    site.server.await_ready();
    site.await_stored(put(&site.cluster, "k", "after it"));

    let mut second = site.follow("second.log", "");
    second.await_log("this job has taken over");
    let last = put(&site.cluster, "k", "with two jobs");
    first.await_log("another job has taken over");
    site.await_stored(last);
    site.assert_prints("history k --from s3://backups/p", 0, "during the outage");
    second.kill();

    site.rclone("copy s3:backups/p copy");
    site.rclone("copy copy s3:backups/again");
    for path in ["s3://backups/p", "copy", "s3://backups/again"] {
        site.assert_prints(
            &format!("restore {path} -check"),
            0,
            &format!("revisions 1 to {last} can"),
        );
    }
}

#[test]
#[ignore = "needs age, MinIO"]
fn idle_backup_gets_a_base_for_a_new_key_and_replaces_its_damaged_last_file() {
    let mut site = Site::start();
    let mut follower = site.follow("old.log", "");
    follower.await_log("the base was saved");
    let last = put(&site.cluster, "k", "v");
    site.await_stored(last);
    follower.kill();
    let newest = site.server.names("p").into_iter().rfind(|name| name.ends_with(".changes"));
    fs::write(site.cluster.dir().join("empty"), "").expect("a file is written");
    site.rclone(&format!("copyto empty s3:backups/p/{}", newest.expect("it has changes")));
    for log in ["new.log", "newer.log"] {
        fs::remove_file(site.cluster.dir().join("key")).expect("the key is removed");
        site.recipient = create_key(site.cluster.dir(), "key");
        site.follow(log, "").await_log("the base was saved");
        site.assert_prints(
            &format!("restore s3://backups/p -check -rev {last}"),
            0,
            "can be restored",
        );
    }
}

#[test]
#[ignore = "needs age, MinIO"]
fn old_files_of_a_continuous_backup_expire_in_a_bucket() {
    let site = Site::start();
    let mut follower = site.follow("follower.log", "-keep-for 2s");
    follower.await_log("the base was saved");
    let first_base = site.server.names("p").into_iter().find(|name| name.ends_with(".backup"));
    wait_until("the first base has expired", || {
        put(&site.cluster, "k", "v");
        !site.server.names("p").contains(first_base.as_ref().expect("there was a base"))
    });
    site.assert_prints("restore s3://backups/p -check", 0, "it is intact");
}
