//! Tests what a recording of `etcdctl` cannot show of `quorate ctl` for v3: how v3 is selected, TLS,
//! failover, expired tokens, lost locks and closed pipes.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crate::support::QUORATE;
use crate::support::cluster::{CLIENT_TIMEOUTS, Cluster, clean_command};
use crate::support::process::{Process, Signal};
use crate::support::progress::without_progress;
use crate::support::wait::wait_until;

/// `ctl` is `quorate ctl`, and `await_line TEXT FILE` waits until the file has that line.
const PRELUDE: &str = r#"
    trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
    ctl() { "$QUORATE" ctl --timeout 20s --total-timeout 30s "$@"; }
    quorate() { "$QUORATE" "$@"; }
    await_line() { until grep -qsx -- "$1" "$2"; do sleep 0.02; done; }
"#;

/// Creates a command whose client uses all members. A busy machine may exceed the default timeouts.
fn command(program: &str, cluster: &Cluster) -> Command {
    let mut command = clean_command(program);
    command.current_dir(cluster.dir()).env_remove("ETCDCTL_API").env("QUORATE", QUORATE);
    command.env("ETCDCTL_ENDPOINTS", cluster.client_urls().join(","));
    command.envs(CLIENT_TIMEOUTS);
    command
}

/// Runs a script that must succeed, and returns its output, including standard error.
pub(super) fn sh(cluster: &Cluster, script: &str) -> String {
    let log = cluster.dir().join("script.log");
    let script = format!("exec >'{}' 2>&1\n{PRELUDE}{script}", log.display());
    let mut shell = command("timeout", cluster);
    let status = shell.args(["100", "bash", "-ec", &script]).stdin(Stdio::null()).status();
    let output = String::from_utf8_lossy(&fs::read(log).expect("a file is read")).into_owned();
    assert!(status.expect("there is bash").success(), "{script}\n{output}");
    without_progress(&output)
}

/// Starts `quorate ctl -3` in the background.
fn spawn(cluster: &Cluster, args: &str) -> Process {
    let mut client = command(QUORATE, cluster);
    client.args(["ctl", "-3"]).args(args.split(' '));
    Process::start(client, &cluster.dir().join(args.replace(' ', "_")))
}

fn await_output(process: &mut Process, text: &str) {
    wait_until(&format!("the client prints {text:?}"), || {
        let is_running = process.is_running();
        let is_printed = process.log().contains(text);
        assert!(is_printed || is_running, "the client has exited");
        is_printed
    });
}

/// Starts a cluster, and waits until it serves the v3 API.
pub(super) fn started(mut cluster: Cluster) -> Cluster {
    cluster.start_and_await_all();
    sh(&cluster, "ctl -3 get ready");
    cluster
}

#[test]
fn line_selects_the_api_and_its_output() {
    let cluster = started(Cluster::new(1));
    for (script, expected) in [
        ("ctl -3 put /a 1", "OK\n"),
        ("ctl get /a --prefix", "/a\n1\n"),
        ("ln -s $QUORATE etcdctl; ./etcdctl get /a", "/a\n1\n"),
        ("ETCDCTL_API=2 ./etcdctl set /b 2; ctl get /b", "2\n2\n"),
        ("ctl lease list", "found 0 leases\n"),
        ("ctl --api 3 user add u:pw", "User u created\n"),
        // The lines that the v2 syntax can express keep its output.
        ("ctl --api 3 get /a; ETCDCTL_API=3 ctl get /a", "1\n1\n"),
        ("ctl -3 ls /", "/a\n"),
        ("ctl get /none 2>&1 | grep -c hint || true", "0\n"),
        (
            "ctl get /a 2>&1 >/dev/null | tail -1; echo ${PIPESTATUS[0]}",
            "  hint: the v3 API has this key, and its keys are separate: use 'quorate get'\n4\n",
        ),
        ("ctl version | tail -1; ctl --version | tail -1", "API version: 3.5\nAPI version: 2\n"),
        ("ctl help | grep COMMANDS:", "V3 COMMANDS:\nV2 COMMANDS:\n"),
        ("ctl help lease grant | grep -c 'lease grant <ttl'", "1\n"),
    ] {
        assert_eq!(sh(&cluster, script), expected, "{script}");
    }
}

#[test]
fn v3_commands_need_no_gateway() {
    let cluster = started(Cluster::new(1).with_flags(&["-enable-grpc-gateway=false"]));
    assert_eq!(sh(&cluster, "ctl -3 put a 1; ctl -3 get a"), "OK\na\n1\n");
}

