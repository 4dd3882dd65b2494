//! Estimates the busiest clients, prefixes and methods from a bounded sample of the requests.
//!
//! Each minute has its own sample. At first it takes every request. Whenever it is full, its
//! threshold doubles, and about half of it is dropped. A request is taken with the probability
//! `load / threshold`, so a few huge requests are not lost among many small ones.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::record::RequestRecord;
use crate::base::escape::escape;
use crate::base::prefixes::{WeightedKey, heaviest};
use crate::base::rng::scramble;
use crate::base::time::{Duration, Instant};

const BUCKET_WIDTH: Duration = Duration::from_secs(60);
/// Requests count for this long after their bucket began.
const WINDOW: Duration = Duration::from_secs(300);
const MAX_BUCKET_SAMPLES: usize = 512;

/// A request has the load 1, plus 1 for each so many bytes of request and response.
const BYTES_PER_LOAD: u64 = 4096;

/// The rows in each list of one member. A cluster shows fewer, so merging loses little.
const MEMBER_ROWS: usize = 24;

/// The busiest clients, prefixes and methods. Each list begins with the highest load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Activity {
    /// The length of the period, which ends now.
    pub seconds: u64,
    /// The rows by IP address and user.
    pub clients: Vec<ActivityRow>,
    /// The rows by key prefix.
    pub prefixes: Vec<ActivityRow>,
    /// The rows by method.
    pub methods: Vec<ActivityRow>,
}

/// The requests of one client, prefix or method. Under load, the figures are estimates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct ActivityRow {
    /// The IP address, the escaped prefix or the method.
    pub name: String,
    /// The escaped user name of a client.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// The throughput.
    pub requests_per_second: f64,
    /// The traffic of requests and responses.
    pub bytes_per_second: f64,
    /// The mean latency in milliseconds; `None` for locks and streams, which wait on purpose.
    pub mean_ms: Option<f64>,
    /// The mean number of requests that waited for their turn in the fair queue, or for memory.
    pub throttled_requests: f64,
}

impl ActivityRow {
    fn load(&self) -> f64 {
        self.requests_per_second + self.bytes_per_second / BYTES_PER_LOAD as f64
    }

    fn add(&mut self, other: &Self) {
        let (rate, other_rate) = (self.requests_per_second, other.requests_per_second);
        self.mean_ms = match (self.mean_ms, other.mean_ms) {
            (Some(mean), Some(other)) if rate + other_rate > 0.0 => {
                Some((mean * rate + other * other_rate) / (rate + other_rate))
            }
            (mean, other) => mean.or(other),
        };
        self.requests_per_second += other_rate;
        self.bytes_per_second += other.bytes_per_second;
        self.throttled_requests += other.throttled_requests;
    }
}

/// Adds up the rows with the same name and user, and returns the `limit` busiest.
fn busiest(rows: impl Iterator<Item = ActivityRow>, limit: usize) -> Vec<ActivityRow> {
    let mut sums = BTreeMap::<(String, String), ActivityRow>::new();
    for row in rows {
        let key = (row.name.clone(), row.user.clone());
        sums.entry(key).and_modify(|sum| sum.add(&row)).or_insert(row);
    }
    let mut rows: Vec<ActivityRow> = sums.into_values().collect();
    rows.sort_by(|a, b| b.load().total_cmp(&a.load()));
    rows.truncate(limit);
    rows
}

impl Activity {
    /// Adds up the activity of several members. Returns `None` if there are none.
    pub(crate) fn merge(members: &[&Self], limit: usize) -> Option<Self> {
        let merged = |list: fn(&Self) -> &Vec<ActivityRow>| {
            busiest(members.iter().flat_map(|member| list(member)).cloned(), limit)
        };
        // One member may have split a prefix that another reports whole. Their sum is known only
        // for the whole prefix.
        let prefixes = || members.iter().flat_map(|member| &member.prefixes);
        let widened = prefixes().map(|row| {
            let names = prefixes().map(|other| &other.name);
            let wider = names.filter(|name| name.ends_with('/') && row.name.starts_with(*name));
            ActivityRow { name: wider.min().unwrap_or(&row.name).clone(), ..row.clone() }
        });
        Some(Self {
            seconds: members.iter().map(|member| member.seconds).max()?,
            clients: merged(|member| &member.clients),
            prefixes: busiest(widened, limit),
            methods: merged(|member| &member.methods),
        })
    }
}

/// Says which requests the sampler wants. It fits into an atomic integer, so a driver can drop most
/// requests without a lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SamplingRule(u64);

impl SamplingRule {
    /// The low bits hold the logarithm of the threshold, and the others the end of the bucket.
    const LEVEL_MASK: u64 = 63;

    /// The rule that [`to_bits`](Self::to_bits) has returned.
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// The rule as an integer.
    pub const fn to_bits(self) -> u64 {
        self.0
    }

    /// Whether this finished request should be passed to [`ActivitySampler::add`].
    #[inline]
    pub const fn wants(self, record: &RequestRecord) -> bool {
        record.finished.as_nanos() >= self.0 & !Self::LEVEL_MASK
            || is_sampled(record, (self.0 & Self::LEVEL_MASK) as u32)
    }
}

