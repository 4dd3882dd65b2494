//! Starts and controls a local cluster of one contender.

use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use procfs::ProcError;
use rustix::process::Signal;
use rustls::ClientConfig;
use tempfile::TempDir;

use crate::cleanup;
use crate::client::{call, metric, send_request};
use crate::connection::Endpoint;
use crate::contender::{Contender, MemberSpec};
use crate::process::{Process, ResourceUsage};
use crate::relay::PeerRelay;
use crate::request::{RequestKind, V3CallKind};
use crate::tls;

/// How long a server may take to start serving. It may have to read a million keys.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// The interval at which a starting server is probed.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The members of a cluster, on an empty data directory. They are killed when this goes out of
/// scope, and their data is removed.
pub(crate) struct BenchCluster {
    members: Vec<BenchMember>,
    relays: Vec<PeerRelay>,
    data_dir: TempDir,
    /// The value of `--initial-cluster`.
    initial_cluster: String,
    /// The configuration for clients, if the members require TLS.
    tls: Option<Arc<ClientConfig>>,
}

struct BenchMember {
    address: SocketAddr,
    command: Command,
    process: Option<Process>,
    log: PathBuf,
}

impl BenchCluster {
    /// Starts a new cluster, and waits until each member has accepted a write. Also returns how
    /// long that took.
    pub(crate) fn start(
        contender: &Contender,
        members: usize,
        flags: &[String],
    ) -> Result<(Self, Duration), Box<dyn Error>> {
        let data = cleanup::directory()?;
        let started = Instant::now();
        let mut servers = Self::new(data, None);
        let specs = servers.member_specs(members)?;
        servers.spawn_all(contender, &specs, flags)?;
        let write =
            if contender.has_v2 { RequestKind::Put } else { RequestKind::V3(V3CallKind::Put) };
        servers.await_serving(write)?;
        Ok((servers, started.elapsed()))
    }

    /// Starts a new cluster with mutual TLS for clients and peers, and waits until each member has
    /// accepted a v3 write. Clients must use [`Self::endpoints`].
    pub(crate) fn start_with_tls(
        contender: &Contender,
        members: usize,
        flags: &[String],
    ) -> Result<Self, Box<dyn Error>> {
        let data = cleanup::directory()?;
        let (tls_flags, config) = tls::generate(data.path())?;
        let flags = [flags, &tls_flags].concat();
        let mut servers = Self::new(data, Some(config));
        let specs = servers.member_specs(members)?;
        servers.spawn_all(contender, &specs, &flags)?;
        servers.await_serving(RequestKind::V3(V3CallKind::Put))?;
        Ok(servers)
    }

    /// Starts a new cluster whose members reach each other through relays, and waits until each
    /// member has accepted a v3 write.
    pub(crate) fn start_with_relays(
        contender: &Contender,
        members: usize,
        has_tls: bool,
    ) -> Result<Self, Box<dyn Error>> {
        let data = cleanup::directory()?;
        let (flags, config) = has_tls.then(|| tls::generate(data.path())).transpose()?.unzip();
        let mut servers = Self::new(data, config);
        let mut specs = servers.member_specs(members)?;
        for spec in &mut specs {
            let relay = PeerRelay::start(spec.peer_port)?;
            spec.advertised_peer_port = relay.port;
            servers.relays.push(relay);
        }
        servers.spawn_all(contender, &specs, &flags.unwrap_or_default())?;
        servers.await_serving(RequestKind::V3(V3CallKind::Put))?;
        Ok(servers)
    }

    const fn new(data_dir: TempDir, tls: Option<Arc<ClientConfig>>) -> Self {
        Self {
            members: Vec::new(),
            relays: Vec::new(),
            data_dir,
            initial_cluster: String::new(),
            tls,
        }
    }

    fn spawn_all(
        &mut self,
        contender: &Contender,
        specs: &[MemberSpec],
        flags: &[String],
    ) -> io::Result<()> {
        let peers =
            specs.iter().map(|it| format!("{}={}", it.name, it.url(it.advertised_peer_port)));
        self.initial_cluster = peers.collect::<Vec<_>>().join(",");
        specs.iter().try_for_each(|spec| self.spawn(contender, spec, flags))
    }

