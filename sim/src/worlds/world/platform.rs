//! Implements the driver's [`Platform`] with simulated machines.

use std::future::Future;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::time::Duration;

use madsim::runtime::NodeHandle;
use quorate_core::base::dns::{self, DnsQuery};
use quorate_core::base::note::RestartCause;
use quorate_core::base::time::Now;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::{Scheme, Url};
use quorate_core::interface::{ListenError, PanicCause, Task, TaskResult};
use quorate_shell::{Dialer, DiskReporter, Endpoint, Platform};

use super::sleep::Sleep;
use super::tcp::{SimIncoming, SimListener, SimStream};
use super::work_clock::WorkClock;
use super::{Event, MS, Process, World, WorldState, disk};
use crate::environment::mapped::as_member;
use crate::environment::members::{host_address, host_number};
use crate::rng::Traffic;
use crate::worlds::hosts::{Hosts as _, repairs};

/// The longest time of most scans and applies, for which clients wait.
const BRIEF_COMPUTE_TIME: u64 = 5 * MS;

/// The longest extra time of a scan under a tight budget, so that scans overlap.
const CONTENDED_SCAN_TIME: u64 = 50 * MS;

/// The machine, as one process sees it.
#[derive(Clone)]
pub(super) struct SimPlatform {
    pub(super) world: World,
    pub(super) process: Process,
    pub(super) spawner: NodeHandle,
    pub(super) dialer: Dialer,
    /// Whether the process is a member of the cluster under test.
    pub(super) is_member: bool,
    /// If this is set, scans and applies take the time of their work, instead of a random one.
    pub(super) work_clock: Option<WorkClock>,
}

impl SimPlatform {
    pub(super) fn new(world: World, process: Process, spawner: NodeHandle) -> Self {
        Self {
            world,
            process,
            spawner,
            dialer: Dialer::default(),
            is_member: false,
            work_clock: None,
        }
    }

    /// The host behind a name or an address, and a port.
    fn host_of(&self, name: &str, port: u16) -> Option<usize> {
        let state = self.world.lock();
        host_number(name, state.member_hosts)
            .or_else(|| state.ports.get(&(name.to_ascii_lowercase(), port)).copied())
    }

    /// The addresses that `name`, which belongs to `host`, resolves to. An address resolves to
    /// itself.
    fn addresses(&self, name: &str, host: usize, port: u16) -> Vec<SocketAddr> {
        let dead = self.world.lock().options().dead_addresses > 0 && host % 2 == 1;
        let dead = dead && name.parse::<IpAddr>().is_err();
        let first = dead.then(|| dead_address(host));
        let addresses = first.into_iter().chain([host_address(host)]);
        addresses.map(|ip| SocketAddr::new(ip, port)).collect()
    }
}

impl Platform for SimPlatform {
    type Stream = SimStream;
    type Pending = SimIncoming;
    type Listener = SimListener;
    type Sleep = Sleep;
    type Disk = disk::DiskQueue;

    fn now(&self) -> Now {
        let state = self.world.lock();
        state.hosts[self.process.host].clock.now(state.now())
    }

    fn sleep(&self, duration: Duration) -> Sleep {
        let nanos = self.world.lock().sleep_nanos(self.process.host, duration);
        Sleep::new(self.world.clone(), nanos)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Each wrapper, here and in madsim, would otherwise hold and move a copy of a large future.
        let task = Box::pin(task);
        let (world, process) = (self.world.clone(), self.process);
        if let Some(clock) = self.work_clock.clone() {
            return drop(self.spawner.spawn(clock.observe(task)));
        }
        if !self.is_member {
            return drop(self.spawner.spawn(task));
        }
        drop(self.spawner.spawn(async move { world.run_member_task(process, task).await }));
    }

    async fn bind(&self, url: &Url, _: TlsRole) -> Result<Vec<SimListener>, ListenError> {
        let refused = |cause: &str| ListenError::Address(format!("listen {url}: {cause}"));
        if !url.is_unspecified() && self.host_of(url.host(), url.port()) != Some(self.process.host)
        {
            return Err(refused("not an address of this machine"));
        }
        let tls = url.scheme() == Scheme::Https;
        let bound = SimListener::new(&self.world, self.process, url.port(), tls);
        let bound = bound.ok_or_else(|| refused("address already in use"))?;
        Ok(vec![bound])
    }

    async fn connect(&self, to: &Endpoint, timeout: Duration) -> io::Result<SimStream> {
        let failure = self.world.lock().lookup_failure(self.process.host, to);
        if let Some(latency) = failure.filter(|_| self.is_member) {
            self.sleep(Duration::from_nanos(latency).min(timeout)).await;
            return Err(io::Error::other(format!("cannot resolve {}", to.host)));
        }
        self.reconnect(to, timeout).await
    }

    async fn reconnect(&self, to: &Endpoint, timeout: Duration) -> io::Result<SimStream> {
        let not_found =
            || io::Error::new(ErrorKind::NotFound, format!("{}: no such host", to.host));
        let host = self.host_of(&to.host, to.port).ok_or_else(not_found)?;
        if self.world.lock().network.closed_ports.contains(&(host, to.port)) {
            return Err(io::Error::new(ErrorKind::ConnectionRefused, "a firewall rejects it"));
        }
        let tls = to.scheme == Scheme::Https;
        if self.world.lock().hosts[self.process.host].files.is_out_of_fds() {
            return Err(io::Error::other("too many open files"));
        }
        let attempt = |at: SocketAddr| {
            let to = (at.ip() != dead_address(host)).then_some(host);
            let world = self.world.clone();
            let id =
                world.lock().with_tcp(|tcp, wire| tcp.dial(wire, self.process, to, at.port(), tls));
            SimStream::connect(world, id)
        };
        let addresses = self.addresses(&to.host, host, to.port);
        let connecting = self.dialer.connect(self, (&to.host, addresses), timeout, attempt);
        let stream = connecting.await?;
        if tls {
            let verified = self.world.lock().certificates.verify(host, &to.host);
            verified.map_err(|cause| io::Error::new(ErrorKind::InvalidData, cause))?;
        }
        Ok(stream)
    }

