//! The members of a simulated cluster, with their names, URLs and settings.

mod auto_join;
mod host;
mod limits;

use std::net::IpAddr;

pub(crate) use auto_join::PodFlags;
pub use auto_join::WrongFlag;
pub(crate) use host::HostProfile;
use host::SimHost;
use std::sync::LazyLock;

use quorate_core::Config;
use quorate_core::base::id::MemberId;
use quorate_core::base::thresholds::Threshold;
use quorate_core::base::url::Url;
use quorate_core::config::Settings;
use quorate_core::config::host::probe_host;
use quorate_core::config::root_password::set_root_hash;
use quorate_core::raft::RaftLimits;
use quorate_core::state::cluster::list::InitialCluster;
use quorate_core::state::v2::auth::password::{COST_MIN, hash_configured};
use serde::{Deserialize, Serialize};

use super::disk::{FileSystem, WAL_DIR};
use crate::environment::requests::v3::PASSWORDS;
use crate::options::Options;
use crate::rng::{RngStream, SimRng};

/// The port for peers.
pub(crate) const PEER_PORT: u16 = 2380;
/// The port of the option `dead_url`. Its URL sorts first.
pub(crate) const DEAD_PORT: u16 = 2370;
/// The port for clients.
pub(crate) const CLIENT_PORT: u16 = 2379;

/// The address of a host, without the host's number at the end.
const ADDRESS_PREFIX: &str = "10.0.0.";

/// How a member without data starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FirstStart {
    /// As an initial member, which forms the cluster.
    Bootstrap,
    /// As an initial member with a wrong member list.
    WrongList(WrongList),
    /// As a member that was added to a cluster. `list` has the existing members and the new one, in
    /// the form of `-initial-cluster`. With `auto`, the member detects that the cluster exists.
    Join { list: String, auto: bool },
    /// With `-auto-join`, as a founder or not.
    AutoJoin(PodFlags),
}

impl FirstStart {
    const fn wrong_list(&self) -> Option<WrongList> {
        match self {
            Self::WrongList(wrong) => Some(*wrong),
            Self::Bootstrap | Self::Join { .. } | Self::AutoJoin(_) => None,
        }
    }
}

/// The peer URL of a member that is added on `host`.
pub(crate) fn peer_url(options: &Options, host: usize) -> Url {
    peer_url_at(options, &host_name(host))
}

/// The peer URL for a host name or an address.
pub(crate) fn peer_url_at(options: &Options, name: &str) -> Url {
    url(&format!("{}://{name}:{PEER_PORT}", scheme(options)))
}

const fn scheme(options: &Options) -> &'static str {
    if options.tls > 0 { "https" } else { "http" }
}

/// The name of a host.
pub(crate) fn host_name(host: usize) -> String {
    format!("n{host}")
}

/// The address of a host.
pub(crate) fn host_address(host: usize) -> IpAddr {
    IpAddr::from([10, 0, 0, u8::try_from(host).expect("few hosts")])
}

/// The number of the host that a name or an address in a URL belongs to.
pub(crate) fn host_number(name: &str, hosts: usize) -> Option<usize> {
    let number = name.strip_prefix('n').or_else(|| name.strip_prefix(ADDRESS_PREFIX))?;
    number.parse().ok().filter(|host| *host < hosts)
}

/// Whether a URL has a host name, not an address.
pub(crate) fn has_host_name(url: &Url) -> bool {
    !url.host().starts_with(ADDRESS_PREFIX)
}

/// Clients never use TLS: they have no certificate that would identify them.
fn client_url(host: usize) -> Url {
    url(&format!("http://n{host}:{CLIENT_PORT}"))
}

fn url(text: &str) -> Url {
    Url::parse(text).expect("the simulator's URLs are valid")
}

