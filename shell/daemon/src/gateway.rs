//! `quorate gateway start`: a TCP relay in front of a cluster, with the flags of etcd's.

use std::process::ExitCode;

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::config::gateway::GatewayConfig;
use quorate_shell::Gateway;

use crate::exit::print_exit;
use crate::flags::CommandLine;
use crate::notify::ServiceManager;
use crate::platform::TokioPlatform;
use crate::threads::runtime;
use crate::{fd_limit, signals, start_log};

/// Runs the gateway until it is stopped.
pub(crate) fn run(cli: &CommandLine) -> Result<ExitCode, Refusal> {
    let gateway = GatewayConfig::parse(|flag| cli.subcommand_flag(flag))?;
    // The platform takes its resolver, CAs and limits from the settings of a member.
    let mut settings = cli.settings.clone();
    if let Some(file) = &gateway.ca_file {
        settings = settings.flag("discovery-ca-file", file);
    }
    let mut config = Config::validate(settings, TokioPlatform::random())?;
    let runtime = runtime()?;
    start_log(cli)?;
    fd_limit::raise_for_gateway(&mut config.limits);
    let platform = TokioPlatform::new(runtime.handle().clone(), &config, None);
    let mut gateway = Gateway::new(platform, gateway, config.limits.forwarded);
    let manager = ServiceManager::from_environment(None);
    if let Some(manager) = &manager {
        gateway.on_readiness(manager.listener());
    }
    signals::install(runtime.handle(), vec![gateway.stopper()], Vec::<fn()>::new(), manager)?;
    Ok(print_exit(&runtime.block_on(gateway.run())))
}
