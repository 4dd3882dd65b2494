//! `quorate explain`: a dry run of a member's startup.
//!
//! `quorate_core::tools::explain` runs the startup read-only. This module drives it and prints the
//! findings.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::base::error::Refusal;
use quorate_core::base::time::{Instant, Now};
use quorate_core::config::Settings;
use quorate_core::internal::{Input, Output, Timer, escape_controls};
use quorate_core::tools::explain::{Explainer, Findings};
use quorate_shell::Platform as _;
use quorate_shell::internal::{Machine, NodeDriver};
use serde_json::{Value, json};
use tracing::level_filters::LevelFilter;
use tracing::warn;

use crate::flags::{self, CommandLine, ConfigFormat};
use crate::platform::TokioPlatform;
use crate::{console, logging, serve, threads};

/// Prints the findings. The exit status says whether the member would start.
pub(crate) fn run(mut cli: CommandLine) -> ExitCode {
    let log = logging::capture(LevelFilter::INFO);
    for notice in &cli.notices {
        warn!(event = "config_warning", "{notice}");
    }
    serve::probe_host(&mut cli.settings);
    let findings = dry_run(&cli).unwrap_or_else(Findings::refused);
    let output = if cli.is_subcommand_flag_set("json") {
        as_json(&findings, &log.lines(), &cli.settings)
    } else {
        as_text(&findings, &log.lines(), &cli)
    };
    match (findings.would_start(), console::text(&output)) {
        (true, status) => status,
        (false, _) => ExitCode::FAILURE,
    }
}

/// Runs the startup without side effects.
///
/// # Errors
/// The settings are invalid.
fn dry_run(cli: &CommandLine) -> Result<Findings, Refusal> {
    let config = serve::config(cli)?;
    let runtime = threads::runtime()?;
    let add_signer = serve::load_signer(&config)?;
    let platform = TokioPlatform::new(runtime.handle().clone(), &config, None).dry_run();
    let mut explainer = Explainer::new(config.clone(), TokioPlatform::random(), platform.now());
    let database = File::open(Path::new(&config.data_dir).join("member/snap/db"));
    if database.is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))) {
        explainer.assume_etcd_stops();
    }
    let shared = SharedExplainer(Arc::new(Mutex::new(explainer)));
    let driver = NodeDriver::from_config(platform.clone(), shared.clone(), &config, add_signer);
    runtime.block_on(driver.run());
    let silent = shared.explainer().silent_peers();
    let mut findings = shared.explainer().findings().clone();
    // A silent peer would only cost another timeout.
    for peer in findings.peers.iter_mut().filter(|peer| !silent.contains(&peer.url)) {
        if let Some(certificate) = runtime.block_on(platform.certificate_at(&peer.url)) {
            peer.certificate = certificate;
        }
    }
    Ok(findings)
}

/// Shares the explainer with the driver, so that its findings can be read after the run.
#[derive(Clone, Debug)]
struct SharedExplainer(Arc<Mutex<Explainer>>);

impl SharedExplainer {
    fn explainer(&self) -> MutexGuard<'_, Explainer> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Machine for SharedExplainer {
    fn step(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        self.explainer().step(now, input, out);
    }

    fn next_timer(&self) -> Option<(Instant, Timer)> {
        self.explainer().next_timer()
    }
}

fn as_text(findings: &Findings, log: &[String], cli: &CommandLine) -> String {
    let mut lines = findings.lines();
    if !log.is_empty() {
        lines.push("the log would say:".to_owned());
        lines.extend(log.iter().map(|line| format!("  {line}")));
    }
    // The names of members come from the peers.
    let report =
        String::from_utf8_lossy(&escape_controls(lines.join("\n").as_bytes())).into_owned();
    let format = if cli.is_subcommand_flag_set("all-settings") {
        ConfigFormat::Text
    } else if cli.settings.given("migrate-from-etcd").is_some() {
        // A takeover has the settings with which etcd ran.
        return report + "\n";
    } else {
        ConfigFormat::TextWithoutDefaults
    };
    format!("{report}\n\n{}", flags::print_config(&cli.settings, format))
}

fn as_json(findings: &Findings, log: &[String], settings: &Settings) -> String {
    let settings = flags::print_config(settings, ConfigFormat::Json);
    let settings = serde_json::from_str(&settings).unwrap_or(Value::Null);
    let mut all = json!(findings);
    if let Value::Object(all) = &mut all {
        all.insert("log".to_owned(), json!(log));
        all.insert("settings".to_owned(), settings);
    }
    format!("{all:#}\n")
}