#[test]
fn endpoint_may_be_a_unix_socket() {
    let mut cluster = Cluster::new(1);
    let socket = cluster.dir().join("client.sock").display().to_string();
    let urls = format!("{},unix://{socket}", cluster.url(0, ""));
    cluster = started(cluster.with_flags(&["-listen-client-urls", &urls]));
    let script = format!(
        "ctl -3 --endpoints unix://{socket} put a 1; ctl -3 --endpoints unix:client.sock get a"
    );
    assert_eq!(sh(&cluster, &script), "OK\na\n1\n");
}

#[test]
#[ignore = "slow"]
fn tls_flags_of_v3_work_for_all_commands() {
    let cluster = Cluster::new(1).with_tls().launch();
    let script = "
        export ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS#https://}
        own='--cert member.pem --key member.key'
        ctl --cacert ca.pem $own get a
        ctl --cacert ca.pem $own put a 1
        ctl --insecure-skip-tls-verify $own get a
        ctl --cacert ca.pem $own status --json | grep -c '\"role\": \"leader\"'
        ctl $own --command-timeout 1s put a untrusted 2>/dev/null || echo $?
        ctl --cacert ca.pem --command-timeout 1s put a anonymous 2>/dev/null || echo $?
        ctl --cacert missing.pem watch a 2>/dev/null || echo $?";
    assert_eq!(sh(&cluster, script), "OK\na\n1\n1\n1\n1\n128\n");
}

#[test]
#[ignore = "slow"]
fn large_range_is_complete_and_a_closed_pipe_ends_the_client() {
    let cluster = started(Cluster::new(1));
    let script = "
        for key in 1 2 3; do head -c 300000 /dev/zero | ctl -3 put big$key >/dev/null; done
        ctl get big --prefix | wc -c
        ctl get big --prefix -w fields | tail -2
        ctl get big --prefix | head -1; echo ${PIPESTATUS[0]}
        ctl watch big --prefix --rev 1 | head -1; echo ${PIPESTATUS[0]}
        ctl get big --prefix 2>/dev/null >/dev/full || echo $?";
    let expected = "900018\n\"More\" : false\n\"Count\" : 3\nbig1\n141\nPUT\n141\n6\n";
    assert_eq!(sh(&cluster, script), expected);
}

#[test]
fn write_skips_a_member_that_hangs() {
    let cluster = started(Cluster::new(1));
    let silent = TcpListener::bind((cluster.host(), 0)).expect("a port");
    let endpoints = format!("{},$ETCDCTL_ENDPOINTS", silent.local_addr().expect("an address"));
    let script = format!("ctl put a 1 --dial-timeout 500ms --endpoints {endpoints}");
    assert_eq!(sh(&cluster, &script), "OK\n");
}

#[test]
fn writes_and_logins_leave_an_endpoint_without_a_leader() {
    let (mut leaderless, healthy) = (started(Cluster::new(2)), started(Cluster::new(1)));
    leaderless.kill(1);
    wait_until("the member has no leader", || {
        leaderless.metric(0, "etcd_server_has_leader") == Some(0.0)
    });
    let url = leaderless.url(0, "");
    let script = format!(
        "ETCDCTL_ENDPOINTS={url},$ETCDCTL_ENDPOINTS
         quorate put a 1
         quorate put a 2 --user root:secret
         ctl --api 3 --no-sync set a 3
         quorate member list --consistency l | wc -l
         quorate get a -w fields | grep Version
         quorate put a 4 --endpoints {url} --command-timeout 2s 2>&1 | grep -o 'no reachable.*;'"
    );
    let expected = "OK\nOK\n3\n1\n\"Version\" : 3\nno reachable endpoint has a leader;\n";
    assert_eq!(sh(&healthy, &script), expected);
}

#[test]
fn commands_take_no_member_list_from_a_waiting_founder() {
    let (mut waiting, healthy) = (Cluster::new(2), started(Cluster::new(1)));
    waiting.start(0);
    waiting.await_log(0, "onnection refused");
    let url = waiting.url(0, "");
    let script = format!(
        "quorate endpoint health --cluster --endpoints {url} --command-timeout 1s &>log || echo $?
         quorate status --endpoints {url} | grep -o -m1 '^infra1'
         ETCDCTL_ENDPOINTS={url},$ETCDCTL_ENDPOINTS
         quorate endpoint health --cluster 2>&1 | grep -c 'is healthy'
         ctl cluster-health | tail -1"
    );
    assert_eq!(sh(&healthy, &script), "1\ninfra1\n1\ncluster is healthy\n");
    let impatient = [("Prefer".into(), "wait=0".into())].into();
    for (method, path, body) in [
        ("GET", "/v2/members", None),
        ("GET", "/v2/machines", None),
        ("POST", "/v3/cluster/member/list", Some("{}")),
    ] {
        let response = waiting.client.request(method, &waiting.url(0, path), &impatient, body);
        assert_eq!(response.expect("the member responds").status, 503, "{path}");
    }
}

