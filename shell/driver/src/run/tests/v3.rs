//! Tests the v3 API on the client port.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::header::CONTENT_TYPE;
use hyper::rt::Executor;
use hyper::{HeaderMap, Response};
use quorate_core::api::v3::admission::is_v3_support_undecided;
use quorate_core::api::v3::frame::FrameReader;
use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_core::proto::kv::{PutRequest, RangeRequest};
use quorate_core::proto::lease::{LeaseGrantRequest, LeaseKeepAliveRequest};
use quorate_core::proto::lock::{LockRequest, UnlockRequest};
use quorate_core::proto::watch::{
    WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchRequestUnion,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::script::{InputLog, RunningNode, Script, ScriptedNode, client_port, start};
use crate::channels::published::PublishedView;
use crate::http::{ClientBody, Io};
use crate::testing::Network;

#[derive(Clone)]
struct TokioExecutor;

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for TokioExecutor {
    fn execute(&self, task: F) {
        tokio::spawn(task);
    }
}

pub(super) async fn start_listening() -> RunningNode {
    let running = start(&Network::default(), Script::default());
    running.inputs.wait("listening Ok", 1).await;
    running
}

pub(super) async fn connect(running: &RunningNode) -> SendRequest<ClientBody> {
    let stream = running.platform.dial(client_port(0)).await;
    let (sender, connection) = handshake(TokioExecutor, Io::new(stream)).await.unwrap();
    tokio::spawn(connection);
    sender
}

pub(super) fn framed(request: &RpcRequest) -> Bytes {
    let message = request.encode();
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    [&[0], &length[..], &message].concat().into()
}

async fn send(
    sender: &mut SendRequest<ClientBody>,
    path: &str,
    body: ClientBody,
) -> Response<Incoming> {
    send_with(sender, path, &[], body).await
}

/// Sends a call with additional headers.
pub(super) async fn send_with(
    sender: &mut SendRequest<ClientBody>,
    path: &str,
    headers: &[(&str, &str)],
    body: ClientBody,
) -> Response<Incoming> {
    let request = hyper::Request::post(format!("http://node{path}"));
    let request = request.header(CONTENT_TYPE, "application/grpc");
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    sender.send_request(request.body(body).unwrap()).await.unwrap()
}

/// Decodes the responses in the body of a gRPC call.
pub(super) struct ResponseReader {
    method: RpcMethod,
    body: Incoming,
    reader: FrameReader,
    data: Bytes,
    trailers: HeaderMap,
}

impl ResponseReader {
    pub(super) fn new(method: RpcMethod, response: Response<Incoming>) -> Self {
        let (head, body) = response.into_parts();
        assert_eq!(head.headers[CONTENT_TYPE], "application/grpc");
        let reader = FrameReader::new(usize::MAX);
        Self { method, body, reader, data: Bytes::new(), trailers: head.headers }
    }

    pub(super) async fn next(&mut self) -> Option<RpcResponse> {
        loop {
            if let Some(message) = self.reader.read(&mut self.data).unwrap() {
                return Some(RpcResponse::decode(self.method, message).unwrap());
            }
            match self.body.frame().await?.unwrap().into_data() {
                Ok(data) => self.data = data,
                Err(frame) => self.trailers = frame.into_trailers().unwrap(),
            }
        }
    }

    /// Returns the status code and message. Asserts that no responses are left.
    pub(super) async fn status(mut self) -> (String, String) {
        assert_eq!(self.next().await, None);
        let text = |name| self.trailers.get(name).map(|text| text.to_str().unwrap().to_owned());
        (text("grpc-status").unwrap(), text("grpc-message").unwrap_or_default())
    }
}

pub(super) async fn call(
    sender: &mut SendRequest<ClientBody>,
    request: RpcRequest,
) -> Result<RpcResponse, String> {
    call_with(sender, &[], request).await
}

pub(super) async fn call_with(
    sender: &mut SendRequest<ClientBody>,
    headers: &[(&str, &str)],
    request: RpcRequest,
) -> Result<RpcResponse, String> {
    let path = request.method().path();
    let response = send_with(sender, path, headers, ClientBody::Full(framed(&request))).await;
    let mut responses = ResponseReader::new(request.method(), response);
    let first = responses.next().await;
    let (status, message) = responses.status().await;
    match first {
        Some(first) => {
            assert_eq!((&*status, &*message), ("0", ""));
            Ok(first)
        }
        None => Err(format!("{status} {message}")),
    }
}

pub(super) fn put(key: &'static str, value: impl Into<Bytes>) -> RpcRequest {
    RpcRequest::Put(PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() })
}

