//! Runs members.

use std::panic::resume_unwind;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread;

use quorate_core::Node;
use quorate_core::api::discovery_service::ServiceConfig;
use quorate_core::base::error::Refusal;
use quorate_core::config::environment_proxy::EnvironmentProxy;
use quorate_core::config::{Config, RecordingConfig, Resources, Settings};
use quorate_core::interface::Exit;
use quorate_core::storage::disk_state::ROOT;
use quorate_core::storage::provenance::Provenance;
use quorate_shell::{
    Driver, DriverOptions, FileOps as _, Platform as _, ReadinessListener, Stopper,
};
use rustix::fs::statvfs;
use tokio::runtime::{Builder, Runtime};
use tracing::{Instrument as _, Span, info};

use crate::exit::{print_exit, refuse};
use crate::flags::{self, Command, CommandLine};
use crate::jwt_keys::JwtKeys;
use crate::new_dir::nearest_dir;
use crate::notify::ServiceManager;
use crate::platform::{DataDir, TokioPlatform, resolve_wal_dir};
use crate::recording::{RecordedNode, RecordingToggle};
use crate::{console, fd_limit, memory, signals, start_log};

/// One member in this process.
pub(crate) struct MemberRunner {
    driver: Driver<TokioPlatform, RecordedNode>,
    recording: RecordingToggle,
    span: Option<Span>,
}

/// `quorate` without a subcommand, or `quorate join`: one member.
pub(crate) fn main(mut parsed: CommandLine) -> ExitCode {
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(refusal) => return refuse(&refusal),
    };
    probe_host(&mut parsed.settings);
    let mut config = match config(&parsed) {
        Ok(config) => config,
        Err(refusal) => return refuse(&refusal),
    };
    if let Err(refusal) = start_log(&parsed) {
        return refuse(&refusal);
    }
    fd_limit::distribute([&mut config]);
    info!("quorate {} with data directory {}", env!("CARGO_PKG_VERSION"), config.data_dir);
    let command_line = flags::command_line(&parsed.settings);
    let recording = parsed.settings.recording();
    let mut member = match MemberRunner::new(&runtime, &config, command_line, &recording, None) {
        Ok(member) => member,
        Err(refusal) => return refuse(&refusal),
    };
    let manager = member.notify_manager();
    let recorders = vec![member.recording_toggle()];
    let stoppers = vec![member.stopper()];
    if let Err(error) = signals::install(runtime.handle(), stoppers, recorders, manager) {
        return refuse(&Refusal::new(format!("cannot handle signals: {error}")));
    }
    print_exit(&member.run(&runtime))
}

/// The settings of a member.
///
/// # Errors
/// A setting is malformed, or contradicts another.
pub(crate) fn config(parsed: &CommandLine) -> Result<Config, Refusal> {
    let mut config = Config::validate(parsed.settings.clone(), TokioPlatform::random())?;
    resolve_wal_dir(&mut config);
    config.environment_proxy = environment_proxy();
    match parsed.command {
        Command::Join => {
            let endpoints = parsed.local("endpoints").unwrap_or_default();
            config.joining(endpoints, parsed.is_local_set("replace"))
        }
        _ => Ok(config),
    }
}

/// The variables that tell programs written in Go which HTTP proxy to use.
fn environment_proxy() -> EnvironmentProxy {
    let value = |name: &str| {
        let given = [name.to_owned(), name.to_lowercase()].map(|name| std::env::var(name).ok());
        given.into_iter().flatten().find(|value| !value.is_empty()).unwrap_or_default()
    };
    let [http, https, except] = ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"].map(value);
    EnvironmentProxy { http, https, except }
}

/// `quorate -print-config`: prints the effective settings, and the error that a start would report.
pub(crate) fn print_config(parsed: &CommandLine, json: bool) -> ExitCode {
    let printed = console::text(&flags::print_config(&parsed.settings, json));
    let add_hint = |refusal: Refusal| refusal.hint("a member that has data ignores this");
    let checked = Config::validate(parsed.settings.clone(), [0; 32])
        .and_then(|config| config.bootstrap().map_err(add_hint));
    match checked {
        Ok(_) => printed,
        Err(refusal) => refuse(&refusal),
    }
}

/// Notes the size of the memory and the disk, and directories that the user may have meant: etcd's
/// data where this member would start without any, or a name that contains copied characters.
pub(crate) fn probe_host(settings: &mut Settings) {
    if let Some(bytes) = memory::limit() {
        settings.memory_found(bytes);
    }
    if !memory::is_address_space_limited()
        && let Ok(disk) = statvfs(nearest_dir(Path::new(&settings.data_dir())))
    {
        settings.disk_found(disk.f_blocks.saturating_mul(disk.f_frsize));
    }
    probe_provenance(settings);
    if let Some(dir) = settings.etcd_dir().filter(|dir| Path::new(dir).is_dir()) {
        settings.etcd_dir_found(dir);
    }
    if let Some(dir) = settings.literal_dir().filter(|dir| Path::new(dir).is_dir()) {
        settings.literal_dir_found(dir);
    }
}

