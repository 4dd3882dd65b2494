//! Tests that `quorate explain` predicts what a start does, and changes no files.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;

use crate::security::v3_users::enable_auth;
use crate::support::QUORATE;
use crate::support::address::unique_address;
use crate::support::cluster::copy_dir;
use crate::support::cluster::{Cluster, clean_command, dir_contents};
use crate::support::membership::{id_of, join, list_members, remove};
use crate::support::process::Process;
use crate::support::refusal::{explained_refusal, refusal_lines, run_explain, succeed};
use crate::support::rng::SplitMix64;
use crate::support::wait::{wait_for, wait_until};

/// The kinds of content that the data directory can have.
const DIRECTORIES: [&str; 7] =
    ["nothing", "a member", "a proxy", "etcd's data", "another program's", "a file", "an identity"];

/// Flags that change the outcome of a start. `HOST` stands for the address of the test.
const FLAGS: [&[&str]; 17] = [
    &[],
    &["-initial-cluster", "other=http://HOST:2380"],
    &["-initial-cluster", "infra0=http://HOST:2380,infra1=http://HOST:2380"],
    &["-initial-cluster", "infra0=http://HOST:2380,infra1=http://HOST:1"],
    &["-initial-cluster", "infra0=HOST:2380"],
    &["-initial-cluster-state", "existing"],
    &["-initial-cluster-state", "exsiting"],
    &["-initial-advertise-peer-urls", "http://HOST:9999"],
    &["-discovery", "http://HOST:1/v2/keys/discovery/token"],
    &["-discovery", "http://HOST:1/token", "-initial-cluster", "infra0=http://HOST:2380"],
    &["-force-new-cluster"],
    &["-proxy", "on"],
    &["-listen-client-urls", "https://HOST:2379"],
    &["-listen-client-urls", "http://192.0.2.1:2379"],
    &["-cert-file", "/absent.pem", "-key-file", "/absent.key"],
    &["-election-timeout", "7", "-heartbeat-interval", "100"],
    &["-snapshot-count", "many"],
];

/// A combination of flags and data directory content.
struct StartCase {
    directory: &'static str,
    flags: Vec<String>,
}

impl StartCase {
    /// Pairs every directory with every set of flags, then adds random cases with two sets of
    /// flags.
    fn all() -> Vec<Self> {
        let mut rng = SplitMix64(2026);
        let single = DIRECTORIES.iter().flat_map(|directory| {
            FLAGS.iter().map(|flags| Self {
                directory,
                flags: flags.iter().map(ToString::to_string).collect(),
            })
        });
        let mut all: Vec<Self> = single.collect();
        for _ in 0..20 {
            let mut pick = || FLAGS[rng.below(FLAGS.len())];
            let flags = [pick(), pick()].concat().into_iter().map(str::to_owned).collect();
            all.push(Self { directory: DIRECTORIES[rng.below(DIRECTORIES.len())], flags });
        }
        all
    }

