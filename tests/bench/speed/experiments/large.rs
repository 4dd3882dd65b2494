//! Measures time and memory for catch-up, join, restart and snapshots with gigabytes of data.
//!
//! Filling a store takes minutes, so several measurements of a contender share one store.

use std::error::Error;
use std::io::Read as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};
use std::{fs, io};

use super::{Experiment, MeasureResult};
use crate::client::{call, metric};
use crate::contender::{Contender, etcdctl, url};
use crate::load::Load;
use crate::metric::{Comparison, MetricSpec, MetricUnit};
use crate::process::{Process, anonymous_memory};
use crate::request::{LARGE_VALUE_BYTES, RequestKind, V3CallKind};
use crate::servers::BenchCluster;
use crate::settings::BenchSettings;

const PUT: RequestKind = RequestKind::V3(V3CallKind::LargePut);
const MEMBERS: usize = 3;
/// The store for the join experiment is this many times larger.
const JOIN_FACTOR: u64 = 4;
/// The write rate during a join, in bytes per second.
const WRITE_RATE: f64 = 5e6;
/// The time between two probes, and between two samples of memory.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The number of snapshots that a member of etcd has received.
const SNAPSHOTS_RECEIVED: &str = "etcd_snap_db_save_total_duration_seconds_count";

type BenchResult<T> = Result<T, Box<dyn Error>>;

