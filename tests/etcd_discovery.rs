//! Tests Debian's package of the discovery.etcd.io service, with Quorate as both its store and its
//! client.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::support::address::unique_address;
use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::process::Process;
use crate::support::refusal::run;
use crate::support::token::{discovery_command, registrations_at};
use crate::support::wait::wait_until;
use crate::support::{SkipReason, report_skipped};

/// Finds the binary of the etcd-discovery package, if its configuration is installed too.
fn program() -> Option<PathBuf> {
    let path = PathBuf::from("discovery.etcd.io");
    let mut help = Command::new(&path);
    let installed = help.arg("--help").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok();
    (installed && Path::new("/etc/etcd-discovery/etcd-discovery.conf").exists()).then_some(path)
}

#[test]
#[ignore = "slow: runs in CI"]
fn debian_discovery_service_works_with_quorate_as_its_store() {
    let Some(program) = program() else {
        return report_skipped(
            "Debian's discovery service",
            SkipReason::Program("etcd-discovery".to_owned()),
        );
    };
    let store = Cluster::started(3);
    let address = unique_address();
    let base = format!("http://{address}:2379");
    let mut command = Command::new(program);
    command.args(["-a", &format!("{address}:2379"), "-h", &base, "-e", &store.url(0, "")]);
    let mut service = Process::start(command, &store.dir().join("service.log"));
    let client = Client::new();
    let get = |path: &str| client.get(&format!("{base}{path}"));
    // The health check creates a token and deletes it again.
    wait_until("the service is healthy", || {
        assert!(service.is_running(), "the process exited");
        get("/health")
            .is_ok_and(|response| (response.status, response.body.as_str()) == (200, "OK"))
    });
    let url = get("/new?size=3").expect("the server responds").ok().body;
    assert!(url.starts_with(&format!("{base}/")), "{url}");
    let mut cluster = Cluster::new(4);
    for member in 0..3 {
        let command = discovery_command(&cluster, member, &url);
        cluster.start_with(member, command);
    }
    for member in 0..3 {
        cluster.await_member(member);
    }
    cluster.put(1, "/a", "1");
    assert_eq!(cluster.get_quorum(2, "/a").at("/node/value"), "1");
    assert_eq!(registrations_at(&client, &url).len(), 3);
    let token = url.rsplit('/').next().expect("a token");
    let stored = store.get_quorum(2, &format!("/_etcd/registry/{token}"));
    assert_eq!(stored.at("/node/nodes").as_array().map(Vec::len), Some(3));

    let mut fourth = discovery_command(&cluster, 3, &url);
    fourth.args(["-discovery-fallback", "exit"]);
    run(fourth).assert_refused(1, "discovery: cluster is full");
    // The service returns 404 for an unknown token.
    let exit = run(discovery_command(&cluster, 3, &format!("{base}/{}", "0".repeat(32))));
    let message = "the cluster doesn't have a size configuration value in";
    assert!(exit.status == Some(1) && exit.output.contains(message), "{exit:?}");
}
