//! The real machine: tokio's sockets and timers, the system's clocks, one disk thread.

mod disk;
mod files;
mod listener;
mod looking;
mod names;
mod surroundings;
#[cfg(test)]
mod tests;
mod tls;
mod vitals;

pub(crate) use files::{DataDir, settle_wal_dir, wal_dir_of};
pub(crate) use tls::{private_key, public_key};

use std::borrow::Cow;
use std::future::Future;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant as StdInstant, SystemTime};

use quorate_core::Config;
use quorate_core::base::dns::{self, Query};
use quorate_core::base::time::{Instant, Now, Wall};
use quorate_core::base::tls::Role;
use quorate_core::base::url::{Scheme, Url};
use quorate_core::config::logging::Level;
use quorate_core::interface::condition::Surroundings;
use quorate_core::interface::{Computed, ListenError, Task};
use quorate_shell::{Dialler, Endpoint, Platform, Reports, Vitals};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::{Sleep, timeout};
use tracing::{Instrument as _, Span};

use crate::logging;
use disk::DiskThread;
use listener::{Bound, Places};
use names::Names;
use tls::{Incoming, Stream, Tls};

/// How long a member has to show its certificate.
const CERTIFICATE_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause before each piece of a snapshot. Without it, a snapshot takes a whole processor, which
/// triples the p99.9 of writes on two cores. The core makes the pieces larger if they fall behind.
const BETWEEN_PIECES: Duration = Duration::from_millis(3);

/// The machine as one member sees it.
#[derive(Clone, Debug)]
pub(crate) struct Tokio {
    runtime: Handle,
    data_dir: Arc<PathBuf>,
    wal_dir: Option<Arc<str>>,
    tls: Arc<Tls>,
    names: Names,
    dialler: Dialler,
    listening: Places,
    origin: StdInstant,
    span: Option<Span>,
    /// Whether no port is bound and no directory is locked.
    only_looks: bool,
}

impl Tokio {
    /// `span` marks the log lines of this member, if several share a process.
    pub(crate) fn new(runtime: Handle, config: &Config, span: Option<Span>) -> Self {
        let data_dir = Arc::new(PathBuf::from(&config.data_dir));
        let wal_dir = config.storage.wal_dir.as_deref().map(Arc::from);
        let (tls, names) = (Arc::new(Tls::new(config)), Names::new(config.resolver));
        let (dialler, listening, origin) =
            (Dialler::default(), Places::default(), StdInstant::now());
        let only_looks = false;
        Self {
            runtime,
            data_dir,
            wal_dir,
            tls,
            names,
            dialler,
            listening,
            origin,
            span,
            only_looks,
        }
    }

    /// Binds no port and locks no directory, and only finds out whether that would work.
    pub(crate) fn only_looking(self) -> Self {
        Self { listening: Places::only_looking(), only_looks: true, ..self }
    }

    /// The certificate of the member at a peer URL, in words. `None` if it has none, or refuses the
    /// connection.
    pub(crate) async fn certificate_at(&self, url: &str) -> Option<String> {
        let url = Url::parse(url).ok().filter(|url| url.scheme() == Scheme::Https)?;
        let to = Endpoint::of(&url, Role::Peer);
        self.connect(&to, CERTIFICATE_TIMEOUT).await.ok()?.certificate()
    }

    /// Connects to the first address of `to` that answers.
    async fn reach(&self, to: &Endpoint, within: Duration) -> io::Result<TcpStream> {
        let Endpoint { host, port, .. } = to;
        let begun = StdInstant::now();
        let places = match timeout(within, self.names.places(host, *port)).await {
            Ok(places) => places.map_err(|cause| format!("cannot resolve {host}: {cause}")),
            Err(_) => Err(format!("cannot resolve {host}: no answer from the name server")),
        };
        let places = places.map_err(io::Error::other)?;
        let left = within.saturating_sub(begun.elapsed());
        let attempt = async |place| listener::configure(TcpStream::connect(place).await?);
        self.dialler.connect(self, (host, places), left, attempt).await
    }

