//! Tests Patroni failing over a PostgreSQL cluster through the v2 and v3 APIs.
//!
//! `QUORATE_PATRONI_FAILOVERS` sets the number of failovers. Each kills the PostgreSQL primary's
//! machine and one Quorate member.

use crate::support::cluster::Cluster;
use crate::support::postgres::{self, PatroniApi, PatroniCluster};
use crate::support::rng::env_number;
use crate::support::wait::{wait_for, wait_until};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

const DEFAULT_FAILOVERS: u64 = 1;

#[test]
#[ignore = "needs root, Patroni"]
fn patroni_fails_over_while_a_member_dies() {
    fail_over(PatroniApi::V2);
}

#[test]
#[ignore = "needs root, Patroni"]
fn patroni_with_the_v3_api_fails_over_while_a_member_dies() {
    fail_over(PatroniApi::V3);
}

fn fail_over(api: PatroniApi) {
    let programs = postgres::bin_dir();
    let mut cluster = Cluster::started(3);
    let mut servers = PatroniCluster::new(&cluster, api, programs, 2);
    servers.start(0);
    servers.start(1);
    let mut primary = servers.await_primary();
    servers.await_replica(1 - primary);
    run_sql(&servers, primary, "CREATE TABLE IF NOT EXISTS kept (number int PRIMARY KEY)");
    run_sql(&servers, primary, &insert(0));
    await_rows(&servers, 1 - primary, 1);
    let failovers = env_number("QUORATE_PATRONI_FAILOVERS").unwrap_or(DEFAULT_FAILOVERS);
    for failover in 1..=failovers {
        // Kills the Raft leader and a follower in alternate rounds.
        let leader = cluster.leader();
        let member = if failover % 2 == 1 { leader } else { (leader + 1) % cluster.size() };
        let dead = primary;
        let standby = 1 - primary;
        servers.kill(dead);
        cluster.kill(member);
        primary = servers.await_primary();
        assert_eq!(primary, standby, "the standby is promoted");
        assert_eq!(leader_key_holder(&cluster, api), postgres::name(standby));
        await_rows(&servers, primary, failover);
        run_sql(&servers, primary, &insert(failover));
        cluster.start(member);
        cluster.await_member(member);
        servers.start(dead);
        servers.await_replica(dead);
        await_rows(&servers, dead, failover + 1);
        assert_eq!(servers.await_primary(), primary, "the old primary returns as a replica");
    }
}

/// The holder of Patroni's leader key, by a quorum read.
fn leader_key_holder(cluster: &Cluster, api: PatroniApi) -> String {
    const KEY: &str = "/service/soak/leader";
    let member = cluster.running()[0];
    let text = |value: Value| value.as_str().expect("a value").to_owned();
    match api {
        PatroniApi::V2 => text(cluster.get_quorum(member, KEY).ok().at("/node/value")),
        PatroniApi::V3 => {
            let body = json!({"key": STANDARD.encode(KEY)}).to_string();
            let response = cluster.client.post_json(&cluster.url(member, "/v3/kv/range"), &body);
            let value = text(response.expect("the server responds").ok().at("/kvs/0/value"));
            String::from_utf8(STANDARD.decode(value).expect("base64")).expect("text")
        }
    }
}

/// Retries an idempotent statement until it succeeds, because a new primary is briefly read-only.
fn run_sql(servers: &PatroniCluster, server: usize, statement: &str) {
    wait_for("the statement succeeds", || servers.sql(server, statement));
}

fn await_rows(servers: &PatroniCluster, server: usize, rows: u64) {
    wait_until("all rows are there", || {
        servers.sql(server, "SELECT count(*) FROM kept") == Some(rows.to_string())
    });
}

fn insert(number: u64) -> String {
    format!("INSERT INTO kept VALUES ({number}) ON CONFLICT DO NOTHING")
}
