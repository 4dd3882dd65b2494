//! Tests starts with bad flags, files and directories. A refused start must change nothing.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::cluster::{Cluster, dir_contents};
use crate::support::corruption::{last_segment, overwrite, written_len};
use crate::support::refusal::{ProcessExit, is_absent, run};

use crate::support::QUORATE;
use tempfile::TempDir;

fn quorate(args: &[&str]) -> Command {
    let mut command = Command::new(QUORATE);
    command.args(args);
    command
}

/// Runs a member with wrong flags, and checks that it leaves no trace.
fn run_refused(args: &[&str]) -> ProcessExit {
    let dir = tempfile::tempdir().expect("a directory for the test");
    let data = dir.path().join("data");
    let mut command = quorate(args);
    command.arg("-data-dir").arg(&data);
    let exit = run(command);
    assert!(is_absent(&data), "{args:?} made {:?}", dir_contents(&data));
    exit
}

/// Runs the command for `infra0` from etcd's Clustering Guide with some flags changed, and expects
/// a refusal.
fn run_infra0(changed: &[(&str, &str)]) -> ProcessExit {
    let mut flags = vec![
        ("-name", "infra0"),
        ("-initial-advertise-peer-urls", "http://10.0.1.10:2380"),
        ("-listen-peer-urls", "http://127.0.0.1:0"),
        ("-listen-client-urls", "http://127.0.0.1:0"),
        ("-advertise-client-urls", "http://10.0.1.10:2379"),
        ("-initial-cluster", "infra0=http://10.0.1.10:2380,infra1=http://10.0.1.11:2380"),
        ("-initial-cluster-state", "new"),
    ];
    for (flag, value) in changed {
        flags.retain(|(known, _)| known != flag);
        flags.push((flag, value));
    }
    let args: Vec<&str> = flags.iter().flat_map(|(flag, value)| [*flag, *value]).collect();
    run_refused(&args)
}

#[test]
fn unlisted_member_is_refused() {
    let exit =
        run_infra0(&[("-name", "infra1"), ("-initial-cluster", "infra0=http://10.0.1.10:2380")]);
    exit.assert_refused(1, "infra1 not listed in the initial cluster config");
    assert!(exit.hints()[0].contains("infra1") && exit.hints()[0].contains("infra0"));
}

/// The guide's command has an https peer listen URL, but no certificate.
#[test]
fn unlisted_member_is_refused_with_the_guide_command() {
    let exit = run_refused(&[
        "-name",
        "infra1",
        "-initial-advertise-peer-urls",
        "http://10.0.1.11:2380",
        "-listen-peer-urls",
        "https://10.0.1.11:2380",
        "-listen-client-urls",
        "http://10.0.1.11:2379,http://127.0.0.1:2379",
        "-advertise-client-urls",
        "http://10.0.1.11:2379",
        "-initial-cluster",
        "infra0=http://10.0.1.10:2380",
        "-initial-cluster-state",
        "new",
    ]);
    exit.assert_refused(1, "infra1 not listed in the initial cluster config");
}

#[test]
fn advertised_url_must_match_the_initial_cluster() {
    let exit = run_infra0(&[("-initial-advertise-peer-urls", "http://127.0.0.1:2380")]);
    exit.assert_refused(
        1,
        "error setting up initial cluster: infra0 has different advertised URLs in the cluster \
         and advertised peer URLs list",
    );
    let hints = exit.hints().join("\n");
    for side in ["http://10.0.1.10:2380", "http://127.0.0.1:2380"] {
        assert!(hints.contains(side), "{side} in {hints}");
    }
}

#[test]
fn duplicate_peer_url_is_refused() {
    let list = "infra0=http://10.0.1.10:2380,infra1=http://10.0.1.10:2380";
    let exit = run_infra0(&[("-initial-cluster", list)]);
    exit.assert_refused(1, &format!("initial cluster {list} has duplicate url"));
    assert!(exit.hints()[0].contains("infra0 and infra1"));
}

#[test]
fn malformed_initial_cluster_entry_is_refused() {
    for (list, cause) in [
        ("infra0", "URL scheme must be http or https: "),
        ("infra0=10.0.1.10:2380", "first path segment in URL cannot contain colon"),
        ("infra0=ftp://10.0.1.10:2380", "URL scheme must be http or https: ftp://10.0.1.10:2380"),
        (
            "infra0=http://10.0.1.10",
            "URL address does not have the form \"host:port\": http://10.0.1.10",
        ),
        ("infra0=http://10.0.1.10:2380/x", "URL must not contain a path: http://10.0.1.10:2380/x"),
        ("%%%", ""),
    ] {
        let exit = run_infra0(&[("-initial-cluster", list)]);
        assert_eq!(exit.status, Some(1), "{list}: {exit:?}");
        let line = exit.output.lines().find_map(|line| line.strip_prefix("quorate: "));
        let line = line.unwrap_or_else(|| panic!("{list}: {exit:?}"));
        let rest = line.strip_prefix("error setting up initial cluster: ");
        assert!(rest.is_some_and(|rest| rest.contains(cause.trim_end())), "{list}: {line}");
        assert!(exit.hints()[0].contains(list), "{exit:?}");
    }
}

