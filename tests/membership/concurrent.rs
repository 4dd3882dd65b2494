//! Tests membership changes that several clients request concurrently through different members.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use crate::support::client::TestResponse;
use crate::support::cluster::Cluster;
use crate::support::membership::{id_of, list_members};
use crate::support::wait::wait_until;
use serde_json::Value;

/// Concurrent changes are serialized, and each gets a response.
#[test]
fn concurrent_member_updates_are_all_applied() {
    let cluster = Cluster::new(3).with_long_timeouts().launch();
    let ids: Vec<String> = (0..3).map(|member| id_of(&cluster, 0, member)).collect();
    thread::scope(|scope| {
        for round in 0..9_usize {
            let cluster = &cluster;
            let id = &ids[round % 3];
            scope.spawn(move || {
                let initial = cluster.peer_url(round % 3);
                let body =
                    format!("{{\"peerURLs\":[\"{initial}\",\"http://127.0.0.1:{}\"]}}", 10 + round);
                let url = cluster.url(round / 3, &format!("/v2/members/{id}"));
                let response = cluster.client.put_json(&url, &body).expect("the server responds");
                assert_eq!(response.status, 204, "{response:?}");
            });
        }
    });
}

/// The request of one client.
#[derive(Clone, Debug, PartialEq, Eq)]
enum MemberChange {
    /// The addition of a member with this URL.
    Add(String),
    /// The removal of the member with this ID.
    Remove(String),
}

/// Sends the changes concurrently, round-robin over `members`. Each change must get a response, and
/// a failure must name its cause.
fn send_concurrently(
    cluster: &Cluster,
    members: &[usize],
    changes: &[MemberChange],
) -> Vec<TestResponse> {
    thread::scope(|scope| {
        let send = |(change, member): (&MemberChange, &usize)| {
            let url = cluster.url(*member, "/v2/members");
            let change = change.clone();
            scope.spawn(move || {
                let (response, expected) = match &change {
                    MemberChange::Add(peer) => {
                        let body = format!("{{\"peerURLs\":[\"{peer}\"]}}");
                        (cluster.client.post_json(&url, &body), [201, 409, 500])
                    }
                    MemberChange::Remove(id) => {
                        (cluster.client.delete(&format!("{url}/{id}")), [204, 410, 500])
                    }
                };
                let response =
                    response.unwrap_or_else(|error| panic!("{change:?} at {url}: {error}"));
                assert!(expected.contains(&response.status), "{change:?}: {response:?}");
                let has_cause = response.header("X-Quorate-Cause").is_some();
                assert_eq!(has_cause, response.status == 500, "{change:?}: {response:?}");
                response
            })
        };
        let threads: Vec<_> = changes.iter().zip(members.iter().cycle()).map(send).collect();
        threads.into_iter().map(|thread| thread.join().expect("the server responds")).collect()
    })
}

/// The membership that the responses imply.
struct ExpectedMembers {
    /// The peer URL of each member, by ID.
    present: BTreeMap<String, String>,
    /// URLs whose change had an unknown outcome.
    unknown: BTreeSet<String>,
}

impl ExpectedMembers {
    fn record(&mut self, changes: &[MemberChange], responses: &[TestResponse]) {
        for change in changes {
            let same = || changes.iter().zip(responses).filter(|(other, _)| *other == change);
            let count = |status| same().filter(|(_, response)| response.status == status).count();
            let (applied, too_late) = match change {
                MemberChange::Add(_) => (count(201), count(409)),
                MemberChange::Remove(_) => (count(204), count(410)),
            };
            assert!(applied <= 1, "the change was applied twice: {change:?}");
            assert!(too_late == 0 || applied + count(500) > 0, "no request applied it: {change:?}");
            match change {
                MemberChange::Add(url) => match same().find(|(_, response)| response.status == 201)
                {
                    Some((_, response)) => {
                        let id = response.at("/id").as_str().expect("an ID").to_owned();
                        self.present.insert(id, url.clone());
                    }
                    None => drop(self.unknown.insert(url.clone())),
                },
                MemberChange::Remove(id) => {
                    let url = self.present.remove(id);
                    self.unknown.extend(url.filter(|_| applied + too_late == 0));
                }
            }
        }
    }

    /// Waits until the member `via` lists exactly the expected members.
    fn await_listed(&self, cluster: &Cluster, via: usize) {
        let text = |value: &Value| value.as_str().expect("a text").to_owned();
        wait_until("the member list matches the responses", || {
            let listed = list_members(cluster, via);
            let pairs =
                listed.iter().map(|member| (text(&member["id"]), text(&member["peerURLs"][0])));
            let known = pairs.filter(|(_, url)| !self.unknown.contains(url));
            known.collect::<BTreeMap<_, _>>() == self.present
        });
    }
}

/// Returns a removal for each member that the previous round added, then four additions. The first
/// and the last change are duplicated.
fn next_changes(
    members: &ExpectedMembers,
    initial: &BTreeMap<String, String>,
    round: usize,
) -> Vec<MemberChange> {
    let added = members.present.keys().filter(|id| !initial.contains_key(*id));
    let removals = added.cloned().map(MemberChange::Remove);
    let url = |number| format!("http://127.0.0.1:{}", 10 * round + number);
    let additions = (0..4).map(url).map(MemberChange::Add);
    let mut changes: Vec<MemberChange> = removals.chain(additions).collect();
    let twice = [changes.first().cloned(), changes.last().cloned()];
    changes.extend(twice.into_iter().flatten());
    changes
}

/// In the last round, the changes also race with the removal of the leader.
#[test]
#[ignore = "slow"]
fn concurrent_additions_and_removals_are_not_lost() {
    const ALL: [usize; 3] = [0, 1, 2];
    let mut cluster = Cluster::new(3).with_long_timeouts().launch();
    let initial: BTreeMap<String, String> =
        ALL.map(|member| (id_of(&cluster, 0, member), cluster.peer_url(member))).into();
    let mut members = ExpectedMembers { present: initial.clone(), unknown: BTreeSet::new() };
    for round in 1..4 {
        let changes = next_changes(&members, &initial, round);
        members.record(&changes, &send_concurrently(&cluster, &ALL, &changes));
        for via in ALL {
            members.await_listed(&cluster, via);
        }
    }
    let leader = cluster.leader();
    let others: Vec<usize> = ALL.into_iter().filter(|member| *member != leader).collect();
    let mut changes = next_changes(&members, &initial, 4);
    let remove_leader = MemberChange::Remove(id_of(&cluster, leader, leader));
    changes.splice(2..2, [remove_leader.clone(), remove_leader]);
    members.record(&changes, &send_concurrently(&cluster, &others, &changes));
    assert_eq!(cluster.process(leader).wait().code(), Some(0));
    cluster.mark_exited(leader);
    for via in others {
        members.await_listed(&cluster, via);
        cluster.put(via, "/after", "1");
    }
}
