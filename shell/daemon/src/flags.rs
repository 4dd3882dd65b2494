//! Parses the command line, in Go's flag syntax.
//!
//! etcd accepts `-name infra0`, `--name infra0` and `-name=infra0` alike. The core normalizes these
//! forms and interprets the values. clap parses the normalized form, and renders the help, the
//! completions and the manual page (`command`).

mod command;
mod connection;
mod hints;
mod print_config;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fs;

use clap_complete::Shell;
use quorate_core::base::error::Refusal;
use quorate_core::base::secret::redact;
use quorate_core::config::arguments::{self, Arguments};
use quorate_core::config::{
    Flag, GivenValue, Settings, ValueSource, flags, sanitize_value, variable_name,
};
use quorate_core::state::cluster::version::ETCD_RELEASE;

pub(crate) use command::{DEFAULT_KEEP_FOR, DEFAULT_SALVAGE_FILE};
pub(crate) use connection::connection_flags;
pub(crate) use print_config::{ConfigFormat, command_line, print_config};

use command::{Subcommand, serve};

/// The output of `quorate -h`. A test checks that it names every command, and fits on one screen.
const SHORT_HELP: &str = include_str!("flags/short_help.txt");

/// A parsed command line.
#[derive(Debug)]
pub(crate) struct CommandLine {
    pub(crate) command: Command,
    /// Warnings for the log, once it has started.
    pub(crate) notices: Vec<String>,
    /// The values of the member flags.
    pub(crate) settings: Settings,
    /// The values of the subcommand's own flags.
    subcommand_flags: Vec<(&'static str, String)>,
}

/// The action that a command line selects.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Print this text.
    Print(String),
    /// Run a member.
    Serve,
    /// Print the effective settings.
    PrintConfig(ConfigFormat),
    /// Run a v3 command of the client, which parses its own arguments.
    Client,
    /// Run `quorate ctl`, which does so too.
    Ctl,
    /// Check or finish a migration from etcd. The client parses the arguments.
    Migrate,
    /// Run a local three-member cluster.
    Dev,
    /// Import the data directory of an etcd member.
    Import,
    /// Write a backup of a running cluster to a file.
    Backup,
    /// Create a member's data directory from a backup, for a new cluster.
    Restore,
    /// Check this data directory.
    Verify(String),
    /// Write the intact data of this data directory as a backup.
    Salvage(String),
    /// Store a new password for root in a data directory.
    ResetRoot,
    /// Run a public discovery service.
    Discovery,
    /// Relay TCP connections to a cluster.
    Gateway,
    /// Forward requests to fixed endpoints.
    GrpcProxy,
    /// Report what a member would do at startup.
    Explain,
    /// Replay the recordings in these directories.
    Replay(Vec<String>),
    /// Add this member to a running cluster, then run it.
    Join,
}

impl CommandLine {
    /// Whether a boolean flag of the subcommand is set.
    pub(crate) fn is_subcommand_flag_set(&self, flag: &str) -> bool {
        self.subcommand_flag(flag).is_some_and(is_true)
    }

    /// Returns the value of a flag that belongs to the subcommand and not to a member.
    pub(crate) fn subcommand_flag(&self, flag: &str) -> Option<&str> {
        self.subcommand_flags
            .iter()
            .find(|(name, _)| *name == flag)
            .map(|(_, value)| value.as_str())
    }

    /// Replaces or removes the value of a flag that belongs to the subcommand.
    pub(crate) fn set_subcommand_flag(&mut self, flag: &'static str, value: Option<String>) {
        self.subcommand_flags.retain(|(name, _)| *name != flag);
        self.subcommand_flags.extend(value.map(|value| (flag, value)));
    }

    const fn new(command: Command) -> Self {
        Self {
            command,
            notices: Vec::new(),
            settings: Settings::new(),
            subcommand_flags: Vec::new(),
        }
    }

    const fn print(text: String) -> Self {
        Self::new(Command::Print(text))
    }
}

/// Whether the text of a boolean flag means true.
pub(crate) fn is_true(value: &str) -> bool {
    value.starts_with(['1', 't', 'T'])
}

