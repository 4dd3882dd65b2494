//! The production [`Platform`]: tokio's sockets and timers, the system clocks and a disk thread.

pub(crate) mod bad_blocks;
mod blocking;
mod disk;
mod files;
mod host_stats;
mod listener;
mod open_file;
mod peer_threads;
mod probe;
mod relay;
mod residency;
mod resolver;
mod self_wakes;
mod sha256;
mod socket;
mod socket_file;
#[cfg(test)]
mod tests;
mod tls;
mod uncached;

pub(crate) use files::{
    DataDir, layout_of, list_dir, parent_dir, resolve_wal_dir, separate_wal_dir, sync_dir,
};
pub(crate) use tls::{EndpointTls, default_provider, read_private_key, read_public_key};

use std::borrow::Cow;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant as StdInstant, SystemTime};

use quorate_core::Config;
use quorate_core::base::disk::DiskErrorKind;
use quorate_core::base::dns::{self, DnsQuery};
use quorate_core::base::note::RestartCause;
use quorate_core::base::sha256::Sha256Hasher;
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::{Scheme, Url, is_socket_path};
use quorate_core::config::NetworkConfig;
use quorate_core::config::logging::Level;
use quorate_core::interface::condition::{CertificateSummary, HostInfo};
use quorate_core::interface::{ListenError, PanicCause, Task, TaskResult};
use quorate_core::storage::layout::DirLayout;
use quorate_shell::FileOps as _;
use quorate_shell::timer::with_timeout;
use quorate_shell::{Dialer, DiskReporter, Endpoint, Platform, ProcessStats};
use tokio::net::UnixStream;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::time::Sleep;
use tracing::{Instrument as _, Span};

use crate::threads::PoolSizes;
use crate::{logging, mmap, panics, repair, syscall};
use disk::DiskThread;
use listener::{BoundListener, ListenerSet};
use peer_threads::PeerTraffic;
use resolver::DnsResolver;
use socket::Socket;
use tls::{IncomingConnection, MaybeTlsStream, PortTls, TlsManager};

/// The timeout for fetching a peer's certificate.
const CERTIFICATE_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay before each snapshot chunk. Without it, a snapshot occupies a whole CPU, which triples
/// the p99.9 write latency on two cores. The core enlarges the chunks if the snapshot falls behind.
const SNAPSHOT_CHUNK_DELAY: Duration = Duration::from_millis(3);

const MAX_SCAN_THREADS: usize = 16;

/// The threads for scans, backups and transfers. On a busy CPU, each gets a third of the time of a
/// thread that serves requests.
static SCAN_POOL: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_current_thread();
    builder.max_blocking_threads(PoolSizes::detect().blocking);
    // On Linux, this affects only the calling thread.
    builder.thread_name("scan").on_thread_start(|| {
        syscall::check("setpriority", rustix::process::nice(5));
    });
    builder.build().expect("a runtime without drivers needs no resources")
});

/// The operating system resources of one member.
#[derive(Clone, Debug)]
pub(crate) struct TokioPlatform {
    /// Runs the tasks that this platform spawns.
    runtime: Handle,
    /// Serves the clients, and has the threads for blocking work.
    workers: Handle,
    data_dir: Arc<PathBuf>,
    layout: DirLayout,
    wal_dir: Option<Arc<str>>,
    tls: Arc<TlsManager>,
    network: Arc<NetworkConfig>,
    resolver: DnsResolver,
    dialer: Dialer,
    peer_traffic: Arc<PeerTraffic>,
    /// Whether the tasks that this platform spawns serve peers.
    serves_peers: bool,
    listeners: ListenerSet,
    /// The zero point of the monotonic clock.
    origin: StdInstant,
    span: Option<Span>,
    /// Whether ports and directory locks are only probed, not taken.
    is_dry_run: bool,
}

