//! Tests that three members of etcd move to Quorate one by one, and back again, under a real
//! kube-apiserver. No acknowledged write and no event is lost, and no lease expires early.
//!
//! `QUORATE_MOVE_MEGABYTES` fills the store first. Use it with an optimized binary.

use std::time::Duration;

use serde_json::json;

use crate::support::certificates::TestCa;
use crate::support::cluster::Cluster;
use crate::support::dataset::Dataset;
use crate::support::etcd;
use crate::support::kubernetes::{ApiServer, releases};
use crate::support::lease_probe::LeaseProbes;
use crate::support::mixed::{FREQUENT_SNAPSHOTS, Kind, MixedCluster};
use crate::support::rng::env_number;
use crate::support::v3_client::base64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Security {
    None,
    /// Mutual TLS for peers and clients, and auth. kube-apiserver can log in only by certificate.
    TlsAndAuth,
}

#[test]
#[ignore = "needs etcd 3.5, Kubernetes"]
fn plain_cluster_of_3_5_moves_and_returns() {
    move_and_return(5, Security::None);
}

#[test]
#[ignore = "needs etcd 3.5, Kubernetes"]
fn secured_cluster_of_3_5_moves_and_returns() {
    move_and_return(5, Security::TlsAndAuth);
}

#[test]
#[ignore = "needs etcd 3.6, Kubernetes"]
fn plain_cluster_of_3_6_moves_and_returns() {
    move_and_return(6, Security::None);
}

#[test]
#[ignore = "needs etcd 3.7, Kubernetes"]
fn plain_cluster_of_3_7_moves_and_returns() {
    move_and_return(7, Security::None);
}

#[test]
#[ignore = "needs etcd 3.6, Kubernetes"]
fn secured_cluster_of_3_6_moves_and_returns() {
    move_and_return(6, Security::TlsAndAuth);
}

#[test]
#[ignore = "needs etcd 3.7, Kubernetes"]
fn secured_cluster_of_3_7_moves_and_returns() {
    move_and_return(7, Security::TlsAndAuth);
}

fn move_and_return(minor: u16, security: Security) {
    let etcd = etcd::server_3(minor);
    let kubernetes = releases().pop().expect("there is a release");
    let megabytes = env_number("QUORATE_MOVE_MEGABYTES").unwrap_or(0);
    let ca = TestCa::new("all");
    // kubeadm enables the initial corruption check.
    let mut cluster = Cluster::new(4)
        .with_flags(&["--experimental-initial-corrupt-check=true"])
        .with_flags(&["--quota-backend-bytes=8000000000"]);
    if security == Security::TlsAndAuth {
        cluster = cluster.with_tls_by(&ca, "");
        // etcd wants a peer's certificate to name the address that its connections come from.
        ca.issue(&[cluster.host(), "127.0.0.1"]).write(cluster.dir(), "member");
    }
    // The plain move replays etcd's log in its first join, unless the store is large.
    if security == Security::TlsAndAuth || megabytes > 0 {
        cluster = cluster.with_flags(&FREQUENT_SNAPSHOTS);
    }
    let mut mixed = MixedCluster::start_on(cluster, &etcd);
    mixed.timeout += Duration::from_secs(megabytes / 4);
    let mut data = Dataset::new("data", 0);
    match security {
        Security::None => {
            data = Dataset::new("data", megabytes * 1_000_000);
            data.write_all(&mixed.url(0));
        }
        Security::TlsAndAuth => mixed.enable_auth(),
    }
    let lease = mixed.call(0, "lease/grant", &json!({"TTL": 86_400}))["ID"].clone();
    mixed.call(0, "kv/put", &json!({"key": base64("leased"), "lease": lease}));
    // Each check hashes all members between two compactions, and stalls the writer meanwhile. A watch
    // without an event for a whole interval cannot resume, although it has missed nothing.
    let compaction_interval = Duration::from_secs(30 + megabytes / 20);
    let server = ApiServer::start(&kubernetes, &mixed.cluster, &ca, compaction_interval);
    let leases = LeaseProbes::start(&mixed.root, &mixed.cluster.client_urls());
    let check = |mixed: &mut MixedCluster, step: &str| {
        println!("{step}");
        server.await_progress();
        mixed.assert_equal();
    };

    let joined = match security {
        Security::None => mixed.join(&[]),
        Security::TlsAndAuth => mixed.join(&["-user", "root:root"]),
    };
    mixed.remove(0);
    check(&mut mixed, "Quorate has joined");
    mixed.move_leader(joined);
    check(&mut mixed, "Quorate leads");
    mixed.take_over(1);
    mixed.await_all();
    check(&mut mixed, "Quorate has started on etcd's directory");
    mixed.add(Kind::Quorate);
    mixed.remove(2);
    check(&mut mixed, "all members are Quorate");

    for old in mixed.slots() {
        let new = mixed.add(Kind::Etcd);
        mixed.move_leader(new);
        mixed.remove(old);
        check(&mut mixed, "etcd has returned to a member");
    }
    assert_eq!(mixed.slots_of(Kind::Etcd).len(), 3);

    // What etcd got from Quorate also lets it restart.
    let last = mixed.slots()[0];
    mixed.cluster.kill(last);
    mixed.restart(last);
    mixed.await_all();
    check(&mut mixed, "etcd has restarted");
    let (objects, expired) = (server.finish(), leases.stop());
    println!("{objects} objects were created and watched; {expired} leases expired on time");
    assert!(expired > 0, "no lease has expired");
    let leased = mixed.call(last, "kv/range", &json!({"key": base64("leased")}));
    assert_eq!(leased["kvs"][0]["lease"], lease);
    data.assert_stored(&mixed.url(last));
}
