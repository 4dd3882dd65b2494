//! Tests that large stores are replicated, backed up and restarted in bounded memory and disk
//! space.
//!
//! `QUORATE_LARGE_FULL=1` selects the full sizes, which need a release build and 15 GB of disk.
//! `QUORATE_BINARY` names another binary to test.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use procfs::process::Process;

use crate::support::backup::{backup_command, restore_command};
use crate::support::cluster::{Cluster, with_ulimits};
use crate::support::corruption::overwrite;
use crate::support::dataset::{self, Dataset, PacedWriter};
use crate::support::layout::member_dir;
use crate::support::link::ThrottledLink;
use crate::support::process::Signal;
use crate::support::refusal::refusal_lines;
use crate::support::restart::assert_restart_keeps_data;
use crate::support::rng::{SplitMix64, env_number};
use crate::support::wait::{WAIT_TIMEOUT, wait_until, wait_within};
use crate::support::{binary, etcd};

const MB: u64 = 1_000_000;
const MIB: u64 = 1 << 20;
/// The size of the store that crosses the slow link.
const TRANSFER_BYTES: u64 = 150 * MB;

fn is_full_size() -> bool {
    env_number("QUORATE_LARGE_FULL").is_some_and(|full| full > 0)
}

fn default_or_full(default: u64, full: u64) -> u64 {
    if is_full_size() { full } else { default }
}

/// A cluster of three whose stopped follower has missed all data, and is connected by a slow link.
struct Transfer {
    cluster: Cluster,
    link: ThrottledLink,
    data: Dataset,
    follower: usize,
}

impl Transfer {
    fn prepare(link_bytes_per_second: u64) -> Self {
        // The long timeout prevents elections on a busy test machine. A new leader would rightly
        // send a second snapshot, and the tests expect exactly one.
        let mut cluster = Cluster::new(3).relayed().with_flags(&["-election-timeout", "3000"]);
        let link = ThrottledLink::open(&cluster);
        cluster.start_and_await_all();
        let leader = cluster.leader();
        let url = cluster.url(leader, "");
        let follower = (leader + 1) % 3;
        let mut data = Dataset::new("data", TRANSFER_BYTES);
        // Enabling v3 needs all members.
        data.write_batch(&url, 0);
        assert_eq!(cluster.terminate(follower).code(), Some(0));
        data.write_all(&url);
        link.throttle(follower, link_bytes_per_second);
        Self { cluster, link, data, follower }
    }

    /// Starts the follower, and stalls the link once it has delivered a part of the store.
    fn run_to_percent(&mut self, percent: u64) {
        let bytes = TRANSFER_BYTES * percent / 100;
        self.link.stall_at(bytes);
        self.cluster.start(self.follower);
        wait_until("the link delivers a part of the store", || self.link.delivered() >= bytes);
        assert_eq!(self.cluster.installed_snapshots(self.follower), 0, "the transfer ended early");
    }

    /// Resumes the link, and waits until the follower has caught up with exactly one snapshot.
    fn finish(&mut self) {
        self.link.resume();
        let Self { cluster, follower, .. } = self;
        let url = cluster.url(*follower, "/v2/keys/?quorum=true");
        wait_within(3 * WAIT_TIMEOUT, "the follower catches up", || {
            assert!(cluster.installed_snapshots(*follower) <= 1, "one snapshot was not enough");
            cluster.client.get(&url).ok().filter(|response| response.status == 200)
        });
        self.data.assert_stored(&cluster.url(*follower, ""));
        assert_eq!(cluster.installed_snapshots(*follower), 1);
    }
}

#[test]
#[ignore = "slow"]
fn follower_catches_up_with_one_snapshot_over_a_slow_link_under_writes() {
    let speedup = default_or_full(4, 1);
    let mut transfer = Transfer::prepare(speedup * 40 * MB / 8);
    let leader = transfer.cluster.url(transfer.cluster.leader(), "");
    let writer = PacedWriter::start(vec![leader], speedup * 17 * MB / 10);
    // Stall the transfer at 70% until enough has been written. A machine that keeps up with the
    // rate of writes has written enough by then, so the link resumes at once.
    transfer.run_to_percent(70);
    wait_until("more is written than a leader keeps in memory", || writer.acked_bytes() > 33 * MIB);
    transfer.finish();
    writer.stop().assert_stored(&transfer.cluster.url(transfer.follower, ""));
    dataset::assert_equal_hashes(&transfer.cluster);
}

fn assert_transfer_resumes(interrupt: impl FnOnce(&mut Transfer)) {
    let mut transfer = Transfer::prepare(default_or_full(40 * MB, 5 * MB));
    transfer.run_to_percent(60);
    interrupt(&mut transfer);
    transfer.finish();
    dataset::assert_equal_hashes(&transfer.cluster);
    // A transfer that restarted from the beginning would deliver 1.6 times the store.
    let ratio = transfer.link.delivered() as f64 / TRANSFER_BYTES as f64;
    println!("the link delivered {ratio:.2} times the store");
    assert!(ratio < 1.3, "the transfer restarted from the beginning");
}