impl TokioPlatform {
    /// Creates the platform. `span` marks this member's log lines if several share a process.
    pub(crate) fn new(runtime: Handle, config: &Config, span: Option<Span>) -> Self {
        Self {
            workers: runtime.clone(),
            runtime,
            data_dir: Arc::new(PathBuf::from(&config.data_dir)),
            layout: config.layout(),
            wal_dir: config.storage.wal_dir.as_deref().map(Arc::from),
            tls: Arc::new(TlsManager::new(config)),
            network: Arc::new(config.network.clone()),
            resolver: DnsResolver::new(config.resolver),
            dialer: Dialer::default(),
            peer_traffic: Arc::default(),
            serves_peers: false,
            listeners: ListenerSet::default(),
            origin: StdInstant::now(),
            span,
            is_dry_run: false,
        }
    }

    /// Moves the event loop and the peer links to `runtime`.
    pub(crate) fn with_loop_runtime(self, runtime: Handle) -> Self {
        Self { runtime, ..self }
    }

    /// Makes the platform only check whether it could bind ports and lock directories. With
    /// `ignores_busy_ports`, an address that is in use counts as free.
    pub(crate) fn dry_run(self, ignores_busy_ports: bool) -> Self {
        Self { listeners: ListenerSet::dry_run(ignores_busy_ports), is_dry_run: true, ..self }
    }

    /// Whether a process holds the lock of the data directory.
    pub(crate) fn is_data_dir_locked(&self) -> bool {
        // A shared `-wal-dir` is a conflict with another member, so its lock does not count.
        let mut dir =
            DataDir::with_layout(self.layout, self.data_dir.as_path().into()).dry_run(true);
        dir.lock().is_err_and(|error| error.kind == DiskErrorKind::Locked)
    }

    /// Describes the certificate of the member at a peer URL. Returns `None` if the member has none
    /// or refuses the connection.
    pub(crate) async fn certificate_at(&self, url: &str) -> Option<String> {
        let url = Url::parse(url).ok().filter(|url| url.scheme() == Scheme::Https)?;
        let to = Endpoint::of(&url, TlsRole::Peer);
        self.connect(&to, CERTIFICATE_TIMEOUT).await.ok()?.certificate()
    }

    /// tokio's code for a task is large, and would otherwise be compiled for each type of future.
    fn spawn_boxed(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let task = match &self.span {
            Some(span) => Box::pin(task.instrument(span.clone())),
            None => task,
        };
        if self.serves_peers {
            self.peer_traffic.spawn(&self.runtime, task);
        } else if self.runtime.runtime_flavor() == RuntimeFlavor::MultiThread {
            drop(self.runtime.spawn(self_wakes::absorb(task)));
        } else {
            drop(self.runtime.spawn(task));
        }
    }

    /// Connects and shakes hands. The host is resolved, unless its `address` is given.
    async fn connect_at(
        &self,
        to: &Endpoint,
        address: Option<SocketAddr>,
        limit: Duration,
    ) -> io::Result<MaybeTlsStream> {
        let started = StdInstant::now();
        let stream = self.connect_socket(to, address, limit).await?;
        match to.scheme {
            Scheme::Http => Ok(MaybeTlsStream::plain(stream)),
            Scheme::Https => {
                let remaining = limit.saturating_sub(started.elapsed());
                self.start_tls(stream, to, remaining, &[]).await
            }
        }
    }

    /// Connects to the Unix socket or the first reachable address of `to`.
    async fn connect_socket(
        &self,
        to: &Endpoint,
        address: Option<SocketAddr>,
        limit: Duration,
    ) -> io::Result<Socket> {
        let Endpoint { host, port, role, .. } = to;
        if is_socket_path(host) {
            let connected = with_timeout(self, limit, UnixStream::connect(host)).await;
            return connected.unwrap_or_else(timed_out).map(Socket::Unix);
        }
        let started = StdInstant::now();
        let resolved = match address {
            Some(address) => Some(Ok(vec![address])),
            None => with_timeout(self, limit, self.resolver.lookup_host(host, *port)).await,
        };
        let addresses = match resolved {
            Some(addresses) => addresses.map_err(|cause| format!("cannot resolve {host}: {cause}")),
            None => Err(format!("cannot resolve {host}: no response from the name server")),
        };
        let addresses = addresses.map_err(io::Error::other)?;
        let remaining = limit.saturating_sub(started.elapsed());
        let source = self.network.peer_source.filter(|_| *role == TlsRole::Peer);
        let send_timeout = self.network.peer_send_timeout.filter(|_| *role == TlsRole::Peer);
        let attempt = |address| listener::connect(address, source, send_timeout);
        self.dialer.connect(self, (host, addresses), remaining, attempt).await
    }

