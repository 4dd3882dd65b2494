//! Tests that a step of a migration can be skipped, repeated or done on the wrong machine, and that
//! the printed remedies lead to a healthy cluster with its data.
//!
//! The tests pass too if `QUORATE_ETCD_3_5` names a later etcd.

use std::fs;
use std::process::Command;

use serde_json::json;

use super::restores::{etcd_restore, save};
use crate::support::cluster::{Cluster, clean_command, dir_contents, name};
use crate::support::mixed::{Kind, MixedCluster};
use crate::support::refusal::{is_absent, printed, run, shell_command};
use crate::support::v3_client::base64;
use crate::support::wait::wait_until;
use crate::support::{binary, etcd, kubernetes, layout};

const FLAG: &str = "-migrate-from-etcd";

fn start(size: usize, flags: &[&str]) -> MixedCluster {
    let cluster = Cluster::new(size + 1).with_initial(&Vec::from_iter(0..size)).with_flags(flags);
    let mut mixed = MixedCluster::start_on(cluster, &etcd::server_3(5));
    mixed.call(0, "kv/put", &json!({"key": base64("kept")}));
    mixed.await_all();
    mixed
}

fn assert_healthy(mixed: &mut MixedCluster) {
    for slot in mixed.running() {
        mixed.call(slot, "kv/put", &json!({"key": base64("later")}));
        assert_eq!(mixed.call(slot, "kv/range", &json!({"key": base64("kept")}))["count"], "1");
    }
    mixed.assert_equal();
}

/// Quorate with etcd's settings, and with more `flags`.
fn quorate(mixed: &MixedCluster, slot: usize, flags: &[&str]) -> Command {
    let mut command = mixed.command(slot, Kind::Quorate);
    command.args(flags);
    command
}

fn start_quorate(mixed: &mut MixedCluster, slot: usize, flags: &[&str]) {
    let command = quorate(mixed, slot, flags);
    mixed.cluster.start_with(slot, command);
}

/// Runs a command, checks its exit status and a part of its output, and returns the output.
fn expect(command: &mut Command, status: i32, part: &str) -> String {
    let output = command.output().expect("the command starts");
    let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
    assert!(output.status.code() == Some(status) && text.contains(part), "{command:?}: {text}");
    text
}

/// Checks that a start is refused and changes nothing. Returns its output.
fn refused(mixed: &MixedCluster, slot: usize, flags: &[&str], cause: &str) -> String {
    let before = dir_contents(&mixed.cluster.data_dir(slot));
    let exit = run(quorate(mixed, slot, flags));
    assert!(exit.status == Some(1) && exit.output.contains(cause), "{exit:?}");
    assert!(dir_contents(&mixed.cluster.data_dir(slot)) == before, "{cause}: a file has changed");
    exit.output
}

