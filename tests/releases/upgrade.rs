//! Tests rolling upgrades from an earlier release while clients write.
//!
//! `QUORATE_EARLIER` is the path of that release's binary. `.ci/release` builds one, and runs these.

use std::path::{Path, PathBuf};

use serde_json::json;

use crate::security::peer_secret::await_closed;
use crate::security::v3_users::{enable_auth, log_in};
use crate::storage::backup::{backup_ok, restore_ok, restore_with_history};
use crate::support::backup::backup_command;
use crate::support::binary;
use crate::support::cluster::{Cluster, dir_contents};
use crate::support::dataset::{self, Dataset, PacedWriter};
use crate::support::membership;
use crate::support::refusal::run;
use crate::support::require;
use crate::support::wait::wait_until;
use crate::support::writer::{ACKED_DIR, BackgroundWriter};

const MEMBERS: [usize; 3] = [0, 1, 2];
/// More bytes than a leader keeps for slow followers. A follower that misses them gets a snapshot.
const LAG_BYTES: u64 = 48_000_000;

const LATER_FORMAT: &str =
    "the data directory has format 4, but this version of quorate supports only formats up to 3";

pub(crate) fn previous_binary() -> PathBuf {
    require::path_in("QUORATE_EARLIER", "an earlier release")
}

pub(super) fn start(cluster: &mut Cluster, member: usize, executable: &Path) {
    let mut command = cluster.command_for(executable, member);
    command.args(["-initial-cluster", &cluster.initial_cluster()]);
    cluster.start_with(member, command);
}

pub(super) fn started(size: usize, executable: &Path) -> Cluster {
    // So that snapshots of the earlier release are read too.
    let mut cluster = Cluster::new(size).with_flags(&["-snapshot-count", "100"]);
    for member in 0..size {
        start(&mut cluster, member, executable);
    }
    cluster.await_ready();
    cluster
}

/// Restarts a member with another binary, and waits until it serves requests.
pub(super) fn replace(cluster: &mut Cluster, member: usize, executable: &Path) {
    assert_eq!(cluster.terminate(member).code(), Some(0));
    start(cluster, member, executable);
    cluster.await_member(member);
}

/// Restarts a follower with another binary, after so many writes that it needs a snapshot.
fn replace_after_lag(cluster: &mut Cluster, member: usize, executable: &Path, data: &mut Dataset) {
    assert_eq!(cluster.terminate(member).code(), Some(0));
    data.write_all(&cluster.url(cluster.leader(), ""));
    start(cluster, member, executable);
    cluster.await_member(member);
    wait_until("the member installs a snapshot", || cluster.installed_snapshots(member) > 0);
}

