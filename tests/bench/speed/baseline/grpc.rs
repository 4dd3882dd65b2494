//! The baseline's gRPC side: HTTP/2 from the `h2` crate, and fixed responses.
//!
//! A put or a transaction is appended to the log without being decoded. Every watch gets an event
//! for each write.

use std::cell::{Cell, RefCell};
use std::error::Error;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use h2::server::{Builder, SendResponse};
use h2::{RecvStream, SendStream};
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Request, Response};
use quorate_core::api::v3::{RpcMethod, RpcResponse};
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::kv::{Event, KeyValue, PutResponse, RangeResponse};
use quorate_core::proto::lease::LeaseKeepAliveResponse;
use quorate_core::proto::watch::WatchResponse;
use tokio::net::TcpStream;
use tokio::task::spawn_local;

use super::GroupCommit;
use crate::request::value;
use crate::wire::MessageReader;

/// A header as long as a member's.
const HEADER: Option<ResponseHeader> = Some(ResponseHeader {
    cluster_id: u64::MAX,
    member_id: u64::MAX,
    revision: 100_000,
    raft_term: 2,
});

/// The encoded responses, and the open watch streams.
pub(super) struct GrpcService {
    put: Bytes,
    range: Bytes,
    lease: Bytes,
    watch_created: Bytes,
    watch_streams: RefCell<Vec<Rc<WatchStream>>>,
}

struct WatchStream {
    responses: RefCell<SendStream<Bytes>>,
    watches: Cell<usize>,
}

impl Default for GrpcService {
    fn default() -> Self {
        let header = HEADER;
        Self {
            put: framed(PutResponse { header, prev_kv: None }),
            range: framed(RangeResponse { header, kvs: vec![key_value()], more: false, count: 1 }),
            // A grant's response has the same fields.
            lease: framed(LeaseKeepAliveResponse { header, id: 1, ttl: 600 }),
            watch_created: framed(WatchResponse { header, created: true, ..Default::default() }),
            watch_streams: RefCell::default(),
        }
    }
}

impl GrpcService {
    /// Sends each watch one response with an event for each of `writes`.
    pub(super) fn notify(&self, writes: usize) {
        let mut streams = self.watch_streams.borrow_mut();
        if streams.is_empty() {
            return;
        }
        let events = vec![Event { kv: Some(key_value()), ..Event::default() }; writes];
        let response = framed(WatchResponse { header: HEADER, events, ..Default::default() });
        streams.retain(|stream| {
            let responses = response.repeat(stream.watches.get()).into();
            stream.responses.borrow_mut().send_data(responses, false).is_ok()
        });
    }
}

/// Serves a connection until the client closes it.
pub(super) async fn serve(stream: TcpStream, commits: Rc<GroupCommit>) -> Result<(), h2::Error> {
    let mut connection = Builder::new()
        .initial_window_size(1 << 20)
        .initial_connection_window_size(i32::MAX.cast_unsigned())
        .data_frame_budget(usize::MAX)
        .handshake(stream)
        .await?;
    while let Some(call) = connection.accept().await {
        let (request, respond) = call?;
        spawn_local(serve_call(request, respond, commits.clone()));
    }
    Ok(())
}

async fn serve_call(
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    commits: Rc<GroupCommit>,
) -> Result<(), Box<dyn Error>> {
    let service = &commits.grpc;
    let method = RpcMethod::of_grpc(request.uri().path()).map_err(|_| "unknown method")?;
    let mut body = request.into_body();
    let mut head = Response::new(());
    head.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    let response = match method {
        RpcMethod::Put | RpcMethod::Txn => {
            let mut record = Vec::new();
            read_messages(&mut body, |message| record.extend_from_slice(message)).await?;
            let replicated = commits.replication.as_ref().map(|peers| peers.append(&record));
            commits.log.append(&record).await?;
            if let Some(replicated) = replicated {
                replicated.await?;
            }
            &service.put
        }
        RpcMethod::Range | RpcMethod::LeaseGrant => {
            read_messages(&mut body, |_| {}).await?;
            if method == RpcMethod::Range { &service.range } else { &service.lease }
        }
        RpcMethod::LeaseKeepAlive => {
            let mut responses = respond.send_response(head, false)?;
            // If the client has gone, the next read fails.
            let renew = |_: &[u8]| drop(responses.send_data(service.lease.clone(), false));
            return read_messages(&mut body, renew).await;
        }
        RpcMethod::Watch => {
            let responses = respond.send_response(head, false)?.into();
            let stream = Rc::new(WatchStream { responses, watches: Cell::new(0) });
            service.watch_streams.borrow_mut().push(stream.clone());
            let create = |_: &[u8]| {
                stream.watches.update(|watches| watches + 1);
                drop(stream.responses.borrow_mut().send_data(service.watch_created.clone(), false));
            };
            return read_messages(&mut body, create).await;
        }
        _ => return Err("the baseline does not have this method".into()),
    };
    let mut responses = respond.send_response(head, false)?;
    responses.send_data(response.clone(), false)?;
    let mut trailers = HeaderMap::new();
    trailers.insert(HeaderName::from_static("grpc-status"), HeaderValue::from_static("0"));
    Ok(responses.send_trailers(trailers)?)
}

/// Reports each request message, until the client ends the stream.
async fn read_messages(
    body: &mut RecvStream,
    mut on_message: impl FnMut(&[u8]),
) -> Result<(), Box<dyn Error>> {
    let mut messages = MessageReader::default();
    while let Some(chunk) = body.data().await {
        let chunk = chunk?;
        body.flow_control().release_capacity(chunk.len())?;
        messages.feed(&chunk, |message| {
            on_message(message);
            Ok(())
        })?;
    }
    Ok(())
}

fn key_value() -> KeyValue {
    KeyValue {
        key: "bench/00000000".into(),
        create_revision: 100_000,
        mod_revision: 100_000,
        version: 1,
        value: value().into(),
        lease: 0,
    }
}

fn framed(response: impl Into<RpcResponse>) -> Bytes {
    let mut frame = BytesMut::new();
    // Only a message of gigabytes is refused.
    let _ = response.into().write_frame(&mut frame);
    frame.freeze()
}
