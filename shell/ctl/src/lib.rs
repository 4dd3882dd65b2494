//! The client: it has the commands, flags and output of `etcdctl`, for v3 and for v2.
//!
//! `quorate put` and the other commands of the binary always mean v3. For `quorate ctl`, `dialect`
//! decides. The module `v3` has everything for v3. For v2, there are the grammar (`args`,
//! `commands`), the output formats (`keys`) and the exit statuses (`failure`). `status` reports
//! whether the cluster is healthy.
//!
//! Connections come from a [`Platform`], as the server's do.

mod args;
mod commands;
mod complete;
mod connection;
mod console;
mod dialect;
mod failure;
mod health;
mod help;
mod keys;
mod layout;
mod members;
mod net;
mod overview;
mod page;
mod password;
mod program;
pub mod progress;
mod run;
mod settings;
mod store;
mod survey;
mod users;
mod v3;
mod variables;

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

use bytes::Bytes;
use quorate_core::base::error::Refusal;
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::tools::backup::BackupHeader;
use quorate_core::tools::backup::continuous::{HistoryReader, RestorePoint};
use quorate_shell::Platform;
use tokio::signal::ctrl_c;

use args::{Command, ParsedArgs, parse_command, parse_global};
use commands::{COMMANDS, COMPLETE, GLOBAL_FLAGS, find};
use console::Console;
use dialect::Dialect;
use failure::{CliError, NO_COMMAND};
use run::CommandRun;
use settings::{Environment, Format, Settings};

pub use complete::{binary_commands, command, script, shell_hint};
pub use connection::Connection;
pub use overview::{help, short_ctl_help};
pub use page::HelpPage;
pub use password::prompt_on_terminal;
pub use program::ProgramName;
pub use settings::{TlsFiles, with_host};
pub use v3::migrate::{command as migrate_command, run as migrate};
pub use v3::{command_help, command_position, is_binary_command};
pub use variables::clean_variable;

/// What the client needs from the binary.
pub trait Host {
    /// The network.
    type Platform: Platform;

    /// Creates the network platform.
    ///
    /// # Errors
    /// The TLS settings are invalid.
    fn platform(&self, tls: &TlsFiles) -> Result<Self::Platform, String>;

    /// Maps a file into memory.
    ///
    /// # Errors
    /// The file cannot be mapped.
    fn map(&self, file: &File) -> io::Result<Bytes>;

    /// Returns the header of a backup, and its v3 keys with a history that includes `point`.
    /// `identities` are the files with the private keys.
    ///
    /// # Errors
    /// The backup cannot be read, or cannot be restored to that point.
    fn read_backup(
        &self,
        path: &str,
        identities: &[&str],
        point: RestorePoint,
    ) -> Result<(BackupHeader, KeyspaceImage), Refusal>;

    /// Lets `reader` read the changes in a backup.
    ///
    /// # Errors
    /// The backup cannot be read completely.
    fn read_history(
        &self,
        path: &str,
        identities: &[&str],
        reader: HistoryReader<'_>,
    ) -> Result<(), Refusal>;

    /// Returns the directory for large temporary files.
    fn temp_dir(&self) -> PathBuf;

    /// Runs `quorate restore` with these flags, and returns the lines to print.
    ///
    /// # Errors
    /// Nothing was restored.
    fn restore(&self, flags: Vec<OsString>) -> Result<Vec<String>, Refusal>;
}

