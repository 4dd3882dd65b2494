//! The options of an embedded cluster, and the flags that follow from them for each member.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_core::base::error::Refusal;
use quorate_core::config::Settings;
use tempfile::TempDir;

use super::Cluster;
use super::error::Error;
use super::member::Member;
use super::ports::{MemberPorts, PortReservation};
use super::states::MemberStates;
use crate::flags::{self, Command};
use crate::{panics, threads};

const DEFAULT_START_TIMEOUT: Duration = Duration::from_secs(60);

/// Member IDs derive from it, so the directories of `quorate dev` need this value.
const CLUSTER_TOKEN: &str = "quorate-dev";

/// The flags that the cluster sets for each member.
const OWN_FLAGS: [&str; 7] = [
    "name",
    "data-dir",
    "listen-client-urls",
    "advertise-client-urls",
    "listen-peer-urls",
    "initial-advertise-peer-urls",
    "initial-cluster",
];

/// The options of a [`Cluster`].
///
/// ```
/// use quorate::embed::ClusterBuilder;
///
/// let cluster = ClusterBuilder::temporary(1).flag("max-txn-ops", "1000").start()?;
/// # Ok::<(), quorate::embed::Error>(())
/// ```
#[derive(Clone)]
#[must_use]
pub struct ClusterBuilder {
    placement: Placement,
    /// Each has the form `--name=value`.
    args: Vec<String>,
    start_timeout: Duration,
}

/// Where the members keep their data, and where they listen.
#[derive(Clone, Debug)]
enum Placement {
    Temporary { size: usize },
    Persistent { dir: PathBuf, ports: Vec<MemberPorts> },
}

impl ClusterBuilder {
    /// A cluster of `size` members on free ports. Its data is in a new directory below `TMPDIR`,
    /// which is deleted with the cluster.
    pub const fn temporary(size: usize) -> Self {
        Self::new(Placement::Temporary { size })
    }

    /// A cluster with one member for each of `ports`, whose data stays in `dir`.
    ///
    /// A later start continues with that data. It needs the same ports, because the members have
    /// stored each other's addresses.
    pub fn persistent(dir: impl Into<PathBuf>, ports: &[MemberPorts]) -> Self {
        Self::new(Placement::Persistent { dir: dir.into(), ports: ports.to_vec() })
    }

    const fn new(placement: Placement) -> Self {
        Self { placement, args: Vec::new(), start_timeout: DEFAULT_START_TIMEOUT }
    }

    /// Sets a flag of `quorate` on all members, such as `("election-timeout", "500")`. `ETCD_*`
    /// variables are not read, and the flags for the log have no effect.
    ///
    /// The client URLs are `https` if `cert-file` or `auto-tls` is set, and likewise the peer URLs.
    /// The cluster itself sets names, data directories, URLs and the member list.
    pub fn flag(mut self, name: &str, value: &str) -> Self {
        self.args.push(format!("--{}={value}", name.trim_start_matches('-')));
        self
    }

    /// How long [`start`](Self::start) and [`Cluster::restart`] wait. The default is 60 seconds.
    pub const fn start_timeout(mut self, timeout: Duration) -> Self {
        self.start_timeout = timeout;
        self
    }

    /// Starts the members, and waits until all of them serve.
    ///
    /// # Errors
    /// A flag is wrong, a port or a directory cannot be used, or the timeout has passed. No member
    /// is left running.
    pub fn start(self) -> Result<Cluster, Error> {
        let cluster = self.spawn()?;
        let all: Vec<usize> = (0..cluster.members.len()).collect();
        cluster.wait_until_serving(&all)?;
        Ok(cluster)
    }