/// Whether the release that the first member runs has the v3 API, enabled or not.
fn has_v3(cluster: &Cluster) -> bool {
    let response = cluster.client.post_json(&cluster.url(0, "/v3/kv/range"), r#"{"key":"aw=="}"#);
    response.expect("the member responds").status != 404
}

/// Whether a member accepts a v3 write.
pub(super) fn accepts_v3(cluster: &Cluster, member: usize) -> bool {
    // The key is `k`, and the value `v`.
    let put = r#"{"key":"aw==","value":"dg=="}"#;
    let response = cluster.client.post_json(&cluster.url(member, "/v3/kv/put"), put);
    response.is_ok_and(|response| response.status == 200)
}

#[test]
#[ignore = "needs an earlier release"]
fn rolling_upgrade_from_an_earlier_release_loses_no_writes() {
    let earlier = previous_binary();
    let current = &binary();
    let mut cluster = started(3, &earlier);
    let writer = BackgroundWriter::start(&cluster.client_urls());
    cluster.put(0, "/before", "yes");
    for member in MEMBERS {
        // A rollback is possible until the last member is upgraded.
        replace(&mut cluster, member, current);
        if member < 2 {
            replace(&mut cluster, member, &earlier);
            replace(&mut cluster, member, current);
        }
    }
    wait_until("the cluster takes requests of the v3 API", || accepts_v3(&cluster, 0));
    let acknowledged = writer.stop();
    assert!(acknowledged.len() > 50, "{}", acknowledged.len());
    for member in MEMBERS {
        acknowledged.assert_stored(
            &cluster.get_local(member, &format!("{ACKED_DIR}?recursive=true&quorum=true")),
        );
        assert_eq!(cluster.get_quorum(member, "/before").at("/node/value"), "yes");
    }
}

#[test]
#[ignore = "needs an earlier release"]
fn releases_exchange_snapshots_during_an_upgrade_under_v3_load() {
    let earlier = previous_binary();
    let current = binary();
    let mut cluster = started(3, &earlier);
    let mut data = Dataset::new("data", LAG_BYTES);
    let writer = PacedWriter::start(cluster.client_urls(), 500_000);
    let leader = cluster.leader();
    let [first, last] = [1, 2].map(|offset| (leader + offset) % 3);

    // Both other members run the earlier release, so its leader sends this snapshot.
    replace_after_lag(&mut cluster, first, &current, &mut data);
    data.assert_stored(&cluster.url(first, ""));
    replace(&mut cluster, leader, &current);
    // Now both other members run this release.
    replace_after_lag(&mut cluster, last, &earlier, &mut data);
    data.assert_stored(&cluster.url(last, ""));
    replace(&mut cluster, last, &current);

    let written = writer.stop();
    for url in cluster.client_urls() {
        data.assert_stored(&url);
        written.assert_stored(&url);
    }
    dataset::assert_equal_hashes(&cluster);
}

#[test]
#[ignore = "needs an earlier release"]
fn every_member_renews_a_lease_during_an_upgrade() {
    let earlier = previous_binary();
    let mut cluster = started(3, &earlier);
    let post = |cluster: &Cluster, member, path| {
        let url = cluster.url(member, path);
        cluster.client.post_json(&url, r#"{"ID":1,"TTL":600}"#).expect("the member responds")
    };
    wait_until("the lease is granted", || post(&cluster, 0, "/v3/lease/grant").status == 200);
    let leader = cluster.leader();
    // First the leader runs the earlier release. In the end, only one follower does.
    let [first, last] = [1, 2].map(|offset| (leader + offset) % 3);
    let current = binary();
    for (member, executable) in [(first, &current), (leader, &current), (last, &earlier)] {
        replace(&mut cluster, member, executable);
        for member in MEMBERS {
            let response = post(&cluster, member, "/v3/lease/keepalive");
            assert_eq!(response.at("/result/TTL"), "600", "{}", response.body);
        }
    }
}

#[test]
#[ignore = "needs an earlier release"]
fn data_dir_and_backup_of_an_earlier_release_load_completely() {
    let earlier = previous_binary();
    let mut cluster = started(1, &earlier);
    let url = cluster.url(0, "");
    for key in 0..250 {
        cluster.put(0, &format!("/key{key}"), "value");
    }
    let v2_keys = cluster.await_converged("/").body;
    let v3 = has_v3(&cluster).then(|| {
        let mut data = Dataset::new("data", LAG_BYTES);
        data.write_all(&url);
        dataset::compact(&url, data.write_batch(&url, 0));
        // So that there is history after the compaction too.
        data.write_batch(&url, 1);
        (data, dataset::hash(&url, 0))
    });
    let file = cluster.dir().join("backup");
    let output = backup_command(&earlier, &url, &file).output().expect("the command runs");
    assert!(output.status.success(), "{output:?}");

    replace(&mut cluster, 0, &binary());
    let mut from_backup = Cluster::new(1);
    restore_with_history(&from_backup, 0, &file);
    from_backup.start(0);
    from_backup.await_ready();
    for cluster in [cluster, from_backup] {
        assert_eq!(cluster.await_converged("/").body, v2_keys);
        if let Some((data, hash)) = &v3 {
            data.assert_stored(&cluster.url(0, ""));
            assert_eq!(dataset::hash(&cluster.url(0, ""), 0), *hash);
        }
    }
}

#[test]
#[ignore = "needs an earlier release"]
fn earlier_release_refuses_a_new_directory() {
    let mut cluster = started(1, &binary());
    cluster.terminate(0);
    let before = dir_contents(&cluster.data_dir(0));
    start(&mut cluster, 0, &previous_binary());
    assert_eq!(cluster.process(0).wait().code(), Some(1));
    assert!(dir_contents(&cluster.data_dir(0)) == before, "a refused start has changed the files");
}

#[test]
#[ignore = "needs an earlier release"]
fn upgrade_with_auth_closes_the_peer_ports_and_ends_the_way_back() {
    let (earlier, current) = (previous_binary(), binary());
    let mut cluster = started(3, &earlier);
    enable_auth(&cluster);
    let put = |cluster: &Cluster, member| {
        let token = log_in(cluster, member, "root");
        cluster.post_v3_as(member, &token, "kv/put", &json!({"key": "aw=="})).ok();
    };
    for (member, executable) in
        [(0, &current), (1, &current), (1, &earlier), (1, &current), (2, &current)]
    {
        replace(&mut cluster, member, executable);
        MEMBERS.into_iter().for_each(|member| put(&cluster, member));
    }
    MEMBERS.into_iter().for_each(|member| await_closed(&cluster, member));

    cluster.terminate(2);
    run(cluster.command_for(&earlier, 2)).assert_refused(1, LATER_FORMAT);
}

#[test]
#[ignore = "needs an earlier release"]
fn raised_cluster_refuses_an_earlier_release_by_name() {
    let old = started(1, &binary());
    let file = old.dir().join("backup");
    backup_ok(&old, 0, &file);
    let mut cluster = Cluster::new(2).with_initial(&[0]);
    restore_ok(&cluster, 0, &file);
    let mut command = cluster.command_for(&previous_binary(), 0);
    command.args(["-initial-cluster", &cluster.initial_cluster()]);
    run(command).assert_refused(1, LATER_FORMAT);

    cluster.start(0);
    cluster.await_ready();
    wait_until("v3 is enabled", || accepts_v3(&cluster, 0));
    membership::add(&cluster, 0, 1);
    let mut command = cluster.command_for(&previous_binary(), 1);
    command.args([
        "-initial-cluster",
        &cluster.peer_list(&[0, 1]),
        "-initial-cluster-state",
        "existing",
    ]);
    cluster.start_with(1, command);
    for member in [0, 1] {
        cluster.await_log(member, "is too old");
    }
    assert_eq!(cluster.terminate(1).code(), Some(0));
    membership::join(&mut cluster, 1, &[0, 1]);
    cluster.await_member(1);
}