pub(super) fn range(key: &'static str, range_end: &'static str) -> RpcRequest {
    RpcRequest::Range(RangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        ..RangeRequest::default()
    })
}

pub(super) fn watch(key: &'static str) -> RpcRequest {
    let create = WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() };
    RpcRequest::Watch(WatchRequest {
        request_union: Some(WatchRequestUnion::CreateRequest(create)),
    })
}

#[tokio::test(start_paused = true)]
async fn unary_grpc_calls_return_responses_and_errors() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let Ok(RpcResponse::Put(written)) = call(&mut client, put("a", "1")).await else {
        panic!("expected a put response")
    };
    assert_eq!(written.header.unwrap().revision, 2);
    assert_eq!(written.header.unwrap().cluster_id, 0xabc);
    let Ok(RpcResponse::Range(read)) = call(&mut client, range("a", "")).await else {
        panic!("expected a range response")
    };
    assert_eq!(read.kvs[0].value, "1");
    let refused = call(&mut client, range("", "")).await;
    assert_eq!(refused.unwrap_err(), "3 etcdserver: key is not provided");
    let merge = "/etcdserverpb.KV/Merge";
    let response = send(&mut client, merge, ClientBody::Full(framed(&range("a", "")))).await;
    let status = ResponseReader::new(RpcMethod::Range, response).status().await;
    let expected = "unknown method Merge for service etcdserverpb.KV";
    assert_eq!(status, ("12".to_owned(), expected.to_owned()));
    let long = Bytes::from(vec![0; (2 << 20) + 1]);
    let refused = call(&mut client, put("a", long)).await.unwrap_err();
    assert!(refused.starts_with("8 grpc: received message larger than max"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn watch_gets_events_if_it_reuses_the_id_of_a_canceled_one() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let create = WatchCreateRequest { key: "a".into(), watch_id: 7, ..Default::default() };
    let create = WatchRequestUnion::CreateRequest(create);
    let cancel = WatchRequestUnion::CancelRequest(WatchCancelRequest { watch_id: 7 });
    let requests = [create.clone(), cancel, create]
        .map(|request| framed(&RpcRequest::Watch(WatchRequest { request_union: Some(request) })));
    let body = ClientBody::Full(requests.concat().into());
    let response = send(&mut client, RpcMethod::Watch.path(), body).await;
    let mut responses = ResponseReader::new(RpcMethod::Watch, response);
    for is_created in [true, false, true] {
        let Some(RpcResponse::Watch(status)) = responses.next().await else { panic!("no status") };
        assert_eq!((status.created, status.canceled), (is_created, !is_created));
    }
    call(&mut client, put("a", "1")).await.unwrap();
    // The clock is paused, so this times out only if all tasks are idle.
    let next = tokio::time::timeout(Duration::from_secs(5), responses.next()).await;
    let Ok(Some(RpcResponse::Watch(changed))) = next else { panic!("no event: {next:?}") };
    assert_eq!((changed.watch_id, changed.events.len()), (7, 1));
}

/// The response is larger than the client's flow-control windows.
#[tokio::test(start_paused = true)]
async fn large_response_arrives_complete() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    for key in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        call(&mut client, put(key, vec![7; 1 << 20])).await.unwrap();
    }
    let Ok(RpcResponse::Range(read)) = call(&mut client, range("a", "z")).await else {
        panic!("expected a range response")
    };
    assert_eq!((read.count, read.kvs.len()), (8, 8));
    assert!(read.kvs.iter().all(|kv| kv.value.len() == 1 << 20));
}