    fn member_specs(&self, members: usize) -> io::Result<Vec<MemberSpec>> {
        (0..members).map(|number| self.member_spec(number)).collect()
    }

    fn member_spec(&self, number: usize) -> io::Result<MemberSpec> {
        let name = format!("m{number}");
        let peer_port = free_port()?;
        Ok(MemberSpec {
            directory: self.data_dir.path().join(&name),
            name,
            client_port: free_port()?,
            peer_port,
            advertised_peer_port: peer_port,
            has_tls: self.tls.is_some(),
        })
    }

    /// Waits until a request for the first key succeeds at each member.
    pub(crate) fn await_serving(&mut self, kind: RequestKind) -> Result<(), Box<dyn Error>> {
        let endpoints = self.endpoints();
        let mut members = self.members.iter_mut().zip(&endpoints);
        members.try_for_each(|(member, endpoint)| member.await_serving(endpoint, kind))
    }

    /// Adds a member through the v2 API, and starts it. Returns its number.
    pub(crate) fn join(&mut self, contender: &Contender, flags: &[String]) -> io::Result<usize> {
        let number = self.members.len();
        let spec = self.member_spec(number)?;
        let body = format!(r#"{{"peerURLs":["{}"]}}"#, spec.url(spec.peer_port));
        let request = format!(
            "POST /v2/members HTTP/1.1\r\nHost: bench\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        send_request(self.address(0), request.as_bytes())?;
        self.initial_cluster += &format!(",{}={}", spec.name, spec.url(spec.peer_port));
        let flags = [flags, &["--initial-cluster-state=existing".into()]].concat();
        self.spawn(contender, &spec, &flags)?;
        Ok(number)
    }

    fn spawn(
        &mut self,
        contender: &Contender,
        spec: &MemberSpec,
        flags: &[String],
    ) -> io::Result<()> {
        let log = spec.directory.with_extension("log");
        let mut command = contender.command(spec, &self.initial_cluster, flags);
        let output = File::create(&log)?;
        command.stdout(output.try_clone()?).stderr(output);
        let process = Some(Process::start(&mut command)?);
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, spec.client_port));
        self.members.push(BenchMember { address, command, process, log });
        Ok(())
    }

    /// Stops a member gracefully, with SIGTERM.
    pub(crate) fn stop(&mut self, member: usize) -> io::Result<()> {
        self.members[member].process.take().map_or(Ok(()), |process| process.stop(Signal::TERM))
    }

    /// Starts a stopped member, and does not wait for it.
    pub(crate) fn resume(&mut self, member: usize) -> io::Result<()> {
        let member = &mut self.members[member];
        member.process = Some(Process::start(&mut member.command)?);
        Ok(())
    }

    /// Fails with the end of a member's log if the member has exited.
    pub(crate) fn check_running(&mut self, member: usize) -> Result<(), Box<dyn Error>> {
        self.members[member].check_running()
    }

    /// The number of the leader.
    pub(crate) fn leader(&self) -> Result<usize, Box<dyn Error>> {
        let is_leader = |member: &BenchMember| {
            metric(member.address, "etcd_server_is_leader").is_ok_and(|value| value > 0.0)
        };
        Ok(self.members.iter().position(is_leader).ok_or("there is no leader")?)
    }

    /// The client address of the leader. The baseline has none, so any of its members will do.
    pub(crate) fn leader_address(
        &self,
        contender: &Contender,
    ) -> Result<SocketAddr, Box<dyn Error>> {
        Ok(self.address(if contender.is_baseline() { 0 } else { self.leader()? }))
    }

    /// Returns the client address of a member.
    pub(crate) fn address(&self, member: usize) -> SocketAddr {
        self.members[member].address
    }

