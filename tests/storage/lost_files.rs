//! Tests members whose files are deleted, truncated, moved or replaced, and the printed remedies.

use std::path::PathBuf;
use std::process::Command;

use crate::support::binary;
use crate::support::cluster::{Cluster, dir_contents};
use crate::support::refusal::{ProcessExit, exec_command, printed, printed_command, run};
use crate::support::wait::wait_until;

fn wal_dir(cluster: &Cluster, member: usize) -> PathBuf {
    let mut flags = cluster.flags().iter().skip_while(|flag| *flag != "-wal-dir");
    flags.nth(1).map_or_else(|| cluster.member_file(member, "wal"), PathBuf::from)
}

/// Runs a script in which `$DATA` and `$WAL` are the directories of a member.
fn shell(cluster: &Cluster, member: usize, script: &str) {
    let mut command = Command::new("sh");
    command.args(["-euc", script]).current_dir(cluster.dir());
    command.env("DATA", cluster.data_dir(member)).env("WAL", wal_dir(cluster, member));
    assert!(command.status().expect("there is a shell").success(), "{script}");
}

fn single_member(has_wal_dir: bool) -> Cluster {
    let mut cluster = Cluster::new(1);
    if has_wal_dir {
        let dir = cluster.dir().join("log").display().to_string();
        cluster = cluster.with_flags(&["-wal-dir", &dir]);
    }
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/kept", "yes");
    cluster
}

fn assert_restarts_with_key(cluster: &mut Cluster) {
    cluster.start(0);
    cluster.await_ready();
    assert_eq!(cluster.get_quorum(0, "/kept").at("/node/value"), "yes");
}

fn assert_refused(cluster: &Cluster, member: usize, message: &str) -> ProcessExit {
    let files =
        || [cluster.data_dir(member), wal_dir(cluster, member)].map(|dir| dir_contents(&dir));
    let before = files();
    let exit = run(cluster.command(member));
    assert_eq!(exit.status, Some(1), "{exit:?}");
    for text in [message, "quorate join -replace", "quorate restore -from"] {
        assert!(exit.output.contains(text), "{text}: {exit:?}");
    }
    assert!(files() == before, "a refused start has changed the files");
    exit
}

fn back_up(cluster: &Cluster) {
    let mut command = Command::new(binary());
    command.args(["backup", "-endpoints", &cluster.url(0, ""), "-to"]);
    command.arg(cluster.dir().join("backup"));
    let exit = run(command);
    assert_eq!(exit.status, Some(0), "{exit:?}");
}

