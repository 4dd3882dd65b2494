//! Runs members.

use std::panic::resume_unwind;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread;

use quorate_core::Node;
use quorate_core::api::tokens::Rules;
use quorate_core::base::error::Refusal;
use quorate_core::config::environment_proxy::EnvironmentProxy;
use quorate_core::config::{Config, Recording, Resources, Settings};
use quorate_core::interface::Exit;
use quorate_core::storage::disk_state::ROOT;
use quorate_core::storage::provenance::Provenance;
use quorate_shell::{Driver, Files as _, Options, Platform as _, ReadinessListener, Stopper};
use rustix::fs::statvfs;
use tokio::runtime::{Builder, Runtime};
use tracing::{Instrument as _, Span, info};

use crate::ending::{print_exit, refuse};
use crate::flags::{self, Command, Parsed};
use crate::new_dir::nearest_dir;
use crate::notify::Manager;
use crate::platform::{DataDir, Tokio, settle_wal_dir};
use crate::recording::{Recorded, Switch};
use crate::signing::Keys;
use crate::{descriptors, memory, say, signals, start_log};

/// One member in this process.
pub(crate) struct Member {
    driver: Driver<Tokio, Recorded>,
    recording: Switch,
    span: Option<Span>,
}

/// `quorate` without a subcommand, or `quorate join`: one member.
pub(crate) fn main(mut parsed: Parsed) -> ExitCode {
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(refusal) => return refuse(&refusal),
    };
    look_around(&mut parsed.settings);
    let mut config = match config(&parsed) {
        Ok(config) => config,
        Err(refusal) => return refuse(&refusal),
    };
    if let Err(refusal) = start_log(&parsed) {
        return refuse(&refusal);
    }
    descriptors::share_out([&mut config]);
    info!("quorate {} with data directory {}", env!("CARGO_PKG_VERSION"), config.data_dir);
    let command_line = flags::command_line(&parsed.settings);
    let recording = parsed.settings.recording();
    let mut member = match Member::new(&runtime, &config, command_line, &recording, None) {
        Ok(member) => member,
        Err(refusal) => return refuse(&refusal),
    };
    let manager = member.tell_manager();
    let recorders = vec![member.recorder()];
    let stoppers = vec![member.stopper()];
    if let Err(error) = signals::handle(runtime.handle(), stoppers, recorders, manager) {
        return refuse(&Refusal::new(format!("cannot handle signals: {error}")));
    }
    print_exit(&member.run(&runtime))
}

