//! Members have two peer URLs, and the first of each is silent.

use std::time::Duration;

use serde_json::json;

use crate::support::background::Background;
use crate::support::blackhole::Blackhole;
use crate::support::cluster::{Cluster, name};
use crate::support::lag::fill_log;
use crate::support::membership::learner_count;
use crate::support::undo::{assert_prints, run};
use crate::support::v3_client::{V3Client, base64, number};
use crate::support::wait::wait_until;

/// A member's URLs are sorted, and these ports sort before the real ones.
const SILENT_PORTS: [u16; 4] = [1380, 1390, 1400, 1410];

fn silent_url(cluster: &Cluster, member: usize) -> String {
    format!("http://{}:{}", cluster.host(), SILENT_PORTS[member])
}

fn peer_urls(cluster: &Cluster, member: usize) -> [String; 2] {
    [silent_url(cluster, member), cluster.peer_url(member)]
}

/// Starts a member whose `-initial-cluster` has the first `listed` members.
fn start(cluster: &mut Cluster, member: usize, listed: usize, state: &str) {
    let entries = |it| peer_urls(cluster, it).map(|url| format!("{}={url}", name(it)));
    let flags = [
        format!("-initial-advertise-peer-urls={}", peer_urls(cluster, member).join(",")),
        format!("-initial-cluster={}", Vec::from_iter((0..listed).flat_map(entries)).join(",")),
        format!("-initial-cluster-state={state}"),
    ];
    cluster.start_with_args(member, &flags.each_ref().map(String::as_str));
}

/// Grants a lease of 10 s with one key, and renews it every 3 s, as Go's client does. It stays at
/// `member` while that responds.
fn hold_lease(cluster: &Cluster, member: usize) -> Background<()> {
    let lease = cluster.post_v3(member, "lease/grant", &json!({"TTL": 10})).ok().at("/ID");
    let key = base64(&format!("held/{member}"));
    cluster.post_v3(member, "kv/put", &json!({"key": key, "lease": lease})).ok();
    let (client, mut urls) = (V3Client::new(cluster.client.clone(), ""), cluster.client_urls());
    urls.rotate_left(member);
    let body = json!({"ID": lease}).to_string();
    Background::start(move |stop| {
        while stop.pause(Duration::from_secs(3)) {
            let _ = urls.iter().any(|url| client.call(url, "lease/keepalive", &body).is_ok());
        }
    })
}

#[test]
#[ignore = "slow"]
fn cluster_lives_with_the_first_url_of_every_member_silent() {
    let mut cluster = Cluster::new(4).with_flags(&["-snapshot-count=100"]);
    let _silence = Blackhole::at(cluster.host().parse().expect("an address"), &SILENT_PORTS);
    for member in 0..3 {
        start(&mut cluster, member, 3, "new");
    }
    cluster.await_ready();
    let holders = [0, 1, 2].map(|member| hold_lease(&cluster, member));

    run(
        &cluster,
        &format!("member add infra3 --peer-urls {}", peer_urls(&cluster, 3).join(",")),
        0,
    );
    start(&mut cluster, 3, 4, "existing");
    cluster.await_ready();
    wait_until("the new member votes", || learner_count(&cluster, 0) == 0);

    // The leader after this stop must send a snapshot.
    let stopped = cluster.leader();
    cluster.kill(stopped);
    wait_until("another member leads", || cluster.leader() != stopped);
    let leader = cluster.leader();
    let others = [leader, (0..4).find(|it| ![stopped, leader].contains(it)).expect("a follower")];
    fill_log(&cluster, others, |client, url, number, round| {
        client.put(&format!("{url}/v2/keys/{number}"), &format!("value={round}"))
    });
    start(&mut cluster, stopped, 4, "existing");
    cluster.await_ready();
    assert_eq!(cluster.installed_snapshots(stopped), 1);

    for member in 0..4 {
        cluster.terminate(member);
        start(&mut cluster, member, 4, "existing");
        cluster.await_ready();
        cluster.put(member, "/restarted", &name(member));
    }
    let warning = format!("infra1 does not respond at its peer URL {}", silent_url(&cluster, 1));
    assert_prints(&cluster, "status", 5, &warning);

    let held = json!({"key": base64("held/"), "range_end": base64("held0")});
    assert_eq!(number(&cluster.post_v3(0, "kv/range", &held).ok().at("/count")), 3);
    for holder in holders {
        holder.stop();
    }
}
