//! Parses the command line, in Go's flag syntax.
//!
//! etcd accepts `-name infra0`, `--name infra0` and `-name=infra0` alike. The core normalizes these
//! forms and interprets the values. `command` has the table of the commands, from which `help` and
//! clap render the help, the completions and the manual page.

mod command;
mod connection;
mod help;
mod hints;
mod operands;
mod print_config;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fs;

use quorate_core::base::error::Refusal;
use quorate_core::config::arguments::{self, Arguments};
use quorate_core::config::{
    Flag, GivenValue, Settings, ValueSource, flags, sanitize_value, variable_name,
};
use quorate_core::state::cluster::version::ETCD_RELEASE;
use quorate_core::tools::destination::check_destination;
use quorate_ctl::ProgramName;

pub(crate) use command::{DEFAULT_KEEP_FOR, DEFAULT_SALVAGE_FILE};
pub(crate) use connection::connection_flags;
pub(crate) use print_config::{ConfigFormat, command_line, print_config};

use command::{Operands, Subcommand};
use operands::GivenFlags;

/// The output of `quorate -h`. A test checks that it names every command, and fits on one screen.
const SHORT_HELP: &str = include_str!("flags/short_help.txt");

/// The flags of subcommands that name a file or directory to write.
const DESTINATION_FLAGS: [&str; 3] = ["to", "dir", "timeline"];

/// A parsed command line.
#[derive(Clone, Debug)]
pub(crate) struct CommandLine {
    pub(crate) command: Command,
    /// Warnings for the log, once it has started.
    pub(crate) notices: Vec<String>,
    /// The values of the member flags.
    pub(crate) settings: Settings,
    /// Why the environment or the configuration file is unusable. Only `explain` continues with that.
    pub(crate) settings_refusal: Option<Refusal>,
    /// The name of the subcommand, if the daemon parses its flags.
    subcommand: Option<&'static str>,
    /// The values of the subcommand's own flags.
    subcommand_flags: Vec<(&'static str, String)>,
}

/// The action that a command line selects.
#[derive(Clone, Debug, PartialEq, Eq)]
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

