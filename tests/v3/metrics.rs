//! Tests that etcd's metrics about probes, leases, learners and watches follow what happens.

use serde_json::{Value, json};

use crate::operations::metrics::metric;
use crate::support::binary;
use crate::support::cluster::{CLIENT_TIMEOUTS, Cluster, clean_command};
use crate::support::connection::KeepAliveConnection;
use crate::support::membership::{id_of, remove};
use crate::support::process::Signal;
use crate::support::v3_client::V3Client;
use crate::support::wait::wait_until;

fn await_metric(cluster: &Cluster, member: usize, name: &str, min: f64) {
    wait_until(&format!("{name} reaches {min}"), || metric(cluster, member, name) >= min);
}

#[test]
fn metrics_count_probes_leases_compactions_and_alarms() {
    let cluster = Cluster::new(1).with_flags(&["-warning-apply-duration", "1ns"]).launch();
    let post = |path, body: Value| cluster.post_v3(0, path, &body);
    let value = |name: &str| metric(&cluster, 0, name);
    let revision = post("kv/put", json!({"key": "YQ=="})).ok().at("/header/revision");
    assert_eq!(value("etcd_debugging_mvcc_db_compaction_last"), 0.0);
    post("kv/compaction", json!({"revision": revision})).ok();
    assert!(value("etcd_debugging_mvcc_db_compaction_last") > 1e9);
    for (id, ttl) in [(1, 600), (2, 2)] {
        post("lease/grant", json!({"ID": id, "TTL": ttl})).ok();
    }
    for id in [1, 1, 3] {
        post("lease/keepalive", json!({"ID": id})).ok();
    }
    post("lease/revoke", json!({"ID": 1})).ok();
    post("auth/role/add", json!({"name": "r"})).ok();
    let id = post("cluster/member/list", json!({})).at("/members/0/ID");
    post("cluster/member/promote", json!({"ID": id}));
    let id: u64 = id.as_str().and_then(|id| id.parse().ok()).expect("an ID");
    await_metric(&cluster, 0, "etcd_debugging_lease_revoked_total", 2.0);
    let probe = || cluster.get(0, "/readyz");
    probe().ok();
    post("maintenance/alarm", json!({"action": "ACTIVATE", "memberID": 255, "alarm": "CORRUPT"}))
        .ok();
    assert_eq!(probe().status, 503);

    let applied =
        r#"etcd_server_apply_duration_seconds_sum{op="Batch",success="true",version="v3"}"#;
    assert!(value(applied) > 0.0 && value("etcd_server_slow_apply_total") > 0.0);
    let peers = format!(r#"etcd_network_known_peers{{Local="{id:x}",Remote="{id:x}"}}"#);
    let refused = r#"etcd_server_learner_promote_failures{Reason="etcdserver: can only promote a learner member"}"#;
    for (name, expected) in [
        ("etcd_debugging_lease_ttl_total_sum", 602.0),
        ("etcd_debugging_lease_renewed_total", 2.0),
        ("etcd_debugging_server_lease_expired_total", 1.0),
        ("etcd_debugging_auth_revision", 2.0),
        (r#"etcd_debugging_server_alarms{alarm_type="CORRUPT",server_id="ff"}"#, 1.0),
        (r#"etcd_server_healthcheck{name="non_learner",type="readyz"}"#, 1.0),
        (r#"etcd_server_healthcheck{name="data_corruption",type="readyz"}"#, 0.0),
        (
            r#"etcd_server_healthchecks_total{name="non_learner",status="success",type="readyz"}"#,
            2.0,
        ),
        (
            r#"etcd_server_healthchecks_total{name="data_corruption",status="error",type="readyz"}"#,
            1.0,
        ),
        (&peers, 1.0),
        (refused, 1.0),
    ] {
        assert_eq!(value(name), expected, "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn metrics_show_a_watcher_that_does_not_read() {
    let cluster = Cluster::started(1);
    let value = |name: &str| metric(&cluster, 0, &format!("etcd_debugging_mvcc_{name}_total"));
    let mut watcher = KeepAliveConnection::open(&cluster.url(0, ""));
    watcher
        .send("POST", "/v3/watch", "", r#"{"create_request":{"key":"YQ=="}}"#)
        .expect("it is open");
    await_metric(&cluster, 0, "etcd_debugging_mvcc_watcher_total", 1.0);
    assert_eq!([value("slow_watcher"), value("pending_events")], [0.0; 2]);
    let put = json!({"key": "YQ==", "value": "AAAA".repeat(200_000)});
    let mut puts = 0.0;
    wait_until("the connection is full", || {
        cluster.post_v3(0, "kv/put", &put).ok();
        puts += 1.0;
        value("events") + 2.0 < puts
            && value("slow_watcher") == 1.0
            && value("pending_events") > 0.0
    });
    drop(watcher);
    wait_until("the watcher is gone", || value("slow_watcher") + value("pending_events") == 0.0);
}

#[test]
#[ignore = "slow"]
fn metrics_count_stalled_reads_and_late_heartbeats() {
    let mut cluster = Cluster::new(2).with_flags(&["-election-timeout", "3000"]).launch();
    let leader = cluster.leader();
    let follower = 1 - leader;
    assert_eq!(metric(&cluster, follower, "etcd_server_read_indexes_failed_total"), 0.0);
    cluster.process(leader).signal(Signal::STOP);
    assert_eq!(cluster.post_v3(follower, "kv/range", &json!({"key": "YQ=="})).status, 503);
    await_metric(&cluster, follower, "etcd_server_slow_read_indexes_total", 1.0);
    await_metric(&cluster, follower, "etcd_server_read_indexes_failed_total", 1.0);
    cluster.process(leader).signal(Signal::CONT);
    await_metric(&cluster, leader, "etcd_server_heartbeat_send_failures_total", 1.0);
}

#[test]
fn removed_member_leaves_no_series() {
    let cluster = Cluster::started(3);
    let leader = cluster.leader();
    let id = id_of(&cluster, leader, (leader + 1) % 3);
    let has_series = || cluster.get(leader, "/metrics").body.contains(&id);
    assert!(has_series());
    remove(&cluster, leader, &id);
    wait_until("its series are gone", || !has_series());
}

#[test]
fn metrics_of_etcd_3_7_time_requests_and_watch_messages() {
    let cluster = Cluster::started(1);
    let watch = V3Client::new(cluster.client.clone(), "root").watch_all(&cluster.url(0, ""));
    let mut watch = watch.expect("the watch is accepted");
    watch.next_event().expect("the watch is created");
    for args in [["put", "a", "1"], ["role", "delete", "absent"]] {
        let mut ctl = clean_command(binary());
        ctl.args(["ctl", "-3", "--endpoints", &cluster.url(0, "")]).args(args);
        ctl.envs(CLIENT_TIMEOUTS).output().expect("the client starts");
    }
    for name in [
        r#"etcd_server_request_duration_seconds_count{success="true",type="Put"}"#,
        r#"etcd_server_request_duration_seconds_count{success="false",type="AuthRoleDelete"}"#,
        "etcd_debugging_server_watch_send_loop_control_stream_duration_seconds_count",
        "etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds_count",
        "etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds_count",
    ] {
        await_metric(&cluster, 0, name, 1.0);
    }
}

#[test]
fn calls_of_the_json_gateway_count_as_grpc_calls() {
    let cluster = Cluster::started(1);
    let watch = V3Client::new(cluster.client.clone(), "root").watch_all(&cluster.url(0, ""));
    let mut watch = watch.expect("the watch is accepted");
    watch.next_event().expect("the watch is created");
    for lease in [0, 7] {
        cluster.post_v3(0, "kv/put", &json!({"key": "YQ==", "lease": lease}));
    }
    watch.next_event().expect("the put is reported");
    let puts = r#"grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary""#;
    let watches =
        r#"grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream""#;
    for (name, labels, expected) in [
        ("started", puts, 2.0),
        ("msg_received", puts, 2.0),
        ("msg_sent", puts, 1.0),
        ("handled", &format!(r#"grpc_code="OK",{puts}"#), 1.0),
        ("handled", &format!(r#"grpc_code="NotFound",{puts}"#), 1.0),
        ("started", watches, 1.0),
        ("msg_received", watches, 1.0),
        ("msg_sent", watches, 2.0),
    ] {
        let name = format!("grpc_server_{name}_total{{{labels}}}");
        assert_eq!(metric(&cluster, 0, &name), expected, "{name}");
    }
}
