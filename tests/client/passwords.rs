//! Tests that a password reaches neither the network in clear, nor the process list.

use std::fs;

use super::v3::{sh, started};
use crate::support::binary;
use crate::support::cluster::{CLIENT_TIMEOUTS, Cluster, clean_command};
use crate::support::process::Process;

const OWN_TLS: &str = "-trusted-ca-file ca.pem -cert-file member.pem -key-file member.key";
const V2_TLS: &str = "--ca-file ca.pem --cert-file member.pem --key-file member.key";
const V3_TLS: &str = "--cacert ca.pem --cert member.pem --key member.key";

#[test]
fn each_spelling_of_the_tls_flags_selects_tls() {
    let cluster = Cluster::new(1).with_tls().launch();
    let script = format!(
        "export ETCDCTL_ENDPOINTS=${{ETCDCTL_ENDPOINTS#https://}}
        quorate backup -to own {OWN_TLS} >/dev/null
        ctl {V2_TLS} set /a 2; ctl {V2_TLS} --api 3 set /a 3"
    );
    assert_eq!(sh(&cluster, &script), "2\n3\n");
}

#[test]
fn password_is_not_sent_to_an_http_endpoint_beside_a_ca() {
    let cluster = started(Cluster::new(1));
    for line in [
        "quorate get a --cacert ca.pem --user root:pw",
        "ctl --ca-file ca.pem -u root:pw ls",
        "quorate backup -to a -trusted-ca-file ca.pem --user root:pw",
        "QUORATE_BACKUP_USER=root:pw quorate backup -to a --cacert ca.pem",
    ] {
        let output =
            sh(&cluster, &format!("touch ca.pem; ! {line} --endpoints $ETCDCTL_ENDPOINTS"));
        assert!(output.contains("would get the password in clear"), "{line}: {output}");
    }
}

#[test]
fn advertised_http_url_gets_no_password_if_the_endpoints_have_tls() {
    let mut cluster = Cluster::new(1).with_tls();
    let plain = format!("http://{}:2381", cluster.host());
    let listen = format!("{},{plain}", cluster.url(0, ""));
    cluster.start_with_args(0, &["-listen-client-urls", &listen, "-advertise-client-urls", &plain]);
    cluster.await_member(0);
    let synced = sh(&cluster, &format!("ctl {V2_TLS} --debug set /a 1"));
    assert!(!synced.contains(&plain), "{synced}");
    let status = format!("quorate {V3_TLS} endpoint status --cluster");
    assert!(sh(&cluster, &status).contains(&plain));
    let refusal = sh(&cluster, &format!("! {status} --user root:pw"));
    assert!(refusal.contains("does not get the password"), "{refusal}");
}

#[test]
fn passwords_leave_the_process_list() {
    let cluster = started(Cluster::new(1));
    sh(&cluster, "quorate put a seen");
    let url = cluster.url(0, "");
    let with_user = url.replace("://", "://root:hunter2@");
    for (line, ready) in [
        (format!("watch a --rev 1 --endpoints {url} --user root --password=hunter2"), "seen"),
        (format!("backup -to-dir b -follow -endpoints {with_user}"), "the base was saved"),
    ] {
        let mut command = clean_command(binary());
        command.args(line.split(' ')).envs(CLIENT_TIMEOUTS).current_dir(cluster.dir());
        let mut process = Process::start(command, &cluster.dir().join(ready));
        process.await_log(ready);
        let listed = fs::read_to_string(format!("/proc/{}/cmdline", process.id()));
        let listed = listed.expect("the process runs").replace('\0', " ");
        assert!(listed.trim_end().ends_with(&line.replace("hunter2", "*******")), "{listed}");
    }
}