/// Notes what created the data directory. The start itself reports one that cannot be read.
pub(crate) fn probe_provenance(settings: &mut Settings) {
    if let Ok(entries) = DataDir::new(settings.data_dir().into()).list(ROOT) {
        settings.provenance_found(Provenance::of(&entries));
    }
}

impl MemberRunner {
    /// Creates a member without starting it. `span` marks its log lines. `command_line` is the form
    /// of its command line that it may show.
    pub(crate) fn new(
        runtime: &Runtime,
        config: &Config,
        command_line: Vec<String>,
        recording: &RecordingConfig,
        span: Option<Span>,
    ) -> Result<Self, Refusal> {
        let platform = TokioPlatform::new(runtime.handle().clone(), config, span.clone());
        let options = DriverOptions { command_line: command_line.into(), ..options(config)? };
        Ok(Self::build(config, platform, options, recording, span))
    }

    /// A public discovery service with these rules and its own store.
    pub(crate) fn for_discovery(runtime: &Runtime, config: &Config, rules: ServiceConfig) -> Self {
        let platform = TokioPlatform::new(runtime.handle().clone(), config, None);
        let options = DriverOptions { tokens: Some(Arc::new(rules)), ..DriverOptions::of(config) };
        Self::build(config, platform, options, &RecordingConfig::default(), None)
    }

    fn build(
        config: &Config,
        platform: TokioPlatform,
        options: DriverOptions,
        recording: &RecordingConfig,
        span: Option<Span>,
    ) -> Self {
        let node = Node::new(config.clone(), platform.entropy(), platform.now());
        let recorded = RecordedNode::new(node, config, recording);
        let recording = recorded.switch();
        let driver = Driver::new(platform, recorded, options).exposing(config.exposure());
        let driver = driver.with_resources(Resources::of(config));
        Self { driver, recording, span }
    }

    /// Starts or ends the recording of this member when it is called.
    pub(crate) fn recording_toggle(&self) -> impl Fn() + Send + 'static {
        let (recording, pulse) = (self.recording.clone(), self.driver.pulse());
        move || {
            recording.toggle();
            // The member may have nothing else to do.
            pulse.wake();
        }
    }

    pub(crate) fn stopper(&self) -> Stopper {
        self.driver.stopper()
    }

    /// Reports the state of this member to `listener`.
    pub(crate) fn on_readiness(&mut self, listener: ReadinessListener) {
        self.driver.on_readiness(listener);
    }

    /// Reports the state of this member to the service manager, if there is one.
    pub(crate) fn notify_manager(&mut self) -> Option<ServiceManager> {
        let manager = ServiceManager::from_environment(Some(self.driver.pulse()))?;
        self.driver.on_readiness(manager.listener());
        Some(manager)
    }

    /// Runs the member until it halts. Its loop runs beside its connections, so that a request wakes
    /// no other thread.
    pub(crate) fn run(self, runtime: &Runtime) -> Exit {
        let span = self.span.unwrap_or_else(Span::none);
        let task = runtime.spawn(self.driver.run().instrument(span));
        match runtime.block_on(task) {
            Ok(exit) => exit,
            Err(error) => resume_unwind(error.into_panic()),
        }
    }
}

/// The options of the driver.
///
/// # Errors
/// The keys for signed tokens cannot be used.
pub(crate) fn options(config: &Config) -> Result<DriverOptions, Refusal> {
    let options = DriverOptions::of(config);
    match &config.signed_tokens {
        Some(tokens) => Ok(options.signing(Arc::new(JwtKeys::load(tokens)?))),
        None => Ok(options),
    }
}

/// Runs several members until all have ended. The first that ends stops the others. Returns the exits in the order of the members.
pub(crate) fn run_all(runtime: &Arc<Runtime>, members: Vec<MemberRunner>) -> Vec<Exit> {
    let stoppers: Vec<Stopper> = members.iter().map(MemberRunner::stopper).collect();
    let threads: Vec<_> = members
        .into_iter()
        .map(|member| {
            let (runtime, stoppers) = (Arc::clone(runtime), stoppers.clone());
            thread::spawn(move || {
                let exit = member.run(&runtime);
                stoppers.iter().for_each(Stopper::stop);
                exit
            })
        })
        .collect();
    let fault = || Exit::Fault(Refusal::new("a member ended because of a bug"));
    threads.into_iter().map(|thread| thread.join().unwrap_or_else(|_| fault())).collect()
}

/// Starts the threads that serve connections.
pub(crate) fn runtime() -> Result<Runtime, Refusal> {
    Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Refusal::new(format!("cannot start the runtime: {error}")))
}
