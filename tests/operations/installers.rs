//! Tests that a member starts with the settings that common installers give to etcd.
//!
//! The flags and variables are those of each installer. The names, paths and addresses are ours.

use std::process::Command;

use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::clean_command;
use crate::support::process::Process;
use crate::support::wait::wait_until;
use crate::support::{QUORATE, sandbox};

const HEALTH_URL: &str = "https://127.0.0.1:2379/health";

/// The settings that all installers have, as flags or as variables.
const COMMON: &str = "name=infra0 data-dir=data
    advertise-client-urls=https://127.0.0.1:2379 listen-client-urls=https://127.0.0.1:2379
    initial-advertise-peer-urls=https://127.0.0.1:2380 listen-peer-urls=https://127.0.0.1:2380
    initial-cluster=infra0=https://127.0.0.1:2380
    cert-file=member.pem key-file=member.key trusted-ca-file=ca.pem
    peer-cert-file=member.pem peer-key-file=member.key peer-trusted-ca-file=ca.pem";

/// Each installer, with its health URL and its further settings. The first setting decides whether
/// [`COMMON`] is passed as flags or as variables.
const INSTALLERS: [(&str, &str, &str); 8] = [
    (
        "kubeadm 1.32",
        "http://127.0.0.1:2381/readyz",
        "--client-cert-auth=true --peer-client-cert-auth=true --snapshot-count=10000
         --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s
         --listen-metrics-urls=http://127.0.0.1:2381",
    ),
    (
        "kubeadm 1.34",
        "http://127.0.0.1:2381/readyz",
        "--client-cert-auth=true --peer-client-cert-auth=true --snapshot-count=10000
         --feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s
         --listen-metrics-urls=http://127.0.0.1:2381",
    ),
    (
        "Talos",
        "https://127.0.0.1:2383/health",
        "--auto-tls=false --peer-auto-tls=false --client-cert-auth=true --peer-client-cert-auth=true
         --feature-gates=InitialCorruptCheck=true --feature-gates=CompactHashCheck=true
         --listen-client-urls=https://[::]:2379 --listen-client-http-urls=https://[::]:2383
         --initial-cluster-state=new --tls-min-version=TLS1.3 --watch-progress-notify-interval=5s",
    ),
    (
        "k0smotron",
        HEALTH_URL,
        "--client-cert-auth=true --peer-client-cert-auth=true --tls-min-version=TLS1.2
         --listen-client-urls=https://0.0.0.0:2379 --listen-peer-urls=https://0.0.0.0:2380
         --enable-pprof=false --auto-compaction-mode=periodic --auto-compaction-retention=5m
         --snapshot-count=10000 ETCD_INITIAL_CLUSTER_STATE=new",
    ),
    (
        "OpenShift",
        "https://127.0.0.1:9978/health",
        "--logger=zap --log-level=info --experimental-initial-corrupt-check=true
         --snapshot-count=10000 --client-cert-auth=true --peer-client-cert-auth=true
         --listen-client-urls=https://0.0.0.0:2379,unixs://127.0.0.1:0
         --metrics=extensive --listen-metrics-urls=https://0.0.0.0:9978
         ETCD_CIPHER_SUITES=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
         ETCD_ELECTION_TIMEOUT=1000 ETCD_HEARTBEAT_INTERVAL=100 ETCD_ENABLE_PPROF=true
         ETCD_EXPERIMENTAL_MAX_LEARNERS=3 ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION=200ms
         ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s ETCD_QUOTA_BACKEND_BYTES=8589934592
         ETCD_SOCKET_REUSE_ADDRESS=true ETCD_TLS_MIN_VERSION=TLS1.2",
    ),
    (
        "kubeasz",
        HEALTH_URL,
        "--listen-client-urls=https://127.0.0.2:2379,https://127.0.0.1:2379,http://127.0.0.3:2379
         --initial-cluster-token=etcd-cluster-0 --initial-cluster-state=new --wal-dir=
         --snapshot-count=50000 --auto-compaction-retention=1 --max-request-bytes=10485760
         --quota-backend-bytes=8589934592",
    ),
    (
        "Kubespray",
        HEALTH_URL,
        "ETCD_CLIENT_CERT_AUTH=true ETCD_PEER_CLIENT_CERT_AUTH=True ETCD_METRICS=basic
         ETCD_ELECTION_TIMEOUT=5000 ETCD_HEARTBEAT_INTERVAL=250 ETCD_PROXY=off
         ETCD_INITIAL_CLUSTER_STATE=new ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd
         ETCD_AUTO_COMPACTION_RETENTION=8 ETCD_SNAPSHOT_COUNT=100000",
    ),
    (
        "Bitnami",
        HEALTH_URL,
        "ETCD_LOG_LEVEL=info ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379 ETCD_AUTO_TLS=false
         ETCD_INITIAL_CLUSTER= ETCD_INITIAL_CLUSTER_STATE= ETCD_INITIAL_CLUSTER_TOKEN=",
    ),
];

fn command(settings: &str) -> Command {
    let mut command = clean_command(QUORATE);
    for (flag, value) in COMMON.split_whitespace().filter_map(|pair| pair.split_once('=')) {
        if settings.starts_with('-') {
            command.arg(format!("--{flag}={value}"));
        } else {
            command.env(quorate_core::config::variable_name(flag), value);
        }
    }
    for setting in settings.split_whitespace() {
        match setting.split_once('=') {
            Some((name, value)) if name.starts_with("ETCD_") => command.env(name, value),
            _ => command.arg(setting),
        };
    }
    command
}

#[test]
#[ignore = "needs root"]
fn settings_of_installers_start_a_member() {
    if !sandbox::enter(&["--net"], &["ip"]) {
        return;
    }
    sandbox::sh("ip link set lo up");
    let ca = TestCa::new("installers");
    let issued = ca.issue(&["127.0.0.1"]);
    let client = Client::with_tls(&ca, Some(&issued));
    for (installer, health_url, settings) in INSTALLERS {
        let dir = tempfile::tempdir().expect("a directory for the test");
        ca.write(&dir.path().join("ca.pem"));
        issued.write(dir.path(), "member");
        let mut command = command(settings);
        command.current_dir(dir.path());
        let mut member = Process::start(command, &dir.path().join("log"));
        wait_until(&format!("the member of {installer} is healthy"), || {
            assert!(member.is_running(), "{installer}: {}", member.log());
            client.get(health_url).is_ok_and(|response| response.status == 200)
        });
        let log = member.log();
        assert!(!log.contains("unknown variables"), "{installer}: {log}");
    }
}
