//! The command line, in the flag syntax of Go.
//!
//! etcd's users write `-name infra0`, `--name infra0` and `-name=infra0` alike. The core turns all
//! of them into one form. clap parses that form, and renders the help, the completions and the
//! manual page (`command`). The core interprets the values.

mod command;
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
use quorate_core::state::cluster::version::VersionProfile;

pub(crate) use print_config::{command_line, print_config};

use command::{DEV_MEMBER_FLAGS, DISCOVERY_MEMBER_FLAGS, dev, discovery, serve};

/// A parsed command line.
#[derive(Debug)]
pub(crate) struct CommandLine {
    /// The command to run.
    pub(crate) command: Command,
    /// Warnings for the log, once it has started.
    pub(crate) notices: Vec<String>,
    /// The values of the member flags.
    pub(crate) settings: Settings,
    /// The values of the subcommand's own flags.
    local_flags: Vec<(&'static str, String)>,
}

/// A command and its effect.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Print this text.
    Print(String),
    /// Run a member.
    Serve,
    /// Print the settings instead.
    PrintConfig {
        /// As one JSON object.
        json: bool,
    },
    /// Run the client with these arguments.
    Ctl(Vec<String>),
    /// Run a whole cluster, for a developer.
    Dev,
    /// Take over the data directory of an etcd member.
    Import,
    /// Write a backup of a running cluster to a file.
    Backup,
    /// Create a member's data directory from a backup, for a new cluster.
    Restore,
    /// Store a new password for root in a data directory.
    ResetRoot,
    /// Run a public discovery service.
    Discovery,
    /// Say what a start would do.
    Explain,
    /// Run a recorded member again.
    ReplayOptions(ReplayOptions),
    /// Add this member to a running cluster, then run it.
    Join,
}

/// What `quorate replay` is to do.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ReplayOptions {
    /// The directories with recordings.
    pub(crate) dirs: Vec<String>,
    /// Where to stop.
    pub(crate) until: Option<String>,
    /// The file for a timeline.
    pub(crate) timeline: Option<String>,
    /// Whether to print all that the member knows at the end.
    pub(crate) state: bool,
}

impl CommandLine {
    /// The value of a flag, from the command line or the environment.
    pub(crate) fn text(&self, flag: &str) -> Option<&str> {
        self.settings.text(flag)
    }

    /// Whether a boolean flag is set.
    pub(crate) fn is_set(&self, flag: &str) -> bool {
        self.text(flag).is_some_and(|value| value.starts_with(['1', 't', 'T']))
    }

    /// Whether one of the subcommand's own boolean flags is set.
    pub(crate) fn is_local_set(&self, flag: &str) -> bool {
        self.local(flag).is_some_and(|value| value.starts_with(['1', 't', 'T']))
    }

    /// The value of one of the subcommand's own flags.
    pub(crate) fn local(&self, flag: &str) -> Option<&str> {
        self.local_flags.iter().find(|(name, _)| *name == flag).map(|(_, value)| value.as_str())
    }

    const fn new(command: Command) -> Self {
        Self { command, notices: Vec::new(), settings: Settings::new(), local_flags: Vec::new() }
    }
}

/// The output of `--version`.
pub(crate) fn version() -> String {
    format!("quorate {}\netcd API {}\n", env!("CARGO_PKG_VERSION"), VersionProfile::V3_4.server)
}

/// Reads the arguments, without the program's name, and the environment.
///
/// # Errors
/// The command line is malformed.
pub(crate) fn parse(
    args: impl IntoIterator<Item = OsString>,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let args: Vec<String> = args.into_iter().map(lossy_string).collect();
    if hints::is_version_request(&args) {
        return Ok(CommandLine::new(Command::Print(version())));
    }
    match args.split_first() {
        Some((first, rest)) if first == "help" => help(rest),
        // The other commands have a help flag.
        Some((first, [arg]))
            if ["ctl", "man", "completions", "version"].contains(&first.as_str())
                && hints::is_help_flag(arg) =>
        {
            help(std::slice::from_ref(first))
        }
        Some((first, rest)) if first == "ctl" => Ok(CommandLine::new(Command::Ctl(rest.to_vec()))),
        Some((first, rest)) if first == "dev" => parse_dev(rest, environment),
        Some((first, rest)) if first == "import" => parse_import(rest),
        Some((first, rest)) if first == "backup" => parse_backup(rest, environment),
        Some((first, rest)) if first == "restore" => parse_restore(rest, environment),
        Some((first, rest)) if first == "reset-root" => parse_reset_root(rest, environment),
        Some((first, rest)) if first == "discovery" => parse_discovery(rest, environment),
        Some((first, rest)) if first == "explain" => parse_explain(rest, environment),
        Some((first, rest)) if first == "replay" => parse_replay(rest),
        Some((first, rest)) if first == "join" => parse_join(rest, environment),
        Some((first, rest)) if first == "completions" => completions(rest).map(CommandLine::new),
        Some((first, [])) if first == "man" => Ok(CommandLine::new(Command::Print(command::man()))),
        _ => parse_serve(&args, environment),
    }
}

