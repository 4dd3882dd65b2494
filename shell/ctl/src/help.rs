//! Renders the help of the v2 syntax in the format of `etcdctl`, and describes flags to clap.

use std::fmt::Write as _;

use crate::ProgramName;
use crate::args::{Command, Flag, FlagKind};
use crate::commands::{HELP, visible};

/// Returns the help of a command. `path` is its full name, such as `member list`.
pub(crate) fn command(program: ProgramName, path: &str, command: &'static Command) -> String {
    let program = program.as_str();
    if !command.commands.is_empty() {
        return group(program, command);
    }
    let Command { usage, arguments, description, flags, .. } = command;
    let options_hint = if flags.is_empty() { "" } else { " [command options]" };
    let mut text = format!(
        "NAME:\n   {program} {path} - {usage}\n\nUSAGE:\n   {program} {path}{options_hint} "
    );
    let _ = writeln!(text, "{arguments}");
    if !description.is_empty() {
        let _ = write!(text, "\nDESCRIPTION:\n   {description}\n");
    }
    if !flags.is_empty() {
        push_options(&mut text, flags.iter());
    }
    text
}

fn group(program: &str, command: &'static Command) -> String {
    let Command { name, usage, .. } = command;
    let mut text = format!(
        "NAME:\n   {program} {name} - {usage}\n\nUSAGE:\n   {program} {name} command [command \
         options] [arguments...]\n\nCOMMANDS:\n"
    );
    push_commands(&mut text, visible(command.commands));
    push_options(&mut text, [&HELP].into_iter());
    text
}

pub(crate) fn push_commands(text: &mut String, commands: impl Iterator<Item = &'static Command>) {
    let commands: Vec<_> = commands.collect();
    let names = |command: &Command| [&[command.name], command.aliases].concat().join(", ");
    let width =
        commands.iter().copied().map(|command| names(command).len()).max().unwrap_or_default();
    for command in commands {
        let _ = writeln!(text, "   {:width$}  {}", names(command), command.usage);
    }
}

/// Appends the options section. As in `etcdctl`, it ends with a line of spaces.
fn push_options<'a>(text: &mut String, flags: impl Iterator<Item = &'a Flag>) {
    text.push_str("\nOPTIONS:\n   ");
    for line in option_lines(flags) {
        let _ = write!(text, "{line}\n   ");
    }
    text.push('\n');
}

/// One line for each flag, in two columns.
pub(crate) fn option_lines<'a>(flags: impl Iterator<Item = &'a Flag>) -> Vec<String> {
    let rows: Vec<(String, String)> = flags.map(flag_row).collect();
    let width = rows.iter().map(|(names, _)| names.len()).max().unwrap_or_default();
    rows.iter().map(|(names, help)| format!("{names:width$}  {help}")).collect()
}

fn flag_row(flag: &Flag) -> (String, String) {
    // A word in backquotes names the value.
    let mut parts = flag.help.split('`');
    let named = parts.nth(1).filter(|_| parts.next().is_some());
    let value = match (flag.kind, named) {
        (FlagKind::Switch, _) => String::new(),
        (_, Some(name)) => format!(" {name}"),
        (_, None) => " value".to_owned(),
    };
    let dashes = |name: &&str| if name.len() == 1 { "-" } else { "--" };
    let names = flag.names.iter().map(|name| format!("{}{name}{value}", dashes(name)));
    let default = match flag.kind {
        FlagKind::Number => " (default: 0)".to_owned(),
        FlagKind::Duration(default) | FlagKind::Integer(default) if !default.is_empty() => {
            format!(" (default: {default})")
        }
        FlagKind::Text(default) if !default.is_empty() => format!(" (default: {default:?})"),
        _ => String::new(),
    };
    let help = match named {
        Some(name) => flag.help.replacen(&format!("`{name}`"), name, 1),
        None => flag.help.to_owned(),
    };
    (names.collect::<Vec<_>>().join(", "), help + &default)
}

/// Describes a flag to clap, for the binary's completions and manual page.
pub(crate) fn clap_arg(flag: &'static Flag) -> clap::Arg {
    let mut arg = clap::Arg::new(flag.names[0]).help(flag.help.replace('`', ""));
    for name in flag.names {
        let mut chars = name.chars();
        arg = match (chars.next(), chars.next()) {
            (Some(c), None) => arg.short(c),
            _ => arg.long(*name),
        };
    }
    let action = match flag.kind {
        FlagKind::Switch => clap::ArgAction::SetTrue,
        _ => clap::ArgAction::Set,
    };
    arg.action(action)
}
