//! Tests the command line: refused flags leave no files, and a member with data ignores the
//! bootstrap flags.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use crate::support::QUORATE;
use crate::support::cluster::{Cluster, clean_command, dir_contents};
use crate::support::refusal::{ProcessExit, run};
use tempfile::TempDir;

/// Builds the command in a fresh working directory, which is where the default `-data-dir` points.
fn quorate(args: &[&str], environment: &[(&str, &str)]) -> (Command, TempDir) {
    let dir = tempfile::tempdir().expect("a directory for the test");
    let mut command = clean_command(QUORATE);
    command.args(args).envs(environment.iter().copied()).current_dir(dir.path());
    (command, dir)
}

/// Runs a command that must be refused, and checks that it leaves nothing.
fn run_refused(args: &[&str], environment: &[(&str, &str)]) -> ProcessExit {
    let (command, dir) = quorate(args, environment);
    let log = tempfile::tempdir().expect("a directory for the output");
    let mut process = crate::support::process::Process::start(command, &log.path().join("output"));
    let exit = ProcessExit { status: process.wait().code(), output: process.log() };
    let leftovers = fs::read_dir(dir.path()).expect("a directory can be listed").count();
    assert_eq!(leftovers, 0, "{args:?} left files");
    assert!(!exit.hints().is_empty(), "{args:?}: {exit:?}");
    exit
}

const INITIAL_CLUSTER: &str = "infra0=http://10.0.1.10:2380";
const ADVERTISED: [&str; 4] =
    ["-name", "infra0", "-initial-advertise-peer-urls", "http://10.0.1.10:2380"];

#[test]
fn invalid_flags_are_refused_without_creating_files() {
    let table: [(&[&str], i32, &str); 19] = [
        (&["-nosuchflag"], 2, "flag provided but not defined: -nosuchflag"),
        (&["---name", "x"], 2, "bad flag syntax: ---name"),
        (&["-name"], 2, "flag needs an argument: -name"),
        (&["-name", "a", "foo"], 1, "error verifying flags, 'foo' is not a valid flag"),
        (
            &["-force-new-cluster=maybe"],
            2,
            "invalid boolean value \"maybe\" for -force-new-cluster: parse error",
        ),
        (&["-proxy", "foo"], 2, "invalid value \"foo\" for flag -proxy: invalid value"),
        (
            &["-initial-cluster-state", ""],
            2,
            "invalid value \"\" for flag -initial-cluster-state: invalid value",
        ),
        (
            &["-peers", "127.0.0.1:7001"],
            2,
            "invalid value \"127.0.0.1:7001\" for flag -peers: flag \"-peers\" is no longer \
             supported.",
        ),
        (
            &["-addr", "127.0.1.10"],
            2,
            "invalid value \"127.0.1.10\" for flag -addr: address 127.0.1.10: missing port in \
             address",
        ),
        (
            &["-addr", "h:1", "-advertise-client-urls", "http://h:1"],
            1,
            "error verifying flags, Set only one of flags -advertise-client-urls and -addr.",
        ),
        (
            &["-peer-addr", "h:1", "-initial-advertise-peer-urls", "http://h:1"],
            1,
            "error verifying flags, Set only one of flags -initial-advertise-peer-urls and \
             -peer-addr.",
        ),
        (
            &["-discovery", "http://127.0.0.1:1/token", "-initial-cluster", INITIAL_CLUSTER],
            1,
            "error verifying flags, multiple discovery or bootstrap flags are set. Choose one of \
             \"initial-cluster\", \"discovery\" or \"discovery-srv\"",
        ),
        (
            &["-discovery", "http://127.0.0.1:1/token", "-initial-cluster-state", "existing"],
            1,
            "discovery URL should not be set when joining existing initial cluster",
        ),
        (
            &["-election-timeout", "60000"],
            1,
            "error verifying flags, -election-timeout[60000ms] is too long, and should be set \
             less than 50000ms",
        ),
        (
            &["-listen-peer-urls", "http://127.0.0.1:1,http://127.0.0.1:1"],
            1,
            "listen tcp 127.0.0.1:1: bind: address already in use",
        ),
        (
            &["-cert-file", "server.crt"],
            1,
            "error verifying flags, -cert-file and -key-file must be set together",
        ),
        (
            &["-initial-cluster-state", "existing"],
            1,
            "cannot fetch cluster info from peer urls: could not retrieve cluster information from \
             the given urls",
        ),
        (
            &["-force-new-cluster"],
            1,
            "-force-new-cluster needs the data of a member, but none was found",
        ),
        (
            &["-listen-peer-urls", "https://127.0.0.1:1"],
            1,
            "cannot listen on TLS for https://127.0.0.1:1: KeyFile and CertFile are not presented",
        ),
    ];
    for (args, status, line) in table {
        run_refused(args, &[]).assert_refused(status, line);
    }
}

