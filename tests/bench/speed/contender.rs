//! Finds the servers to compare, and builds their command lines.

use std::error::Error;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::baseline;

/// A server to measure.
pub(crate) struct Contender {
    /// Its name and version.
    pub(crate) name: String,
    pub(crate) binary: PathBuf,
    /// Whether it can serve the v2 API. etcd 3.6 cannot.
    pub(crate) has_v2: bool,
    kind: ServerKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ServerKind {
    Quorate,
    EarlierQuorate,
    Etcd,
    Baseline,
}

/// The name, ports and data directory of one member.
pub(crate) struct MemberSpec {
    pub(crate) name: String,
    /// The port for clients.
    pub(crate) client_port: u16,
    /// The port for other members.
    pub(crate) peer_port: u16,
    /// The port that other members dial: `peer_port`, or that of a relay.
    pub(crate) advertised_peer_port: u16,
    pub(crate) directory: PathBuf,
    /// Whether both ports use TLS.
    pub(crate) has_tls: bool,
}

impl MemberSpec {
    /// The URL of one of the member's ports.
    pub(crate) fn url(&self, port: u16) -> String {
        if self.has_tls { format!("https://127.0.0.1:{port}") } else { url(port) }
    }
}

/// Finds all contenders. Quorate is the first.
///
/// # Errors
/// A `quorate` binary cannot be run.
pub(crate) fn find() -> Result<Vec<Contender>, Box<dyn Error>> {
    let quorate = std::env::var_os("QUORATE_BENCH_QUORATE")
        .map_or_else(|| env!("CARGO_BIN_EXE_quorate").into(), PathBuf::from);
    let version = version(&quorate).map_err(|error| format!("{}: {error}", quorate.display()))?;
    let name = format!("Quorate {version}");
    let mut all =
        vec![Contender { name, binary: quorate, has_v2: true, kind: ServerKind::Quorate }];
    if let Some(mut earlier) = Contender::earlier_release() {
        let version = self::version(&earlier.binary)
            .map_err(|error| format!("{}: {error}", earlier.binary.display()))?;
        // Both binaries may have the same version, and experiments keep their state by name.
        earlier.name = format!("earlier Quorate {version}");
        all.push(earlier);
    }
    for binary in etcd_binaries() {
        match self::version(&binary) {
            Ok(version) => {
                let has_v2 =
                    version.split('.').map_while(|part| part.parse::<u32>().ok()).lt([3, 6]);
                all.push(Contender {
                    name: format!("etcd {version}"),
                    binary,
                    has_v2,
                    kind: ServerKind::Etcd,
                });
            }
            Err(error) => eprintln!("LEFT OUT: {}: {error}", binary.display()),
        }
    }
    if all.len() == 1 {
        eprintln!(
            "LEFT OUT: there is no etcd, so there are no ratios. Install the package etcd-server, \
             or set QUORATE_BENCH_ETCD."
        );
    }
    let binary = std::env::current_exe()?;
    all.push(Contender {
        name: "baseline".into(),
        binary,
        has_v2: true,
        kind: ServerKind::Baseline,
    });
    Ok(all)
}

fn etcd_binaries() -> Vec<PathBuf> {
    let binaries = std::env::var_os("QUORATE_BENCH_ETCD").unwrap_or_else(|| "etcd".into());
    std::env::split_paths(&binaries).filter(|path| !path.as_os_str().is_empty()).collect()
}

/// The `etcdctl` for all contenders: the first that is next to an etcd, or the one on the path.
pub(crate) fn etcdctl() -> PathBuf {
    let mut siblings = etcd_binaries().into_iter().map(|etcd| etcd.with_file_name("etcdctl"));
    siblings.find(|path| path.is_file()).unwrap_or_else(|| "etcdctl".into())
}

/// The last word of the first line that `--version` prints.
fn version(binary: &Path) -> Result<String, Box<dyn Error>> {
    let output = Command::new(binary).arg("--version").output()?;
    let text = String::from_utf8(output.stdout)?;
    let version = text.lines().next().and_then(|line| line.split_whitespace().last());
    Ok(version.ok_or("--version prints nothing")?.to_owned())
}

impl Contender {
    /// The earlier release of Quorate that `QUORATE_EARLIER` names.
    pub(crate) fn earlier_release() -> Option<Self> {
        let binary = std::env::var_os("QUORATE_EARLIER")?.into();
        Some(Self {
            name: "earlier".into(),
            binary,
            has_v2: true,
            kind: ServerKind::EarlierQuorate,
        })
    }

    /// Whether this is a version of Quorate.
    pub(crate) fn is_quorate(&self) -> bool {
        self.is_current_quorate() || self.kind == ServerKind::EarlierQuorate
    }

    /// Whether this is the Quorate under test.
    pub(crate) fn is_current_quorate(&self) -> bool {
        self.kind == ServerKind::Quorate
    }

    /// Whether this is the [`baseline`] server.
    pub(crate) fn is_baseline(&self) -> bool {
        self.kind == ServerKind::Baseline
    }

    /// Whether this is a version of etcd.
    pub(crate) fn is_etcd(&self) -> bool {
        self.kind == ServerKind::Etcd
    }

    /// The command that starts a member. `flags` are those of etcd.
    pub(crate) fn command(
        &self,
        spec: &MemberSpec,
        initial_cluster: &str,
        flags: &[String],
    ) -> Command {
        let mut command = Command::new(&self.binary);
        // Both servers read flags from the environment, and cargo sets options of the allocator.
        command.env_clear();
        if self.is_baseline() {
            let own_ports = [spec.client_port, spec.peer_port].map(|port| port.to_string());
            let peer_ports = initial_cluster.split(',').filter_map(|peer| peer.rsplit(':').next());
            command.arg(baseline::MODE_FLAG).arg(&spec.directory).args(&own_ports);
            command.args(peer_ports.filter(|port| *port != own_ports[1]));
            return command;
        }
        if self.is_etcd() {
            command.args(["--logger=zap", "--log-level=error"]);
            command.args(self.has_v2.then_some("--enable-v2"));
        }
        let [client, peer] = [spec.client_port, spec.peer_port].map(|port| spec.url(port));
        let advertised = spec.url(spec.advertised_peer_port);
        command
            .args(["--name", &spec.name])
            .args([OsStr::new("--data-dir"), spec.directory.as_os_str()])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &advertised])
            .args(["--initial-cluster", initial_cluster])
            .args(flags);
        command
    }
}

/// The URL of a port on this machine.
pub(crate) fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}
