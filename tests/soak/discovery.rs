//! Soak test that kills members while they bootstrap through a discovery token.
//!
//! `QUORATE_SOAK_JOINS` sets how often three members join, each killed at random moments.
//! `QUORATE_SOAK_SEED` reproduces a run.

use std::thread;
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::rng::{SplitMix64, env_number};
use crate::support::token::{create_token, discovery_command, registrations};

const DEFAULT_JOINS: u64 = 5;

/// A random time below `below` milliseconds.
fn random_delay(rng: &mut SplitMix64, below: usize) -> Duration {
    Duration::from_millis(rng.below(below) as u64)
}

#[test]
#[ignore = "slow"]
fn members_killed_during_discovery_form_one_cluster() {
    let mut rng = SplitMix64::from_env("QUORATE_SOAK_SEED");
    let service = Cluster::started(1);
    for join in 0..env_number("QUORATE_SOAK_JOINS").unwrap_or(DEFAULT_JOINS) {
        let url = create_token(&service, &format!("soak{join}"), "3");
        let mut cluster = Cluster::new(3);
        for _ in 0..rng.below(12) {
            let member = rng.below(3);
            if cluster.is_running(member) {
                cluster.kill(member);
            } else {
                let command = discovery_command(&cluster, member, &url);
                cluster.start_with(member, command);
            }
            thread::sleep(random_delay(&mut rng, 120));
        }
        for member in 0..3 {
            if !cluster.is_running(member) {
                let command = discovery_command(&cluster, member, &url);
                cluster.start_with(member, command);
            }
        }
        cluster.await_ready();
        let id = |member| {
            let response = cluster.get_quorum(member, "/");
            response.header("X-Etcd-Cluster-ID").expect("a cluster").to_owned()
        };
        assert!(id(0) == id(1) && id(1) == id(2), "two clusters from {url}");
        assert_eq!(registrations(&service, &url).len(), 3);
    }
}