    /// Runs `quorate explain`, then the real start, and compares them. `member` is a data directory
    /// to copy.
    fn check(&self, member: &Path) {
        let label = format!("{} with {:?}", self.directory, self.flags);
        let dir = tempfile::tempdir().expect("a directory for the test");
        let data = dir.path().join("data");
        self.prepare_data_dir(&data, member);
        let host = unique_address().to_string();
        let mut command = clean_command(QUORATE);
        let urls = [2380, 2379].map(|port| format!("http://{host}:{port}"));
        command.args([
            "-name",
            "infra0",
            "-listen-peer-urls",
            &urls[0],
            "-listen-client-urls",
            &urls[1],
        ]);
        command.args([
            "-initial-advertise-peer-urls",
            &urls[0],
            "-advertise-client-urls",
            &urls[1],
        ]);
        command.arg("-data-dir").arg(&data);
        command.args(self.flags.iter().map(|flag| flag.replace("HOST", &host)));

        let before = dir_contents(dir.path());
        let report = run_explain(&command).expect("explain prints a report");
        assert_eq!(dir_contents(dir.path()), before, "{label}: explain changed the files");

        let mut start = Process::start(command, &dir.path().join("log"));
        let decision = report["decision"].as_str().expect("a word").to_owned();
        // A proxy may have to wait for the service that knows its members.
        let expected: &[&str] = match &*decision {
            "restart" | "form" | "force" => &["ready to serve client requests"],
            "register" | "wait" => &["waiting"],
            "proxy" => &["proxy: ", "waiting"],
            _ => &["quorate: "],
        };
        let has_expected = |log: &str| expected.iter().any(|text| log.contains(text));
        let log = wait_for(&format!("{label}: {decision}"), || {
            let exited = !start.is_running();
            let log = start.log();
            (exited || has_expected(&log)).then_some(log)
        });
        assert!(has_expected(&log), "{label}: {decision}, but\n{log}");
        if decision == "refuse" {
            // The message may be half written until the process has exited.
            assert!(!start.wait().success());
            assert_eq!(refusal_lines(&start.log()), explained_refusal(&report), "{label}");
        }
    }

    fn prepare_data_dir(&self, data: &Path, member: &Path) {
        let file = |name: &str| {
            let path = data.join(name);
            fs::create_dir_all(path.parent().expect("a directory"))
                .expect("a directory is created");
            fs::write(path, "precious").expect("a file is written");
        };
        match self.directory {
            "a member" => copy_dir(member, data),
            "a proxy" => file("quorate.proxy"),
            "etcd's data" => file("member/snap/db"),
            "another program's" => file("PG_VERSION"),
            "a file" => fs::write(data, "precious").expect("a file is written"),
            "an identity" => {
                fs::create_dir_all(data.join("quorate")).expect("a directory is created");
            }
            _ => {}
        }
    }
}

#[test]
#[ignore = "slow"]
fn start_does_what_explain_predicts() {
    let mut cluster = Cluster::started(1);
    cluster.put(0, "/a", "1");
    cluster.kill(0);
    let member = cluster.data_dir(0);
    let cases = StartCase::all();
    assert!(cases.len() >= 100);
    thread::scope(|scope| {
        for worker in 0..4 {
            let share = cases.iter().skip(worker).step_by(4);
            let member = &member;
            scope.spawn(move || {
                for case in share {
                    case.check(member);
                }
            });
        }
    });
}

#[test]
fn explain_describes_the_peers() {
    let mut cluster = Cluster::new(3).with_tls();
    cluster.start(0);
    cluster.start(1);
    for member in [0, 1] {
        cluster.await_log(member, "waiting to form the cluster: ");
    }
    let mut command = cluster.command(2);
    command.args(["-initial-cluster", &cluster.initial_cluster()]);
    let report = run_explain(&command).expect("explain prints a report");
    let peers = report["peers"].as_array().expect("a list");
    assert_eq!(peers.len(), 2);
    for peer in peers {
        assert_eq!(
            (&peer["isQuorate"], &peer["isForming"]),
            (&true.into(), &true.into()),
            "{peer}"
        );
        let certificate = peer["certificate"].as_str().expect("a text");
        assert!(
            certificate.contains(cluster.host()) && certificate.contains("valid until 2"),
            "{peer}"
        );
        assert_eq!(peer["cluster"], report["cluster"]);
    }
    assert_eq!(report["decision"], "form", "{report:#}");
    assert_eq!(dir_contents(&cluster.data_dir(2)), []);
}