pub(super) fn all(settings: &BenchSettings) -> [Experiment; 2] {
    let title =
        |bytes: u64| format!("{} in values of 4 KiB", MetricUnit::Bytes.format(bytes as f64));
    let store =
        format!("{}, {MEMBERS} members: a stopped member catches up", title(settings.bytes));
    let growth = |quantity| {
        MetricSpec::new(
            format!("{quantity}, against a tenth of the size"),
            MetricUnit::Number,
            Comparison::None,
        )
    };
    let store = vec![
        MetricSpec::new(store, MetricUnit::Seconds, Comparison::LowerIsBetter),
        MetricSpec::new(
            "peak anonymous memory of the sender",
            MetricUnit::Bytes,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new("anonymous memory at rest", MetricUnit::Bytes, Comparison::LowerIsBetter),
        MetricSpec::new(
            "restart until the first read",
            MetricUnit::Seconds,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new(
            "peak anonymous memory at a restart",
            MetricUnit::Bytes,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new("`etcdctl snapshot save`", MetricUnit::Seconds, Comparison::LowerIsBetter),
        MetricSpec::new(
            "bytes written to disk per byte stored",
            MetricUnit::Number,
            Comparison::None,
        ),
        growth("time to catch up"),
        growth("time to restart"),
        growth("time of `etcdctl snapshot save`"),
    ];
    let join = format!("{}: a second member joins", title(JOIN_FACTOR * settings.bytes));
    let join = vec![
        MetricSpec::new(join, MetricUnit::Seconds, Comparison::LowerIsBetter),
        MetricSpec::new(
            "p99 latency of writes at 5 MB/s, before the join",
            MetricUnit::Seconds,
            Comparison::LowerIsBetter,
        ),
        MetricSpec::new("the same during the join", MetricUnit::Seconds, Comparison::LowerIsBetter),
        MetricSpec::new("the second against the first", MetricUnit::Number, Comparison::None),
    ];
    [
        Experiment::new("large-store", store, measure_store).without_v2(),
        Experiment::new("large-join", join, measure_join).quorate_only(),
    ]
}

/// The figures of a store of one size, in seconds and bytes.
struct StoreMetrics {
    catch_up: f64,
    sender_memory: f64,
    memory_at_rest: f64,
    restart: f64,
    restart_memory: f64,
    snapshot_save: f64,
    write_amplification: f64,
}

fn measure_store(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let full = measure_size(contender, settings, settings.bytes)?;
    let mut figures = vec![
        full.catch_up,
        full.sender_memory,
        full.memory_at_rest,
        full.restart,
        full.restart_memory,
        full.snapshot_save,
        full.write_amplification,
    ];
    if contender.is_quorate() {
        let tenth = measure_size(contender, settings, settings.bytes / 10)?;
        let growth =
            |full: f64, tenth: f64| if tenth.is_finite() { full / tenth } else { f64::NAN };
        figures.extend([
            growth(full.catch_up, tenth.catch_up),
            growth(full.restart, tenth.restart),
            growth(full.snapshot_save, tenth.snapshot_save),
        ]);
    }
    Ok(figures)
}

fn measure_size(
    contender: &Contender,
    settings: &BenchSettings,
    bytes: u64,
) -> BenchResult<StoreMetrics> {
    let mut store = LargeStore::start(contender, MEMBERS, bytes)?;
    let stopped = (store.servers.leader()? + 1) % MEMBERS;
    store.servers.stop(stopped)?;
    let before = store.servers.usage()?;
    store.fill(settings)?;
    let written = (store.servers.usage()? - before).written / (MEMBERS - 1) as f64;

    let leader = store.servers.leader()?;
    let sender = store.servers.pid(leader)?;
    store.touch_page_cache()?;
    // By now, the allocator has returned the memory that the writes have left unused.
    let memory_at_rest = anonymous_memory(sender)?;
    let (catch_up, sender_memory) = with_peak_memory(sender, || {
        let start = Instant::now();
        store.servers.resume(stopped)?;
        store.await_last_key(stopped, V3CallKind::SerializableGet, start)
    })?;
    if store.servers.leader()? != leader {
        return Err("the leader changed while the member caught up".into());
    }
    if contender.is_etcd()
        && catch_up.is_finite()
        && metric(store.servers.address(stopped), SNAPSHOTS_RECEIVED)? == 0.0
    {
        return Err("etcd caught up without a snapshot: raise QUORATE_BENCH_MEGABYTES".into());
    }

    store.await_idle(settings)?;
    let snapshot_save = store.save_snapshot(leader)?;

    // This follower was running while the store was filled, so it also has a log to replay.
    let follower = (0..MEMBERS).find(|member| ![leader, stopped].contains(member));
    let follower = follower.ok_or("there is no third member")?;
    store.servers.stop(follower)?;
    let start = Instant::now();
    store.servers.resume(follower)?;
    let (restart, restart_memory) = with_peak_memory(store.servers.pid(follower)?, || {
        store.await_last_key(follower, V3CallKind::SerializableGet, start)
    })?;
    Ok(StoreMetrics {
        catch_up,
        sender_memory,
        memory_at_rest,
        restart,
        restart_memory,
        snapshot_save,
        write_amplification: written / bytes as f64,
    })
}

/// The cluster has only one member before the join, because each member needs the whole store on
/// the same disk.
fn measure_join(contender: &Contender, settings: &BenchSettings) -> MeasureResult {
    let bytes = JOIN_FACTOR * settings.bytes;
    let mut store = LargeStore::start(contender, 1, bytes)?;
    store.fill(settings)?;
    let address = store.servers.address(0);
    let load = Load { kind: PUT, concurrency: 256, keys: 0..store.keys };
    let p99 = |is_done: &dyn Fn() -> bool| {
        let outcome = load.run_at_rate(address, WRITE_RATE / LARGE_VALUE_BYTES as f64, is_done);
        outcome.map(|outcome| outcome.quantile(0.99)).map_err(|error| error.to_string())
    };
    // Long enough to include checkpoints, as the join does.
    let end = Instant::now() + 5 * settings.duration;
    let before = p99(&|| Instant::now() >= end)?;
    let (join, during) = concurrently(p99, || {
        let start = Instant::now();
        let member = store.servers.join(contender, &flags(bytes))?;
        // A linearizable read also waits for the writes that were made during the transfer.
        store.await_last_key(member, V3CallKind::Get, start)
    })?;
    let during = during?;
    Ok(vec![join, before, during, during / before])
}

/// A cluster for a store of a given size.
struct LargeStore {
    servers: BenchCluster,
    keys: u64,
    /// The timeout of an operation on the whole store.
    timeout: Duration,
}

impl LargeStore {
    fn start(contender: &Contender, members: usize, bytes: u64) -> BenchResult<Self> {
        let (mut servers, _) = BenchCluster::start(contender, members, &flags(bytes))?;
        servers.await_serving(PUT)?;
        let timeout = Duration::from_secs(60 + bytes / 30_000_000);
        Ok(Self { servers, keys: bytes / LARGE_VALUE_BYTES as u64, timeout })
    }

    fn fill(&self, settings: &BenchSettings) -> BenchResult<()> {
        let leader = self.servers.address(self.servers.leader()?);
        let load = Load::fill(PUT, &[leader], 0..self.keys)?;
        eprint!("(loaded in {}) ", MetricUnit::Seconds.format(load.seconds));
        self.await_idle(settings)
    }

    /// Waits until the members' background disk writes have ended, for a bounded time.
    fn await_idle(&self, settings: &BenchSettings) -> BenchResult<()> {
        for _ in 0..10 {
            let before = self.servers.usage()?;
            sleep(settings.duration);
            if (self.servers.usage()? - before).written < 1e6 {
                break;
            }
        }
        Ok(())
    }

    /// The seconds from `start` until a member returns the value of the last key.
    fn await_last_key(
        &mut self,
        member: usize,
        read: V3CallKind,
        start: Instant,
    ) -> BenchResult<f64> {
        let address = self.servers.address(member);
        let last = self.keys - 1;
        seconds_until(start, self.timeout, || {
            self.servers.check_running(member)?;
            Ok(call(address, read, last).is_ok_and(|length| length > LARGE_VALUE_BYTES))
        })
    }

    /// The seconds that `etcdctl snapshot save` takes.
    fn save_snapshot(&self, member: usize) -> BenchResult<f64> {
        let file = self.servers.data_dir().join("saved");
        let log = self.servers.data_dir().join("saved.log");
        let mut command = Command::new(etcdctl());
        command.args(["--endpoints", &url(self.servers.address(member).port())]);
        command.args(["snapshot", "save"]).arg(&file);
        command.stdout(Stdio::null()).stderr(fs::File::create(&log)?);
        self.touch_page_cache()?;
        let start = Instant::now();
        let mut process = match Process::start(&mut command) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                eprint!("(LEFT OUT: there is no etcdctl) ");
                return Ok(f64::NAN);
            }
            started => started?,
        };
        seconds_until(start, self.timeout, || match process.try_wait()? {
            Some(status) if !status.success() => {
                Err(format!("etcdctl: {status}: {}", fs::read_to_string(&log)?).into())
            }
            ended => Ok(ended.is_some()),
        })
    }

    /// Writes a file that is larger than the store, and deletes it. A virtual machine's host provides
    /// each page at its first use, which can make writing a file five times as slow.
    fn touch_page_cache(&self) -> io::Result<()> {
        let file = self.servers.data_dir().join("touched");
        let mut out = io::BufWriter::with_capacity(1 << 20, fs::File::create(&file)?);
        io::copy(&mut io::repeat(0).take(3 * self.keys * LARGE_VALUE_BYTES as u64 / 2), &mut out)?;
        drop(out);
        fs::remove_file(file)
    }
}

fn flags(bytes: u64) -> [String; 2] {
    // The snapshot count is the default of Quorate and etcd 3.6. With its own default, etcd 3.5
    // keeps ten times as many entries in memory, and sends those instead of a snapshot.
    let quota = 3 * bytes + (2 << 30);
    [format!("--quota-backend-bytes={quota}"), "--snapshot-count=10000".into()]
}

/// The seconds from `start` until `is_done` returns true, or infinity after the timeout.
fn seconds_until(
    start: Instant,
    timeout: Duration,
    mut is_done: impl FnMut() -> BenchResult<bool>,
) -> BenchResult<f64> {
    while !is_done()? {
        if start.elapsed() > timeout {
            eprint!("(timed out after {timeout:?}) ");
            return Ok(f64::INFINITY);
        }
        sleep(POLL_INTERVAL);
    }
    Ok(start.elapsed().as_secs_f64())
}

/// Returns the result of `work`, and the peak anonymous memory of a process during it.
fn with_peak_memory(id: u32, work: impl FnOnce() -> BenchResult<f64>) -> BenchResult<(f64, f64)> {
    let sample = |is_done: &dyn Fn() -> bool| {
        let mut peak = f64::NAN;
        while !is_done() {
            sleep(POLL_INTERVAL);
            peak = anonymous_memory(id).map_or(peak, |memory| peak.max(memory));
        }
        peak
    };
    concurrently(sample, work)
}

/// Runs `background` in a thread during `work`. Its argument tells it whether `work` has ended.
fn concurrently<T: Send>(
    background: impl FnOnce(&dyn Fn() -> bool) -> T + Send,
    work: impl FnOnce() -> BenchResult<f64>,
) -> BenchResult<(f64, T)> {
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let thread = scope.spawn(|| background(&|| is_done.load(Ordering::Relaxed)));
        let result = work();
        is_done.store(true, Ordering::Relaxed);
        Ok((result?, thread.join().map_err(|_| "a thread panicked")?))
    })
}
