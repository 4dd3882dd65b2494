//! An in-memory [`Platform`] for this crate's tests: paused time, pipes as connections, and a disk
//! that stores nothing.

#![allow(clippy::unwrap_used, reason = "test code, which the fuzzer uses too")]
#![cfg_attr(not(test), allow(dead_code, reason = "the fuzzer uses only a part"))]

#[cfg(feature = "fuzzing")]
pub mod fuzzing;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_core::Node;
use quorate_core::base::disk::{Op, OpOutput, OpResult};
use quorate_core::base::dns::{self, DnsQuery};
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::base::timer::Timer;
use quorate_core::base::tls::{HandshakeError, TlsRole};
use quorate_core::base::url::{Scheme, Url};
use quorate_core::interface::{Input, ListenError, Output, PanicCause, Task, TaskResult};
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio::time::Sleep;

use crate::concurrency::sync::lock;
use crate::platform::{
    ConnectInfo, Disk, DiskReporter, Endpoint, Listener, PendingConnection, Platform,
};
use crate::run::StateMachine;

const PIPE_BYTES: usize = 64 << 10;

/// How long it takes to verify a password.
pub(crate) const HASH_TIME: Duration = Duration::from_millis(50);

/// The network that test platforms share: a map of all listening addresses.
#[derive(Clone, Default)]
pub(crate) struct Network(Arc<Mutex<BTreeMap<HostPort, AcceptQueue>>>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct HostPort(String, u16);

/// Connections that a listener has not accepted yet.
#[derive(Clone)]
struct AcceptQueue(mpsc::Sender<DuplexStream>);

#[derive(Clone)]
pub(crate) struct MemoryPlatform {
    pub(crate) network: Network,
    origin: tokio::time::Instant,
    /// The panics of the next tasks, the last one first.
    pub(crate) task_failures: Arc<Mutex<Vec<PanicCause>>>,
}

pub(crate) struct MemoryListener(mpsc::Receiver<DuplexStream>);

/// A pipe needs no handshake.
pub(crate) struct MemoryConnection(pub(crate) DuplexStream);

/// Completes every operation at once, and stores nothing.
pub(crate) struct NullDisk(DiskReporter);

/// A node that can run on a [`NullDisk`]. A running member takes an empty listing for the loss of its
/// directory, so it gets no listing.
pub(crate) struct DisklessNode(pub(crate) Node);

impl StateMachine for DisklessNode {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let is_listing =
            matches!(input, Input::Disk(OpResult { result: Ok(OpOutput::Entries(_)), .. }));
        if !is_listing || self.0.inspect().is_none() {
            self.0.handle(now, input, out);
        }
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.0.deadline()
    }
}

impl MemoryPlatform {
    pub(crate) fn new(network: Network) -> Self {
        Self { network, origin: tokio::time::Instant::now(), task_failures: Arc::default() }
    }

    /// Connects to `port` as a client.
    pub(crate) async fn dial(&self, port: u16) -> DuplexStream {
        let to =
            Endpoint::of(&Url::parse(&format!("http://node:{port}")).unwrap(), TlsRole::Client);
        self.connect(&to, Duration::from_secs(1)).await.unwrap()
    }
}

impl Network {
    /// Removes the listener at `port`.
    pub(crate) fn close(&self, port: u16) {
        self.0.lock().unwrap().remove(&HostPort("node".to_owned(), port));
    }
}

impl Platform for MemoryPlatform {
    type Stream = DuplexStream;
    type Pending = MemoryConnection;
    type Listener = MemoryListener;
    type Sleep = Sleep;
    type Disk = NullDisk;

    fn now(&self) -> Now {
        let nanos = self.origin.elapsed().as_nanos();
        Now {
            mono: Instant::from_nanos(u64::try_from(nanos).unwrap()),
            wall: WallTime::from_unix_nanos(i64::try_from(nanos).unwrap()),
        }
    }

    fn sleep(&self, duration: Duration) -> Sleep {
        tokio::time::sleep(duration)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(task);
    }

    async fn bind(&self, url: &Url, _: TlsRole) -> Result<Vec<MemoryListener>, ListenError> {
        let (sender, receiver) = mpsc::channel(16);
        let address = HostPort(url.host().to_owned(), url.port());
        match self.network.0.lock().unwrap().insert(address, AcceptQueue(sender)) {
            None => Ok(vec![MemoryListener(receiver)]),
            Some(_) => Err(ListenError::Address(format!("listen {url}: address already in use"))),
        }
    }

    async fn connect(&self, to: &Endpoint, _: Duration) -> io::Result<DuplexStream> {
        let listener =
            self.network.0.lock().unwrap().get(&HostPort(to.host.clone(), to.port)).cloned();
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let (local, remote) = tokio::io::duplex(PIPE_BYTES);
        listener.ok_or_else(refused)?.0.send(remote).await.map_err(|_| refused())?;
        Ok(local)
    }

    async fn secure(
        &self,
        stream: DuplexStream,
        to: &Endpoint,
        _: Duration,
    ) -> io::Result<DuplexStream> {
        // The tests read what is sent, so nothing is encrypted.
        assert_eq!(to.scheme, Scheme::Https);
        Ok(stream)
    }

    async fn resolve(&self, _: DnsQuery) -> dns::DnsResult {
        Err(dns::DnsError::Absent)
    }

    fn entropy(&self) -> [u8; 32] {
        [7; 32]
    }

    async fn compute(&self, task: Task) -> Result<TaskResult, (Task, PanicCause)> {
        let failure = lock(&self.task_failures).pop();
        if let Some(cause) = failure {
            return Err((task, cause));
        }
        if matches!(task, Task::VerifyPassword { .. }) {
            tokio::time::sleep(HASH_TIME).await;
        }
        Ok(task.run())
    }

    fn disk(&self, reporter: DiskReporter) -> NullDisk {
        NullDisk(reporter)
    }
}

impl Listener for MemoryListener {
    type Pending = MemoryConnection;

    async fn accept(&mut self) -> io::Result<MemoryConnection> {
        match self.0.recv().await {
            Some(stream) => Ok(MemoryConnection(stream)),
            None => std::future::pending().await,
        }
    }
}

impl PendingConnection for MemoryConnection {
    type Stream = DuplexStream;

    fn origin(&self) -> &str {
        "memory"
    }

    async fn establish(self) -> Result<(DuplexStream, ConnectInfo), HandshakeError> {
        Ok((self.0, ConnectInfo::default()))
    }
}

impl Disk for NullDisk {
    fn submit(&mut self, ops: Vec<Op>) {
        for op in ops {
            let (ticket, found) = match op {
                Op::Lock { ticket }
                | Op::Sync { ticket, .. }
                | Op::SyncDir { ticket, .. }
                | Op::Preallocate { ticket, .. } => (ticket, OpOutput::Nothing),
                Op::List { ticket, .. } => (ticket, OpOutput::Entries(Vec::new())),
                _ => continue,
            };
            self.0.done(OpResult { ticket, result: Ok(found) });
        }
    }

    async fn close(self) {}
}