    /// Random bytes from the system.
    ///
    /// # Panics
    /// If the system has no source of randomness. No identity can be made without one.
    pub(crate) fn random() -> [u8; 32] {
        let mut bytes = [0; 32];
        let filled = rustix::rand::getrandom(&mut bytes, rustix::rand::GetRandomFlags::empty());
        // The system returns up to 256 bytes at once, or none.
        assert_eq!(filled, Ok(bytes.len()), "the system must provide random bytes");
        bytes
    }
}

async fn in_time<T>(
    within: Duration,
    connecting: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    match timeout(within, connecting).await {
        Ok(connected) => connected,
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "connection timed out")),
    }
}

impl Platform for Tokio {
    type Stream = Stream;
    type Pending = Incoming;
    type Listener = Bound;
    type Sleep = Sleep;
    type Disk = DiskThread;

    fn now(&self) -> Now {
        Now { mono: self.mono(), wall: self.wall() }
    }

    fn mono(&self) -> Instant {
        let elapsed = self.origin.elapsed().as_nanos();
        Instant::from_nanos(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    fn wall(&self) -> Wall {
        let elapsed = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Wall::from_unix_nanos(i64::try_from(elapsed.as_nanos()).unwrap_or(i64::MAX))
    }

    fn sleep(&self, duration: Duration) -> Sleep {
        tokio::time::sleep(duration)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        match &self.span {
            Some(span) => drop(self.runtime.spawn(task.instrument(span.clone()))),
            None => drop(self.runtime.spawn(task)),
        }
    }

    async fn bind(&self, url: &Url, role: Role) -> Result<Vec<Bound>, ListenError> {
        self.tls.prepare().map_err(ListenError::Certificate)?;
        let addresses = if url.is_unspecified() {
            vec![listener::everywhere(url)]
        } else {
            let found = self.names.places(url.host(), url.port()).await;
            let unknown = |cause| format!("listen {url}: cannot resolve {}: {cause}", url.host());
            found.map_err(|cause| ListenError::Address(unknown(cause)))?
        };
        self.listening.bind((url, role), &addresses, &self.tls)
    }

    async fn connect(&self, to: &Endpoint, within: Duration) -> io::Result<Stream> {
        let begun = StdInstant::now();
        let stream = self.reach(to, within).await?;
        match to.scheme {
            Scheme::Http => Ok(Stream::plain(stream)),
            Scheme::Https => {
                let left = within.saturating_sub(begun.elapsed());
                in_time(left, self.tls.connect(to.role, &to.host, stream)).await
            }
        }
    }

    async fn secure(&self, stream: Stream, to: &Endpoint, within: Duration) -> io::Result<Stream> {
        let stream = stream.into_plain()?;
        in_time(within, self.tls.connect(to.role, &to.host, stream)).await
    }

    async fn resolve(&self, query: Query) -> dns::Answer {
        self.names.ask(query).await
    }

    fn entropy(&self) -> [u8; 32] {
        Self::random()
    }

    async fn compute(&self, task: Task) -> Computed {
        if matches!(task, Task::EncodePiece { .. }) {
            self.sleep(BETWEEN_PIECES).await;
        }
        self.run_blocking(|| task.run()).await
    }

    fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = T> + Send>> {
        let running = self.runtime.spawn_blocking(work);
        Box::pin(async {
            match running.await {
                Ok(result) => result,
                // The work has panicked, which is a bug. Standard error has the message.
                Err(_) => std::future::pending().await,
            }
        })
    }

    fn vitals(&self) -> Option<Vitals> {
        vitals::vitals()
    }

    async fn surroundings(&self) -> Surroundings {
        let dirs = [Some(self.data_dir.to_string_lossy()), self.wal_dir.as_deref().map(Cow::from)];
        let dirs = dirs.into_iter().flatten().map(Cow::into_owned).collect();
        Surroundings {
            disks: surroundings::disks(dirs).await,
            certificates: self.tls.certificates(),
        }
    }

    fn log_at(&self, level: Level) {
        logging::set(level);
    }

    fn disk(&self, reports: Reports) -> DiskThread {
        let data_dir = DataDir::new(self.data_dir.as_path().into());
        let data_dir = data_dir.with_log(self.wal_dir.as_deref()).only_looking(self.only_looks);
        DiskThread::start(data_dir, reports, self.span.clone())
    }
}