#[test]
#[ignore = "slow"]
fn transfer_resumes_after_its_connections_are_cut() {
    assert_transfer_resumes(|transfer| transfer.link.disconnect());
}

#[test]
#[ignore = "slow"]
fn transfer_resumes_after_the_follower_is_killed() {
    assert_transfer_resumes(|Transfer { cluster, follower, .. }| {
        cluster.kill(*follower);
        cluster.start(*follower);
    });
}

/// A member cannot use all of a `ulimit -d` below 512 MiB, because that also counts unused mappings.
fn heap_limit() -> u64 {
    default_or_full(512 * MIB, 1024 * MIB)
}

fn with_heap_limit(command: &Command) -> Command {
    with_ulimits(command, &[format!("-d {}", heap_limit() / 1024)])
}

fn run_with_heap_limit(command: &Command) {
    let output = with_heap_limit(command).output().expect("the command runs");
    assert!(output.status.success(), "{command:?}: {output:?}");
}

/// Starts the only member, and returns its client URL.
fn start_with_heap_limit(cluster: &mut Cluster) -> String {
    let mut command = cluster.command(0);
    command.args(["-initial-cluster", &cluster.initial_cluster()]);
    cluster.start_with(0, with_heap_limit(&command));
    cluster.await_ready();
    cluster.url(0, "")
}

/// Makes a new cluster from a file, and deletes the file.
fn restore_with_heap_limit(file: &Path) -> Cluster {
    let mut cluster = Cluster::new(1);
    run_with_heap_limit(&restore_command(&cluster, 0, file));
    fs::remove_file(file).expect("the file is removed");
    start_with_heap_limit(&mut cluster);
    cluster
}

#[test]
#[ignore = "needs etcd 3.4"]
fn store_of_four_times_the_heap_limit_is_served_backed_up_and_restarted() {
    let mut cluster = Cluster::new(1);
    let url = start_with_heap_limit(&mut cluster);
    let mut data = Dataset::new("data", 4 * heap_limit());
    data.write_all(&url);
    let overwritten = (0..data.batches()).step_by(10).map(|batch| data.write_batch(&url, batch));
    dataset::compact(&url, overwritten.max().expect("there are keys"));
    data.assert_stored(&url);
    let hash = dataset::hash(&url, 0);

    let file = cluster.dir().join("backup");
    run_with_heap_limit(&backup_command(&binary(), &url, &file));
    assert_eq!(
        dataset::hash(&restore_with_heap_limit(&file).url(0, ""), 0),
        hash,
        "after the restore"
    );

    let line = ["snapshot", "save", &file.to_string_lossy()];
    let saved = etcd::etcdctl(&etcd::client(), &cluster, "", &line);
    assert!(saved.status.success(), "{saved:?}");
    // This restore raises the revisions, so the hash differs.
    data.assert_stored(&restore_with_heap_limit(&file).url(0, ""));

    assert_restart_keeps_data(&mut cluster);
    assert_eq!(dataset::hash(&url, 0), hash, "after the restart");
}

/// The bytes that are allocated below a path. Files may be deleted meanwhile.
fn disk_use(path: &Path, except: Option<&Path>) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let below: u64 =
        entries.filter(|it| Some(&**it) != except).map(|it| disk_use(&it, except)).sum();
    below + fs::metadata(path).map_or(0, |metadata| metadata.blocks() * 512)
}

fn anonymous_memory(id: u32) -> u64 {
    let status = Process::new(id.cast_signed()).and_then(|process| process.status());
    status.ok().and_then(|status| status.rssanon).expect("the member runs") * 1024
}

#[test]
#[ignore = "slow"]
fn disk_use_and_memory_stay_bounded_under_overwrites_with_compaction() {
    const ROUNDS: usize = 10;
    const COMPACTIONS_PER_ROUND: usize = 10;
    /// The WAL has a fixed size, which would dominate a small store, so the default (small) run
    /// does not count it as disk use.
    const WAL_LIMIT: u64 = 320 * MIB;
    /// The default run does not count the store segments that the last two checkpoints replaced:
    /// twice 32 MiB each.
    const REPLACED_BYTES: u64 = 128 * MIB;
    let live = default_or_full(100 * MB, 1000 * MB);
    let mut cluster = Cluster::started(1);
    let url = cluster.url(0, "");
    let dir = cluster.data_dir(0);
    let wal_dir = member_dir(&dir).join("wal");
    let id = cluster.process(0).id();
    let mut data = Dataset::new("data", live);
    data.write_all(&url);

    // In random order, old segments become garbage only in part, and have to be rewritten.
    let mut rng = SplitMix64(1);
    let batches = data.batches();
    let mut disk = 0;
    let mut wal = 0;
    let mut memory = [0; ROUNDS];
    for peak in &mut memory {
        for _ in 0..COMPACTIONS_PER_ROUND {
            let mut revision = 0;
            for _ in 0..batches.div_ceil(COMPACTIONS_PER_ROUND) {
                revision = data.write_batch(&url, rng.below(batches));
                *peak = anonymous_memory(id).max(*peak);
            }
            let (log, others) = (disk_use(&wal_dir, None), disk_use(&dir, Some(&wal_dir)));
            wal = wal.max(log);
            disk = disk.max(default_or_full(others.saturating_sub(REPLACED_BYTES), others + log));
            dataset::compact(&url, revision);
        }
    }
    data.assert_stored(&url);

    let ratio = disk as f64 / live as f64;
    let megabytes = memory.map(|bytes| bytes / MB);
    println!("disk: {ratio:.2} times the live data; the log has {} MB", wal / MB);
    println!("peak anonymous memory of each round, in MB: {megabytes:?}");
    assert!(ratio < 2.5 && wal < WAL_LIMIT, "the data directory is too large");
    // Segments are first rewritten in the second round, which takes buffers of its own.
    let [early, late] = [&memory[2..5], &memory[ROUNDS - 3..]].map(|it| it.iter().sum::<u64>() / 3);
    assert!(late < early + early / 4 + 16 * MB, "the memory grows");
    assert_restart_keeps_data(&mut cluster);
}

