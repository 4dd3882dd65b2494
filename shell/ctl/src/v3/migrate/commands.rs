//! The commands and flags of `quorate migrate`, for the parser, the help and the completions.

use crate::args::FlagKind::{Switch, Text};
use crate::args::{Command, Flag};
use crate::commands::{command as leaf, flag, group};
use crate::help::{clap_arg, option_lines};
use crate::v3::GLOBAL_FLAGS;

/// No registry serves this name, so a node never pulls a stranger's image.
pub(super) const DEFAULT_IMAGE: &str = concat!("localhost/quorate:", env!("CARGO_PKG_VERSION"));

/// The global flags of `etcdctl` that mean nothing here.
const UNUSED_FLAGS: [&str; 6] =
    ["3", "api", "hex", "max-request-bytes", "max-recv-bytes", "write-out"];

static OUTPUT: Flag = flag(&["output", "o"], Text("simple"), "output format: simple or json");

pub(super) static MIGRATE: Command = group(
    "migrate",
    "Move a running etcd cluster to Quorate: check that it can move, and finish or revert the move.",
    &[
        Command {
            description: "\
It reads the cluster and changes nothing. It also works during the move, and after it. Without
--manifest, --config-file or a command line, it checks the flags that the etcd members report.
With auth on, it needs root.

The exit status is 0 if the cluster can move or has moved, 3 if a finding blocks that, 1 if the
cluster cannot be read, and 2 if the command line is malformed.",
            ..leaf(
                "check",
                "Say whether a cluster can move, what will differ, what it needs, and the next step.",
                "[-- ETCD_COMMAND_LINE]",
                &[],
                &[
                    flag(&["manifest"], Text(""), "read etcd's settings from its pod's manifest"),
                    flag(&["config-file"], Text(""), "read them from etcd's configuration file"),
                    flag(&["image"], Text(DEFAULT_IMAGE), "Quorate's image, for the pod"),
                    flag(
                        &["skip-hashes"],
                        Switch,
                        "do not compare hashes, for which each member reads its whole database",
                    ),
                ],
            )
        },
        Command {
            description: "\
Run it on the member's machine, with the settings that etcd had. It checks the cluster, etcd's
version and its quota. Once Quorate is stopped there, it replaces the member by a new one, and sets
Quorate's files aside. It is safe to repeat. With auth on, it needs root.

The exit status is 0 if etcd can start, 3 if a check fails and nothing was changed, 1 after any
other failure, and 2 if the command line is malformed.",
            ..leaf(
                "back",
                "Prepare the return of a member to etcd, and print the command that starts etcd.",
                "[-- ETCD_COMMAND_LINE]",
                &[],
                &[
                    flag(&["manifest"], Text(""), "read etcd's settings from its saved manifest"),
                    flag(&["config-file"], Text(""), "read them from etcd's configuration file"),
                ],
            )
        },
        Command {
            description: "\
All members must run Quorate. Afterwards, the cluster refuses etcd members for good. It asks
before it acts, and does nothing if the migration is finished. With auth on, it needs root.

The exit status is 0 if the way back is closed, 3 if a member is not known to run Quorate, 1 after
any other failure, and 2 if the command line is malformed.",
            ..leaf(
                "finish",
                "Close the way back to etcd.",
                "",
                &[],
                &[flag(&["yes", "y"], Switch, "do not ask; needed without a terminal")],
            )
        },
    ],
);

fn flags(command: &'static Command) -> impl Iterator<Item = &'static Flag> {
    let global = GLOBAL_FLAGS.iter().filter(|flag| !UNUSED_FLAGS.contains(&flag.names[0]));
    command.flags.iter().chain([&OUTPUT]).chain(global)
}

/// Describes `quorate migrate` to clap, for the binary's completions and manual page.
pub fn command() -> clap::Command {
    let describe = |command: &'static Command| {
        clap::Command::new(command.name)
            .about(command.usage)
            .disable_help_flag(true)
            .disable_help_subcommand(true)
    };
    let commands = MIGRATE.commands.iter().map(|it| describe(it).args(flags(it).map(clap_arg)));
    describe(&MIGRATE).subcommands(commands)
}

/// Returns the help of `quorate migrate`, with that of its commands.
pub fn help() -> String {
    help_of(None)
}

/// Returns the help of the command with this name, or of all.
pub(super) fn help_of(name: Option<&str>) -> String {
    let describe = |command: &'static Command| {
        let Command { name, usage, arguments, description, .. } = command;
        let synopsis = format!("quorate migrate {name} [OPTIONS] {arguments}");
        format!("Usage: {}\n\n{usage}\n{description}\n", synopsis.trim_end())
    };
    let Some(command) = MIGRATE.commands.iter().find(|command| Some(command.name) == name) else {
        let commands: Vec<String> = MIGRATE.commands.iter().map(describe).collect();
        let footer = "'quorate migrate COMMAND --help' lists the options.";
        return format!("{}\n\n{}\n{footer}\n", MIGRATE.usage, commands.join("\n"));
    };
    let options = option_lines(flags(command)).join("\n  ");
    let footer = "Those that etcdctl has are variables too, such as ETCDCTL_ENDPOINTS.";
    format!("{}\nOptions:\n  {options}\n\n{footer}\n", describe(command))
}
