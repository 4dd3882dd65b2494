//! A cluster on this machine.

use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use procfs::ProcError;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::ask::{ask, call, metric};
use crate::cleanup;
use crate::contender::{Contender, Place, url};
use crate::process::{Process, Usage};
use crate::request::{Call, What};

/// How long a server may take until it answers. It may have to read a million keys.
const PATIENCE: Duration = Duration::from_secs(120);
/// Between two questions whether a server answers.
const PAUSE: Duration = Duration::from_millis(2);

/// The members of a cluster, on an empty data directory. They are killed when this goes out of
/// scope, and their data is removed.
pub(crate) struct Servers {
    members: Vec<Member>,
    data: TempDir,
    /// The value of `--initial-cluster`.
    cluster: String,
}

struct Member {
    address: SocketAddr,
    command: Command,
    process: Option<Process>,
    log: PathBuf,
}

impl Servers {
    /// Starts a new cluster and waits until each member has taken a write. Returns how long that
    /// took, too.
    pub(crate) fn start(
        contender: &Contender,
        members: usize,
        flags: &[String],
    ) -> Result<(Self, Duration), Box<dyn Error>> {
        let data = cleanup::directory()?;
        let places = (0..members).map(|n| place(&data, n)).collect::<io::Result<Vec<_>>>()?;
        let peers = places.iter().map(|place| format!("{}={}", place.name, url(place.peer)));
        let cluster = peers.collect::<Vec<_>>().join(",");
        let begun = Instant::now();
        let mut servers = Self { members: Vec::new(), data, cluster };
        for place in &places {
            servers.spawn(contender, place, flags)?;
        }
        let write = if contender.has_v2 { What::Put } else { What::V3(Call::Put) };
        servers.await_answers(write)?;
        Ok((servers, begun.elapsed()))
    }

    /// Waits until a request for the first key succeeds at each member.
    pub(crate) fn await_answers(&mut self, what: What) -> Result<(), Box<dyn Error>> {
        self.members.iter_mut().try_for_each(|member| member.await_answer(what))
    }

    /// Adds a member through the v2 API, and starts it. Returns its number.
    pub(crate) fn join(&mut self, contender: &Contender, flags: &[String]) -> io::Result<usize> {
        let number = self.members.len();
        let place = place(&self.data, number)?;
        let body = format!(r#"{{"peerURLs":["{}"]}}"#, url(place.peer));
        let request = format!(
            "POST /v2/members HTTP/1.1\r\nHost: bench\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        ask(self.address(0), request.as_bytes())?;
        self.cluster += &format!(",{}={}", place.name, url(place.peer));
        let flags = [flags, &["--initial-cluster-state=existing".into()]].concat();
        self.spawn(contender, &place, &flags)?;
        Ok(number)
    }

    fn spawn(&mut self, contender: &Contender, place: &Place, flags: &[String]) -> io::Result<()> {
        let log = place.directory.with_extension("log");
        let mut command = contender.command(place, &self.cluster, flags);
        let output = File::create(&log)?;
        command.stdout(output.try_clone()?).stderr(output);
        let process = Some(Process::start(&mut command)?);
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, place.client));
        self.members.push(Member { address, command, process, log });
        Ok(())
    }

    /// Stops a member as an operator would.
    pub(crate) fn stop(&mut self, member: usize) -> io::Result<()> {
        self.members[member].process.take().map_or(Ok(()), |process| process.end(Signal::TERM))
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
        let leads = |member: &Member| {
            metric(member.address, "etcd_server_is_leader").is_ok_and(|leads| leads > 0.0)
        };
        Ok(self.members.iter().position(leads).ok_or("there is no leader")?)
    }

    /// Where clients connect to a member.
    pub(crate) fn address(&self, member: usize) -> SocketAddr {
        self.members[member].address
    }

    /// The process ID of a member.
    pub(crate) fn id(&self, member: usize) -> Result<u32, Box<dyn Error>> {
        Ok(self.members[member].process.as_ref().ok_or("the member is stopped")?.id())
    }

    /// Stops the only member as an operator would, starts it again, and returns how long it takes
    /// from there until it answers a read.
    pub(crate) fn restart(&mut self) -> Result<Duration, Box<dyn Error>> {
        if self.members.len() > 1 {
            return Err("there are several members".into());
        }
        self.stop(0)?;
        let begun = Instant::now();
        self.resume(0)?;
        self.await_answers(What::Get)?;
        Ok(begun.elapsed())
    }

    /// Kills the member with this address.
    pub(crate) fn kill(&mut self, address: SocketAddr) {
        for member in self.members.iter_mut().filter(|member| member.address == address) {
            member.process = None;
        }
    }

    /// Where clients connect.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|member| member.address).collect()
    }

    /// The data of all members.
    pub(crate) fn data(&self) -> &Path {
        self.data.path()
    }

    /// The IDs of the processes.
    pub(crate) fn ids(&self) -> Vec<u32> {
        self.processes().map(Process::id).collect()
    }

    /// What all members have used together.
    pub(crate) fn usage(&self) -> Result<Usage, ProcError> {
        self.processes().map(|process| Usage::of(process.id())).sum()
    }

    /// The bytes of memory that all members occupy together.
    pub(crate) fn memory(&self) -> Result<f64, ProcError> {
        self.processes().map(Process::memory).sum()
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.members.iter().filter_map(|member| member.process.as_ref())
    }
}

impl Member {
    /// Waits until a request for the first key succeeds.
    fn await_answer(&mut self, what: What) -> Result<(), Box<dyn Error>> {
        let begun = Instant::now();
        let address = self.address;
        let succeeds = || match what {
            What::V3(method) => call(address, method, 0).is_ok(),
            _ => ask(address, what.request().about(0)).is_ok(),
        };
        while !succeeds() {
            self.check_running()?;
            if begun.elapsed() > PATIENCE {
                return Err(self.failure("it does not answer"));
            }
            sleep(PAUSE);
        }
        Ok(())
    }

    fn check_running(&mut self) -> Result<(), Box<dyn Error>> {
        let ended = self.process.as_mut().map_or(Ok(None), Process::ended)?;
        ended.map_or(Ok(()), |status| Err(self.failure(&status.to_string())))
    }

    fn failure(&self, state: &str) -> Box<dyn Error> {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let from = log.lines().count().saturating_sub(10);
        let last: Vec<&str> = log.lines().skip(from).collect();
        format!("{state}; the end of its log:\n{}", last.join("\n")).into()
    }
}

fn place(data: &TempDir, number: usize) -> io::Result<Place> {
    let name = format!("m{number}");
    let directory = data.path().join(&name);
    Ok(Place { name, client: free_port()?, peer: free_port()?, directory })
}

/// A free port below those that the system gives to connections. Otherwise a connection could take
/// the port of a server that is being restarted.
fn free_port() -> io::Result<u16> {
    const FIRST: u16 = 10_000;
    const COUNT: u16 = 20_000;
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Benchmarks that run side by side begin at different ports.
    let begin = std::process::id() % u32::from(COUNT);
    for _ in 0..COUNT {
        let next = u32::from(NEXT.fetch_add(1, Ordering::Relaxed));
        let port = FIRST + ((begin + next) % u32::from(COUNT)) as u16;
        if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return Ok(port);
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}
