//! `quorate dev`: an [embedded](crate::embed) cluster of three members, on fixed ports.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::Config;
use quorate_core::base::command_line::quote;
use quorate_core::base::error::Refusal;
use quorate_core::interface::{Exit, StopCause};

use crate::embed::{Cluster, ClusterBuilder, MemberPorts};
use crate::exit::print_exit;
use crate::flags::CommandLine;
use crate::{console, signals, start_log};

const PORTS: [MemberPorts; 3] =
    [MemberPorts::new(2379, 2380), MemberPorts::new(22379, 22380), MemberPorts::new(32379, 32380)];

const DEFAULT_DIR: &str = "quorate-dev";

/// Runs the cluster until it is stopped or a member fails.
pub(crate) fn run(mut cli: CommandLine) -> Result<ExitCode, Refusal> {
    // The routine lines of three members would bury the banner.
    let is_log_configured = ["log-level", "log-outputs", "log-output", "log-format"]
        .iter()
        .any(|flag| cli.settings.given(flag).is_some());
    if !is_log_configured {
        cli.settings = cli.settings.flag("log-level", "warn");
    }
    // The members do not get the flags for the log, so they would not report a wrong value.
    Config::validate(cli.settings.clone(), [0; 32])?;
    start_log(&cli)?;
    check_ports()?;
    let dir = cli.subcommand_flag("dir").unwrap_or(DEFAULT_DIR);
    let builder = ClusterBuilder::persistent(dir, &PORTS).start_timeout(Duration::MAX);
    let cluster = builder.spawn().map_err(|error| error.0)?;
    let stoppers = cluster.threads().map(|thread| thread.stopper.clone());
    let recorders = cluster.threads().map(|thread| {
        let toggle = Arc::clone(&thread.toggle_recording);
        move || toggle()
    });
    signals::install(cluster.workers(), stoppers.collect(), recorders.collect(), None)?;
    // If a member has exited instead, its exit is reported below.
    if cluster.wait_until_serving(&[0, 1, 2]).is_ok() {
        print_welcome(&cluster);
    }
    // A failing member stops the rest, so only the worst exit is reported.
    let exits = cluster.wait_for_exit();
    if let Some(removed) = exits.iter().position(|exit| *exit == Exit::Stopped(StopCause::Removed))
    {
        // The log would not show the reason at its default level.
        console::refusal(
            &Refusal::new(format!(
                "dev{} was removed, and quorate dev needs all its members",
                removed + 1
            ))
            .hint(format!("to start over with an empty cluster, delete {dir}")),
        );
    }
    Ok(exits.iter().rev().max_by_key(|exit| exit.code()).map_or(ExitCode::SUCCESS, print_exit))
}

/// A member would report a busy port too, but its hints name flags that this command does not have.
fn check_ports() -> Result<(), Refusal> {
    let ports = PORTS.iter().flat_map(|ports| [ports.client, ports.peer]);
    let mut addresses = ports.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let is_busy = |address: &SocketAddr| {
        TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
    };
    let Some(address) = addresses.find(is_busy) else { return Ok(()) };
    Err(Refusal::new(format!("listen tcp {address}: bind: address already in use"))
        .hint("quorate dev has fixed ports: stop the etcd or the other Quorate that uses this one"))
}

fn print_welcome(cluster: &Cluster) {
    console::line(format_args!(
        "A cluster of three members is running, with its data in {}:",
        cluster.dir().display()
    ));
    for (number, endpoint) in (1..).zip(cluster.endpoints()) {
        console::line(format_args!("  dev{number}  {endpoint}"));
    }
    let [first, second] = [0, 1].map(|member| format!("127.0.0.1:{}", PORTS[member].client));
    console::line(format_args!("Status page: http://{first}/"));
    // After `cargo run`, the binary is not on the path.
    let binary = crate::arguments::original().next().unwrap_or_default();
    let binary = quote(&binary.to_string_lossy());
    console::line("Try this in another terminal; etcdctl works too:");
    console::line(format_args!("  {binary} put greeting hello"));
    console::line(format_args!("  {binary} get greeting --endpoints {second}"));
    console::line("Or the v2 API:");
    console::line(format_args!("  curl http://{first}/v2/keys/hello -XPUT -d value=world"));
    console::line(format_args!("  curl http://{second}/v2/keys/hello"));
    console::line("For the members' full log, start it with -log-level info.");
    console::line("Press Ctrl-C to stop it. The next start continues with the same data.");
}