    /// Whether the member's start is that of `quorate join`, also if it is only explained.
    pub(crate) fn joins(&self) -> bool {
        self.subcommand == Some("join")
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

    /// Points to the subcommand's help, if it has found its command line malformed.
    pub(crate) fn with_help_hint(&self, refusal: Refusal) -> Refusal {
        match self.subcommand {
            Some(name) if refusal.syntax => refusal.hint(hints::see_help(name)),
            _ => refusal,
        }
    }

    fn new(command: Command) -> Self {
        Self {
            command,
            notices: Vec::new(),
            settings_refusal: None,
            settings: Settings::new(),
            subcommand: None,
            subcommand_flags: Vec::new(),
        }
    }

    fn print(text: String) -> Self {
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
    // Only the client knows which syntax `quorate help ctl COMMAND` means.
    if words.len() > 2 && words[..2] == ["help", "ctl"] {
        return args.swap(0, 1);
    }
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
    let is_lossy = args.iter().any(|arg| arg.to_str().is_none());
    let args: Vec<String> = args.into_iter().map(lossy_string).collect();
    if hints::is_version_request(&args) {
        return Ok(CommandLine::print(version()));
    }
    let Some((first, rest)) = args.split_first() else { return parse_serve(&args, environment) };
    let command: fn(Vec<String>) -> Command = match (first.as_str(), rest) {
        ("help", _) => return help(rest),
        ("-h", []) => return help(&[]),
        // The remaining commands handle `-help` with their flags.
        ("ctl" | "migrate", [arg]) if hints::is_help_flag(arg) => return help(&args),
        ("version" | "completions", [.., arg]) if hints::is_help_flag(arg) => {
            return help(&args);
        }
        ("ctl", _) => return Ok(CommandLine::new(Command::Ctl)),
        ("migrate", _) => return Ok(CommandLine::new(Command::Migrate)),
        ("completions", _) => return completions(rest),
        ("version", [flag, ..]) if flag.starts_with('-') => {
            return Ok(CommandLine::print(version()));
        }
        ("version", _) => |_| Command::Print(version()),
        ("man", _) => |_| Command::Print(command::man()),
        ("gateway", _) => |_| Command::Gateway,
        ("grpc-proxy", _) => |_| Command::GrpcProxy,
        ("replay", _) => Command::Replay,
        ("verify", _) => |dir| Command::Verify(dir.concat()),
        ("salvage", _) => |dir| Command::Salvage(dir.concat()),
        ("import", _) => |_| Command::Import,
        ("dev", _) => |_| Command::Dev,
        ("backup", _) => |_| Command::Backup,
        ("restore", _) => |_| Command::Restore,
        ("reset-root", _) => |_| Command::ResetRoot,
        ("discovery", _) => |_| Command::Discovery,
        ("explain", _) => match split_at_join(rest) {
            Some((explain, join)) => return explain_join(explain, join, environment),
            None => |_| Command::Explain,
        },
        ("join", _) => |_| Command::Join,
        (name, _) if quorate_ctl::is_binary_command(name) => {
            return Ok(CommandLine::new(Command::Client));
        }
        _ => return parse_serve(&args, environment),
    };
    let subcommand = command::find(first).expect("the table has each of these names");
    if is_lossy && subcommand.operands != Operands::None {
        // With a replacement character, the path would name another file.
        return Err(Refusal::new(format!("an argument of quorate {first} is not UTF-8"))
            .hint("rename the file, or use a symbolic link to it"));
    }
    let parsed = parse_subcommand(subcommand, command, rest)
        .map_err(|refusal| hints::add_hints(refusal, subcommand.name, rest))?;
    // A command without member flags ignores the environment.
    if !flags::all().any(|flag| (subcommand.accepts)(flag.name)) {
        return Ok(parsed);
    }
    if parsed.command == Command::Join {
        check_join(&parsed.settings)?;
        return merge_settings(parsed, environment, command::join_inherits);
    }
    if parsed.command == Command::Restore {
        return merge_restore_settings(parsed, environment);
    }
    if parsed.command == Command::Explain {
        // The report has this refusal like any other, in the format that was asked for.
        let mut unmerged = parsed.clone();
        return merge_settings(parsed, environment, subcommand.accepts).or_else(|refusal| {
            unmerged.settings_refusal = Some(refusal);
            Ok(unmerged)
        });
    }
    merge_settings(parsed, environment, subcommand.accepts)
}

/// Splits the arguments of `explain` into its own flags and a member's command line that begins with `join`.
fn split_at_join(args: &[String]) -> Option<(CommandLine, &[String])> {
    let (own, join) = args.split_at(args.iter().position(|arg| arg == "join")?);
    let explain = parse_subcommand(command::find("explain")?, |_| Command::Explain, own).ok()?;
    let has_member_flags = explain.settings.iter().next().is_some();
    (explain.command == Command::Explain && !has_member_flags).then_some((explain, join))
}

/// Parses the command line of `quorate join`, for a dry run with the flags of `explain`.
fn explain_join(
    explain: CommandLine,
    join: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let mut parsed = parse(Vec::from_iter(join.iter().map(OsString::from)), environment)?;
    if parsed.command == Command::Join {
        parsed.command = Command::Explain;
        parsed.subcommand_flags.extend(explain.subcommand_flags);
    }
    Ok(parsed)
}

/// Takes what a restore needs of a member's settings. A flag overrides the configuration file, so that the
/// operator can add a list, or choose another directory.
fn merge_restore_settings(
    mut parsed: CommandLine,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let is_used = |flag: &str| command::RESTORE_MEMBER_FLAGS.contains(&flag);
    let mut flags = parsed.settings.clone().only(|flag| is_used(flag) && flag != "config-file");
    parsed.notices.extend(flags.sanitize());
    parsed.settings = parsed.settings.only(|flag| flag == "config-file");
    let mut merged = merge_settings(parsed, environment, is_used)?;
    for (flag, given) in flags.iter() {
        merged.settings.set(flag, given.clone());
    }
    Ok(merged)
}

/// Refuses the flags that ask for another kind of start. A member's usual flags may switch them off.
fn check_join(settings: &Settings) -> Result<(), Refusal> {
    let mut settings = settings.clone();
    settings.sanitize();
    let flag = if settings.text("force-new-cluster").is_some_and(is_true) {
        "force-new-cluster"
    } else if settings.text("proxy").is_some_and(|mode| mode != "off") {
        "proxy"
    } else {
        return Ok(());
    };
    Err(syntax_error(format!("quorate join cannot be combined with -{flag}"))
        .hint(format!("to become a member of a running cluster, remove -{flag}")))
}

/// Parses `quorate help [COMMAND]`.
fn help(args: &[String]) -> Result<CommandLine, Refusal> {
    let text = match args {
        [] => Some(SHORT_HELP.to_owned()),
        [arg, ..] if hints::is_help_flag(arg) => command::find("help").map(|it| help::of(it, args)),
        [flag, ..] if flag.starts_with('-') => Some(SHORT_HELP.to_owned()),
        [name, flag] if name == "ctl" && flag == "-h" => Some(quorate_ctl::short_ctl_help()),
        [name, ..] if name == "ctl" => Some(quorate_ctl::help(ProgramName::QuorateCtl)),
        [name, ..] if name == "migrate" || quorate_ctl::is_binary_command(name) => {
            quorate_ctl::command_help(args)
        }
        [name, ..] => command::find(name).map(|it| help::of(it, args)),
    };
    let unknown = || hints::unknown_command(&args.join(" ")).into_syntax_error();
    text.map(CommandLine::print).ok_or_else(unknown)
}

/// Parses the flags of a member, which has no subcommand.
fn parse_serve(
    args: &[String],
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<CommandLine, Refusal> {
    let reword = |refusal| hints::reword_first_word(refusal, args);
    let Arguments::Flags(given) = arguments::read(args, flags::all()).map_err(reword)? else {
        return Ok(CommandLine::print(help::of_member()));
    };
    let mut parsed = CommandLine::new(Command::Serve);
    for (flag, text) in last_values(flags::all(), &given) {
        parsed.settings.set(flag.name, GivenValue { text, source: ValueSource::Flag });
    }
    if parsed.settings.text("version").is_some_and(is_true) {
        return Ok(CommandLine::print(version()));
    }
    if let Some(format) = parsed.settings.text("print-config") {
        let format = if format == "json" { ConfigFormat::Json } else { ConfigFormat::Text };
        parsed.command = Command::PrintConfig(format);
    }
    merge_settings(parsed, environment, |_| true)
}

/// Parses the words after a subcommand. `command` takes its operands. If the words include `-help`,
/// the result prints the help instead.
fn parse_subcommand(
    subcommand: &'static Subcommand,
    command: fn(Vec<String>) -> Command,
    args: &[String],
) -> Result<CommandLine, Refusal> {
    let name = subcommand.name;
    let print_help = || Ok(CommandLine::print(help::of(subcommand, args)));
    let args = match args.split_first() {
        _ if !subcommand.has_start => args,
        Some((first, rest)) if first == "start" => rest,
        Some((first, _)) if !hints::is_help_flag(first) => {
            return Err(syntax_error(format!("quorate {name} needs the command start")).hint(
                format!("name it before the flags: quorate {name} start -endpoints HOST:PORT"),
            ));
        }
        _ => return print_help(),
    };
    let Some((given, operands)) = operands::read(subcommand, args)? else { return print_help() };
    let mut parsed = CommandLine::new(command(operands));
    parsed.subcommand = Some(name);
    for (flag, mut text) in last_values(subcommand.flags(), &given) {
        // As in etcd and in age, these flags add to their earlier values.
        let separator = match flag.name {
            "endpoints" if subcommand.has_start => Some(","),
            "recipient" => Some(","),
            "identity" => Some("\n"),
            _ => None,
        };
        if let Some(separator) = separator {
            let lists = given.iter().filter(|(name, _)| *name == flag.name);
            text =
                Vec::from_iter(lists.map(|(_, list)| sanitize_value(flag, list))).join(separator);
        }
        if subcommand.non_member_flags().any(|own_flag| own_flag.name == flag.name) {
            let value = sanitize_value(flag, &text);
            // A backup has more kinds of targets, and checks them itself.
            if DESTINATION_FLAGS.contains(&flag.name) && name != "backup" {
                check_destination(&format!("-{}", flag.name), &value)?;
            }
            parsed.subcommand_flags.push((flag.name, value));
        } else {
            parsed.settings.set(flag.name, GivenValue { text, source: ValueSource::Flag });
        }
    }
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
    for name in &ignored.shadowed {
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
    ignored.check(&parsed.settings)?;
    // Remove copy-and-paste artifacts, such as typographic quotes.
    parsed.notices.extend(parsed.settings.sanitize());
    parsed.notices.extend(parsed.settings.notices());
    Ok(parsed)
}

/// Returns each flag that is given, with its last value.
fn last_values(
    flags: impl Iterator<Item = &'static Flag>,
    given: &GivenFlags,
) -> impl Iterator<Item = (&'static Flag, String)> {
    flags.filter_map(|flag| Some((flag, given.iter().rfind(|it| it.0 == flag.name)?.1.clone())))
}

/// Parses `quorate completions SHELL`.
fn completions(args: &[String]) -> Result<CommandLine, Refusal> {
    if let [name] = args
        && let Ok(shell) = name.parse()
    {
        return Ok(CommandLine::print(command::completions(shell)));
    }
    Err(syntax_error("'quorate completions' needs the name of a shell".to_owned())
        .hint(quorate_ctl::shell_hint())
        .hint(hints::see_help("completions")))
}

fn syntax_error(message: String) -> Refusal {
    Refusal::new(message).into_syntax_error()
}

/// Replaces invalid UTF-8. Only a directory name could legitimately contain it, and messages then
/// show the replacement.
fn lossy_string(arg: OsString) -> String {
    arg.into_string().unwrap_or_else(|arg| arg.to_string_lossy().into_owned())
}
