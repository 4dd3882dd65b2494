//! The commands and flags of the v2 syntax, for the parser, the help, completions and the manual page.

use crate::args::ArgKind::{Directory, File, Key, Member, Role, Text, User};
use crate::args::{ArgKind, Command, Flag, FlagKind};

pub(crate) const fn flag(
    names: &'static [&'static str],
    kind: FlagKind,
    help: &'static str,
) -> Flag {
    Flag { names, kind, help }
}

/// The flags before the command.
pub(crate) static GLOBAL_FLAGS: [Flag; 18] = [
    flag(
        &["debug"],
        FlagKind::Switch,
        "output cURL commands which can be used to reproduce the request",
    ),
    flag(
        &["no-sync"],
        FlagKind::Switch,
        "don't synchronize cluster information before sending request",
    ),
    flag(
        &["output", "o"],
        FlagKind::Text("simple"),
        "output response in the given format (`simple`, `extended` or `json`)",
    ),
    flag(&["api"], FlagKind::Text("2"), "use the keys of this API, 2 or 3, with the same output"),
    flag(
        &["discovery-srv", "D"],
        FlagKind::Text(""),
        "domain name to query for SRV records describing cluster endpoints",
    ),
    flag(
        &["discovery-srv-name"],
        FlagKind::Text(""),
        "suffix of the service in the SRV records, if the domain has several clusters",
    ),
    flag(
        &["insecure-discovery"],
        FlagKind::Switch,
        "accept insecure SRV records describing cluster endpoints",
    ),
    flag(
        &["peers", "C"],
        FlagKind::Text(""),
        "DEPRECATED - \"--endpoints\" should be used instead",
    ),
    flag(&["endpoint"], FlagKind::Text(""), "DEPRECATED - \"--endpoints\" should be used instead"),
    flag(
        &["endpoints"],
        FlagKind::Text(""),
        "a comma-delimited list of machine addresses in the cluster (default: \
         \"http://127.0.0.1:2379,http://127.0.0.1:4001\")",
    ),
    flag(
        &["cert-file"],
        FlagKind::Text(""),
        "identify HTTPS client using this SSL certificate file",
    ),
    flag(&["key-file"], FlagKind::Text(""), "identify HTTPS client using this SSL key file"),
    flag(
        &["ca-file"],
        FlagKind::Text(""),
        "verify certificates of HTTPS-enabled servers using this CA bundle",
    ),
    flag(
        &["username", "u"],
        FlagKind::Text(""),
        "provide username[:password] and prompt if password is not supplied.",
    ),
    flag(&["timeout"], FlagKind::Duration("2s"), "connection timeout per request"),
    flag(
        &["total-timeout"],
        FlagKind::Duration("5s"),
        "timeout for the command execution (except watch)",
    ),
    HELP,
    flag(&["version", "v"], FlagKind::Switch, "print the version"),
];

pub(crate) const HELP: Flag = flag(&["help", "h"], FlagKind::Switch, "show help");

const TTL: Flag = flag(&["ttl"], FlagKind::Number, "key time-to-live in seconds");
const SORT: Flag = flag(&["sort"], FlagKind::Switch, "returns result in sorted order");
const QUORUM: Flag = flag(&["quorum", "q"], FlagKind::Switch, "require quorum for get request");
const AFTER_INDEX: Flag = flag(&["after-index"], FlagKind::Number, "watch after the given index");
const ROLES: Flag = flag(&["roles"], FlagKind::Texts, "List of roles to grant or revoke");

const DEFAULT_COMMAND: Command = Command {
    name: "",
    aliases: &[],
    usage: "",
    arguments: " ",
    description: "",
    flags: &[],
    commands: &[],
    arg_kinds: &[],
    takes_command: false,
    statuses: &[],
};

pub(crate) const fn command(
    name: &'static str,
    usage: &'static str,
    arguments: &'static str,
    arg_kinds: &'static [ArgKind],
    flags: &'static [Flag],
) -> Command {
    Command { name, usage, arguments, arg_kinds, flags, ..DEFAULT_COMMAND }
}

