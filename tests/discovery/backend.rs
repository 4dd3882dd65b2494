//! Tests `quorate discovery -endpoints`, which stores its tokens in a Quorate or etcd cluster.

use std::process::Command;
use std::thread;

use crate::support::certificates::TestCa;
use crate::support::client::Client;
use crate::support::cluster::Cluster;
use crate::support::refusal::run;
use crate::support::service::DiscoveryProcess;
use crate::support::token::{discovery_command, registrations_at};
use crate::support::wait::{wait_for, wait_until};
use crate::support::{QUORATE, etcd};

/// Forms a cluster of three members with a token of the service. Returns the URL of the token.
fn form_cluster(service: &DiscoveryProcess) -> String {
    let url = service.new_token("?size=3");
    let mut cluster = Cluster::new(3);
    for member in 0..3 {
        let command = discovery_command(&cluster, member, &url);
        cluster.start_with(member, command);
    }
    cluster.await_ready();
    assert_eq!(registrations_at(&service.client, &url).len(), 3);
    url
}

#[test]
#[ignore = "slow"]
fn discovery_backend_tolerates_the_loss_of_one_member() {
    let mut store = Cluster::started(3);
    let endpoints = store.client_urls().join(",");
    let mut service = DiscoveryProcess::with_backend(&endpoints, &[]);
    let url = service.new_token("?size=2");
    let member = format!("{url}/1?prevExist=false");
    let poll = {
        let client = service.client.clone();
        let url = url.clone();
        thread::spawn(move || client.get(&format!("{url}?wait=true&recursive=true")))
    };
    let metrics = || service.get("/metrics").body;
    wait_until("the long poll is registered", || metrics().contains("quorate_discovery_polls 1\n"));
    store.kill(0);
    let put = |url: &str| {
        service.client.put(url, "value=a%3Dhttp%3A%2F%2Fa%3A1").expect("the server responds").status
    };
    wait_until("the member is registered", || matches!(put(&member), 201 | 412));
    let event = poll.join().expect("the poll").expect("the server responds").ok();
    assert_eq!(event.at("/node/value"), "a=http://a:1");
    assert_eq!(put(&member), 412, "a member registers only once");
    for (path, status) in [("/1", 405), ("/_config/size?prevExist=false", 405)] {
        assert_eq!(put(&format!("{url}{path}")), status, "{path}");
    }
    form_cluster(&service);
    // The service itself is stateless.
    service.kill();
    service.start();
    assert_eq!(registrations_at(&service.client, &url), ["a=http://a:1"]);
    store.kill(1);
    let no_quorum = service.client.get(&url).expect("the server responds");
    assert!(matches!(no_quorum.status, 500 | 503), "{no_quorum:?}");
    assert_eq!(service.get("/health").status, 503);
}

#[test]
#[ignore = "needs etcd 3.4"]
fn discovery_service_stores_tokens_in_etcd() {
    let etcd = etcd::server();
    let store = Cluster::new(1).with_etcd(&etcd, &[0]).launch();
    form_cluster(&DiscoveryProcess::with_backend(&store.url(0, ""), &[]));
}

