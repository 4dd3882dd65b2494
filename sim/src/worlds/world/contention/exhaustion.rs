//! Slow readers and slow, large requests exhaust a member's real limits, beside writes and compactions.
//!
//! One writer overwrites a few large keys in turn, so the revision determines the whole store. Each
//! other client gets exactly that content, or meets a limit that the manual states for its behaviour.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::api::budget::Budget;
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::kv::{CompactionRequest, KeyValue, PutRequest};
use quorate_shell::Platform as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::super::MS;
use super::super::http::{CONNECT_TIMEOUT, client_endpoint};
use super::super::platform::SimPlatform;
use super::client::{Client, Verdict, require};
use super::load::{CONFIG, Load, SMALL, put, range, watch};
use super::{BUDGET_BYTES, simulate};
use crate::environment::members::host_name;
use crate::rng::{RngStream, SimRng};

/// Each round overwrites all keys. A few readers that pin one round exhaust their half of the budget.
const KEYS: i64 = 8;
const VALUE_BYTES: usize = BUDGET_BYTES / 64;
const ROUNDS: i64 = 4;
const ROUND_INTERVAL: u64 = 1000 * MS;

/// An empty store has revision 1.
const LAST_REVISION: i64 = 1 + ROUNDS * KEYS;

const READERS: usize = 16;

/// The default of `-send-timeout`, and the times for which a reader may stall.
const SEND_TIMEOUT: u64 = 60_000 * MS;
const STALLS: [u64; 4] = [300 * MS, 6000 * MS, 6000 * MS, SEND_TIMEOUT + 10_000 * MS];

/// These requests do not fit into their half of the budget together.
const UPLOADS: usize = 10;
const UPLOAD_BYTES: usize = BUDGET_BYTES / 16;

/// The default of `-max-request-bytes`.
const MAX_REQUEST_BYTES: usize = 3 << 19;

/// The longest wait of a request that needs no scarce memory.
const BRIEF_WAIT: u64 = 200 * MS;

/// How a client has met a limit, or has stayed within it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitEvent {
    /// A reader got a whole range, although its revision was compacted meanwhile.
    ReadAfterCompaction,
    /// A reader was cut off, because the budget had no room for the history that it pinned.
    CutOffByBudget,
    /// A reader was cut off at the send timeout, or before.
    CutOffByTimeout,
    /// A watch was canceled, because its next event was compacted.
    WatchCompacted,
    /// A large request waited for memory.
    UploadWaited,
    /// A client hung up in the middle of a large request.
    UploadAbandoned,
}

impl LimitEvent {
    /// All events.
    pub const ALL: &[Self] = &[
        Self::ReadAfterCompaction,
        Self::CutOffByBudget,
        Self::CutOffByTimeout,
        Self::WatchCompacted,
        Self::UploadWaited,
        Self::UploadAbandoned,
    ];
}

#[derive(Default)]
struct Progress {
    /// The last revision that was acknowledged.
    written: i64,
    /// The last revision whose compaction was requested.
    compacted: i64,
    events: Vec<LimitEvent>,
}

/// A client with its own connection.
struct Actor {
    client: Client,
    rng: SimRng,
    budget: Budget,
    progress: Arc<Mutex<Progress>>,
}

/// Runs the clients of a seed, and returns what they have met.
///
/// # Errors
/// The first violation.
pub fn run(seed: u64) -> Result<Vec<LimitEvent>, String> {
    let load = Load { has_slow_disk: false, ..Load::draw(seed) };
    simulate(seed, load, async move |platform, budget| exhaust(seed, &platform, &budget).await)
}

async fn exhaust(seed: u64, platform: &SimPlatform, budget: &Budget) -> Verdict<Vec<LimitEvent>> {
    let (mut seeds, progress) = (SimRng::new(seed, RngStream::Clients), Arc::default());
    let mut connect = async || -> Verdict<Actor> {
        let client = Client::connect(platform, None).await?;
        let rng = SimRng::new(seeds.next_u64(), RngStream::Clients);
        Ok(Actor { client, rng, budget: budget.clone(), progress: Arc::clone(&progress) })
    };
    let (writer, modest) = (connect().await?, connect().await?);
    writer.write_round(0).await?;
    let mut tasks = Vec::new();
    for number in 0..READERS + UPLOADS {
        let actor = connect().await?;
        tasks.push(platform.spawner.spawn(async move {
            if number < READERS { actor.read_slowly().await } else { actor.upload_slowly().await }
        }));
    }
    let all = async {
        writer.keep_writing().await.map_err(|error| format!("the writer fails: {error}"))?;
        for task in tasks {
            task.await.expect("no task is canceled")?;
        }
        Ok(std::mem::take(&mut writer.progress().events))
    };
    tokio::select! {
        biased;
        verdict = all => verdict,
        error = modest.keep_reading() => Err(format!("a small read fails: {error}")),
        () = modest.client.sleep(2 * SEND_TIMEOUT) => Err("a client waits for ever".to_owned()),
    }
}

/// The put that creates a revision.
fn put_of(revision: i64) -> PutRequest {
    let value = revision.to_be_bytes().repeat(VALUE_BYTES / 8).into();
    PutRequest { value, ..put(CONFIG, (revision % KEYS) as usize, 0) }
}

fn check_content(kv: &KeyValue, revision: i64) -> Verdict {
    let PutRequest { key, value, .. } = put_of(revision);
    require(kv.mod_revision == revision && kv.key == key && kv.value == value, || {
        format!(
            "{:?} of revision {} is not the put of revision {revision}",
            kv.key, kv.mod_revision
        )
    })
}