/// Runs a command line, without the client's name, and returns the exit status.
pub async fn run(
    program: ProgramName,
    args: Vec<OsString>,
    environment: Vec<(String, String)>,
    host: &impl Host,
) -> u8 {
    let console = Console::new();
    let environment = Environment::new(environment);
    let texts: Vec<String> = args.iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
    let is_api_implied = dialect::is_api_implied(program, &texts, &environment);
    let result = match Dialect::of(program, &texts, &environment) {
        Dialect::V2 => start_v2(program, &texts, is_api_implied, &environment, host, console).await,
        Dialect::V3 => start_v3(program, args, is_api_implied, &environment, host, console).await,
    };
    match result {
        Ok(()) => 0,
        Err(error) => {
            let is_own = program == ProgramName::Quorate
                && command_position(&texts).is_some_and(|at| v3::is_own_command(&texts[at]));
            let error = if is_own { error.of_own_command() } else { error };
            console.eprint(error.text());
            error.status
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

async fn start_v3(
    program: ProgramName,
    args: Vec<OsString>,
    is_api_implied: bool,
    environment: &Environment,
    host: &impl Host,
    console: Console,
) -> Result<(), CliError> {
    let words: Vec<Bytes> = args.into_iter().map(|arg| arg.into_vec().into()).collect();
    let mut line = v3::CommandLine::parse_as(program, &words)?;
    line.is_api_implied = is_api_implied;
    let command = line.command().filter(|command| command.name != COMPLETE);
    let Some(command) = command else {
        console.print(match program {
            _ if line.global.is_set("version") => v3::version(program),
            ProgramName::QuorateCtl => overview::help(program),
            _ => v3::help(&line),
        });
        return Ok(());
    };
    if line.global.is_set("help") || !command.commands.is_empty() {
        console.print(v3::help(&line));
        return Ok(());
    }
    let add_hint = |error| line.with_help_hint(error);
    if line.name() == "completion" {
        console.print(complete::script_of_link(&line).map_err(add_hint)?);
        return Ok(());
    }
    let settings = v3::V3Settings::new(&line.global, environment).map_err(add_hint)?;
    if !line.is_v2_command {
        return v3::run(&line, settings, environment, host, console).await.map_err(add_hint);
    }
    let (mut args, settings) = (line.to_v2_args(), &settings.common);
    if settings.format == Format::Json {
        // `status` has its own flag for that.
        args.push("json", "true");
    }
    let args = &args;
    execute(&CommandRun { program, group: command.name, command, args, settings, console }, host)
        .await
}

async fn start_v2(
    program: ProgramName,
    args: &[String],
    is_api_implied: bool,
    environment: &Environment,
    host: &impl Host,
    console: Console,
) -> Result<(), CliError> {
    let (mut global, rest) = parse_global(&GLOBAL_FLAGS, args)
        .map_err(|cause| usage_error(console, ". ", &cause, &overview::help(program)))?;
    let (group, command, parsed) = match parse(program, rest, &mut global, console)? {
        Invocation::Text(text) => {
            console.print(text);
            return Ok(());
        }
        Invocation::Completions(line) => {
            complete::print(program, line, environment, host, console).await;
            return Ok(());
        }
        Invocation::Command(group, command, parsed) => (group, command, parsed),
    };
    let settings = Settings::new(&global, environment)?;
    let run = CommandRun { program, group, command, args: &parsed, settings: &settings, console };
    // etcdctl has these two names only for v3.
    let v3_name = rest.first().filter(|name| matches!(name.as_str(), "put" | "del"));
    if v3_name.is_some() {
        run.refuse_surplus_arguments()?;
    }
    execute(&run, host).await?;
    if let Some(name) = v3_name.filter(|_| is_api_implied) {
        console.warn(format!(
            "this changed a v2 key, which v3 clients do not see. For v3, use 'quorate {name}'; \
             for v2, 'quorate ctl {}'",
            command.name
        ));
    }
    Ok(())
}

/// Runs a command of the v2 syntax.
async fn execute(run: &CommandRun<'_>, host: &impl Host) -> Result<(), CliError> {
    run.check()?;
    let platform = host.platform(&run.settings.tls);
    let platform = platform.map_err(|cause| CliError::new(format!("{cause}\n")))?;
    let runs_forever = matches!(run.command.name, "watch" | "exec-watch")
        || run.args.is_set("forever")
        || run.args.is_set("watch");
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
    CliError::with_status(NO_COMMAND, text)
}

fn parse<'a>(
    program: ProgramName,
    args: &'a [String],
    global: &mut ParsedArgs,
    console: Console,
) -> Result<Invocation<'a>, CliError> {
    if global.is_set("help") {
        return Ok(Invocation::Text(overview::help(program)));
    }
    if global.is_set("version") {
        return Ok(Invocation::Text(program.version("2")));
    }
    let Some((name, rest)) = args.split_first() else {
        return Ok(Invocation::Text(overview::help(program)));
    };
    let command = find(&COMMANDS, name).ok_or_else(|| unknown_command(&COMMANDS, name))?;
    if command.name == COMPLETE {
        return Ok(Invocation::Completions(rest.last().map(String::as_str).unwrap_or_default()));
    }
    if command.name == "help" {
        return help_for(program, &COMMANDS, rest, "");
    }
    if command.commands.is_empty() {
        return parse_leaf(program, command, command.name, command.name, rest, global, console);
    }
    match rest {
        [] => Ok(Invocation::Text(help::command(program, name, command))),
        [word, ..] if ["-h", "--h", "-help", "--help"].contains(&word.as_str()) => {
            Ok(Invocation::Text(help::command(program, name, command)))
        }
        [word, rest @ ..] if word == "help" || word == "h" => {
            help_for(program, command.commands, rest, command.name)
        }
        [flag, ..] if flag.starts_with('-') => {
            let name = flag.trim_start_matches('-');
            let cause = format!("flag provided but not defined: -{name}");
            Err(usage_error(console, ". ", &cause, &help::command(program, command.name, command)))
        }
        [name, rest @ ..] => {
            let found = find(command.commands, name)
                .ok_or_else(|| unknown_command(command.commands, name))?;
            let path = format!("{} {}", command.name, found.name);
            parse_leaf(program, found, command.name, &path, rest, global, console)
        }
    }
}

/// Handles `help [COMMAND]` within `group`, which is empty at the top level.
fn help_for<'a>(
    program: ProgramName,
    commands: &'static [Command],
    args: &[String],
    group: &str,
) -> Result<Invocation<'a>, CliError> {
    let text = match args {
        [] if group.is_empty() => overview::help(program),
        [] => {
            find(&COMMANDS, group).map(|it| help::command(program, group, it)).unwrap_or_default()
        }
        [name, rest @ ..] => {
            let found = find(commands, name).ok_or_else(|| unknown_command(commands, name))?;
            if !found.commands.is_empty() && !rest.is_empty() {
                return help_for(program, found.commands, rest, found.name);
            }
            help::command(program, format!("{group} {}", found.name).trim_start(), found)
        }
    };
    Ok(Invocation::Text(text))
}

/// Parses the arguments of a command that is not a group. `path` is its full name.
fn parse_leaf<'a>(
    program: ProgramName,
    command: &'static Command,
    group: &'static str,
    path: &str,
    args: &[String],
    global: &mut ParsedArgs,
    console: Console,
) -> Result<Invocation<'a>, CliError> {
    let help = || help::command(program, path, command);
    let parsed = parse_command(command, &GLOBAL_FLAGS, args, global)
        .map_err(|cause| usage_error(console, ": ", &cause, &help()))?;
    if global.is_set("help") {
        return Ok(Invocation::Text(help()));
    }
    Ok(Invocation::Command(group, command, parsed))
}
