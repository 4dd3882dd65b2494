//! `quorate discovery`: a public discovery service. Its tokens are in its own store or in a
//! cluster.

use std::process::ExitCode;
use std::time::Duration;

use quorate_core::Config;
use quorate_core::api::tokens::{Backend, Rules};
use quorate_core::base::error::Refusal;
use quorate_core::base::secret::redact;
use quorate_core::config::{Given, Resources, Settings, Source};
use quorate_core::interface::Exit;
use quorate_shell::{Front, Options, Stopper};
use tokio::runtime::Runtime;
use tracing::info;

use crate::ending::{print_exit, refuse};
use crate::flags::Parsed;
use crate::notify::Manager;
use crate::platform::Tokio;
use crate::serve::{Member, runtime};
use crate::{descriptors, signals, start_log};

const LISTEN: &str = "http://localhost:8087";
const DIR: &str = "discovery.quorate";
const TOKEN_TTL_S: u64 = 7 * 24 * 60 * 60;

/// Where the tokens are kept.
enum Service {
    /// In a member in this process.
    Own(Box<Member>),
    /// In another cluster.
    Others(Box<Front<Tokio>>),
}

impl Service {
    fn stopper(&self) -> Stopper {
        match self {
            Self::Own(member) => member.stopper(),
            Self::Others(front) => front.stopper(),
        }
    }

    fn run(self, runtime: &Runtime) -> Exit {
        match self {
            Self::Own(member) => member.run(runtime),
            Self::Others(front) => runtime.block_on(front.run()),
        }
    }
}

pub(crate) fn main(parsed: &Parsed) -> ExitCode {
    match prepare(parsed) {
        Ok((service, runtime)) => print_exit(&service.run(&runtime)),
        Err(refusal) => refuse(&refusal),
    }
}

fn prepare(parsed: &Parsed) -> Result<(Service, Runtime), Refusal> {
    let backend = parsed.own("endpoints").map(backend).transpose()?;
    if let (Some(_), Some(dir)) = (&backend, parsed.settings.given("data-dir")) {
        return Err(Refusal::new("Set only one of flags -endpoints and -data-dir.")
            .hint(format!("-data-dir is {}; the tokens cannot be kept in two places", dir.text))
            .hint("remove -data-dir to use that cluster, or -endpoints to use a store here"));
    }
    let mut settings = settings(parsed);
    crate::serve::look_at_provenance(&mut settings);
    let mut config = Config::validate(settings, Tokio::random())?;
    // This member stays the only one of its cluster, so it needs no peer port.
    config.listen_peer_urls.clear();
    let rules = rules(parsed, &config)?;
    let runtime = runtime()?;
    start_log(parsed)?;
    descriptors::share_out([&mut config]);
    let (service, manager) = match backend {
        None => {
            let dir = &config.data_dir;
            info!("a discovery service at {} with data directory {dir}", redact(&rules.public_url));
            let mut member = Member::service(&runtime, &config, rules);
            let manager = member.tell_manager();
            (Service::Own(Box::new(member)), manager)
        }
        Some(backend) => {
            info!(
                "a discovery service at {} with its tokens in {backend}",
                redact(&rules.public_url)
            );
            config.security.check_listeners(&[], &config.listen_client_urls)?;
            let platform = Tokio::new(runtime.handle().clone(), &config, None);
            let resources = Resources::of(&config);
            let (options, listen) = (Options::of(&config), config.listen_client_urls);
            let front = Front::new(platform, listen, options, rules, backend);
            let mut front = front.with_resources(resources);
            let manager = Manager::from_environment(None);
            manager.iter().for_each(|manager| front.tell(manager.listener()));
            (Service::Others(Box::new(front)), manager)
        }
    };
    // A recording would show the tokens.
    let recorders = Vec::<fn()>::new();
    signals::handle(runtime.handle(), vec![service.stopper()], recorders, manager)
        .map_err(|error| Refusal::new(format!("cannot handle signals: {error}")))?;
    Ok((service, runtime))
}

fn backend(text: &str) -> Result<Backend, Refusal> {
    Backend::parse(text).map_err(|cause| {
        Refusal::new(format!("invalid value for flag -endpoints: {cause}"))
            .hint("use the client URLs of the members: http://[USER:PASSWORD@]HOST:PORT,...")
            .of_syntax()
    })
}

/// The settings of the member that keeps the tokens.
fn settings(parsed: &Parsed) -> Settings {
    let listen = parsed.own("listen").unwrap_or(LISTEN);
    let mut settings = parsed.settings.clone();
    if settings.given("data-dir").is_none() {
        settings.set("data-dir", Given { text: DIR.to_owned(), source: Source::Flag });
    }
    if let Some(file) = parsed.own("endpoints-ca-file") {
        settings = settings.flag("discovery-ca-file", file);
    }
    settings
        .flag("name", "discovery")
        .flag("listen-client-urls", listen)
        .flag("advertise-client-urls", listen)
}

fn rules(parsed: &Parsed, config: &Config) -> Result<Rules, Refusal> {
    let first =
        config.listen_client_urls.first().map(|url| url.as_str().to_owned()).unwrap_or_default();
    let url = parsed.own("public-url").map_or(first, str::to_owned);
    let seconds = match parsed.own("token-ttl").map(str::parse) {
        None => TOKEN_TTL_S,
        Some(Ok(seconds)) if seconds > 0 => seconds,
        Some(_) => {
            return Err(Refusal::new("invalid value for flag -token-ttl: not a number of seconds")
                .hint("use at least 1 second; 604800 is a week")
                .of_syntax());
        }
    };
    Ok(Rules {
        public_url: url.trim_end_matches('/').to_owned(),
        token_ttl: Duration::from_secs(seconds),
    })
}
