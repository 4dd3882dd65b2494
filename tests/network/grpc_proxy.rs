//! Tests `quorate grpc-proxy start`, as a sidecar that publishes a member's metrics runs it.

use std::process::Command;

use crate::support::binary;
use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, clean_command};
use crate::support::process::Process;
use crate::support::refusal::run;
use crate::support::sandbox;
use crate::support::wait::{wait_for, wait_until};

fn quorate(words: &str) -> Command {
    let mut command = clean_command(binary());
    command.args(words.split_whitespace());
    command
}

#[test]
fn proxy_forwards_grpc_and_metrics_with_tls_and_writes_no_file() {
    let ca = TestCa::new("cluster");
    let cluster = Cluster::new(1).with_tls_by(&ca, "infra").launch();
    let (host, dir) = (cluster.host(), cluster.dir().join("proxy"));
    std::fs::create_dir(&dir).unwrap();
    let tls = "--cacert ../ca.pem --cert ../member.pem --key ../member.key";
    let mut command = quorate(&format!(
        "grpc-proxy start --endpoints {host}:2379 --listen-addr {host}:2400 {tls}
         --metrics-addr https://{host}:2401 --advertise-client-url= --resolver-ttl 0
         --cert-file ../member.pem --key-file ../member.key --trusted-ca-file ../ca.pem"
    ));
    command.current_dir(&dir);
    let _proxy = Process::start(command, &cluster.dir().join("proxy.log"));
    let metrics = format!("https://{host}:2401/metrics");
    wait_until("the proxy has the member's metrics", || {
        cluster.client.get(&metrics).is_ok_and(|it| it.body.contains("etcd_server_has_leader 1"))
    });
    let get = |path: &str| cluster.client.get(&format!("https://{host}:2401{path}")).unwrap().ok();
    assert_eq!(get("/proxy/health").at("/health"), "true");
    assert!(get("/proxy/metrics").body.contains("process_resident_memory_bytes"));
    assert!(Client::with_tls(&ca, None).get(&metrics).is_err());
    let mut put = quorate(&format!("etcdctl --endpoints {host}:2400 {tls} put key value"));
    wait_until("a call is forwarded", || sandbox::run(put.current_dir(&dir)).is_ok());
    assert_eq!(dir.read_dir().unwrap().count(), 0);
    let log = std::fs::read_to_string(cluster.dir().join("proxy.log")).unwrap();
    assert!(!log.contains("-peer-trusted-ca-file"), "the proxy has no such flag: {log}");
}

#[test]
fn proxy_lists_its_advertised_address_in_place_of_the_members() {
    let cluster = Cluster::started(1);
    let host = cluster.host();
    let command = quorate(&format!(
        "grpc-proxy start --endpoints {host}:2379 --listen-addr {host}:2400
         --advertise-client-url proxy.test:1"
    ));
    let _proxy = Process::start(command, &cluster.dir().join("proxy.log"));
    let mut list = quorate(&format!("etcdctl --endpoints {host}:2400 member list"));
    let output =
        wait_for("the proxy responds", || list.output().ok().filter(|it| it.status.success()));
    let members = String::from_utf8_lossy(&output.stdout);
    assert!(members.contains(" proxy.test:1") && !members.contains(host), "{members}");
}

#[test]
fn trusted_ca_without_tls_is_refused() {
    let cluster = Cluster::new(1);
    let host = cluster.host();
    for flags in [format!("{host}:2400"), format!("http://{host}:2400 --cert-file c --key-file k")]
    {
        run(quorate(&format!(
            "grpc-proxy start --endpoints {host}:2379 --trusted-ca-file ca --listen-addr {flags}"
        )))
        .assert_refused(1, "error verifying flags, -trusted-ca-file needs a listener with TLS");
    }
}

#[test]
fn unsupported_flag_is_refused_by_name() {
    let url = Cluster::new(1).url(0, "");
    run(quorate(&format!("grpc-proxy start --endpoints {url} --namespace tenant/")))
        .assert_refused(1, "grpc-proxy does not support -namespace");
}