#[tokio::test(start_paused = true)]
async fn range_stream_reads_one_revision_despite_writes() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    for key in ["a", "b", "c", "d"] {
        call(&mut client, put(key, vec![7; 1 << 20])).await.unwrap();
    }
    let path = RpcMethod::RangeStream.path();
    let response = send(&mut client, path, ClientBody::Full(framed(&range("a", "z")))).await;
    let mut responses = ResponseReader::new(RpcMethod::RangeStream, response);
    let mut batches = Vec::new();
    while let Some(RpcResponse::RangeStream(batch)) = responses.next().await {
        call(&mut client, put("c", "new")).await.unwrap();
        batches.push(batch.range_response.unwrap());
    }
    assert_eq!(responses.status().await.0, "0");
    let kvs: Vec<_> = batches.iter().flat_map(|batch| &batch.kvs).collect();
    assert!(kvs.len() == 4 && kvs.iter().all(|kv| kv.value.len() == 1 << 20));
    assert!(batches.len() == 4 && batches[..3].iter().all(|batch| batch.header.is_none()));
    let last = batches.last().unwrap();
    assert_eq!((last.count, last.header.unwrap().revision), (4, 5));
    let refused = send(&mut client, path, ClientBody::Full(framed(&range("", "")))).await;
    let status = ResponseReader::new(RpcMethod::RangeStream, refused).status().await;
    assert_eq!(status.1, "etcdserver: key is not provided");
}

/// A range with many keys is read from the store as the client consumes it.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn range_with_many_keys_arrives_complete() {
    const KEYS: usize = 2500;
    let running = start_listening().await;
    let mut client = connect(&running).await;
    for number in 0..KEYS {
        let key = format!("k{number:04}").into();
        let value = vec![7; 500].into();
        let put = RpcRequest::Put(PutRequest { key, value, ..PutRequest::default() });
        call(&mut client, put).await.unwrap();
    }
    let Ok(RpcResponse::Range(read)) = call(&mut client, range("k", "l")).await else {
        panic!("expected a range response")
    };
    assert_eq!((read.count, read.kvs.len(), read.more), (KEYS as i64, KEYS, false));
    assert!(read.kvs.is_sorted_by(|a, b| a.key < b.key));
    assert_eq!(read.header.unwrap().revision, KEYS as i64 + 1);
}

#[tokio::test(start_paused = true)]
async fn watch_receives_events_until_the_server_stops() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let (requests, body) = ClientBody::channel();
    assert!(requests.send(framed(&watch("a"))).await);
    let response = send(&mut client, RpcMethod::Watch.path(), body).await;
    let mut responses = ResponseReader::new(RpcMethod::Watch, response);
    let mut next = async || match responses.next().await {
        Some(RpcResponse::Watch(message)) => message,
        other => panic!("{other:?}"),
    };
    assert!(next().await.created);
    for key in ["b", "a", "c", "a"] {
        call(&mut client, put(key, "1")).await.unwrap();
    }
    assert_eq!(next().await.events[0].kv.as_ref().unwrap().mod_revision, 3);
    assert_eq!(next().await.events[0].kv.as_ref().unwrap().mod_revision, 5);
    assert!(requests.send(framed(&watch("b"))).await);
    assert_eq!(next().await.watch_id, 1);
    running.stopper.stop();
    let status = responses.status().await;
    assert_eq!(status, ("14".to_owned(), "etcdserver: server stopped".to_owned()));
    assert_eq!(running.task.await.unwrap().code(), 0);
}

#[tokio::test(start_paused = true)]
async fn lock_passes_to_the_next_waiter_after_unlock() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    for id in [1, 2, 3] {
        let grant = RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: 9, id });
        call(&mut client, grant).await.unwrap();
    }
    let lock = |lease| RpcRequest::Lock(LockRequest { name: "l".into(), lease });
    let unlock = |key: &'static str| RpcRequest::Unlock(UnlockRequest { key: key.into() });
    call(&mut client, lock(1)).await.unwrap();
    let mut waiting = client.clone();
    let cancelled = tokio::spawn(async move { call(&mut waiting, lock(2)).await });
    running.inputs.wait("client", 5).await;
    let mut waiting = client.clone();
    let next = tokio::spawn(async move { call(&mut waiting, lock(3)).await });
    running.inputs.wait("client", 6).await;
    // The cancelled waiter's key is deleted, so it does not block the next waiter.
    cancelled.abort();
    running.inputs.wait("client", 7).await;
    assert!(!next.is_finished());
    call(&mut client, unlock("l/1")).await.unwrap();
    let Ok(RpcResponse::Lock(taken)) = next.await.unwrap() else { panic!("expected the lock") };
    assert_eq!(taken.key, "l/3");
}

