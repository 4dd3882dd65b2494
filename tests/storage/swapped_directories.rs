//! Tests members whose data directories were swapped.

use std::fs;

use crate::support::cluster::{Cluster, dir_contents, name};
use crate::support::membership::{id_of, list_members};
use crate::support::refusal::ProcessExit;
use crate::support::wait::wait_until;

/// The two members whose directories are swapped, each with the other one.
const SWAPPED: [[usize; 2]; 2] = [[1, 2], [2, 1]];

fn swap_dirs(cluster: &Cluster) {
    let aside = cluster.dir().join("aside");
    for (from, to) in [
        (cluster.data_dir(1), aside.clone()),
        (cluster.data_dir(2), cluster.data_dir(1)),
        (aside, cluster.data_dir(2)),
    ] {
        fs::rename(from, to).expect("a directory is renamed");
    }
}

/// Otherwise each member would take the other's identity, at the wrong address.
#[test]
#[ignore = "slow"]
fn swapped_directories_are_refused_by_name() {
    let mut cluster = Cluster::started(3);
    wait_until("all members have published their names", || {
        (0..3).all(|via| list_members(&cluster, via).iter().all(|member| member["name"] != ""))
    });
    for member in 0..3 {
        cluster.put(member, &format!("/kept{member}"), "yes");
    }
    cluster.await_converged("/");
    let ids: Vec<String> = (0..3).map(|member| id_of(&cluster, 0, member)).collect();
    assert_eq!(cluster.terminate(1).code(), Some(0));
    cluster.kill(2);
    swap_dirs(&cluster);
    let before = SWAPPED.map(|[member, _]| dir_contents(&cluster.data_dir(member)));
    for [member, _] in SWAPPED {
        cluster.start(member);
    }
    for [member, other] in SWAPPED {
        let status = cluster.process(member).wait().code();
        let exit = ProcessExit { status, output: cluster.process(member).log() };
        let dir = cluster.data_dir(member);
        let own_id = &ids[member];
        let other_id = &ids[other];
        let member_name = name(member);
        let other_name = name(other);
        exit.assert_refused(
            1,
            &format!(
                "the data directory {} belongs to member {other_name} ({other_id}), but -name \
                 {member_name} belongs to member {own_id}",
                dir.display()
            ),
        );
        let hints = exit.hints().join("\n");
        for remedy in [
            "start each member on its own directory",
            &format!("start it with -name {other_name}"),
            &format!("remove {own_id} from the cluster and add it again"),
        ] {
            assert!(hints.contains(remedy), "{remedy}: {hints}");
        }
        cluster.mark_exited(member);
    }
    let after = SWAPPED.map(|[member, _]| dir_contents(&cluster.data_dir(member)));
    assert!(after == before, "a refused start has changed the files");
    assert!(cluster.process(0).is_running());
    assert_eq!(cluster.get_local(0, "/kept2").ok().at("/node/value"), "yes");
    let alone = cluster.client.put(&cluster.url(0, "/v2/keys/alone"), "value=1");
    assert!(alone.is_ok_and(|response| response.status >= 500), "there is no quorum");

    swap_dirs(&cluster);
    cluster.start_and_await_all();
    for (member, id) in ids.iter().enumerate() {
        cluster.put(member, &format!("/after{member}"), "yes");
        assert_eq!(id_of(&cluster, 0, member), *id);
        assert_eq!(cluster.get_quorum(member, "/kept0").ok().at("/node/value"), "yes");
    }
    cluster.await_converged("/");
}