/// The initial member list and its token, with the error `wrong` if one is given.
fn initial_cluster(options: &Options, wrong: Option<WrongList>) -> (String, String) {
    let token = match wrong {
        Some(WrongList::Token) => "other".to_owned(),
        _ if options.default_token > 0 => "etcd-cluster".to_owned(),
        _ => "simulated".to_owned(),
    };
    let hosts = (0..options.members as usize).filter(|n| wrong != Some(WrongList::Lacks(*n)));
    let scheme = scheme(options);
    let entry = |n| match wrong {
        Some(WrongList::Url(other)) if other == n => {
            format!("m{n}={scheme}://elsewhere:{PEER_PORT}")
        }
        _ if options.dead_url > 0 => {
            format!("m{n}={scheme}://n{n}:{DEAD_PORT},m{n}={scheme}://n{n}:{PEER_PORT}")
        }
        _ => format!("m{n}={scheme}://n{n}:{PEER_PORT}"),
    };
    (hosts.map(entry).collect::<Vec<_>>().join(","), token)
}

/// The ID of the member on `host`, according to the correct `-initial-cluster`.
pub(crate) fn initial_id(options: &Options, host: usize) -> MemberId {
    let (list, token) = initial_cluster(options, None);
    let list = InitialCluster::parse(&list).expect("the simulator's list is valid");
    list.member_id(&format!("m{host}"), &token).expect("every member is listed")
}

/// How long a member waits for SRV records. This outlasts any run: a member that waits for a peer
/// to see the correct records has no reason to exit.
const SRV_TIMEOUT_MS: &str = "600000";

/// The flags that tell a starting member its initial cluster. A wrong member list is always given
/// as `-initial-cluster`, as an operator would write it.
fn bootstrap_flags(options: &Options, first_start: &FirstStart) -> Settings {
    if let FirstStart::Join { list, auto } = first_start {
        let state = if *auto { "auto" } else { "existing" };
        let settings = Settings::default().flag("initial-cluster", list.clone());
        return settings.flag("initial-cluster-state", state);
    }
    let wrong = first_start.wrong_list();
    let (list, _) = initial_cluster(options, wrong);
    let by_srv = options.srv > 0 && matches!(wrong, None | Some(WrongList::Token));
    if by_srv {
        Settings::default()
            .flag("discovery-srv", DOMAIN)
            .flag("discovery-srv-timeout", SRV_TIMEOUT_MS)
    } else {
        Settings::default().flag("initial-cluster", list)
    }
}

/// With TLS, members present and require certificates. The named files are never opened.
fn with_security(settings: Settings, options: &Options) -> Settings {
    if options.tls == 0 {
        return settings;
    }
    settings
        .flag("peer-cert-file", "peer.pem")
        .flag("peer-key-file", "peer.key")
        .flag("peer-trusted-ca-file", "ca.pem")
        .flag("peer-client-cert-auth", "true")
}

/// Sets the internal limits of a member. An option of 0 leaves the default.
fn set_limits(config: &mut Config, options: &Options) {
    let or_default = |value: u64, default: usize| if value > 0 { value as usize } else { default };
    config.thresholds.set(Threshold::SmallSnapshotBytes, 1 << 20);
    for (threshold, value) in [
        (Threshold::ApplyBytes, options.apply_bytes),
        (Threshold::LogBytes, options.log_bytes),
        (Threshold::SmallSnapshotBytes, options.small_snapshot),
        (Threshold::CatchUpBytes, options.catch_up_bytes),
        (Threshold::PendingRequests, options.waiting_requests),
        (Threshold::HeldMessages, options.held_messages),
        (Threshold::LeaseCheckpointSeconds, options.v3_checkpoint_s),
    ] {
        config.thresholds.set(threshold, or_default(value, config.thresholds.get(threshold)));
    }
    let raft = config.raft_limits;
    config.raft_limits = RaftLimits {
        append_bytes: or_default(options.append_bytes, raft.append_bytes),
        inflight: or_default(options.inflight, raft.inflight),
        inflight_bytes: or_default(options.inflight_bytes, raft.inflight_bytes),
        uncommitted_bytes: or_default(options.uncommitted_bytes, raft.uncommitted_bytes),
        snapshot_checks: or_default(options.snapshot_checks, raft.snapshot_checks as usize) as u32,
        learner_lag: or_default(options.learner_lag, raft.learner_lag as usize) as u64,
    };
}

