//! Tests the client under the names `etcdctl` and `etcdutl`, where it behaves as those of etcd 3.6.

use super::v3::{sh, started};
use crate::support::address::reserve;
use crate::support::cluster::Cluster;
use crate::support::etcd;
use crate::support::generated::root;

/// Like [`sh`], with both links on the path.
fn with_links(cluster: &Cluster, script: &str) -> String {
    let prelude = r#"mkdir -p bin; ln -sf "$QUORATE" bin/etcdctl; ln -sf "$QUORATE" bin/etcdutl
        PATH=$PWD/bin:$PATH"#;
    sh(cluster, &format!("{prelude}\n{script}"))
}

#[test]
fn endpoint_without_a_host_is_this_machine() {
    let mut cluster = Cluster::new(4).with_initial(&[0]);
    let reserved = reserve("127.0.0.1:0").expect("a port is free");
    let port = reserved.local_addr().expect("it is bound").port();
    let urls = format!("{},http://127.0.0.1:{port}", cluster.url(0, ""));
    cluster.start_with_args(0, &["-listen-client-urls", &urls]);
    cluster.await_member(0);
    let script = format!(
        "export ETCDCTL_ENDPOINTS=unix:absent
        etcdctl --endpoints=:{port} put a 1
        etcdctl --endpoints=unix:absent,http://:{port} get a
        ETCDCTL_ENDPOINTS=:{port} etcdctl endpoint status | cut -d, -f1
        ETCDCTL_API=2 etcdctl --endpoints :{port} set /b 2
        quorate status --endpoints :{port} | grep -c '1 of 1'
        quorate migrate finish --endpoints :{port} | grep -c 'Nothing to do'
        quorate backup --endpoints :{port} one >/dev/null
        quorate backup --endpoints http://u:p@:{port} two >/dev/null
        ETCDCTL_ENDPOINTS=:{port} quorate backup three >/dev/null"
    );
    assert_eq!(with_links(&cluster, &script), format!("OK\na\n1\n:{port}\n2\n1\n1\n"));
    // The other slots lend their addresses to the commands that keep running.
    let [gateway, proxy, discovery] = [1, 2, 3].map(|slot| cluster.url(slot, ""));
    let script = format!(
        r#"address() {{ echo ${{1#http://}}; }}
        "$QUORATE" gateway start --endpoints :{port} --listen-addr $(address {gateway}) &>log &
        "$QUORATE" grpc-proxy start --endpoints :{port} --listen-addr $(address {proxy}) &>log &
        "$QUORATE" discovery --endpoints http://:{port} --listen {discovery} &>log &
        etcdctl --endpoints {gateway} get a; etcdctl --endpoints {proxy} get a
        port=/dev/tcp/$(address {discovery} | tr : /)
        new_token() (exec 3<>$port; printf 'GET /new HTTP/1.0\r\nHost: h\r\n\r\n' >&3; head -1 <&3)
        until new_token 2>log | grep -q ' 200 '; do kill -0 $!; sleep 0.1; done"#
    );
    assert_eq!(with_links(&cluster, &script), "a\n1\na\n1\n");
}

#[test]
fn version_is_that_which_the_members_report() {
    let unstarted = Cluster::new(1);
    let release = sh(&unstarted, "quorate version | sed -n 's/etcd Version: //p'");
    for (line, name, api) in [
        ("etcdctl version", "etcdctl", "3.6"),
        ("quorate etcdutl version", "etcdutl", "3.6"),
        ("ETCDCTL_API=2 etcdutl version", "etcdutl", "3.6"),
        ("ETCDCTL_API=2 etcdctl --version", "etcdctl", "2"),
    ] {
        let expected = format!("{name} version: {release}API version: {api}\n");
        assert_eq!(with_links(&unstarted, line), expected, "{line}");
    }
    assert!(sh(&unstarted, "ctl version").starts_with("quorate ctl version: "));
}