pub(crate) const fn group(
    name: &'static str,
    usage: &'static str,
    commands: &'static [Command],
) -> Command {
    Command { name, usage, arguments: "", commands, ..DEFAULT_COMMAND }
}

/// Every command, in the order of the help.
pub(crate) static COMMANDS: [Command; 23] = [
    command(
        "status",
        "show whether the cluster is healthy, and if not, why",
        " ",
        &[],
        &[
            flag(&["watch", "w"], FlagKind::Switch, "refresh every 2 seconds until CTRL+C"),
            flag(&["json"], FlagKind::Switch, "print the full report as JSON"),
        ],
    ),
    command("backup", "show how to back up the cluster", " ", &[], &[]),
    Command {
        aliases: &["health"],
        ..command(
            "cluster-health",
            "check the health of the etcd cluster",
            " ",
            &[],
            &[flag(
                &["forever", "f"],
                FlagKind::Switch,
                "forever check the health every 10 second until CTRL+C",
            )],
        )
    },
    command(
        "mk",
        "make a new key with a given value",
        "<key> <value>",
        &[Key, Text],
        &[flag(&["in-order"], FlagKind::Switch, "create in-order key under directory <key>"), TTL],
    ),
    command("mkdir", "make a new directory", "<key>", &[Directory], &[TTL]),
    Command {
        aliases: &["del"],
        ..command(
            "rm",
            "remove a key or a directory",
            "<key>",
            &[Key],
            &[
                flag(
                    &["dir"],
                    FlagKind::Switch,
                    "removes the key if it is an empty directory or a key-value pair",
                ),
                flag(
                    &["recursive", "r"],
                    FlagKind::Switch,
                    "removes the key and all child keys(if it is a directory)",
                ),
                flag(&["with-value"], FlagKind::Text(""), "previous value"),
                flag(&["with-index"], FlagKind::Number, "previous index"),
            ],
        )
    },
    command(
        "rmdir",
        "removes the key if it is an empty directory or a key-value pair",
        "<key>",
        &[Directory],
        &[],
    ),
    command("get", "retrieve the value of a key", "<key>", &[Key], &[SORT, QUORUM]),
    command(
        "ls",
        "retrieve a directory",
        "[key]",
        &[Directory],
        &[
            SORT,
            flag(
                &["recursive", "r"],
                FlagKind::Switch,
                "returns all key names recursively for the given path",
            ),
            flag(&["p"], FlagKind::Switch, "append slash (/) to directories"),
            QUORUM,
        ],
    ),
    Command {
        aliases: &["put"],
        description: "Set sets the value of a key.\n\n   When <value> begins with '-', <value> is \
                      interpreted as a flag.\n   Insert '--' for workaround:\n\n   $ set -- <key> \
                      <value>",
        ..command(
            "set",
            "set the value of a key",
            "<key> <value>",
            &[Key, Text],
            &[
                TTL,
                flag(&["swap-with-value"], FlagKind::Text(""), "previous value"),
                flag(&["swap-with-index"], FlagKind::Number, "previous index"),
            ],
        )
    },
    command(
        "setdir",
        "create a new directory or update an existing directory TTL",
        "<key>",
        &[Directory],
        &[TTL],
    ),
    command(
        "update",
        "update an existing key with a given value",
        "<key> <value>",
        &[Key, Text],
        &[TTL],
    ),
    command("updatedir", "update an existing directory", "<key> <value>", &[Directory], &[TTL]),
    command(
        "watch",
        "watch a key for changes",
        "<key>",
        &[Key],
        &[
            flag(&["forever", "f"], FlagKind::Switch, "forever watch a key until CTRL+C"),
            AFTER_INDEX,
            flag(
                &["recursive", "r"],
                FlagKind::Switch,
                "returns all values for key and child keys",
            ),
        ],
    ),
    Command {
        takes_command: true,
        ..command(
            "exec-watch",
            "watch a key for changes and exec an executable",
            "<key> <command> [args...]",
            &[Key],
            &[
                AFTER_INDEX,
                flag(
                    &["recursive", "r"],
                    FlagKind::Switch,
                    "watch all values for key and child keys",
                ),
            ],
        )
    },
    command(
        "export",
        "write a directory with all its keys as JSON",
        "[key]",
        &[Directory],
        &[flag(&["to"], FlagKind::Text(""), "the file to write, instead of the standard output")],
    ),
    command(
        "import",
        "set all keys of an exported file",
        "<file>",
        &[File],
        &[
            flag(&["into"], FlagKind::Text(""), "put the keys below this directory"),
            flag(&["new"], FlagKind::Switch, "skip keys that already exist"),
        ],
    ),
    group(
        "member",
        "member add, remove and list subcommands",
        &[
            command("list", "enumerate existing cluster members", " ", &[], &[]),
            command(
                "add",
                "add a new member to the etcd cluster",
                "<name> <peerURL>",
                &[Text, Text],
                &[],
            ),
            command(
                "remove",
                "remove an existing member from the etcd cluster",
                "<memberID>",
                &[Member],
                &[],
            ),
            command(
                "update",
                "update an existing member in the etcd cluster",
                "<memberID> <peerURLs>",
                &[Member, Text],
                &[],
            ),
        ],
    ),
    group(
        "user",
        "user add, grant and revoke subcommands",
        &[
            command("add", "add a new user for the etcd cluster", "<user>", &[Text], &[]),
            command("get", "get details for a user", "<user>", &[User], &[]),
            command("list", "list all current users", "<user>", &[], &[]),
            command("remove", "remove a user for the etcd cluster", "<user>", &[User], &[]),
            command("grant", "grant roles to an etcd user", "<user>", &[User], &[ROLES]),
            command("revoke", "revoke roles for an etcd user", "<user>", &[User], &[ROLES]),
            command("passwd", "change password for a user", "<user>", &[User], &[]),
        ],
    ),
    group(
        "role",
        "role add, grant and revoke subcommands",
        &[
            command("add", "add a new role for the etcd cluster", "<role> ", &[Text], &[]),
            command("get", "get details for a role", "<role>", &[Role], &[]),
            command("list", "list all roles", " ", &[], &[]),
            command("remove", "remove a role from the etcd cluster", "<role>", &[Role], &[]),
            command(
                "grant",
                "grant path matches to an etcd role",
                "<role>",
                &[Role],
                &[
                    flag(&["path"], FlagKind::Text(""), "Path granted for the role to access"),
                    flag(&["read"], FlagKind::Switch, "Grant read-only access"),
                    flag(&["write"], FlagKind::Switch, "Grant write-only access"),
                    flag(&["readwrite", "rw"], FlagKind::Switch, "Grant read-write access"),
                ],
            ),
            command(
                "revoke",
                "revoke path matches for an etcd role",
                "<role>",
                &[Role],
                &[
                    flag(&["path"], FlagKind::Text(""), "Path revoked for the role to access"),
                    flag(&["read"], FlagKind::Switch, "Revoke read access"),
                    flag(&["write"], FlagKind::Switch, "Revoke write access"),
                    flag(&["readwrite", "rw"], FlagKind::Switch, "Revoke read-write access"),
                ],
            ),
        ],
    ),
    group(
        "auth",
        "overall auth controls",
        &[
            command("enable", "enable auth access controls", " ", &[], &[]),
            command("disable", "disable auth access controls", " ", &[], &[]),
        ],
    ),
    Command {
        aliases: &["h"],
        ..command(
            "help",
            "Shows a list of commands or help for one command",
            "[command]",
            &[Text],
            &[],
        )
    },
    // The hidden command that shells run for completions.
    Command { takes_command: true, ..command(COMPLETE, "", "", &[Text], &[]) },
];

/// The name of the command that the shells run for completions.
pub(crate) const COMPLETE: &str = "complete";

/// Looks up a command by name or alias.
pub(crate) fn find(commands: &'static [Command], name: &str) -> Option<&'static Command> {
    commands.iter().find(|command| command.name == name || command.aliases.contains(&name))
}

/// Returns the commands that the help shows.
pub(crate) fn visible(commands: &'static [Command]) -> impl Iterator<Item = &'static Command> {
    commands.iter().filter(|command| command.name != COMPLETE)
}
