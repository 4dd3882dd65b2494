//! The configuration of a member.
//!
//! [`Settings`] holds the flags as they were given. [`Config::validate`] fills in the defaults and
//! refuses invalid settings, so that all later code can rely on a [`Config`].
//!
//! Each topic has a file with its flags, its struct, and a `read` that fills the struct. [`Config`] has
//! a field for each of those structs, and running code never asks for a flag by its name.

pub mod arguments;
pub(crate) mod auto_join;
mod corruption;
mod deprecated;
mod discovery_v3;
pub mod effective;
pub mod environment;
pub mod environment_proxy;
mod exposure;
mod feature_gates;
mod file;
pub mod first_start;
pub mod flag;
pub mod flags;
mod gate_settings;
pub mod gateway;
pub mod grammar;
pub mod grpc_proxy;
pub mod host;
mod host_facts;
pub mod image_volume;
mod limits;
mod log_rotation;
pub mod logging;
mod member;
mod monitoring;
mod network;
mod notices;
pub mod passwords;
mod peer_links;
mod program;
mod proxy;
mod recording;
mod refusals;
mod resources;
mod restrictions;
pub mod resume;
mod role;
pub mod root_password;
mod sanitize;
pub mod security;
mod settings;
mod shared;
mod static_pod;
pub mod storage;
mod suggest;
mod unused;
mod v3;
mod validate;
mod yaml;

pub(crate) use corruption::CorruptionChecks;
pub use discovery_v3::DiscoveryTls;
pub use effective::Origin;
pub use exposure::Exposure;
pub(crate) use exposure::V2Keys;
pub use first_start::{
    Bootstrap, ClusterState, Discovery, Fallback, FormPolicy, MemberSource, SrvDiscovery,
};
pub use flag::{Flag, FlagGroup, Scope};
pub use grammar::signed_tokens::JwtConfig;
pub use limits::ClientLimits;
pub use log_rotation::LogRotation;
pub use logging::{LogConfig, LogFormat, LogOutput};
pub use monitoring::Monitoring;
pub use network::NetworkConfig;
pub use peer_links::PeerLinkConfig;
pub use proxy::{ProxyConfig, ProxyMode};
pub use recording::RecordingConfig;
pub(crate) use refusals::not_supported;
pub(crate) use resources::store_memory_limit;
pub use resources::{Keepalive, Resources};
pub use role::RoleConfig;
pub use sanitize::{sanitize_value, strip, strip_assignment};
pub use security::Security;
pub use settings::{GivenValue, Settings, ValueSource, variable_name};
pub(crate) use static_pod::Container;
pub use storage::StorageConfig;
pub use suggest::closest;
pub use v3::{Retention, V3Config};

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::base::http::gate::OriginPolicy;
use crate::base::thresholds::Thresholds;
use crate::base::time::Duration;
use crate::base::url::Url;
use crate::raft::RaftLimits;
use crate::storage::layout::DirLayout;
use crate::storage::wal;
use environment_proxy::EnvironmentProxy;
use first_start::BootstrapFlags;
use host_facts::HostFacts;

/// The flags of each topic, in the order of the help, and the heading under which it lists them.
const TOPICS: &[(FlagGroup, &[Flag])] = &[
    (FlagGroup::Member, member::FLAGS),
    (FlagGroup::Member, network::FLAGS),
    (FlagGroup::Member, exposure::FLAGS),
    (FlagGroup::Storage, storage::FLAGS),
    (FlagGroup::Storage, corruption::FLAGS),
    (FlagGroup::Clustering, first_start::FLAGS),
    (FlagGroup::Clustering, discovery_v3::FLAGS),
    (FlagGroup::Clustering, role::FLAGS),
    (FlagGroup::Clustering, peer_links::FLAGS),
    (FlagGroup::Proxy, proxy::FLAGS),
    (FlagGroup::Security, security::FLAGS),
    (FlagGroup::Security, network::TLS_FLAGS),
    (FlagGroup::Security, peer_links::TLS_FLAGS),
    (FlagGroup::Limits, limits::FLAGS),
    (FlagGroup::Limits, resources::FLAGS),
    (FlagGroup::Logging, logging::FLAGS),
    (FlagGroup::Logging, log_rotation::FLAGS),
    (FlagGroup::Logging, monitoring::FLAGS),
    (FlagGroup::Logging, recording::FLAGS),
    (FlagGroup::Unsafe, role::UNSAFE_FLAGS),
    (FlagGroup::Unsafe, unused::UNSAFE_FLAGS),
    (FlagGroup::V3, v3::FLAGS),
    (FlagGroup::V3, root_password::FLAGS),
    (FlagGroup::V3, feature_gates::FLAGS),
    (FlagGroup::V3, unused::FLAGS),
];