/// Relays one connection, and cuts it instead of relaying the response to a request with `marker`.
fn cut_after(cluster: &Cluster, marker: &'static [u8]) -> String {
    let listener = TcpListener::bind((cluster.host(), 0)).expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let member = cluster.url(0, "").replace("http://", "");
    thread::spawn(move || -> io::Result<()> {
        let (mut client, _) = listener.accept()?;
        let mut member = TcpStream::connect(member)?;
        let (mut from_client, mut to_member) = (client.try_clone()?, member.try_clone()?);
        let is_sent = Arc::new(AtomicBool::new(false));
        let sent = Arc::clone(&is_sent);
        thread::spawn(move || -> io::Result<()> {
            let mut chunk = [0; 4096];
            while let len @ 1.. = from_client.read(&mut chunk)? {
                let has_marker = chunk[..len].windows(marker.len()).any(|it| it == marker);
                sent.fetch_or(has_marker, Ordering::SeqCst);
                to_member.write_all(&chunk[..len])?;
            }
            Ok(())
        });
        let mut chunk = [0; 4096];
        while let len @ 1.. = member.read(&mut chunk)? {
            // The response's message begins with its length prefix and the header field.
            let is_response =
                chunk[..len].windows(6).any(|it| matches!(it, [0, 0, 0, 0, 1..=127, 10]));
            if is_sent.load(Ordering::SeqCst) && is_response {
                break;
            }
            client.write_all(&chunk[..len])?;
        }
        client.shutdown(Shutdown::Both)
    });
    address
}

#[test]
fn read_is_repeated_and_write_is_not_when_the_response_is_lost() {
    let cluster = started(Cluster::new(1));
    let [write, read] = [(); 2].map(|()| cut_after(&cluster, b"counted"));
    let script = format!(
        "ctl -3 --endpoints {write},$ETCDCTL_ENDPOINTS put counted 1 2>&1 | tail -1
         ctl --endpoints {read},$ETCDCTL_ENDPOINTS get counted -w fields --debug 2>calls | grep Version
         wc -l <calls"
    );
    let hint = "the request may have been applied, so it was not repeated; check before you retry";
    assert_eq!(sh(&cluster, &script), format!("  hint: {hint}\n\"Version\" : 1\n2\n"));
}

#[test]
#[ignore = "slow"]
fn watch_renewals_and_locks_continue_when_their_member_dies() {
    let mut cluster = started(Cluster::new(3));
    let lease = sh(&cluster, "ctl -3 put w 1 >/dev/null; ctl lease grant 15 | cut -d' ' -f2");
    let mut watch = spawn(&cluster, "watch w --rev 1");
    let mut renewals = spawn(&cluster, &format!("lease keep-alive {}", lease.trim()));
    let mut holder = spawn(&cluster, "lock l --ttl 15");
    await_output(&mut watch, "PUT\nw\n1\n");
    await_output(&mut renewals, "keepalived");
    await_output(&mut holder, "l/");
    let mut waiter = spawn(&cluster, "lock l --ttl 15 echo acquired");
    sh(&cluster, "until ctl get l/ --prefix -w fields | grep -qx '.Count. : 2'; do :; done");

    cluster.kill(0);
    let renewed = renewals.log().lines().count();
    // A write that fails in the election may have been applied, so it needs a condition.
    let txn = r#"printf 'value("w") = "1"\n\nput w 2\n\n\n' | ctl txn"#;
    sh(&cluster, &format!("until {txn}; do :; done"));
    await_output(&mut watch, "2\n");
    assert_eq!(watch.log(), "PUT\nw\n1\nPUT\nw\n2\n");
    wait_until("the lease is renewed twice", || renewals.log().lines().count() >= renewed + 2);
    assert!(renewals.log().lines().all(|line| line.contains("keepalived")), "{}", renewals.log());
    assert_eq!(waiter.log(), "");
    holder.signal(Signal::TERM);
    assert!(holder.wait().success() && waiter.wait().success());
    assert_eq!(waiter.log(), "acquired\n");
}

#[test]
fn lock_excludes_others_and_reports_its_loss() {
    let cluster = started(Cluster::new(1));
    let script = "
        for client in 1 2 3; do ctl lock l --ttl 60 -- sh -c 'echo in; sleep 0.05; echo out' & done
        wait; ctl lease list
        ctl lock l --ttl 3 -- sh -c '$QUORATE ctl lease revoke ${ETCD_LOCK_KEY#l/} >/dev/null
            until grep -qs lost errors; do sleep 0.02; done' 2>errors || echo $?
        tail -1 errors";
    let expected = "in\nout\n".repeat(3) + "found 0 leases\n1\nError: session expired\n";
    assert_eq!(sh(&cluster, script), expected);
}