    /// The process ID of a member.
    pub(crate) fn pid(&self, member: usize) -> Result<u32, Box<dyn Error>> {
        Ok(self.members[member].process.as_ref().ok_or("the member is stopped")?.id())
    }

    /// Restarts the only member gracefully. Returns the time from its start to its first read.
    pub(crate) fn restart(&mut self) -> Result<Duration, Box<dyn Error>> {
        if self.members.len() > 1 {
            return Err("there are several members".into());
        }
        self.stop(0)?;
        let started = Instant::now();
        self.resume(0)?;
        self.await_serving(RequestKind::Get)?;
        Ok(started.elapsed())
    }

    /// Returns the client addresses of all members.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|member| member.address).collect()
    }

    /// Returns the client endpoints of all members.
    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        let endpoint = |address| Endpoint { address, tls: self.tls.clone() };
        self.addresses().into_iter().map(endpoint).collect()
    }

    /// The directory that holds the data of all members.
    pub(crate) fn data_dir(&self) -> &Path {
        self.data_dir.path()
    }

    /// The value of `--initial-cluster`.
    pub(crate) fn initial_cluster(&self) -> &str {
        &self.initial_cluster
    }

    /// The relays of a cluster from [`Self::start_with_relays`].
    pub(crate) fn relays(&self) -> &[PeerRelay] {
        &self.relays
    }

    /// The IDs of the processes.
    pub(crate) fn pids(&self) -> Vec<u32> {
        self.processes().map(Process::id).collect()
    }

    /// Returns the total resource usage of all members.
    pub(crate) fn usage(&self) -> Result<ResourceUsage, ProcError> {
        self.processes().map(|process| ResourceUsage::of(process.id())).sum()
    }

    /// The bytes of memory that all members occupy together.
    pub(crate) fn memory(&self) -> Result<f64, ProcError> {
        self.processes().map(Process::memory).sum()
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.members.iter().filter_map(|member| member.process.as_ref())
    }
}

impl BenchMember {
    /// Waits until a request for the first key succeeds.
    fn await_serving(
        &mut self,
        endpoint: &Endpoint,
        kind: RequestKind,
    ) -> Result<(), Box<dyn Error>> {
        let started = Instant::now();
        let succeeds = || match kind {
            RequestKind::V3(method) => call(endpoint.clone(), method, 0).is_ok(),
            _ => send_request(endpoint.address, kind.request().for_key(0)).is_ok(),
        };
        while !succeeds() {
            self.check_running()?;
            if started.elapsed() > START_TIMEOUT {
                return Err(self.failure("the server does not respond"));
            }
            sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn check_running(&mut self) -> Result<(), Box<dyn Error>> {
        let status = self.process.as_mut().map_or(Ok(None), Process::try_wait)?;
        status.map_or(Ok(()), |status| Err(self.failure(&status.to_string())))
    }

    fn failure(&self, state: &str) -> Box<dyn Error> {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let from = log.lines().count().saturating_sub(10);
        let last: Vec<&str> = log.lines().skip(from).collect();
        format!("{state}; the end of its log:\n{}", last.join("\n")).into()
    }
}

/// Repeats `attempt` while a process that is no member may still be starting.
pub(crate) fn await_success<T, E>(mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let started = Instant::now();
    loop {
        match attempt() {
            Err(_) if started.elapsed() < START_TIMEOUT => sleep(POLL_INTERVAL),
            result => return result,
        }
    }
}

/// Returns a free port below the ephemeral range. Otherwise an outgoing connection could take the
/// port of a server that is being restarted.
pub(crate) fn free_port() -> io::Result<u16> {
    const FIRST_PORT: u16 = 10_000;
    const PORT_COUNT: u16 = 20_000;
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Benchmarks that run side by side begin at different ports.
    let begin = std::process::id() % u32::from(PORT_COUNT);
    for _ in 0..PORT_COUNT {
        let next = u32::from(NEXT.fetch_add(1, Ordering::Relaxed));
        let port = FIRST_PORT + ((begin + next) % u32::from(PORT_COUNT)) as u16;
        if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return Ok(port);
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}