#[test]
fn endpoint_status_has_the_columns_of_3_6_only_under_etcds_name() {
    let cluster = started(Cluster::new(1));
    let row = with_links(&cluster, "etcdctl endpoint status");
    let cells: Vec<_> = row.trim_end().split(", ").collect();
    assert_eq!(cells.len(), 16, "{row}");
    assert!(cells[6].ends_with('%') && cells[7].ends_with('B'), "{row}");
    assert_eq!([cells[8], cells[9], cells[15]], ["true", "false", "false"], "{row}");
    for (script, expected) in [
        (
            "etcdctl endpoint status -w table | sed -n 2p | tr -s ' '",
            "| ENDPOINT | ID | VERSION | STORAGE VERSION | DB SIZE | IN USE | PERCENTAGE NOT IN USE \
             | QUOTA | IS LEADER | IS LEARNER | RAFT TERM | RAFT INDEX | RAFT APPLIED INDEX | ERRORS \
             | DOWNGRADE TARGET VERSION | DOWNGRADE ENABLED |\n",
        ),
        (
            "etcdctl endpoint status -w fields | cut -d'\"' -f2 | tail -n +5 | xargs",
            "Version StorageVersion DBSize DBSizeInUse DBSizeQuota Leader IsLearner RaftIndex \
             RaftTerm RaftAppliedIndex Errors Endpoint DowngradeTargetVersion DowngradeEnabled\n",
        ),
        ("etcdctl endpoint hashkv | cut -d, -f3", " 1\n"),
        ("(quorate endpoint status; ctl endpoint status) | awk -F, '{print NF}'", "10\n10\n"),
        ("quorate endpoint hashkv | awk -F, '{print NF}'", "2\n"),
    ] {
        assert_eq!(with_links(&cluster, script), expected, "{script}");
    }
}

/// Leaves two keys at revision 7, and a compaction at revision 3.
const HISTORY: &str = "
    for key in a a b c; do quorate put $key value; done; quorate del b; quorate put c other
    quorate compaction --physical 3; quorate snapshot save s.db";

fn assert_file_has_the_members_hashes(cluster: &Cluster) {
    sh(cluster, HISTORY);
    for (flag, revision) in [("", 7), ("--rev 5", 5)] {
        let hash = sh(cluster, &format!("quorate endpoint hashkv {flag} | cut -d' ' -f2"));
        let expected = format!("{}, {revision}, 3\n", hash.trim_end());
        assert_eq!(with_links(cluster, &format!("etcdutl hashkv s.db {flag}")), expected);
    }
    assert_eq!(with_links(cluster, "etcdutl snapshot status s.db | cut -d, -f2,3"), " 7, 2\n");
}

#[test]
fn etcdutl_hashes_and_counts_the_keys_of_a_snapshot() {
    let cluster = started(Cluster::new(1));
    assert_file_has_the_members_hashes(&cluster);
    for (script, expected) in [
        ("etcdutl hashkv s.db -w json | cut -d, -f2-", r#""hashRevision":7,"compactRevision":3}"#),
        ("etcdutl hashkv s.db -w fields | tail -1", r#""Compact revision" : 3"#),
        ("etcdutl snapshot status s.db -w json | grep -c '\"totalKey\":2,.*\"version\":'", "1"),
        ("etcdutl snapshot status s.db -w table | grep -c 'TOTAL SIZE | VERSION'", "1"),
        ("quorate snapshot status s.db | awk -F, '{print NF, ($3 > 2)}'", "4 1"),
        ("etcdutl hashkv s.db --rev 2 2>&1 | grep -c '^Error: .* has been compacted'", "1"),
        ("etcdutl hashkv s.db --rev 8 2>&1 | grep -c '^Error: .* future revision'", "1"),
        ("echo >>s.db; etcdutl hashkv s.db 2>/dev/null || echo $?", "1"),
        ("etcdutl hashkv 2>/dev/null || echo $?", "1"),
    ] {
        assert_eq!(with_links(&cluster, script).trim_end(), expected, "{script}");
    }
    // A copy of an etcd member's database has no checksum, and before 3.6 no version.
    let database = root().join("core/tests/data/etcd-3.4.23/both/db");
    let script = format!("etcdutl hashkv '{0}'; etcdutl snapshot status '{0}'", database.display());
    assert!(with_links(&cluster, &script).ends_with("B, \n"));
}

#[test]
#[ignore = "needs etcd 3.5"]
fn etcdutl_hashes_a_snapshot_of_etcd_as_etcd_does() {
    let cluster = started(Cluster::new(1).with_etcd(&etcd::server_3(5), &[0]));
    assert_file_has_the_members_hashes(&cluster);
}

#[test]
fn completion_is_generated_for_the_name_and_asks_the_cluster() {
    let cluster = started(Cluster::new(1));
    let script = r#"
        for shell in bash elvish fish powershell zsh; do
            for name in etcdctl etcdutl; do
                $name completion $shell >script; grep -q $name script; grep -c quorate script || true
            done
        done | uniq
        etcdctl put /key 1; source <(etcdctl completion bash); source <(etcdutl completion bash)
        try() {
            COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)) COMP_LINE="$*" COMP_POINT=99
            $(complete -p $1 | sed 's/.*-F //; s/ .*//') $1 "${@: -1}" "${@: -2:1}"
            echo "${COMPREPLY[@]}"
        }
        try etcdctl endp; try etcdctl lease gr; try etcdctl get /k; try etcdutl has
        etcdctl completion tcsh 2>&1 | tail -1"#;
    let expected = "0\nOK\nendpoint\ngrant\n/key\nhashkv\n  hint: use one of bash, elvish, fish, \
                    powershell, zsh\n";
    assert_eq!(with_links(&cluster, script), expected);
}