/// Prints whether the process in the file `pid` still runs, and ends it.
const REPORT_JOB: &str = "
    grep -qs '^State:.[^Z]' /proc/$(cat pid)/status && { kill -9 $(cat pid); echo runs; } || echo ended";

#[test]
fn lost_lock_ends_each_process_of_its_command() {
    let mut cluster = started(Cluster::new(1));
    // An orphan in a session of its own, which ignores SIGTERM.
    let job = r#"(trap '' TERM; setsid sh -c 'echo $$ >pid; exec sleep 300' &)
        until [ -s pid ]; do sleep 0.02; done
        trap 'echo terminated; exit' TERM
        eval "$1"; until grep -qs lost errors; do sleep 0.02; done; sleep 5 & wait"#;
    fs::write(cluster.dir().join("job"), job).expect("a file is written");
    let member = cluster.process(0).id();
    for loss in ["$QUORATE del $ETCD_LOCK_KEY >/dev/null".to_owned(), format!("kill -9 {member}")] {
        let script = format!(
            "rm -f pid; quorate lock l --ttl 10 --command-timeout 5s -- sh job '{loss}' 2>errors \
             || echo $?; {REPORT_JOB}"
        );
        assert_eq!(sh(&cluster, &script), "terminated\n1\nended\n", "{loss}");
    }
}

#[test]
fn command_of_a_lock_ends_with_its_client() {
    let cluster = started(Cluster::new(1));
    let script =
        "{ $QUORATE lock l -- sh -c 'echo $$ >pid; kill -9 $PPID; exec sleep 110'; } 2>&- || true
        while grep -qs '^State:.[^Z]' /proc/$(cat pid)/status; do sleep 0.02; done";
    sh(&cluster, script);
}

#[test]
fn client_logs_in_again_when_its_token_is_invalid() {
    let cluster = started(Cluster::new(1).with_flags(&["-bcrypt-cost=4"]));
    // Setting a password invalidates the user's tokens.
    let script = "
        printf 'pw\\npw\\n' | ctl -3 user add root >/dev/null; ctl -3 auth enable >/dev/null
        export ETCDCTL_USER=root ETCDCTL_PASSWORD=pw ETCDCTL_API=3
        invalidate='echo pw | $QUORATE ctl user passwd root --interactive=false'
        ctl lock l --ttl 60 -- sh -c \"$invalidate\"; ctl lease list
        ctl -3 put a 1; ctl -3 put b 2
        {
            echo watch a --rev 1; await_line 1 events
            sh -c \"$invalidate\" >/dev/null
            echo watch b --rev 1; await_line 2 events
            echo progress; await_line 'progress notify: 5' events
        } | ctl watch -i >events 2>/dev/null || head -6 events
        ctl --user root:pw --write-out json status | grep -c '\"role\": \"leader\"'";
    let expected = "Password updated\nfound 0 leases\nOK\nOK\nPUT\na\n1\nPUT\nb\n2\n1\n";
    assert_eq!(sh(&cluster, script), expected);
}

#[test]
fn saved_snapshot_is_restored_and_served() {
    let mut cluster = started(Cluster::new(1));
    let (list, peer) = (cluster.initial_cluster(), cluster.peer_url(0));
    sh(&cluster, "ctl -3 put a saved; ctl snapshot save a.db; ctl -3 put a later");
    cluster.kill(0);
    let script = format!(
        "rm -r infra0; ctl snapshot restore a.db --data-dir infra0 --name infra0 \
         --initial-cluster {list} --initial-advertise-peer-urls {peer} \
         --bump-revision 1000 --mark-compacted"
    );
    sh(&cluster, &script);
    cluster.start(0);
    let fields = sh(&cluster, "ctl get a -w fields | grep -e '\"Revision' -e Value");
    assert_eq!(fields, "\"Revision\" : 1002\n\"Value\" : \"saved\"\n");
    assert!(!cluster.dir().join("a.db.part").exists());
}

#[test]
fn shells_complete_commands_keys_and_names_of_v3() {
    let cluster = started(Cluster::new(1));
    sh(&cluster, "for key in /app/a /app/b /apple; do ctl -3 put $key 1; done; ctl -3 role add r");
    for (line, expected) in [
        ("le", "lease\n"),
        ("lease k", "keep-alive\n"),
        ("member pr", "promote\n"),
        ("get /a --pre", "--prefix\n"),
        ("-3 get /a", "/app/\n/apple\n"),
        ("--api 3 get /app/", "/app/a\n/app/b\n"),
        ("user grant-role u ", "r\n"),
    ] {
        assert_eq!(
            sh(&cluster, &format!("ctl complete -- 'quorate ctl {line}'")),
            expected,
            "{line}"
        );
    }
}
