//! Validates the flags and builds a [`Config`]. Errors that etcd also has use its messages.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::effective::LEGACY_FLAGS;
use super::environment_proxy::EnvironmentProxy;
use super::first_start::BootstrapFlags;
use super::refusals::{
    ambiguous_data_dir, check_conflict, check_supported, check_value, flag_error, removed_flag,
};
use super::storage::wal_segment_bytes;
use super::{
    Bounds, ClientLimits, Config, CorruptionChecks, Exposure, GivenValue, JwtConfig, Monitoring,
    NetworkConfig, PeerLinkConfig, ProxyConfig, Resources, RoleConfig, Scope, Security, Settings,
    StorageConfig, V3Config, ValueSource, exposure, flags, grammar,
};
use crate::base::error::Refusal;
use crate::base::http::gate::OriginPolicy;
use crate::base::thresholds::Thresholds;
use crate::base::time::Duration;
use crate::base::url::Url;

const MAX_ELECTION_MS: u64 = 50_000;
const DEFAULT_SNAPSHOT_COUNT: u64 = 10_000;

/// The flags with the URLs under which clients know this member.
const OWN_URL_FLAGS: [&str; 4] = [
    "advertise-client-urls",
    "listen-client-urls",
    "listen-client-http-urls",
    "listen-metrics-urls",
];

impl Config {
    /// Validates the settings and fills in the defaults. `entropy` is random bytes from the
    /// platform. An error in the bootstrap flags is kept for [`Config::bootstrap`].
    ///
    /// # Errors
    /// A flag is unknown, a value is invalid, flags conflict, or a feature is not supported.
    pub fn validate(mut settings: Settings, entropy: [u8; 32]) -> Result<Self, Refusal> {
        check_syntax(&settings)?;
        for (new, old, _) in LEGACY_FLAGS {
            if flags::get(new).scope != Scope::FirstStart {
                check_conflict(&settings, new, old)?;
            }
        }
        let name = settings.value("name");
        if name.is_empty() {
            return Err(flag_error("-name must not be empty")
                .hint("set -name, or omit it to use \"default\""));
        }
        let heartbeat_ms = settings.number("heartbeat-interval");
        let election_ms = settings.number("election-timeout");
        check_timers(heartbeat_ms, election_ms)?;
        require_advertised(&settings)?;
        check_supported(&settings)?;
        exposure::check(&settings)?;
        super::v3::check_password_cost(&settings)?;
        super::v3::check_retention(&settings)?;
        settings.log_rotation()?;
        let security = Security::read(&settings)?;
        let listen_peer_urls = urls(&settings, "listen-peer-urls");
        let listen_client_urls = urls(&settings, "listen-client-urls");
        let listen_metrics_urls = urls(&settings, "listen-metrics-urls");
        super::network::check(&settings, &security)?;
        let snapshot_count = match settings.number("snapshot-count") {
            0 => DEFAULT_SNAPSHOT_COUNT,
            count => count,
        };
        let data_dir = settings.data_dir();
        if let Some(literal) = settings.host.literal_dir.take() {
            return Err(ambiguous_data_dir(&literal, &data_dir));
        }
        Ok(Self {
            data_dir,
            etcd_dir: settings.host.etcd_dir.take(),
            environment_proxy: EnvironmentProxy::default(),
            name,
            listen_peer_urls,
            listen_client_urls,
            listen_metrics_urls,
            advertise_client_urls: urls(&settings, "advertise-client-urls"),
            endpoints: Vec::new(),
            replaces: false,
            resolver: settings.text("discovery-srv-resolver").and_then(|text| text.parse().ok()),
            security,
            proxying: ProxyConfig::read(&settings),
            strict_reconfig_check: settings.is_on("strict-reconfig-check"),
            force_new_cluster: settings.is_on("force-new-cluster"),
            limits: ClientLimits::read(&settings)?,
            storage: StorageConfig::read(&settings),
            v3: V3Config::read(&settings),
            signed_tokens: JwtConfig::parse(&settings.value("auth-token")).unwrap_or_default(),
            bounds: Bounds::for_host(settings.host.memory, settings.host.smallest_disk()),
            gate: OriginPolicy {
                origins: texts(&settings, "cors"),
                hosts: texts(&settings, "host-whitelist"),
                own_hosts: OWN_URL_FLAGS
                    .iter()
                    .flat_map(|flag| urls(&settings, flag))
                    .map(|url| url.host().into())
                    .collect(),
            },
            heartbeat_interval: Duration::from_millis(heartbeat_ms),
            election_timeout: Duration::from_millis(election_ms),
            snapshot_count,
            snapshot_catch_up_entries: settings.number("snapshot-catchup-entries"),
            wal_segment_bytes: wal_segment_bytes(
                settings.host.memory,
                settings.host.smallest_disk(),
            ),
            role: RoleConfig::read(&settings),
            resources: Resources::read(&settings),
            exposure: Exposure::read(&settings),
            network: NetworkConfig::read(&settings),
            peer_links: PeerLinkConfig::read(&settings),
            monitoring: Monitoring::read(&settings),
            corruption_checks: CorruptionChecks::read(&settings),
            audit_log_setting: settings
                .non_empty("audit-log")
                .map(|_| settings.location("audit-log")),
            thresholds: Thresholds::DEFAULT,
            rejoin_cause: None,
            host: core::mem::take(&mut settings.host),
            bootstrap_flags: BootstrapFlags::read(settings),
            entropy,
        })
    }
}

