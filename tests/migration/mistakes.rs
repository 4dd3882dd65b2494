//! Tests that a step of a migration can be skipped, repeated or done on the wrong machine, and that
//! the printed remedies lead to a healthy cluster with its data.
//!
//! Except for downgrades, the tests pass too if `QUORATE_ETCD_3_5` names a later etcd.

use std::fs;
use std::process::Command;

use serde_json::json;

use super::restores::{etcd_restore, save};
use crate::membership::join::join_command;
use crate::support::backup::{backup_command, restore_command};
use crate::support::cluster::{Cluster, clean_command, dir_contents, name};
use crate::support::mixed::{Kind, MixedCluster};
use crate::support::refusal::{
    exec_command, is_absent, printed, printed_command, run, shell_command, succeed,
};
use crate::support::v3_client::base64;
use crate::support::wait::{wait_for, wait_until};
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

fn status_and_text(command: &mut Command) -> (Option<i32>, String) {
    let output = command.output().expect("the command starts");
    let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
    (output.status.code(), text)
}

/// Like [`expect`], but retries after another failure, which an election or a timeout can cause.
fn eventually(command: &mut Command, status: i32, part: &str) -> String {
    wait_for(&format!("{command:?} prints {part}"), || {
        let (code, text) = status_and_text(command);
        println!("{text}");
        assert!(status == 0 || code != Some(0), "{command:?} has succeeded");
        (code == Some(status) && text.contains(part)).then_some(text)
    })
}

/// Runs a command, checks its exit status and a part of its output, and returns the output.
fn expect(command: &mut Command, status: i32, part: &str) -> String {
    let (code, text) = status_and_text(command);
    assert!(code == Some(status) && text.contains(part), "{command:?}: {text}");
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
    eventually(command, 0, "Next step: ").lines().last().unwrap_or_default().to_owned()
}

fn start_printed(mixed: &mut MixedCluster, slot: usize, line: &str) {
    // A joining etcd exits if a peer has not applied its addition yet.
    mixed.await_all();
    mixed.cluster.start_with(slot, exec_command(line));
    assert_healthy(mixed);
}

/// A printed command of the client. Unless it names an endpoint, it uses the first member.
fn client(mixed: &MixedCluster, line: &str) -> Command {
    let mut command = exec_command(line);
    command.envs((!line.contains("--endpoints")).then(|| ("ETCDCTL_ENDPOINTS", mixed.url(0))));
    command
}

/// Repeats a command until it has added, promoted or removed a member. It may do so and time out.
fn change_members(mixed: &MixedCluster, line: &str) {
    let counts = || {
        let request = json!({"linearizable": true});
        let list = wait_for("a list", || mixed.try_call(0, "cluster/member/list", &request).ok());
        ["peerURLs", "\"isLearner\":true"].map(|text| list.to_string().matches(text).count())
    };
    let before = counts();
    wait_until(line, || {
        println!("{:?}", status_and_text(&mut client(mixed, line)));
        counts() != before
    });
}

/// Repeats a command of `quorate downgrade` until etcd refuses it as `done`. etcd 3.5 sends no
/// response to one that succeeds.
fn downgrade(mixed: &MixedCluster, line: &str, done: &str) {
    let mut command = client(mixed, line);
    command.arg("--command-timeout=1s");
    wait_until(line, || status_and_text(&mut command).1.contains(done));
}

fn delete_data(mixed: &MixedCluster, slot: usize) {
    fs::remove_dir_all(mixed.cluster.data_dir(slot)).expect("the directory is deleted");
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
    eventually(&mut client(&mixed, printed_command(&output, "alarm disarm")), 0, "");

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
    start_quorate(&mut mixed, 3, &[FLAG, printed(&output, "anyway")]);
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
    change_members(&mixed, printed_command(&output, "member promote"));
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
        delete_data(mixed, slot);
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
        mixed.await_all();
        let mut command = exec_command(line);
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
    let running = eventually(&mut back_with_flags(&mixed, 0), 3, "Quorate still runs there");
    let mut too_old = migrate(&mixed, "back", 1);
    too_old.arg("--").arg(etcd::server()).args(mixed.command(0, Kind::Etcd).get_args());
    eventually(&mut too_old, 3, "has version 3.4");
    for dir in [1, 3].map(|slot| mixed.cluster.data_dir(slot)) {
        eventually(
            back_with_flags(&mixed, 0).arg("--data-dir").arg(dir),
            3,
            "on the member's machine",
        );
    }
    assert_eq!([0, 1, 2].map(|slot| mixed.id(slot)), ids);

    stop(&mut mixed, 0);
    let mut command =
        exec_command(&format!("quorate migrate back {} --", printed(&running, "again with")));
    command.arg(etcd::server_3(5)).args(mixed.command(0, Kind::Etcd).get_args());
    let line = next_step(command.arg("--quota-backend-bytes=200000"));
    assert_eq!(next_step(&mut command), line);
    eventually(&mut back_with_flags(&mixed, 1), 3, "was added, but has not started");
    start_printed(&mut mixed, 0, &line);
    eventually(&mut command, 0, "Nothing to do");

    // As after a run that was interrupted.
    stop(&mut mixed, 1);
    change_members(&mixed, "quorate member remove infra1");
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

    eventually(migrate(&mixed, "back", 1).args(["--manifest", &manifest]), 3, "etcd.yaml.orig");
    stop(&mut mixed, 0);
    shell(&next_step(migrate(&mixed, "back", 1).arg(format!("--manifest={manifest}.orig"))), 0);
    start_printed(&mut mixed, 0, &shell(&read, 0));
}

