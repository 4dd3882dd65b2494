//! Tests Debian's package of the discovery.etcd.io service, with Quorate as both its store and its
//! client.

use std::process::Command;

use crate::support::address::unique_address;
use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::process::Process;
use crate::support::refusal::run;
use crate::support::require;
use crate::support::token::{discovery_command, registrations_at};
use crate::support::wait::wait_until;

const PROGRAM: &str = "discovery.etcd.io";

#[test]
#[ignore = "needs etcd-discovery"]
fn debian_discovery_service_works_with_quorate_as_its_store() {
    require::program(PROGRAM);
    let store = Cluster::started(3);
    let address = unique_address();
    let base = format!("http://{address}:2379");
    let mut command = Command::new(PROGRAM);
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
