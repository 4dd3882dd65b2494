//! The configuration of a member.
//!
//! [`Settings`] has the flags as they were given. [`Config::validate`] fills in the defaults and
//! refuses invalid settings, so that all later code can rely on a [`Config`].

pub mod arguments;
mod bounds;
mod descriptors;
pub mod effective;
pub mod environment;
pub mod environment_proxy;
mod etcd3;
mod exposure;
mod file;
pub mod first_start;
pub mod flag;
pub mod flags;
pub mod grammar;
mod limits;
pub mod logging;
mod notices;
mod proxy;
mod recording;
mod refusals;
mod resources;
mod sanitize;
pub mod security;
mod settings;
mod signed_tokens;
mod storage;
mod suggest;
mod unsupported;
mod v3;
mod validate;

pub use crate::compat::config::*;
pub use bounds::{Bounds, BoundsReached};
pub use effective::Origin;
pub use exposure::Exposure;
pub(crate) use exposure::V2Keys;
pub use first_start::{
    Bootstrap, ClusterState, Discovery, Fallback, FormPolicy, MemberSource, SrvDiscovery,
};
pub use flag::{Flag, FlagGroup, Scope};
pub use limits::ClientLimits;
pub use logging::{LogConfig, LogOutput};
pub use proxy::{ProxyConfig, ProxyMode};
pub use recording::RecordingConfig;
pub use resources::{Keepalive, Resources};
pub use sanitize::sanitize_value;
pub use security::Security;
pub use settings::{GivenValue, Settings, ValueSource, variable_name};
pub use signed_tokens::JwtConfig;
pub use storage::StorageConfig;
pub use suggest::closest;
pub use unsupported::not_supported;
pub use v3::{Retention, V3Config};

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::base::http::gate::OriginPolicy;
use crate::base::time::Duration;
use crate::base::url::Url;
use crate::storage::wal;
use environment_proxy::EnvironmentProxy;

/// The valid and complete settings of one member, and what was given for its first start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Config {
    /// `-name`
    pub name: String,
    /// `-data-dir`, as given; for messages, since all paths of disk operations are relative to it.
    pub data_dir: String,
    /// `-listen-peer-urls`
    pub listen_peer_urls: Vec<Url>,
    /// `-listen-client-urls`
    pub listen_client_urls: Vec<Url>,
    /// `-listen-metrics-urls`, where clients get nothing but metrics and health.
    pub listen_metrics_urls: Vec<Url>,
    /// `-advertise-client-urls`
    pub advertise_client_urls: Vec<Url>,
    /// The flags for the first start, as they were given. A member with data ignores them.
    /// [`Config::bootstrap`] checks them only if they are needed. The flags of
    /// [`Config::exposure`] and of [`Resources`] are kept here too.
    pub first_start: Settings,
    /// Client URLs of a cluster that a member without data adds itself to: [`Config::joining`].
    pub endpoints: Vec<Url>,
    /// Whether this member replaces an earlier member that has lost its data.
    pub replaces: bool,
    /// `-discovery-srv-resolver`, if it is valid: `IP:PORT` of the resolver for all names, instead
    /// of those of the system.
    #[serde(skip)]
    pub resolver: Option<SocketAddr>,
    /// The flags about TLS.
    #[serde(skip)]
    pub security: Security,
    /// The flags about running as a proxy.
    #[serde(skip)]
    pub proxying: ProxyConfig,
    /// `-strict-reconfig-check`
    pub strict_reconfig_check: bool,
    /// `-force-new-cluster`
    pub force_new_cluster: bool,
    /// The data directory of etcd that was found, if no data directory was given.
    pub etcd_dir: Option<String>,
    /// The HTTP proxy that the environment names. Only etcd's members would use it.
    #[serde(skip)]
    pub environment_proxy: EnvironmentProxy,
    /// `-cors` and `-host-whitelist`
    #[serde(skip)]
    pub gate: OriginPolicy,
    /// The limits for clients.
    pub limits: ClientLimits,
    /// What to keep on disk and in memory, and how much of it.
    pub storage: StorageConfig,
    /// The settings of the v3 API.
    pub v3: V3Config,
    /// `-auth-token jwt,…`: how the tokens of the v3 API are signed. `None` for simple ones.
    #[serde(skip)]
    pub signed_tokens: Option<JwtConfig>,
    /// Bounds that no flag sets.
    pub bounds: Bounds,
    /// `-heartbeat-interval`
    pub heartbeat_interval: Duration,
    /// `-election-timeout`
    pub election_timeout: Duration,
    /// `-snapshot-count`: applied entries between two snapshots.
    pub snapshot_count: u64,
    /// Entries kept in the log from before a snapshot, for followers that lag a little.
    pub snapshot_catch_up_entries: u64,
    /// Bytes reserved for one segment of the write-ahead log.
    pub wal_segment_bytes: u64,
    /// Random bytes from the platform's entropy: the incarnation of the data directory if this
    /// start makes one, and the salt of the files that it writes.
    pub entropy: [u8; 32],
}

impl Config {
    /// The random number that salts the log segments of this start.
    pub fn wal_entropy(&self) -> u64 {
        wal::salt(&self.entropy)
    }
}

#[cfg(test)]
mod tests;