const fn load(record: &RequestRecord) -> u64 {
    1 + record.request_bytes.saturating_add(record.response_bytes) / BYTES_PER_LOAD
}

/// Whether a request is in a sample with the threshold `2^level`. The nanoseconds of its times
/// serve as the random number, so a request that one threshold drops stays out at all higher ones.
const fn is_sampled(record: &RequestRecord, level: u32) -> bool {
    let draw = scramble(record.finished.as_nanos() ^ record.started.as_nanos().rotate_left(32));
    (draw as u128) << level < (load(record) as u128) << 64
}

#[derive(Clone, Debug)]
struct Bucket {
    start: Instant,
    level: u32,
    records: Vec<RequestRecord>,
}

/// A sample of the requests of the last five minutes. It takes at most about 1 MiB.
#[derive(Clone, Debug)]
pub struct ActivitySampler {
    started: Instant,
    buckets: VecDeque<Bucket>,
}

/// A sampled request, and the number of requests that it stands for.
struct Sample<'a> {
    record: &'a RequestRecord,
    count: f64,
}

impl WeightedKey for Sample<'_> {
    fn key(&self) -> &[u8] {
        self.record.visible_key()
    }

    fn weight(&self) -> u64 {
        (self.count * load(self.record) as f64) as u64
    }
}

impl ActivitySampler {
    /// Creates the sampler of a member that starts `now`.
    pub const fn new(now: Instant) -> Self {
        Self { started: now, buckets: VecDeque::new() }
    }

    /// Offers a finished request. Returns the rule for the next ones.
    pub fn add(&mut self, record: &RequestRecord) -> SamplingRule {
        let now = record.finished;
        while self.buckets.pop_front_if(|bucket| now.since(bucket.start) >= WINDOW).is_some() {}
        let current = self.buckets.pop_back_if(|bucket| now < bucket.start + BUCKET_WIDTH);
        let mut bucket = current.unwrap_or(Bucket { start: now, level: 0, records: Vec::new() });
        if bucket.records.len() == MAX_BUCKET_SAMPLES {
            bucket.level = (bucket.level + 1).min(SamplingRule::LEVEL_MASK as u32);
            bucket.records.retain(|record| is_sampled(record, bucket.level));
        }
        if bucket.records.len() < MAX_BUCKET_SAMPLES && is_sampled(record, bucket.level) {
            bucket.records.push(record.clone());
        }
        let end = (bucket.start + BUCKET_WIDTH).as_nanos();
        let rule = SamplingRule(end & !SamplingRule::LEVEL_MASK | u64::from(bucket.level));
        self.buckets.push_back(bucket);
        rule
    }

    /// Estimates the activity until `now`. This sorts a few thousand samples.
    pub fn summarize(&self, now: Instant) -> Activity {
        let is_recent = |bucket: &&Bucket| now.since(bucket.start) < WINDOW;
        // The period begins where the last expired bucket ended, or would have ended.
        let oldest = self.buckets.iter().find(is_recent).map_or(now, |bucket| bucket.start);
        let period = now.since(oldest).max(WINDOW - BUCKET_WIDTH).min(now.since(self.started));
        let seconds = period.max(Duration::from_secs(1));
        let mut samples = Vec::new();
        for Bucket { level, records, .. } in self.buckets.iter().filter(is_recent) {
            samples.extend(records.iter().map(|record| Sample {
                record,
                count: ((1_u64 << level) as f64 / load(record) as f64).max(1.0),
            }));
        }
        let row = |Sample { record, count }: &Sample<'_>, name: String| {
            let requests_per_second = count / seconds.as_secs_f64();
            let bytes = record.request_bytes.saturating_add(record.response_bytes);
            ActivityRow {
                name,
                user: String::new(),
                requests_per_second,
                bytes_per_second: requests_per_second * bytes as f64,
                throttled_requests: requests_per_second * record.throttled.as_secs_f64(),
                mean_ms: record.has_latency().then(|| record.duration().as_secs_f64() * 1000.0),
            }
        };
        let clients = samples.iter().map(|sample| {
            let address = sample.record.client.map(|client| client.to_string());
            let name = address.unwrap_or_else(|| "unknown".into());
            ActivityRow { user: sample.record.user_text(), ..row(sample, name) }
        });
        let clients = busiest(clients, MEMBER_ROWS);
        let methods = samples.iter().map(|sample| row(sample, sample.record.method_name()));
        let methods = busiest(methods, MEMBER_ROWS);
        samples.retain(|sample| !sample.key().is_empty());
        let mut prefixes = Vec::new();
        for group in heaviest(&mut samples, super::MAX_ROWS) {
            let name = escape(group.prefix);
            prefixes.extend(group.keys.iter().map(|sample| row(sample, name.clone())));
        }
        // A key without a prefix stands for itself.
        let bare = samples.iter().filter(|sample| !sample.key()[1..].contains(&b'/'));
        prefixes.extend(bare.map(|sample| row(sample, sample.record.key_text())));
        let prefixes = busiest(prefixes.into_iter(), MEMBER_ROWS);
        Activity { seconds: seconds.as_secs(), clients, prefixes, methods }
    }

    #[cfg(test)]
    pub(super) fn sample_count(&self) -> usize {
        self.buckets.iter().map(|bucket| bucket.records.len()).sum()
    }
}