/// The output of `--version`. Installers search it for the second line, which is worded as in etcd.
fn version() -> String {
    format!("quorate {}\netcd Version: {ETCD_RELEASE}\n", env!("CARGO_PKG_VERSION"))
}

/// Moves the command before any connection flags, which `etcdctl` also takes first.
pub(crate) fn move_command_first(args: &mut [OsString]) {
    let words: Vec<String> = args.iter().cloned().map(lossy_string).collect();
    let Some(at @ 1..) = quorate_ctl::command_position(&words) else { return };
    // A member has some of these flags too, and in `-debug false` the last word is no command.
    let may_be_member = arguments::read(&words[..at], flags::all()).is_ok();
    match words[at].as_str() {
        "help" => args.rotate_left(at),
        _ if may_be_member && !command::names().contains(&words[at]) => {}
        _ => args[..=at].rotate_right(1),
    }
}

/// Parses the arguments, without the binary's name, and the environment.
///
/// # Errors
/// The command line is malformed.
pub(crate) fn parse(
    args: impl IntoIterator<Item = OsString>,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let mut args: Vec<OsString> = args.into_iter().collect();
    move_command_first(&mut args);
    let args: Vec<String> = args.into_iter().map(lossy_string).collect();
    if hints::is_version_request(&args) {
        return Ok(CommandLine::print(version()));
    }
    let Some((first, rest)) = args.split_first() else { return parse_serve(&args, environment) };
    let (subcommand, command) = match (first.as_str(), rest) {
        ("help", _) => return help(rest),
        ("-h", []) => return help(&[]),
        // The remaining commands handle `-help` with their flags.
        ("ctl" | "migrate" | "man" | "completions" | "version", [arg])
            if hints::is_help_flag(arg) =>
        {
            return help(&args[..1]);
        }
        ("ctl", _) => return Ok(CommandLine::new(Command::Ctl)),
        ("migrate", _) => return Ok(CommandLine::new(Command::Migrate)),
        ("version", [flag, ..]) if flag.starts_with('-') => {
            return Ok(CommandLine::print(version()));
        }
        ("completions", _) => return completions(rest),
        ("man", []) => return Ok(CommandLine::print(command::man())),
        ("gateway", _) => {
            return parse_start(&command::GATEWAY, Command::Gateway, rest, environment);
        }
        ("grpc-proxy", _) => {
            return parse_start(&command::GRPC_PROXY, Command::GrpcProxy, rest, environment);
        }
        ("replay", _) => return parse_replay(rest),
        ("verify", _) => return parse_with_dir(&command::VERIFY, Command::Verify, rest),
        ("salvage", _) => return parse_with_dir(&command::SALVAGE, Command::Salvage, rest),
        // `import` takes no member flags, so it ignores the environment.
        ("import", _) => return read_subcommand(&command::IMPORT, Command::Import, rest),
        ("dev", _) => (&command::DEV, Command::Dev),
        ("backup", _) => (&command::BACKUP, Command::Backup),
        ("restore", _) => (&command::RESTORE, Command::Restore),
        ("reset-root", _) => (&command::RESET_ROOT, Command::ResetRoot),
        ("discovery", _) => (&command::DISCOVERY, Command::Discovery),
        ("explain", _) => (&command::EXPLAIN, Command::Explain),
        ("join", _) => (&command::JOIN, Command::Join),
        (name, _) if quorate_ctl::is_binary_command(name) => {
            return Ok(CommandLine::new(Command::Client));
        }
        _ => return parse_serve(&args, environment),
    };
    let parsed = read_subcommand(subcommand, command, rest)?;
    merge_settings(parsed, environment, subcommand.accepts)
}

/// Parses `quorate help [COMMAND]`.
fn help(args: &[String]) -> Result<CommandLine, Refusal> {
    let text = match args {
        [] => Some(SHORT_HELP.to_owned()),
        [arg, ..] if hints::is_help_flag(arg) => command::help("help"),
        [flag, ..] if flag.starts_with('-') => Some(SHORT_HELP.to_owned()),
        [name, ..] if quorate_ctl::is_binary_command(name) => quorate_ctl::command_help(args),
        [name, ..] if name == "ctl" => Some(quorate_ctl::help()),
        [name, ..] if name == "migrate" => Some(quorate_ctl::migrate_help()),
        [name, ..] => command::help(name),
    };
    let unknown = || {
        let refusal = syntax_error(format!("there is no command '{}'", redact(&args.join(" "))));
        hints::add_command_hint(refusal, args).hint("'quorate help' lists the commands")
    };
    text.map(CommandLine::print).ok_or_else(unknown)
}