    /// Starts the members without waiting.
    pub(crate) fn spawn(self) -> Result<Cluster, Error> {
        // The panic hook belongs to the embedding program, so it stays as it is.
        panics::set_typed_damage_panics();
        let shared = parse_flags(&self.args).map_err(Error)?;
        let (dir, ports, temporary_dir, reservations) = match self.placement {
            Placement::Persistent { dir, ports } => (dir, ports, None, Vec::new()),
            Placement::Temporary { size } => {
                let reserved = (0..size).map(|_| PortReservation::new());
                let reserved: Vec<_> = reserved.collect::<Result<_, _>>().map_err(Error)?;
                let ports = reserved.iter().map(|reservation| reservation.ports).collect();
                let dir = temporary_dir().map_err(Error)?;
                (dir.path().to_owned(), ports, Some(dir), reserved)
            }
        };
        let members = members(&shared, &dir, &ports).map_err(Error)?;
        let mut cluster = Cluster {
            states: Arc::new(MemberStates::new(members.len())),
            members,
            workers: Some(threads::runtime().map_err(Error)?),
            start_timeout: self.start_timeout,
            dir,
            _temporary_dir: temporary_dir,
            _reservations: reservations,
        };
        for member in 0..ports.len() {
            cluster.spawn(member)?;
        }
        Ok(cluster)
    }
}

/// Flags may hold passwords, so they are not printed.
impl std::fmt::Debug for ClusterBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterBuilder").field("placement", &self.placement).finish_non_exhaustive()
    }
}

/// Parses the caller's flags as the binary does.
fn parse_flags(args: &[String]) -> Result<Settings, Refusal> {
    let parsed = flags::parse(args.iter().map(Into::into), [])?;
    if parsed.command != Command::Serve {
        return Err(Refusal::new("a flag that prints and exits cannot start a cluster")
            .hint("remove -help, -version and -print-config"));
    }
    if let Some(flag) = OWN_FLAGS.iter().find(|flag| parsed.settings.given(flag).is_some()) {
        return Err(Refusal::new(format!("an embedded cluster sets -{flag} itself"))
            .hint("to choose the directory and the ports, use ClusterBuilder::persistent"));
    }
    for notice in &parsed.notices {
        tracing::warn!(event = "config_warning", "{notice}");
    }
    Ok(parsed.settings)
}

fn temporary_dir() -> Result<TempDir, Refusal> {
    TempDir::with_prefix("quorate-").map_err(|error| {
        Refusal::new(format!("cannot create a directory for the cluster: {error}"))
            .hint("set TMPDIR to a writable directory")
    })
}

/// Adds each member's own flags to the `shared` ones.
fn members(shared: &Settings, dir: &Path, ports: &[MemberPorts]) -> Result<Vec<Member>, Refusal> {
    if ports.is_empty() {
        return Err(Refusal::new("a cluster needs at least one member"));
    }
    let Some(dir) = dir.to_str().map(Path::new) else {
        return Err(Refusal::new(format!("the directory {} is not UTF-8", dir.display()))
            .hint("choose another directory"));
    };
    let scheme = |certificate: &str, auto_tls: &str| {
        let has_certificate = shared.text(certificate).is_some_and(|file| !file.is_empty());
        let is_secure = has_certificate || shared.text(auto_tls).is_some_and(flags::is_true);
        if is_secure { "https" } else { "http" }
    };
    let client_scheme = scheme("cert-file", "auto-tls");
    let peer_scheme = scheme("peer-cert-file", "peer-auto-tls");
    let name = |index: usize| format!("dev{}", index + 1);
    let peer_url = |index: usize| format!("{peer_scheme}://127.0.0.1:{}", ports[index].peer);
    let list: Vec<String> =
        (0..ports.len()).map(|index| format!("{}={}", name(index), peer_url(index))).collect();
    let token = shared.text("initial-cluster-token").unwrap_or(CLUSTER_TOKEN);
    let member = |index: usize| {
        let endpoint = format!("{client_scheme}://127.0.0.1:{}", ports[index].client);
        let settings = shared
            .clone()
            .flag("name", name(index))
            .flag("data-dir", dir.join(name(index)).to_string_lossy())
            .flag("listen-client-urls", &endpoint)
            .flag("advertise-client-urls", &endpoint)
            .flag("listen-peer-urls", peer_url(index))
            .flag("initial-advertise-peer-urls", peer_url(index))
            .flag("initial-cluster", list.join(","))
            .flag("initial-cluster-token", token);
        Member { index, name: name(index), endpoint, settings, thread: None }
    };
    Ok((0..ports.len()).map(member).collect())
}
