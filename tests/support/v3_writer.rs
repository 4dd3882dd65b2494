//! A background client that writes v3 transactions and compacts the history, to check after crashes
//! that no transaction is lost or torn.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use super::background::{Background, StopSignal};
use super::client::Client;
use super::cluster::Cluster;
use super::v3_client::{V3Client, base64, number};
use super::wait::{wait_for, wait_until, wait_within};

/// With these flags, a member saves its first checkpoint early. The others follow every 32 MiB of
/// writes, because the entry count triggers only the snapshot after a small one.
pub(crate) const EARLY_CHECKPOINT: &[&str] = &["-snapshot-count", "50"];

const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
const TXNS_PER_COMPACTION: u64 = 10;
/// The keys that are overwritten in turn.
const SLOTS: u64 = 4;
/// The size of the first slot's value. It exceeds the 256 KiB from which a snapshot is a checkpoint.
const LARGE_BYTES: usize = 260 * 1024;
/// On a loaded machine, writing 32 MiB takes longer than other waits allow.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(300);

/// A client that sends numbered transactions to the members in round-robin order. Each creates two
/// keys of its own, and overwrites one slot.
pub(crate) struct V3Writer {
    prefix: String,
    compacted: Arc<AtomicU64>,
    thread: Background<BTreeMap<u64, u64>>,
}

/// What the cluster acknowledged to a [`V3Writer`].
pub(crate) struct AckedTxns {
    prefix: String,
    /// The revision of each transaction, by its number.
    revisions: BTreeMap<u64, u64>,
    /// The revision of the last compaction.
    compacted: u64,
}

impl V3Writer {
    /// Starts to write below `prefix`. Returns once a compaction has been acknowledged, and every
    /// running member has a checkpoint. The members need [`EARLY_CHECKPOINT`].
    pub(crate) fn start(cluster: &Cluster, prefix: &str) -> Self {
        let compacted = Arc::new(AtomicU64::new(0));
        let shared = (cluster.client_urls(), prefix.to_owned(), Arc::clone(&compacted));
        let thread = Background::start(move |stop| write(&shared.0, &shared.1, &shared.2, stop));
        wait_until("the history is compacted", || compacted.load(Ordering::Relaxed) > 0);
        for member in cluster.running() {
            await_segment(cluster, member, &[]);
        }
        Self { prefix: prefix.to_owned(), compacted, thread }
    }

    pub(crate) fn stop(self) -> AckedTxns {
        let revisions = self.thread.stop();
        let compacted = self.compacted.load(Ordering::Relaxed);
        AckedTxns { prefix: self.prefix, revisions, compacted }
    }
}

/// Returns as soon as a member begins its next checkpoint, so that a kill can interrupt it.
pub(crate) fn await_next_checkpoint(cluster: &Cluster, member: usize) {
    await_segment(cluster, member, &segments(cluster, member));
}

fn await_segment(cluster: &Cluster, member: usize, known: &[PathBuf]) {
    wait_within(CHECKPOINT_TIMEOUT, "the member writes a segment", || {
        segments(cluster, member).into_iter().find(|file| !known.contains(file))
    });
}

fn segments(cluster: &Cluster, member: usize) -> Vec<PathBuf> {
    let files = cluster.member_file(member, "segments").read_dir();
    files.into_iter().flatten().flatten().map(|file| file.path()).collect()
}

fn write(
    urls: &[String],
    prefix: &str,
    compacted: &AtomicU64,
    stop: &StopSignal,
) -> BTreeMap<u64, u64> {
    let client = V3Client::new(Client::with_timeout(WRITE_TIMEOUT), "");
    let mut revisions = BTreeMap::new();
    for (txn, url) in (0..).zip(urls.iter().cycle()).take_while(|_| stop.pause(WRITE_INTERVAL)) {
        let puts = puts(prefix, txn)
            .map(|(key, value)| json!({"request_put": {"key": key, "value": value}}));
        // After an error, the transaction may be applied late, or never.
        let Ok(response) = client.call(url, "kv/txn", &json!({"success": puts}).to_string()) else {
            continue;
        };
        let revision = number(&response["header"]["revision"]);
        revisions.insert(txn, revision);
        if (revisions.len() as u64).is_multiple_of(TXNS_PER_COMPACTION)
            && client.call(url, "kv/compaction", &json!({"revision": revision}).to_string()).is_ok()
        {
            compacted.store(revision, Ordering::Relaxed);
        }
    }
    revisions
}

/// The keys and values of a transaction, in base64. The last key is its slot.
fn puts(prefix: &str, txn: u64) -> [(String, String); 3] {
    // Eight digits are valid base64 for six bytes.
    let value = format!("{txn:08}");
    let copies = if txn.is_multiple_of(SLOTS) { LARGE_BYTES / 6 } else { 1 };
    [
        (base64(&format!("{prefix}/first/{txn}")), value.clone()),
        (base64(&format!("{prefix}/second/{txn}")), value.clone()),
        (base64(&format!("{prefix}/slot/{}", txn % SLOTS)), value.repeat(copies)),
    ]
}

impl AckedTxns {
    /// Checks that each running member has every acknowledged transaction and compaction, no part
    /// of a transaction without the rest, and the same hash as the others.
    pub(crate) fn assert_stored(&self, cluster: &Cluster) {
        let members = cluster.running();
        for member in &members {
            self.assert_stored_at(cluster, *member);
        }
        // A request that timed out may still be applied, so the hashes are polled.
        wait_until("all members have the same hash", || {
            let hash = |member: &usize| {
                let response = cluster.post_v3(*member, "maintenance/hashkv", &json!({}));
                (response.status == 200).then(|| response.at("/hash"))
            };
            let hashes: Vec<_> = members.iter().map(hash).collect();
            hashes
                .iter()
                .all(|hash| hash.as_ref().is_some_and(Value::is_number) && *hash == hashes[0])
        });
    }

    fn assert_stored_at(&self, cluster: &Cluster, member: usize) {
        let [key, end] = ["/", "0"].map(|end| base64(&format!("{}{end}", self.prefix)));
        let range = wait_for("the member serves a linearizable read", || {
            let range = json!({"key": key, "range_end": end});
            Some(cluster.post_v3(member, "kv/range", &range)).filter(|it| it.status == 200)
        });
        let text = |value: &Value| value.as_str().expect("a string").to_owned();
        let kvs = range.at("/kvs");
        let stored: BTreeMap<String, (u64, String)> = (kvs.as_array().into_iter().flatten())
            .map(|kv| (text(&kv["key"]), (number(&kv["mod_revision"]), text(&kv["value"]))))
            .collect();

        // Any stored value proves that its transaction was applied, at its revision.
        let applied: BTreeMap<u64, u64> = (stored.values())
            .map(|(revision, value)| (*revision, value[..8].parse().expect("a number")))
            .collect();
        for (txn, revision) in &self.revisions {
            assert_eq!(applied.get(revision), Some(txn), "member {member} lost a transaction");
        }
        let mut expected = BTreeMap::new();
        for (revision, txn) in applied {
            expected.extend(puts(&self.prefix, txn).map(|(key, value)| (key, (revision, value))));
        }
        for (key, kv) in &expected {
            assert!(stored.get(key) == Some(kv), "member {member}: revision {} is torn", kv.0);
        }
        assert_eq!(stored.len(), expected.len(), "member {member} has keys that no client wrote");

        let old = json!({"key": key, "revision": self.compacted - 1, "serializable": true});
        let response = cluster.post_v3(member, "kv/range", &old);
        assert!(response.body.contains("compacted"), "member {member}: {response:?}");
    }
}
