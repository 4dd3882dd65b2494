//! `quorate discovery`: a public discovery service, which stores its tokens in an embedded member
//! or in an external cluster.

use std::process::ExitCode;
use std::time::Duration;

use quorate_core::Config;
use quorate_core::api::discovery_service::{Backend, ServiceConfig};
use quorate_core::base::error::Refusal;
use quorate_core::base::secret::redact;
use quorate_core::config::Settings;
use quorate_core::interface::Exit;
use quorate_shell::{DiscoveryFrontend, DriverOptions, Stopper};
use tokio::runtime::Runtime;
use tracing::info;

use crate::exit::print_exit;
use crate::flags::CommandLine;
use crate::notify::ServiceManager;
use crate::platform::TokioPlatform;
use crate::serve::MemberRunner;
use crate::threads::runtime;
use crate::{fd_limit, signals, start_log};

const DEFAULT_LISTEN_URL: &str = "http://localhost:8087";
const DEFAULT_DATA_DIR: &str = "discovery.quorate";
const DEFAULT_TOKEN_TTL_SECS: u64 = 7 * 24 * 60 * 60;

/// The discovery server. The variants differ in where the tokens are stored.
enum DiscoveryServer {
    /// In a member in this process.
    Embedded(Box<MemberRunner>),
    /// In another cluster.
    External(Box<DiscoveryFrontend<TokioPlatform>>),
}

impl DiscoveryServer {
    fn stopper(&self) -> Stopper {
        match self {
            Self::Embedded(member) => member.stopper(),
            Self::External(frontend) => frontend.stopper(),
        }
    }

    fn run(self, runtime: &Runtime) -> Exit {
        match self {
            Self::Embedded(member) => member.run(),
            Self::External(frontend) => runtime.block_on(frontend.run()),
        }
    }
}

/// Runs the service until it is stopped.
pub(crate) fn run(cli: &CommandLine) -> Result<ExitCode, Refusal> {
    let backend = cli.subcommand_flag("endpoints").map(parse_backend).transpose()?;
    if let (Some(_), Some(dir)) = (&backend, cli.settings.given("data-dir")) {
        return Err(Refusal::new("Set only one of flags -endpoints and -data-dir.")
            .hint(format!("-data-dir is {}; the tokens cannot be kept in two places", dir.text))
            .hint("remove -data-dir to use that cluster, or -endpoints to use a store here"));
    }
    let mut settings = settings(cli);
    crate::serve::probe_host(&mut settings);
    let mut config = Config::validate(settings, TokioPlatform::random())?;
    // This member stays the only one of its cluster, so it needs no peer port.
    config.listen_peer_urls.clear();
    let service_config = service_config(cli, &config)?;
    config.gate.add_own_url(&service_config.public_url);
    let public_url = redact(&service_config.public_url).to_string();
    let runtime = runtime()?;
    start_log(cli)?;
    fd_limit::raise_and_share(&mut config, 1);
    let (service, manager) = match backend {
        None => {
            let dir = &config.data_dir;
            info!(
                event = "discovery_service_starting",
                "starting a discovery service at {public_url} with data directory {dir}"
            );
            crate::memory::log_limit();
            let mut member = MemberRunner::for_discovery(&runtime, &config, service_config)?;
            let manager = member.attach_service_manager();
            (DiscoveryServer::Embedded(Box::new(member)), manager)
        }
        Some(backend) => {
            info!(
                event = "discovery_service_starting",
                "starting a discovery service at {public_url} with its tokens in {backend}"
            );
            config.check_listeners(&[])?;
            let platform = TokioPlatform::new(runtime.handle().clone(), &config, None);
            let resources = config.resources;
            let options = DriverOptions::of(&config);
            let listen = config.listen_client_urls;
            let frontend =
                DiscoveryFrontend::new(platform, listen, options, service_config, backend);
            let mut frontend = frontend.with_resources(resources);
            let manager = ServiceManager::from_environment(None);
            if let Some(manager) = &manager {
                frontend.on_readiness(manager.listener());
            }
            (DiscoveryServer::External(Box::new(frontend)), manager)
        }
    };
    // SIGUSR1 does not record this process's inputs for replay, because they contain the tokens.
    let recorders = Vec::<fn()>::new();
    signals::install(runtime.handle(), vec![service.stopper()], recorders, manager)?;
    Ok(print_exit(&service.run(&runtime)))
}

fn parse_backend(text: &str) -> Result<Backend, Refusal> {
    Backend::parse(text).map_err(|cause| {
        Refusal::new(format!("invalid value for flag -endpoints: {cause}"))
            .hint("use the client URLs of the members: http://[USER:PASSWORD@]HOST:PORT,...")
            .into_syntax_error()
    })
}

/// Returns the settings of the embedded member.
fn settings(cli: &CommandLine) -> Settings {
    let listen = cli.subcommand_flag("listen").unwrap_or(DEFAULT_LISTEN_URL);
    let mut settings = cli.settings.clone();
    if settings.given("data-dir").is_none() {
        settings = settings.flag("data-dir", DEFAULT_DATA_DIR);
    }
    if let Some(file) = cli.subcommand_flag("endpoints-ca-file") {
        settings = settings.flag("discovery-ca-file", file);
    }
    settings
        .flag("name", "discovery")
        .flag("listen-client-urls", listen)
        .flag("advertise-client-urls", listen)
}

fn service_config(cli: &CommandLine, config: &Config) -> Result<ServiceConfig, Refusal> {
    let first = config.listen_client_urls.first().map_or("", |url| url.as_str());
    let url = cli.subcommand_flag("public-url").unwrap_or(first);
    let seconds = match cli.subcommand_flag("token-ttl").map(str::parse) {
        None => DEFAULT_TOKEN_TTL_SECS,
        Some(Ok(seconds)) if seconds > 0 => seconds,
        Some(_) => {
            return Err(Refusal::new("invalid value for flag -token-ttl: not a number of seconds")
                .hint("use at least 1 second; 604800 is a week")
                .into_syntax_error());
        }
    };
    Ok(ServiceConfig {
        public_url: url.trim_end_matches('/').to_owned(),
        token_ttl: Duration::from_secs(seconds),
    })
}
