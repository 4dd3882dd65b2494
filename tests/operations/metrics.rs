//! Tests a member's v2 statistics, Prometheus metrics and log level.

use std::collections::BTreeMap;

use crate::support::cluster::Cluster;
use crate::support::etcd;
use crate::support::wait::wait_until;

/// The value of a metric, with its labels; 0 if it is absent.
pub(crate) fn metric(cluster: &Cluster, member: usize, name: &str) -> f64 {
    cluster.metric(member, name).unwrap_or(0.0)
}

/// Starts three members whose election timeout is so long that a busy machine keeps its leader.
fn stable_cluster() -> Cluster {
    Cluster::new(3).with_long_timeouts().launch()
}

#[test]
fn v2_stats_count_appends_and_followers() {
    let cluster = stable_cluster();
    let leader = cluster.leader();
    for number in 0..10 {
        cluster.put(leader, "/counted", &number.to_string());
        // Otherwise a slow follower would get several writes in one append.
        cluster.await_converged("/counted");
    }
    for member in 0..3 {
        let stats = |kind: &str| {
            let url = cluster.url(member, &format!("/v2/stats/{kind}"));
            cluster.client.get(&url).expect("the server responds")
        };
        let local = stats("self").ok();
        let state = if member == leader { "StateLeader" } else { "StateFollower" };
        assert_eq!(local.at("/state"), state);
        assert_eq!(local.at("/name"), format!("infra{member}"));
        let sent = local.at("/sendAppendRequestCnt").as_u64().expect("a number");
        let received = local.at("/recvAppendRequestCnt").as_u64().expect("a number");
        let followers = stats("leader");
        if member == leader {
            assert!(sent >= 10, "{local:?}");
            let followers = followers.ok().at("/followers");
            let followers = followers.as_object().expect("an object");
            assert_eq!(followers.len(), 2, "{followers:?}");
            for follower in followers.values() {
                assert!(follower["counts"]["success"].as_u64() > Some(0), "{follower}");
                assert!(follower["latency"]["average"].as_f64() > Some(0.0), "{follower}");
            }
        } else {
            assert!(received >= 5, "{local:?}");
            assert_eq!(followers.status, 403);
        }
        let store = stats("store").ok();
        wait_until("the writes are applied and counted", || {
            stats("store").at("/setsSuccess").as_u64() >= Some(10)
        });
        assert_eq!(store.at("/watchers"), 0);
    }
}

#[test]
#[ignore = "slow"]
fn metrics_reflect_leadership_writes_and_peer_traffic() {
    let cluster = stable_cluster();
    let leader = cluster.leader();
    let _watch = cluster.client.watch(&cluster.url(leader, "/v2/keys/m?wait=true"));
    for number in 0..10 {
        cluster.put(leader, "/metered", &number.to_string());
    }
    cluster.get(leader, "/v2/keys/absent");
    let is_leader = |member| metric(&cluster, member, "etcd_server_is_leader");
    assert_eq!((0..3).map(is_leader).sum::<f64>(), 1.0);
    for (name, min) in [
        ("etcd_server_has_leader", 1.0),
        ("etcd_server_proposals_committed_total", 10.0),
        ("etcd_server_proposals_applied_total", 10.0),
        ("etcd_disk_wal_fsync_duration_seconds_count", 5.0),
        ("etcd_debugging_store_writes_total{action=\"set\"}", 10.0),
        ("etcd_debugging_store_watchers", 1.0),
        ("etcd_debugging_store_watch_requests_total", 1.0),
        ("etcd_http_received_total{method=\"PUT\"}", 10.0),
        ("etcd_http_failed_total{code=\"404\",method=\"GET\"}", 1.0),
        ("etcd_server_version{server_version=\"3.6.14\"}", 1.0),
        ("etcd_cluster_version{cluster_version=\"3.6\"}", 1.0),
        ("process_open_fds", 5.0),
        ("process_resident_memory_bytes", 1e6),
        ("process_start_time_seconds", 1e9),
    ] {
        wait_until(&format!("{name} reaches {min}"), || metric(&cluster, leader, name) >= min);
    }
    let members = cluster.get(leader, "/v2/members");
    let members = members.at("/members");
    for member in members.as_array().expect("a list") {
        let id = member["id"].as_str().expect("an ID");
        let name = &member["name"];
        if *name == format!("infra{leader}") {
            continue;
        }
        for metric_name in [
            format!("etcd_network_peer_sent_bytes_total{{To=\"{id}\"}}"),
            format!("etcd_network_peer_received_bytes_total{{From=\"{id}\"}}"),
            format!("etcd_network_peer_round_trip_time_seconds_count{{To=\"{id}\"}}"),
        ] {
            wait_until(&metric_name, || metric(&cluster, leader, &metric_name) > 0.0);
        }
    }
}

