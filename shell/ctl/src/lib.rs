//! `quorate ctl`: a client with the commands, flags and output of `etcdctl` for the v2 API.
//!
//! Existing scripts run with only the binary's name changed. The same commands also work on the
//! keys of the v3 API, and `status` reports whether the cluster is healthy.
//!
//! The command-line grammar (`args`, `commands`), the output formats (`keys`) and the exit statuses
//! (`failure`) need no server. Connections come from a [`Platform`], as the server's do.

mod args;
mod commands;
mod complete;
mod console;
mod failure;
mod health;
mod help;
mod keys;
mod members;
mod net;
mod password;
pub mod progress;
mod run;
mod settings;
mod store;
mod users;

use quorate_shell::Platform;
use tokio::signal::ctrl_c;

use args::{Command, ParsedArgs, parse_command, parse_global};
use commands::{COMMANDS, COMPLETE, GLOBAL_FLAGS, find};
use console::Console;
use failure::{CliError, NO_COMMAND};
use help::PROGRAM;
use run::CommandRun;
use settings::{Environment, Settings};

pub use complete::{command, script};
pub use help::program as help;
pub use settings::TlsFiles;

/// Runs a command line, without the binary's name, and returns the exit status.
///
/// `platform` creates the network platform from the TLS files, and may reject them.
pub async fn run<P: Platform>(
    args: &[String],
    environment: Vec<(String, String)>,
    platform: impl FnOnce(&TlsFiles) -> Result<P, String>,
) -> u8 {
    let console = Console::new();
    match start(args, &Environment::new(environment), platform, console).await {
        Ok(()) => 0,
        Err(CliError { status, text }) => {
            console.eprint(text);
            status
        }
    }
}

/// What a command line asks for.
enum Invocation<'a> {
    /// Print this text.
    Text(String),
    /// Run a command. The first field is its group, or its own name if it has none.
    Command(&'static str, &'static Command, ParsedArgs),
    /// Print the completions for this line.
    Completions(&'a str),
}

async fn start<P: Platform>(
    args: &[String],
    environment: &Environment,
    platform: impl FnOnce(&TlsFiles) -> Result<P, String>,
    console: Console,
) -> Result<(), CliError> {
    let (mut global, rest) = parse_global(&GLOBAL_FLAGS, args)
        .map_err(|cause| usage_error(console, ". ", &cause, &help::program()))?;
    let (group, command, parsed) = match parse(rest, &mut global, console)? {
        Invocation::Text(text) => {
            console.print(text);
            return Ok(());
        }
        Invocation::Completions(line) => {
            complete::print(line, environment, platform, console).await;
            return Ok(());
        }
        Invocation::Command(group, command, parsed) => (group, command, parsed),
    };
    let settings = Settings::new(&global, environment)?;
    let run = CommandRun { group, command, args: &parsed, settings: &settings, console };
    run.check()?;
    let platform = platform(&settings.tls).map_err(|cause| CliError::new(format!("{cause}\n")))?;
    let runs_forever = matches!(command.name, "watch" | "exec-watch")
        || parsed.is_set("forever")
        || parsed.is_set("watch");
    if !runs_forever {
        return run.run(platform).await;
    }
    tokio::select! {
        biased;
        _ = ctrl_c() => Ok(()),
        result = run.run(platform) => result,
    }
}

/// Prints a usage error and the help. The returned error repeats the cause, as `etcdctl` does.
fn usage_error(console: Console, separator: &str, cause: &str, help: &str) -> CliError {
    console.print(format!("Incorrect Usage{separator}{cause}\n\n{help}"));
    CliError::new(format!("{cause}\n"))
}

fn unknown_command(commands: &'static [Command], name: &str) -> CliError {
    let mut text = format!("No help topic for '{name}'\n");
    let names = commands::visible(commands).map(|command| command.name);
    if let Some(suggestion) = quorate_core::config::closest(name, names) {
        text.push_str(&format!("did you mean '{suggestion}'?\n"));
    }
    CliError { status: NO_COMMAND, text }
}

fn parse<'a>(
    args: &'a [String],
    global: &mut ParsedArgs,
    console: Console,
) -> Result<Invocation<'a>, CliError> {
    if global.is_set("help") {
        return Ok(Invocation::Text(help::program()));
    }
    if global.is_set("version") {
        let version = env!("CARGO_PKG_VERSION");
        return Ok(Invocation::Text(format!("{PROGRAM} version: {version}\nAPI version: 2\n")));
    }
    let Some((name, rest)) = args.split_first() else {
        return Ok(Invocation::Text(help::program()));
    };
    let command = find(&COMMANDS, name).ok_or_else(|| unknown_command(&COMMANDS, name))?;
    if command.name == COMPLETE {
        return Ok(Invocation::Completions(rest.last().map(String::as_str).unwrap_or_default()));
    }
    if command.name == "help" {
        return help_for(&COMMANDS, rest, "");
    }
    if command.commands.is_empty() {
        return parse_leaf(command, command.name, command.name, rest, global, console);
    }
    match rest {
        [] => Ok(Invocation::Text(help::command(name, command))),
        [word, ..] if ["-h", "--h", "-help", "--help"].contains(&word.as_str()) => {
            Ok(Invocation::Text(help::command(name, command)))
        }
        [word, rest @ ..] if word == "help" || word == "h" => {
            help_for(command.commands, rest, command.name)
        }
        [flag, ..] if flag.starts_with('-') => {
            let name = flag.trim_start_matches('-');
            let cause = format!("flag provided but not defined: -{name}");
            Err(usage_error(console, ". ", &cause, &help::command(command.name, command)))
        }
        [name, rest @ ..] => {
            let found = find(command.commands, name)
                .ok_or_else(|| unknown_command(command.commands, name))?;
            let path = format!("{} {}", command.name, found.name);
            parse_leaf(found, command.name, &path, rest, global, console)
        }
    }
}

/// Handles `help [COMMAND]` within `group`, which is empty at the top level.
fn help_for<'a>(
    commands: &'static [Command],
    args: &[String],
    group: &str,
) -> Result<Invocation<'a>, CliError> {
    let text = match args {
        [] if group.is_empty() => help::program(),
        [] => find(&COMMANDS, group).map(|it| help::command(group, it)).unwrap_or_default(),
        [name, rest @ ..] => {
            let found = find(commands, name).ok_or_else(|| unknown_command(commands, name))?;
            if !found.commands.is_empty() && !rest.is_empty() {
                return help_for(found.commands, rest, found.name);
            }
            help::command(format!("{group} {}", found.name).trim_start(), found)
        }
    };
    Ok(Invocation::Text(text))
}

/// Parses the arguments of a command that is not a group. `path` is its full name.
fn parse_leaf<'a>(
    command: &'static Command,
    group: &'static str,
    path: &str,
    args: &[String],
    global: &mut ParsedArgs,
    console: Console,
) -> Result<Invocation<'a>, CliError> {
    let help = || help::command(path, command);
    let parsed = parse_command(command, &GLOBAL_FLAGS, args, global)
        .map_err(|cause| usage_error(console, ": ", &cause, &help()))?;
    if global.is_set("help") {
        return Ok(Invocation::Text(help()));
    }
    Ok(Invocation::Command(group, command, parsed))
}
