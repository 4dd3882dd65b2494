//! Tests members that are far apart, or whose network is faulty.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::background::Background;
use crate::support::cluster::Cluster;
use crate::support::corruption::{await_repaired, last_segment, overwrite, written_len};
use crate::support::dns::MockDnsServer;
use crate::support::etcd;
use crate::support::membership::{add, join, learner_count};
use crate::support::wait::wait_until;
use crate::support::wan::Wan;

const ROUND_TRIP: Duration = Duration::from_millis(150);

/// Prepares members with TLS, each at a site of its own, and tunes them as the manual says.
fn across_sites(cluster: Cluster) -> Cluster {
    let flags = ["--heartbeat-interval=150", "--election-timeout=1500"];
    let cluster = cluster.relayed().with_tls().with_flags(&flags);
    Wan::open(&cluster, ROUND_TRIP);
    cluster
}

fn grant(cluster: &Cluster, ttl: u32) -> Value {
    json!({"ID": cluster.post_v3(0, "lease/grant", &json!({"TTL": ttl})).ok().at("/ID")})
}

#[test]
fn changed_byte_between_members_is_never_stored() {
    let cluster = Cluster::new(3).relayed();
    let wan = Wan::open(&cluster, Duration::ZERO);
    let mut cluster = cluster.launch();
    wan.change_once("balance-100");
    cluster.put(cluster.leader(), "/key", "balance-100");
    for member in 0..3 {
        assert_eq!(cluster.get_quorum(member, "/key").at("/node/value"), "balance-100");
    }
    assert!((0..3).any(|member| cluster.process(member).log().contains("checksum mismatch")));
}

#[test]
fn follower_forwards_lease_requests_while_dns_fails() {
    let (dns, mut cluster) = (MockDnsServer::start(), Cluster::new(3));
    dns.set_host("peers.test", &[cluster.host()]);
    let host = cluster.host().to_owned();
    let by_name = |urls: String| urls.replace(&host, "peers.test");
    for member in 0..3 {
        let (list, url) = (by_name(cluster.initial_cluster()), by_name(cluster.peer_url(member)));
        cluster.start_with_args(
            member,
            &[
                "-discovery-srv-resolver",
                &dns.address(),
                "-initial-cluster",
                &list,
                "-initial-advertise-peer-urls",
                &url,
            ],
        );
    }
    cluster.await_ready();
    let (lease, follower) = (grant(&cluster, 600), (cluster.leader() + 1) % 3);
    wait_until("the follower has probed both peers", || {
        let round_trips = cluster.get(follower, "/debug/vars").at("/quorate.health/roundTripsUs");
        round_trips.as_object().is_some_and(|peers| peers.len() == 2)
    });
    dns.set_failing("peers.test", true);
    // Each query takes a call, so these need more connections than were open.
    std::thread::scope(|scope| {
        for _ in 0..20 {
            scope.spawn(|| {
                assert_eq!(
                    cluster.post_v3(follower, "lease/timetolive", &lease).ok().at("/grantedTTL"),
                    "600"
                );
            });
        }
    });
    assert_eq!(cluster.post_v3(follower, "lease/keepalive", &lease).at("/result/TTL"), "600");
}

#[test]
#[ignore = "slow"]
fn distant_members_form_join_repair_and_restart_without_a_failed_request() {
    let mut cluster = across_sites(Cluster::new(4).with_initial(&[0, 1, 2]));
    (0..3).for_each(|member| cluster.start(member));
    cluster.await_ready();
    let lease = grant(&cluster, 10).to_string();
    // Each write appends to a directory, so a lost or repeated one changes its length.
    let writer_at = |cluster: &Cluster, member| {
        let (client, lease) = (cluster.client.clone(), lease.clone());
        let [queue, renew] =
            ["/v2/keys/queue", "/v3/lease/keepalive"].map(|it| cluster.url(member, it));
        Background::start(move |signal| {
            let mut writes = 0;
            while signal.pause(Duration::from_millis(10)) {
                assert_eq!(client.post(&queue, "value=v").expect("a response").status, 201);
                assert_eq!(
                    client.post_json(&renew, &lease).expect("a response").at("/result/TTL"),
                    "10"
                );
                writes += 1;
            }
            writes
        })
    };
    let writer = writer_at(&cluster, 0);
    add(&cluster, 1, 3);
    join(&mut cluster, 3, &[0, 1, 2, 3]);
    cluster.await_member(3);
    wait_until("the new member is promoted", || learner_count(&cluster, 3) == 0);

    cluster.terminate(2);
    let log = last_segment(&cluster.data_dir(2));
    overwrite(&log, written_len(&log) / 2, &[0xff; 64]);
    cluster.start(2);
    cluster.await_member(2);
    await_repaired(&cluster);
    let mut writes = writer.stop();

    for member in 0..4 {
        let writer = writer_at(&cluster, (member + 1) % 4);
        assert!(cluster.terminate(member).success());
        cluster.start(member);
        cluster.await_member(member);
        writes += writer.stop();
    }
    for member in 0..4 {
        let nodes = cluster.get_quorum(member, "/queue").at("/node/nodes");
        assert_eq!(nodes.as_array().map(Vec::len), Some(writes));
    }
}

/// Prints the table of distant members in `docs/reference/performance.md`.
#[test]
#[ignore = "needs etcd 3.5"]
fn distant_members_serve_the_same_requests_as_etcd() {
    let etcd = Cluster::new(3)
        .with_etcd(&etcd::server_3(5), &[0, 1, 2])
        .with_flags(&["--experimental-peer-skip-client-san-verification"]);
    for (name, cluster) in [("Quorate", Cluster::new(3)), ("etcd", etcd)] {
        let cluster = across_sites(cluster).launch();
        let is_leader =
            |member: &usize| cluster.metric(*member, "etcd_server_is_leader") == Some(1.0);
        let leader = (0..3).find(is_leader).expect("a leader");
        for (role, member) in [("leader", leader), ("follower", (leader + 1) % 3)] {
            let key = json!({"key": "aw=="});
            for (path, body) in
                [("lease/keepalive", &grant(&cluster, 600)), ("kv/put", &key), ("kv/range", &key)]
            {
                let mut times = [(); 11].map(|()| {
                    let start = Instant::now();
                    let response = cluster.post_v3(member, path, body).ok();
                    assert!(response.body.contains("revision"), "{response:?}");
                    start.elapsed()
                });
                times.sort_unstable();
                println!("{name}, {path} at the {role}: {} ms", times[5].as_millis());
            }
        }
    }
}
