//! Runs a member: combines the node, the driver and the platform, and starts the runtime.

use std::process::ExitCode;
use std::sync::Arc;

use quorate_core::Node;
use quorate_core::api::discovery_service::ServiceConfig;
use quorate_core::base::error::Refusal;
use quorate_core::base::note::Readiness;
use quorate_core::config::environment_proxy::EnvironmentProxy;
use quorate_core::config::image_volume::{IMAGE_VOLUME_VARIABLE, check_image_volume};
use quorate_core::config::root_password::load_root_password;
use quorate_core::config::{Config, RecordingConfig, Settings, grpc_proxy, host};
use quorate_core::interface::{Exit, PanicCause};
use quorate_core::node::panic_restart::PanicRemedy;
use quorate_core::node::succession::{AfterExit, Succession};
use quorate_shell::{Driver, DriverOptions, Platform as _, ReadinessListener, Stopper};
use tokio::runtime::{Builder, Runtime};
use tracing::{Instrument as _, Span, info, warn};

use crate::exit::print_exit;
use crate::flags::{self, Command, CommandLine, ConfigFormat};
use crate::host::LocalHost;
use crate::jwt_keys::JwtKeys;
use crate::logging::AuditWriter;
use crate::notify::ServiceManager;
use crate::platform::{EndpointTls, TokioPlatform, resolve_wal_dir};
use crate::recording::{RecordedNode, RecordingToggle};
use crate::{console, fd_limit, memory, mmap, panics, repair, signals, start_log, threads};

/// How many tasks run on the loop's thread before it polls the sockets again.
const LOOP_EVENT_INTERVAL: u32 = 8;

/// One member in this process.
pub(crate) struct MemberRunner {
    driver: Driver<TokioPlatform, RecordedNode>,
    recording: RecordingToggle,
    /// Runs the event loop and the peer links, on the thread that calls [`Self::run`].
    runtime: Runtime,
    span: Option<Span>,
}

/// Runs one member, for `quorate` without a subcommand and for `quorate join`.
pub(crate) fn run(mut cli: CommandLine) -> Result<ExitCode, Refusal> {
    let runtime = threads::runtime()?;
    probe_host(&mut cli.settings);
    let mut config = config(&cli)?;
    start_log(&cli)?;
    fd_limit::raise_and_share(&mut config, 1);
    mmap::lock_up_to(cli.settings.lockable_bytes());
    info!(
        event = "process_starting",
        "quorate {} with data directory {}",
        env!("CARGO_PKG_VERSION"),
        config.data_dir
    );
    memory::log_limit();
    let command_line = flags::command_line(&cli.settings);
    let recording = cli.settings.recording();
    let mut member = MemberRunner::new(&runtime, &config, command_line, &recording, None)?;
    let audit = AuditWriter::start(&cli.settings)?;
    member.own_process(audit.as_ref());
    let manager = member.attach_service_manager();
    if cli.command == Command::Join {
        member.on_readiness(Box::new(|readiness, _| {
            if readiness == Readiness::Serves {
                // The status page must not query other members with the operator's certificate.
                EndpointTls::uninstall();
            }
        }));
    }
    let recorders = vec![member.recording_toggle()];
    signals::install(runtime.handle(), vec![member.stopper()], recorders, manager)?;
    let effective = member.driver.effective_config();
    let exit = member.run();
    let config = effective.get();
    Ok(print_exit(&run_successors(&runtime, config, &cli.settings, audit.as_ref(), exit)?))
}

