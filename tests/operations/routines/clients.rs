//! The four kinds of clients: a writer, a reader, a watcher and the holder of a lease.
//!
//! A client records a failed call, and continues, because a routine may excuse it. It panics on a
//! stale read, a missed event or an expired lease, which nothing excuses.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::kv::{PutRequest, RangeRequest};
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseKeepAliveRequest};
use quorate_core::proto::watch::{WatchCreateRequest, WatchRequest, WatchRequestUnion};
use tokio::time::sleep;

use crate::support::go_client::{GoClient, resumes_watch};
use crate::support::grpc::CallError;

/// The only key, so its watchers get an event for every revision.
pub(super) const KEY: &str = "key";
/// The revision of a cluster's first write.
const FIRST_REVISION: i64 = 2;
const TTL_SECONDS: i64 = 30;
/// It is short, so that most steps of a routine meet a write in flight.
const WRITE_INTERVAL: Duration = Duration::from_millis(5);
/// The pause between reads, and between renewals.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// It is short, so that a watcher of a stopping leader reconnects during the election.
const RESUME_BACKOFF: Duration = Duration::from_millis(2);

/// An error that etcd's Go client would return to its application.
pub(super) struct Failure {
    pub(super) member: usize,
    pub(super) description: String,
    /// When the call began, or when the stream had its last response.
    pub(super) began: Instant,
    pub(super) ended: Instant,
}

/// A revision that only rises. Clones share it.
#[derive(Clone, Default)]
pub(super) struct SharedRevision(Arc<AtomicI64>);

impl SharedRevision {
    pub(super) fn get(&self) -> i64 {
        self.0.load(Ordering::SeqCst)
    }

    fn raise(&self, revision: i64) {
        self.0.fetch_max(revision, Ordering::SeqCst);
    }
}

pub(super) struct Application {
    pub(super) client: GoClient,
    pub(super) failures: Sender<Failure>,
    /// The newest write that was acknowledged to any client.
    pub(super) acknowledged: SharedRevision,
    /// The revision at this client's latest success.
    pub(super) progress: SharedRevision,
}

impl Application {
    pub(super) async fn write(mut self) {
        let put = RpcRequest::Put(PutRequest { key: KEY.into(), ..Default::default() });
        loop {
            let acknowledged = self.acknowledged.get();
            if let Some(RpcResponse::Put(response)) = self.call(&put).await {
                let revision = response.header.expect("a response has a header").revision;
                assert!(revision > acknowledged, "revision {acknowledged} was lost");
                self.acknowledged.raise(revision);
                self.progress.raise(revision);
            }
            sleep(WRITE_INTERVAL).await;
        }
    }

    pub(super) async fn read(mut self) {
        let range = RpcRequest::Range(RangeRequest { key: KEY.into(), ..Default::default() });
        loop {
            let acknowledged = self.acknowledged.get();
            if let Some(RpcResponse::Range(response)) = self.call(&range).await {
                let revision = response.kvs.first().map_or(0, |kv| kv.mod_revision);
                assert!(revision >= acknowledged, "a read has missed revision {acknowledged}");
                self.progress.raise(revision);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn watch(mut self) {
        loop {
            let start_revision = self.next_revision();
            let create =
                WatchCreateRequest { key: KEY.into(), start_revision, ..Default::default() };
            let request_union = Some(WatchRequestUnion::CreateRequest(create));
            let request = RpcRequest::Watch(WatchRequest { request_union });
            let mut began = Instant::now();
            let mut stream = self.client.stream(&request).await;
            let error = loop {
                match stream.receive().await {
                    Ok(response) => self.check_events(response),
                    Err(error) => break error,
                }
                began = Instant::now();
            };
            if !resumes_watch(&error) {
                self.record(&request, began, &error);
                sleep(POLL_INTERVAL).await;
            }
            sleep(RESUME_BACKOFF).await;
        }
    }

    /// Like `lease.go`, this opens another stream after any error.
    pub(super) async fn renew(mut self) {
        let grant = RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: TTL_SECONDS, id: 0 });
        let id = loop {
            if let Some(RpcResponse::LeaseGrant(lease)) = self.call(&grant).await {
                break lease.id;
            }
        };
        let renewal = RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id });
        loop {
            let mut stream = self.client.stream(&renewal).await;
            while let Ok(RpcResponse::LeaseKeepAlive(response)) = stream.receive().await {
                assert!(response.ttl > 0, "lease {id:x} has expired");
                self.progress.raise(self.acknowledged.get());
                sleep(POLL_INTERVAL).await;
                stream.send(&renewal);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn check_events(&self, response: RpcResponse) {
        let RpcResponse::Watch(response) = response else { panic!("a watch got {response:?}") };
        assert!(!response.canceled, "a watch was canceled: {response:?}");
        for event in response.events {
            let revision = event.kv.expect("an event has a key").mod_revision;
            assert_eq!(revision, self.next_revision(), "a watch gets each revision once");
            self.progress.raise(revision);
        }
    }

    fn next_revision(&self) -> i64 {
        FIRST_REVISION.max(self.progress.get() + 1)
    }

    async fn call(&mut self, request: &RpcRequest) -> Option<RpcResponse> {
        let began = Instant::now();
        let result = self.client.call(request).await;
        result.inspect_err(|error| self.record(request, began, error)).ok()
    }

    fn record(&self, request: &RpcRequest, began: Instant, error: &CallError) {
        let member = self.client.endpoint();
        let description = format!("{:?} at member {member}: {error}", request.method());
        let failure = Failure { member, description, began, ended: Instant::now() };
        self.failures.send(failure).expect("the workload outlives its clients");
    }
}