fn restore(cluster: &mut Cluster, line: &str) {
    shell(cluster, 0, r#"rm -rf "$WAL" "$DATA""#);
    let mut command =
        exec_command(&line.replace("BACKUP", &cluster.dir().join("backup").to_string_lossy()));
    command.args(["-name", "infra0", "-initial-advertise-peer-urls", &cluster.peer_url(0)]);
    command.arg("-data-dir").arg(cluster.data_dir(0)).args(cluster.flags());
    let exit = run(command);
    assert_eq!(exit.status, Some(0), "{exit:?}");
    assert_restarts_with_key(cluster);
}

fn await_refused_write(cluster: &Cluster, member: usize, cause: &str) {
    wait_until(&format!("the member refuses writes after {cause}"), || {
        let response = cluster.client.put(&cluster.url(member, "/v2/keys/late"), "value=x");
        response.expect("the member keeps running").body.contains("server stopped")
    });
}

#[test]
fn single_member_without_its_log_is_refused_and_restored() {
    for has_wal_dir in [false, true] {
        let mut cluster = single_member(has_wal_dir);
        back_up(&cluster);
        cluster.kill(0);
        shell(&cluster, 0, r#"rm "$WAL"/*.wal"#);
        assert_refused(&cluster, 0, "the log of this member is missing");
        // Earlier releases wrote no marker.
        shell(&cluster, 0, r#"rm "$DATA"/member/*.wal-end"#);
        let exit = assert_refused(&cluster, 0, "the log of this member is missing");
        restore(&mut cluster, printed_command(&exit.output, "restore -from"));
    }
}

#[test]
fn single_member_with_a_truncated_log_starts_only_after_the_printed_commands() {
    for has_wal_dir in [false, true] {
        let mut cluster = single_member(has_wal_dir);
        cluster.put(0, "/lost", &"x".repeat(20_000));
        cluster.kill(0);
        shell(&cluster, 0, r#"truncate -s 10000 "$WAL"/*.wal"#);
        let exit = assert_refused(&cluster, 0, "has 10000 bytes, but it had");
        let mut salvage = exec_command(printed(&exit.output, "recent backup"));
        salvage.current_dir(cluster.dir()).output().expect("there is a shell");
        shell(&cluster, 0, "mv salvaged.backup backup");
        restore(&mut cluster, printed_command(&exit.output, "restore -from"));
        assert!(cluster.put(0, "/new", "yes").index() > 1_000_000_000, "the index is raised");
    }
}

#[test]
fn printed_commands_work_on_a_path_with_a_blank_and_a_quote() {
    let mut cluster = single_member(false);
    cluster.put(0, "/lost", &"x".repeat(20_000));
    cluster.kill(0);
    shell(&cluster, 0, r#"truncate -s 10000 "$WAL"/*.wal; mv "$DATA" "it's here""#);
    let mut start = cluster.command(0);
    start.arg("-data-dir").arg(cluster.dir().join("it's here"));
    let exit = run(start);
    let mut salvage = exec_command(printed(&exit.output, "recent backup"));
    let output = salvage.current_dir(cluster.dir()).output().expect("there is a shell");
    assert!(cluster.dir().join("salvaged.backup").exists(), "{output:?}");
    shell(&cluster, 0, "mv salvaged.backup backup");
    restore(&mut cluster, printed_command(&exit.output, "restore -from"));
}

#[test]
#[ignore = "slow"]
fn running_member_that_loses_its_files_refuses_writes_and_serves_a_backup() {
    for (has_wal_dir, script) in [
        (false, r#"rm -r "$DATA""#),
        (false, r#"rm -r "$DATA"/member"#),
        (false, r#"mv "$DATA" moved"#),
        (false, r#"truncate -s 0 "$WAL"/*.wal"#),
        (false, r#"cp "$WAL"/*.wal copy; mv copy "$WAL"/*.wal"#),
        (true, r#"rm "$WAL"/*.wal"#),
        (true, r#"cp -a "$DATA" copy; mv "$DATA" moved; mv copy "$DATA""#),
    ] {
        let mut cluster = single_member(has_wal_dir);
        shell(&cluster, 0, script);
        await_refused_write(&cluster, 0, script);
        back_up(&cluster);
        assert!(cluster.terminate(0).success(), "{script}");
        restore(&mut cluster, "quorate restore -from BACKUP");
    }
}

#[test]
#[ignore = "slow"]
fn majority_serves_and_replaces_a_leader_that_loses_its_log() {
    let mut cluster = Cluster::started(3);
    let lost = cluster.leader();
    let other = (lost + 1) % 3;
    // Without its roster, the member cannot ask for a repair.
    await_roster(&cluster, lost);
    shell(&cluster, lost, r#"rm "$DATA"/member/roster"#);
    shell(&cluster, lost, r#"rm "$WAL"/*.wal"#);
    await_refused_write(&cluster, lost, "the deletion");
    cluster.put(other, "/kept", "yes");
    assert_eq!(cluster.get(lost, "/v2/keys/kept?quorum=true").status, 500, "its state is stale");
    cluster.terminate(lost);
    let exit = assert_refused(&cluster, lost, "the log of this member is missing");

    shell(&cluster, lost, r#"mv "$DATA" moved"#);
    let line = printed_command(&exit.output, "join -replace");
    let mut replace = exec_command(&line.replace("CLIENT_URL", &cluster.url(other, "")));
    replace.args(cluster.command(lost).get_args());
    cluster.start_with(lost, replace);
    cluster.await_member(lost);
    assert_eq!(cluster.await_converged("/kept").at("/node/value"), "yes");
}

fn await_roster(cluster: &Cluster, member: usize) {
    wait_until("the roster names all members", || {
        let file = std::fs::read(cluster.member_file(member, "roster")).unwrap_or_default();
        String::from_utf8_lossy(&file).matches("infra").count() == cluster.size()
    });
}

#[test]
fn majority_repairs_a_leader_that_loses_its_log() {
    let mut cluster = Cluster::started(3);
    let lost = cluster.leader();
    cluster.put(lost, "/kept", "yes");
    await_roster(&cluster, lost);
    shell(&cluster, lost, r#"rm "$WAL"/*.wal"#);
    cluster.await_log(lost, "the leader will restore this member's data");
    cluster.await_member(lost);
    assert_eq!(cluster.get_quorum(lost, "/kept").at("/node/value"), "yes");
}
