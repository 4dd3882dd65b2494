//! The traits through which the driver uses the network, the clock, tasks and the disk.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;

use quorate_core::base::disk::{Op, OpResult};
use quorate_core::base::dns::{self, DnsQuery};
use quorate_core::base::note::RestartCause;
use quorate_core::base::sha256::{self, Sha256Hasher};
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::base::tls::{Certificate, HandshakeError, TlsRole};
use quorate_core::base::url::{Scheme, Url};
use quorate_core::config::logging::Level;
use quorate_core::interface::condition::{CertificateSummary, HostInfo};
use quorate_core::interface::{Input, ListenError, PanicCause, Task, TaskResult};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;

/// Provides connections, time, tasks, DNS and the disk to one member.
pub trait Platform: Clone + Send + Sync + 'static {
    /// A connection, with TLS if the scheme asks for it.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;
    /// An incoming connection before its handshake.
    type Pending: PendingConnection<Stream = Self::Stream>;
    /// A bound address.
    type Listener: Listener<Pending = Self::Pending>;
    /// A future that resolves after a duration.
    type Sleep: Future<Output = ()> + Send + Sync + 'static;
    /// Executes disk operations.
    type Disk: Disk;

    /// Returns the current monotonic and wall-clock time.
    fn now(&self) -> Now;

    /// Returns only the monotonic time.
    fn mono(&self) -> Instant {
        self.now().mono
    }

    /// Returns only the wall-clock time.
    fn wall(&self) -> WallTime {
        self.now().wall
    }

    /// Returns a future that resolves after `duration`.
    fn sleep(&self, duration: Duration) -> Self::Sleep;

    /// Runs a task in the background until it completes.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static);

    /// Binds every local address that the host of `url` resolves to, except those on which this
    /// member already listens with the same settings. The TLS files of all roles are checked before
    /// the first address is bound.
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

    /// Like [`connect`](Self::connect), but to the address at which `to` was last reached, without
    /// DNS. The default resolves the name again.
    fn reconnect(
        &self,
        to: &Endpoint,
        timeout: Duration,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        self.connect(to, timeout)
    }

    /// Performs the TLS handshake with `to` within `timeout`, over a tunnel through a proxy.
    fn secure(
        &self,
        stream: Self::Stream,
        to: &Endpoint,
        timeout: Duration,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Like [`secure`](Self::secure), but negotiates HTTP/2 by ALPN, as gRPC servers require. The
    /// default does not negotiate.
    fn secure_http2(
        &self,
        stream: Self::Stream,
        to: &Endpoint,
        timeout: Duration,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        self.secure(stream, to, timeout)
    }

    /// Passes the bytes of each of two connections without TLS to the other, until both have ended or one
    /// fails.
    fn relay(
        mut one: Self::Stream,
        mut other: Self::Stream,
    ) -> impl Future<Output = io::Result<()>> + Send {
        async move { tokio::io::copy_bidirectional(&mut one, &mut other).await.map(drop) }
    }

    /// Sends a query to a DNS resolver.
    fn resolve(&self, query: DnsQuery) -> impl Future<Output = dns::DnsResult> + Send;

    /// Returns cryptographically secure random bytes.
    fn entropy(&self) -> [u8; 32];

    /// Runs a long computation once, without blocking other tasks. If it panics, returns the task
    /// with the cause, so that the driver can retry it.
    fn compute(
        &self,
        task: Task,
    ) -> impl Future<Output = Result<TaskResult, (Task, PanicCause)>> + Send;

    /// Ends the process as a kill would, and starts it again. Returns only if the platform cannot
    /// do that, which is the default.
    fn restart(&self, _cause: RestartCause) {}

    /// Runs `work`, which is slow or may block on the disk, on a thread that serves no connections.
    /// The default runs it inline, which suits a simulation.
    fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = T> + Send>> {
        Box::pin(async { work() })
    }

    /// Returns the platform for the tasks that serve clients. It should have threads of its own, so that
    /// no client delays the event loop or the peer links.
    #[must_use]
    fn for_clients(&self) -> Self {
        self.clone()
    }

    /// Returns the platform for the tasks that serve peers.
    #[must_use]
    fn for_peers(&self) -> Self {
        self.clone()
    }

    /// Counts the bytes of a peer stream, so that the platform can give busy streams their own threads.
    fn record_peer_bytes(&self, _bytes: usize) {}

    /// Returns how many scans of one connection [run](Self::run_blocking) at a time. A user gets
    /// twice that, and all clients together four times.
    fn scan_threads(&self) -> usize {
        2
    }

    /// Returns whether bytes of a file that the [`Disk`] has read are in memory. Otherwise it starts
    /// reading them, without waiting.
    fn prefetch(_bytes: &[u8]) -> bool {
        true
    }

    /// Returns a hasher for the checksum of a snapshot in etcd's format.
    fn sha256() -> Box<dyn Sha256Hasher> {
        sha256::portable()
    }

    /// Returns the statistics of this process, if the system provides them.
    fn vitals(&self) -> Option<ProcessStats> {
        None
    }

    /// Returns information about this member's disks and certificates.
    fn surroundings(&self) -> impl Future<Output = HostInfo> + Send {
        std::future::ready(HostInfo::default())
    }

    /// Returns the certificates that this member presents. It must not wait for a disk.
    fn presented_certificates(&self) -> Vec<CertificateSummary> {
        Vec::new()
    }

    /// Returns whether a CA of the peer port is also one of the client port, or one has signed the
    /// other. It must not wait for a disk. By default, only the names of the files are compared.
    fn has_shared_ca(&self) -> bool {
        false
    }

    /// Changes the log level, if the platform supports that.
    fn log_at(&self, _level: Level) {}

    /// Creates the executor for the data directory, which reports to `reporter`. Called once. The
    /// disk is not touched before the first operation.
    fn disk(&self, reporter: DiskReporter) -> Self::Disk;
}

