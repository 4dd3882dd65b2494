//! Parses the flags that have no field in [`Config`](super::Config) into [`ParsedFlags`].

use alloc::string::String;

use super::{
    Bootstrap, CorruptionChecks, DiscoveryTls, Exposure, Monitoring, NetworkConfig, ParsedFlags,
    PeerLinkConfig, Resources, Settings,
};

impl ParsedFlags {
    /// Never fails: validation has checked all but the bootstrap flags, whose error is stored.
    pub(super) fn read(settings: &Settings) -> Self {
        let has_initial_cluster = settings.non_empty("initial-cluster").is_some();
        let auto_joins = settings.is_on("auto-join");
        let has_token = auto_joins || settings.given("initial-cluster-token").is_some();
        Self {
            bootstrap: Bootstrap::read(settings),
            given_peer_urls: settings.text("initial-advertise-peer-urls").map(String::from),
            given_initial_cluster: has_initial_cluster.then(|| settings.expose("initial-cluster")),
            discovery_tls: DiscoveryTls::read(settings),
            auto_joins,
            stated_token: has_token.then(|| settings.value("initial-cluster-token")),
            forms_by_majority: settings.value("initial-cluster-form") == "majority",
            migrates_from_etcd: settings.is_on("migrate-from-etcd"),
            max_learners: settings.count("max-learners"),
            leader_priority: settings.number("leader-priority"),
            learner_serves: settings.is_on("learner-serves"),
            has_default_quota: settings.given_quota() == 0,
            corruption_checks: CorruptionChecks::read(settings),
            resources: Resources::read(settings),
            monitoring: Monitoring::read(settings),
            peer_links: PeerLinkConfig::read(settings),
            network: NetworkConfig::read(settings),
            exposure: Exposure::read(settings),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::config::{Config, RejoinCause, RuntimeFlags, flags};
    use crate::state::entry::redactor::Redactor;

    fn validate(settings: Settings) -> Config {
        Config::validate(settings, [0; 32]).unwrap()
    }

    #[test]
    #[should_panic(expected = "the flag -max-learner does not exist")]
    fn misspelt_flag_name_panics() {
        Settings::new().count("max-learner");
    }

    #[test]
    fn flags_are_parsed_once() {
        let config = validate(Settings::new());
        assert!(core::ptr::eq(config.parsed(), config.parsed()));
        assert_eq!(config.first_start, validate(Settings::new()).first_start);
    }

    #[test]
    fn parsed_values_follow_every_change() {
        let mut config = validate(Settings::new());
        let default = RuntimeFlags::of(&config).max_learners;
        config.first_start = config.first_start.flag("max-learners", "'7'");
        assert_eq!(RuntimeFlags::of(&config).max_learners, 0);
        config.first_start.sanitize();
        assert_eq!(RuntimeFlags::of(&config).max_learners, 7);
        config.first_start = config.first_start.only(|_| false);
        assert_eq!(RuntimeFlags::of(&config).max_learners, default);
        config.first_start.memory_found(1 << 30);
        assert_eq!(Resources::of(&config).memory_bytes, 256 << 20);
    }

    #[test]
    fn redaction_reaches_the_parsed_values() {
        let mut config = validate(Settings::new().flag("discovery", "http://d/hunter2"));
        let before = config.bootstrap().unwrap();
        config.first_start.redact(&Redactor::new([1; 32], false));
        assert_ne!(config.bootstrap().unwrap(), before);
    }

    #[test]
    fn passwords_are_not_printed_once_they_are_parsed() {
        let config = validate(Settings::new().flag("initial-cluster", "a=http://u:hunter2@a:1"));
        assert_eq!(config.given_initial_cluster(), Some("a=http://u:hunter2@a:1"));
        assert!(!format!("{config:?}").contains("hunter2"));
    }

    #[test]
    fn recording_restores_the_flags_and_the_rejoin_cause() {
        let config = validate(Settings::new().flag("max-learners", "7"));
        let successor = config.clone().with_rejoin_cause(RejoinCause::Damaged);
        assert!(successor.first_start.iter().eq(config.first_start.iter()));
        let recorded = postcard::to_vec(&successor).unwrap();
        let restored: Config = postcard::from_bytes(&recorded).unwrap();
        assert_eq!(restored.rejoin_cause(), Some(RejoinCause::Damaged));
        assert_eq!(RuntimeFlags::of(&restored).max_learners, 7);
    }

    /// Some flags count only together with others, so all are set at once.
    #[test]
    fn validation_keeps_every_flag_that_is_parsed() {
        for value in ["true", "false", "7", "99999999999", "77s", "a:1", "http://192.0.2.1:1"] {
            let all = flags::all().fold(Settings::new(), |all, flag| all.flag(flag.name, value));
            let all = all.flag("feature-gates", "AllAlpha=true").flag("v2-deprecation", "not-yet");
            let kept = ParsedFlags::read(&all.clone().only(flags::is_kept));
            // Such values are invalid for most flags, and the error names the first of them.
            let bootstrap = kept.bootstrap.clone();
            assert_eq!(ParsedFlags { bootstrap, ..ParsedFlags::read(&all) }, kept, "{value}");
        }
    }
}