impl Settings {
    /// The refusals that single flags cause, whatever the other flags are.
    pub(crate) fn invalid_values(&self) -> Vec<Refusal> {
        let invalid = self.iter().filter_map(|(name, given)| refusal_for(self, name, given));
        invalid.chain(check_supported(self).err()).collect()
    }
}

/// Checks the syntax of each value. An error on the command line is reported first. Otherwise, as
/// in etcd, the last error in the order of the flag names is reported.
fn check_syntax(settings: &Settings) -> Result<(), Refusal> {
    let mut flag_refusal = None;
    let mut env_refusal = None;
    for (name, given) in settings.iter() {
        let Some(refusal) = refusal_for(settings, name, given) else { continue };
        match given.source {
            ValueSource::Flag => flag_refusal = flag_refusal.or(Some(refusal)),
            ValueSource::Environment | ValueSource::File { .. } => env_refusal = Some(refusal),
        }
    }
    flag_refusal.or(env_refusal).map_or(Ok(()), Err)
}

fn refusal_for(settings: &Settings, name: &str, given: &GivenValue) -> Option<Refusal> {
    let Some(flag) = flags::find(name) else {
        return Some(
            Refusal::new(format!("flag provided but not defined: -{name}")).into_syntax_error(),
        );
    };
    match flag.scope {
        Scope::FirstStart | Scope::Ignored => None,
        Scope::Gone => Some(removed_flag(flag, given)),
        Scope::Always | Scope::Missing { .. } | Scope::NoEffect { .. } | Scope::Program => {
            check_value(settings, flag, given).err()
        }
    }
}

/// The effective value as URLs. Its syntax must already have been checked.
fn urls(settings: &Settings, flag: &str) -> Vec<Url> {
    grammar::urls(&settings.expose(flag)).unwrap_or_default()
}

/// The items of an effective value that is a list.
fn texts(settings: &Settings, flag: &str) -> Vec<String> {
    grammar::list(&settings.value(flag)).map(String::from).collect()
}

fn check_timers(heartbeat_ms: u64, election_ms: u64) -> Result<(), Refusal> {
    if heartbeat_ms == 0 {
        return Err(flag_error("-heartbeat-interval[0ms] should be at least 1ms")
            .hint("the leader would have to send heartbeats without a pause; the default is 100"));
    }
    if heartbeat_ms.saturating_mul(5) > election_ms {
        return Err(flag_error(&format!(
            "-election-timeout[{election_ms}ms] should be at least as 5 times as \
             -heartbeat-interval[{heartbeat_ms}ms]"
        ))
        .hint("otherwise a few lost heartbeats would depose a healthy leader")
        .hint(format!(
            "raise -election-timeout to {} or lower -heartbeat-interval to {}",
            heartbeat_ms.saturating_mul(5),
            election_ms / 5
        )));
    }
    if election_ms > MAX_ELECTION_MS {
        return Err(flag_error(&format!(
            "-election-timeout[{election_ms}ms] is too long, and should be set less than \
             {MAX_ELECTION_MS}ms"
        ))
        .hint("when a leader fails, the cluster would have none for that long")
        .hint(format!("lower -election-timeout to at most {MAX_ELECTION_MS}")));
    }
    Ok(())
}

/// Requires `-advertise-client-urls` if `-listen-client-urls` is given, since clients must find the
/// member. A proxy needs none, as it advertises nothing; nor does a member that may become one.
/// With a configuration file, neither etcd nor Quorate requires it: a warning is logged instead.
fn require_advertised(settings: &Settings) -> Result<(), Refusal> {
    let Some(given) = settings.given("listen-client-urls") else { return Ok(()) };
    let listen = &given.text;
    if matches!(given.source, ValueSource::File { .. }) {
        return Ok(());
    }
    let advertised = ["advertise-client-urls", "addr"].iter().any(|f| settings.given(f).is_some());
    let may_be_proxy = settings.value("proxy") != "off"
        || (settings
            .given("discovery")
            .or_else(|| settings.given("discovery-endpoints"))
            .is_some()
            && settings.value("discovery-fallback") != "exit");
    if advertised || may_be_proxy {
        return Ok(());
    }
    let default = flags::get("advertise-client-urls").default;
    Err(flag_error("-advertise-client-urls is required when -listen-client-urls is set explicitly")
        .hint(format!(
            "-listen-client-urls is {listen}; -advertise-client-urls is not set, and its default \
             {default} would send clients elsewhere"
        ))
        .hint("set -advertise-client-urls to the URLs at which clients reach this member"))
}
