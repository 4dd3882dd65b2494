//! The last step of each memory test: the members must restart within the limits that they ran in.

use std::time::Duration;

use serde_json::{Value, json};

use super::client::Client;
use super::cluster::Cluster;
use super::v3_client::{V3Client, number};
use super::wait::wait_within;

/// A member may need minutes to load or hash a store of several gigabytes.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Identifies the data that a member serves.
#[derive(Debug, PartialEq)]
struct Fingerprint {
    revision: u64,
    v3_hash: Value,
    /// `None` if the listing is refused: v3 auth locks it, or it exceeds the client budget.
    v2_keys: Option<Value>,
}

/// Kills all members, and starts them with the same commands, and so with the same limits. Each
/// member must then serve the same data as before. With auth, root's password must be `root`.
pub(crate) fn assert_restart_keeps_data(cluster: &mut Cluster) {
    let members = cluster.running();
    let before: Vec<_> = members.iter().map(|it| await_fingerprint(cluster, *it, None)).collect();
    for member in &members {
        cluster.process(*member).kill();
    }
    for member in &members {
        cluster.process(*member).start_again();
    }
    for (member, before) in members.into_iter().zip(before) {
        let after = await_fingerprint(cluster, member, Some(before.revision));
        assert_eq!(after, before, "member {member} has other data after its restart");
    }
}

fn await_fingerprint(cluster: &mut Cluster, member: usize, revision: Option<u64>) -> Fingerprint {
    wait_within(TIMEOUT, "the member serves its data", || {
        for member in cluster.running() {
            assert!(cluster.process(member).is_running(), "member {member} has exited");
        }
        fingerprint(&cluster.url(member, ""), revision)
    })
}

/// Covers the v3 history up to `revision` at most, because expiring leases can add revisions.
fn fingerprint(url: &str, revision: Option<u64>) -> Option<Fingerprint> {
    let http = Client::with_timeout(TIMEOUT);
    let v3 = V3Client::new(http.clone(), "root");
    let read = v3.call(url, "kv/range", r#"{"key": "AA=="}"#).ok()?;
    let current = number(&read["header"]["revision"]);
    // For the revision of a compaction, a member returns a hash that it keeps only until its restart.
    // So the current revision is requested as 0.
    let earlier = revision.filter(|it| *it < current);
    let request = json!({"revision": earlier.unwrap_or(0)}).to_string();
    let mut response = v3.call(url, "maintenance/hashkv", &request).ok()?;
    let revision = earlier.unwrap_or_else(|| number(&response["header"]["revision"]));
    let v3_hash = response["hash"].take();
    let listing = http.get(&format!("{url}/v2/keys/?quorum=true&recursive=true&sorted=true"));
    let listing = listing.ok().filter(|it| it.status < 500)?;
    let v2_keys = (listing.status == 200).then(|| listing.at("/node/nodes"));
    Some(Fingerprint { revision, v3_hash, v2_keys })
}