#[test]
fn help_and_hints_name_the_program_as_it_was_called() {
    let unstarted = Cluster::new(1);
    for (line, expected) in [
        ("etcdctl", "Usage: etcdctl COMMAND"),
        ("etcdctl help lease grant", "Usage: etcdctl lease grant <ttl"),
        ("etcdctl get --prefx", "did you mean --prefix?\n  hint: see 'etcdctl get --help'"),
        ("etcdctl nonsense", "Error: unknown command \"nonsense\" for \"etcdctl\""),
        ("etcdctl make-mirror", "'etcdctl export'"),
        ("etcdutl --help", "\n  hashkv "),
        ("etcdutl snapshot restore -h", "Usage: etcdutl snapshot restore [FLAGS] <file>"),
        ("etcdutl snapshot status", "see 'etcdutl snapshot status --help'"),
        ("etcdutl migrate --data-dir d", "Error: etcdutl does not support migrate\n  hint: "),
        ("ETCDCTL_API=2 etcdctl --help", "etcdctl [global options]"),
        ("ETCDCTL_API=2 etcdctl set --help", "etcdctl set [command options]"),
    ] {
        let output = with_links(&unstarted, &format!("{line} || true"));
        assert!(output.contains(expected) && !output.contains("quorate ctl"), "{line}: {output}");
    }
}

#[test]
fn variables_of_an_environment_file_from_windows_log_in() {
    let cluster = started(Cluster::new(1));
    let script = r#"
        quorate user add 'root:"pw" '; quorate auth enable
        export ETCDCTL_API=$'3\r' ETCDCTL_WRITE_OUT=$'"simple"\r' ETCDCTL_USER=$'root:"pw" \r'
        etcdctl put a 1; quorate backup one >/dev/null
        export ETCDCTL_USER=$'\'root\'\r' ETCDCTL_PASSWORD=$'"pw" \r'
        etcdctl put a 2; quorate backup two >/dev/null
        ETCDCTL_USER= QUORATE_BACKUP_USER=$'root:"pw" \r' quorate backup three >/dev/null"#;
    let expected = "User root created\nAuthentication Enabled\nOK\nOK\n";
    assert_eq!(with_links(&cluster, script), expected);
}

#[test]
fn flags_of_a_command_may_precede_it() {
    let script = "etcdctl put a 1; etcdctl put a 2
        etcdctl --rev 2 --print-value-only get a
        quorate --prefix --rev 2 get a
        etcdctl snapshot save saved.db &>log
        etcdutl --data-dir one snapshot restore saved.db &>log
        etcdctl snapshot --data-dir two --name default restore saved.db &>log
        quorate --data-dir snapshot snapshot restore saved.db &>log
        echo {one,two,snapshot}/m*";
    let expected = "OK\nOK\n1\na\n1\none/member two/member snapshot/member\n";
    assert_eq!(with_links(&Cluster::started(1), script), expected);
}
