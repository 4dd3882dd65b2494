//! Tests that the commands name the true cause of an ordinary mistake, and print text that is safe.

use super::v3::{sh, started};
use crate::support::binary;
use crate::support::cluster::{Cluster, clean_command};

/// Runs a command in the cluster's directory. Returns all its output, without line wrapping.
fn quorate(cluster: &Cluster, line: &str) -> String {
    let mut command = clean_command(binary());
    let output = command.args(line.split(' ')).current_dir(cluster.dir()).output();
    let output = output.expect("the command starts");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Like [`quorate`], at an endpoint, and with timeouts that a busy machine meets.
fn quorate_at(cluster: &Cluster, url: &str, line: &str) -> String {
    quorate(cluster, &format!("{line} --endpoints {url} --dial-timeout=60s"))
}

#[test]
fn status_and_backup_name_a_wrong_port() {
    let mut cluster = Cluster::new(1);
    let [http, metrics] = [2381, 2382].map(|port| format!("http://{}:{port}", cluster.host()));
    cluster
        .start_with_args(0, &["-listen-client-http-urls", &http, "-listen-metrics-urls", &metrics]);
    cluster.await_log(0, "ready to serve client requests");
    for (url, flag, cause) in [
        (cluster.peer_url(0), "-listen-peer-urls", "not a client port"),
        (metrics, "-listen-metrics-urls", "not a client port"),
        (cluster.url(0, ""), "-listen-client-urls", "-listen-client-http-urls"),
    ] {
        for command in ["status", "backup file"] {
            let text = quorate_at(&cluster, &url, command);
            assert!(text.contains(cause), "{command} at {flag}: {text}");
            assert!(!text.contains("restore") && !text.contains("log in"), "{text}");
        }
        cluster.await_log(0, &format!("listening on {url} ({flag})"));
    }
    let text = quorate_at(&cluster, &http, "status");
    assert!(text.contains("1 of 1") && !text.contains("-advertise-client-urls"), "{text}");
}

#[test]
fn refused_removal_points_to_the_missing_members() {
    let mut cluster = Cluster::started(3);
    // Afterwards, the first member knows that all have started.
    cluster.put(0, "/key", "before");
    cluster.kill(2);
    let removal = "member remove infra1 --command-timeout=60s";
    let text = quorate_at(&cluster, &cluster.url(0, ""), removal);
    assert!(text.contains("unhealthy cluster hint: too few members are connected"), "{text}");
}

#[test]
fn restore_prints_the_members_of_its_cluster() {
    let cluster = Cluster::started(1);
    quorate_at(&cluster, &cluster.url(0, ""), "backup file");
    let text = quorate(&cluster, "restore file -name a");
    assert!(text.contains("only 1 member: a=") && !text.contains("the other members"), "{text}");
    let list = "a=http://a:1,b=http://b:1";
    let text = quorate(&cluster, &format!("restore file -name b -initial-cluster {list}"));
    assert!(text.contains(&format!("2 members: {list}")), "{text}");
}

#[test]
fn move_leader_takes_a_name() {
    let cluster = Cluster::started(1);
    let run = |name| {
        quorate_at(
            &cluster,
            &cluster.url(0, ""),
            &format!("move-leader {name} --command-timeout=60s"),
        )
    };
    assert!(run("infra0").contains("Leadership transferred"));
    assert!(run("other").contains("no member has this name"));
}

#[test]
fn debug_output_and_errors_are_safe_for_shell_and_terminal() {
    let cluster = Cluster::new(1);
    let url = cluster.url(0, "");
    let text = quorate(&cluster, &format!("ctl --debug --no-sync --endpoints {url} get /a;b"));
    assert!(text.contains(&format!("curl -X GET '{url}/v2/keys/a")), "{text}");
    let text = quorate(&cluster, "member add a --peer-urls \x1b[2J");
    assert!(text.contains(r"\x1b[2J") && !text.contains('\x1b'), "{text:?}");
}

#[test]
fn ctl_deletes_only_the_keys_that_it_names() {
    let cluster = started(Cluster::new(1));
    for (line, left) in [
        ("--dial-timeout=20s del a b", "/x a app app/x apple b"),
        ("--api 3 rm a b", "/x a app app/x apple b"),
        ("--api 3 rm -r ''", "/x a app app/x apple b"),
        ("--api 3 rm -r app", "/x a apple b"),
        ("--api 3 rm -r app --with-value 1", "/x a apple b"),
        ("--api 3 rm -r app/", "/x a app apple b"),
        ("-3 del a b", "/x b"),
        ("del a b --range", "/x b"),
    ] {
        let script = format!(
            "{{ printf '\\n%s\\n\\n\\n' \"$(printf 'put %s 1\\n' /x a app app/x apple b)\" | quorate txn
            ctl {line} || true; }} >/dev/null 2>&1; quorate get '' --prefix --keys-only | xargs"
        );
        assert_eq!(sh(&cluster, &script).trim(), left, "{line}");
    }
}

#[test]
fn command_fails_instead_of_doing_a_part_of_its_job() {
    let cluster = started(Cluster::new(1));
    sh(&cluster, "ctl set /a 1; head -c 140000 /dev/zero | tr '\\0' x | quorate put large");
    for (line, message) in [
        ("quorate put k hello world", "put quotes around"),
        ("printf '\\nput k hello world\\n\\n\\n' | quorate txn", "put command needs"),
        ("quorate get a b c", "get command needs"),
        ("ctl put /k hello world", "put quotes around"),
        ("ctl mk /k hello world", "put quotes around"),
        ("ctl rm /a /b", "rm takes one argument"),
        ("quorate watch large --rev 1 -- false >/dev/null", "would exceed 128 KiB"),
    ] {
        let output = sh(&cluster, &format!("! {line}"));
        assert!(output.contains(message), "{line}: {output}");
    }
    assert_eq!(sh(&cluster, "quorate get k; ctl ls"), "/a\n");
}