    async fn start_tls(
        &self,
        socket: Socket,
        to: &Endpoint,
        limit: Duration,
        protocols: &[&[u8]],
    ) -> io::Result<MaybeTlsStream> {
        let handshake = self.tls.connect(to.role, &to.host, socket, protocols);
        with_timeout(self, limit, handshake).await.unwrap_or_else(timed_out)
    }

    /// Returns random bytes from the kernel.
    ///
    /// # Panics
    /// If the system has no source of randomness. A member cannot create its identity without one.
    pub(crate) fn random() -> [u8; 32] {
        let mut bytes = [0; 32];
        let filled = rustix::rand::getrandom(&mut bytes, rustix::rand::GetRandomFlags::empty());
        // The system returns up to 256 bytes at once, or none.
        assert_eq!(filled, Ok(bytes.len()), "the system must provide random bytes");
        bytes
    }
}

fn timed_out<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::TimedOut, "connection timed out"))
}

/// Reads the wall clock.
pub(crate) fn wall_time() -> WallTime {
    let elapsed = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    WallTime::from_unix_nanos(i64::try_from(elapsed.as_nanos()).unwrap_or(i64::MAX))
}

impl Platform for TokioPlatform {
    type Stream = MaybeTlsStream;
    type Pending = IncomingConnection;
    type Listener = BoundListener;
    type Sleep = Sleep;
    type Disk = DiskThread;

    fn now(&self) -> Now {
        Now { mono: self.mono(), wall: self.wall() }
    }