impl Actor {
    async fn keep_writing(&self) -> Verdict {
        for round in 1..ROUNDS {
            self.client.sleep(ROUND_INTERVAL).await;
            self.write_round(round).await?;
        }
        let oversized = RpcRequest::Put(put(CONFIG, 0, MAX_REQUEST_BYTES + 1));
        let error = self.client.call(&oversized).await.err().unwrap_or_default();
        require(error.contains("request is too large"), || {
            format!("an oversized put gets {error:?}")
        })
    }

    async fn write_round(&self, round: i64) -> Verdict {
        let last = 1 + (round + 1) * KEYS;
        for revision in last + 1 - KEYS..=last {
            self.client.call(&RpcRequest::Put(put_of(revision))).await?;
            self.progress().written = revision;
        }
        self.progress().compacted = last;
        let compaction = CompactionRequest { revision: last, physical: false };
        self.client.call(&RpcRequest::Compact(compaction)).await.map(drop)
    }

    /// Resolves only with a failure.
    async fn keep_reading(&self) -> String {
        loop {
            let deadline = self.client.now() + BRIEF_WAIT;
            match self.client.call(&RpcRequest::Range(range(SMALL))).await {
                Ok(_) if self.client.now() <= deadline => self.client.sleep(500 * MS).await,
                Ok(_) => return "it waits too long".to_owned(),
                Err(error) => return error,
            }
        }
    }

    async fn read_slowly(mut self) -> Verdict {
        self.client.sleep(self.rng.below(2 * ROUND_INTERVAL)).await;
        let (stall, first) = (self.rng.pick(&STALLS), self.progress().written);
        let is_watch = self.rng.below(4) == 0;
        let request =
            if is_watch { watch(CONFIG, first, None) } else { RpcRequest::Range(range(CONFIG)) };
        let mut call = self.client.start(&request).await?;
        self.client.sleep(stall).await;
        let mut next = first;
        while next <= LAST_REVISION {
            match call.next().await {
                Ok(Some(RpcResponse::Range(it))) => {
                    let revision = it.header.unwrap_or_default().revision;
                    require(revision >= first, || format!("a range lacks revision {first}"))?;
                    require(stall < SEND_TIMEOUT, || {
                        "a range outlasts the send timeout".to_owned()
                    })?;
                    return self.check_range(it.kvs, revision);
                }
                Ok(Some(RpcResponse::Watch(it))) if it.canceled => {
                    self.count(LimitEvent::WatchCompacted);
                    let is_due =
                        (next + 1..=self.progress().compacted).contains(&it.compact_revision);
                    return require(is_due, || format!("a watch at {next} gets {it:?}"));
                }
                Ok(Some(RpcResponse::Watch(it))) => {
                    for event in it.events {
                        check_content(&event.kv.unwrap_or_default(), next)?;
                        next += 1;
                    }
                }
                Ok(_) => return Err("a response ends early, and without an error".to_owned()),
                Err(error) => return self.check_cut(stall, next, &error),
            }
        }
        Ok(())
    }

    fn check_range(&self, mut kvs: Vec<KeyValue>, revision: i64) -> Verdict {
        if self.progress().compacted > revision {
            self.count(LimitEvent::ReadAfterCompaction);
        }
        require(kvs.len() as i64 == KEYS, || format!("a range has {} keys", kvs.len()))?;
        kvs.sort_by_key(|kv| kv.mod_revision);
        kvs.iter().zip(revision + 1 - KEYS..).try_for_each(|(kv, at)| check_content(kv, at))
    }

    /// Checks that a limit explains the failure of a reader, which needed no revision before `oldest`.
    fn check_cut(&self, stall: u64, oldest: i64, error: &str) -> Verdict {
        if stall > SEND_TIMEOUT {
            self.count(LimitEvent::CutOffByTimeout);
            return Ok(());
        }
        self.count(LimitEvent::CutOffByBudget);
        let pins_too_much = self.progress().compacted > oldest && self.budget.refusals() > 0;
        require(pins_too_much, || format!("a reader within all limits is cut off: {error}"))
    }

    /// Sends a padded read to the JSON gateway, and stalls before its last byte.
    async fn upload_slowly(mut self) -> Verdict {
        self.client.sleep(2 * ROUND_INTERVAL + self.rng.below(BRIEF_WAIT)).await;
        let failed = |error: std::io::Error| format!("a large request fails: {error}");
        let to = client_endpoint(host_name(0));
        let mut socket =
            self.client.platform.connect(&to, CONNECT_TIMEOUT).await.map_err(failed)?;
        let body = r#"{"key":"eA==""#.to_owned() + &" ".repeat(UPLOAD_BYTES);
        let (len, began) = (body.len() + 1, self.client.now());
        let request =
            format!("POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: {len}\r\n\r\n{body}");
        socket.write_all(request.as_bytes()).await.map_err(failed)?;
        if self.client.now() > began + BRIEF_WAIT {
            self.count(LimitEvent::UploadWaited);
        }
        self.client.sleep(self.rng.between(2 * BRIEF_WAIT, ROUND_INTERVAL)).await;
        if self.rng.coin() {
            self.count(LimitEvent::UploadAbandoned);
            return Ok(());
        }
        socket.write_all(b"}").await.map_err(failed)?;
        let mut status = [0; 12];
        socket.read_exact(&mut status).await.map_err(failed)?;
        require(status == *b"HTTP/1.1 200", || {
            format!("a large request gets {}", status.escape_ascii())
        })
    }

    fn count(&self, event: LimitEvent) {
        self.progress().events.push(event);
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