/// The settings of a member.
///
/// # Errors
/// A setting is malformed, or contradicts another.
pub(crate) fn config(parsed: &Parsed) -> Result<Config, Refusal> {
    let mut config = Config::validate(parsed.settings.clone(), Tokio::random())?;
    settle_wal_dir(&mut config);
    config.environment_proxy = environment_proxy();
    match parsed.command {
        Command::Join => {
            let endpoints = parsed.own("endpoints").unwrap_or_default();
            config.joining(endpoints, parsed.own_is_set("replace"))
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
pub(crate) fn print_config(parsed: &Parsed, json: bool) -> ExitCode {
    let printed = say::text(&flags::print_config(&parsed.settings, json));
    let of_first_start = |refusal: Refusal| refusal.hint("a member that has data ignores this");
    let judged = Config::validate(parsed.settings.clone(), [0; 32])
        .and_then(|config| config.bootstrap().map_err(of_first_start));
    match judged {
        Ok(_) => printed,
        Err(refusal) => refuse(&refusal),
    }
}

/// Notes the size of the memory and the disk, and directories that the user may have meant: etcd's
/// data where this member would start without any, or a name that contains copied characters.
pub(crate) fn look_around(settings: &mut Settings) {
    if let Some(bytes) = memory::usable() {
        settings.memory_found(bytes);
    }
    if !memory::limits_mappings()
        && let Ok(disk) = statvfs(nearest_dir(Path::new(&settings.data_dir())))
    {
        settings.disk_found(disk.f_blocks.saturating_mul(disk.f_frsize));
    }
    look_at_provenance(settings);
    if let Some(dir) = settings.etcd_dir().filter(|dir| Path::new(dir).is_dir()) {
        settings.etcd_dir_found(dir);
    }
    if let Some(dir) = settings.literal_dir().filter(|dir| Path::new(dir).is_dir()) {
        settings.literal_dir_found(dir);
    }
}

/// Notes what created the data directory. The start itself reports one that cannot be read.
pub(crate) fn look_at_provenance(settings: &mut Settings) {
    if let Ok(entries) = DataDir::new(settings.data_dir().into()).list(ROOT) {
        settings.provenance_found(Provenance::of(&entries));
    }
}

impl Member {
    /// Creates a member without starting it. `span` marks its log lines. `command_line` is the form
    /// of its command line that it may show.
    pub(crate) fn new(
        runtime: &Runtime,
        config: &Config,
        command_line: Vec<String>,
        recording: &Recording,
        span: Option<Span>,
    ) -> Result<Self, Refusal> {
        let platform = Tokio::new(runtime.handle().clone(), config, span.clone());
        let options = Options { command_line: command_line.into(), ..options(config)? };
        Ok(Self::with(config, platform, options, recording, span))
    }

    /// A public discovery service with these rules and its own store.
    pub(crate) fn service(runtime: &Runtime, config: &Config, rules: Rules) -> Self {
        let platform = Tokio::new(runtime.handle().clone(), config, None);
        let options = Options { tokens: Some(Arc::new(rules)), ..Options::of(config) };
        Self::with(config, platform, options, &Recording::default(), None)
    }

    fn with(
        config: &Config,
        platform: Tokio,
        options: Options,
        recording: &Recording,
        span: Option<Span>,
    ) -> Self {
        let node = Node::new(config.clone(), platform.entropy(), platform.now());
        let recorded = Recorded::new(node, config, recording);
        let recording = recorded.switch();
        let driver = Driver::new(platform, recorded, options).exposing(config.exposure());
        let driver = driver.with_resources(Resources::of(config));
        Self { driver, recording, span }
    }

    /// Starts or ends the recording of this member when it is called.
    pub(crate) fn recorder(&self) -> impl Fn() + Send + 'static {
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
    pub(crate) fn tell(&mut self, listener: ReadinessListener) {
        self.driver.tell(listener);
    }

    /// Reports the state of this member to the service manager, if there is one.
    pub(crate) fn tell_manager(&mut self) -> Option<Manager> {
        let manager = Manager::from_environment(Some(self.driver.pulse()))?;
        self.driver.tell(manager.listener());
        Some(manager)
    }

    /// Runs the member until it halts. Its loop runs beside its connections, so that a request wakes
    /// no other thread.
    pub(crate) fn run(self, runtime: &Runtime) -> Exit {
        let span = self.span.unwrap_or_else(Span::none);
        let running = runtime.spawn(self.driver.run().instrument(span));
        match runtime.block_on(running) {
            Ok(exit) => exit,
            Err(error) => resume_unwind(error.into_panic()),
        }
    }
}

/// The options of the driver.
///
/// # Errors
/// The keys for signed tokens cannot be used.
pub(crate) fn options(config: &Config) -> Result<Options, Refusal> {
    let options = Options::of(config);
    match &config.signed_tokens {
        Some(tokens) => Ok(options.signing(Arc::new(Keys::load(tokens)?))),
        None => Ok(options),
    }
}

/// Runs several members until all have ended. The first that ends stops the others. Returns the exits in the order of the members.
pub(crate) fn run_all(runtime: &Arc<Runtime>, members: Vec<Member>) -> Vec<Exit> {
    let stoppers: Vec<Stopper> = members.iter().map(Member::stopper).collect();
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
    let defect = || Exit::Fault(Refusal::new("a member ended because of a bug"));
    threads.into_iter().map(|thread| thread.join().unwrap_or_else(|_| defect())).collect()
}

/// Starts the threads that serve connections.
pub(crate) fn runtime() -> Result<Runtime, Refusal> {
    Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Refusal::new(format!("cannot start the runtime: {error}")))
}
