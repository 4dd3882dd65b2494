//! Tests of a configuration in a recording, and in a debug line.

use alloc::format;

use crate::config::first_start::BootstrapFlags;
use crate::config::{Config, RejoinCause, Scope, Settings, flags};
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
fn redaction_reaches_the_parsed_values() {
    let mut config = validate(Settings::new().flag("discovery", "http://d/hunter2"));
    let before = config.bootstrap().unwrap();
    config.redact(&Redactor::new([1; 32], false));
    assert_ne!(config.bootstrap().unwrap(), before);
}

#[test]
fn passwords_are_neither_printed_nor_recorded() {
    let config = validate(Settings::new().flag("initial-cluster", "a=http://u:hunter2@a:1"));
    assert_eq!(config.given_initial_cluster(), Some("a=http://u:hunter2@a:1"));
    assert!(!format!("{config:?}").contains("hunter2"));
    assert!(!postcard::to_vec(&config).unwrap().windows(7).any(|bytes| bytes == b"hunter2"));
}

#[test]
fn recording_restores_the_flags_and_the_rejoin_cause() {
    let config =
        validate(Settings::new().flag("max-learners", "7").flag("initial-cluster-token", "t"));
    let recorded =
        postcard::to_vec(&config.successor([1; 32], Some(RejoinCause::Damaged))).unwrap();
    let restored: Config = postcard::from_bytes(&recorded).unwrap();
    assert_eq!(restored.rejoin_cause, Some(RejoinCause::Damaged));
    assert_eq!(restored.role.max_learners, 7);
    assert_eq!(restored.bootstrap(), config.bootstrap());
}

/// The bootstrap flags are parsed again after a change, without most other flags.
#[test]
fn bootstrap_flags_keep_every_flag_on_which_they_depend() {
    for value in ["true", "false", "7", "77s", "a:1", "http://192.0.2.1:1"] {
        let others = flags::all().filter(|flag| flag.scope != Scope::FirstStart);
        let all = others.fold(Settings::new(), |all, flag| all.flag(flag.name, value));
        let kept = BootstrapFlags::read(all.clone()).given;
        for flag in flags::all().filter(|flag| flag.scope == Scope::FirstStart) {
            assert_eq!(
                kept.effective(flag.name),
                all.effective(flag.name),
                "-{} beside {value}",
                flag.name
            );
        }
    }
}