/// Finds the oldest store segment of the only member. Every checkpoint refers to it, so the member
/// cannot fall back to an earlier checkpoint.
fn oldest_segment(cluster: &Cluster) -> PathBuf {
    let files = fs::read_dir(cluster.member_file(0, "segments"));
    let segments = files.expect("there are segments").flatten().filter_map(|file| {
        let path = file.path();
        let metadata = file.metadata().ok()?;
        (path.extension()? == "seg" && metadata.len() > MIB)
            .then_some((metadata.modified().ok()?, path))
    });
    segments.min().expect("there is a segment with values").1
}

/// Damages a value, and returns the name of the file.
fn flip_middle_byte(segment: &Path) -> String {
    let bytes = fs::read(segment).expect("the segment is read");
    let middle = bytes.len() / 2;
    overwrite(segment, middle, &[!bytes[middle]]);
    segment.file_name().expect("a file has a name").to_string_lossy().into_owned()
}

#[test]
#[ignore = "slow"]
fn start_is_refused_with_the_file_name_if_a_segment_is_damaged() {
    let mut cluster = Cluster::started(1);
    // Write so much that the oldest WAL files are purged. Then the member cannot rebuild the store
    // segment by replaying the WAL.
    Dataset::new("data", 200 * MB).write_all(&cluster.url(0, ""));
    assert_eq!(cluster.terminate(0).code(), Some(0));
    let name = flip_middle_byte(&oldest_segment(&cluster));

    cluster.start(0);
    assert_eq!(cluster.process(0).wait().code(), Some(1));
    let message = refusal_lines(&cluster.process(0).log()).join("\n");
    assert!(message.contains(&name), "{name} is not in: {message}");
}

/// Damages a store segment of a running member.
fn corrupt(damage: impl FnOnce(&Path)) -> Cluster {
    let mut cluster = Cluster::started(1);
    Dataset::new("data", 40 * MB).write_all(&cluster.url(0, ""));
    // A checkpoint is the snapshot of the v3 store, and is logged as a snapshot.
    cluster.await_log(0, "saved a snapshot");
    // After a start, all values of the checkpoint are certainly read from their segments.
    assert_eq!(cluster.terminate(0).code(), Some(0));
    cluster.start(0);
    cluster.await_ready();
    damage(&oldest_segment(&cluster));
    cluster
}

/// Like [`corrupt`], and then reads all values.
fn read_after_corruption(damage: impl FnOnce(&Path)) -> Cluster {
    let cluster = corrupt(damage);
    let range = r#"{"key":"AA==","range_end":"AA=="}"#;
    let response = cluster.client.post_json(&cluster.url(0, "/v3/kv/range"), range);
    assert!(!response.is_ok_and(|it| it.status == 200), "damaged values were served");
    cluster
}

#[test]
#[ignore = "slow"]
fn member_logs_the_file_name_when_it_reads_a_damaged_value() {
    let mut name = String::new();
    let mut cluster = read_after_corruption(|segment| name = flip_middle_byte(segment));
    cluster.await_log(0, &format!("segments/{name} is missing or damaged"));
}

#[test]
#[ignore = "slow"]
fn single_member_survives_an_unreadable_page_and_its_next_start_repairs_it() {
    let mut cluster =
        read_after_corruption(|segment| fs::write(segment, "").expect("the segment is truncated"));
    // No peer can confirm that a start would succeed, so the member does not restart by itself.
    cluster.await_log(0, "no reachable member has an intact value");
    cluster.put(0, "/other", "key");
    assert_eq!(cluster.terminate(0).code(), Some(0));
    cluster.start(0);
    cluster.await_log(0, "repaired member/segments");
    cluster.await_ready();
    dataset::hash(&cluster.url(0, ""), 0);
}

#[test]
#[ignore = "slow"]
fn recording_ends_with_a_warning_at_a_damaged_value() {
    let mut cluster = corrupt(|segment| _ = flip_middle_byte(segment));
    cluster.process(0).signal(Signal::USR1);
    cluster.await_log(0, "has ended: a stored value has a wrong checksum");
    cluster.put(0, "/other", "key");
}