/// The flags of a process on the host `at` that runs as the member of `host`.
pub(crate) fn flags(
    options: &Options,
    at: usize,
    host: usize,
    first_start: &FirstStart,
) -> Settings {
    let (_, token) = initial_cluster(options, first_start.wrong_list());
    let name = if options.addresses == 0 { "n" } else { ADDRESS_PREFIX };
    let mut advertised = format!("{}://{name}{host}:{PEER_PORT}", scheme(options));
    let mut listened = peer_url(options, at).to_string();
    if options.dead_url > 0 && !matches!(first_start, FirstStart::Join { .. }) {
        advertised += &format!(",{}://{name}{host}:{DEAD_PORT}", scheme(options));
        if options.dead_url > 1 {
            listened += &format!(",{}://{}:{DEAD_PORT}", scheme(options), host_name(at));
        }
    }
    let flags = with_security(bootstrap_flags(options, first_start), options)
        .flag("name", format!("m{host}"))
        .flag("data-dir", format!("m{host}.quorate"))
        .flag("listen-peer-urls", listened)
        .flag("listen-client-urls", client_url(at).as_str())
        .flag("advertise-client-urls", client_url(host).as_str())
        .flag("initial-advertise-peer-urls", advertised)
        .flag("initial-cluster-token", token)
        .flag("max-learners", "8")
        .flag("leader-priority", options.leader_priority(host).to_string())
        .flag("learner-serves", (options.learner_serves > 0).to_string())
        .flag("strict-reconfig-check", (options.unchecked_changes == 0).to_string())
        .flag("corrupt-check", (options.corrupt_check_ms > 0).to_string())
        .flag("corrupt-check-time", format!("{}ms", options.corrupt_check_ms));
    match first_start {
        FirstStart::AutoJoin(pod) => pod.apply(flags, options),
        _ => flags,
    }
}

/// The hash for `-root-password-file`. It is a real one, because the driver in `world` verifies it.
pub(crate) static ROOT_HASH: LazyLock<String> =
    LazyLock::new(|| hash_configured(COST_MIN, PASSWORDS[0], [1; 32]));

/// Configures a process as the daemon does: it probes the host `at`, whose data directory is
/// `files`, and validates the flags. Only then are the limits lowered that no flag sets.
pub(crate) fn config(
    flags: Settings,
    options: &Options,
    at: usize,
    files: &mut FileSystem,
    entropy: [u8; 32],
) -> Config {
    let seed = entropy.first_chunk().copied().map_or(0, u64::from_le_bytes);
    let rng = &mut SimRng::new(seed, RngStream::Limits);
    let HostProfile { mut size, is_legacy } = HostProfile::of(options, at);
    let mut settings = flags
        .flag("heartbeat-interval", options.heartbeat_ms.to_string())
        .flag("election-timeout", options.election_ms.to_string());
    if options.wal_dir > 0 {
        settings = settings.flag("wal-dir", WAL_DIR);
    }
    settings = limits::with_limit_flags(settings, &mut size, options, rng);
    if is_legacy && files.list_real("").is_ok_and(|entries| entries.is_empty()) {
        files.leave_legacy_lock();
    }
    probe_host(&mut settings, &SimHost { size, files });
    let mut config = Config::validate(settings, entropy).expect("the simulator's flags are valid");
    if options.root_password > 0 {
        set_root_hash(&mut config, ROOT_HASH.clone());
    }
    files.mount(&config);
    config.storage.wal_segment_bytes = options.segment_bytes;
    set_limits(&mut config, options);
    limits::with_limits(config, options, rng)
}

/// Configures a process on a host of unknown size. Only its log segments are smaller than by default,
/// because each restart reads a whole one.
#[cfg(feature = "world")]
pub(crate) fn plain_config(
    mut settings: Settings,
    files: &mut FileSystem,
    entropy: [u8; 32],
) -> Result<Config, quorate_core::base::error::Refusal> {
    probe_host(&mut settings, &SimHost { size: host::HostSize::default(), files });
    let mut config = Config::validate(settings, entropy)?;
    files.mount(&config);
    config.storage.wal_segment_bytes = 16_384;
    Ok(config)
}

/// An error in the initial cluster of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WrongList {
    /// The token is different.
    Token,
    /// This member is missing.
    Lacks(usize),
    /// This member has a different URL.
    Url(usize),
}

/// The domain with the records of the cluster's members.
pub const DOMAIN: &str = "cluster";