/// `quorate help`, or `quorate help COMMAND`
fn help(args: &[String]) -> Result<CommandLine, Refusal> {
    let text = match args {
        [] => Some(serve().render_long_help().to_string()),
        [arg, ..] if hints::is_help_flag(arg) => command::help("help"),
        [name, ..] if name == "ctl" => Some(quorate_ctl::help()),
        [name, ..] => command::help(name),
    };
    let unknown = || {
        let refusal = syntax_error(format!("there is no command '{}'", redact(&args.join(" "))));
        hints::add_command_hint(refusal, args).hint("'quorate help' lists the commands and flags")
    };
    text.map(|text| CommandLine::new(Command::Print(text))).ok_or_else(unknown)
}

fn parse_serve(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let add_hint = |refusal| hints::add_command_hint(refusal, args);
    let Arguments::Flags(args) = arguments::read(args, flags::all()).map_err(add_hint)? else {
        return Ok(CommandLine::new(Command::Print(serve().render_long_help().to_string())));
    };
    let mut parsed = CommandLine::new(Command::Serve);
    read_flags(serve(), args, flags::all(), |flag, value| {
        parsed.settings.set(flag.name, GivenValue { text: value, source: ValueSource::Flag });
    })?;
    if parsed.is_set("version") {
        return Ok(CommandLine::new(Command::Print(version())));
    }
    if let Some(format) = parsed.text("print-config") {
        parsed.command = Command::PrintConfig { json: format == "json" };
    }
    apply_environment(&mut parsed, environment, |_| true);
    apply_config_file(&mut parsed, |_| true)?;
    normalize(&mut parsed);
    Ok(parsed)
}

fn parse_dev(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::dev_flags())? else {
        return Ok(CommandLine::new(Command::Print(dev().render_long_help().to_string())));
    };
    let mut parsed = CommandLine::new(Command::Dev);
    read_subcommand(dev(), args, command::dev_flags(), &mut parsed)?;
    apply_environment(&mut parsed, environment, |name| DEV_MEMBER_FLAGS.contains(&name));
    normalize(&mut parsed);
    Ok(parsed)
}

fn parse_import(args: &[String]) -> Result<CommandLine, Refusal> {
    let flags = || command::IMPORT_FLAGS.iter();
    let Arguments::Flags(args) = arguments::read(args, flags())? else {
        return Ok(CommandLine::new(Command::Print(
            command::import().render_long_help().to_string(),
        )));
    };
    let mut parsed = CommandLine::new(Command::Import);
    read_flags(command::import(), args, flags(), |flag, value| {
        parsed.local_flags.push((flag.name, sanitize_value(flag, &value)));
    })?;
    Ok(parsed)
}

fn parse_backup(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let add_hint = |refusal| hints::add_backup_hint(refusal, args);
    let Arguments::Flags(args) =
        arguments::read(args, command::backup_flags()).map_err(add_hint)?
    else {
        return Ok(CommandLine::new(Command::Print(
            command::backup().render_long_help().to_string(),
        )));
    };
    let mut parsed = CommandLine::new(Command::Backup);
    read_subcommand(command::backup(), args, command::backup_flags(), &mut parsed)?;
    apply_environment(&mut parsed, environment, |name| {
        command::BACKUP_MEMBER_FLAGS.contains(&name)
    });
    normalize(&mut parsed);
    Ok(parsed)
}

fn parse_restore(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::restore_flags())? else {
        return Ok(CommandLine::new(Command::Print(
            command::restore().render_long_help().to_string(),
        )));
    };
    let mut parsed = CommandLine::new(Command::Restore);
    read_subcommand(command::restore(), args, command::restore_flags(), &mut parsed)?;
    apply_environment(&mut parsed, environment, |name| {
        command::RESTORE_MEMBER_FLAGS.contains(&name)
    });
    normalize(&mut parsed);
    Ok(parsed)
}

fn parse_reset_root(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::reset_root_flags())? else {
        return Ok(CommandLine::new(Command::Print(
            command::reset_root().render_long_help().to_string(),
        )));
    };
    let mut parsed = CommandLine::new(Command::ResetRoot);
    read_subcommand(command::reset_root(), args, command::reset_root_flags(), &mut parsed)?;
    apply_environment(&mut parsed, environment, |name| command::RESET_ROOT_FLAGS.contains(&name));
    normalize(&mut parsed);
    Ok(parsed)
}

fn parse_discovery(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::discovery_flags())? else {
        return Ok(CommandLine::new(Command::Print(discovery().render_long_help().to_string())));
    };
    let mut parsed = CommandLine::new(Command::Discovery);
    read_subcommand(discovery(), args, command::discovery_flags(), &mut parsed)?;
    apply_environment(&mut parsed, environment, |name| DISCOVERY_MEMBER_FLAGS.contains(&name));
    normalize(&mut parsed);
    Ok(parsed)
}

