//! Builds the help pages of a member and of the daemon's commands, in the client's layout.

use quorate_core::config::Flag;
use quorate_core::config::flags;
use quorate_ctl::HelpPage;

use super::command::{
    self, MEMBER_STATUSES, Operands, RESTORE_MEMBER_FLAGS, Subcommand, describe, value_name,
};
use super::connection::connection_flags;

/// Returns the help of a member, which lists the commands too.
pub(super) fn of_member() -> String {
    let root = command::serve();
    let about = |command: &clap::Command| command.get_about().map(ToString::to_string);
    let commands = root.get_subcommands().map(|command| {
        let about = about(command).unwrap_or_default();
        (command.get_name().to_owned(), split_summary(&about).0.to_owned())
    });
    let summary = about(&root).unwrap_or_default();
    let page = HelpPage::new(&summary, "quorate [FLAGS | COMMAND]", command::HELP_FOOTER);
    let page = page.section("Commands", commands);
    let page = flags::groups().into_iter().fold(page, |page, (group, flags)| {
        page.section(group.heading(), flags.into_iter().map(flag_row))
    });
    page.statuses(&MEMBER_STATUSES).to_string()
}

/// Returns the help of a command, which is short if `args` ask for it with `-h`.
pub(super) fn of(command: &Subcommand, args: &[String]) -> String {
    let (summary, description) = split_summary(command.about);
    let (start, operands) = match command.operands {
        Operands::None if command.has_start => ("start", ""),
        Operands::None => ("", ""),
        Operands::Flag { synopsis, .. } | Operands::Required { synopsis, .. } => ("", synopsis),
    };
    let flags = if command.flags().next().is_some() { "[FLAGS]" } else { "" };
    let usage = format!("quorate {} {start} {flags} {operands}", command.name);
    let is_used = |name| command.name != "restore" || RESTORE_MEMBER_FLAGS.contains(&name);
    let member_flags = flags::all()
        .filter(|it| (command.accepts)(it.name) && is_used(it.name) && it.name != "help");
    let page = HelpPage::new(summary, &usage, description)
        .flags(command.own_flags.iter().map(flag_row))
        .section("Connection flags", connection_flags(command.name).map(flag_row))
        .section("Member flags", member_flags.map(flag_row))
        .statuses(command.statuses);
    if args.iter().any(|arg| arg == "-h") {
        page.into_short(command.name)
    } else {
        page.to_string()
    }
}

/// Splits a text after its first sentence.
fn split_summary(text: &str) -> (&str, &str) {
    text.split_at(text.find(". ").map_or(text.len(), |at| at + 1))
}

fn flag_row(flag: &Flag) -> (String, String) {
    let name = match (flag.is_switch(), value_name(flag)) {
        (true, "BOOL") => format!("--{}", flag.name),
        (true, value) => format!("--{}[={value}]", flag.name),
        (false, value) => format!("--{} {value}", flag.name),
    };
    (name, describe(flag))
}
