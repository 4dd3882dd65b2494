//! Fills the log, so that a member falls behind.

use std::thread;

use super::client::{Client, TestResponse, TransportError};
use super::cluster::Cluster;
use super::wait::wait_until;

/// More entries than a leader keeps for slow followers. A follower that misses so many gets a
/// snapshot.
const LAG_ENTRIES: usize = 5_600;
/// How many clients send requests at the same time.
pub(crate) const CLIENTS: usize = 32;

/// Sends requests from many clients, until the log has grown by more than a leader keeps. `send`
/// gets the URL of the member, the number of the client and the number of the request.
pub(crate) fn fill_log(
    cluster: &Cluster,
    members: [usize; 2],
    send: impl Fn(&Client, &str, usize, usize) -> Result<TestResponse, TransportError> + Sync,
) {
    thread::scope(|scope| {
        for number in 0..CLIENTS {
            let (url, send) = (cluster.url(members[number % 2], ""), &send);
            scope.spawn(move || {
                let client = Client::pooled();
                for round in 0..LAG_ENTRIES.div_ceil(CLIENTS) {
                    wait_until("the request is carried out", || {
                        let response = send(&client, &url, number, round);
                        response.expect("nobody is killed meanwhile").status < 500
                    });
                }
            });
        }
    });
}
