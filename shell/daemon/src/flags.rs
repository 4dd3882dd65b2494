//! The command line, in the flag syntax of Go.
//!
//! etcd's users write `-name infra0`, `--name infra0` and `-name=infra0` alike. The core turns all
//! of them into one form. clap parses that form, and renders the help, the completions and the
//! manual page (`command`). The core interprets the values.

mod command;
mod print_config;
#[cfg(test)]
mod tests;
mod words;

use std::ffi::OsString;
use std::fs;

use clap_complete::Shell;
use quorate_core::base::error::Refusal;
use quorate_core::base::secret::redact;
use quorate_core::cluster::version::Personality;
use quorate_core::config::arguments::{self, Arguments};
use quorate_core::config::{Flag, Given, Settings, Source, flags, meant, variable};

pub(crate) use print_config::{command_line, print_config};

use command::{DEV, DISCOVERY, dev, discovery, serve};

/// A parsed command line.
#[derive(Debug)]
pub(crate) struct Parsed {
    /// The command to run.
    pub(crate) command: Command,
    /// Warnings for the log, once it has started.
    pub(crate) notices: Vec<String>,
    /// The values of the member flags.
    pub(crate) settings: Settings,
    /// The values of the subcommand's own flags.
    own: Vec<(&'static str, String)>,
}

/// A command and its effect.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Print this text.
    Say(String),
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
    Replay(Replay),
    /// Add this member to a running cluster, then run it.
    Join,
}

/// What `quorate replay` is to do.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Replay {
    /// The directories with recordings.
    pub(crate) dirs: Vec<String>,
    /// Where to stop.
    pub(crate) until: Option<String>,
    /// The file for a timeline.
    pub(crate) timeline: Option<String>,
    /// Whether to print all that the member knows at the end.
    pub(crate) state: bool,
}

impl Parsed {
    /// The value of a flag, from the command line or the environment.
    pub(crate) fn text(&self, flag: &str) -> Option<&str> {
        self.settings.text(flag)
    }

    /// Whether a boolean flag is set.
    pub(crate) fn is_set(&self, flag: &str) -> bool {
        self.text(flag).is_some_and(|value| value.starts_with(['1', 't', 'T']))
    }

    /// Whether one of the subcommand's own boolean flags is set.
    pub(crate) fn own_is_set(&self, flag: &str) -> bool {
        self.own(flag).is_some_and(|value| value.starts_with(['1', 't', 'T']))
    }

    /// The value of one of the subcommand's own flags.
    pub(crate) fn own(&self, flag: &str) -> Option<&str> {
        self.own.iter().find(|(name, _)| *name == flag).map(|(_, value)| value.as_str())
    }

    const fn of(command: Command) -> Self {
        Self { command, notices: Vec::new(), settings: Settings::new(), own: Vec::new() }
    }
}

/// The output of `--version`.
pub(crate) fn version() -> String {
    format!("quorate {}\netcd API {}\n", env!("CARGO_PKG_VERSION"), Personality::V3_4.server)
}