#[test]
fn invalid_environment_variables_are_refused() {
    let table: [(&[(&str, &str)], &str); 3] = [
        (
            &[("ETCD_INITIAL_CLUSTER_STATE", "foo")],
            "invalid value \"foo\" for ETCD_INITIAL_CLUSTER_STATE: invalid value",
        ),
        (
            &[("ETCD_INITIAL_ADVERTISE_PEER_URLS", "foo"), ("ETCD_PROXY", "q")],
            "invalid value \"q\" for ETCD_PROXY: invalid value",
        ),
        (
            &[("ETCD_PEERS", "127.0.0.1:7001")],
            "invalid value \"127.0.0.1:7001\" for ETCD_PEERS: flag \"-peers\" is no longer \
             supported.",
        ),
    ];
    for (environment, line) in table {
        run_refused(&[], environment).assert_refused(1, line);
    }
    let args = [&ADVERTISED[..], &["-discovery", "http://127.0.0.1:1/token"]].concat();
    let exit = run_refused(&args, &[("ETCD_INITIAL_CLUSTER", INITIAL_CLUSTER)]);
    assert!(exit.hints()[0].contains("ETCD_INITIAL_CLUSTER is infra0="), "{exit:?}");
}

/// Subcommands have no log, so they print their warnings, even if they are then refused.
#[test]
fn subcommands_warn_about_unknown_environment_variables() {
    for command in ["backup", "restore", "reset-root"] {
        let (process, _dir) = quorate(&[command], &[("ETCD_NONSENSE", "1")]);
        let exit = run(process);
        let line = "quorate: warning: unknown variables in the environment: ETCD_NONSENSE";
        assert_eq!(exit.output.lines().next(), Some(line), "{command}: {exit:?}");
    }
}

#[test]
fn informational_commands_create_no_files() {
    for (args, expected) in [
        (&["-help"][..], "Clustering flags:"),
        (&["--version"], "etcd Version: 3.6.14"),
        (&["man"], ".TH quorate"),
        (&["completions", "bash"], "--initial-cluster-token"),
        (&["-print-config"], "  initial-cluster-token = \"etcd-cluster\" (default)"),
        (&["--print-config=json", "-name", "infra0"], "\"origin\": \"flag\""),
    ] {
        let (mut command, dir) = quorate(args, &[]);
        let output = command.output().expect("the command runs");
        assert!(output.status.success(), "{args:?}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{args:?}");
        assert!(output.stderr.is_empty(), "{args:?}: {output:?}");
        assert_eq!(fs::read_dir(dir.path()).expect("listed").count(), 0);
    }
}

/// Invalid settings are printed too, and then refused.
#[test]
fn print_config_validates_the_settings() {
    let exit = run_refused(&["-print-config", "-election-timeout", "400"], &[]);
    assert_eq!(exit.status, Some(1));
    assert!(exit.output.contains("election-timeout = \"400\" (flag)"), "{exit:?}");
    assert!(exit.output.contains("should be at least as 5 times"), "{exit:?}");
    let exit = run_refused(&["-print-config", "-initial-cluster-state", "%%%"], &[]);
    assert_eq!(exit.status, Some(2));
    assert!(exit.hints().iter().any(|hint| hint.contains("has data ignores")), "{exit:?}");
}

