//! Fuzzes command lines, environment variables and YAML files, up to the decision of how to start.

use quorate_core::base::failure::Failure;
use quorate_core::config::arguments::{self, Arguments};
use quorate_core::config::{Config, GivenValue, MemberSource, Settings, ValueSource, flags};
use quorate_core::node::boot::table::{BootPlan, decide};
use quorate_core::state::cluster::list::InitialCluster;
use quorate_core::storage::disk_state::DiskState;
use quorate_core::tools::migrate::{Assessment, CommandOptions, EtcdSettings, Observation};

use crate::assert_explained;
use crate::memory::with_alloc_limit;

/// Each line is an argument, or a variable if it looks like `ETCD_…=…`. The whole input is
/// also read as the manifest of a pod, and as a configuration file.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let is_variable = |line: &&str| line.starts_with("ETCD_") && line.contains('=');
    let (variables, args): (Vec<&str>, Vec<&str>) = text.lines().partition(is_variable);
    let args: Vec<String> = args.into_iter().map(str::to_owned).collect();
    let variables = variables.iter().filter_map(|line| line.split_once('='));
    let variables: Vec<_> = variables.map(|(n, v)| (n.to_owned(), v.to_owned())).collect();

    match EtcdSettings::from_manifest("etcd.yaml", input) {
        Ok(settings) => assess(&settings),
        Err(refusal) => assert_explained(&refusal),
    }
    let from_file = with_alloc_limit(input.len(), || Settings::new().from_file("etcd.yaml", input));
    match from_file {
        Ok((settings, _)) => check_start(&settings, input.len()),
        Err(refusal) => assert_explained(&refusal),
    }

    let given = match with_alloc_limit(input.len(), || arguments::read(&args, flags::all())) {
        Err(refusal) => return assert_explained(&refusal),
        Ok(Arguments::Help) => return,
        Ok(Arguments::Flags(given)) => given,
    };
    assert_round_trip(&given);
    // This looks for a suggestion for each unknown flag, which is slow. Manifests cover that.
    assess(&EtcdSettings::from_command_line(&args, variables.clone()));
    let mut settings = Settings::new();
    for (name, text) in given {
        settings.set(name, GivenValue { text, source: ValueSource::Flag });
    }
    let ignored = settings.take_environment(variables, |_| true);
    assert!(ignored.shadowed.iter().all(|flag| settings.given(flag).is_some()));

    with_alloc_limit(input.len(), || settings.notices());
    check_start(&settings, input.len());
}

/// Validates the settings from an input of `len` bytes, and decides a first start and a restart.
fn check_start(settings: &Settings, len: usize) {
    let checked = with_alloc_limit(len, || {
        let config = Config::validate(settings.clone(), [0; 32])?;
        let start = decide(&DiskState::Member, &config);
        assert!(config.role.force_new_cluster || start == Ok(BootPlan::Restart), "{settings:?}");
        check_first_start(&config).map_err(Failure::into_refusal)
    });
    if let Err(refusal) = &checked {
        assert_explained(refusal);
    }
}

/// Judges settings as `quorate migrate check` does.
fn assess(settings: &EtcdSettings) {
    let found = Assessment::of(&Observation::default(), Some(settings), &CommandOptions::default());
    assert!(found.findings.iter().all(|finding| !finding.remedy.is_empty()), "{found:?}");
}

fn assert_round_trip(given: &[(&'static str, String)]) {
    let printed: Vec<String> =
        given.iter().map(|(name, value)| format!("--{name}={value}")).collect();
    let reparsed = arguments::read(&printed, flags::all());
    assert_eq!(reparsed, Ok(Arguments::Flags(given.to_vec())));
}

/// Runs the checks of a first start that need no other machine.
fn check_first_start(config: &Config) -> Result<(), Failure> {
    decide(&DiskState::Empty, config)?;
    let bootstrap = config.bootstrap()?;
    if let MemberSource::New(list) = &bootstrap.members {
        InitialCluster::parse(list)?.check(&config.name, &bootstrap.token)?;
    }
    Ok(())
}