/// Parses the flags of a member, which has no subcommand.
fn parse_serve(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let add_hint = |refusal| hints::unknown_command(refusal, args);
    let Arguments::Flags(args) = arguments::read(args, flags::all()).map_err(add_hint)? else {
        return Ok(CommandLine::print(serve().render_long_help().to_string()));
    };
    let mut parsed = CommandLine::new(Command::Serve);
    read_flags(serve(), args, flags::all(), |flag, value| {
        parsed.settings.set(flag.name, GivenValue { text: value, source: ValueSource::Flag });
    })?;
    if parsed.settings.text("version").is_some_and(is_true) {
        return Ok(CommandLine::print(version()));
    }
    if let Some(format) = parsed.settings.text("print-config") {
        let format = if format == "json" { ConfigFormat::Json } else { ConfigFormat::Text };
        parsed.command = Command::PrintConfig(format);
    }
    merge_settings(parsed, environment, |_| true)
}

/// Parses `quorate COMMAND start [FLAGS]`.
fn parse_start(
    subcommand: &'static Subcommand,
    command: Command,
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let name = subcommand.name;
    let args = match args.split_first() {
        Some((first, rest)) if first == "start" => rest,
        Some((first, _)) if !hints::is_help_flag(first) => {
            return Err(syntax_error(format!("quorate {name} needs the command start")).hint(
                format!("name it before the flags: quorate {name} start -endpoints HOST:PORT"),
            ));
        }
        _ => return help(&[name.to_owned()]),
    };
    let mut parsed = read_subcommand(subcommand, command, args)?;
    // As in etcd, this flag adds to its earlier values.
    if let Arguments::Flags(given) = arguments::read(args, subcommand.flags())?
        && let Some((_, all)) = parsed.subcommand_flags.iter_mut().find(|it| it.0 == "endpoints")
    {
        let earlier = given.iter().rev().filter(|(name, _)| *name == "endpoints").skip(1);
        earlier.for_each(|(_, list)| *all = format!("{list},{all}"));
    }
    merge_settings(parsed, environment, subcommand.accepts)
}

/// Parses `quorate replay DIR... [FLAGS]`.
fn parse_replay(args: &[String]) -> Result<CommandLine, Refusal> {
    let dir_count = args.iter().take_while(|arg| !arg.starts_with('-')).count();
    let (dirs, args) = args.split_at(dir_count);
    let parsed = read_subcommand(&command::REPLAY, Command::Replay(dirs.to_vec()), args)?;
    if dirs.is_empty() && matches!(parsed.command, Command::Replay(_)) {
        return Err(syntax_error("quorate replay needs the directory of a recording".to_owned())
            .hint("name it first: quorate replay DIR")
            .hint("to record a member, set -record or send it SIGUSR1"));
    }
    Ok(parsed)
}

/// Parses `quorate COMMAND DIR [FLAGS]`.
fn parse_with_dir(
    subcommand: &'static Subcommand,
    command: fn(String) -> Command,
    args: &[String],
) -> Result<CommandLine, Refusal> {
    let name = subcommand.name;
    match args {
        [dir, flags @ ..] if !dir.starts_with('-') => {
            read_subcommand(subcommand, command(dir.clone()), flags)
        }
        [arg, ..] if hints::is_help_flag(arg) => help(&[name.to_owned()]),
        _ => Err(syntax_error(format!("quorate {name} needs the data directory of a member"))
            .hint(format!("name it before the flags: quorate {name} DIR"))),
    }
}

