//! Tests discovery over https: trusted CAs, and tunnelling through an HTTP proxy.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::certificates::TestCa;
use crate::support::cluster::{Cluster, dir_contents};
use crate::support::service::DiscoveryProcess;
use crate::support::token::{discovery_command, registrations_at};
use crate::support::tunnel::ConnectProxy;

/// Starts an https discovery service. Also returns the file with its CA certificate.
fn service() -> (DiscoveryProcess, PathBuf) {
    let ca = TestCa::new("discovery");
    let service = DiscoveryProcess::started_tls(&ca, &[]);
    let file = service.dir().join("ca.pem");
    ca.write(&file);
    (service, file)
}

fn with_ca_file(cluster: &Cluster, member: usize, url: &str, file: &Path) -> Command {
    let mut command = discovery_command(cluster, member, url);
    command.arg("-discovery-ca-file").arg(file);
    command
}

#[test]
#[ignore = "slow"]
fn cluster_forms_through_https_discovery() {
    let (service, file) = service();
    let url = service.new_token("?size=3");
    assert!(url.starts_with("https://"), "{url}");
    let mut cluster = Cluster::new(3);
    for member in 0..2 {
        let command = with_ca_file(&cluster, member, &url, &file);
        cluster.start_with(member, command);
    }
    // `SSL_CERT_FILE` replaces the system's CAs, and works too.
    let mut command = discovery_command(&cluster, 2, &url);
    command.env("SSL_CERT_FILE", &file);
    cluster.start_with(2, command);
    cluster.await_ready();
    assert_eq!(registrations_at(&service.client, &url).len(), 3);

    // A member with data ignores `-discovery-ca-file`, even if the file is gone.
    std::fs::remove_file(&file).expect("the CA file exists");
    cluster.kill(0);
    let command = with_ca_file(&cluster, 0, &url, &file);
    cluster.start_with(0, command);
    cluster.await_member(0);
}

#[test]
#[ignore = "slow"]
fn member_does_not_register_with_an_untrusted_service() {
    let (service, file) = service();
    let url = service.new_token("?size=1");
    let mut cluster = Cluster::new(1);
    let other_ca = service.dir().join("stranger.pem");
    TestCa::new("somebody else").write(&other_ca);
    let command = with_ca_file(&cluster, 0, &url, &other_ca);
    cluster.start_with(0, command);
    cluster.await_log(0, "it is signed by an unknown CA");
    assert_eq!(registrations_at(&service.client, &url), [""; 0]);
    assert_eq!(dir_contents(&cluster.data_dir(0)), []);
    cluster.kill(0);

    // A file that appears late is used from then on.
    let late = service.dir().join("late.pem");
    let command = with_ca_file(&cluster, 0, &url, &late);
    cluster.start_with(0, command);
    cluster.await_log(0, &format!("cannot read {}", late.display()));
    std::fs::copy(&file, &late).expect("the CA file exists");
    cluster.await_ready();
}

#[test]
#[ignore = "slow"]
fn https_discovery_tunnels_through_an_http_proxy() {
    let (service, file) = service();
    let url = service.new_token("?size=1");
    let tunnel = ConnectProxy::open(Some("Basic dTpw"));
    let mut cluster = Cluster::new(1);
    let command = |cluster: &Cluster, user: &str| {
        let mut command = with_ca_file(cluster, 0, &url, &file);
        command.args(["-discovery-proxy", &format!("http://{user}{}", tunnel.address)]);
        command
    };
    let anonymous = command(&cluster, "");
    cluster.start_with(0, anonymous);
    let address = service.base.trim_start_matches("https://");
    let refused = format!("the proxy {}: it refused to connect to {address}", tunnel.address);
    cluster.await_log(0, &refused);
    cluster.kill(0);
    let authenticated = command(&cluster, "u:p@");
    cluster.start_with(0, authenticated);
    cluster.await_ready();
    assert_eq!(registrations_at(&service.client, &url).len(), 1);
    // The proxy sees the destination, but neither the token nor the registrations.
    let token = url.rsplit('/').next().expect("a token");
    for head in tunnel.heads() {
        assert!(head.starts_with(&format!("CONNECT {address} HTTP/1.1\r\n")), "{head}");
        assert!(!head.contains(token), "{head}");
    }
}