fn parse_explain(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let add_hint = |refusal| hints::add_command_hint(refusal, args);
    let Arguments::Flags(args) =
        arguments::read(args, command::explain_flags()).map_err(add_hint)?
    else {
        return Ok(CommandLine::new(Command::Print(
            command::explain().render_long_help().to_string(),
        )));
    };
    let mut parsed = CommandLine::new(Command::Explain);
    read_subcommand(command::explain(), args, command::explain_flags(), &mut parsed)?;
    apply_environment(&mut parsed, environment, |_| true);
    apply_config_file(&mut parsed, |_| true)?;
    normalize(&mut parsed);
    Ok(parsed)
}

/// `quorate replay DIR... [FLAGS]`
fn parse_replay(args: &[String]) -> Result<CommandLine, Refusal> {
    let flags = || command::REPLAY_FLAGS.iter();
    let dir_count = args.iter().take_while(|arg| !arg.starts_with('-')).count();
    let (dirs, args) = args.split_at(dir_count);
    let Arguments::Flags(args) = arguments::read(args, flags())? else {
        return Ok(CommandLine::new(Command::Print(
            command::replay().render_long_help().to_string(),
        )));
    };
    if dirs.is_empty() {
        return Err(syntax_error("quorate replay needs the directory of a recording".to_owned())
            .hint("name it first: quorate replay DIR")
            .hint("a member records if it has -record, or gets SIGUSR1"));
    }
    let mut local_flags = Vec::new();
    read_flags(command::replay(), args, flags(), |flag, value| {
        local_flags.push((flag.name, sanitize_value(flag, &value)));
    })?;
    let parsed = CommandLine { local_flags, ..CommandLine::new(Command::Serve) };
    let replay = ReplayOptions {
        dirs: dirs.to_vec(),
        until: parsed.local("until").map(str::to_owned),
        timeline: parsed.local("timeline").map(str::to_owned),
        state: parsed.is_local_set("state"),
    };
    Ok(CommandLine::new(Command::ReplayOptions(replay)))
}

fn parse_join(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::join_flags())? else {
        return Ok(CommandLine::new(Command::Print(
            command::join().render_long_help().to_string(),
        )));
    };
    let mut parsed = CommandLine::new(Command::Join);
    read_subcommand(command::join(), args, command::join_flags(), &mut parsed)?;
    let accepts = |name: &str| !command::JOIN_EXCLUDED_FLAGS.contains(&name);
    apply_environment(&mut parsed, environment, accepts);
    apply_config_file(&mut parsed, accepts)?;
    normalize(&mut parsed);
    Ok(parsed)
}

/// Reads the flags of a subcommand: member flags and its own.
fn read_subcommand(
    command: clap::Command,
    args: Vec<(&'static str, String)>,
    flags: impl Iterator<Item = &'static Flag>,
    parsed: &mut CommandLine,
) -> Result<(), Refusal> {
    read_flags(command, args, flags, |flag, value| {
        if flags::find(flag.name).is_some() {
            parsed.settings.set(flag.name, GivenValue { text: value, source: ValueSource::Flag });
        } else {
            parsed.local_flags.push((flag.name, sanitize_value(flag, &value)));
        }
    })
}

/// If a configuration file is named, its values replace all others. Member flags in it that this
/// command does not take (`accepts`) are dropped without a notice.
///
/// # Errors
/// The file cannot be read or is invalid.
fn apply_config_file(
    parsed: &mut CommandLine,
    accepts: impl Fn(&str) -> bool,
) -> Result<(), Refusal> {
    let Some(path) = parsed.settings.config_file() else { return Ok(()) };
    let bytes = fs::read(path).map_err(|cause| {
        Refusal::new(format!("cannot read the configuration file {path}: {cause}"))
            .hint("correct -config-file or ETCD_CONFIG_FILE; nothing was changed")
    })?;
    let (settings, notices) = parsed.settings.from_file(path, &bytes)?;
    parsed.settings = settings.only(accepts);
    parsed.notices.extend(notices);
    Ok(())
}

/// Removes copying errors such as typographic quotes from the values, and collects notices.
fn normalize(parsed: &mut CommandLine) {
    let copy_notices = parsed.settings.sanitize();
    parsed.notices.extend(copy_notices);
    parsed.notices.extend(parsed.settings.notices());
}

/// Takes from the environment the values that the command line does not set. Adds a notice for each
/// variable that is ignored.
fn apply_environment(
    parsed: &mut CommandLine,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
    accepts: impl Fn(&str) -> bool,
) {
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

fn completions(args: &[String]) -> Result<Command, Refusal> {
    let names: Vec<String> = command::SHELLS.iter().map(Shell::to_string).collect();
    let shell = match args {
        [name] => name.parse().ok(),
        _ => None,
    };
    let shell: Shell = shell.ok_or_else(|| {
        syntax_error("'quorate completions' needs the name of a shell".to_owned())
            .hint(format!("use one of {}", names.join(", ")))
    })?;
    Ok(Command::Print(command::completions(shell)))
}

fn syntax_error(message: String) -> Refusal {
    Refusal::new(message).of_syntax()
}

/// Replaces what is not UTF-8. Only the name of a directory could validly contain it, and messages
/// then show the replaced form.
fn lossy_string(arg: OsString) -> String {
    arg.into_string().unwrap_or_else(|arg| arg.to_string_lossy().into_owned())
}