/// Runs the nodes that follow the first one, which has halted with `exit`. Returns the last exit.
fn run_successors(
    runtime: &Runtime,
    first: Config,
    settings: &Settings,
    audit: Option<&AuditWriter>,
    mut exit: Exit,
) -> Result<Exit, Refusal> {
    let mut nodes = Succession::new(first);
    loop {
        let entropy = TokioPlatform::random();
        let config = match nodes.after_exit(exit.clone(), signals::is_stopping(), entropy) {
            AfterExit::Successor(config) => config,
            AfterExit::End(last) => return Ok(last),
        };
        if let Exit::Refused(damage, _) = &exit {
            warn!(
                event = "awaiting_replacement",
                "{}; -auto-join replaces this member once a quorum runs without it", damage.message
            );
        }
        let command_line = flags::command_line(settings);
        let mut member =
            MemberRunner::new(runtime, &config, command_line, &settings.recording(), None)?;
        member.own_process(audit);
        let manager = member.attach_service_manager();
        let recorders = vec![member.recording_toggle()];
        signals::install(runtime.handle(), vec![member.stopper()], recorders, manager)?;
        // A signal may have come since the decision, and gone to the previous node.
        if signals::is_stopping() {
            return Ok(exit);
        }
        exit = member.run();
    }
}

/// Validates the settings of a member.
///
/// # Errors
/// A setting is malformed, or contradicts another.
pub(crate) fn config(cli: &CommandLine) -> Result<Config, Refusal> {
    if cli.command == Command::GrpcProxy {
        let given = |flag: &str| cli.subcommand_flag(flag);
        return grpc_proxy::config(cli.settings.clone(), given, TokioPlatform::random());
    }
    let config = member_config(&cli.settings)?;
    if let Ok(volume) = std::env::var(IMAGE_VOLUME_VARIABLE) {
        let working_dir = std::env::current_dir().unwrap_or_default();
        check_image_volume(&cli.settings, &volume, &working_dir.to_string_lossy(), &LocalHost)?;
    }
    if !cli.joins() {
        return Ok(config);
    }
    let endpoints = cli.subcommand_flag("endpoints").unwrap_or_default();
    let config = config.joining(endpoints, cli.is_subcommand_flag_set("replace"))?;
    match cli.subcommand_flag("user").filter(|user| !user.is_empty()) {
        Some(user) => config.joining_as(user),
        None => Ok(config),
    }
}

/// Validates the flags of a member, and reads the files that they name.
pub(crate) fn member_config(settings: &Settings) -> Result<Config, Refusal> {
    let mut config = Config::validate(settings.clone(), TokioPlatform::random())?;
    resolve_wal_dir(&mut config);
    let read = |path: &str| std::fs::read(path).map_err(|error| error.to_string());
    load_root_password(&mut config, settings, read, TokioPlatform::random())?;
    config.environment_proxy = environment_proxy();
    Ok(config)
}

/// Reads the HTTP proxy variables as Go does.
fn environment_proxy() -> EnvironmentProxy {
    let value = |name: &str| {
        let given = [name.to_owned(), name.to_lowercase()].map(|name| std::env::var(name).ok());
        given.into_iter().flatten().find(|value| !value.is_empty()).unwrap_or_default()
    };
    let [http, https, except] = ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"].map(value);
    EnvironmentProxy { http, https, except }
}

/// `quorate -print-config`: prints the effective settings, then any error that startup would hit.
pub(crate) fn print_config(cli: &CommandLine, format: ConfigFormat) -> Result<ExitCode, Refusal> {
    let settings = locate_data(cli.settings.clone());
    let status = console::text(&flags::print_config(&settings, format));
    let config = Config::validate(settings, [0; 32])?;
    // Errors in the bootstrap flags matter only at the first start, on an empty data directory.
    config.bootstrap().map_err(|refusal| refusal.hint("a member that has data ignores this"))?;
    Ok(status)
}

/// Adds facts about the host to the settings: the memory and disk size, and other directories in
/// which the user may expect the member's data.
pub(crate) fn probe_host(settings: &mut Settings) {
    host::probe_host(settings, &LocalHost);
}

/// Chooses between the default data directories, and detects the layout.
pub(crate) fn locate_data(mut settings: Settings) -> Settings {
    host::locate_data(&mut settings, &LocalHost);
    settings
}

impl MemberRunner {
    /// Creates a member without starting it. `span` marks its log lines. `command_line` is its
    /// redacted command line, which clients may see.
    pub(crate) fn new(
        runtime: &Runtime,
        config: &Config,
        command_line: Vec<String>,
        recording: &RecordingConfig,
        span: Option<Span>,
    ) -> Result<Self, Refusal> {
        let platform = TokioPlatform::new(runtime.handle().clone(), config, span.clone());
        let add_signer = load_signer(config)?;
        let customize =
            |options| DriverOptions { command_line: command_line.into(), ..add_signer(options) };
        Self::build(config, platform, customize, recording, span)
    }

