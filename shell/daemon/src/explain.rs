//! `quorate explain`: a dry run of a member's startup.
//!
//! `quorate_core::tools::explain` runs the startup read-only. This module drives it and prints the
//! findings.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::base::error::Refusal;
use quorate_core::base::escape::escape_controls;
use quorate_core::base::note::Note;
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::config::Settings;
use quorate_core::interface::{Input, Output};
use quorate_core::tools::explain::{Explainer, Findings};
use quorate_shell::{Driver, Platform as _, StateMachine};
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
    let findings = dry_run(&mut cli).unwrap_or_else(Findings::refused);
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

/// Runs the startup without side effects, and adds the flags that it resumes to the settings.
///
/// # Errors
/// The settings are invalid.
fn dry_run(cli: &mut CommandLine) -> Result<Findings, Refusal> {
    cli.settings_refusal.take().map_or(Ok(()), Err)?;
    let config = serve::config(cli)?;
    let runtime = threads::runtime()?;
    let add_signer = serve::load_signer(&config)?;
    let platform = TokioPlatform::new(runtime.handle().clone(), &config, None);
    let mut explainer = Explainer::new(config.clone(), TokioPlatform::random(), platform.now());
    let database = File::open(Path::new(&config.data_dir).join("member/snap/db"));
    if database.is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))) {
        explainer.assume_etcd_stops();
    } else if platform.is_data_dir_locked() {
        explainer.assume_member_stops();
    }
    let platform = platform.dry_run(explainer.ignores_busy_ports());
    let run = DryRun { explainer, platform: platform.clone(), resumed_flags: Vec::new() };
    let shared = SharedExplainer(Arc::new(Mutex::new(run)));
    let driver = Driver::from_config(platform.clone(), shared.clone(), &config, add_signer);
    runtime.block_on(driver.run());
    let DryRun { explainer, resumed_flags, .. } = &*shared.lock();
    for (flag, value) in resumed_flags {
        cli.settings = cli.settings.clone().flag(flag, value);
    }
    let silent = explainer.silent_peers();
    let mut findings = explainer.findings().clone();
    // A silent peer would only cost another timeout.
    for peer in findings.peers.iter_mut().filter(|peer| !silent.contains(&peer.url)) {
        if let Some(certificate) = runtime.block_on(platform.certificate_at(&peer.url)) {
            peer.certificate = certificate;
        }
    }
    Ok(findings)
}

struct DryRun {
    explainer: Explainer,
    platform: TokioPlatform,
    /// The bootstrap flags that the start takes from its directory.
    resumed_flags: Vec<(String, String)>,
}

/// Shares the explainer with the driver, so that its findings can be read after the run.
#[derive(Clone)]
struct SharedExplainer(Arc<Mutex<DryRun>>);

impl SharedExplainer {
    fn lock(&self) -> MutexGuard<'_, DryRun> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StateMachine for SharedExplainer {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let mut run = self.lock();
        let has_shared_ca = run.platform.has_shared_ca();
        run.explainer.set_shared_ca(has_shared_ca);
        run.explainer.handle(now, input, out);
        for output in out {
            if let Output::Note(Note::BootstrapResumed { flags }) = output {
                run.resumed_flags.clone_from(flags);
            }
        }
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.lock().explainer.deadline()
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