/// The validated, complete configuration of a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Config {
    /// `-name`
    pub name: String,
    /// `-data-dir`, as given. Used only in messages: disk operations have relative paths.
    pub data_dir: String,
    /// `-listen-peer-urls`
    pub listen_peer_urls: Vec<Url>,
    /// `-listen-client-urls`
    pub listen_client_urls: Vec<Url>,
    /// `-listen-metrics-urls`, which serve only metrics and health.
    pub listen_metrics_urls: Vec<Url>,
    /// `-advertise-client-urls`
    pub advertise_client_urls: Vec<Url>,
    /// A member with data ignores these, so only [`Config::bootstrap`] reports an error in them.
    pub(crate) bootstrap_flags: BootstrapFlags,
    /// How this member leads, learns and migrates.
    pub role: RoleConfig,
    /// The client URLs of the cluster that a new member adds itself to; see [`Config::joining`].
    pub endpoints: Vec<Url>,
    /// Whether this member replaces an earlier member that has lost its data.
    pub replaces: bool,
    /// `-discovery-srv-resolver`, if it is valid: the DNS server to use instead of the system's.
    #[serde(skip)]
    pub resolver: Option<SocketAddr>,
    /// The TLS settings.
    #[serde(skip)]
    pub security: Security,
    /// The settings of proxy mode.
    #[serde(skip)]
    pub proxying: ProxyConfig,
    /// etcd's default data directory, if it exists and `-data-dir` is not set.
    pub etcd_dir: Option<String>,
    /// The HTTP proxy in the environment. etcd would use it between members; Quorate does not.
    #[serde(skip)]
    pub environment_proxy: EnvironmentProxy,
    /// `-cors` and `-host-whitelist`
    #[serde(skip)]
    pub gate: OriginPolicy,
    /// The limits for clients.
    pub limits: ClientLimits,
    /// The memory, streams and time that clients may use.
    pub resources: Resources,
    /// The APIs that the client port serves, and to which clients.
    pub exposure: Exposure,
    /// How the member listens and connects.
    pub network: NetworkConfig,
    /// The connections between members.
    pub peer_links: PeerLinkConfig,
    /// How requests and the store are observed.
    pub monitoring: Monitoring,
    pub(crate) corruption_checks: CorruptionChecks,
    /// The name under which `-audit-log` was given, for a refusal.
    audit_log_setting: Option<String>,
    /// The retention limits and the quota.
    pub storage: StorageConfig,
    /// The settings of the v3 API.
    pub v3: V3Config,
    /// `-auth-token jwt,…`: how v3 auth tokens are signed. `None` for simple tokens.
    #[serde(skip)]
    pub signed_tokens: Option<JwtConfig>,
    /// The limits of Raft. No flag sets them.
    pub raft_limits: RaftLimits,
    /// The sizes that select a code path. No flag sets them either.
    pub thresholds: Thresholds,
    pub(crate) host: HostFacts,
    /// Why the previous node of this process has ended, if this is its successor.
    pub(crate) rejoin_cause: Option<RejoinCause>,
    /// `-heartbeat-interval`
    pub heartbeat_interval: Duration,
    /// `-election-timeout`
    pub election_timeout: Duration,
    /// Random bytes from the platform. They provide the salt of the files that this process writes,
    /// and the incarnation (the random ID of the data directory) if this start creates it.
    pub entropy: [u8; 32],
}

/// Why a member cannot continue with its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RejoinCause {
    Removed,
    Damaged,
}

impl Config {
    /// The salt of the WAL segments that this process writes.
    pub(crate) fn wal_entropy(&self) -> u64 {
        wal::salt(&self.entropy)
    }

    /// The configuration of the next node in this process.
    pub(crate) fn successor(&self, entropy: [u8; 32], rejoin_cause: Option<RejoinCause>) -> Self {
        Self { entropy, rejoin_cause, ..self.clone() }
    }

    /// The layout of the data directory. The driver must map paths as it says.
    pub const fn layout(&self) -> DirLayout {
        self.host.layout
    }

    /// The real path, with the data directory, for the path of a disk operation. It ignores
    /// `-wal-dir`.
    pub fn real_path(&self, path: &str) -> String {
        [self.data_dir.trim_end_matches('/'), &self.layout().path(path)].join("/")
    }

    /// Whether the path of `-wal-dir` leads through a directory with this name.
    pub(crate) fn has_wal_dir_below(&self, name: &str) -> bool {
        self.storage.wal_dir.iter().flat_map(|dir| dir.split('/')).any(|part| part == name)
    }
}

#[cfg(test)]
mod tests;