/// A refused start leaves a member's data as it was, and the member can start afterwards.
#[test]
fn refused_flags_do_not_touch_data() {
    let mut cluster = Cluster::started(1);
    cluster.put(0, "/kept", "yes");
    cluster.kill(0);
    let before = dir_contents(&cluster.data_dir(0));
    for args in [
        &["-nosuchflag"][..],
        &["-election-timeout", "x"],
        &["-heartbeat-interval", "900"],
        &["-cert-file", "server.crt"],
    ] {
        let mut command = cluster.command(0);
        command.args(args);
        let exit = run(command);
        assert!(matches!(exit.status, Some(1 | 2)), "{args:?}: {exit:?}");
        assert!(dir_contents(&cluster.data_dir(0)) == before, "{args:?} touched the data");
    }
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/kept").ok().at("/node/value"), "yes");
}

/// Sets every bootstrap flag to a malformed, wrong or unreachable value. Each is logged once, and
/// no other server is contacted.
#[test]
fn member_with_data_ignores_bootstrap_flags() {
    let mut cluster = Cluster::started(1);
    cluster.put(0, "/kept", "yes");
    let service = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    service.set_nonblocking(true).expect("the socket becomes non-blocking");
    let url = format!("http://{}/token", service.local_addr().expect("it is bound"));
    let malformed: Vec<(&str, &str)> = [
        "initial-advertise-peer-urls",
        "initial-cluster",
        "initial-cluster-form",
        "initial-cluster-state",
        "initial-cluster-token",
        "discovery",
        "discovery-ca-file",
        "discovery-dial-timeout",
        "discovery-endpoints",
        "discovery-fallback",
        "discovery-key",
        "discovery-proxy",
        "discovery-srv",
        "discovery-srv-resolver",
        "discovery-srv-timeout",
    ]
    .map(|flag| (flag, "%%%"))
    .into();
    let wrong = vec![
        ("initial-cluster", "stranger=http://10.9.9.9:1"),
        ("initial-cluster-token", "another"),
        ("initial-cluster-state", "existing"),
        ("discovery", url.as_str()),
        ("discovery-srv", "nodomain.invalid"),
    ];
    for flags in [malformed, wrong] {
        cluster.kill(0);
        let mut command = cluster.command(0);
        for (flag, value) in &flags {
            command.arg(format!("-{flag}={value}"));
        }
        cluster.start_with(0, command);
        cluster.await_ready();
        assert_eq!(cluster.get_quorum(0, "/kept").ok().at("/node/value"), "yes");
        let log = cluster.process(0).log();
        let dir = cluster.data_dir(0).display().to_string();
        for (flag, _) in &flags {
            let line = match *flag {
                "discovery" => format!(
                    "discovery token ignored since a cluster has already been initialized. Valid \
                     log found at {dir}"
                ),
                flag => {
                    format!("-{flag} is ignored: the data directory {dir} already holds a member")
                }
            };
            assert_eq!(log.matches(&line).count(), 1, "{line} in {log}");
        }
    }
    assert!(service.accept().is_err(), "the discovery service was asked");
}

/// The name is published again at each start. IDs do not depend on it.
#[test]
fn member_can_be_renamed_at_restart() {
    let mut cluster = Cluster::started(1);
    let member = |cluster: &Cluster| cluster.get(0, "/v2/members").at("/members/0");
    let before = member(&cluster);
    assert_eq!(before["name"], "infra0");
    cluster.kill(0);
    cluster.start_with_args(0, &["-name", "othername"]);
    cluster.await_ready();
    let after = member(&cluster);
    assert_eq!((&after["name"], &after["id"]), (&"othername".into(), &before["id"]));
}

#[test]
fn member_with_data_ignores_the_proxy_flag() {
    let mut cluster = Cluster::started(1);
    cluster.put(0, "/kept", "yes");
    cluster.kill(0);
    cluster.start_with_args(0, &["-proxy", "on"]);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/kept").ok().at("/node/value"), "yes");
    assert_eq!(cluster.process(0).log().matches("-proxy is ignored: ").count(), 1);
}