    async fn secure(&self, _: SimStream, to: &Endpoint, _: Duration) -> io::Result<SimStream> {
        let message = format!("TLS on an open connection is not simulated: {}", to.host);
        Err(io::Error::new(ErrorKind::Unsupported, message))
    }

    async fn resolve(&self, query: DnsQuery) -> dns::DnsResult {
        let (answer, latency) = self.world.lock().resolve(self.process, &query);
        Sleep::new(self.world.clone(), latency).await;
        answer
    }

    fn entropy(&self) -> [u8; 32] {
        self.world.lock().rngs.hosts.seed()
    }

    async fn compute(&self, task: Task) -> Result<TaskResult, (Task, PanicCause)> {
        if let Some(clock) = self.work_clock.clone().filter(|_| task.applies_entries()) {
            let apply = || task.run();
            return Ok(clock.run(self.world.clone(), apply).await);
        }
        let latency = self.world.lock().task_time(&task);
        Sleep::new(self.world.clone(), latency).await;
        let host = self.process.host;
        if self.is_member && repairs::take_task_bug(&mut *self.world.lock(), host) {
            return Err((task, PanicCause::Bug("a simulated bug".to_owned())));
        }
        let read = |path: &str, _| self.world.lock().files(host).read_uncached(path);
        as_member(|| task.clone().run_with_files(read)).map_err(|value| {
            self.world.lock().stats.task_retries += 1;
            (task, PanicCause::Damage(value))
        })
    }

    fn restart(&self, cause: RestartCause) {
        let mut world = self.world.lock();
        // Once the faults have ended, members load a snapshot as an embedded one does.
        if world.healthy.is_none() || !matches!(cause, RestartCause::LargeSnapshot(_)) {
            // The driver is in the middle of its outputs, so the process ends after this poll.
            world.schedule(0, Event::Restart(self.process));
        }
    }

    fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = T> + Send>> {
        if let Some(clock) = self.work_clock.clone() {
            return Box::pin(clock.run(self.world.clone(), work));
        }
        let latency = self.world.lock().begin_blocking(self.process);
        let sleep = Sleep::new(self.world.clone(), latency);
        Box::pin(async {
            sleep.await;
            work()
        })
    }

    /// A quarter of the values are cold, depending on their content.
    fn prefetch(bytes: &[u8]) -> bool {
        !bytes.iter().fold(0_u8, |sum, byte| sum.wrapping_add(*byte)).is_multiple_of(4)
    }

    fn disk(&self, reports: DiskReporter) -> disk::DiskQueue {
        let (queue, worker) = disk::queue(self.world.clone(), self.process, reports);
        self.spawn(worker);
        queue
    }
}

/// An additional address of a host, which never responds.
fn dead_address(host: usize) -> IpAddr {
    IpAddr::from([10, 1, 0, u8::try_from(host).expect("few hosts")])
}

impl WorldState {
    /// How long the next computation outside the event loop takes, in nanoseconds.
    fn compute_time(&mut self, is_mostly_brief: bool) -> u64 {
        if is_mostly_brief && self.rngs.hosts.below(20) > 0 {
            return self.rngs.hosts.below(BRIEF_COMPUTE_TIME);
        }
        let max_delay = self.options().max_compute_time(self.healthy.is_some());
        self.rngs.hosts.below(max_delay)
    }

    fn task_time(&mut self, task: &Task) -> u64 {
        let time = self.compute_time(task.applies_entries());
        if task.applies_entries() && self.healthy.is_none() {
            return time + self.scenario.options.draw_apply_delay(&mut self.rngs.hosts);
        }
        time
    }

    /// Draws and records how long a blocking thread of a process works, in nanoseconds.
    fn begin_blocking(&mut self, process: Process) -> u64 {
        let (now, mut latency) = (self.now(), self.compute_time(true));
        if self.options().tight_budget > 0 && self.healthy.is_none() {
            latency += self.rngs.hosts.below(CONTENDED_SCAN_TIME);
        }
        if let Some(running) = self.running(process) {
            running.busy_until = running.busy_until.max(now + latency);
            self.check_client_memory(process.host);
        }
        latency
    }

    /// After how many nanoseconds a host fails to resolve the name of a peer. `None` if it succeeds.
    fn lookup_failure(&mut self, host: usize, to: &Endpoint) -> Option<u64> {
        if self.options().resolves_dials == 0 || to.role != TlsRole::Peer {
            return None;
        }
        let (answer, is_wrong) =
            self.dns.resolve(host, &DnsQuery::Addresses(to.host.as_str().into()));
        let fails = is_wrong && answer.is_err() && to.host.parse::<IpAddr>().is_err();
        self.stats.unresolved_dials += u64::from(fails);
        fails.then(|| self.dns.latency(host, MS))
    }

    /// Resolves a query of a process. Also returns the latency, in nanoseconds.
    fn resolve(&mut self, process: Process, query: &DnsQuery) -> (dns::DnsResult, u64) {
        let (answer, wrong) = self.dns.resolve(process.host, query);
        if let Some(running) = self.running(process) {
            running.exit_reasons.on_lookup(&answer, wrong);
        }
        self.stats.names_wrong += u64::from(wrong);
        let rng = &mut self.rngs.network.next(process.host, None, Traffic::Lookup);
        let (delay, _) = self.network.delay(rng);
        (answer, self.dns.latency(process.host, delay))
    }
}
