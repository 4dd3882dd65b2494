//! The commands of `etcdctl` for the v3 API, over gRPC.
//!
//! `args` parses a line by the table in `commands`. Each command builds requests, sends them through
//! a [`Client`], and prints a [`Report`](report::Report) in the selected format.

mod args;
mod auth;
mod can_stop;
mod client;
mod commands;
mod confirm;
mod database;
mod endpoints;
mod error;
mod go;
pub(crate) mod help;
mod job;
mod key_range;
mod kv;
mod lease;
mod lock;
mod lookup;
mod member_sync;
mod members;
pub(crate) mod migrate;
mod process;
mod report;
mod settings;
mod snapshot;
mod txn;
mod undo;
mod watch;

use quorate_shell::Platform;
use rustix::fs::{Access, access};
use tokio::signal::ctrl_c;

pub(crate) use args::CommandLine;
pub use args::is_binary_command;
pub(crate) use commands::{
    COMMANDS, GLOBAL_FLAGS, binary_commands, is_own_command, listed_commands,
};
pub use help::command_help;
pub(crate) use help::help;
pub(crate) use lookup::{candidates, count_anonymously};
pub use settings::command_position;
pub(crate) use settings::{V3Settings, is_format_shorthand};

use crate::console::Console;
use crate::failure::CliError;
use crate::net::discovery;
use crate::password::{self, INTERRUPTED};
use crate::settings::{Environment, TlsFiles};
use crate::{Host, ProgramName};
use client::Client;
pub(crate) use error::{FAILED, error};
use error::{bad_arguments, silent};
use report::Printer;

/// What a command works with.
struct Context<'a, P> {
    line: &'a CommandLine,
    settings: &'a V3Settings,
    environment: &'a Environment,
    client: Client<P>,
    printer: Printer,
}

/// Returns the output of `version`, which names the release of `etcdctl` whose output it has.
pub(crate) fn version(program: ProgramName) -> String {
    program.version(if program.is_of_etcd() { "3.6" } else { "3.5" })
}

/// Executes a command line.
pub(crate) async fn run(
    line: &CommandLine,
    mut settings: V3Settings,
    environment: &Environment,
    host: &impl Host,
    console: Console,
) -> Result<(), CliError> {
    let printer = printer(&settings, console);
    let name = line.name();
    match name.as_str() {
        "version" => return printer.line(version(line.program).trim_end()),
        "hashkv" => return database::hash(line, host, printer),
        "snapshot status" => return database::status(line, host, printer),
        "snapshot restore" => return snapshot::restore(line, host, printer),
        "history" if line.flags.value("from").is_some() => {
            return undo::history::of_backup(line, host, printer);
        }
        _ => {}
    }
    check_readable(&settings.common.tls)?;
    let (client, has_prompted) = connect(&mut settings, host, console).await?;
    if has_prompted && line.flags.is_set("create-root") {
        auth::confirm_root_password(&settings, console).await?;
    }
    let context = Context { line, settings: &settings, environment, client, printer };
    // A prompt has replaced the default action of Ctrl-C. Some commands handle it themselves.
    let needs_handler = has_prompted && !matches!(&*name, "lock" | "elect" | "snapshot save");
    tokio::select! {
        biased;
        result = execute(&context, &name, host) => result,
        _ = ctrl_c(), if needs_handler => Err(silent(INTERRUPTED)),
    }
}

const fn printer(settings: &V3Settings, console: Console) -> Printer {
    Printer { console, format: settings.format, hex: settings.hex }
}

/// Completes the password and the endpoints. Returns the client, and whether it has prompted.
async fn connect<H: Host>(
    settings: &mut V3Settings,
    host: &H,
    console: Console,
) -> Result<(Client<H::Platform>, bool), CliError> {
    let mut has_prompted = false;
    if let Some((_, password @ None)) = &mut settings.common.user {
        *password = Some(password::prompt(console, "Password: ").await?);
        has_prompted = true;
    }
    let platform = host.platform(&settings.common.tls).map_err(bad_arguments)?;
    if let Some(domain) = &settings.common.domain {
        let urls = discovery::endpoints(&platform, console, domain, &settings.common).await?;
        if !urls.is_empty() {
            settings.endpoint_names.clone_from(&urls);
            settings.common.endpoints = urls;
        }
    }
    let client = Client::new(platform, settings.common.clone(), settings.limits, console);
    Ok((client, has_prompted))
}

/// The platform reads these files at the first connection, whose failure would only be retried.
fn check_readable(tls: &TlsFiles) -> Result<(), CliError> {
    for path in [&tls.ca, &tls.certificate, &tls.key].into_iter().filter(|path| !path.is_empty()) {
        access(path.as_str(), Access::READ_OK)
            .map_err(|cause| bad_arguments(format!("cannot read {path}: {cause}")))?;
    }
    Ok(())
}

async fn execute<P: Platform>(
    context: &Context<'_, P>,
    name: &str,
    host: &impl Host,
) -> Result<(), CliError> {
    match name.split_once(' ').unwrap_or((name, "")) {
        ("put", _) => kv::put(context).await,
        ("get", _) => kv::get(context).await,
        ("del", _) => kv::delete(context).await,
        ("compaction", _) => kv::compact(context).await,
        ("txn", _) => txn::run(context).await,
        ("watch", _) => watch::run(context).await,
        ("history", _) => undo::history::run(context).await,
        ("revert", _) => undo::revert::run(context, host).await,
        ("lease", command) => lease::run(context, command).await,
        ("lock", _) => lock::lock(context).await,
        ("elect", _) => lock::elect(context).await,
        ("member", "can-stop") => can_stop::run(context).await,
        ("member", "sync") => member_sync::run(context).await,
        ("member", command) => members::run(context, command).await,
        ("move-leader", _) => members::move_leader(context).await,
        ("downgrade", command) => members::downgrade(context, command).await,
        ("endpoint", "health") => endpoints::health(context).await,
        ("endpoint", "status") => endpoints::status(context).await,
        ("endpoint", "hashkv") => endpoints::hash(context).await,
        ("defrag", _) => endpoints::defragment(context).await,
        ("alarm", command) => endpoints::alarm(context, command).await,
        ("snapshot", "save") => snapshot::save(context).await,
        ("user", command) => auth::user(context, command).await,
        ("role", command) => auth::role(context, command).await,
        ("auth", command) => auth::switch(context, command).await,
        _ => Err(error(FAILED, format!("unknown command {name:?}"))),
    }
}
