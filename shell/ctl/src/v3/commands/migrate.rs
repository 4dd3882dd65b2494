//! The commands and flags of `quorate migrate`, for the parser, the help and the completions.

use super::flags::GLOBAL_FLAGS;
use crate::args::FlagKind::{Switch, Text};
use crate::args::{Command, Flag};
use crate::commands::{command as leaf, flag, group};
use crate::help::clap_arg;

/// The cluster could not be queried, or the request failed.
pub(crate) const FAILED: u8 = 1;
/// The command line, or a file that it names, is malformed.
pub(crate) const USAGE: u8 = 2;
/// The cluster is not ready for the step.
pub(crate) const BLOCKED: u8 = 3;

/// No registry serves this name, so a node never pulls a stranger's image.
pub(crate) const DEFAULT_IMAGE: &str = concat!("localhost/quorate:", env!("CARGO_PKG_VERSION"));

/// The global flags of `etcdctl` that mean nothing here.
pub(crate) const UNUSED_FLAGS: [&str; 6] =
    ["3", "api", "hex", "max-request-bytes", "max-recv-bytes", "write-out"];

pub(crate) static OUTPUT: Flag =
    flag(&["output", "o"], Text("simple"), "output format: simple or json");

const MALFORMED: (u8, &str) = (USAGE, "The command line is malformed.");

pub(crate) static MIGRATE: Command = group(
    "migrate",
    "Move a running etcd cluster to Quorate: check that it can move, and finish or revert the move.",
    &[
        Command {
            description: "\
It reads the cluster and changes nothing. It also works during the move, and after it. Without
--manifest, --config-file or a command line, it checks the flags that the etcd members report.
With auth on, it needs root.",
            statuses: &[
                (0, "The cluster can move, or has moved."),
                (FAILED, "The cluster cannot be read."),
                MALFORMED,
                (BLOCKED, "A finding blocks the move."),
            ],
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
Quorate's files aside. It is safe to repeat. With auth on, it needs root.",
            statuses: &[
                (0, "etcd can start."),
                (FAILED, "The command has failed."),
                MALFORMED,
                (BLOCKED, "A check has failed, and nothing was changed."),
            ],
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
before it acts, and does nothing if the migration is finished. With auth on, it needs root.",
            statuses: &[
                (0, "The way back is closed."),
                (FAILED, "The command has failed."),
                MALFORMED,
                (BLOCKED, "A member is not known to run Quorate."),
            ],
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
