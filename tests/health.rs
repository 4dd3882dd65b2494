//! Tests that `/health` and `/readyz` pass only if a quorum responds.

use crate::support::cluster::Cluster;

#[test]
fn health_checks_fail_as_soon_as_the_quorum_is_lost() {
    let mut cluster = Cluster::started(3);
    let leader = cluster.leader();
    let status = |cluster: &Cluster, path| {
        cluster.client.get(&cluster.url(leader, path)).expect("the member responds").status
    };
    cluster.put(leader, "/key", "value");
    assert_eq!(["/health", "/readyz"].map(|path| status(&cluster, path)), [200, 200]);

    // The leader steps down only after an election timeout.
    cluster.kill((leader + 1) % 3);
    cluster.kill((leader + 2) % 3);
    for path in ["/health?serializable=true", "/livez", "/readyz?exclude=linearizable_read"] {
        assert_eq!(status(&cluster, path), 200, "{path}");
    }
    assert_eq!(["/health", "/readyz"].map(|path| status(&cluster, path)), [503, 503]);
}