/// Where to connect, and in which role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The role, which decides how TLS is set up.
    pub role: TlsRole,
    /// Whether the connection uses TLS.
    pub scheme: Scheme,
    /// A host name, an IP address without brackets, or the
    /// [path](quorate_core::base::url::is_socket_path) of a Unix socket.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl Endpoint {
    /// Returns the endpoint of `url`.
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
    /// The start time, in seconds since the Unix epoch.
    pub started_seconds: f64,
}

/// A bound address.
pub trait Listener: Send + 'static {
    /// An accepted connection.
    type Pending;

    /// Returns the local address, if it is known.
    fn address(&self) -> Option<IpAddr> {
        None
    }

    /// Accepts the next connection, without waiting for a handshake or any data.
    fn accept(&mut self) -> impl Future<Output = io::Result<Self::Pending>> + Send;

    /// Returns a connection that the system has established already, without waiting. The driver
    /// serves these before it closes the listener.
    fn accept_queued(&mut self) -> Option<Self::Pending> {
        futures_util::FutureExt::now_or_never(self.accept())?.ok()
    }
}

/// An accepted connection before its TLS handshake.
pub trait PendingConnection: Send + 'static {
    /// The connection once it is established.
    type Stream;

    /// Returns the remote address for log lines.
    fn origin(&self) -> &str;

    /// Resolves once the handshake is due. On a port without TLS, that is when the client has sent data or
    /// disconnected: clients open connections in advance, and those may stay idle for a long time.
    fn begins(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Returns the connection itself, if it needs no handshake.
    ///
    /// # Errors
    /// Returns `self` if the connection must first be [established](Self::establish).
    fn into_plain(self) -> Result<Self::Stream, Self>
    where
        Self: Sized,
    {
        Err(self)
    }

    /// Performs the TLS handshake, if the address uses TLS. The caller must apply a timeout.
    fn establish(
        self,
    ) -> impl Future<Output = Result<(Self::Stream, ConnectInfo), HandshakeError>> + Send;
}

/// Information about the client of an incoming connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectInfo {
    /// The client's address, if known.
    pub address: Option<IpAddr>,
    /// Whether the connection uses TLS.
    pub secure: bool,
    /// The verified client certificate, if one was required.
    pub certificate: Option<Certificate>,
}

/// Executes disk operations in the order in which they were submitted.
pub trait Disk: Send + 'static {
    /// Queues a batch of operations without blocking.
    fn submit(&mut self, ops: Vec<Op>);

    /// Resolves once all submitted operations are done and the data directory is unlocked.
    fn close(self) -> impl Future<Output = ()> + Send;
}

/// Reports the results of a [`Disk`] to the node. It never blocks and needs no runtime.
#[derive(Clone, Debug)]
pub struct DiskReporter(pub(crate) mpsc::UnboundedSender<Input>);

impl DiskReporter {
    /// Reports the result of one operation. Does nothing after the node has halted.
    pub fn done(&self, done: OpResult) {
        let _ = self.0.send(Input::Disk(done));
    }
}
