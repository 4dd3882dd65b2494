//! The help pages of the v3 commands.

use super::CommandLine;
use super::commands::{GLOBAL_FLAGS, listed_commands, migrate};
use super::error::STATUSES;
use crate::ProgramName;
use crate::args::{Command, Flag, FlagKind};
use crate::page::{HelpPage, sentence};

/// Returns the help of a client command of the binary, such as `["lease", "grant"]`.
pub fn command_help(path: &[String]) -> Option<String> {
    let words: Vec<_> = path.iter().map(|word| word.clone().into()).collect();
    let line = match words.split_first() {
        Some((first, rest)) if first == "migrate" => {
            CommandLine::parse_below(&migrate::MIGRATE, rest)
        }
        _ => CommandLine::parse_as(ProgramName::Quorate, &words),
    };
    line.ok().as_ref().map(help)
}

/// Returns the help of the command that `line` names, or else of its program.
pub(crate) fn help(line: &CommandLine) -> String {
    let program = line.program.as_str();
    let path = format!("{program} {}", line.name());
    let page = match line.command() {
        None => {
            let summary = format!("Quorate {}, called as {program}", env!("CARGO_PKG_VERSION"));
            let description = match line.program {
                ProgramName::Etcdctl => "It uses the v3 API, unless ETCDCTL_API is 2.",
                _ => "It reads snapshots in etcd's format.",
            };
            group(&summary, &path, description, listed_commands(line.program))
        }
        Some(it) if !it.commands.is_empty() => group(it.usage, &path, "", it.commands.iter()),
        Some(command) => leaf(line, &path, command),
    };
    if line.wants_short_help && line.program == ProgramName::Quorate {
        return page.into_short(&line.name());
    }
    page.to_string()
}

pub(crate) fn group(
    summary: &str,
    path: &str,
    description: &str,
    commands: impl Iterator<Item = &'static Command>,
) -> HelpPage {
    let path = path.trim_end();
    let description = format!("{description} '{path} COMMAND --help' explains a command.");
    let names = |it: &Command| [&[it.name], it.aliases].concat().join(", ");
    HelpPage::new(summary, &format!("{path} COMMAND"), &description)
        .section("Commands", commands.map(|it| (names(it), sentence(it.usage))))
}

fn leaf(line: &CommandLine, path: &str, command: &'static Command) -> HelpPage {
    let flags = if command.flags.is_empty() { "" } else { "[FLAGS]" };
    let usage = format!("{path} {flags} {}", command.arguments);
    let is_offline = line.program == ProgramName::Etcdutl
        && matches!(
            &*line.name(),
            "snapshot status" | "snapshot restore" | "hashkv" | "completion" | "version"
        );
    let is_used = |flag: &&Flag| match flag.names[0] {
        "3" | "api" | "help" => false,
        name if is_offline => name == "write-out",
        name => !line.is_migrate() || !migrate::UNUSED_FLAGS.contains(&name),
    };
    let output = line.is_migrate().then_some(&migrate::OUTPUT);
    HelpPage::new(command.usage, &usage, command.description)
        .flags(command.flags.iter().chain(output).map(flag_row))
        .section("Global flags", GLOBAL_FLAGS.iter().filter(is_used).map(flag_row))
        .statuses(if command.statuses.is_empty() { &STATUSES } else { command.statuses })
}

pub(crate) fn flag_row(flag: &Flag) -> (String, String) {
    let dashes = |name: &&str| format!("{}{name}", if name.len() == 1 { "-" } else { "--" });
    let names: Vec<_> = flag.names.iter().rev().map(dashes).collect();
    let (value, default) = match flag.kind {
        FlagKind::Switch => ("", ""),
        FlagKind::Text(default) => (" VALUE", default),
        FlagKind::Texts => (" LIST", ""),
        FlagKind::Number => (" N", ""),
        FlagKind::Integer(default) => (" N", default),
        FlagKind::Duration(default) => (" DURATION", default),
    };
    let default = if default.is_empty() { String::new() } else { format!(" Default: {default}") };
    (names.join(", ") + value, sentence(&flag.help.replace('`', "")) + &default)
}