    /// Creates the embedded member of a public discovery service.
    pub(crate) fn for_discovery(
        runtime: &Runtime,
        config: &Config,
        service: ServiceConfig,
    ) -> Result<Self, Refusal> {
        let platform = TokioPlatform::new(runtime.handle().clone(), config, None);
        let customize = |options| DriverOptions { tokens: Some(Arc::new(service)), ..options };
        Self::build(config, platform, customize, &RecordingConfig::default(), None)
    }

    fn build(
        config: &Config,
        platform: TokioPlatform,
        customize: impl FnOnce(DriverOptions) -> DriverOptions,
        recording: &RecordingConfig,
        span: Option<Span>,
    ) -> Result<Self, Refusal> {
        let runtime = threads::build(
            Builder::new_current_thread()
                .enable_all()
                .event_interval(LOOP_EVENT_INTERVAL)
                .global_queue_interval(LOOP_EVENT_INTERVAL),
        )?;
        let platform = platform.with_loop_runtime(runtime.handle().clone());
        let node = Node::new(config.clone(), platform.entropy(), platform.now());
        let recorded = RecordedNode::new(node, config, recording);
        let recording = recorded.toggle();
        let driver = Driver::from_config(platform, recorded, config, customize);
        Ok(Self { driver, recording, runtime, span })
    }

    /// Gives this member the repairs and the audit log of the process.
    fn own_process(&mut self, audit: Option<&AuditWriter>) {
        repair::enable(self.driver.damage_reporter());
        self.audit_to(audit);
    }

    /// Sends this member's audit lines to `audit`, if there is one.
    pub(crate) fn audit_to(&mut self, audit: Option<&AuditWriter>) {
        if let Some(audit) = audit {
            self.driver.audit_to(Arc::clone(&audit.queue));
        }
    }

    /// Returns a function that turns this member's recording on or off.
    pub(crate) fn recording_toggle(&self) -> impl Fn() + Send + Sync + 'static {
        let recording = self.recording.clone();
        let probe = self.driver.liveness_probe();
        move || {
            recording.toggle();
            // An idle driver loop would not notice the change until its next input.
            probe.wake();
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
    pub(crate) fn attach_service_manager(&mut self) -> Option<ServiceManager> {
        let manager = ServiceManager::from_environment(Some(self.driver.liveness_probe()))?;
        let reporter = manager.clone();
        self.driver.on_service_status(Box::new(move |status| reporter.report(status)));
        Some(manager)
    }

    /// Runs the member until it exits.
    pub(crate) fn run(self) -> Exit {
        let span = self.span.unwrap_or_else(Span::none);
        let exit = self.runtime.block_on(self.runtime.spawn(self.driver.run().instrument(span)));
        // A name lookup may still block one of its threads.
        self.runtime.shutdown_background();
        exit.unwrap_or_else(|error| {
            match PanicRemedy::of(&PanicCause::of(&*error.into_panic()), repair::has_loaded()) {
                PanicRemedy::Restart(value) => repair::restart(&value.to_string()),
                PanicRemedy::ExitForDamage(value) => repair::exit(&value.to_string()),
                PanicRemedy::ExitForBug => panics::exit_for_bug(),
            }
        })
    }
}

/// Loads the JWT keys, if any. Returns a function that adds them to the driver's options.
///
/// # Errors
/// The keys for signed tokens cannot be used.
pub(crate) fn load_signer(
    config: &Config,
) -> Result<impl FnOnce(DriverOptions) -> DriverOptions + use<>, Refusal> {
    let keys = config.signed_tokens.as_ref().map(JwtKeys::load).transpose()?;
    Ok(|options: DriverOptions| match keys {
        Some(keys) => options.signing(Arc::new(keys)),
        None => options,
    })
}