/// Reads the flags of a subcommand. If they include `-help`, the result prints the help instead.
fn read_subcommand(
    subcommand: &'static Subcommand,
    command: Command,
    args: &[String],
) -> Result<CommandLine, Refusal> {
    let add_hint = |refusal| match command {
        Command::Backup => hints::add_backup_hint(refusal, args),
        Command::Explain => hints::add_command_hint(refusal, args),
        _ => refusal,
    };
    let mut parser = subcommand.to_clap(|_| true);
    let Arguments::Flags(args) = arguments::read(args, subcommand.flags()).map_err(add_hint)?
    else {
        return Ok(CommandLine::print(parser.render_long_help().to_string()));
    };
    let mut parsed = CommandLine::new(command);
    read_flags(parser, args, subcommand.flags(), |flag, value| {
        if subcommand.non_member_flags().any(|own_flag| own_flag.name == flag.name) {
            parsed.subcommand_flags.push((flag.name, sanitize_value(flag, &value)));
        } else {
            parsed.settings.set(flag.name, GivenValue { text: value, source: ValueSource::Flag });
        }
    })?;
    Ok(parsed)
}

/// Completes the settings from the environment and the configuration file, and collects warnings.
///
/// Flags override variables, and a configuration file replaces both. Member flags that the command
/// does not accept are dropped silently.
///
/// # Errors
/// The configuration file cannot be read or is invalid.
fn merge_settings(
    mut parsed: CommandLine,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
    accepts: fn(&str) -> bool,
) -> Result<CommandLine, Refusal> {
    if matches!(parsed.command, Command::Print(_)) {
        return Ok(parsed);
    }
    let variables =
        environment.into_iter().map(|(name, value)| (lossy_string(name), lossy_string(value)));
    let ignored = parsed.settings.take_environment(variables, accepts);
    for name in ignored.shadowed {
        let variable = variable_name(name);
        parsed.notices.push(format!("{variable} is ignored: the flag -{name} is given"));
    }
    if !ignored.unknown.is_empty() {
        let names = ignored.unknown.join(", ");
        parsed.notices.push(format!("unknown variables in the environment: {names}"));
    }
    if let Some(path) = parsed.settings.config_file() {
        let bytes = fs::read(path).map_err(|cause| {
            Refusal::new(format!("cannot read the configuration file {path}: {cause}"))
                .hint("correct -config-file or ETCD_CONFIG_FILE; nothing was changed")
        })?;
        let (settings, notices) = parsed.settings.from_file(path, &bytes)?;
        parsed.settings = settings.only(accepts);
        parsed.notices.extend(notices);
    }
    // Remove copy-and-paste artifacts, such as typographic quotes.
    parsed.notices.extend(parsed.settings.sanitize());
    parsed.notices.extend(parsed.settings.notices());
    Ok(parsed)
}

/// Parses the flags with clap, in the form `--name=value` because it is unambiguous.
fn read_flags(
    command: clap::Command,
    args: Vec<(&'static str, String)>,
    flags: impl Iterator<Item = &'static Flag>,
    mut on_flag: impl FnMut(&'static Flag, String),
) -> Result<(), Refusal> {
    let args = args.into_iter().map(|(name, value)| format!("--{name}={value}"));
    let matches = command
        .no_binary_name(true)
        .try_get_matches_from(args)
        .map_err(|error| syntax_error(error.to_string()))?;
    for flag in flags {
        if let Some(value) = matches.get_one::<String>(flag.name) {
            on_flag(flag, value.clone());
        }
    }
    Ok(())
}

/// Parses `quorate completions SHELL`.
fn completions(args: &[String]) -> Result<CommandLine, Refusal> {
    if let [name] = args
        && let Ok(shell) = name.parse()
    {
        return Ok(CommandLine::print(command::completions(shell)));
    }
    let names: Vec<String> = command::SHELLS.iter().map(Shell::to_string).collect();
    Err(syntax_error("'quorate completions' needs the name of a shell".to_owned())
        .hint(format!("use one of {}", names.join(", "))))
}

fn syntax_error(message: String) -> Refusal {
    Refusal::new(message).into_syntax_error()
}

/// Replaces invalid UTF-8. Only a directory name could legitimately contain it, and messages then
/// show the replacement.
fn lossy_string(arg: OsString) -> String {
    arg.into_string().unwrap_or_else(|arg| arg.to_string_lossy().into_owned())
}
