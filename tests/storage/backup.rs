//! Tests `quorate backup` on running clusters, and `quorate restore` into new ones.

use std::cell::RefCell;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use quorate_core::base::units::format_bytes;
use quorate_core::tools::backup::{BackupHeader, BackupWriter};
use serde_json::Value;

use crate::operations::status::put;
use crate::support::address::unique_address;
use crate::support::backup::{backup_command, restore_command};
use crate::support::cluster::{Cluster, clean_command};
use crate::support::interrupt::kill_while_staging;
use crate::support::process::{Process, Signal};
use crate::support::refusal::{assert_refused, is_absent, succeed};
use crate::support::wait::{wait_for, wait_until};
use crate::support::{QUORATE, binary};

/// Runs `quorate backup` with these members as endpoints.
pub(crate) fn backup(endpoints: &str, to: &Path, flags: &[&str]) -> Output {
    backup_command(&binary(), endpoints, to).args(flags).output().expect("the command runs")
}

pub(crate) fn backup_ok(cluster: &Cluster, member: usize, to: &Path) -> String {
    let output = backup(&cluster.url(member, ""), to, &[]);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Restores a member with the revisions and the history of the backup.
pub(crate) fn restore_with_history(cluster: &Cluster, member: usize, from: &Path) -> String {
    succeed(restore_command(cluster, member, from).args(["-bump-revision", "0"]))
}

pub(crate) fn restore_ok(cluster: &Cluster, member: usize, from: &Path) -> String {
    let output = restore_command(cluster, member, from).output().expect("the command runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// A cluster of one member with some keys, and a backup of it.
fn cluster_with_backup() -> (Cluster, PathBuf) {
    let cluster = Cluster::started(1);
    for key in 0..20 {
        cluster.put(0, &format!("/key{key}"), &"value".repeat(1000));
    }
    let file = cluster.dir().join("backup");
    backup_ok(&cluster, 0, &file);
    (cluster, file)
}

#[test]
fn backup_reports_its_keys_revision_and_size() {
    let cluster = Cluster::started(1);
    let revision = wait_for("a v3 key is written", || {
        let response = put(&cluster, 0, "", b"key", 1);
        (response.status == 200).then(|| response.at("/header/revision"))
    });
    let file = cluster.dir().join("backup");
    let output = backup_ok(&cluster, 0, &file);
    let size = format_bytes(fs::metadata(file).expect("the backup exists").len());
    let revision = revision.as_str().expect("a revision");
    assert!(output.contains(&format!("(1 v3 key at revision {revision}, {size})\n")), "{output}");
}

/// Writes consecutive numbers to the members in turn while `during` runs. Returns the index of each
/// acknowledged write.
fn while_writing(cluster: &Cluster, during: impl FnOnce(&AtomicUsize)) -> Vec<u64> {
    let stop = Arc::new(AtomicBool::new(false));
    let written = Arc::new(AtomicUsize::new(0));
    let client = cluster.client.clone();
    let stopped = stop.clone();
    let counter = written.clone();
    let urls: Vec<String> = cluster.client_urls();
    let writer = thread::spawn(move || {
        let mut indexes = Vec::new();
        while !stopped.load(Ordering::Relaxed) {
            let number = indexes.len();
            let url = format!("{}/v2/keys/written/{number:06}", urls[number % urls.len()]);
            let response =
                client.put(&url, &format!("value={number}")).expect("the server responds");
            indexes.push(response.ok().at("/node/modifiedIndex").as_u64().expect("an index"));
            counter.store(indexes.len(), Ordering::Relaxed);
        }
        indexes
    });
    during(&written);
    stop.store(true, Ordering::Relaxed);
    writer.join().expect("every write was acknowledged")
}

#[test]
#[ignore = "slow"]
fn backup_under_writes_restores_the_same_keys_and_indexes() {
    let old = Cluster::started(3);
    let expires = old.client.put(&old.url(0, "/v2/keys/expires"), "value=late&ttl=80000");
    let expires = expires.expect("the server responds").ok().at("/node/expiration");
    let file = old.dir().join("backup");
    let mut before = 0;
    let mut stdout = String::new();
    let indexes = while_writing(&old, |written| {
        wait_until("100 writes are acknowledged", || written.load(Ordering::Relaxed) >= 100);
        before = written.load(Ordering::Relaxed);
        stdout = backup_ok(&old, 1, &file);
        let start = written.load(Ordering::Relaxed);
        wait_until("more writes are acknowledged", || written.load(Ordering::Relaxed) > start + 50);
    });
    let backup_index: u64 = stdout
        .split("X-Etcd-Index ")
        .nth(1)
        .and_then(|rest| rest.split_whitespace().next()?.parse().ok())
        .unwrap_or_else(|| panic!("no index in {stdout}"));
    let mode = fs::metadata(&file).expect("a file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "only the owner may read the backup");

    let mut new = Cluster::new(3);
    for member in 0..3 {
        restore_ok(&new, member, &file);
    }
    new.start_and_await_all();
    new.await_converged("/");
    let trees: Vec<Value> = (0..3).map(|member| new.tree(member)).collect();
    assert!(trees.iter().all(|other| *other == trees[0]));
    // The backup has every write up to one index, without a gap.
    let listing = new.get_local(2, "/written?sorted=true").at("/node/nodes");
    let listing = listing.as_array().expect("a directory");
    for (number, node) in listing.iter().enumerate() {
        assert_eq!(node["value"], number.to_string());
        assert_eq!(node["modifiedIndex"].as_u64(), Some(indexes[number]));
    }
    let retained = indexes.iter().filter(|index| **index <= backup_index).count();
    assert_eq!(listing.len(), retained, "exactly the writes up to the backup's index");
    assert!(retained >= before, "the backup has all earlier writes");
    assert_eq!(new.get_quorum(0, "/expires").at("/node/expiration"), expires);
    // Indexes are raised, and a watch from before that is told to read again.
    let next = new.put(1, "/next", "1").at("/node/createdIndex").as_u64();
    assert!(next > Some(backup_index), "{next:?} is not after {backup_index}");
    let event =
        new.get_local(0, &format!("/written?wait=true&recursive=true&waitIndex={}", indexes[9]));
    assert_eq!(event.at("/errorCode"), 401);
    // The restored cluster tolerates the loss of a member, which then rejoins.
    new.kill(0);
    new.put(1, "/without", "1");
    new.start(0);
    new.await_ready();
    assert_eq!(new.await_converged("/without").at("/node/value"), "1");
}

#[test]
fn backup_works_over_tls() {
    let cluster = Cluster::new(1).with_tls().launch();
    cluster.put(0, "/kept", "1");
    let file = cluster.dir().join("backup");
    let is_client_flag =
        |flag: &&String| !flag.starts_with("-peer-") && !flag.contains("-cert-auth");
    let flags: Vec<&str> =
        cluster.flags().iter().filter(is_client_flag).map(String::as_str).collect();
    let output = backup(&cluster.url(0, ""), &file, &flags);
    assert!(output.status.success(), "{output:?}");
    let output = backup(&cluster.url(0, ""), &cluster.dir().join("without"), &[]);
    assert!(!output.status.success(), "the server's CA is not trusted");
}

/// The restored cluster has the member list, token and addresses of the old one, but a new ID.
#[test]
#[ignore = "slow"]
fn old_and_restored_members_do_not_mix() {
    let mut cluster = Cluster::started(3);
    cluster.put(0, "/kept", "before");
    let file = cluster.dir().join("backup");
    backup_ok(&cluster, 0, &file);
    cluster.put(0, "/kept", "after");
    let move_aside = |cluster: &Cluster, member: usize, to: &str| {
        let to = cluster.dir().join(format!("{to}{member}"));
        fs::rename(cluster.data_dir(member), to).expect("a directory is put aside");
    };
    let move_back = |cluster: &Cluster, member: usize, from: &str| {
        let from = cluster.dir().join(format!("{from}{member}"));
        fs::rename(from, cluster.data_dir(member)).expect("a directory is put back");
    };
    let assert_isolated = |cluster: &mut Cluster, member: usize| {
        wait_until("the member logs a cluster ID mismatch", || {
            cluster.process(member).log().contains("cluster ID")
        });
        let read = cluster.get(member, "/v2/keys/kept");
        assert_eq!(read.status, 500, "{read:?}");
    };

    // A restored member among the old ones.
    cluster.terminate(2);
    move_aside(&cluster, 2, "old");
    restore_ok(&cluster, 2, &file);
    cluster.start(2);
    assert_isolated(&mut cluster, 2);
    // Both sides log both cluster IDs and the likely cause, once each.
    let id = |log: &str| -> String {
        let rest = log.split(" in cluster ").nth(1).expect("the log names the cluster");
        rest.split_whitespace().next().expect("an ID").to_owned()
    };
    let restored_id = id(&cluster.process(2).log());
    let old_id = id(&cluster.process(0).log());
    assert_ne!(restored_id, old_id);
    for (member, line) in [
        (0, format!("it belongs to cluster {restored_id} at {}", cluster.peer_url(2))),
        (2, format!("it belongs to cluster {old_id} at {}", cluster.peer_url(0))),
        (0, format!("it belongs to cluster {restored_id} with the members ")),
        (2, format!("it belongs to cluster {old_id} with the members ")),
    ] {
        wait_until("the log names the other cluster", || {
            cluster.process(member).log().lines().any(|entry| {
                entry.contains(&line) && entry.contains("one of them was restored from a backup")
            })
        });
    }
    let logged_refusals = |cluster: &mut Cluster| {
        let log = cluster.process(0).log();
        log.lines().filter(|line| line.contains("refused peer")).count()
    };
    let before = logged_refusals(&mut cluster);
    let url = cluster.url(0, "/metrics");
    let refusals = |cluster: &Cluster| {
        let text = cluster.client.get(&url).expect("the server responds").body;
        let name = "quorate_peer_requests_refused_total ";
        let value = text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or("0");
        value.parse::<f64>().expect("a number")
    };
    let start = refusals(&cluster);
    wait_until("the peer keeps retrying", || refusals(&cluster) > start + 5.0);
    assert_eq!(logged_refusals(&mut cluster), before, "each refusal is logged once");
    cluster.put(0, "/kept", "by the old ones");
    assert_eq!(cluster.get_quorum(1, "/kept").at("/node/value"), "by the old ones");

    // An old member among the restored ones.
    for member in 0..3 {
        cluster.terminate(member);
    }
    for member in [0, 1] {
        move_aside(&cluster, member, "old");
        restore_ok(&cluster, member, &file);
    }
    move_aside(&cluster, 2, "new");
    move_back(&cluster, 2, "old");
    cluster.start_all();
    cluster.await_member(0);
    cluster.await_member(1);
    assert_isolated(&mut cluster, 2);
    assert_eq!(cluster.get_quorum(0, "/kept").at("/node/value"), "before");
    cluster.put(1, "/kept", "by the new ones");

    // The restored member among the restored ones.
    cluster.terminate(2);
    move_aside(&cluster, 2, "old");
    move_back(&cluster, 2, "new");
    cluster.start(2);
    cluster.await_ready();
    assert_eq!(cluster.await_converged("/kept").at("/node/value"), "by the new ones");
}

#[test]
fn backup_never_overwrites_or_leaves_partial_files() {
    let (cluster, file) = cluster_with_backup();
    let before = fs::read(&file).expect("a file can be read");
    let url = cluster.url(0, "");
    assert_refused(&backup(&url, &file, &[]), "already exists");
    assert_eq!(fs::read(&file).expect("a file can be read"), before);
    let gone = cluster.dir().join("nowhere/backup");
    assert_refused(&backup(&url, &gone, &[]), "cannot write");
    // The only endpoint is dead. Then a second, live endpoint is added.
    let dead_url = format!("http://{}:1", cluster.host());
    let other = cluster.dir().join("other");
    assert_refused(&backup(&dead_url, &other, &[]), "no member sent a backup");
    assert!(is_absent(&other));
    let output = backup(&format!("{dead_url},{url}"), &other, &[]);
    assert!(output.status.success() && other.exists(), "{output:?}");
    let leftovers = fs::read_dir(cluster.dir()).expect("a directory can be listed");
    let leftovers = leftovers.filter(|entry| {
        let name = entry.as_ref().expect("an entry").file_name();
        name.to_string_lossy().starts_with(".quorate-backup")
    });
    assert_eq!(leftovers.count(), 0, "failed backups leave no files");
    let syntax = Command::new(QUORATE).arg("backup").output().expect("the command runs");
    assert_eq!(syntax.status.code(), Some(2));
}

/// A directory, and a server that never responds, so that a backup stays incomplete.
struct StalledBackups {
    dir: tempfile::TempDir,
    server: TcpListener,
    connections: RefCell<Vec<TcpStream>>,
}

impl StalledBackups {
    fn new() -> Self {
        let server = TcpListener::bind((unique_address(), 0)).expect("a port is free");
        Self {
            dir: tempfile::tempdir().expect("a directory for the test"),
            server,
            connections: RefCell::default(),
        }
    }

    /// Starts `command`, which runs the binary, and waits until it has a new partial file.
    fn start(&self, mut command: Command, flag: &str, to: &Path) -> Process {
        let url = format!("http://{}", self.server.local_addr().expect("an address"));
        command.args(["backup", "-endpoints", &url, flag]).arg(to);
        let before = self.partial_files();
        let process = Process::start(command, &self.dir.path().join("log"));
        let (mut connection, _) = self.server.accept().expect("the command connects");
        BufReader::new(&connection).lines().map_while(Result::ok).find(String::is_empty);
        let (id, member, cluster, last, taken) = Default::default();
        let header = BackupHeader { id, member, cluster, last, store_index: 0, taken, len: 9 };
        let head = b"HTTP/1.1 200 OK\r\nContent-Length: 999\r\n\r\n";
        connection
            .write_all(&[&head[..], &BackupWriter::encode_header(&header)].concat())
            .expect("it is sent");
        self.connections.borrow_mut().push(connection);
        wait_until("the backup begins", || {
            self.partial_files().iter().any(|it| !before.contains(it))
        });
        process
    }

    fn partial_files(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.dir.path()).expect("a directory can be listed");
        let paths = entries.map(|entry| entry.expect("an entry").path());
        paths
            .filter(|path| !path.ends_with("log") && !path.ends_with(".quorate-backup.lock"))
            .collect()
    }
}

/// Runs the binary with these signals ignored. The test process may itself ignore any signal.
fn ignoring(signals: &[&str]) -> Command {
    let mut command = clean_command("env");
    command.arg("--default-signal");
    command.args(signals.iter().map(|name| format!("--ignore-signal={name}"))).arg(binary());
    command
}

#[test]
fn signal_deletes_the_partial_file_unless_it_is_ignored() {
    let backups = StalledBackups::new();
    let (dir, file) = (backups.dir.path(), backups.dir.path().join("monday.backup"));
    for (signal, status) in [(Signal::HUP, 129), (Signal::INT, 130), (Signal::TERM, 143)] {
        for (flag, to) in [("-to", &*file), ("-to-dir", dir)] {
            let mut process = backups.start(ignoring(&[]), flag, to);
            process.signal(signal);
            assert_eq!(process.wait().code(), Some(status), "{flag}");
            assert!(backups.partial_files().is_empty(), "{flag} {signal:?}");
        }
    }
    let mut process = backups.start(ignoring(&["HUP", "INT"]), "-to", &file);
    for signal in [Signal::HUP, Signal::INT, Signal::TERM] {
        process.signal(signal);
    }
    assert_eq!(process.wait().code(), Some(143));
}

#[test]
fn next_backup_deletes_the_partial_file_of_a_killed_run_only() {
    let backups = StalledBackups::new();
    let start =
        |name| backups.start(clean_command(binary()), "-to", &backups.dir.path().join(name));
    let mut killed = start("monday.backup");
    let [abandoned] = backups.partial_files().try_into().expect("one file");
    wait_until("the file is locked", || {
        fs::File::open(&abandoned).is_ok_and(|it| it.try_lock().is_err())
    });
    let _running = start("tuesday.backup");
    let mut in_use = backups.partial_files();
    assert_eq!(in_use.len(), 2);
    in_use.retain(|path| *path != abandoned);
    wait_until("the file is locked", || {
        fs::File::open(&in_use[0]).is_ok_and(|it| it.try_lock().is_err())
    });
    killed.kill();
    let _next = start("wednesday.backup");
    assert!(is_absent(&abandoned) && in_use[0].exists());
}

/// A member without a quorum can still save its own data, with `-local`.
#[test]
#[ignore = "slow"]
fn local_backup_works_without_a_quorum() {
    let mut cluster = Cluster::started(2);
    cluster.put(0, "/kept", "yes");
    cluster.await_converged("/");
    cluster.kill(1);
    let file = cluster.dir().join("backup");
    let url = cluster.url(0, "");
    assert_refused(&backup(&url, &file, &[]), "no member sent a backup");
    assert!(is_absent(&file));
    let output = backup(&url, &file, &["-local"]);
    assert!(output.status.success(), "{output:?}");
    let mut new = Cluster::new(1);
    restore_ok(&new, 0, &file);
    new.start_and_await_all();
    assert_eq!(new.get_quorum(0, "/kept").at("/node/value"), "yes");
}

#[test]
fn refused_restore_leaves_no_files() {
    let (old, file) = cluster_with_backup();
    let new = Cluster::new(3);
    let intact = fs::read(&file).expect("a file can be read");
    let restore = |file: &Path, flags: &[&str]| {
        let mut command = restore_command(&new, 0, file);
        command.args(flags).output().expect("the command runs")
    };
    let check = |file: &Path| restore(file, &["-check"]);
    let checked = check(&file);
    assert!(checked.status.success(), "{checked:?}");
    assert!(String::from_utf8_lossy(&checked.stdout).contains("it is intact"), "{checked:?}");

    let broken = old.dir().join("broken");
    let refused = |content: &[u8], message: &str| {
        fs::write(&broken, content).expect("a file can be written");
        assert_refused(&restore(&broken, &[]), message);
        assert_refused(&check(&broken), message);
    };
    let mut damaged = intact.clone();
    damaged[70_000] ^= 1;
    let second_chunk = 92 + (64 << 10) + 4;
    refused(&damaged, &format!("bytes at offset {second_chunk} have a wrong checksum"));
    let cut = &intact[..80_000];
    let missing = intact.len() - cut.len();
    refused(cut, &format!("it ends at offset 80000, and {missing} bytes are missing"));
    refused(b"something else", "it is not a backup");
    refused(b"", "it ends at offset 0");
    assert_refused(&restore(&new.dir().join("absent"), &[]), "cannot read");
    assert_refused(&restore(&file, &["-name", "x"]), "x not listed in the initial cluster config");
    assert_refused(
        &restore(&file, &["-initial-advertise-peer-urls", "http://127.0.0.1:1"]),
        "infra0 has different advertised URLs in the cluster",
    );
    assert!(is_absent(&new.data_dir(0)));

    // A restore does not touch existing files either.
    let dir = new.data_dir(0);
    fs::create_dir(&dir).expect("a directory is created");
    fs::write(dir.join("notes"), "mine").expect("a file can be written");
    assert_refused(&restore(&file, &[]), "is not empty");
    assert_eq!(fs::read(dir.join("notes")).expect("it exists"), b"mine");
    let running = old.data_dir(0);
    let running = running.to_str().expect("a path in UTF-8");
    assert_refused(&restore(&file, &["-data-dir", running]), "is not empty");
    fs::remove_dir_all(&dir).expect("a directory can be removed");
    fs::create_dir(&dir).expect("a directory is created");
    restore_ok(&new, 0, &file);
}

/// An interrupted restore leaves no data directory from which a member could start.
#[test]
#[ignore = "slow"]
fn killed_restore_can_be_retried() {
    let (_old, file) = cluster_with_backup();
    let mut new = Cluster::new(1);
    let to = new.data_dir(0);
    let staging = new.dir().join("infra0.restoring");
    let command = || restore_command(&new, 0, &file);
    kill_while_staging(command, &staging, &to, |retry| {
        assert_refused(retry, "infra0.restoring already");
    });
    restore_ok(&new, 0, &file);
    new.start_and_await_all();
    assert_eq!(new.get_quorum(0, "/key7").status, 200);
}

#[test]
fn restore_with_a_bump_cancels_watches_of_earlier_revisions() {
    let call = |cluster: &Cluster, method: &str| {
        let url = cluster.url(0, &format!("/v3/kv/{method}"));
        cluster.client.post_json(&url, r#"{"key":"aw=="}"#).expect("the member responds").ok()
    };
    let old = Cluster::started(1);
    assert_eq!(call(&old, "put").at("/header/revision"), "2");
    let file = old.dir().join("backup");
    backup_ok(&old, 0, &file);
    let restore = |cluster: &Cluster, member: usize, flags: &[&str]| {
        restore_command(cluster, member, &file).args(flags).output().expect("the command runs")
    };

    let mut new = Cluster::new(3);
    for (flags, message) in [
        (&["-bump-revision", "100"][..], "-bump-revision needs -mark-compacted"),
        (&["-mark-compacted"], "-mark-compacted needs -bump-revision"),
        (&["-bump-revision", "9223372036854775807", "-mark-compacted"], "invalid value"),
    ] {
        let output = restore(&new, 0, flags);
        assert!(String::from_utf8_lossy(&output.stderr).contains(message), "{output:?}");
        assert!(!output.status.success() && is_absent(&new.data_dir(0)));
    }
    let unbumped = restore_with_history(&new, 2, &file);
    assert!(
        unbumped.contains("revision is 2, as in the backup: a client that has seen"),
        "{unbumped}"
    );
    for member in [0, 1] {
        let output = restore(&new, member, &["-bump-revision", "100", "-mark-compacted"]);
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(stdout.contains("revision is 102, raised by 100"), "{output:?}");
        let cluster_id =
            |text: &str| text.split("new cluster ").nth(1).map(|id| id[..8].to_owned());
        assert_ne!(cluster_id(&stdout), cluster_id(&unbumped));
        new.start(member);
    }
    new.await_ready();
    assert_eq!(call(&new, "range").at("/kvs/0/mod_revision"), "2");
    assert_eq!(call(&new, "put").at("/header/revision"), "103");
    let create = r#"{"create_request":{"key":"aw==","start_revision":50}}"#;
    let mut watch =
        new.client.post_watch(&new.url(0, "/v3/watch"), create).expect("the watch starts");
    let mut responses = std::iter::from_fn(|| watch.next_event());
    let canceled = responses.find(|response| response["result"]["created"] != true);
    assert_eq!(canceled.expect("a response")["result"]["compact_revision"], "102");
}