/// Existing dashboards and alert rules for etcd must keep working.
#[test]
#[ignore = "slow"]
fn metrics_used_by_etcd_dashboards_and_alerts_exist() {
    let cluster = Cluster::started(3);
    cluster.put(0, "/metered", "1");
    let names = include_str!("../data/dashboard-metrics.txt").lines();
    for name in names.filter(|line| !line.starts_with('#')) {
        wait_until(name, || {
            let text = cluster.get(cluster.leader(), "/metrics").ok().body;
            text.lines().any(|line| line.split(['{', ' ']).next() == Some(name))
        });
    }
}

/// Prefixes of etcd's metrics that Quorate lacks, because it has nothing to measure there.
/// `docs/generated/differences.md` lists them.
const ABSENT_PREFIXES: &[&str] = &[
    // Go's runtime, and its library for Prometheus.
    "go_",
    "promhttp_",
    "etcd_server_go_version",
    // etcd's proxy for gRPC.
    "etcd_grpc_",
    // The database of the v3 API, and how it is searched.
    "etcd_mvcc_db_open_read_transactions",
    "etcd_mvcc_hash_",
    "etcd_debugging_mvcc_db_compaction_keys_",
    "etcd_debugging_mvcc_db_compaction_pause_",
    "etcd_debugging_mvcc_db_compaction_total_",
    "etcd_debugging_mvcc_index_compaction_",
    "etcd_debugging_mvcc_total_put_size_",
    "etcd_debugging_disk_backend_",
    "etcd_disk_backend_defrag_",
    "etcd_disk_backend_snapshot_",
    "etcd_snap_db_",
    // Steps that only etcd has.
    "etcd_debugging_snap_save_",
];

/// The metrics of a single member, with their types.
fn metrics(cluster: &Cluster) -> BTreeMap<String, String> {
    cluster.put(0, "/metered", "1");
    for path in ["/v2/keys/absent", "/health", "/metrics"] {
        cluster.get(0, path);
    }
    let text = cluster.get(0, "/metrics").ok().body;
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    types.map(|(name, kind)| (name.to_owned(), kind.to_owned())).collect()
}

/// A dashboard for etcd finds its metrics.
#[test]
#[ignore = "needs etcd 3.4"]
fn etcd_metrics_are_exported_unless_listed_as_absent() {
    let server = etcd::server();
    let theirs = metrics(&Cluster::new(1).with_etcd(&server, &[0]).launch());
    let ours = metrics(&Cluster::started(1));
    assert!(theirs.len() > 50, "{theirs:?}");
    for (name, kind) in &theirs {
        let absent = ABSENT_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        assert_eq!(ours.get(name), (!absent).then_some(kind), "{name}");
    }
    for prefix in ABSENT_PREFIXES {
        assert!(theirs.keys().any(|name| name.starts_with(prefix)), "{prefix} is not etcd's");
    }
}

#[test]
fn log_level_can_be_changed_at_runtime() {
    let mut cluster = Cluster::started(1);
    let set = |cluster: &Cluster, level: &str| {
        let url = cluster.url(0, "/config/local/log");
        let body = format!("{{\"Level\":\"{level}\"}}");
        let response = cluster.client.request("PUT", &url, &BTreeMap::new(), Some(&body));
        assert_eq!(response.expect("the server responds").status, 204);
    };
    let traces = |cluster: &mut Cluster| cluster.process(0).log().matches("TRACE").count();
    assert_eq!(traces(&mut cluster), 0);
    set(&cluster, "TRACE");
    cluster.put(0, "/logged", "1");
    wait_until("the member logs at TRACE level", || traces(&mut cluster) > 0);
    set(&cluster, "INFO");
    let before = traces(&mut cluster);
    cluster.put(0, "/logged", "2");
    assert_eq!(traces(&mut cluster), before);
}