#[test]
#[ignore = "slow"]
fn discovery_service_authenticates_to_its_backend() {
    let store = Cluster::started(1);
    let user = store.url(0, "/v2/auth/users/root");
    store
        .client
        .put_json(&user, r#"{"user":"root","password":"p@ss"}"#)
        .expect("the server responds")
        .ok();
    let enabled =
        store.client.put(&store.url(0, "/v2/auth/enable"), "").expect("the server responds");
    assert_eq!(enabled.status, 200);
    let guest = store.url(0, "/v2/auth/roles/guest");
    let all = r#"{"role":"guest","revoke":{"kv":{"read":["/*"],"write":["/*"]}}}"#;
    let root = [("Authorization".to_owned(), "Basic cm9vdDpwQHNz".to_owned())].into();
    store.client.request("PUT", &guest, &root, Some(all)).expect("the server responds").ok();

    let endpoint = store.url(0, "");
    let host = endpoint.trim_start_matches("http://");
    let service = DiscoveryProcess::with_backend(&format!("http://root:p%40ss@{host}"), &[]);
    form_cluster(&service);
    let log = service.log();
    assert!(log.contains(&endpoint) && !log.contains("p%40ss"), "{log}");
    let anonymous = DiscoveryProcess::unhealthy(&endpoint);
    let refused = anonymous.get("/new");
    assert_eq!(refused.status, 503, "{refused:?}");
    assert!(anonymous.log().contains("refused access"), "{}", anonymous.log());
}

#[test]
#[ignore = "slow"]
fn token_expiry_in_the_backend_fails_long_polls() {
    let store = Cluster::started(1);
    let service = DiscoveryProcess::with_backend(&store.url(0, ""), &["-token-ttl", "3"]);
    let url = service.new_token("?size=2");
    let poll = service
        .client
        .get(&format!("{url}?wait=true&recursive=true"))
        .expect("the long poll returns");
    assert_eq!((poll.status, poll.at("/errorCode")), (400, 401.into()));
    let gone = service.client.get(&url).expect("the server responds");
    assert_eq!((gone.status, gone.at("/errorCode")), (404, 100.into()));
    let token = url.rsplit('/').next().expect("a token");
    wait_until("the expired token is deleted", || {
        let key_url = store.url(0, &format!("/v2/keys/_etcd/registry/{token}"));
        store.client.get(&key_url).is_ok_and(|response| response.status == 404)
    });
}

#[test]
#[ignore = "slow"]
fn tokens_are_deleted_and_service_is_healthy_despite_a_large_listing() {
    let store = Cluster::new(1).with_long_timeouts().launch();
    // A few values make the listing as large as 150,000 tokens would.
    let value = "x".repeat(1 << 20);
    let keys: Vec<String> = (0..18).map(|it| format!("/_etcd/registry/{it:040x}")).collect();
    for key in &keys {
        store.put(0, key, &value);
    }
    let lasting = DiscoveryProcess::with_backend(&store.url(0, ""), &[]);
    let active = lasting.new_token("");
    let _sweeping = DiscoveryProcess::with_backend(&store.url(0, ""), &["-token-ttl", "3"]);
    wait_until("the expired tokens are deleted", || {
        keys.iter().all(|key| store.get(0, &format!("/v2/keys{key}")).status == 404)
    });
    lasting.client.get(&active).expect("the server responds").ok();
}

#[test]
#[ignore = "slow"]
fn discovery_service_reaches_its_backend_over_https() {
    let authority = TestCa::new("store");
    let mut store = Cluster::new(1).with_https(Client::with_tls(&authority, None));
    authority.issue(&[store.host()]).write(store.dir(), "own");
    let file = |name: &str| store.dir().join(name).to_str().expect("a path in UTF-8").to_owned();
    let cert = file("own.pem");
    let key = file("own.key");
    let ca = file("ca.pem");
    authority.write(ca.as_ref());
    store.start_with_args(
        0,
        &[
            "-initial-cluster",
            &store.initial_cluster(),
            "-cert-file",
            &cert,
            "-key-file",
            &key,
            "-peer-cert-file",
            &cert,
            "-peer-key-file",
            &key,
        ],
    );
    store.await_ready();
    form_cluster(&DiscoveryProcess::with_backend(&store.url(0, ""), &["-endpoints-ca-file", &ca]));
    let without_ca = DiscoveryProcess::unhealthy(&store.url(0, ""));
    assert_eq!(without_ca.get("/health").status, 503);
    let message = wait_for("the log gives the cause", || {
        let log = without_ca.log();
        log.contains("unknown CA").then_some(log)
    });
    assert!(message.contains("-discovery-ca-file"), "{message}");
}

#[test]
fn invalid_discovery_endpoints_are_refused() {
    let command = |flags: &[&str]| {
        let mut command = Command::new(QUORATE);
        command.arg("discovery").args(flags);
        command
    };
    let exit = run(command(&["-endpoints", "localhost:2379"]));
    exit.assert_refused(
        2,
        "invalid value for flag -endpoints: URL scheme must be http or https: localhost:2379",
    );
    let exit = run(command(&["-endpoints", "http://localhost:2379", "-data-dir", "/tmp/x"]));
    exit.assert_refused(1, "Set only one of flags -endpoints and -data-dir.");
}
