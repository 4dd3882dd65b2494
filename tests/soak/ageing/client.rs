//! Sends requests to a cluster whose members come and go, and retries until the outcome is known.

use std::thread;

use bytes::Bytes;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use tokio::task::JoinSet;

use crate::network::client_memory::block_on;
use crate::support::client::Client;
use crate::support::grpc::{CallError, GrpcClient, frame};
use crate::support::pipeline::Pipeline;
use crate::support::wait::{WAIT_TIMEOUT, wait_for, wait_within};

/// The errors of a retry whose earlier attempt was applied.
const ALREADY_APPLIED: [&str; 3] = ["already exists", "not found", "has been compacted"];
/// `DeadlineExceeded`, `ResourceExhausted` and `Unavailable`.
const TRANSIENT_CODES: [u8; 3] = [4, 8, 14];
const V2_CONNECTIONS: usize = 8;

/// What became of a v3 write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The first attempt was acknowledged, with this revision.
    Applied(i64),
    /// A retry was acknowledged. An earlier attempt may be applied too, even after the retry.
    Retried(i64),
    /// A retry found the work done.
    AlreadyApplied,
    /// The store is full. An earlier attempt may have been applied.
    Refused,
}

/// Writes to one member, and moves to the next after a failure.
pub(super) struct RetryingClient {
    urls: Vec<String>,
    member: usize,
    pipeline: Option<Pipeline>,
}

/// A request as [`RetryingClient::write_all`] takes it.
pub(super) fn encode(request: &RpcRequest) -> Bytes {
    frame(&request.encode())
}

impl RetryingClient {
    pub(super) const fn new(urls: Vec<String>) -> Self {
        Self { urls, member: 0, pipeline: None }
    }

    pub(super) fn urls(&self) -> &[String] {
        &self.urls
    }

    pub(super) fn move_to_next_member(&mut self) {
        self.member = (self.member + 1) % self.urls.len();
        self.pipeline = None;
    }

    /// Has all requests in flight at once, so they may be applied in any order.
    pub(super) fn write_all(&mut self, method: RpcMethod, requests: &[Bytes]) -> Vec<Outcome> {
        let mut outcomes: Vec<Option<Outcome>> = match self.try_pipeline(method, requests) {
            Some(responses) => responses.into_iter().map(|it| it.map(applied)).collect(),
            None => vec![None; requests.len()],
        };
        wait_within(3 * WAIT_TIMEOUT, "the cluster responds to all writes", || {
            if outcomes.contains(&None) {
                self.move_to_next_member();
                block_on(retry(&self.urls[self.member], method, requests, &mut outcomes));
            }
            outcomes.iter().copied().collect()
        })
    }

    fn try_pipeline(
        &mut self,
        method: RpcMethod,
        requests: &[Bytes],
    ) -> Option<Vec<Option<Bytes>>> {
        let connect = || Pipeline::connect(&self.urls[self.member]).ok();
        let mut pipeline = self.pipeline.take().or_else(connect)?;
        let responses = pipeline.call_all(method, requests).ok()?;
        self.pipeline = Some(pipeline);
        Some(responses)
    }

    /// Sets v2 keys over several connections. Returns the index of each, or `None` if the store is
    /// full.
    pub(super) fn put_all_v2(&self, pairs: &[(String, String)]) -> Vec<Option<u64>> {
        let put_all = |pairs: &[(String, String)]| -> Vec<Option<u64>> {
            let http = Client::pooled();
            pairs.iter().map(|(key, value)| self.put_v2(&http, key, value)).collect()
        };
        thread::scope(|scope| {
            let shares = pairs.chunks(pairs.len().div_ceil(V2_CONNECTIONS));
            let writers: Vec<_> = shares.map(|share| scope.spawn(|| put_all(share))).collect();
            writers.into_iter().flat_map(|it| it.join().expect("the writer succeeds")).collect()
        })
    }

    fn put_v2(&self, http: &Client, key: &str, value: &str) -> Option<u64> {
        let form = format!("value={value}");
        let mut urls = self.urls.iter().cycle().skip(self.member);
        wait_for("the cluster responds to a v2 write", || {
            let response = http.put(&format!("{}/v2/keys{key}", urls.next()?), &form).ok()?;
            match response.status {
                500 if response.body.contains("no space, the store") => Some(None),
                429 | 500.. => None,
                200 | 201 => Some(Some(response.index())),
                _ => panic!("{key} is refused: {response:?}"),
            }
        })
    }

    /// Deletes a v2 directory, if it exists.
    pub(super) fn delete_v2(&self, dir: &str) {
        let mut urls = self.urls.iter().cycle().skip(self.member);
        wait_for("the v2 directory is deleted", || {
            let url = format!("{}/v2/keys{dir}?recursive=true", urls.next()?);
            Client::new().delete(&url).ok().filter(|it| matches!(it.status, 200 | 404))
        });
    }
}

/// Makes a linearizable read at one member.
pub(super) fn read(url: &str, request: &RpcRequest) -> RpcResponse {
    let call = async || GrpcClient::connect(url, "").await?.call(request).await;
    wait_within(3 * WAIT_TIMEOUT, &format!("{url} serves {request:?}"), || {
        block_on(async { tokio::time::timeout(WAIT_TIMEOUT, call()).await.ok()?.ok() })
    })
}

fn applied(response: Bytes) -> Outcome {
    // Each response begins with its header. That of a compaction has no other field to decode.
    let response = RpcResponse::decode(RpcMethod::Compact, response).expect("a valid response");
    Outcome::Applied(revision(response))
}

fn revision(mut response: RpcResponse) -> i64 {
    response.header_mut().expect("a write has a header").revision
}

/// Repeats the requests that have no outcome yet, with a client that can read their errors.
async fn retry(url: &str, method: RpcMethod, requests: &[Bytes], outcomes: &mut [Option<Outcome>]) {
    let Ok(client) = GrpcClient::connect(url, "").await else { return };
    let mut calls = JoinSet::new();
    for (index, request) in requests.iter().enumerate().filter(|(at, _)| outcomes[*at].is_none()) {
        let call = call_once(client.clone(), method, request.clone());
        calls.spawn(async move { (index, tokio::time::timeout(WAIT_TIMEOUT, call).await) });
    }
    for (index, outcome) in calls.join_all().await {
        outcomes[index] = outcome.ok().flatten();
    }
}

async fn call_once(client: GrpcClient, method: RpcMethod, request: Bytes) -> Option<Outcome> {
    let mut call = client.open(method).await.ok()?;
    let end_of_stream = true;
    call.send_bytes(request, end_of_stream);
    match call.receive().await {
        Ok(response) => {
            // Dropping a stream before its end would reset it.
            drop(call.receive().await);
            Some(Outcome::Retried(revision(response)))
        }
        Err(CallError::Status { message, .. }) if message.contains("database space exceeded") => {
            Some(Outcome::Refused)
        }
        Err(CallError::Status { code, .. }) if TRANSIENT_CODES.contains(&code) => None,
        Err(CallError::Status { message, .. })
            if ALREADY_APPLIED.iter().any(|text| message.contains(text)) =>
        {
            Some(Outcome::AlreadyApplied)
        }
        Err(CallError::Unprocessed(_) | CallError::Transport(_)) => None,
        Err(error) => panic!("{method:?} has failed: {error}"),
    }
}