    fn mono(&self) -> Instant {
        let elapsed = self.origin.elapsed().as_nanos();
        Instant::from_nanos(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    fn wall(&self) -> WallTime {
        wall_time()
    }

    fn sleep(&self, duration: Duration) -> Sleep {
        tokio::time::sleep(duration)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(task));
    }

    async fn bind(&self, url: &Url, role: TlsRole) -> Result<Vec<BoundListener>, ListenError> {
        // The task that reloads the files must not block the event loop.
        let loaded = {
            let _workers = self.workers.enter();
            self.tls.ensure_loaded()
        };
        loaded.map_err(ListenError::Certificate)?;
        let tls = (url.scheme() == Scheme::Https).then(|| PortTls {
            manager: Arc::clone(&self.tls),
            role,
            allows_plaintext: self.network.also_serves_plaintext(url),
        });
        if let Some(path) = url.socket_path() {
            return self.listeners.bind_socket(path, tls).await;
        }
        let addresses = if url.is_unspecified() {
            vec![listener::wildcard_address(url)]
        } else {
            let resolved = self.resolver.lookup_host(url.host(), url.port()).await;
            let unknown = |cause| format!("listen {url}: cannot resolve {}: {cause}", url.host());
            resolved.map_err(|cause| ListenError::Address(unknown(cause)))?
        };
        let bound =
            self.listeners.bind(url, role, &addresses, tls.as_ref(), self.network.reuse_port)?;
        if let Some(timeout) = self.network.peer_send_timeout.filter(|_| role == TlsRole::Peer) {
            bound.iter().for_each(|listener| listener.set_send_timeout(timeout));
        }
        Ok(bound)
    }

    async fn connect(&self, to: &Endpoint, limit: Duration) -> io::Result<MaybeTlsStream> {
        self.connect_at(to, None, limit).await
    }

    async fn reconnect(&self, to: &Endpoint, limit: Duration) -> io::Result<MaybeTlsStream> {
        self.connect_at(to, self.dialer.last_address(&to.host, to.port), limit).await
    }

    async fn secure(
        &self,
        stream: MaybeTlsStream,
        to: &Endpoint,
        limit: Duration,
    ) -> io::Result<MaybeTlsStream> {
        self.start_tls(stream.into_plain()?, to, limit, &[]).await
    }

    async fn secure_http2(
        &self,
        stream: MaybeTlsStream,
        to: &Endpoint,
        limit: Duration,
    ) -> io::Result<MaybeTlsStream> {
        self.start_tls(stream.into_plain()?, to, limit, &[b"h2"]).await
    }

    async fn relay(one: MaybeTlsStream, other: MaybeTlsStream) -> io::Result<()> {
        relay::run(&one.into_plain()?, &other.into_plain()?).await
    }

    async fn resolve(&self, query: DnsQuery) -> dns::DnsResult {
        self.resolver.resolve(query).await
    }

    fn entropy(&self) -> [u8; 32] {
        Self::random()
    }

    async fn compute(&self, task: Task) -> Result<TaskResult, (Task, PanicCause)> {
        if matches!(task, Task::EncodePiece { .. }) {
            self.sleep(SNAPSHOT_CHUNK_DELAY).await;
        }
        let dir = DataDir::with_layout(self.layout, self.data_dir.to_path_buf())
            .with_wal_dir(self.wal_dir.as_deref());
        let attempt = task.clone();
        let run = move || {
            let read = |path: &str, len| dir.read_uncached(path, len);
            panics::catch(|| mmap::without_lost_pages(|| attempt.clone().run_with_files(read)))
        };
        match blocking::run(&self.workers, run).await {
            Ok(result) => {
                // It may hold the last reference to a large state.
                mmap::drop_in_background(task);
                Ok(result)
            }
            Err(panic) => Err((task, PanicCause::of(&*panic))),
        }
    }

    fn restart(&self, cause: RestartCause) {
        // A running member outlives a half-finished change of its certificates or its configuration file.
        repair::restart_for(cause, || self.tls.load().is_ok() && repair::has_valid_settings());
    }

    fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = T> + Send>> {
        Box::pin(blocking::run(SCAN_POOL.handle(), work))
    }

    fn for_clients(&self) -> Self {
        Self { runtime: self.workers.clone(), serves_peers: false, ..self.clone() }
    }

    fn for_peers(&self) -> Self {
        Self { serves_peers: true, ..self.clone() }
    }

    fn record_peer_bytes(&self, bytes: usize) {
        self.peer_traffic.record(self.mono(), bytes);
    }

    fn scan_threads(&self) -> usize {
        self.workers.metrics().num_workers().clamp(2, MAX_SCAN_THREADS)
    }

    fn prefetch(bytes: &[u8]) -> bool {
        residency::prefetch(bytes)
    }

    fn sha256() -> Box<dyn Sha256Hasher> {
        Box::new(sha256::AwsLcSha256::new())
    }

    fn vitals(&self) -> Option<ProcessStats> {
        host_stats::process()
    }

    async fn surroundings(&self) -> HostInfo {
        let dirs = [Some(self.data_dir.to_string_lossy()), self.wal_dir.as_deref().map(Cow::from)];
        let dirs = dirs.into_iter().flatten().map(Cow::into_owned).collect();
        HostInfo { disks: host_stats::disks(dirs).await, certificates: self.tls.certificates() }
    }

    fn presented_certificates(&self) -> Vec<CertificateSummary> {
        self.tls.certificates()
    }

    fn has_shared_ca(&self) -> bool {
        self.tls.has_shared_ca()
    }

    fn log_at(&self, level: Level) {
        logging::set_level(level);
    }

    fn disk(&self, reporter: DiskReporter) -> DiskThread {
        let data_dir = DataDir::with_layout(self.layout, self.data_dir.as_path().into());
        let data_dir = data_dir.with_wal_dir(self.wal_dir.as_deref()).dry_run(self.is_dry_run);
        let tls = Arc::clone(&self.tls);
        let data_dir = data_dir.on_lock(move || tls.save_self_signed());
        DiskThread::start(data_dir, reporter, self.span.clone())
    }
}