/// The settings of a member, as names and values.
fn settings(mixed: &MixedCluster, slot: usize) -> Vec<(String, String)> {
    let command = mixed.command(slot, Kind::Etcd);
    let mut words = command.get_args().filter_map(|word| word.to_str());
    let mut pairs = Vec::new();
    while let Some(word) = words.next().map(|word| word.trim_start_matches('-')) {
        let pair = word.split_once('=').or_else(|| Some((word, words.next()?)));
        pairs.extend(pair.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    pairs
}

/// Writes the settings of a member to a file, and returns the flag that names it.
fn config_file(mixed: &MixedCluster, slot: usize) -> String {
    let path = mixed.cluster.dir().join("etcd.yml");
    let lines = settings(mixed, slot).into_iter().map(|(name, value)| name + ": " + &value + "\n");
    fs::write(&path, lines.collect::<String>()).expect("the file is written");
    format!("--config-file={}", path.display())
}

/// `quorate migrate` through the member in the slot `via`.
fn migrate(mixed: &MixedCluster, step: &str, via: usize) -> Command {
    let mut command = clean_command(binary());
    command.args(["migrate", step, "--endpoints", &mixed.url(via)]);
    command
}

fn back(mixed: &MixedCluster, slot: usize) -> Command {
    let mut command = migrate(mixed, "back", (slot + 1) % 3);
    command.arg("--").arg(etcd::server_3(5));
    command
}

fn back_with_flags(mixed: &MixedCluster, slot: usize) -> Command {
    let mut command = back(mixed, slot);
    command.args(mixed.command(slot, Kind::Etcd).get_args());
    command
}

/// Runs `quorate migrate`, and returns the command of its next step.
fn next_step(command: &mut Command) -> String {
    expect(command, 0, "Next step: ").lines().last().unwrap_or_default().to_owned()
}

fn start_printed(mixed: &mut MixedCluster, slot: usize, line: &str) {
    mixed.cluster.start_with(slot, shell_command(&format!("exec {line}")));
    assert_healthy(mixed);
}

/// Runs the command that is to follow a restart of etcd. Returns whether it has succeeded.
fn run_printed_etcdctl(mixed: &MixedCluster, output: &str) -> bool {
    let mut command = shell_command(printed(output, "start etcd again"));
    command.env("PATH", format!("{}:/bin", etcd::server_3(5).with_file_name("").display()));
    command.env("ETCDCTL_ENDPOINTS", mixed.url(0)).output().is_ok_and(|it| it.status.success())
}

fn stop(mixed: &mut MixedCluster, slot: usize) {
    mixed.cluster.terminate(slot);
    mixed.await_all();
}

#[test]
fn takeover_without_data_forms_no_cluster() {
    let cluster = Cluster::new(1);
    let dir = cluster.data_dir(0);
    for state in ["new", "auto"] {
        let mut command = cluster.command(0);
        command.args([FLAG, "-initial-cluster-state", state]);
        run(command)
            .assert_refused(1, &format!("{FLAG}: there is no data of etcd in {}", dir.display()));
        assert!(is_absent(&dir));
    }
}

#[test]
#[ignore = "needs etcd 3.5"]
fn forgotten_flag_and_import_of_one_member_lead_to_the_takeover() {
    let mut mixed = start(3, &[]);
    stop(&mut mixed, 2);
    let first = refused(&mixed, 2, &[], "was written by etcd");
    assert!(first.find(FLAG) < first.find("quorate import"), "{first}");
    for status in [0, 1] {
        expect(&mut shell_command(printed(&first, "quorate import")), status, "");
    }
    let second = expect(&mut quorate(&mixed, 2, &[]), 1, "this member was imported, but");
    for _ in 0..2 {
        expect(&mut shell_command(printed(&second, "put that directory back")), 0, "");
    }
    start_quorate(&mut mixed, 2, &[printed(&first, "this member's place")]);
    assert_healthy(&mut mixed);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn both_remedies_for_the_default_directory_keep_the_data() {
    let mut mixed = start(1, &[]);
    mixed.cluster.terminate(0);
    let cwd = mixed.cluster.dir().to_owned();
    fs::rename(mixed.cluster.data_dir(0), cwd.join("infra0.etcd")).expect("the directory is moved");
    let [mut refused, imported, mut taken_over] = [(); 3].map(|()| {
        let mut command = quorate(&mixed, 0, &["-data-dir="]);
        command.current_dir(&cwd);
        command
    });
    let output = expect(&mut refused, 1, "there is etcd data in infra0.etcd");
    expect(shell_command(printed(&output, "quorate import")).current_dir(&cwd), 0, "");
    taken_over.args(printed(&output, "this member's place").split(' '));
    for command in [imported, taken_over] {
        mixed.cluster.start_with(0, command);
        assert_healthy(&mut mixed);
        mixed.cluster.terminate(0);
    }
}

#[test]
#[ignore = "needs etcd 3.5"]
fn alarm_and_small_quota_are_refused_until_their_remedies_are_followed() {
    let mut mixed = start(1, &["--quota-backend-bytes=400000"]);
    let explain = |mixed: &MixedCluster, status, part| {
        let mut command = clean_command(binary());
        expect(command.arg("explain").args(quorate(mixed, 0, &[FLAG]).get_args()), status, part)
    };
    let output = explain(&mixed, 0, "would take over etcd's data, once etcd is stopped");
    assert!(output.lines().count() < 20, "{output}");

    mixed.call(
        0,
        "maintenance/alarm",
        &json!({"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"}),
    );
    mixed.cluster.terminate(0);
    let output = refused(&mixed, 0, &[FLAG], "the alarm NOSPACE is raised");
    mixed.restart(0);
    mixed.await_all();
    assert!(run_printed_etcdctl(&mixed, &output), "{output}");

    for batch in 0..25 {
        let put = |key| json!({"requestPut": {"key": base64(&format!("{batch}/{key}"))}});
        mixed.call(0, "kv/txn", &json!({"success": Vec::from_iter((0..125).map(put))}));
    }
    // This commits the database.
    mixed.call(0, "maintenance/defragment", &json!({}));
    explain(&mixed, 1, "leaves no room in the quota");
    mixed.cluster.terminate(0);
    let output = refused(&mixed, 0, &[FLAG], "leaves no room in the quota");
    start_quorate(&mut mixed, 0, &[FLAG, printed(&output, "raise this member's quota")]);
    assert_healthy(&mut mixed);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn unreachable_member_blocks_a_takeover_unless_the_quorum_needs_it() {
    let mut mixed = start(5, &[]);
    stop(&mut mixed, 4);
    stop(&mut mixed, 3);
    let output = refused(&mixed, 3, &[FLAG], "member infra4 is unreachable");
    start_quorate(&mut mixed, 3, &[FLAG, printed(&output, "in spite of this")]);
    mixed.await_all();
    stop(&mut mixed, 2);
    mixed.take_over(1);
    assert_healthy(&mut mixed);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn learner_blocks_the_first_takeover_until_it_is_promoted() {
    let mut mixed = start(3, &[]);
    let learner = mixed.add_learner(Kind::Etcd);
    mixed.call(learner, "maintenance/status", &json!({}));
    mixed.cluster.terminate(1);
    let output = refused(&mixed, 1, &[FLAG], "is a learner");
    mixed.restart(1);
    wait_until("the learner is promoted", || run_printed_etcdctl(&mixed, &output));
    mixed.await_all();
    mixed.take_over(1);
    assert_healthy(&mut mixed);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn restore_during_a_migration_keeps_the_way_back() {
    let mut mixed = start(3, &[]);
    let tool = |name| etcd::server_3(5).with_file_name(name);
    mixed.take_over(0);
    mixed.await_all();
    let file = save(&tool("etcdctl"), &mixed.cluster, "");
    mixed.cluster.kill_all();
    let restore = |mixed: &MixedCluster, slot, file| {
        fs::remove_dir_all(mixed.cluster.data_dir(slot)).expect("the directory is deleted");
        etcd_restore(&tool("etcdutl"), &mixed.cluster, slot, file, &[]);
    };
    for slot in [0, 1] {
        restore(&mixed, slot, &file);
        mixed.restart(slot);
    }
    assert_healthy(&mut mixed);

    let mut other = MixedCluster::start(&etcd::server_3(5), 1, &[]);
    other.call(0, "kv/put", &json!({"key": base64("other")}));
    let wrong_file = save(&tool("etcdctl"), &other.cluster, "");
    restore(&mixed, 2, &wrong_file);
    refused(&mixed, 2, &[FLAG], "the members have different data at revision 2");

    restore(&mixed, 2, &file);
    let output = refused(&mixed, 2, &[], "of the restored cluster runs etcd");
    start_quorate(&mut mixed, 2, &[printed(&output, "was restored too")]);
    assert_healthy(&mut mixed);
    stop(&mut mixed, 0);
    layout::make_legacy(&mixed.cluster.data_dir(0));
    let line = next_step(&mut back_with_flags(&mixed, 0));
    start_printed(&mut mixed, 0, &line);
}

#[test]
#[ignore = "needs etcd 3.5, etcd 3.4"]
fn members_with_flags_variables_and_a_file_move_and_return() {
    let mut mixed = start(3, &[]);
    let file = config_file(&mixed, 1);
    let line = next_step(migrate(&mixed, "check", 0).arg(&file));
    stop(&mut mixed, 1);
    start_printed(&mut mixed, 1, &line);
    let variable = |(name, value): (String, _)| {
        (format!("ETCD_{}", name.to_uppercase().replace('-', "_")), value)
    };
    let variables: Vec<_> = settings(&mixed, 2).into_iter().map(variable).collect();
    let start_with_variables = |mixed: &mut MixedCluster, line: &str| {
        let mut command = shell_command(&format!("exec {line}"));
        command.envs(variables.clone());
        mixed.cluster.start_with(2, command);
        assert_healthy(mixed);
    };
    stop(&mut mixed, 2);
    start_with_variables(&mut mixed, &format!("quorate {FLAG}"));
    mixed.take_over(0);
    mixed.call(0, "kv/put", &json!({"key": "AQ==", "value": base64(&"v".repeat(300_000))}));
    assert_eq!(
        mixed.cluster.metric(0, "quorate_migration_etcd_quota_bytes"),
        Some(2_147_483_648.0)
    );

    let ids = [0, 1, 2].map(|slot| mixed.id(slot));
    expect(&mut back_with_flags(&mixed, 0), 3, "Quorate still runs there");
    let mut too_old = migrate(&mixed, "back", 1);
    too_old.arg("--").arg(etcd::server()).args(mixed.command(0, Kind::Etcd).get_args());
    expect(&mut too_old, 3, "has version 3.4");
    for dir in [1, 3].map(|slot| mixed.cluster.data_dir(slot)) {
        expect(back_with_flags(&mixed, 0).arg("--data-dir").arg(dir), 3, "on the member's machine");
    }
    assert_eq!([0, 1, 2].map(|slot| mixed.id(slot)), ids);

    stop(&mut mixed, 0);
    let mut command = back_with_flags(&mixed, 0);
    let line = next_step(command.arg("--quota-backend-bytes=200000"));
    assert_eq!(next_step(&mut command), line);
    expect(&mut back_with_flags(&mixed, 1), 3, "was added, but has not started");
    start_printed(&mut mixed, 0, &line);
    expect(&mut command, 0, "Nothing to do");

    // As after a run that was interrupted.
    stop(&mut mixed, 1);
    mixed.call(2, "cluster/member/remove", &json!({"ID": ids[1]}));
    let line = next_step(back(&mixed, 1).arg(&file));
    start_printed(&mut mixed, 1, &line);

    stop(&mut mixed, 2);
    let line = next_step(back(&mixed, 2).envs(variables.clone()));
    start_with_variables(&mut mixed, &line);
}

#[test]
#[ignore = "needs etcd 3.5, Kubernetes"]
fn printed_patches_move_a_pod_and_return_it() {
    let mut mixed = start(3, &[]);
    let home = mixed.cluster.dir().to_owned();
    let manifest = home.join("etcd.yaml").display().to_string();
    let mut words = vec![etcd::server_3(5).display().to_string()];
    words.extend(settings(&mixed, 0).iter().map(|(name, value)| format!("--{name}={value}")));
    let spec = json!({"containers": [{"name": "etcd", "image": "etcd", "command": words}]});
    let pod =
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name(0)}, "spec": spec});
    fs::write(&manifest, format!("{pod:#}")).expect("the manifest is written");
    let tools = kubernetes::releases().pop().expect("there is a release");
    let shell = |line: &str, status| {
        let line = line.replace("/etc/kubernetes/manifests/etcd.yaml", &manifest);
        let mut command = shell_command(&format!("PATH={}:$PATH; {line}", tools.display()));
        expect(command.env("HOME", &home), status, "")
    };
    let read = format!("kubectl patch --local -f {manifest} -p {{}} -o jsonpath={{..command[*]}}");

    let patch = next_step(migrate(&mixed, "check", 1).args(["--manifest", &manifest]));
    shell(&patch, 0);
    shell(&patch, 1);
    stop(&mut mixed, 0);
    start_printed(&mut mixed, 0, &shell(&read, 0));

    expect(migrate(&mixed, "back", 1).args(["--manifest", &manifest]), 3, "etcd.yaml.orig");
    stop(&mut mixed, 0);
    shell(&next_step(migrate(&mixed, "back", 1).arg(format!("--manifest={manifest}.orig"))), 0);
    start_printed(&mut mixed, 0, &shell(&read, 0));
}