/// Reads the arguments, without the program's name, and the environment.
///
/// # Errors
/// The command line is malformed.
pub(crate) fn parse(
    args: impl IntoIterator<Item = OsString>,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Parsed, Refusal> {
    let args: Vec<String> = args.into_iter().map(text).collect();
    if words::ask_version(&args) {
        return Ok(Parsed::of(Command::Say(version())));
    }
    match args.split_first() {
        Some((first, rest)) if first == "help" => help(rest),
        // The other commands have a help flag.
        Some((first, [ask]))
            if ["ctl", "man", "completions", "version"].contains(&first.as_str())
                && words::ask_help(ask) =>
        {
            help(std::slice::from_ref(first))
        }
        Some((first, rest)) if first == "ctl" => Ok(Parsed::of(Command::Ctl(rest.to_vec()))),
        Some((first, rest)) if first == "dev" => parse_dev(rest, environment),
        Some((first, rest)) if first == "import" => parse_import(rest),
        Some((first, rest)) if first == "backup" => parse_backup(rest, environment),
        Some((first, rest)) if first == "restore" => parse_restore(rest, environment),
        Some((first, rest)) if first == "reset-root" => parse_reset_root(rest, environment),
        Some((first, rest)) if first == "discovery" => parse_discovery(rest, environment),
        Some((first, rest)) if first == "explain" => parse_explain(rest, environment),
        Some((first, rest)) if first == "replay" => parse_replay(rest),
        Some((first, rest)) if first == "join" => parse_join(rest, environment),
        Some((first, rest)) if first == "completions" => completions(rest).map(Parsed::of),
        Some((first, [])) if first == "man" => Ok(Parsed::of(Command::Say(command::man()))),
        _ => parse_serve(&args, environment),
    }
}

/// `quorate help`, or `quorate help COMMAND`
fn help(args: &[String]) -> Result<Parsed, Refusal> {
    let text = match args {
        [] => Some(serve().render_long_help().to_string()),
        [ask, ..] if words::ask_help(ask) => command::help("help"),
        [name, ..] if name == "ctl" => Some(quorate_ctl::help()),
        [name, ..] => command::help(name),
    };
    let unknown = || {
        let refusal = syntax(format!("there is no command '{}'", redact(&args.join(" "))));
        words::explain(refusal, args).hint("'quorate help' lists the commands and flags")
    };
    text.map(|text| Parsed::of(Command::Say(text))).ok_or_else(unknown)
}

fn parse_serve(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Parsed, Refusal> {
    let explained = |refusal| words::explain(refusal, args);
    let Arguments::Flags(args) = arguments::read(args, flags::all()).map_err(explained)? else {
        return Ok(Parsed::of(Command::Say(serve().render_long_help().to_string())));
    };
    let mut parsed = Parsed::of(Command::Serve);
    read(serve(), args, flags::all(), |flag, value| {
        parsed.settings.set(flag.name, Given { text: value, source: Source::Flag });
    })?;
    if parsed.is_set("version") {
        return Ok(Parsed::of(Command::Say(version())));
    }
    if let Some(form) = parsed.text("print-config") {
        parsed.command = Command::PrintConfig { json: form == "json" };
    }
    take_environment(&mut parsed, environment, |_| true);
    take_file(&mut parsed, |_| true)?;
    settle(&mut parsed);
    Ok(parsed)
}

fn parse_dev(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Parsed, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::of_dev())? else {
        return Ok(Parsed::of(Command::Say(dev().render_long_help().to_string())));
    };
    let mut parsed = Parsed::of(Command::Dev);
    read_of(dev(), args, command::of_dev(), &mut parsed)?;
    take_environment(&mut parsed, environment, |name| DEV.contains(&name));
    settle(&mut parsed);
    Ok(parsed)
}

fn parse_import(args: &[String]) -> Result<Parsed, Refusal> {
    let flags = || command::IMPORT.iter();
    let Arguments::Flags(args) = arguments::read(args, flags())? else {
        return Ok(Parsed::of(Command::Say(command::import().render_long_help().to_string())));
    };
    let mut parsed = Parsed::of(Command::Import);
    read(command::import(), args, flags(), |flag, value| {
        parsed.own.push((flag.name, meant(flag, &value)));
    })?;
    Ok(parsed)
}

fn parse_backup(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Parsed, Refusal> {
    let explained = |refusal| words::explain_backup(refusal, args);
    let Arguments::Flags(args) = arguments::read(args, command::of_backup()).map_err(explained)?
    else {
        return Ok(Parsed::of(Command::Say(command::backup().render_long_help().to_string())));
    };
    let mut parsed = Parsed::of(Command::Backup);
    read_of(command::backup(), args, command::of_backup(), &mut parsed)?;
    take_environment(&mut parsed, environment, |name| command::BACKUP.contains(&name));
    settle(&mut parsed);
    Ok(parsed)
}

fn parse_restore(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Parsed, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::of_restore())? else {
        return Ok(Parsed::of(Command::Say(command::restore().render_long_help().to_string())));
    };
    let mut parsed = Parsed::of(Command::Restore);
    read_of(command::restore(), args, command::of_restore(), &mut parsed)?;
    take_environment(&mut parsed, environment, |name| command::RESTORE.contains(&name));
    settle(&mut parsed);
    Ok(parsed)
}

fn parse_reset_root(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Parsed, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::of_reset_root())? else {
        return Ok(Parsed::of(Command::Say(command::reset_root().render_long_help().to_string())));
    };
    let mut parsed = Parsed::of(Command::ResetRoot);
    read_of(command::reset_root(), args, command::of_reset_root(), &mut parsed)?;
    take_environment(&mut parsed, environment, |name| command::RESET_ROOT.contains(&name));
    settle(&mut parsed);
    Ok(parsed)
}

fn parse_discovery(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Parsed, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::of_discovery())? else {
        return Ok(Parsed::of(Command::Say(discovery().render_long_help().to_string())));
    };
    let mut parsed = Parsed::of(Command::Discovery);
    read_of(discovery(), args, command::of_discovery(), &mut parsed)?;
    take_environment(&mut parsed, environment, |name| DISCOVERY.contains(&name));
    settle(&mut parsed);
    Ok(parsed)
}