#[test]
fn malformed_url_flag_is_refused() {
    for flag in [
        "-initial-advertise-peer-urls",
        "-listen-peer-urls",
        "-listen-client-urls",
        "-advertise-client-urls",
    ] {
        let exit = run_infra0(&[(flag, "10.0.1.10")]);
        assert_eq!(exit.status, Some(2), "{exit:?}");
        let start = format!("quorate: invalid value \"10.0.1.10\" for flag {flag}: ");
        assert!(exit.output.lines().any(|line| line.starts_with(&start)), "{exit:?}");
        assert!(!exit.hints().is_empty(), "{exit:?}");
    }
}

#[test]
fn unknown_flags_and_positional_arguments_are_refused() {
    let unknown = run_refused(&["-no-such-flag", "1"]);
    unknown.assert_refused(2, "flag provided but not defined: -no-such-flag");
    let positional = run_refused(&["foo"]);
    positional.assert_refused(1, "error verifying flags, 'foo' is not a valid flag");
    let state = run_infra0(&[("-initial-cluster-state", "old")]);
    state.assert_refused(2, "invalid value \"old\" for flag -initial-cluster-state: invalid value");
    let required = run_refused(&["-listen-client-urls", "http://127.0.0.1:0"]);
    required.assert_refused(
        1,
        "error verifying flags, -advertise-client-urls is required when -listen-client-urls is \
         set explicitly",
    );
}

#[test]
fn start_is_refused_when_a_port_is_in_use() {
    for is_peer_port in [true, false] {
        // Each case has its own address, because a child of another test may inherit the listener.
        let cluster = Cluster::new(1);
        let url = if is_peer_port { cluster.peer_url(0) } else { cluster.url(0, "") };
        let address = url.trim_start_matches("http://");
        let _taken = std::net::TcpListener::bind(address).expect("the address is free");
        let exit = run(first_start_command(&cluster));
        exit.assert_refused(1, &format!("listen tcp {address}: bind: address already in use"));
        assert!(is_absent(&cluster.data_dir(0)), "made {:?}", dir_contents(&cluster.data_dir(0)));
    }
}

fn first_start_command(cluster: &Cluster) -> Command {
    let mut command = cluster.command(0);
    command.args(["-initial-cluster", &cluster.initial_cluster(), "-initial-cluster-state", "new"]);
    command
}

/// The message of a refusal. Fails if the process was not refused.
fn refusal_message(exit: &ProcessExit) -> &str {
    assert_eq!(exit.status, Some(1), "{exit:?}");
    let line = exit.output.lines().find_map(|line| line.strip_prefix("quorate: "));
    let line = line.unwrap_or_else(|| panic!("no refusal in {exit:?}"));
    exit.assert_refused(1, line);
    line
}

/// Not even root can create a directory below a file.
#[test]
fn data_dir_below_a_file_is_refused() {
    let cluster = Cluster::new(1);
    fs::write(cluster.dir().join("file"), "kept").expect("a file is written");
    let below = cluster.dir().join("file/data");
    let mut command = first_start_command(&cluster);
    command.arg("-data-dir").arg(&below);
    let exit = run(command);
    let start = format!("cannot use the data directory {}: ", below.display());
    assert!(refusal_message(&exit).starts_with(&start), "{exit:?}");
    assert_eq!(fs::read(cluster.dir().join("file")).expect("the file exists"), b"kept");
}

#[test]
fn unwritable_data_dir_is_refused() {
    let cluster = Cluster::new(1);
    let dir = cluster.data_dir(0);
    fs::create_dir(&dir).expect("a directory is created");
    fs::set_permissions(&dir, Permissions::from_mode(0o555)).expect("the permissions are set");
    let mut command = first_start_command(&cluster);
    if rustix::process::geteuid().is_root() {
        // Permissions do not apply to root, so the member runs as another user.
        command = unprivileged_start(&cluster);
    }
    let exit = run(command);
    let start = format!("cannot use the data directory {}: ", dir.display());
    assert!(refusal_message(&exit).starts_with(&start), "{exit:?}");
    assert!(exit.output.contains("Permission denied"), "{exit:?}");
    assert!(exit.hints()[0].contains("writable"), "{exit:?}");
    assert_eq!(dir_contents(&dir), []);
}

