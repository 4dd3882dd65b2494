//! Validates the flags and builds a [`Config`]. Errors that etcd also has use its messages.

use alloc::format;
use alloc::vec::Vec;

use super::effective::LEGACY_FLAGS;
use super::environment_proxy::EnvironmentProxy;
use super::first_start::BootstrapFlags;
use super::refusals::{
    ambiguous_data_dir, check_conflict, check_supported, check_value, flag_error, removed_flag,
};
use super::{
    ClientLimits, Config, CorruptionChecks, Exposure, GivenValue, JwtConfig, Monitoring,
    NetworkConfig, PeerLinkConfig, ProxyConfig, Resources, RoleConfig, Scope, Security, Settings,
    StorageConfig, V3Config, ValueSource, exposure, flags, member,
};
use crate::base::error::Refusal;
use crate::base::thresholds::Thresholds;
use crate::base::time::Duration;
use crate::raft::RaftLimits;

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
        member::check_timers(heartbeat_ms, election_ms)?;
        member::require_advertised(&settings)?;
        check_supported(&settings)?;
        exposure::check(&settings)?;
        super::v3::check_password_cost(&settings)?;
        super::v3::check_retention(&settings)?;
        settings.log_rotation()?;
        let security = Security::read(&settings)?;
        super::network::check(&settings, &security)?;
        let data_dir = settings.data_dir();
        if let Some(literal) = settings.host.literal_dir.take() {
            return Err(ambiguous_data_dir(&literal, &data_dir));
        }
        Ok(Self {
            data_dir,
            etcd_dir: settings.host.etcd_dir.take(),
            environment_proxy: EnvironmentProxy::default(),
            name,
            listen_peer_urls: settings.urls("listen-peer-urls"),
            listen_client_urls: settings.urls("listen-client-urls"),
            listen_metrics_urls: settings.urls("listen-metrics-urls"),
            advertise_client_urls: settings.urls("advertise-client-urls"),
            endpoints: Vec::new(),
            replaces: false,
            resolver: settings.text("discovery-srv-resolver").and_then(|text| text.parse().ok()),
            security,
            proxying: ProxyConfig::read(&settings),
            limits: ClientLimits::read(&settings)?,
            storage: StorageConfig::read(&settings),
            v3: V3Config::read(&settings),
            signed_tokens: JwtConfig::parse(&settings.value("auth-token")).unwrap_or_default(),
            raft_limits: RaftLimits::default(),
            gate: exposure::origin_policy(&settings),
            heartbeat_interval: Duration::from_millis(heartbeat_ms),
            election_timeout: Duration::from_millis(election_ms),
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
            thresholds: Thresholds::for_host(settings.host.memory, settings.host.smallest_disk()),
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