#[test]
#[ignore = "needs etcd 3.5"]
fn quorate_restore_of_a_backup_or_a_snapshot_keeps_the_way_back() {
    let mut mixed = start(3, &[]);
    let snapshot = save(&etcd::server_3(5).with_file_name("etcdctl"), &mixed.cluster, "");
    mixed.take_over(0);
    mixed.await_all();
    let backup = mixed.cluster.dir().join("backup");
    eventually(&mut backup_command(&binary(), &mixed.url(0), &backup), 0, "");
    let other = Cluster::new(1);
    expect(&mut restore_command(&other, 0, &snapshot), 0, "refuses etcd members");
    for (file, flag) in [(backup, None), (snapshot, Some(FLAG))] {
        mixed.cluster.kill_all();
        for slot in 0..3 {
            delete_data(&mixed, slot);
            expect(restore_command(&mixed.cluster, slot, &file).args(flag), 0, "to etcd is open");
            start_quorate(&mut mixed, slot, &[]);
        }
        mixed.await_all();
        stop(&mut mixed, 0);
        let line = next_step(&mut back_with_flags(&mixed, 0));
        start_printed(&mut mixed, 0, &line);
    }
}

#[test]
fn restore_refuses_to_open_a_way_back_that_was_closed() {
    let (old, new) = (Cluster::started(1), Cluster::new(1));
    let file = old.dir().join("backup");
    eventually(&mut backup_command(&binary(), &old.url(0, ""), &file), 0, "");
    expect(restore_command(&new, 0, &file).arg(FLAG), 1, "omit that flag");
    succeed(&mut restore_command(&new, 0, &file));
}

#[test]
#[ignore = "needs etcd 3.5"]
fn member_of_3_5_that_stops_during_a_downgrade_is_replaced() {
    let mut mixed = start(3, &["--strict-reconfig-check=false"]);
    downgrade(&mixed, "quorate downgrade enable 3.4", "in progress");
    let check = eventually(&mut migrate(&mixed, "check", 0), 3, "a downgrade of etcd");
    mixed.await_all();
    stop(&mut mixed, 2);
    let output = refused(&mixed, 2, &[FLAG], "a downgrade of the cluster");
    let cancel = printed_command(&output, "downgrade cancel");
    assert_eq!(printed_command(&check, "downgrade cancel"), cancel);
    downgrade(&mixed, cancel, "no inflight downgrade");
    delete_data(&mixed, 2);
    let line = printed_command(&output, "join").replace("CLIENT_URL", &mixed.url(0));
    let mut command = exec_command(&line);
    command.args(mixed.command(2, Kind::Etcd).get_args());
    mixed.cluster.start_with(2, command);
    assert_healthy(&mut mixed);
}

#[test]
#[ignore = "needs etcd 3.6"]
fn takeover_of_3_6_succeeds_once_the_downgrade_is_canceled() {
    let mut mixed = MixedCluster::start(&etcd::server_3(6), 1, &[]);
    mixed.call(0, "kv/put", &json!({"key": base64("kept")}));
    succeed(&mut client(&mixed, "quorate downgrade enable 3.5"));
    mixed.cluster.terminate(0);
    let output = refused(&mixed, 0, &[FLAG], "a downgrade of the cluster");
    mixed.restart(0);
    mixed.await_all();
    succeed(&mut client(&mixed, printed_command(&output, "downgrade cancel")));
    mixed.take_over(0);
    assert_healthy(&mut mixed);
}