/// Builds the command for a first start as an unprivileged user.
fn unprivileged_start(cluster: &Cluster) -> Command {
    fs::set_permissions(cluster.dir(), Permissions::from_mode(0o755))
        .expect("the permissions are set");
    // This user may have no access to the directories above the binary.
    let binary = cluster.dir().join("quorate");
    // If this process wrote the copy, a child of another test could inherit the descriptor. A file
    // that is open for writing cannot be executed.
    assert!(Command::new("cp").arg(QUORATE).arg(&binary).status().expect("cp runs").success());
    fs::set_permissions(&binary, Permissions::from_mode(0o755)).expect("the permissions are set");
    let mut command = Command::new("setpriv");
    command.args(["--reuid=65534", "--regid=65534", "--clear-groups"]).arg(&binary);
    command.args(first_start_command(cluster).get_args());
    command
}

#[test]
fn etcd_data_dir_is_refused_and_left_unchanged() {
    for (file, line) in [
        ("member/wal/0000000000000000-0000000000000000.wal", "was written by etcd"),
        ("member/snap/db", "was written by etcd"),
        ("proxy/cluster", "was written by etcd"),
        ("wal/0000000000000000-0000000000000000.wal", "was written by etcd"),
    ] {
        let cluster = Cluster::new(1);
        let dir = cluster.data_dir(0);
        let path = dir.join(file);
        fs::create_dir_all(path.parent().expect("it is in a directory"))
            .expect("a directory is created");
        fs::write(&path, "precious").expect("a file is written");
        let before = dir_contents(&dir);
        let exit = run(first_start_command(&cluster));
        exit.assert_refused(1, &format!("the data directory {} {line}", dir.display()));
        let first = file.split('/').next().expect("a name");
        assert!(exit.hints()[0].contains(first), "{exit:?}");
        assert_eq!(dir_contents(&dir), before, "a refused start has changed the files");
    }
}

#[test]
fn data_dir_locked_by_another_process_is_refused() {
    let mut first = Cluster::started(1);
    first.put(0, "/a", "1");
    let second = Cluster::new(1);
    let mut command = first_start_command(&second);
    command.arg("-data-dir").arg(first.data_dir(0));
    let exit = run(command);
    let start = format!("cannot use the data directory {}: lock ", first.data_dir(0).display());
    assert!(refusal_message(&exit).starts_with(&start), "{exit:?}");
    assert!(exit.hints()[0].contains("another process"), "{exit:?}");
    assert_eq!(first.put(0, "/a", "2").at("/prevNode/value"), "1", "the first process serves");
    // The lock is released when its process exits, even after SIGKILL.
    first.kill(0);
    first.start(0);
    first.await_ready();
}

/// Returns a single-member cluster that was killed after some writes, and its last WAL segment.
fn killed_member() -> (Cluster, PathBuf) {
    let mut cluster = Cluster::started(1);
    for number in 0..20 {
        cluster.put(0, "/key", &number.to_string());
    }
    cluster.kill(0);
    let log = last_segment(&cluster.data_dir(0));
    (cluster, log)
}

/// Returns the warning about a WAL truncation, if the start logged one.
fn truncation_warning(cluster: &mut Cluster, log: &Path) -> Option<String> {
    let text = cluster.process(0).log();
    let line = text.lines().find(|line| line.contains("never acknowledged"))?;
    let name = log.file_name().expect("a name").to_string_lossy();
    assert!(
        line.contains("WARN") && line.contains(&*name) && line.contains("truncated to "),
        "{line}"
    );
    Some(line.to_owned())
}

/// A crash can leave half a batch at the end of the log.
#[test]
fn torn_wal_tail_is_truncated_and_reported() {
    let (mut cluster, log) = killed_member();
    // The last batch may itself end in zeros.
    let offset = written_len(&log).next_multiple_of(8) + 64;
    overwrite(&log, offset, b"half a batch, torn off by a crash");
    cluster.start(0);
    cluster.await_ready();
    truncation_warning(&mut cluster, &log).expect("the truncation is logged");
    assert_eq!(cluster.get_quorum(0, "/key").ok().at("/node/value"), "19", "nothing is lost");
    cluster.put(0, "/key", "20");
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(truncation_warning(&mut cluster, &log), None, "the truncation is durable");
    assert_eq!(cluster.get_quorum(0, "/key").ok().at("/node/value"), "20");
}