#[test]
#[ignore = "slow"]
fn explain_reports_that_the_member_was_removed() {
    let mut cluster = Cluster::started(3);
    wait_until("all members are listed", || list_members(&cluster, 0).len() == 3);
    let mut command = cluster.command(2);
    command.args(["-initial-cluster", &cluster.initial_cluster()]);
    let hints = |command: &Command| {
        let report = run_explain(command).expect("explain prints a report");
        assert_eq!(report["decision"], "restart", "{report:#}");
        report["hints"].to_string()
    };
    cluster.terminate(2);
    assert!(!hints(&command).contains("removed"));
    let report = run_explain(&command).expect("explain prints a report");
    assert_eq!(report["peers"].as_array().map(Vec::len), Some(2), "{report:#}");
    let id = id_of(&cluster, 0, 2);
    remove(&cluster, 0, &id);
    wait_until("both members apply the removal", || {
        (0..2).all(|member| list_members(&cluster, member).len() == 2)
    });
    let hints = hints(&command);
    assert!(hints.contains("the cluster has removed this member"), "{hints}");
}

#[test]
fn explain_lists_default_settings_only_on_request() {
    let cluster = Cluster::new(1);
    let start = cluster.command(0);
    let explain = |flags: &[&str]| {
        succeed(
            clean_command(start.get_program()).arg("explain").args(flags).args(start.get_args()),
        )
    };
    let text = explain(&[]);
    assert!(text.starts_with("infra0 would form a new cluster\n"), "{text}");
    assert!(text.contains(r#"name = "infra0" (flag)"#) && !text.contains("(default)"), "{text}");
    assert!(explain(&["-all-settings"]).contains("(default)"));
    assert!(explain(&["-json"]).contains(r#""origin": "default""#));
}

#[test]
fn explain_uses_the_flags_that_a_waiting_founder_remembers() {
    let mut cluster = Cluster::new(2);
    cluster.start(0);
    cluster.await_log(0, "waiting to form the cluster: ");
    cluster.kill(0);
    let before = dir_contents(&cluster.data_dir(0));
    let report = run_explain(&cluster.command(0)).expect("explain prints a report");
    assert_eq!(report["decision"], "wait", "{report:#}");
    assert_eq!(report["peers"][0]["url"], cluster.peer_url(1), "{report:#}");
    assert!(report["settings"].to_string().contains(&cluster.peer_url(1)), "{report:#}");
    assert_eq!(dir_contents(&cluster.data_dir(0)), before);
}

const NO_RULES: [&str; 0] = [];

/// The names of the stricter rules in a report. One that is unknown ends in `?`.
fn stricter_rules(report: &serde_json::Value) -> Vec<String> {
    let rules = report["stricter"].as_array().unwrap_or_else(|| panic!("{report:#}"));
    let name = |rule: &serde_json::Value| {
        let doubt = if rule["isCertain"] == true { "" } else { "?" };
        format!("{}{doubt}", rule["name"].as_str().expect("a name"))
    };
    rules.iter().map(name).collect()
}

#[test]
fn explain_predicts_the_next_start_of_a_running_member() {
    let cluster = Cluster::new(2).with_cheap_passwords().launch();
    let explain = |flags: &[&str]| {
        run_explain(cluster.command(0).args(flags)).expect("explain prints a report")
    };
    let report = explain(&[]);
    assert_eq!(report["decision"], "restart", "{report:#}");
    assert_eq!(stricter_rules(&report), NO_RULES);
    assert_eq!(explain(&["-listen-client-urls", "http://192.0.2.1:2379"])["decision"], "refuse");
    let report = explain(&["-auto-compaction-mode=revision", "-auto-compaction-retention=1h"]);
    assert_eq!(stricter_rules(&report), ["retention-unit"]);

    cluster.put(0, "/k", "v");
    enable_auth(&cluster);
    assert_eq!(stricter_rules(&explain(&[])), ["v2-keys-need-root", "peer-secret"]);
    assert_eq!(stricter_rules(&explain(&["-enable-v2"])), ["peer-secret"]);
    // This refusal precedes the reading of the data.
    let report = explain(&["-ca-file=ca.pem"]);
    assert_eq!(report["decision"], "refuse", "{report:#}");
    assert_eq!(
        stricter_rules(&report),
        ["v2-keys-need-root?", "guest-recursion?", "peer-secret?", "learner-member-list?"]
    );
}

#[test]
fn explain_lists_a_rule_only_for_the_learner() {
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    cluster.start(0);
    cluster.await_ready();
    let body = serde_json::json!({"peerURLs": [cluster.peer_url(1)], "isLearner": true});
    cluster.post_v3(0, "cluster/member/add", &body).ok();
    join(&mut cluster, 1, &[0, 1]);
    let rules = |member, flags: &[&str]| {
        stricter_rules(&run_explain(cluster.command(member).args(flags)).expect("a report"))
    };
    wait_until("the learner's log lists it", || rules(1, &[]) == ["learner-member-list"]);
    assert_eq!(rules(1, &["-learner-serves"]), NO_RULES);
    assert_eq!(rules(0, &[]), NO_RULES);
}

#[test]
fn explain_predicts_a_start_by_join_and_adds_no_member() {
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    cluster.start(0);
    cluster.await_ready();
    for (member, decision) in [(0, "restart"), (1, "join")] {
        let start = cluster.command(member);
        let mut join = clean_command(start.get_program());
        join.args(["join", "-endpoints", &cluster.url(0, "")]).args(start.get_args());
        let report = run_explain(&join).expect("explain prints a report");
        assert_eq!(report["decision"], decision, "{report:#}");
    }
    assert_eq!(list_members(&cluster, 0).len(), 1);
}

#[test]
fn explain_lists_the_certificates_that_a_trusted_ca_requires() {
    let cluster = Cluster::new(1).with_tls().launch();
    let ca = format!("-trusted-ca-file={}", cluster.dir().join("ca.pem").display());
    let mut command = cluster.command(0);
    command.args([&ca, "-client-cert-auth=false", "-peer-client-cert-auth=false"]);
    let report = run_explain(&command).expect("explain prints a report");
    assert_eq!(stricter_rules(&report), ["client-certificates", "peer-certificates"]);
}

#[test]
fn explain_lists_the_peer_secret_for_one_ca_in_two_files_and_for_plain_peers() {
    let cluster = Cluster::new(1).with_cheap_passwords().with_tls().launch();
    let copy = cluster.dir().join("copy.pem");
    fs::copy(cluster.dir().join("ca.pem"), &copy).expect("the CA exists");
    enable_auth(&cluster);
    let report = run_explain(cluster.command(0).arg("-trusted-ca-file").arg(copy));
    assert_eq!(stricter_rules(&report.expect("a report")), ["peer-secret"]);

    let cluster = Cluster::new(1).with_tls().with_plain_peers().launch();
    let report = run_explain(&cluster.command(0));
    assert_eq!(stricter_rules(&report.expect("a report")), ["peer-secret"]);
}

#[test]
fn explain_lists_the_restrictions_that_apply_beside_a_configuration_file() {
    let cluster = Cluster::started(1);
    let [file, password] = ["config.yaml", "password"].map(|name| cluster.dir().join(name));
    let (data_dir, client, peer) = (cluster.data_dir(0), cluster.url(0, ""), cluster.peer_url(0));
    let settings = format!(
        "{{name: infra0, data-dir: {data_dir:?}, bcrypt-cost: 4,
          listen-client-urls: '{client}', advertise-client-urls: '{client}',
          listen-peer-urls: '{peer}', initial-advertise-peer-urls: '{peer}'}}"
    );
    fs::write(&file, settings).expect("the directory exists");
    fs::write(&password, "secret").expect("the directory exists");
    let explain = |flag: &str| {
        let report = run_explain(clean_command(QUORATE).arg("-config-file").arg(&file).arg(flag));
        stricter_rules(&report.expect("a report"))
    };
    assert_eq!(explain("-enable-v2=false"), ["v2-off-beside-file"]);
    assert_eq!(explain(&format!("-root-password-file={}", password.display())), ["root-password"]);
}
