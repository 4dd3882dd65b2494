//! Lists, adds and removes members through the API, as an operator does.

use std::process::Command;

use serde_json::{Value, json};

use super::client::TestResponse;
use super::cluster::Cluster;
use super::wait::{wait_for, wait_until};

/// Returns the member list as member `via` reports it.
pub(crate) fn list_members(cluster: &Cluster, via: usize) -> Vec<Value> {
    let response = cluster.get(via, "/v2/members");
    response.at("/members").as_array().expect("a list").clone()
}

/// Returns the ID of `member`, as member `via` reports it.
pub(crate) fn id_of(cluster: &Cluster, via: usize, member: usize) -> String {
    let members = list_members(cluster, via);
    let url = cluster.peer_url(member);
    let found = members.iter().find(|member| member["peerURLs"] == json!([url]));
    found.expect("the member must be listed")["id"].as_str().expect("an ID").to_owned()
}

/// Returns the number of learners, as member `via` reports it.
pub(crate) fn learner_count(cluster: &Cluster, via: usize) -> usize {
    let response = cluster.client.get(&format!("{}/members", cluster.peer_url(via)));
    response.expect("the member must respond").body.matches("\"isLearner\":true").count()
}

/// Requests a membership change, with retries in case the leader has just failed.
fn request_change(
    description: &str,
    mut send: impl FnMut() -> Option<TestResponse>,
) -> TestResponse {
    wait_for(description, || send().filter(|response| response.status != 500))
}

/// Adds a member through the API, and returns its ID.
pub(crate) fn add(cluster: &Cluster, via: usize, member: usize) -> String {
    let body = format!("{{\"peerURLs\":[\"{}\"]}}", cluster.peer_url(member));
    let url = cluster.url(via, "/v2/members");
    let response =
        request_change("the addition is answered", || cluster.client.post_json(&url, &body).ok());
    assert_eq!((response.status, response.at("/name")), (201, json!("")), "{response:?}");
    response.at("/id").as_str().expect("an ID").to_owned()
}

/// Removes a member through the API, and returns the response.
pub(crate) fn remove(cluster: &Cluster, via: usize, id: &str) -> TestResponse {
    let url = cluster.url(via, &format!("/v2/members/{id}"));
    request_change("the removal is answered", || cluster.client.delete(&url).ok())
}

/// The command of a member that joins the running cluster, with `list` as `-initial-cluster`.
pub(crate) fn join_command(cluster: &Cluster, member: usize, list: &str) -> Command {
    let mut command = cluster.command(member);
    command.args(["-initial-cluster", list, "-initial-cluster-state", "existing"]);
    command
}

/// Starts a member that joins the running cluster, with `members` in its `-initial-cluster`.
pub(crate) fn join(cluster: &mut Cluster, member: usize, members: &[usize]) {
    let command = join_command(cluster, member, &cluster.peer_list(members));
    cluster.start_with(member, command);
}

/// Waits until `observer` has recorded the second start of `member`. A record in the peers file has
/// the member's ID, its incarnation (the random ID of its data directory), and the number of its
/// last start.
pub(crate) fn await_second_start(cluster: &Cluster, observer: usize, member: usize) {
    let response = cluster.get(member, "/v2/stats/self").ok();
    let id = response.at("/id").as_str().expect("the ID is text").to_owned();
    let id = u64::from_str_radix(&id, 16).expect("the ID is a number");
    let file = cluster.member_file(observer, "peers");
    wait_until("the second start is recorded", || {
        let file = std::fs::read(&file).expect("the file of the peers can be read");
        let record = file.windows(8 + 16 + 8).find(|part| part.starts_with(&id.to_le_bytes()));
        record.is_some_and(|record| record.ends_with(&2_u64.to_le_bytes()))
    });
}