/// A crash leaves whole sectors unwritten, and no marker of the write that it has interrupted.
#[test]
fn incomplete_last_wal_batch_is_truncated_and_reported() {
    let mut cluster = Cluster::started(1);
    cluster.put(0, "/key", "19");
    cluster.put(0, "/key", &"x".repeat(4096));
    cluster.kill(0);
    let log = last_segment(&cluster.data_dir(0));
    overwrite(&log, (written_len(&log) - 2048).next_multiple_of(512), &[0; 2048]);
    for entry in fs::read_dir(cluster.data_dir(0).join("member")).expect("the directory is listed")
    {
        let path = entry.expect("the entry is read").path();
        if path.to_string_lossy().ends_with(".durable.wal-end") {
            fs::remove_file(path).expect("the marker is removed");
        }
    }
    cluster.start(0);
    cluster.await_ready();
    truncation_warning(&mut cluster, &log).expect("the truncation is logged");
    assert_eq!(
        cluster.get_quorum(0, "/key").ok().at("/node/value"),
        "19",
        "earlier writes are retained"
    );
    cluster.put(0, "/key", "20");
}

/// Checks that a start on changed files is refused, and changes nothing.
fn assert_start_refused(cluster: &Cluster, prefix: &str) -> ProcessExit {
    let dir = cluster.data_dir(0);
    let before = dir_contents(&dir);
    let exit = run(cluster.command(0));
    assert!(refusal_message(&exit).starts_with(prefix), "{prefix} in {exit:?}");
    assert!(dir_contents(&dir) == before, "a refused start has changed the files: {exit:?}");
    exit
}

#[test]
#[ignore = "slow"]
fn wal_corruption_before_the_tail_is_refused() {
    let (cluster, log) = killed_member();
    let name = log
        .strip_prefix(cluster.data_dir(0))
        .expect("the WAL is in the data directory")
        .display()
        .to_string();
    let intact = fs::read(&log).expect("the log is read");
    // Any byte would not do: a member needs no hard state that a later one has replaced.
    let mut puts = (0..written_len(&log)).filter(|at| intact[*at..].starts_with(b"/key"));
    let tenth_put = puts.nth(9).expect("the log has the puts");
    // Damages the first batch and an entry in the middle, then the header and the magic number.
    for at in [256 + 40, tenth_put] {
        overwrite(&log, at, &[intact[at] ^ 1]);
        let exit =
            assert_start_refused(&cluster, &format!("{name}: the log is damaged at offset "));
        assert!(exit.hints()[0].contains("durable"), "{exit:?}");
        overwrite(&log, at, &[intact[at]]);
    }
    overwrite(&log, 100, &[intact[100] ^ 1]);
    assert_start_refused(&cluster, &format!("{name}: the header of the segment is damaged"));
    overwrite(&log, 100, &[intact[100]]);
    overwrite(&log, 0, b"q");
    assert_start_refused(&cluster, &format!("{name}: the file is not a segment of the log"));
    overwrite(&log, 0, b"Q");
    assert_restarts(cluster);
}

#[test]
fn wal_segment_of_a_later_release_is_refused() {
    let (cluster, log) = killed_member();
    let name = log
        .strip_prefix(cluster.data_dir(0))
        .expect("the WAL is in the data directory")
        .display()
        .to_string();
    // The format version follows the magic number.
    overwrite(&log, 8, &2_u32.to_le_bytes());
    let exit = assert_start_refused(
        &cluster,
        &format!("{name}: the segment has format version 2, which this release cannot read"),
    );
    assert!(exit.hints()[0].contains("later release"), "{exit:?}");
    overwrite(&log, 8, &1_u32.to_le_bytes());
    assert_restarts(cluster);
}

/// Checks that the member starts with all its data once the original bytes are back.
fn assert_restarts(mut cluster: Cluster) {
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/key").ok().at("/node/value"), "19");
}

#[test]
fn wal_without_an_identity_file_is_refused() {
    let (cluster, _) = killed_member();
    let identity = cluster.member_file(0, "identity");
    let aside: TempDir = tempfile::tempdir().expect("a directory for the test");
    fs::copy(&identity, aside.path().join("identity")).expect("the file is copied");
    fs::remove_file(&identity).expect("the file is removed");
    assert_start_refused(&cluster, "the file member/identity in the data directory ");
    fs::copy(aside.path().join("identity"), &identity).expect("the file is copied back");
    assert_restarts(cluster);
}

/// No address space holds such a stack, so the system refuses each thread.
#[test]
fn refused_thread_is_named_and_is_not_called_a_bug() {
    let dir = tempfile::tempdir().expect("a directory for the test");
    for args in [&["-name", "infra0"][..], &["dev"], &["get", "key"]] {
        let mut command = quorate(args);
        command.current_dir(dir.path()).env("RUST_MIN_STACK", (1_u64 << 60).to_string());
        let output = command.output().expect("the command runs");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{args:?}: {stderr}");
        assert!(stderr.starts_with("quorate: cannot start a thread: "), "{args:?}: {stderr}");
        assert!(stderr.contains("\n  hint: raise the limit of threads"), "{args:?}: {stderr}");
    }
}
