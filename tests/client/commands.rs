//! Tests the client commands of `quorate` itself, the connection flags that all commands share, the
//! short help, and the warnings of `quorate ctl`.

use super::v3::{sh, started};
use crate::support::QUORATE;
use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::wait::wait_until;

#[test]
fn commands_of_the_binary_always_use_v3() {
    let cluster = started(Cluster::new(1));
    for (script, expected) in [
        ("ETCDCTL_API=2 quorate put /a 1; ctl -3 get /a", "OK\n/a\n1\n"),
        ("quorate --endpoints $ETCDCTL_ENDPOINTS -wsimple get /a", "/a\n1\n"),
        ("quorate put $'\\xff' help; quorate --hex get $'\\xff' | sed -n 1p", "OK\n\\xff\n"),
        (
            "quorate --dial-timeout 20s lease list; quorate compact 2",
            "found 0 leases\ncompacted revision 2\n",
        ),
        ("quorate status -w json | grep -c '\"role\": \"leader\"'", "1\n"),
        ("quorate del /a --api 2 2>&1 | grep -c 'always uses the v3'; quorate del /a", "1\n1\n"),
        ("quorate put /b 1; quorate ctl complete -- 'quorate get /'", "OK\n/b\n"),
        ("quorate --endpoints $ETCDCTL_ENDPOINTS migrate check -o json | grep -c '^{'", "1\n"),
    ] {
        assert_eq!(sh(&cluster, script), expected, "{script}");
    }
}

#[test]
fn ctl_warns_when_it_has_probably_chosen_the_wrong_api() {
    let cluster = started(Cluster::new(1));
    for (line, output, warning) in [
        ("get / --prefix", "", ""),
        ("put /a 1", "1\n", "use 'quorate put'"),
        ("set /a 1", "1\n", ""),
        ("--api 2 put /a 1", "1\n", ""),
        ("get /a --prefix", "", "only the v2 API has this key"),
        ("-3 get /a --prefix", "", ""),
        ("user add root:pw", "User root created\n", ""),
        ("auth enable", "Authentication Enabled\n", "only the\npermissions of the v2 role guest"),
    ] {
        assert_eq!(sh(&cluster, &format!("ctl {line} 2>stderr")), output, "{line}");
        let stderr = sh(&cluster, "cat stderr");
        assert!(
            stderr.contains(warning) && stderr.is_empty() == warning.is_empty(),
            "{line}: {stderr}"
        );
    }
    let remedy = "url=http://root:pw@${ETCDCTL_ENDPOINTS#http://}
        quorate user add root:pw --endpoints $url; quorate auth enable --endpoints $url
        quorate get /a 2>/dev/null || echo refused";
    assert_eq!(sh(&cluster, remedy), "User root created\nAuthentication Enabled\nrefused\n");
}

#[test]
fn v3_auth_enable_says_that_it_closes_the_v2_keys() {
    let cluster = started(Cluster::new(1));
    let output = sh(&cluster, "ctl set /a 1; quorate user add root:pw; quorate auth enable 2>&1");
    assert!(output.contains("the v2 keys now need root's password"), "{output}");
}

