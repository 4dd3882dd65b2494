//! The machine that a node runs on, as the driver sees it.

use std::future::Future;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;

pub use crate::compat::platform::*;
use quorate_core::base::disk::{Op, OpResult};
use quorate_core::base::dns::{self, DnsQuery};
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::base::tls::{Certificate, HandshakeError, TlsRole};
use quorate_core::base::url::{Scheme, Url};
use quorate_core::config::logging::Level;
use quorate_core::interface::condition::HostInfo;
use quorate_core::interface::{Input, ListenError, Task, TaskResult};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;

/// Connections, time, tasks, names and the disk of one member.
pub trait Platform: Clone + Send + Sync + 'static {
    /// A connection, with TLS if the scheme asks for it.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;
    /// An incoming connection before its handshake.
    type Pending: PendingConnection<Stream = Self::Stream>;
    /// A bound address.
    type Listener: Listener<Pending = Self::Pending>;
    /// Ends after a time.
    type Sleep: Future<Output = ()> + Send + Sync + 'static;
    /// Carries out disk operations.
    type Disk: Disk;

    /// The current time.
    fn now(&self) -> Now;

    /// The current time for intervals, without that of the wall clock.
    fn mono(&self) -> Instant {
        self.now().mono
    }

    /// The current time of the wall clock alone.
    fn wall(&self) -> WallTime {
        self.now().wall
    }

    /// Ends after `duration`.
    fn sleep(&self, duration: Duration) -> Self::Sleep;

    /// Runs a task in the background until it ends by itself.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static);

    /// Binds every local address that the host of `url` stands for, except those on which this
    /// member already listens by the same rules. All TLS files, of any role, are checked before the
    /// first address is bound.
    fn bind(
        &self,
        url: &Url,
        role: TlsRole,
    ) -> impl Future<Output = Result<Vec<Self::Listener>, ListenError>> + Send;

    /// Connects within `timeout`, handshake included.
    fn connect(
        &self,
        to: &Endpoint,
        timeout: Duration,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Does the TLS handshake with `to` within `timeout`, over a connection to a proxy that
    /// forwards everything to it.
    fn secure(
        &self,
        stream: Self::Stream,
        to: &Endpoint,
        timeout: Duration,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Sends a query to a resolver.
    fn resolve(&self, query: DnsQuery) -> impl Future<Output = dns::DnsResult> + Send;

    /// Random bytes that nobody can guess.
    fn entropy(&self) -> [u8; 32];

    /// Carries out a long computation without holding up other tasks.
    fn compute(&self, task: Task) -> impl Future<Output = TaskResult> + Send;

    /// Runs `work`, which takes long or may wait for the disk, on a thread that serves no connection.
    /// The default runs it in place, which suits a simulation.
    fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = T> + Send>> {
        Box::pin(async { work() })
    }

    /// Statistics of this process, if the system provides them.
    fn vitals(&self) -> Option<ProcessStats> {
        None
    }

    /// What the machine knows about the disks and the certificates of this member.
    fn surroundings(&self) -> impl Future<Output = HostInfo> + Send {
        std::future::ready(HostInfo::default())
    }

    /// Changes the log level, if the platform can.
    fn log_at(&self, _level: Level) {}

    /// Opens the data directory's executor, which reports to `reporter`. Called once; nothing on
    /// the disk is touched before the first operation.
    fn disk(&self, reporter: DiskReporter) -> Self::Disk;
}

/// Where to connect, and in which role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The role, which decides how TLS is set up.
    pub role: TlsRole,
    /// Whether the connection uses TLS.
    pub scheme: Scheme,
    /// A name, or an address without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl Endpoint {
    /// The endpoint of `url`.
    pub fn of(url: &Url, role: TlsRole) -> Self {
        Self { role, scheme: url.scheme(), host: url.host().to_owned(), port: url.port() }
    }
}

/// Statistics of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ProcessStats {
    /// CPU time used.
    pub cpu_seconds: f64,
    /// Open file descriptors.
    pub descriptors: u64,
    /// The limit of open file descriptors.
    pub descriptors_max: u64,
    /// Resident memory.
    pub resident_bytes: u64,
    /// Virtual memory.
    pub virtual_bytes: u64,
    /// The limit of virtual memory.
    pub virtual_bytes_max: u64,
    /// The start time, in seconds since 1970.
    pub started_seconds: f64,
}

/// A bound address.
pub trait Listener: Send + 'static {
    /// An accepted connection.
    type Pending;

    /// The address, if it is known.
    fn address(&self) -> Option<IpAddr> {
        None
    }

    /// Accepts the next connection, without waiting for anything that the other end has to do.
    fn accept(&mut self) -> impl Future<Output = io::Result<Self::Pending>> + Send;
}

/// An incoming connection.
pub trait PendingConnection: Send + 'static {
    /// The connection once it is established.
    type Stream;

    /// Where it comes from, for messages.
    fn origin(&self) -> &str;

    /// Ends once the other end has sent something, or is gone. Clients open connections in advance,
    /// and those may be idle for long.
    fn begins(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Returns the connection itself, if it needs no handshake.
    ///
    /// # Errors
    /// The connection, if it first has to be [established](Self::establish).
    fn into_plain(self) -> Result<Self::Stream, Self>
    where
        Self: Sized,
    {
        Err(self)
    }

    /// Does the TLS handshake, if the address uses TLS. There is no timeout.
    fn establish(
        self,
    ) -> impl Future<Output = Result<(Self::Stream, ConnectInfo), HandshakeError>> + Send;
}

/// The other end of an incoming connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectInfo {
    /// Its address, if known.
    pub address: Option<IpAddr>,
    /// Whether the connection uses TLS.
    pub secure: bool,
    /// The certificate that was shown and verified, if one was demanded.
    pub certificate: Option<Certificate>,
}

/// Carries out disk operations, in the order in which they were submitted.
pub trait Disk: Send + 'static {
    /// Takes a batch and returns at once.
    fn submit(&mut self, ops: Vec<Op>);

    /// Ends after all that was submitted is carried out and the lock of the data directory is
    /// released.
    fn close(self) -> impl Future<Output = ()> + Send;
}

/// Where a [`Disk`] reports the end of operations. It never blocks and needs no runtime.
#[derive(Clone, Debug)]
pub struct DiskReporter(pub(crate) mpsc::UnboundedSender<Input>);

impl DiskReporter {
    /// Reports the end of one operation. Does nothing after the node has halted.
    pub fn done(&self, done: OpResult) {
        let _ = self.0.send(Input::Disk(done));
    }
}