fn parse_explain(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Parsed, Refusal> {
    let explained = |refusal| words::explain(refusal, args);
    let Arguments::Flags(args) = arguments::read(args, command::of_explain()).map_err(explained)?
    else {
        return Ok(Parsed::of(Command::Say(command::explain().render_long_help().to_string())));
    };
    let mut parsed = Parsed::of(Command::Explain);
    read_of(command::explain(), args, command::of_explain(), &mut parsed)?;
    take_environment(&mut parsed, environment, |_| true);
    take_file(&mut parsed, |_| true)?;
    settle(&mut parsed);
    Ok(parsed)
}

/// `quorate replay DIR... [FLAGS]`
fn parse_replay(args: &[String]) -> Result<Parsed, Refusal> {
    let flags = || command::REPLAY.iter();
    let of_dirs = args.iter().take_while(|arg| !arg.starts_with('-')).count();
    let (dirs, args) = args.split_at(of_dirs);
    let Arguments::Flags(args) = arguments::read(args, flags())? else {
        return Ok(Parsed::of(Command::Say(command::replay().render_long_help().to_string())));
    };
    if dirs.is_empty() {
        return Err(syntax("quorate replay needs the directory of a recording".to_owned())
            .hint("name it first: quorate replay DIR")
            .hint("a member records if it has -record, or gets SIGUSR1"));
    }
    let mut own = Vec::new();
    read(command::replay(), args, flags(), |flag, value| {
        own.push((flag.name, meant(flag, &value)));
    })?;
    let parsed = Parsed { own, ..Parsed::of(Command::Serve) };
    let replay = Replay {
        dirs: dirs.to_vec(),
        until: parsed.own("until").map(str::to_owned),
        timeline: parsed.own("timeline").map(str::to_owned),
        state: parsed.own_is_set("state"),
    };
    Ok(Parsed::of(Command::Replay(replay)))
}

fn parse_join(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Parsed, Refusal> {
    let Arguments::Flags(args) = arguments::read(args, command::of_join())? else {
        return Ok(Parsed::of(Command::Say(command::join().render_long_help().to_string())));
    };
    let mut parsed = Parsed::of(Command::Join);
    read_of(command::join(), args, command::of_join(), &mut parsed)?;
    let taken = |name: &str| !command::NOT_OF_JOIN.contains(&name);
    take_environment(&mut parsed, environment, taken);
    take_file(&mut parsed, taken)?;
    settle(&mut parsed);
    Ok(parsed)
}

/// Reads the flags of a subcommand: member flags and its own.
fn read_of(
    command: clap::Command,
    args: Vec<(&'static str, String)>,
    flags: impl Iterator<Item = &'static Flag>,
    parsed: &mut Parsed,
) -> Result<(), Refusal> {
    read(command, args, flags, |flag, value| {
        if flags::find(flag.name).is_some() {
            parsed.settings.set(flag.name, Given { text: value, source: Source::Flag });
        } else {
            parsed.own.push((flag.name, meant(flag, &value)));
        }
    })
}

/// If a configuration file is named, its values replace all others. Member flags in it that this
/// command does not take (`taken`) are dropped without a notice.
///
/// # Errors
/// The file cannot be read or is invalid.
fn take_file(parsed: &mut Parsed, taken: impl Fn(&str) -> bool) -> Result<(), Refusal> {
    let Some(path) = parsed.settings.config_file() else { return Ok(()) };
    let bytes = fs::read(path).map_err(|cause| {
        Refusal::new(format!("cannot read the configuration file {path}: {cause}"))
            .hint("correct -config-file or ETCD_CONFIG_FILE; nothing was changed")
    })?;
    let (settings, notices) = parsed.settings.from_file(path, &bytes)?;
    parsed.settings = settings.only(taken);
    parsed.notices.extend(notices);
    Ok(())
}

/// Removes copying errors such as typographic quotes from the values, and collects notices.
fn settle(parsed: &mut Parsed) {
    let copied = parsed.settings.read_as_meant();
    parsed.notices.extend(copied);
    parsed.notices.extend(parsed.settings.notices());
}

/// Takes from the environment the values that the command line does not set. Adds a notice for each
/// variable that is ignored.
fn take_environment(
    parsed: &mut Parsed,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
    taken: impl Fn(&str) -> bool,
) {
    let variables = environment.into_iter().map(|(name, value)| (text(name), text(value)));
    let not_taken = parsed.settings.take_environment(variables, taken);
    for name in not_taken.shadowed {
        let variable = variable(name);
        parsed.notices.push(format!("{variable} is ignored: the flag -{name} is given"));
    }
    if !not_taken.unknown.is_empty() {
        let names = not_taken.unknown.join(", ");
        parsed.notices.push(format!("unknown variables in the environment: {names}"));
    }
}

/// Parses the flags with clap, in the form `--name=value` because it is unambiguous.
fn read(
    command: clap::Command,
    args: Vec<(&'static str, String)>,
    flags: impl Iterator<Item = &'static Flag>,
    mut take: impl FnMut(&'static Flag, String),
) -> Result<(), Refusal> {
    let args = args.into_iter().map(|(name, value)| format!("--{name}={value}"));
    let matches = command
        .no_binary_name(true)
        .try_get_matches_from(args)
        .map_err(|error| syntax(error.to_string()))?;
    for flag in flags {
        if let Some(value) = matches.get_one::<String>(flag.name) {
            take(flag, value.clone());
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
        syntax("'quorate completions' needs the name of a shell".to_owned())
            .hint(format!("use one of {}", names.join(", ")))
    })?;
    Ok(Command::Say(command::completions(shell)))
}

fn syntax(message: String) -> Refusal {
    Refusal::new(message).of_syntax()
}

/// Replaces what is not UTF-8. Only the name of a directory could validly contain it, and messages
/// then show the replaced form.
fn text(arg: OsString) -> String {
    arg.into_string().unwrap_or_else(|arg| arg.to_string_lossy().into_owned())
}
