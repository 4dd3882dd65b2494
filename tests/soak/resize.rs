//! Tests that no acknowledged write is lost while a cluster goes through 1, 3, 5, 3 and 1 members.
//! Leaders are removed too.
//!
//! `QUORATE_RESIZE_ROUNDS` sets the number of rounds. `QUORATE_RESIZE_KILLS=1` also kills the
//! leader and another member with SIGKILL at each size, and starts them again. The test prints the
//! longest time without an acknowledged write in election timeouts, separately for planned steps,
//! after SIGKILL and after a restart. `QUORATE_RESIZE_GAPS=1` limits it to three after a SIGKILL
//! and one otherwise.

use std::fs;

use crate::support::cluster::{Cluster, name};
use crate::support::membership::{join, learner_count};
use crate::support::rng::env_number;
use crate::support::v3_writer::{EARLY_CHECKPOINT, V3Writer};
use crate::support::wait::{wait_for, wait_until};
use crate::support::write_gaps::{GapCause, WriteGaps, WriteProbe};
use crate::support::writer::{ACKED_DIR, BackgroundWriter};

const MAX_MEMBERS: usize = 5;

fn member_id(cluster: &Cluster, via: usize, member: usize) -> Option<String> {
    let listed = cluster.client.get(&cluster.url(via, "/v2/members")).ok()?;
    let listed = listed.at("/members");
    let url = cluster.peer_url(member);
    let found = listed.as_array()?.iter().find(|other| other["peerURLs"][0] == url.as_str())?;
    Some(found["id"].as_str()?.to_owned())
}

fn grow(cluster: &mut Cluster, members: &mut Vec<usize>) {
    let new = (0..MAX_MEMBERS).find(|member| !members.contains(member)).expect("there is room");
    let body = format!("{{\"peerURLs\":[\"{}\"]}}", cluster.peer_url(new));
    wait_for("the member is added", || {
        let via = members[0];
        let response = cluster.client.post_json(&cluster.url(via, "/v2/members"), &body).ok()?;
        matches!(response.status, 201 | 409).then_some(())
    });
    members.push(new);
    join(cluster, new, members);
    cluster.await_member(new);
    wait_until("the learner is promoted", || learner_count(cluster, members[0]) == 0);
}

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Leader,
    Follower,
}

/// Picks one of `members` that has this role.
fn pick(cluster: &Cluster, members: &[usize], role: Role) -> usize {
    wait_for("there is a leader", || {
        let response = cluster.client.get(&cluster.url(members[0], "/v2/members/leader")).ok()?;
        let current = response.at("/name");
        let current = members.iter().find(|member| current == name(**member).as_str())?;
        if role == Role::Leader {
            return Some(*current);
        }
        members.iter().find(|member| *member != current).copied()
    })
}

/// Removes the leader, or a follower.
fn shrink(cluster: &mut Cluster, members: &mut Vec<usize>, role: Role) {
    let old = pick(cluster, members, role);
    members.retain(|member| *member != old);
    let id = wait_for("the member is listed", || member_id(cluster, members[0], old));
    wait_for("the member is removed", || {
        let url = cluster.url(members[0], &format!("/v2/members/{id}"));
        let response = cluster.client.delete(&url).ok()?;
        matches!(response.status, 204 | 410).then_some(())
    });
    assert_eq!(cluster.process(old).wait().code(), Some(0), "a removed member exits");
    cluster.mark_exited(old);
    fs::remove_dir_all(cluster.data_dir(old)).expect("its directory is removed");
}

/// Kills the leader or a follower, and starts it again.
fn kill(
    cluster: &mut Cluster,
    members: &[usize],
    role: Role,
    probe: &WriteProbe,
    gaps: &mut WriteGaps,
) {
    let killed = pick(cluster, members, role);
    let step = if role == Role::Leader { "the leader" } else { "a follower" };
    cluster.kill(killed);
    gaps.record(GapCause::Sigkill, step, probe.take_longest_gap());
    cluster.start(killed);
    cluster.await_member(killed);
    gaps.record(GapCause::Restart, step, probe.take_longest_gap());
}

#[test]
#[ignore = "slow"]
fn resizing_the_cluster_loses_no_writes() {
    let rounds = env_number("QUORATE_RESIZE_ROUNDS").unwrap_or(1);
    let kills = env_number("QUORATE_RESIZE_KILLS").is_some_and(|kills| kills > 0);
    let mut cluster = Cluster::new(MAX_MEMBERS).with_initial(&[0]).with_flags(EARLY_CHECKPOINT);
    cluster.start(0);
    cluster.await_member(0);
    let writer = BackgroundWriter::start(&cluster.client_urls());
    let probe = WriteProbe::start(cluster.client_urls());
    let mut members = vec![0];
    let mut gaps = WriteGaps::default();
    let mut txns = Vec::new();
    probe.take_longest_gap();
    for _ in 0..rounds {
        for size in [3, 5, 3, 1] {
            let v3_writer = V3Writer::start(&cluster, &format!("step{}", txns.len()));
            while members.len() < size {
                grow(&mut cluster, &mut members);
                gaps.record(GapCause::Planned, "addition", probe.take_longest_gap());
            }
            while members.len() > size {
                let role =
                    if members.len().is_multiple_of(2) { Role::Leader } else { Role::Follower };
                shrink(&mut cluster, &mut members, role);
                let step = if role == Role::Leader {
                    "removal of the leader"
                } else {
                    "removal of a follower"
                };
                gaps.record(GapCause::Planned, step, probe.take_longest_gap());
            }
            if kills && members.len() > 1 {
                for role in [Role::Leader, Role::Follower] {
                    kill(&mut cluster, &members, role, &probe, &mut gaps);
                }
            }
            let acknowledged = v3_writer.stop();
            acknowledged.assert_stored(&cluster);
            txns.push(acknowledged);
        }
    }
    probe.stop();
    let acknowledged = writer.stop();
    gaps.print();
    println!("{} writes were acknowledged", acknowledged.len());
    let all = format!("{ACKED_DIR}?recursive=true&quorum=true");
    let listing = cluster.get_local(members[0], &all);
    acknowledged.assert_stored(&listing);
    for txns in txns {
        txns.assert_stored(&cluster);
    }
    if env_number("QUORATE_RESIZE_GAPS").is_some_and(|enforce| enforce > 0) {
        gaps.assert_within_limits();
    }
}