/// Settings can also come from the environment. As in etcd's Clustering Guide, the bootstrap
/// variables are still set at later starts.
#[test]
fn environment_variables_apply_unless_a_flag_overrides_them() {
    let mut cluster = Cluster::new(1);
    let mut command = cluster.command(0);
    command
        .env("ETCD_INITIAL_CLUSTER", cluster.initial_cluster())
        .env("ETCD_INITIAL_CLUSTER_STATE", "new")
        .env("ETCD_NAME", "another")
        .env("ETCD_NO_SUCH_VARIABLE", "1");
    cluster.start_with(0, command);
    cluster.await_ready();
    let log = cluster.process(0).log();
    assert_eq!(log.matches("ETCD_NAME is ignored: the flag -name is given").count(), 1, "{log}");
    assert_eq!(log.matches("ETCD_NO_SUCH_VARIABLE").count(), 1, "{log}");
    cluster.kill(0);
    let mut command = cluster.command(0);
    command.env("ETCD_INITIAL_CLUSTER", "%%%").env("ETCD_INITIAL_CLUSTER_STATE", "%%%");
    cluster.start_with(0, command);
    cluster.await_ready();
}

/// Covers the four etcd 0.4 flags in the guide's table that still have an effect.
#[test]
fn etcd_0_4_flags_create_the_same_member() {
    let cluster = Cluster::new(1);
    let first_member = |cluster: &Cluster| {
        let members = cluster.get(0, "/v2/members").ok();
        members.at("/members/0")
    };
    let address = |url: String| url.trim_start_matches("http://").to_owned();
    let peer = address(cluster.peer_url(0));
    let client = address(cluster.url(0, ""));
    let mut old = clean_command(QUORATE);
    old.args(["-name", "infra0", "-data-dir"]).arg(cluster.data_dir(0));
    old.args(["-peer-addr", &peer, "-addr", &client]);
    old.args(["-peer-bind-addr", &peer, "-bind-addr", &client, "-snapshot", "-v=true"]);
    let mut cluster = cluster;
    cluster.start_with(0, old);
    cluster.await_ready();
    let log = cluster.process(0).log();
    assert!(log.contains("flag \"-snapshot\" is no longer supported - ignoring."), "{log}");
    let member = first_member(&cluster);
    assert_eq!(member["peerURLs"][0], cluster.peer_url(0));
    assert_eq!(member["clientURLs"][0], cluster.url(0, ""));
    // The flags of etcd 2.0 create the same member.
    cluster.kill(0);
    fs::remove_dir_all(cluster.data_dir(0)).expect("the directory is removed");
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(first_member(&cluster), member);
}

/// A member must not start empty by mistake if etcd has left data under the same name.
#[test]
fn default_data_dir_is_refused_next_to_etcd_data() {
    let cluster = Cluster::new(1);
    let cwd = cluster.dir().join("here");
    let etcd_wal = cwd.join("infra0.etcd/member/wal/0.wal");
    fs::create_dir_all(etcd_wal.parent().expect("a directory")).expect("a directory is created");
    fs::write(&etcd_wal, "precious").expect("a file is written");
    let before = dir_contents(&cwd);
    let start = |data_dir: Option<&Path>| {
        let mut command = clean_command(QUORATE);
        let peer = cluster.peer_url(0);
        let client = cluster.url(0, "");
        command.args(["-name", "infra0", "-listen-peer-urls", &peer]);
        command.args(["-initial-advertise-peer-urls", &peer]);
        command.args(["-listen-client-urls", &client, "-advertise-client-urls", &client]);
        if let Some(dir) = data_dir {
            command.arg("-data-dir").arg(dir);
        }
        command.current_dir(&cwd);
        crate::support::process::Process::start(command, &cluster.dir().join("log"))
    };
    let mut refused = start(None);
    let exit = ProcessExit { status: refused.wait().code(), output: refused.log() };
    exit.assert_refused(
        1,
        "-data-dir is not set: the default infra0.quorate is empty, but there is etcd data in \
         infra0.etcd",
    );
    assert!(exit.hints()[0].ends_with("-migrate-from-etcd -data-dir infra0.etcd"), "{exit:?}");
    assert!(exit.hints()[2].contains("-data-dir infra0.quorate"), "{exit:?}");
    assert!(dir_contents(&cwd) == before, "a refused start changed the files");
    let _chosen = start(Some(Path::new("infra0.quorate")));
    crate::support::wait::wait_until("the member responds", || {
        cluster
            .client
            .get(&cluster.url(0, "/v2/keys/"))
            .is_ok_and(|response| response.status == 200)
    });
}
