//! Tests `quorate join`, which adds a member to a cluster and starts it.

use std::fs;
use std::process::Command;

use crate::support::binary;
use crate::support::cluster::Cluster;
use crate::support::refusal::{is_absent, printed_command, run, shell_command};
use crate::support::wait::wait_until;

/// The command of a member that adds itself through `endpoints`.
pub(crate) fn join_command(cluster: &Cluster, member: usize, endpoints: &str) -> Command {
    let plain = cluster.command(member);
    let mut command = Command::new(binary());
    command.args(["join", "-endpoints", endpoints]).args(plain.get_args());
    command
}

#[test]
fn join_adds_and_starts_a_member() {
    check_join(Cluster::new(3));
}

#[test]
#[ignore = "slow"]
fn join_adds_a_member_to_a_tls_cluster() {
    check_join(Cluster::new(3).with_tls());
}

fn check_join(cluster: Cluster) {
    let mut cluster = cluster.with_initial(&[0]);
    cluster.start(0);
    cluster.await_ready();
    cluster.put(0, "/before", "1");
    let dead_url = "http://127.0.0.1:1";
    for member in [1, 2] {
        let endpoints = format!("{dead_url},{}", cluster.url(member - 1, ""));
        cluster.start_with(member, join_command(&cluster, member, &endpoints));
        cluster.await_member(member);
    }
    assert_eq!(cluster.await_converged("/before").at("/node/value"), "1");
    // The member restarts with its original command line, even if no endpoint responds.
    cluster.kill(2);
    cluster.start_with(2, join_command(&cluster, 2, dead_url));
    cluster.await_member(2);

    // A member that lost its data gets a hint, and creates no files.
    cluster.kill(2);
    fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is removed");
    let exit = run(join_command(&cluster, 2, &cluster.url(0, "")));
    assert_eq!(exit.status, Some(1), "{exit:?}");
    assert!(exit.output.contains("has already been bootstrapped"), "{exit:?}");
    assert!(exit.hints().iter().any(|hint| hint.contains("-replace")), "{exit:?}");
    assert!(is_absent(&cluster.data_dir(2)), "{exit:?}");

    // One command replaces the lost member, but never a running one.
    let replace_command = |member: usize| {
        let mut command = join_command(&cluster, member, &cluster.url(0, ""));
        // The member's usual flags may stay.
        command.args(["-replace", "-initial-cluster", &cluster.initial_cluster()]);
        command.args(["-initial-cluster-state=new", "-initial-cluster-token=etcd-cluster"]);
        command.args(["-discovery", &cluster.url(0, "/v2/keys/token")]);
        command
    };
    let mut second = replace_command(1);
    second.args(["-data-dir", &format!("{}.other", cluster.data_dir(1).display())]);
    let exit = run(second);
    assert!(exit.output.contains(" is running: it responds at "), "{exit:?}");
    let replacement = replace_command(2);
    cluster.start_with(2, replacement);
    cluster.await_member(2);
    assert_eq!(cluster.await_converged("/before").at("/node/value"), "1");
}

#[test]
#[ignore = "slow"]
fn member_joins_and_is_replaced_with_the_root_password() {
    let mut cluster = Cluster::new(3).with_initial(&[0, 1]).with_flags(&["-bcrypt-cost", "4"]);
    for member in [0, 1] {
        cluster.start(member);
    }
    cluster.await_ready();
    for (path, body) in [
        ("user/add", r#"{"name":"root","password":"se@cret"}"#),
        ("user/grant", r#"{"user":"root","role":"root"}"#),
        ("enable", "{}"),
    ] {
        let url = cluster.url(0, &format!("/v3/auth/{path}"));
        cluster.client.post_json(&url, body).expect("the member responds").ok();
    }
    let as_user = |cluster: &Cluster, user: &str| {
        join_command(cluster, 2, &cluster.url(0, "").replace("://", &format!("://{user}")))
    };
    for user in ["", "root:guess@"] {
        let exit = run(as_user(&cluster, user));
        assert!(exit.hints().iter().any(|hint| hint.contains("only root")), "{exit:?}");
        assert!(!exit.output.contains("guess"), "{exit:?}");
    }
    for flag in [None, Some("-replace")] {
        let mut command = as_user(&cluster, "root:se%40cret@");
        command.args(flag);
        cluster.start_with(2, command);
        wait_until("the member is ready", || {
            let log = cluster.process(2).log();
            assert!(cluster.process(2).is_running() && !log.contains("cret"), "{log}");
            log.contains("ready to serve client requests")
        });
        cluster.kill(2);
        fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is removed");
    }
}

#[test]
fn refused_join_reports_the_cause() {
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    let exit = run(join_command(&cluster, 1, "http://127.0.0.1:1"));
    exit.assert_refused(
        1,
        "cannot join the cluster: no URL in -endpoints returned a usable response",
    );
    assert!(exit.hints()[0].starts_with("http://127.0.0.1:1: "), "{exit:?}");
    cluster.start(0);
    cluster.await_ready();
    let mut taken = join_command(&cluster, 1, &cluster.url(0, ""));
    taken.args(["-name", "infra0"]);
    run(taken).assert_refused(1, "the name infra0 is taken");
    let members = cluster.get(0, "/v2/members").ok();
    assert_eq!(members.at("/members").as_array().map(Vec::len), Some(1), "no member was added");
    let mut forced = join_command(&cluster, 1, &cluster.url(0, ""));
    forced.arg("-force-new-cluster");
    assert_eq!(run(forced).status, Some(2));
    assert!(is_absent(&cluster.data_dir(1)));
}

#[test]
#[ignore = "needs curl"]
fn member_without_data_joins_after_the_printed_removal() {
    let mut cluster = Cluster::started(3);
    cluster.put(2, "/kept", "yes");
    cluster.kill(2);
    fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is removed");
    cluster.put(0, "/later", "yes");
    let exit = run(join_command(&cluster, 2, &cluster.url(0, "")));
    wait_until("the member is removed", || {
        shell_command(printed_command(&exit.output, "DELETE")).output().expect("there is a shell");
        !cluster.get(0, "/v2/members").body.contains("infra2")
    });
    cluster.start_with(2, join_command(&cluster, 2, &cluster.url(0, "")));
    cluster.await_member(2);
    assert_eq!(cluster.await_converged("/kept").at("/node/value"), "yes");
}
