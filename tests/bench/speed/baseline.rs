//! The baseline: a server that does the minimum work for a durable write over HTTP.
//!
//! It reads the request, appends the body to a log, syncs once for all waiting requests, and sends
//! a response as long as etcd's. It stores no keys, so reads get the same fixed response. After
//! each sync, it writes that response to every watcher's socket. All connections share one thread,
//! and syncs run on another. It serves gRPC on the same port, and replicates gRPC writes.

mod grpc;
mod replication;

use std::cell::RefCell;
use std::convert::Infallible;
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::path::Path;
use std::rc::Rc;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use quorate_shell::http::Io;
use rustix::fs::{FallocateFlags, fallocate};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, oneshot};
use tokio::task::{LocalSet, spawn_blocking, spawn_local, yield_now};

use crate::request::value;

/// The first argument that makes the benchmark binary run as this server.
pub(crate) const MODE_FLAG: &str = "--baseline";

/// The preallocated size of the log, so that syncs need not update its length. No run fills it.
const LOG_BYTES: u64 = 4 << 30;

/// Serves until the process is killed. The arguments are the directory for the log, the port for
/// clients, the port for peers, and the peers' ports.
pub(crate) fn serve(directory: &str, ports: &[String]) -> Result<(), Box<dyn Error>> {
    let ports = ports.iter().map(|port| port.parse()).collect::<Result<Vec<u16>, _>>()?;
    let [port, peer_port, ref peers @ ..] = ports[..] else {
        return Err("a port is missing".into());
    };
    fs::create_dir_all(directory)?;
    let log = File::create(Path::new(directory).join("log"))?;
    fallocate(&log, FallocateFlags::empty(), 0, LOG_BYTES)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    LocalSet::new().block_on(&runtime, async {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let replication = (!peers.is_empty()).then(Rc::default);
        let commits = Rc::new(GroupCommit { replication, ..GroupCommit::default() });
        if let Some(queue) = &commits.replication {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, peer_port)).await?;
            spawn_local(replication::serve(listener, commits.clone()));
            spawn_local(replication::send_batches(queue.clone(), peers.to_vec()));
        }
        spawn_local(sync_loop(commits.clone(), log));
        let response = response_body();
        loop {
            let (stream, _) = listener.accept().await?;
            stream.set_nodelay(true)?;
            spawn_local(serve_connection(stream, commits.clone(), response.clone()));
        }
    })
}

/// Serves a connection until the client closes it, or adds it to the watchers.
async fn serve_connection(
    stream: TcpStream,
    commits: Rc<GroupCommit>,
    response: Bytes,
) -> io::Result<()> {
    let mut prefix = [0; 64];
    stream.peek(&mut prefix).await?;
    if prefix.starts_with(b"PRI ") {
        return grpc::serve(stream, commits).await.map_err(io::Error::other);
    }
    if String::from_utf8_lossy(&prefix).contains("wait=true") {
        let mut watcher = stream.into_std()?;
        watcher.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        commits.watchers.borrow_mut().push(watcher);
        return Ok(());
    }
    let service =
        service_fn(move |request| handle_request(commits.clone(), response.clone(), request));
    http1::Builder::new().serve_connection(Io::new(stream), service).await.map_err(io::Error::other)
}

/// A response to a write that replaced a value.
fn response_body() -> Bytes {
    let node = format!(
        r#"{{"key":"/bench/00000000","value":"{}","modifiedIndex":100000,"createdIndex":100000}}"#,
        value()
    );
    format!("{{\"action\":\"set\",\"node\":{node},\"prevNode\":{node}}}\n").into()
}

async fn handle_request(
    commits: Rc<GroupCommit>,
    response: Bytes,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, hyper::Error> {
    if request.method() == Method::PUT {
        let body = request.into_body().collect().await?.to_bytes();
        // The process exits if a sync fails.
        let _ = commits.log.append(&body).await;
    }
    Ok(Response::new(Full::new(response)))
}

/// The writes that are not durable yet, and the watchers to notify afterwards.
#[derive(Default)]
struct GroupCommit {
    log: BatchQueue,
    /// The writes that are not sent to the peers yet, if there are peers.
    replication: Option<Rc<BatchQueue>>,
    watchers: RefCell<Vec<std::net::TcpStream>>,
    grpc: grpc::GrpcService,
}

/// Collects records into a batch while the batch before it is being processed.
#[derive(Default)]
struct BatchQueue {
    pending: RefCell<CommitBatch>,
    wakeup: Notify,
}

#[derive(Default)]
struct CommitBatch {
    bytes: Vec<u8>,
    clients: Vec<oneshot::Sender<()>>,
}

impl BatchQueue {
    /// Appends a record. The returned channel fires once it is durable.
    fn append(&self, record: &[u8]) -> oneshot::Receiver<()> {
        let (synced, is_synced) = oneshot::channel();
        let mut pending = self.pending.borrow_mut();
        pending.bytes.extend_from_slice(record);
        pending.clients.push(synced);
        self.wakeup.notify_one();
        is_synced
    }

    /// Waits for records, and takes all of them.
    async fn take(&self) -> CommitBatch {
        while self.pending.borrow().clients.is_empty() {
            self.wakeup.notified().await;
        }
        self.pending.take()
    }
}

/// Writes and syncs each batch of pending records.
async fn sync_loop(commits: Rc<GroupCommit>, mut log: File) -> Result<Infallible, io::Error> {
    loop {
        let CommitBatch { bytes, clients } = commits.log.take().await;
        let written = spawn_blocking(move || {
            log.write_all(&bytes)?;
            log.sync_data()?;
            io::Result::Ok(log)
        });
        log = match written.await.map_err(io::Error::other).flatten() {
            Ok(log) => log,
            Err(error) => {
                eprintln!("the log cannot be written: {error}");
                std::process::exit(1);
            }
        };
        commits.grpc.notify(clients.len());
        for client in clients {
            // The client may have gone.
            let _ = client.send(());
        }
        if !commits.watchers.borrow().is_empty() {
            // The writers get their responses first.
            yield_now().await;
            let event = response_body();
            commits.watchers.borrow_mut().retain_mut(|watcher| watcher.write_all(&event).is_ok());
        }
    }
}