#[test]
#[ignore = "slow"]
fn tls_flags_and_variables_of_etcdctl_work_for_each_command() {
    let cluster = Cluster::new(1).with_tls().launch();
    let script = r#"
        url=$ETCDCTL_ENDPOINTS
        quorate status | grep -q 'the file of --cacert'
        quorate backup -to none 2>&1 | grep -q 'the file of --cacert'
        export ETCDCTL_ENDPOINTS=${url#https://}
        quorate --cacert ca.pem backup --cert member.pem --key member.key -to flags
        export ETCDCTL_CERT=member.pem ETCDCTL_KEY=member.key
        quorate backup --insecure-skip-tls-verify -to unverified
        export ETCDCTL_CACERT=ca.pem
        quorate backup -to variables
        quorate status | grep '1 of 1'
        ctl status | grep '1 of 1'
        ctl --endpoints $url set /a 1
        export ETCDCTL_CACERT=missing ETCDCTL_CERT=missing ETCDCTL_ENDPOINTS=unix:missing
        quorate backup -endpoints $url -to own \
            -trusted-ca-file ca.pem -cert-file member.pem -key-file member.key"#;
    sh(&cluster, script);
}

#[test]
fn backup_logs_in_as_the_client_does() {
    let cluster = started(Cluster::new(1));
    let script = "
        ETCDCTL_USER=root:unused quorate backup -to open
        ETCDCTL_USER=root quorate backup -to unattended
        quorate user add root:p@s,s; quorate auth enable
        quorate backup -to none --user root 2>&1 | grep 'has no password'
        QUORATE_BACKUP_USER=root:wrong quorate backup -to flags --user root --password p@s,s
        ETCDCTL_USER=root:p@s,s quorate backup -to variable
        ETCDCTL_USER=root:wrong QUORATE_BACKUP_USER=root:p@s,s quorate backup -to own";
    sh(&cluster, script);
}

#[test]
#[ignore = "slow"]
fn join_presents_the_certificate_of_the_connection_flags() {
    let ca = TestCa::new("members and clients");
    let mut cluster = Cluster::new(2).with_tls_by(&ca, "root").with_initial(&[0]);
    ca.issue_for_user("root").write(cluster.dir(), "root");
    cluster.start(0);
    cluster.await_member(0);
    let as_root = "export ETCDCTL_CACERT=ca.pem ETCDCTL_CERT=root.pem ETCDCTL_KEY=root.key";
    sh(&cluster, &format!("{as_root}; quorate user add root:pw; quorate auth enable"));
    let mut join = clean_command(QUORATE);
    join.current_dir(cluster.dir()).args(["join", "--cert", "root.pem", "--key", "root.key"]);
    join.args(cluster.command(1).get_args());
    join.env("ETCDCTL_ENDPOINTS", cluster.url(0, "").replace("https://", ""));
    cluster.start_with(1, join);
    cluster.await_member(1);
}

#[test]
fn discovery_service_reaches_its_store_with_the_connection_flags() {
    let mut cluster = Cluster::new(2).with_tls().with_initial(&[0]);
    cluster.start(0);
    cluster.await_member(0);
    let tls = "--cacert ca.pem --cert member.pem --key member.key";
    sh(&cluster, &format!("quorate {tls} user add root:p@ss; quorate {tls} auth enable"));
    let listen = cluster.url(1, "").replace("https", "http");
    let mut service = clean_command(QUORATE);
    service.args(["discovery", "-listen", &listen, "-endpoints", &cluster.url(0, "")]);
    service.args(tls.split(' ')).args(["--user", "root:p@ss"]).current_dir(cluster.dir());
    cluster.start_with(1, service);
    wait_until("the service creates a token", || {
        Client::new().get(&format!("{listen}/new")).is_ok_and(|response| response.status == 200)
    });
}

#[test]
fn short_help_fits_on_one_screen_and_names_every_command() {
    let unstarted = Cluster::new(1);
    let help = sh(&unstarted, "quorate -h");
    assert_eq!(sh(&unstarted, "quorate help"), help);
    assert!(help.lines().count() < 24 && help.lines().all(|line| line.len() < 80), "{help}");
    let section = |text: &str| {
        let (_, rest) = text.split_once("Commands:\n").expect("the help lists commands");
        rest.split("\n\n").next().unwrap_or_default().to_owned()
    };
    let (groups, all) = (section(&help), section(&sh(&unstarted, "quorate --help")));
    let rows = all.lines().filter(|line| !line.starts_with("   "));
    for command in rows.filter_map(|line| line.split_whitespace().next()) {
        let is_listed = groups.split([' ', ',', '\n']).any(|word| word == command);
        assert!(is_listed, "add {command} to shell/daemon/src/flags/short_help.txt");
    }
    let help = sh(&unstarted, "quorate help lease grant");
    assert!(help.contains("quorate lease grant <ttl") && help.contains("--cacert"), "{help}");
    assert_eq!(sh(&unstarted, "quorate lease grant --help"), help);
}

#[test]
fn mistyped_command_gets_a_suggestion() {
    let unstarted = Cluster::new(1);
    for (line, suggestion) in [
        ("ptu a 1", "'quorate put'?"),
        ("Status", "'quorate status'?"),
        ("--cacert ca.pem memebr list", "'quorate member'?"),
        ("undo /a", "'quorate revert'?"),
        ("delete a", "'quorate del'?"),
        ("lease grnat 5", "'grant'?"),
        ("mkdir /a", "quorate ctl mkdir"),
    ] {
        let output = sh(&unstarted, &format!("quorate {line} || test $? = 1"));
        assert!(output.contains("unknown command") && output.contains(suggestion), "{output}");
    }
}