#[tokio::test(start_paused = true)]
async fn keep_alive_stream_responds_to_each_request() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let keep_alive = |id| framed(&RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id }));
    let body = ClientBody::Full([keep_alive(1), keep_alive(2)].concat().into());
    let response = send(&mut client, RpcMethod::LeaseKeepAlive.path(), body).await;
    let mut responses = ResponseReader::new(RpcMethod::LeaseKeepAlive, response);
    for id in [1, 2] {
        match responses.next().await {
            Some(RpcResponse::LeaseKeepAlive(renewed)) => {
                assert_eq!((renewed.id, renewed.ttl), (id, 9));
            }
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(responses.status().await.0, "0");
}

#[tokio::test(start_paused = true)]
async fn non_grpc_requests_are_served_over_http2() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let mut fetch = async |request: hyper::http::request::Builder, body: &'static str| {
        let request = request.body(ClientBody::Full(body.into())).unwrap();
        let response = client.send_request(request).await.unwrap();
        let (head, body) = response.into_parts();
        assert!(head.headers.contains_key("date") && !head.headers.contains_key("connection"));
        let text = body.collect().await.unwrap().to_bytes();
        (head.status.as_u16(), String::from_utf8(text.to_vec()).unwrap())
    };
    let (status, text) = fetch(hyper::Request::get("http://node/v2/members"), "").await;
    assert!(status == 200 && text.contains("http://node:1000"), "{text}");
    let form = hyper::Request::put("http://node/v2/keys/a")
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    let (status, text) = fetch(form, "value=x").await;
    assert!(status == 201 && text.contains(r#""value":"x""#), "{status} {text}");
    let head = hyper::Request::head("http://node/v2/keys/a");
    assert_eq!(fetch(head, "").await.1, "");
    let json = hyper::Request::post("http://node/v3/kv/put");
    let (status, text) = fetch(json, r#"{"key":"YQ=="}"#).await;
    assert!(status == 200 && text.contains(r#""revision":"2""#), "{status} {text}");
}

#[tokio::test(start_paused = true)]
async fn gateway_sends_each_message_in_its_own_chunk() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    let mut watcher = running.platform.dial(client_port(0)).await;
    let body = r#"{"create_request":{"key":"YQ=="}} {"create_request":{"key":"Yg=="}}"#;
    let length = body.len();
    let request =
        format!("POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\n{body}");
    watcher.write_all(request.as_bytes()).await.unwrap();
    let mut received = String::new();
    let mut read_until = async |lines: usize| {
        while received.matches("}\n\r\n").count() < lines {
            let mut bytes = [0; 4096];
            let length = watcher.read(&mut bytes).await.unwrap();
            assert_ne!(length, 0, "{received}");
            received += str::from_utf8(&bytes[..length]).unwrap();
        }
        received.clone()
    };
    assert_eq!(read_until(2).await.matches(r#""created":true"#).count(), 2);
    call(&mut client, put("b", "1")).await.unwrap();
    let all = read_until(3).await;
    let (_, last) = all.trim_end().rsplit_once("\r\n").unwrap();
    assert!(last.starts_with(r#"{"result":{"header":{"#) && last.contains("events"), "{all}");
    running.stopper.stop();
    assert!(read_until(4).await.contains(r#"{"error":{"grpc_code":14,"http_code":503,"#));
}

#[tokio::test(start_paused = true)]
async fn waiting_request_wakes_when_v3_support_is_decided() {
    let published = Arc::new(PublishedView::new());
    let decided = ScriptedNode::new(Script::default(), InputLog::default()).view();
    let mut undecided = decided.clone();
    let cluster = Arc::make_mut(&mut undecided.cluster);
    (cluster.nonce, cluster.version) = (None, None);
    published.publish(Arc::new(undecided));
    let waiting = Arc::clone(&published);
    let request = tokio::spawn(async move {
        waiting.wait_for(|view| !is_v3_support_undecided(RpcMethod::Range, view)).await
    });
    tokio::task::yield_now().await;
    assert!(!request.is_finished());
    published.publish(Arc::new(decided));
    assert!(tokio::time::timeout(Duration::from_secs(1), request).await.is_ok());
}