#[test]
#[ignore = "needs etcd 3.6"]
fn database_that_lacks_a_membership_change_is_restored_as_printed() {
    let mut mixed = MixedCluster::start(&etcd::server_3(6), 1, &[]);
    mixed.call(0, "kv/put", &json!({"key": base64("kept")}));
    mixed.call(0, "maintenance/defragment", &json!({}));
    let database = mixed.cluster.member_file(0, "snap/db");
    let before = fs::read(&database).expect("there is a database");
    let learner = json!({"peerURLs": [mixed.cluster.peer_url(1)], "isLearner": true});
    mixed.call(0, "cluster/member/add", &learner);
    mixed.cluster.kill(0);
    fs::write(&database, before).expect("the last commit is undone");
    let (dir, cwd) = (mixed.cluster.data_dir(0), mixed.cluster.dir());
    fs::rename(&dir, cwd.join("DIR")).expect("the directory is moved");
    let mut import = exec_command("quorate import -from DIR -data-dir new");
    let output = expect(import.current_dir(cwd), 1, "changes the members");
    let mut restore = exec_command(printed_command(&output, "restore"));
    restore.args(["-name", &name(0), "-initial-advertise-peer-urls", &mixed.cluster.peer_url(0)]);
    succeed(restore.arg("-data-dir").arg(dir).current_dir(cwd));
    start_quorate(&mut mixed, 0, &[]);
    assert_healthy(&mut mixed);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn printed_commands_remove_learners_and_a_member_without_data() {
    let mut mixed = start(3, &["--strict-reconfig-check=false"]);
    let add = format!("quorate member add new --learner --peer-urls {}", mixed.cluster.peer_url(3));
    change_members(&mixed, &add);
    let output = eventually(&mut migrate(&mixed, "check", 0), 3, "is a learner");
    change_members(&mixed, printed_command(&output, "member remove"));
    eventually(&mut client(&mixed, printed_command(&output, "migrate check")), 0, "can move");

    let learner = mixed.add_learner(Kind::Quorate);
    mixed.call(learner, "maintenance/status", &json!({}));
    let output = eventually(&mut back_with_flags(&mixed, learner), 3, "is a learner");
    mixed.cluster.kill(learner);
    change_members(&mixed, printed_command(&output, "member remove"));

    stop(&mut mixed, 2);
    delete_data(&mixed, 2);
    let mut join = join_command(&mixed.cluster, 2, &mixed.url(0));
    let output = eventually(&mut join, 1, "has already been bootstrapped");
    change_members(&mixed, printed_command(&output, "member remove"));
    mixed.await_all();
    mixed.cluster.start_with(2, join);
    assert_healthy(&mut mixed);
}

#[test]
#[ignore = "needs etcd 3.5"]
fn single_member_follows_the_next_steps_until_etcd_is_a_voter_again() {
    let mut mixed = start(1, &["--strict-reconfig-check=false"]);
    let output = eventually(&mut migrate(&mixed, "check", 0), 0, "The store of 1 key will");
    assert!(output.contains("only quorate join avoids downtime"), "{output}");
    mixed.take_over(0);
    let alarm = json!({"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"});
    mixed.call(0, "maintenance/alarm", &alarm);
    let output = wait_for("the status names the alarm", || {
        let (_, text) = status_and_text(&mut client(&mixed, "quorate status"));
        text.contains("Next step: free space").then_some(text)
    });
    eventually(&mut client(&mixed, printed_command(&output, "quorate alarm disarm")), 0, "");

    let mut back = migrate(&mixed, "back", 0);
    let output = eventually(back.arg(config_file(&mixed, 0)), 3, "needs two other voters");
    let add = printed_command(&output, "member add").replace("NAME", &name(1));
    change_members(&mixed, &add.replace("PEER_URL", &mixed.cluster.peer_url(1)));
    mixed.add_learner(Kind::Etcd);
    let output = eventually(&mut migrate(&mixed, "check", 0), 0, "member promote");
    change_members(&mixed, printed_command(&output, "member promote"));
    assert_healthy(&mut mixed);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn commands_for_etcd_3_4_work_once_their_placeholders_are_filled_in() {
    for (status, words) in [(0, "join -endpoints"), (3, "import -from")] {
        let mut cluster = Cluster::new(2).with_initial(&[0]).with_etcd(&etcd::server(), &[0]);
        cluster.start(0);
        cluster.await_ready();
        cluster.put(0, "/kept", "yes");
        let has_v3_data = status != 0;
        let client =
            |line| exec_command(&format!("quorate {line} --endpoints={}", cluster.url(0, "")));
        if has_v3_data {
            eventually(&mut client("put a b"), 0, "");
        }
        let output = eventually(&mut client("migrate check"), status, words);
        let line = printed_command(&output, words)
            .replace("NAME", &name(1))
            .replace("ETCD_URL", &cluster.url(0, ""))
            .replace("PEER_URL", &cluster.peer_url(1))
            .replace("CLIENT_URL", &cluster.url(1, ""))
            .replace("ETCD_DATA_DIR", &cluster.data_dir(0).to_string_lossy());
        let mut command = exec_command(&line);
        command.current_dir(cluster.dir());
        if has_v3_data {
            cluster.terminate(0);
            succeed(&mut command);
            command = cluster.command(0);
            command.arg("-data-dir").arg(cluster.dir().join("NEW_DATA_DIR"));
        }
        let member = usize::from(!has_v3_data);
        cluster.start_with(member, command);
        cluster.await_ready();
        assert_eq!(cluster.get_quorum(member, "/kept").at("/node/value"), "yes");
    }
}
