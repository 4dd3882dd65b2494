//! Fills the log, so that a stopped member needs a snapshot to catch up.

use std::thread;

use super::client::{Client, TestResponse, TransportError};
use super::cluster::Cluster;
use super::wait::wait_until;

/// More entries than a leader retains for slow followers.
const LAG_ENTRIES: usize = 5_600;
/// How many clients send requests at the same time.
pub(crate) const CLIENTS: usize = 32;

/// Sends [`LAG_ENTRIES`] requests from concurrent clients. `send` gets the member's URL, the
/// client's number and the request's number.
pub(crate) fn fill_log(
    cluster: &Cluster,
    members: [usize; 2],
    send: impl Fn(&Client, &str, usize, usize) -> Result<TestResponse, TransportError> + Sync,
) {
    // A leader retains the log for a follower that it has heard within two election timeouts, and a
    // fast machine fills the log sooner. So the leader must have been elected after the stop. Kill
    // the old leader for that: after a handover, it may still respond to its successor.
    wait_until("the leader probes the stopped member", || {
        members.iter().any(|member| {
            let report = cluster.get(*member, "/quorate/members").at("/members");
            let followers = report.as_array().into_iter().flatten();
            let modes: Vec<_> = followers.filter_map(|it| it["fed"].as_str()).collect();
            modes.contains(&"probe")
        })
    });
    thread::scope(|scope| {
        for number in 0..CLIENTS {
            let url = cluster.url(members[number % 2], "");
            let send = &send;
            scope.spawn(move || {
                let client = Client::pooled();
                for round in 0..LAG_ENTRIES.div_ceil(CLIENTS) {
                    wait_until("the request succeeds", || {
                        let response = send(&client, &url, number, round);
                        response.expect("the member must stay reachable").status < 500
                    });
                }
            });
        }
    });
}
